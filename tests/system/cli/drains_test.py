# SPDX-License-Identifier: Apache-2.0
"""`consume` acks only what is safe: it syncs a file, and does not drain into ssh or a container's exec."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import harness

JOBS = [str(number) for number in range(300)]
# Like sshd, this program gives its command a pipe or a socket, and reads all of it.
RELAY = """
import os, socket, subprocess, sys
ours, theirs = os.pipe() if sys.argv[1] == 'pipe' else [end.detach() for end in socket.socketpair()]
command = subprocess.Popen(sys.argv[2:], stdout=theirs)
os.close(theirs)
print(open(ours).read(), end='')
sys.exit(command.wait())
"""


class Drains(harness.Case):
    shared: dict[str, object] = {}

    def setUp(self) -> None:
        super().setUp()
        self.do('mailbox create @ --retain 1h')
        self.do('publish --lines @', input='\n'.join(JOBS))

    def left(self) -> list[str]:
        return list(self.do('mailbox peek @ --count 1000').stdout.split())

    def shell(self, line: str, *prefix: object) -> subprocess.CompletedProcess[str]:
        is_bounded = '--count' in line or 'head' in line
        consume = shlex.join([harness.MAILROOM, 'consume', self.name, '--wait', '60s' if is_bounded else '1s'])
        result: subprocess.CompletedProcess[str] = harness.run(
            [*prefix, 'bash', '-c', line.replace('CONSUME', consume)], check=False, env=self.cluster.environment(),
            cwd=self.cluster.folder)
        return result

    def sshd(self, kind: str = 'pipe') -> list[object]:
        program = self.cluster.folder / 'sshd'
        if not program.exists():
            program.symlink_to(sys.executable)
        return [program, '-c', RELAY, kind]

    def container_exec(self) -> list[object]:
        namespace = ['unshare', '--pid', '--mount-proc', '--kill-child']
        if os.geteuid() or harness.run([*namespace, 'true'], check=False).returncode:
            self.skipTest('needs a PID namespace')
        outer = self.cluster.spawn([*namespace, 'sh', '-c', 'echo up; exec sleep 600'])
        outer.stdout.readline()
        first = Path(f'/proc/{outer.pid}/task/{outer.pid}/children').read_text().strip()
        return ['nsenter', '--target', first, '--pid', '--mount']

    def expect_refusal(self, line: str, prefix: list[object], relay: str) -> None:
        result = self.shell(line, *prefix)
        self.assertNotEqual(result.returncode, 0)
        self.assertRegex(result.stderr, f'{relay} reads ahead.*--count.*--yes')
        self.assertEqual(self.left(), JOBS)

    def test_messages_stay_if_the_sync_fails(self) -> None:
        result = self.shell('strace -f -o trace -e trace=fdatasync -e inject=fdatasync:error=EIO '
                            'CONSUME --count 300 > saved')
        self.assertEqual(result.returncode, 1)
        self.assertIn('Input/output error', result.stderr)
        self.assertIn('removed 0 messages', result.stderr)
        self.assertEqual(self.left(), JOBS)

    def test_only_what_is_removed_is_synced(self) -> None:
        for options, syncs in ('--no-ack', False), ('--from first', False), ('', True):
            self.shell(f'strace -f -o trace -e trace=fdatasync CONSUME --count 300 {options} > saved')
            self.assertEqual((self.cluster.folder / 'saved').read_text().split(), JOBS)
            self.assertEqual('fdatasync(1)' in (self.cluster.folder / 'trace').read_text(), syncs)
        self.assertEqual(self.left(), [])

    def test_a_reader_that_leaves_is_told_the_number(self) -> None:
        self.assertIn('removed 3 messages before the output was closed', self.shell('CONSUME | head -3').stderr)
        self.assertEqual(self.left(), JOBS[3:])
        self.assertEqual(self.shell('CONSUME --no-ack | head -3').stderr, '')

    def test_ssh_is_refused(self) -> None:
        for kind in 'pipe', 'socket':
            for line in 'CONSUME', 'timeout 60 CONSUME; exit $?':
                self.expect_refusal(line, self.sshd(kind), 'sshd')

    def test_ssh_with_a_count_or_consent(self) -> None:
        self.assertEqual(self.shell('CONSUME --count 5', *self.sshd()).stdout.split(), JOBS[:5])
        result = self.shell('CONSUME --yes', *self.sshd())
        self.assertEqual((result.returncode, result.stdout.split() + self.left()), (0, JOBS[5:]))

    def test_what_removes_nothing_or_stays_local_goes_on_under_ssh(self) -> None:
        for line in ('CONSUME --no-ack', 'CONSUME --from first', 'CONSUME > saved', 'CONSUME --exec true',
                     'set -o pipefail; CONSUME | wc -l', 'all=$(CONSUME)', 'exec > >(wc -l); CONSUME'):
            with self.subTest(line):
                result = self.shell(line, *self.sshd())
                self.assertEqual((result.returncode, result.stderr), (0, ''))

    def test_a_containers_exec_is_refused_but_not_a_pipe_in_it(self) -> None:
        prefix = self.container_exec()
        self.expect_refusal('CONSUME', prefix, "container's exec")
        self.assertEqual(self.shell('CONSUME | head -2', *prefix).stdout.split(), JOBS[:2])


if __name__ == '__main__':
    harness.main()
