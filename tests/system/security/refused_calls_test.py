# SPDX-License-Identifier: Apache-2.0
# tests/run: file-systems
"""The sandbox refuses nothing that a process needs. Much code goes on silently after a failed call."""
import os
import re
import select
import shutil
import signal
import socket

import harness
import small_disks
from harness import until

ROLES = 'controller', 'gateway', 'shard', 'admin', 'amqp'
REFUSAL = re.compile(r'^(.*\)) += -1 (?:ENOSYS|EPERM|EACCES) ', re.MULTILINE)

# What libraries try, and do without.
EXPECTED = [
    r'clone3\(',  # glibc then calls clone
    r'openat\(.*"/proc/self/task/\d+/comm"',  # nng names its threads
    r'openat\(.*"(/sys/devices/system/cpu/online|/proc/stat)"',  # glibc then counts the cores by the affinity
    r'openat\(.*"/(proc/sys/vm/overcommit_memory|sys/kernel/mm/.*)"',  # tunes malloc
    r'openat\(.*"/(etc/localtime|usr/share/zoneinfo/.*)"',  # all times are UTC
    r'socket\(AF_NETLINK',  # getaddrinfo then assumes both IPv4 and IPv6
    r'unlink(at)?\(.*/gateway-[\d.]+\.sock"',  # nng; the supervisor removes the socket
]


class RefusedCalls(harness.Case):
    def require_strace(self):
        if not shutil.which('strace') or harness.run(['strace', 'true'], check=False).returncode:
            self.skipTest('strace is not installed, or not permitted')

    def traced(self, tls):
        self.require_strace()
        if os.geteuid():
            self.skipTest('only root can see the paths in the calls of a sandboxed process')
        config = {'limits': {'segment': '2MiB'}, 'scrub': {'rate': '64MiB', 'rest': '1s'}, 'shards': 2,
                  'processes': {'gateway': 2, 'amqp': 2}, 'failure': {'timeout': '3s'}}
        self.cluster = self.start(2, config, tls=tls, start=False)
        by_name = {node.name: f'localhost:{node.cluster_port}' for node in self.cluster.nodes}
        for node in self.cluster.nodes:
            node.configure({'cluster': {'initial': by_name}})
            node.prefix = ['strace', '-D', '-ff', '--failed-only', '-o', node.folder / 'trace']
        self.cluster.start()
        return self.cluster['n1']

    def work(self, node):
        self.do('mailbox create q --partitions 4')
        small_disks.publish(node, 'q', 12)
        with node.pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish('', 'q', b'text')
            self.assertTrue(next(channel.consume('q')))
        connection = node.proton()
        connection.create_receiver('q').receive()
        connection.close()
        for path in '/', '/metrics', '/api/overview', '/api/nodes', '/api/queues', '/api/connections':
            until(lambda: node.http(path)[0] == 200, path)
        until(lambda: node.metric('mailroom_scrub_read_bytes_total', role='shard'), 'the scrub')
        self.do('policy set p ^q --max-messages 1000', 'node upgrade n1', 'consume q --count 100', 'mailbox delete q')

    def expect_no_refusal(self, tls):
        node = self.traced(tls)
        for role in ROLES:
            until(lambda: node.metric('mailroom_sandboxed', role=role) is not None, role)
        self.work(node)
        node.signal(signal.SIGUSR2, 'log')  # as after the supervisor's death: the writer sets the time of its own end
        for node in self.cluster.nodes:
            node.stop()
        refused = REFUSAL.findall('\n'.join(trace.read_text() for trace in self.cluster.folder.glob('*/trace.*')))
        self.assertTrue(refused, 'the trace shows not even the expected refusals')
        unexpected = {re.sub(r'0x\w+', '_', call) for call in refused if not re.match('|'.join(EXPECTED), call)}
        self.assertEqual(unexpected, set())

    def test_without_tls(self):
        self.expect_no_refusal(tls=False)

    def test_with_tls(self):
        self.expect_no_refusal(tls=True)

    def test_a_unit_that_forbids_the_call_seccomp_loses_only_the_ban_on_further_ports(self):
        self.require_strace()
        node = self.start(1, start=False)['n1']
        node.prefix = ['strace', '-D', '-f', '--trace=seccomp', '--inject=seccomp:error=EPERM', '-o', os.devnull]
        node.cluster.start()
        for role in ROLES:
            until(lambda: node.metric('mailroom_sandboxed', role=role) == 1, role)
        self.assertIn('gateway warn the sandbox cannot forbid further ports', node.log())
        self.assertNotIn('cannot restrict', node.log())

    def test_a_node_works_without_filters_and_says_why(self):
        self.require_strace()
        node = self.start(1, start=False)['n1']
        # A process's first calls of seccomp only ask what the kernel supports.
        node.prefix = ['strace', '-D', '-f', '--trace=seccomp', '--inject=seccomp:error=EPERM:when=3+',
                       '-o', os.devnull]
        node.cluster.start()
        until(lambda: node.metric('mailroom_sandboxed', role='gateway') == 0, 'the metric')
        self.assertIn('gateway warn the sandbox cannot restrict system calls: Operation not permitted', node.log())
        self.assertEqual(node.log().count('cannot restrict'), len(ROLES))  # mr-log adds no line

    def test_the_admin_port_follows_the_limit_of_descriptors(self):
        node = self.start(1, start=False)['n1']
        node.prefix = ['prlimit', '--nofile=1024']
        node.cluster.start()
        silent = [self.enterContext(socket.create_connection((node.address, node.admin_port))) for _ in range(300)]
        until(lambda: len(silent) - len(select.select(silent, [], [], 0)[0]) == 1024 // 5, 'a fifth to stay')


if __name__ == '__main__':
    harness.main()
