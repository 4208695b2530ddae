# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""With durability none, a planned change loses no message; a failure does, and says so."""

import json
import os
import shutil
import signal

import pika

import harness
import network
import small_disks
from harness import until

NUMBERS = [str(i) for i in range(200)]
PATIENT = {'failure': {'timeout': '5s'}}


def stored(cluster, name):
    return sum(p['messages'] for p in cluster.json('mailbox show', name)['partitions'])


class Saving(harness.Case):
    def fill(self, cluster, name, options=''):
        """The first 50 are settled."""
        cluster.cli(f'mailbox create {name} --durability none {options}')
        cluster.cli(f'publish {name} --lines', input='\n'.join(NUMBERS))
        cluster.consume(name, 50)

    def assert_kept(self, cluster, *names):
        for name in names:
            until(lambda: stored(cluster, name) == 150, f'the messages of {name}')
            self.assertEqual([(m['body'], m['attempt']) for m in cluster.consume(name, 150)],
                             [(body, 1) for body in NUMBERS[50:]])
            self.assertNotIn('emptied', [finding['code'] for finding in cluster.json('explain', name)['findings']])
        self.assertEqual([line for node in cluster.nodes for line in node.log().splitlines()
                          if 'durability none' in line], [])

    def test_one_node_keeps_everything(self):
        cluster = self.start()
        node = cluster['n1']
        self.fill(cluster, 'q')
        node.cli('mailbox create jobs --durability none --dedup-window 1h --priorities 3')
        for line in '--id a low', '--priority 2 high', '--delay 1h later':
            node.cli('publish jobs ' + line)
        node.cli('bench publish large --durability none --count 60 --size 1000000')
        node.cli('node upgrade n1')
        node.configure({'limits': {'memory': '900MiB'}})
        node.cli('node reload n1')
        node.restart()
        cluster.wait()
        self.assert_kept(cluster, 'q')
        node.cli('publish jobs --id a again')
        self.assertEqual([m['body'] for m in node.consume('jobs', 2)], ['high', 'low'])
        shown, = node.json('mailbox show jobs')['partitions']
        self.assertEqual((shown['messages'], shown['scheduled'], stored(node, 'large')), (0, 1, 60))

    def fill_large(self, cluster, names):
        for name in names:
            cluster.cli(f'mailbox create {name} --durability none --replicas {name[-1]}')
            cluster.cli(f'publish {name} --count 60', 'x' * 100_000)

    def assert_large_kept(self, cluster, names):
        for name in names:
            until(lambda: stored(cluster, name) == 60, f'the messages of {name}')

    def test_all_nodes_stop_and_the_last_one_starts_last(self):
        cluster, names = self.start(3, PATIENT), ['a3', 'b3', 'c3', 'd2', 'e1']
        self.fill_large(cluster, names)
        for together in False, True, False:
            for node in cluster.nodes if together else []:
                node.signal(signal.SIGTERM, 'supervisor')
            for node in cluster.nodes:
                node.stop()
            for node in cluster.nodes[:2]:
                node.start(wait=False)
            self.assert_large_kept(cluster, names[:3])
            cluster.start()
            self.assert_large_kept(cluster, names)
        self.assert_kept(cluster)

    def test_a_leader_goes_on_when_its_majority_returns(self):
        cluster, names = self.start(3, PATIENT), ['a3', 'b3', 'c3', 'd2', 'e2', 'f2']
        self.fill_large(cluster, names)
        for stopped in cluster.nodes[:1], cluster.nodes[1:]:
            for node in stopped:
                node.stop()
            cluster.start()
            self.assert_large_kept(cluster, names)

    def test_a_stop_without_a_majority_warns(self):
        cluster = self.start(3, PATIENT)
        self.fill(cluster, 'q')
        cluster.cli('mailbox create empty --durability none --partitions 3')
        leader = cluster.leader('q')
        for node in cluster.nodes:
            if node is not leader:
                node.kill()
        leader.stop()
        self.assertRegex(leader.log(), 'q/0 .* may lose its 150 messages: no majority')
        self.assertNotRegex(leader.log(), 'empty/.* may lose')

    def test_a_stop_without_room_warns(self):
        cluster = self.start(start=False)
        node = cluster['n1']
        small_disks.mount(node, 400)
        cluster.start()
        self.fill(node, 'q')
        node.cli('mailbox create probe')
        with open(node.data / 'filler', 'wb') as filler:
            os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(node.data).free - (8 << 20))
        until(lambda: 'disk' in node.cli('publish probe x', check=False).stderr, 'a full disk')
        node.stop()
        self.assertRegex(node.log(), 'q/0 .* may lose its 150 messages: .* no room')

    def test_a_crash_brings_nothing_back(self):
        cluster = self.start()
        self.fill(cluster, 'q')
        cluster.cli('node upgrade n1')
        self.assert_kept(cluster, 'q')
        cluster.restart()
        until(lambda: 'q/0: has durability none' in cluster['n1'].log(), 'the event')
        cluster.cli('publish q new')
        self.assertEqual(stored(cluster, 'q'), 1)

    def test_a_consumer_keeps_what_it_holds(self):
        for count in 1, 3:
            cluster = self.start(count, PATIENT)
            channel = cluster['n1'].pika().channel()
            channel.confirm_delivery()
            queue = channel.queue_declare('', exclusive=True).method.queue
            channel.basic_qos(prefetch_count=1)
            for body in 'held', 'waiting':
                channel.basic_publish('', queue, body, pika.BasicProperties(delivery_mode=1))
            deliveries = channel.consume(queue, inactivity_timeout=harness.PATIENCE)
            held = next(deliveries)[0]
            for node in cluster.nodes * 2:
                cluster.cli('node upgrade', node.name)
            channel.basic_ack(held.delivery_tag)
            method, _, body = next(deliveries)
            self.assertEqual((body, method.redelivered), (b'waiting', False))
            channel.basic_ack(method.delivery_tag)
            until(lambda: stored(cluster, queue) == 0, 'both acks')

    def test_traffic_loses_and_repeats_nothing(self):
        cluster = self.start(3, PATIENT)
        cluster.cli('mailbox create q --durability none --partitions 3')
        load = cluster.background('bench both q --rate 2000 --verify')
        for node in cluster.nodes:
            until(lambda: all(p['subscriptions'][0]['acked'] for p in cluster.json('mailbox show q')['partitions']))
            cluster.cli('node upgrade', node.name)
        load.send_signal(signal.SIGINT)
        result = json.loads(load.communicate(timeout=harness.PATIENCE)[0])
        self.assertEqual((result['failed'], result['lost'], result['duplicates']), (0, 0, 0))
        self.assertEqual(result['delivered'], result['receipted'])

    def test_stop_balancing_rebuilding_and_drain(self):
        cluster = self.start(3, PATIENT)
        names = list('abcdef')
        for name in names:
            self.fill(cluster, name, '--replicas 1' if name == 'f' else '')
        first = cluster.leader('a')
        first.stop()
        until(lambda: stored(cluster, 'a') == 150, 'the hand-over')
        cluster.start()
        until(lambda: any(cluster.leader(name) is first for name in names[:5]), 'balancing')
        cluster.add()
        drained = cluster.leader('f')
        until(lambda: cluster.cli('node drain', drained.name), 'the drain')
        drained.kill()
        self.assert_kept(cluster, *names)


if __name__ == '__main__':
    network.main()
