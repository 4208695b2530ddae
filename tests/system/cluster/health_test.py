# SPDX-License-Identifier: Apache-2.0
"""explain and /readyz name a partial failure that no other replica can take over, and its end."""

import contextlib
import re
import signal
import socket

import harness
import network
from harness import until


class Health(harness.Case):
    def expect_trouble(self, node, code, reason):
        until(lambda: code in [finding['code'] for finding in node.json('explain q')['findings']], code)
        until(lambda: not re.search('nothing is stuck|mailbox recover', node.cli('explain q').stdout), 'true advice')
        until(lambda: (reply := node.http('/readyz'))[0] == 503 and reason in reply[1], reason)

    def expect_ready(self, node):
        until(lambda: node.http('/readyz')[0] == 200, 'readiness')

    def test_full_memory(self):
        node = self.start(1, {'limits': {'memory': '64MiB'}})['n1']
        node.cli('mailbox create q --durability none')
        node.background('publish q --count 700', 'x' * 100000)
        self.expect_trouble(node, 'memory-full', 'limits.memory')
        until(lambda: node.http('/readyz/serving')[0] == 200, 'a way in for consumers')
        node.cli('mailbox delete q')
        self.expect_ready(node)

    def test_stalled_disk(self):
        cluster = self.start(1, {'failure': {'watchdog': '600s'}}, start=False)
        node = cluster['n1']
        try:
            network.sh(f'cd {node.folder}; truncate -s 512M image; mkfs.ext4 -q image; mkdir data; '
                       'mount -o loop image data; rmdir data/lost*')
        except harness.Failed as error:
            self.skipTest(f'cannot mount a file system: {error}')
        cluster.cleanup.callback(network.sh, f'umount -l {node.data}')
        cluster.start()
        node.cli('mailbox create q')
        node.cli('publish q first')
        with contextlib.ExitStack() as frozen:
            network.sh(f'fsfreeze -f {node.data}')
            frozen.callback(network.sh, f'fsfreeze -u {node.data}')
            node.background('publish q second')
            self.expect_trouble(node, 'disk-stalled', 'stalled')
        self.expect_ready(node)

    def test_leader_that_cannot_commit(self):
        cluster = self.start(3, {'failure': {'watchdog': '600s'}})
        cluster.cli('mailbox create q')
        cluster.cli('publish q first')
        leader = cluster.leader('q')
        with contextlib.ExitStack() as stopped:
            for node in set(cluster.nodes) - {leader}:
                node.signal(signal.SIGSTOP, 'shard')
                stopped.callback(node.signal, signal.SIGCONT)
            leader.background('publish q second')
            self.expect_trouble(leader, 'no-progress', 'cannot commit')
        self.expect_ready(leader)

    def test_ipv6_port_also_serves_ipv4(self):
        network.require()  # so that the port is open in a private network only
        if not socket.has_dualstack_ipv6():
            self.skipTest('no IPv6')
        cluster = self.start(1, lambda node: {'listen': {'admin': f'[::]:{node.admin_port}'}, 'insecure': True,
                                              'advertise': {'admin': f'localhost:{node.admin_port}'}})
        self.assertEqual(cluster['n1'].http('/healthz'), (200, 'ok\n'))


if __name__ == '__main__':
    network.main()
