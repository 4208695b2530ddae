#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The files of a release, installed by the lines of README.md in minimal Debian systems. Needs root and debootstrap.

usage: release_test.py [FOLDER] [TEST...]    FOLDER is the output of deploy/release

Without FOLDER, deploy/release runs first, with no profile.
The archive for arm64 runs under emulation, which needs qemu-user-static and Linux 6.7.
"""

import contextlib
import os
import platform
import re
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
import harness  # noqa: E402

README = (harness.ROOT / 'README.md').read_text().replace('x86_64', platform.machine())
CHECK = re.search(r'`(sha256sum .*?)`', README)[1]
# glibc loads libgcc_s for stacks, and UTF-16.so for iconv.
GLIBC = re.compile(r'ld-linux.*|lib(c|m|dl|rt|pthread|resolv|nss_\w+|gcc_s)\.so.*|UTF-16\.so')
IN_DEBIAN = harness.ROOT / 'tests/long/in_debian'
ARCHIVE = f'*-linux-{platform.machine()}.tar.gz'
ARM64 = '*-linux-aarch64.tar.gz'
DONE = 'the script is done\n'
CLUSTER = '''
mailroom certificate create secure --cluster site --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1
for i in 1 2 3; do
    cat > n$i.yaml <<END
node: n$i
data: $PWD/n$i
listen: { client: 127.0.0.1:7${i}00, cluster: 127.0.0.1:7${i}10, admin: 127.0.0.1:7${i}80, amqp: 127.0.0.1:7${i}71 }
cluster: { name: site, initial: { n1: 127.0.0.1:7110, n2: 127.0.0.1:7210, n3: 127.0.0.1:7310 } }
tls: { folder: $PWD/secure/n$i }
shards: 1
upgrade_from: $PWD/all releases
END
    mailroomd --config n$i.yaml 2> n$i.log &
done
export MAILROOM_CREDENTIALS=$PWD/secure/admin.credentials MAILROOM_SERVER=127.0.0.1:7100,127.0.0.1:7200,127.0.0.1:7300
mailroom --timeout 60s cluster status --wait
echo correct-horse-battery | mailroom user create shop --password --publish jobs
mailroom mailbox create jobs
'''
AMQP_CLIENTS = '''
import pika, proton, proton.utils, ssl, sys
trust = pika.SSLOptions(ssl.create_default_context(cadata=sys.stdin.read()), '127.0.0.1')
login = pika.PlainCredentials('shop', 'correct-horse-battery')
with pika.BlockingConnection(pika.ConnectionParameters('127.0.0.1', 7171, '/', login, ssl_options=trust)) as old:
    channel = old.channel()
    channel.confirm_delivery()
    channel.basic_publish('', 'jobs', 'amqp-0-9-1')
domain = proton.SSLDomain(proton.SSLDomain.MODE_CLIENT)
domain.set_peer_authentication(proton.SSLDomain.ANONYMOUS_PEER)
new = proton.utils.BlockingConnection('amqps://127.0.0.1:7271', ssl_domain=domain, user=login.username,
                                      password=login.password, allowed_mechs='PLAIN')
new.create_sender('jobs').send(proton.Message('amqp-1.0'))
new.close()
'''


def block(mark, containing='', page=README):
    return next(text for text in re.findall(rf'<!-- {mark} -->\n```\w+\n(.*?)```', page, re.S) if containing in text)


def one(folder, pattern):
    path, = folder.glob(pattern)
    return path


def binaries(archive):
    return [*archive.glob('bin/*'), *archive.glob('lib/**/*.so.*')]


class Unpacking(harness.Case):
    def unpacked(self, pattern):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        file = one(RELEASE, pattern)
        harness.run(['dpkg-deb', '-x', file, folder] if file.suffix == '.deb' else
                    ['tar', '-xf', file, '-C', folder, '--strip-components=1'])
        return folder


class Files(Unpacking):
    def test_each_file_has_its_checksum(self):
        checked = harness.run(['sha256sum', '--check', '--strict', 'SHA256SUMS'], cwd=RELEASE).stdout
        self.assertCountEqual(re.findall(r'(.*): OK', checked) + ['SHA256SUMS'], os.listdir(RELEASE))

    def test_lintian_finds_nothing(self):
        harness.run(['lintian', '--allow-root', '--fail-on', 'error,warning', *RELEASE.glob('*.deb')], timeout=900)

    def test_the_links_of_the_manual_lead_somewhere(self):
        for manual in (self.unpacked(ARCHIVE) / 'share/doc/mailroom',
                       self.unpacked('mailroom-server_*') / 'usr/share/doc/mailroom-server'):
            self.assertIn('# mailroom', (manual / 'README.md').read_text())
            self.assertEqual([(page, name) for page in manual.rglob('*.md')
                              for name in re.findall(r'\]\((?!\w+:)([^)#\s]+)', page.read_text())
                              if not (page.parent / name).exists()], [])

    def test_the_site_is_in_the_archive_and_in_a_package(self):
        sites = [self.unpacked(ARCHIVE) / 'share/doc/mailroom/site',
                 self.unpacked('mailroom_*') / 'usr/share/doc/mailroom/site']
        harness.run(['diff', '--recursive', '--no-dereference', *sites])
        self.assertIn('mr_publish', (sites[0] / 'sections.js').read_text())
        self.assertIn('CHANGELOG.html', (sites[0] / 'index.html').read_text())
        self.assertEqual([(page, name) for page in sites[0].rglob('*.html')
                          for name in re.findall(r' (?:href|src|action)="(?!\w+:)([^"#]+)', page.read_text())
                          if not (page.parent / name).is_file()], [])

    def test_each_bundled_library_has_its_licence(self):
        for file in RELEASE.glob('*-linux-*'):
            self.check_licences(self.unpacked(file.name))

    def check_licences(self, archive):
        licences = archive / 'share/doc/mailroom/licences'
        libraries = list((archive / 'lib/mailroom').iterdir())
        self.assertLessEqual({'libnng', 'libprotobuf-c'}, {library.name.split('.')[0] for library in libraries})
        for library in libraries:
            path = f'*/lib/{platform.machine()}-linux-gnu/{library.name}'
            package = harness.run(['dpkg-query', '--search', path]).stdout.split(':')[0]
            self.assertRegex((licences / 'README').read_text(), rf'\n{re.escape(package)} \S+ \S+\n')
            text = (licences / package / 'copyright').read_text()
            for name in re.findall(r'/usr/share/(common-licenses/[\w.-]*\w)', text):
                self.assertEqual((licences / name).exists(), Path('/usr/share', name).exists(), name)

    def test_the_archives_need_the_glibc_that_the_manual_states(self):
        stated = re.search(r'glibc (2\.\d+)', (harness.ROOT / 'docs/reference/limits.md').read_text())[1]
        self.assertIn(f'glibc {stated}', README)
        for file in RELEASE.glob('*-linux-*'):
            harness.run([harness.ROOT / 'deploy/check-glibc', stated, *binaries(self.unpacked(file.name))])

    def test_the_source_builds_without_git(self):
        source = self.unpacked('*-source.*')
        harness.run([source / 'deploy/build', 'client/cli/mailroom'], timeout=900)
        self.assertIn(harness.run([source / 'build/client/cli/mailroom', '--version']).stdout.split()[1],
                      one(RELEASE, '*-source.*').name)

    def test_a_release_is_not_overwritten(self):
        refused = harness.run([harness.ROOT / 'deploy/release', RELEASE], check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn('is no empty folder', refused.stderr)


class Installed(harness.Case):
    def log_in(self, system, *patterns):
        """Opens a shell in a folder that has only these files of the release and their checksums."""
        names = [path.name for pattern in (*patterns, 'SHA256SUMS') for path in RELEASE.glob(pattern)]
        harness.run([IN_DEBIAN, *system, 'rm -rf release .local; mkdir release; tar -x -C release'], timeout=900,
                    input=harness.run(['tar', '-c', *names], cwd=RELEASE, binary=True).stdout)
        self.shell = harness.spawn(['timeout', '-s', 'KILL', 600, IN_DEBIAN, *system, 'cd release; exec bash -e'],
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(harness.end, self.shell)
        self.network = self.type('readlink /proc/self/ns/net').strip()
        self.type(CHECK)

    def type(self, script):
        print(f'{{ {script}\n}} </dev/null\necho {DONE}', file=self.shell.stdin, flush=True)
        output = ''
        while not output.endswith(DONE):
            line = self.shell.stdout.readline()
            self.assertTrue(line, f'{script}\n{output}')
            output += line
        return output.removesuffix(DONE)

    def first_message(self):
        # The node's greeting can come between the two lines.
        self.assertRegex(self.type(block('run', 'mailroomd &')), r'(?s)two coffees\n.*one tea\n')

    def daemons(self):
        """The folders in /proc of all processes of mailroomd in the shell's network."""
        found = []
        for process in Path('/proc').glob('[0-9]*'):
            with contextlib.suppress(OSError):
                if os.readlink(process / 'ns/net') == self.network and (process / 'exe').readlink().name == 'mailroomd':
                    found.append(process)
        return found

    def cluster_runs_from(self, folder):
        """Each process has its libraries from there and is in its sandbox, and all protocols work."""
        self.type('mailroom --timeout 60s cluster status --wait')

        def origins():
            return {path.partition('/lib/')[0].rpartition('/')[2] for process in self.daemons()
                    for path in re.findall(r' (/.*\.so[.\d]*)(?: \(deleted\))?$', (process / 'maps').read_text(), re.M)
                    if not GLIBC.fullmatch(Path(path).name)}

        harness.until(lambda: origins() == {folder}, f'libraries from {folder} only')
        processes = self.daemons()
        for process in processes:
            if b'--role' in (process / 'cmdline').read_bytes():
                self.assertRegex((process / 'status').read_text(), r'Seccomp:\s+2')
        harness.run(['nsenter', f'--net={processes[0]}/ns/net', '/usr/bin/python3', '-c', AMQP_CLIENTS],
                    input=self.type('cat secure/ca.crt'))
        self.assertEqual(self.type('mailroom publish jobs native >/dev/null; mailroom consume jobs --count 3').split(),
                         ['amqp-0-9-1', 'amqp-1.0', 'native'])

    def archive(self, debian):
        self.log_in([debian], ARCHIVE)
        self.type(block('install archive'))
        self.first_message()
        self.type('kill $!; wait $!')

        # moved to a folder with a space, and found through links
        self.type('''cd ~/release; mkdir bin "all releases"; mv mailroom-*/ "all releases/first"
            ln -s "$PWD/all releases"/first/bin/* bin; PATH=$PWD/bin:/usr/bin''')
        self.type(CLUSTER)
        self.cluster_runs_from('first')

        self.type('''tar -xf mailroom-*.tar.gz; mv mailroom-*/ "all releases/second"
            mailroom publish jobs kept
            for node in n1 n2 n3; do
                mailroom --timeout 60s node upgrade $node --binary "$PWD/all releases/second/bin/mailroomd"
            done
            ln -sf "$PWD/all releases"/second/bin/* bin; rm -r "all releases/first"''')
        self.assertEqual(self.type('mailroom consume jobs --count 1'), 'kept\n')
        self.cluster_runs_from('second')

        # a crashed process shows function names, and its successor finds the libraries
        shard = next(process for process in self.daemons() if b'shard' in (process / 'cmdline').read_bytes())
        count = len(self.daemons())
        os.kill(int(shard.name), signal.SIGABRT)
        harness.until(lambda: ' < main+0x' in self.type('cat n?.log'), 'a stack in the log')
        harness.until(lambda: len(self.daemons()) == count, 'a new shard')
        self.cluster_runs_from('second')

    def test_the_archive_on_debian_12(self):
        self.archive('12')

    def test_the_archive_on_debian_13(self):
        self.archive('13')

    def test_the_archive_as_a_service(self):
        # No systemd runs here, so a function makes the unit's folders and runs its command.
        steps = block('archive as a service', page=(harness.ROOT / 'docs/service.md').read_text())
        self.log_in(['--sudo', '13'], ARCHIVE)
        self.assertIn('one tea\n', self.type(f'''sudo bash -e <<'END'
            trap 'kill $!; wait; userdel mailroom; rm -rf /opt/mailroom /etc/mailroom /var/lib/mailroom /run/mailroom \\
                /etc/systemd/system/mailroom.service /etc/needrestart /usr/local/bin/mailroom*' EXIT
            mkdir -p /etc/systemd/system
            systemctl() {{
                install -d -o mailroom /var/lib/mailroom /run/mailroom
                setpriv --reuid mailroom --regid mailroom --clear-groups \\
                    $(sed -n 's/^ExecStart=//p' /etc/systemd/system/mailroom.service) &
            }}
            {steps}
            mailroom --timeout 60s mailbox create orders
            mailroom publish orders 'one tea'
            $(sed -n 's/^ExecReload=//p' /etc/systemd/system/mailroom.service) | grep 'in use'
            cp -a /opt/mailroom/current/ /opt/mailroom/next
            mailroom --timeout 60s node upgrade n1 --binary /opt/mailroom/next/bin/mailroomd
            mailroom consume orders --count 1\nEND'''))

    def first_program(self):
        self.type(f"cat > hello.c <<'END'\n{block('write hello.c')}END")
        self.assertIn('hello\n', self.type(block('run', '-o hello')))

    def with_compiler(self, script):
        harness.run([IN_DEBIAN, '--sudo', '--online', '13', f'''sudo apt-get update
            sudo apt-get install -y --no-install-recommends gcc libc6-dev pkg-config; {script}'''], timeout=900)

    def test_a_program_with_the_library_of_the_archive(self):
        self.with_compiler('')
        self.log_in(['--sudo', '13'], ARCHIVE)
        self.type(block('install archive'))
        self.first_message()
        self.first_program()

    def test_the_packages_on_debian_13(self):
        # tests/cluster/packages tests the service. No systemd runs here, so the user starts the node.
        self.log_in(['--sudo', '13'], '*.deb')
        self.addCleanup(harness.run, [IN_DEBIAN, '--sudo', '13',
                                      'sudo apt-get purge -y --autoremove mailroom libmailroom0'], check=False)
        self.with_compiler('cd release; ' + block('install packages'))
        self.first_message()
        self.first_program()


class Arm64(Unpacking):
    def setUp(self):
        super().setUp()
        if ARCHIVE == ARM64 or not any(RELEASE.glob(ARM64)):
            self.skipTest('the release has no cross-compiled archive')
        self.archive = self.unpacked(ARM64)

    def test_each_binary_is_for_arm64_with_any_page_size(self):
        for file in binaries(self.archive):
            headers = harness.run(['readelf', '--wide', '--file-header', '--segments', file]).stdout
            self.assertIn('AArch64', headers, file)
            segments = re.findall(r'LOAD +(\w+) (\w+)', headers)
            self.assertEqual({(int(address, 16) - int(offset, 16)) % 65536 for offset, address in segments}, {0}, file)
        self.assertIn('AArch64', harness.run(['readelf', '--file-header', self.archive / 'lib/libmailroom.a']).stdout)

    def test_a_node_and_a_program_under_emulation(self):
        # The emulator is registered only in this user namespace. Its prefix has glibc, but no bundled library.
        # After fexecve, the emulator has no /proc/self/exe, so the loader needs LD_ORIGIN_PATH.
        (self.archive / 'hello.c').write_text(block('write hello.c'))
        script = f'''ip link set lo up
            mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
            cat /usr/lib/binfmt.d/qemu-aarch64.conf > /proc/sys/fs/binfmt_misc/register
            export QEMU_LD_PREFIX=/usr/aarch64-linux-gnu LD_ORIGIN_PATH=$PWD/bin
            export HOME=$PWD PATH=$PWD/bin:$PATH PKG_CONFIG_PATH=$PWD/lib/pkgconfig
            cc() {{ aarch64-linux-gnu-gcc "$@"; }}
            mailroom() {{ command mailroom --timeout 60s "$@"; }}
            {block('run', 'mailroomd &')}
            {block('run', '-o hello')}
            mailroom publish orders kept
            kill $!; wait $!
            mailroomd &
            mailroom consume orders --count 1'''
        output = harness.run(['unshare', '--map-root-user', '--net', '--pid', '--mount-proc', '--kill-child',
                              'env', '-i', 'PATH=/usr/bin:/usr/sbin', 'bash', '-ec', script],
                             cwd=self.archive, timeout=300).stdout
        self.assertRegex(output, r'(?s)two coffees\n.*one tea\n.*hello\n.*kept\n$')


if __name__ == '__main__':
    if os.geteuid() != 0:
        print('skipped: only root can enter another system')
        sys.exit(harness.SKIPPED)
    with tempfile.TemporaryDirectory() as RELEASE:
        if sys.argv[1:] and not sys.argv[1].startswith(('-', 'Files', 'Installed', 'Arm64')):
            RELEASE = sys.argv.pop(1)
        else:
            subprocess.run([harness.ROOT / 'deploy/release', '--arm64', RELEASE], check=True,
                           env={**os.environ, 'MAILROOM_PROFILE': 'no'})
        RELEASE = Path(RELEASE).resolve(strict=True)
        harness.main()
