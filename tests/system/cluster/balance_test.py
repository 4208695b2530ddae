# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""Balancing with real nodes. tests/long/placement_test.py has zones and disks."""

import json
import signal

import harness


class Balance(harness.Case):
    def test_busy_mailboxes_get_different_leaders(self):
        cluster = self.start(3, config={'failure': {'timeout': '5s'}})
        names = [f'q{i}' for i in range(9)]
        for name in names:
            cluster.cli(f'mailbox create {name} --durability written')
        busy = [name for name in names if cluster.leader(name).name == 'n1']
        self.assertEqual(len(busy), 3)
        runs = [cluster.background(f'bench both {name} --rate 25 --size 16384 --verify') for name in busy]
        harness.until(lambda: cluster.cli('events').stdout.count('balancing load') >= 2, 'two moves')
        harness.until(lambda: len({cluster.leader(name) for name in busy}) == 3, 'three leaders')
        least = {'load': 700, 'disk_free_bytes': 1, 'memory_bytes': 1}  # the bytes of one run alone are a load of 800
        harness.until(lambda: all(n[f] >= least[f] for n in cluster.json('cluster status')['nodes'] for f in least),
                      'figures')
        for run in runs:
            run.send_signal(signal.SIGINT)
        for run in runs:
            result = json.loads(run.stdout.read())
            self.assertEqual((result['failed'], result['lost'], result['duplicates']), (0, 0, 0))

    def test_durability_none_moves_with_its_messages_and_reports_losses(self):
        cluster = self.start(3, config={'failure': {'timeout': '5s'}})
        with cluster['n2'].pika() as connection:  # temporary queues are led where they are declared
            for name in 'x', 'y':
                connection.channel().queue_declare(name, exclusive=True)
                self.assertEqual(cluster.leader(name).name, 'n2')
        harness.until(lambda: not any(n['leaders'] for n in cluster.json('cluster status')['nodes']), 'their end')
        cluster.cli('cluster balance pause')
        cluster['n3'].kill()
        harness.until(lambda: 'node n3 is down' in cluster.cli('events').stdout, 'the event')
        full = list('abcdef')
        for name in full:
            cluster.cli(f'mailbox create {name} --durability none')
            cluster.cli(f'publish {name} x --count 5')
        cluster.start()
        harness.until(lambda: cluster.json('cluster status')['balancing_paused'], 'the pause')
        cluster.cli('cluster balance resume')
        harness.until(lambda: sum(cluster.leader(name).name == 'n3' for name in full) == 2, 'two moves')
        for name in full:
            self.assertEqual(cluster.json('mailbox show', name)['partitions'][0]['messages'], 5)
        self.assertNotIn('data-loss', cluster.cli('events').stdout)

        cluster.leader('a').kill('shard')
        harness.until(lambda: 'a/0: has durability none' in cluster.cli('events').stdout, 'the event')
        cluster.wait()
        removed = cluster.leader('b')
        harness.until(lambda: cluster.cli(f'node remove {removed.name}'), 'the restarted shard')
        harness.until(lambda: removed.metric('mailroom_node_removed') == 1, 'the metric')
        self.assertIn('was removed', removed.cli('cluster status').stdout)


if __name__ == '__main__':
    harness.main()
