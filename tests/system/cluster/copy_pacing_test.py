# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""Live traffic passes copies on a slow link."""

import time

import harness
import network

SMALL = [f'small{i}' for i in range(4)]
LARGE = [f'large{i}' for i in range(8)]
MESSAGES = 4  # of 1 MB, in each large mailbox: 13 s on the link


class SlowLink(harness.Case):
    def prepare(self, shards, large_replicas):
        self.net = self.enterContext(network.Network())
        self.cluster = self.start(3, {'shards': shards, 'failure': {'timeout': '3s'}}, network=self.net)
        for name in SMALL:
            self.cluster.cli('mailbox create', name)
        for name in LARGE:
            self.cluster.cli(f'mailbox create --replicas {large_replicas}', name)

    def fill(self):
        for name in LARGE:
            self.cluster.cli(f'bench publish {name} --size 1000000 --count {MESSAGES}')

    def longest_wait_until(self, done, node):
        longest, rounds, deadline = 0, 0, time.monotonic() + 2 * harness.PATIENCE
        while not done():
            self.assertLess(time.monotonic(), deadline, 'the copies do not end')
            for name in SMALL:
                began = time.monotonic()
                node.cli('publish', name, 'x')
                longest = max(longest, time.monotonic() - began)
            rounds += 1
        print(f'{rounds} rounds of publishes; the longest took {longest:.2f} s')
        self.assertGreater(rounds, 0)
        return longest

    def test_small_mailboxes_commit_on_a_node_that_catches_up(self):
        self.prepare(shards=2, large_replicas=3)
        leader, other, slow = self.cluster.nodes
        slow.stop()
        self.fill()
        self.net.rate_to(slow, '20mbit')
        self.cluster.start()
        other.stop()  # now every commit needs the slow node
        self.assertLess(self.longest_wait_until(lambda: slow.http('/readyz/started')[0] == 200, leader), 2)
        for name in LARGE:
            self.assertEqual(len(leader.consume(name, MESSAGES)), MESSAGES)

    def test_explain_names_the_copy_that_commits_wait_for(self):
        self.prepare(shards=1, large_replicas=3)
        survivor, other, slow = self.cluster.nodes
        slow.stop()
        names = {self.cluster.leader(name): name for name in LARGE}.values()  # one keeps its leader
        for name in names:
            self.cluster.cli(f'bench publish {name} --size 1000000 --count 40')
        self.net.rate_to(slow, '10mbit')
        self.cluster.start()
        other.kill()
        for name in names:
            survivor.background('publish', name, 'x')
            harness.until(lambda n=name: 'on node n3 has caught up' in survivor.cli('explain', n, check=False).stdout,
                          'the finding')

    def test_small_mailboxes_commit_while_new_replicas_are_built(self):
        self.prepare(shards=1, large_replicas=1)  # so every link carries copies
        self.fill()
        for node in self.cluster.nodes:
            self.net.rate(node, '20mbit')
        updates = [self.cluster.background('mailbox update --replicas 3', name) for name in LARGE]
        longest = self.longest_wait_until(lambda: all(u.poll() is not None for u in updates), self.cluster)
        self.assertLess(longest, 2)
        self.assertEqual([u.returncode for u in updates], [0] * len(LARGE))


if __name__ == '__main__':
    network.main()
