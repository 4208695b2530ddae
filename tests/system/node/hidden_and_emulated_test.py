# SPDX-License-Identifier: Apache-2.0
"""A node whose /proc hides its processes from each other, and one that the kernel hands to an emulator."""

import json
import shutil
from pathlib import Path

import harness
import network
from harness import until

MIB = 1 << 20
ROLES = 'controller', 'gateway', 'shard', 'admin', 'amqp'
OWN_RULES = ['unshare', '--map-root-user', '--mount']
MARK_AT, MARK = 12, b'EMU'  # unused bytes of the ELF header

# The stand-in for an emulator runs the real program, and shows the marked copy as /proc/self/exe.
EMULATOR = '''#include <stdlib.h>
#include <sys/auxv.h>
#include <unistd.h>
int main(int count, char **words) {
    close(getauxval(AT_EXECFD));
    setenv("LD_PRELOAD", SHIM, 1);
    return execv(REAL, words + 2);
}'''
SHIM = '''#include <string.h>
int openat(int, const char *, int, ...);
int open64(const char *path, int flags, int mode) {
    return openat(-100, strcmp(path, "/proc/self/exe") ? path : MARKED, flags, mode);
}
int open(const char *path, int flags, int mode) { return open64(path, flags, mode); }'''


class Host(harness.Case):
    def setUp(self):
        super().setUp()
        network.require()
        self.cluster = self.start(config={'failure': {'watchdog': '10s'}}, start=False)
        self.node = self.cluster['n1']

    def test_hidden_processes_publish_their_usage(self):
        mount = ['unshare', '--mount', 'sh', '-ec', 'mount -t proc -o hidepid=2,gid=65534 proc /proc; exec "$@"', 'sh']
        if harness.run([*mount, 'true'], check=False).returncode:
            self.skipTest('this system cannot mount /proc')
        node = self.node
        node.prefix = mount
        self.cluster.start()
        self.do('mailbox create q', 'bench publish q --count 300000')
        for role in ROLES:
            def is_right(role=role):
                status = Path(f'/proc/{node.pids(role)[0]}/status').read_text()
                resident = int(status.split('VmRSS:')[1].split()[0]) * 1024
                return abs(node.metric('mailroom_process_resident_memory_bytes', role=role) - resident) < MIB
            until(is_right, f'the size of {role}')
        until(lambda: node.metric('mailroom_process_cpu_seconds_total', role='shard'), 'the processor time')

        def shown():
            return json.loads(node.http('/api/nodes')[1])[0]

        until(lambda: abs(shown()['mem_used'] - node.memory() + node.memory('supervisor')) < MIB, 'the sum')
        for _ in range(100):
            self.addCleanup(node.pika().close)
        until(lambda: shown()['fd_used'] > 100, 'the descriptors of the amqp process')

    def test_start_and_reload_under_an_emulator(self):
        folder = self.node.folder
        marked, emulator, shim, rules = (folder / name for name in ('mailroomd', 'emulator', 'shim.so', 'rules'))
        rules.mkdir()
        if harness.run([*OWN_RULES, 'mount', '-t', 'binfmt_misc', 'none', rules], check=False).returncode:
            self.skipTest('rules for emulators in a namespace need Linux 6.7')
        shutil.copy(harness.MAILROOMD, marked)
        with marked.open('r+b') as file:
            file.seek(MARK_AT)
            file.write(MARK)
        compiler = ['cc', f'-DREAL="{harness.MAILROOMD}"', f'-DMARKED="{marked}"', f'-DSHIM="{shim}"', '-xc', '-']
        harness.run([*compiler, '-o', emulator], input=EMULATOR)
        harness.run([*compiler, '-shared', '-fPIC', '-o', shim], input=SHIM)
        rule = f':emulated:M:{MARK_AT}:{MARK.decode()}::{emulator}:POCF'
        script = f'mount -t binfmt_misc none {rules}; echo {rule} > {rules}/register; exec "$@"'
        self.node.prefix, self.node.program = [*OWN_RULES, 'sh', '-ec', script, 'sh'], marked
        self.cluster.start()
        self.do('mailbox create q', 'publish q one')
        before = self.node.pids('shard')
        self.node.configure({'sandbox': False})
        harness.run([harness.MAILROOMD, '--config', self.node.config_file, '--reload'],
                    env=self.cluster.plain_environment)
        self.assertNotEqual(self.node.pids('shard'), before)
        self.assertEqual(harness.bodies(self.cluster.consume('q', 1)), ['one'])


if __name__ == '__main__':
    network.main()
