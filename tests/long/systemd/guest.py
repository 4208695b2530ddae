# SPDX-License-Identifier: Apache-2.0
"""A virtual machine under qemu's software emulation, which reaches only this program's network namespace."""

import shlex
import subprocess
import tempfile
from pathlib import Path

import harness
import network

ADDRESS, OUTSIDE = '10.0.1.11', '10.0.1.1'  # of the guest, and of this program
PATIENCE = 600  # seconds; emulation is slow
# With fixed addresses (norandmaps), qemu translates a library once for all processes.
KERNEL_OPTIONS = ('root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet lsm=landlock,yama '
                  'norandmaps mitigations=off no_timer_check cryptomgr.notests')


class Guest:
    """Gets a new disk with the files of `root`, a folder that tests/long/systemd/image has made. Use it in `with`."""

    def __init__(self, root):
        self.temporary = tempfile.TemporaryDirectory(prefix='mailroom-guest-')
        self.folder, self.qemu = Path(self.temporary.name), None
        self.kernel = root / 'vmlinuz'  # has NVMe and ext4 built in, so it needs no initrd
        harness.run(['ssh-keygen', '-t', 'ed25519', '-N', '', '-f', self.folder / 'key'])
        harness.run(['install', '-D', '-m', '600', self.folder / 'key.pub', root / 'root/.ssh/authorized_keys'])
        (root / 'etc/systemd/network/test.network').write_text(
            f'[Match]\nType=ether\n[Network]\nAddress={ADDRESS}/24\nLinkLocalAddressing=no\n')
        harness.run(['mke2fs', '-q', '-t', 'ext4', '-d', root, self.folder / 'disk', '8G'], timeout=PATIENCE)
        network.sh(f'ip tuntap add guest mode tap; ip address add {OUTSIDE}/24 dev guest; ip link set guest up')

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.qemu:
            self.cut_power()
        self.temporary.cleanup()

    def boot(self):
        """Returns when ssh answers."""
        console = self.folder / 'console'
        console.touch()
        self.qemu = harness.spawn([
            'qemu-system-x86_64', '-accel', 'tcg', '-cpu', 'Westmere', '-m', '1G', '-nodefaults', '-no-reboot',
            '-display', 'none', '-serial', f'file:{console}', '-kernel', self.kernel, '-append', KERNEL_OPTIONS,
            '-drive', f'file={self.folder}/disk,format=raw,if=none,id=disk,cache=unsafe',
            '-device', 'nvme,drive=disk,serial=1',
            '-nic', 'tap,ifname=guest,script=no,downscript=no,model=virtio-net-pci'])

        def answers():
            assert self.qemu.poll() is None, 'qemu has ended'
            return self.sh('echo yes')
        try:
            harness.until(answers, 'ssh in the guest', PATIENCE)
        except AssertionError as error:
            error.add_note(console.read_text(errors='replace')[-3000:])
            raise

    def reboot(self):
        # ssh may not notice the end of the guest, so only qemu is awaited.
        ssh = harness.spawn(self._ssh('systemctl reboot'), stderr=subprocess.DEVNULL)
        try:
            self.qemu.wait(PATIENCE)
        finally:
            harness.end(ssh)
        self.boot()

    def cut_power(self):
        """The guest loses its page cache. The disk keeps every block that it has received."""
        harness.end(self.qemu)

    def _ssh(self, script):
        options = ('BatchMode=yes', 'IdentitiesOnly=yes', 'IdentityAgent=none', 'ConnectTimeout=60', 'LogLevel=error',
                   'KexAlgorithms=curve25519-sha256', 'StrictHostKeyChecking=accept-new',
                   f'UserKnownHostsFile={self.folder}/known_hosts')
        return ['ssh', '-F', 'none', '-i', self.folder / 'key', *(f'-o{option}' for option in options),
                f'root@{ADDRESS}', f'DEBIAN_FRONTEND=noninteractive bash -ec {shlex.quote(script)} 2>&1']

    def sh(self, script, **options):
        """Runs commands as root, and returns their output and errors. The options are those of harness.run."""
        return harness.run(self._ssh(script), timeout=PATIENCE, **options).stdout.strip()

    def put(self, folder, target):
        """Replaces the guest's folder `target` with a copy of `folder`."""
        files = harness.run(['tar', '-cC', folder, '.'], binary=True).stdout
        self.sh(f'rm -rf {target}; mkdir -p {target}; tar -xmC {target}', input=files)
