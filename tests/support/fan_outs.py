# SPDX-License-Identifier: Apache-2.0
"""Large messages to several queues, which share their bodies."""

import os

import pika

import harness
from harness import until

SIZE = 50000
CONFIG = {'failure': {'timeout': '3s'}}


def confirming(node):
    channel = node.pika().channel()
    channel.confirm_delivery()
    return channel


def bind(channel, queue, arguments=None):
    channel.queue_declare(queue, durable=True, arguments=arguments)
    channel.queue_bind(queue, 'amq.fanout')
    return queue


def publish(channel, count=1, size=SIZE, **properties):
    bodies = [os.urandom(size // 2).hex().encode() for _ in range(count)]
    for body in bodies:
        channel.basic_publish('amq.fanout', '', body, pika.BasicProperties(delivery_mode=2, **properties))
    return bodies


def received(node):
    return node.metric('mailroom_received_bytes_total', role='shard') or 0


class Case(harness.Case):
    def expect(self, node, queues, bodies, arguments=None):
        """Leaves the messages in their queues."""
        got = {queue: [] for queue in queues}
        with node.pika() as connection:
            channel = connection.channel()
            channel.basic_qos(prefetch_count=1000)
            for queue in queues:
                channel.basic_consume(queue, lambda _, how, __, body: got[how.consumer_tag].append(body),
                                      consumer_tag=queue, arguments=arguments)
            until(lambda: connection.sleep(0.05) or min(map(len, got.values())) >= len(bodies), 'all deliveries')
        self.assertEqual([queue for queue in queues if got[queue] != bodies], [])
