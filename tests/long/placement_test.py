#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The controller's decisions with real zones, disks, shards and distances."""

import json
import signal
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
import harness  # noqa: E402
import network  # noqa: E402
import small_disks  # noqa: E402


def partitions(cluster, name):
    return cluster.json('mailbox show', name)['partitions']


def acked(cluster, name):
    return [p['subscriptions'][0]['acked'] if p['subscriptions'] else 0 for p in partitions(cluster, name)]


def warnings(cluster):
    return {warning['kind'] for warning in cluster.json('cluster status')['warnings']}


class Placement(harness.Case):
    def finish(self, run):
        run.send_signal(signal.SIGINT)
        result = json.loads(run.stdout.read())
        self.assertEqual((result['failed'], result['lost']), (0, 0))
        return result

    def test_a_whole_zone_is_lost(self):
        cluster = self.start(6, config=lambda node: {'zone': 'a' if node.name <= 'n2' else 'b'})
        cluster.cli('mailbox create q --partitions 12')
        self.assertIn('zone', warnings(cluster))
        for node in cluster.nodes[4:]:
            node.configure({'zone': 'c'})
            cluster.cli(f'node reload {node.name}')
        harness.until(lambda: not warnings(cluster), 'replicas in three zones')
        run = cluster.background('bench both q --rate 200')
        harness.until(lambda: all(acked(cluster, 'q')), 'load')
        zone = cluster.controller().config['zone']
        lost = [node for node in cluster.nodes if node.config['zone'] == zone]
        for node in lost:
            node.signal(signal.SIGSTOP)
        for node in lost:
            node.kill()
        cluster.wait()
        before = acked(cluster, 'q')
        harness.until(lambda: all(a > b for a, b in zip(acked(cluster, 'q'), before)), 'progress of all partitions')
        self.finish(run)

    def test_replicas_leave_a_filling_disk(self):
        network.require()
        cluster = self.start(4, start=False)
        small = cluster['n1']
        small_disks.mount(small, 256)
        cluster.start()
        cluster.cli('mailbox create q --partitions 8')
        result = cluster.json('bench publish q --size 65536 --count 6400 --rate 120')  # 300 MiB for each node
        self.assertEqual(result['failed'], 0)
        events = cluster.cli('events').stdout
        self.assertIn('the disk is filling', events)
        self.assertNotIn('disk-full', events)

    def test_a_busy_shard_shares_with_its_neighbour(self):
        cluster = self.start(3, config={'shards': 2, 'failure': {'timeout': '5s'}})
        for i in range(8):  # they alternate between the shards
            cluster.cli(f'mailbox create q{i}')
        runs = [cluster.background(f'bench both q{i} --rate 25 --size 16384') for i in range(0, 8, 2)]
        harness.until(lambda: any('moved the leader' in line and 'shard 1' in line
                                  for line in cluster.cli('events').stdout.splitlines()), 'a move')
        for run in runs:
            self.assertEqual(self.finish(run)['duplicates'], 0)

    def test_distant_nodes_elect_and_move(self):
        for round_trip, timeout in (150, '600ms'), (350, '3s'):
            with self.subTest(round_trip), network.Network() as net:
                with harness.Cluster(3, network=net, config={'failure': {'timeout': timeout}}) as cluster:
                    net.delay(round_trip)
                    cluster.cli('mailbox create q --partitions 3')
                    cluster.cli('publish q x --count 3')
                    cluster.consume('q', 3)
                    node = cluster.controller()
                    node.kill()
                    began = time.monotonic()
                    cluster.cli('mailbox create later')
                    print(f'round trip {round_trip} ms: a change after {time.monotonic() - began:.1f} s')
                    self.assertLessEqual(sum(n.metric('mailroom_elections_total') for n in cluster.running()), 4)
                    cluster.start()
                    harness.until(lambda: all(n['leaders'] for n in cluster.json('cluster status')['nodes']), 'a move')

    def test_memory_levels_off_while_mailboxes_come_and_go(self):
        node = self.start(1, config={'limits': {'segment': '2MiB'}})['n1']  # a segment's index grows until it is full
        channel = self.enterContext(node.pika()).channel()
        memory = []
        for _ in range(8):
            for _ in range(4000):
                channel.queue_declare('q', durable=True)
                channel.queue_delete('q')
            memory.append((node.memory('shard'), node.memory('controller')))
        print(memory)
        self.assertLess(max(map(sum, memory[4:])) - max(map(sum, memory[:4])), 2 << 20)


if __name__ == '__main__':
    network.main()
