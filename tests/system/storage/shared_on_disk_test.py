# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""A body that goes to many queues is stored once by each shard, and counts once for each queue."""
import contextlib
import os

import pika

import harness
import earlier
import network
import small_disks
from harness import until
from small_disks import MIB

QUEUES = [f'q{i}' for i in range(10)]


def declare(node):
    with node.pika() as connection:
        channel = connection.channel()
        for queue in QUEUES:
            channel.queue_declare(queue, durable=True)
            channel.queue_bind(queue, 'amq.fanout')


def fan_out(node, size=50000):
    body = os.urandom(size)
    with node.pika() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish('amq.fanout', '', body, pika.BasicProperties(delivery_mode=2))
    return body


def segments(node):
    for path in node.data.glob('shard-*/*.seg'):
        with contextlib.suppress(FileNotFoundError):
            yield path, path.read_bytes()


def stored(node, body):
    return sum(content.count(body) for _, content in segments(node))


def run_as(node, program):
    node.stop()
    node.program = program
    node.cluster.start()


class SharedOnDisk(harness.Case):
    def expect(self, node, *bodies):
        with node.pika() as connection:
            channel = connection.channel()
            for queue in QUEUES:
                got = {until(lambda: channel.basic_get(queue, auto_ack=True)[2], 'a message') for _ in bodies}
                self.assertTrue(got == set(bodies), queue)

    def test_a_journal_of_release_0_4_begins_to_share(self):
        earlier.V0_4.build()
        node = self.start(program=earlier.V0_4.mailroomd)['n1']
        declare(node)
        before = fan_out(node)
        run_as(node, harness.MAILROOMD)
        self.expect(node, before)
        until(lambda: stored(node, fan_out(node)) == 1, 'a shared body')

    def test_replicas_repair_a_damaged_body(self):
        harness.allow('n3 .*/0 unreadable')
        cluster = self.start(3, config={'limits': {'segment': '4MiB'}})
        node = cluster['n3']
        declare(node)
        body = fan_out(node)
        for queue in QUEUES:
            small_disks.await_caught_up(cluster, queue, node)
        node.stop()
        self.assertLess(stored(node, body), len(QUEUES))
        for path, content in list(segments(node)):
            path.write_bytes(content.replace(body, body[:-8] + bytes(8)))
        cluster.start()
        until(lambda: 'cannot read' in node.log(), 'the report')
        until(lambda: stored(node, body), 'the repair')
        for queue in QUEUES:
            small_disks.await_caught_up(cluster, queue, node)
        cluster['n1'].stop()
        self.expect(node, body)

    def test_the_copies_of_all_shards_count_as_used_space(self):
        node = small_disks.start(self, 128, config={'shards': 2})['n1']
        declare(node)
        node.cli('mailbox create other')
        bodies = [fan_out(node, MIB // 2) for _ in range(12)]
        small_disks.fill(node, leave=44 * MIB)
        for _ in range(2):
            until(lambda: node.metric('mailroom_disk_full') == 2, 'both shards to be full')
            self.assertIn('disk', node.cli('publish other x --timeout 500ms', check=False).stderr)
            node.restart()
        self.assertIn('copies of shared bodies count as', node.log())
        self.expect(node, *bodies)
        until(lambda: node.cli('publish other x'), 'room')


if __name__ == '__main__':
    network.main()
