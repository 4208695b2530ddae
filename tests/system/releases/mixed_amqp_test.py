# SPDX-License-Identifier: Apache-2.0
"""AMQP calls and messages pass between the nodes of this build and of the last release."""

import contextlib

import pika
from proton import symbol

import harness
import earlier
import upgrading
from harness import until
from proton_client import Client, Option
from trials import run_as
from upgrading import LAST_LEVEL, await_level

PSEUDO_QUEUE = 'amq.rabbitmq.reply-to'
PATIENT = {'failure': {'timeout': '3s'}}


def get(channel, queue):
    def arrived():
        method, properties, body = channel.basic_get(queue, auto_ack=True)
        return method and (properties, body)
    return until(arrived, f'a message in {queue}')


class MixedCluster(upgrading.Case):
    def channel(self, node):
        channel = self.enterContext(node.pika()).channel()
        channel.confirm_delivery()
        return channel

    def amqp10(self, node):
        return self.enterContext(contextlib.closing(Client(node)))

    def call_from_091(self, caller, service):
        """A service of each version answers to the address that it has got."""
        channel, answering, client = self.channel(caller), self.channel(service), self.amqp10(service)
        replies = channel.consume(PSEUDO_QUEUE, auto_ack=True, inactivity_timeout=0.05)
        next(replies)
        for _ in range(2):
            channel.basic_publish('', 'calls', b'why', pika.BasicProperties(reply_to=PSEUDO_QUEUE))
        address = get(answering, 'calls')[0].reply_to
        answering.basic_publish('', address, b'because', mandatory=True)
        self.assertEqual(until(lambda: next(replies)[2], 'the reply'), b'because')
        self.assertEqual(client.send(client.take('/queues/calls')[0].reply_to, 'therefore'), 'ACCEPTED')
        self.assertEqual(until(lambda: next(replies)[2], 'the reply'), b'therefore')
        self.channel(caller).basic_publish('', address, b'passed on', mandatory=True)
        self.assertEqual(until(lambda: next(replies)[2], 'the reply'), b'passed on')
        return address

    def call_from_10(self, caller, service):
        client, answering, other = self.amqp10(caller), self.channel(service), self.amqp10(service)
        volatile = Option(lambda link: link.source.capabilities.put_object(symbol('rabbitmq:volatile-queue')))
        replies = client.receiver(None, dynamic=True, options=volatile)
        for _ in range(2):
            client.send('/queues/calls', 'why', reply_to=replies.link.remote_source.address)
        answering.basic_publish('', get(answering, 'calls')[0].reply_to, b'because', mandatory=True)
        self.assertEqual(replies.receive().body, b'because')
        self.assertEqual(other.send(other.take('/queues/calls')[0].reply_to, 'therefore'), 'ACCEPTED')
        self.assertEqual(replies.receive().body, 'therefore')

    def publish(self, node):
        self.channel(node).basic_publish('', 'for-10', b'\xff' * 70000, pika.BasicProperties(headers={'n': 5}))
        for body in 'Köln', b'\0\xff':
            self.amqp10(node).send('/queues/for-091', body, id='own', properties={'n': 5})

    def expect_messages(self, node):
        message, = self.amqp10(node).take('/queues/for-10')
        self.assertEqual((message.body, message.properties), (b'\xff' * 70000, {'n': 5}))
        for expected in 'Köln'.encode(), b'\0\xff':
            properties, body = get(self.channel(node), 'for-091')
            self.assertEqual((body, properties.message_id, properties.headers), (expected, 'own', {'n': 5}))

    def test_calls_and_messages_pass_between_the_releases(self):
        cluster = self.old_cluster(earlier.LAST, 2, PATIENT)
        old, new = cluster.nodes
        with old.pika() as connection:
            for queue in 'calls', 'for-10', 'for-091':
                connection.channel().queue_declare(queue, durable=True)
        self.publish(old)
        run_as(new, harness.MAILROOMD)
        await_level(cluster, LAST_LEVEL)
        self.expect_messages(new)  # stored before the upgrade
        for publisher, consumer in (old, new), (new, old):
            self.publish(publisher)
            self.expect_messages(consumer)
        for caller, service in (old, new), (new, old):
            self.assertRegex(self.call_from_091(caller, service), f'^{PSEUDO_QUEUE}.')
            self.call_from_10(caller, service)


if __name__ == '__main__':
    harness.main()
