# SPDX-License-Identifier: Apache-2.0
"""What a leader builds for speed stops no publisher, and the results are the same without it."""

import json

import harness
from harness import until

MIB = 1 << 20


class LeaderCaches(harness.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.start(1, {'limits': {'memory': '64MiB'}})
        self.node = self.cluster['n1']
        self.do('mailbox create other')

    def expect_room(self):
        self.do('publish other x')
        limit = self.node.metric('mailroom_backlog_memory_limit_bytes')
        self.assertLess(self.node.metric('mailroom_backlog_memory_bytes'), limit / 2)
        until(lambda: self.node.memory() < 64 * MIB, 'the node to be within its limit')

    def cancel(self, job):
        return self.cluster.json(f'--timeout 60s mailbox purge {self.name} --scheduled --id {job}')['scheduled']

    def test_half_a_million_keys_wait(self):
        self.do('mailbox create @ --ordered-keys --partitions 4')
        lines = ''.join(json.dumps({'key': f'k{i}', 'body': str(i)}) + '\n' for i in range(500000))
        self.do('--timeout 60s mailbox import @ --edited', input=lines)
        self.expect_room()
        self.node.restart()
        got = harness.bodies(self.cluster.consume(self.name, 100000))
        self.assertEqual(len(set(got)), 100000)
        self.expect_room()

    def test_cancels_search_if_their_index_does_not_fit(self):
        self.do('mailbox create @ --partitions 2 --dedup-window 0')
        twin = 'publish @ x --delay 7d --id twin'
        self.do(twin, '--timeout 60s publish @ x --delay 7d --id job --count 800000', twin)
        self.do('publish @ x --delay 7d --header mailroom-dead-id=twin')  # only a purge of all states matches it
        self.assertEqual([self.cancel(job) for job in ('job.5', 'job.5', 'job.800000', 'twin')], [1, 0, 1, 2])
        self.expect_room()
        partitions = self.cluster.json('mailbox show', self.name)['partitions']
        self.assertEqual(sum(p['scheduled'] for p in partitions), 799999)


if __name__ == '__main__':
    harness.main()
