# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""Disks that were set back, and the limits of memory and descriptors."""
import re
import shutil

import harness
from harness import until

MIB = 1 << 20


def partition(client, mailbox):
    return client.json('mailbox show', mailbox)['partitions'][0]


def back_up(node):
    shutil.copytree(node.data, node.folder / 'copy')


def restore(node):
    shutil.rmtree(node.data)
    (node.folder / 'copy').rename(node.data)


class SetBack(harness.Case):
    def setUp(self):
        self.cluster = self.start(3, {'limits': {'segment': '1MiB'}})
        self.cluster.cli('mailbox create q')
        self.cluster.cli('publish q early --count 100')

    def use_every_replica(self):
        """Afterwards, all nodes have heard of each other's latest start, and have stored that."""
        for _ in range(3):
            self.cluster.cli('mailbox create other')
            self.cluster.cli('publish other x')
            until(lambda: all(c['lag'] == 0 for c in partition(self.cluster, 'other')['copies']), 'all replicas')

    def test_old_disk_forms_no_majority_with_a_lagging_node(self):
        old, current, lagging = self.cluster.nodes
        old.stop()
        back_up(old)
        self.cluster.start()
        self.use_every_replica()
        lagging.stop()
        self.cluster.cli('publish q late --count 100')
        self.cluster.cli('mailbox create new')
        self.cluster.cli('publish new x')
        self.cluster.kill()
        restore(old)
        old.start()
        lagging.start()
        until(lambda: old.log().count('the disk was set back') >= 2, 'controller and shard to notice')
        self.assertNotEqual(self.cluster.cli('--timeout 2s publish other x', check=False).returncode, 0)
        old.restart()  # it must not forget
        self.assertNotEqual(self.cluster.cli('--timeout 2s publish other x', check=False).returncode, 0)
        self.cluster.start()
        for mailbox in 'q', 'new':
            until(lambda: all(c['state'] in ('leader', 'follower') and c['lag'] == 0
                              for c in partition(self.cluster, mailbox)['copies']), 'the old disk to catch up')
        current.stop()  # now it counts
        self.assertEqual([m['body'] for m in self.cluster.consume('q', 200)], ['early'] * 100 + ['late'] * 100)
        self.assertEqual(len(self.cluster.consume('new', 1)), 1)

    def test_all_nodes_restored_together(self):
        self.cluster.kill()
        for node in self.cluster.nodes:
            back_up(node)
        self.cluster.start()
        self.cluster.consume('q', 100)
        self.restore_all()
        self.assertNotIn('set back', ''.join(node.log() for node in self.cluster.nodes))

    def test_all_nodes_restored_from_different_times(self):
        for node in self.cluster.nodes:
            node.stop()
            back_up(node)
            self.cluster.start()
            self.use_every_replica()
        self.restore_all()

    def restore_all(self):
        self.cluster.kill()
        for node in self.cluster.nodes:
            restore(node)
        self.cluster.start()
        self.assertEqual(len(self.cluster.consume('q', 100)), 100)


class FromBeforeTheClusterGrew(harness.Case):
    """The disk of n1 names n1 as the only voter. One other node has told n1 that its disk was set back."""

    def setUp(self):
        super().setUp()
        self.cluster = self.start(1)
        self.old = self.cluster['n1']
        self.cluster.cli('mailbox create q')
        self.cluster.cli('publish q early')
        self.old.stop()
        back_up(self.old)
        self.cluster.start()
        witness = self.cluster.add()
        self.cluster.add()
        until(lambda: [c['lag'] for c in partition(self.cluster, 'q')['copies']] == [0] * 3, 'three replicas')
        self.cluster.cli('mailbox create new')
        self.cluster.cli('publish new late')
        self.cluster.kill()
        restore(self.old)
        witness.start()
        self.old.start()
        until(lambda: re.search('controller.*the disk was set back', self.old.log()), 'the controller to notice')
        witness.kill()
        self.old.restart()

    def test_the_node_waits_for_the_others(self):
        self.assertNotEqual(self.old.cli('--timeout 3s mailbox create alone', check=False).returncode, 0)
        self.assertNotIn('the disks of most nodes were set back', self.old.log())
        self.cluster.start()
        self.assertEqual(harness.bodies(self.old.consume('new', 1)), ['late'])
        self.assertEqual(harness.bodies(self.old.consume('q', 1)), ['early'])

    def test_the_node_can_be_recovered_if_the_others_are_lost(self):
        self.old.stop()
        harness.run([self.old.program, '--config', self.old.config_file, '--recover-cluster', '--accept-loss'])
        self.old.start()
        self.old.cli('mailbox create alone')
        self.assertEqual(harness.bodies(self.old.consume('q', 1)), ['early'])


class Memory(harness.Case):
    def fill(self, client, mailbox):
        for _ in range(64):
            result = client.cli(f'--timeout 5s bench publish {mailbox} --size 65536 --count 32 --window 32',
                                check=False)
            if result.returncode:
                return result
        self.fail('128 MiB were accepted')

    def test_shards_share_one_limit(self):
        cluster = self.start(1, {'shards': 2, 'limits': {'memory': '64MiB'}})
        node = cluster['n1']
        cluster.cli('mailbox create q --durability none --partitions 2')
        cluster.cli('mailbox create other')
        self.assertIn('limits.memory', self.fill(cluster, 'q').stderr)
        shown = cluster.json('mailbox show q')['partitions']
        self.assertLess(sum(p['bytes'] for p in shown), 26 * MIB)
        until(lambda: partition(cluster, 'other')['reason'] == 'memory-full', 'the reason')
        until(lambda: node.metric('mailroom_memory_full'), 'the metric')
        cluster.cli('consume q --count 100', binary=True)
        until(lambda: cluster.cli('publish other x'), 'room')

    def test_empty_partitions_count_too(self):
        cluster = self.start(1, {'limits': {'memory': '64MiB'}})
        for name in 'abb':
            cluster.cli(f'mailbox create {name} --partitions 1000')
        self.assertIn('limits.memory', cluster.cli('mailbox create c --partitions 1000', check=False).stderr)
        cluster.cli('mailbox create c')


class Traffic(harness.Case):
    """More passes through a node than its 64 MiB can hold."""
    COUNT, SIZE = 200, 500000

    def setUp(self):
        self.node = self.start(1, {'limits': {'memory': '64MiB', 'message': '1MiB'}})['n1']

    def store(self, options=''):
        self.node.cli(f'bench publish q --durability written --ack-timeout 1h {options} '
                      f'--size {self.SIZE} --count {self.COUNT} --window 4')

    def test_reads_of_many_partitions(self):
        self.store('--partitions 50')
        self.node.cli(f'bench consume q --count {self.COUNT}')
        until(lambda: self.node.memory() < 64 * MIB, 'little memory')

    def test_amqp_consumers_that_do_not_ack_or_do_not_read(self):
        self.store()
        frozen = [self.node.pika(), self.node.proton()]
        frozen[0].channel().basic_consume('q', print)
        frozen.append(frozen[1].create_receiver('q', credit=1000))
        until(lambda: partition(self.node, 'q')['subscriptions'][0]['ready'] < self.COUNT, 'deliveries')
        messages = self.node.pika().channel().consume('q', inactivity_timeout=harness.PATIENCE)
        for _ in range(self.COUNT // 2):
            self.assertTrue(next(messages)[0])
        self.assertLess(self.node.memory('amqp'), 30 * MIB)

    def test_amqp_consumer_of_many_small_messages_waits_for_its_acks(self):
        self.node.cli('bench publish q --durability written --ack-timeout 1h --size 1 --count 200000')
        channel = self.node.pika().channel()
        messages = channel.consume('q', inactivity_timeout=0.5)
        count = 0
        while next(messages)[0]:
            count += 1
        self.assertLess(count, 200000)
        self.assertLess(self.node.memory(), 64 * MIB)
        channel.basic_ack(0, multiple=True)
        until(lambda: next(messages)[0], 'more messages')

    def test_idle_amqp_publishers_keep_no_message(self):
        self.node.cli('mailbox create q --durability written')
        connection = self.node.pika()
        for _ in range(self.COUNT):
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish('', 'q', bytes(self.SIZE))
        self.assertLess(self.node.memory('amqp'), 30 * MIB)


class Descriptors(harness.Case):
    def test_more_segments_than_descriptors(self):
        cluster = self.start(1, {'limits': {'segment': '256KiB', 'message': '64KiB'}}, start=False)
        node = cluster['n1']
        node.prefix = ['prlimit', '--nofile=160:160']
        cluster.start()
        cluster.cli('mailbox create q --durability written')
        cluster.cli('bench publish q --size 60000 --count 800 --window 8')
        self.assertGreater(len(list(node.data.glob('shard-0/*.seg'))), 160)
        cluster.restart()
        shard = node.pids('shard')
        self.assertGreaterEqual(len(cluster.cli('consume q --count 800', binary=True).stdout), 800 * 60000)
        self.assertEqual(node.pids('shard'), shard)


if __name__ == '__main__':
    harness.main()
