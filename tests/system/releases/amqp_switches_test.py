# SPDX-License-Identifier: Apache-2.0
"""The last release has switches for AMQP, which are off by default. This build behaves as if they were on."""

import contextlib

import pika
from proton import symbol

import harness
import earlier
import upgrading
from harness import until
from proton_client import Client, Option
from trials import run_as
from upgrading import LAST_LEVEL, await_level, switch

KEYS = 'rabbitmq_compatible', 'strict_declarations', 'exact_answers', 'convert_messages', 'rabbitmq_reply_to'
PSEUDO_QUEUE = 'amq.rabbitmq.reply-to'
REASON = 'AMQP now always behaves as with true'
PATIENT = {'failure': {'timeout': '3s'}}


def reported_version(node):
    with node.pika() as connection:
        return connection._impl.server_properties['version']


def get(channel, queue):
    def arrived():
        method, properties, body = channel.basic_get(queue, auto_ack=True)
        return method and (properties, body)
    return until(arrived, f'a message in {queue}')


class Keys(upgrading.Case):
    def test_true_is_accepted_and_false_is_refused_with_the_reason(self):
        node = self.start(config={'amqp': dict.fromkeys(KEYS, True)})['n1']

        def refusal(*arguments, **variables):
            result = harness.run([node.program, *arguments], check=False, env={**node.env, **variables})
            self.assertNotEqual(result.returncode, 0, result.stderr)
            return result.stderr

        for key in KEYS:
            variable = f'MAILROOMD_AMQP_{key.upper()}'
            self.assertIn(f'{variable}: {REASON}', refusal('--check-config', node.config_file, **{variable: 'false'}))
            self.assertIn(f'{variable}: {REASON}', refusal('--throwaway', 'true', **{variable: 'false'}))
            node.configure({'amqp': {key: False}})
            for option in '--check-config', '--config':
                self.assertIn(f'{key}: {REASON}', refusal(option, node.config_file))
            with self.assertRaisesRegex(harness.Failed, f'{key}: {REASON}'):
                node.cli('node reload n1')
            node.configure({'amqp': {key: None}})
        node.configure({'amqp': {'misspelt': True}})
        self.assertNotRegex(refusal('--check-config', node.config_file), '|'.join(KEYS))

    def test_a_reload_replaces_processes_only_for_another_version(self):
        node = self.start()['n1']
        self.assertEqual(reported_version(node), '4.2.0')
        before = set(node.pids())
        node.configure({'amqp': {**dict.fromkeys(KEYS, True), 'rabbitmq_version': '4.2.0'}})
        node.cli('node reload n1')
        self.assertEqual(set(node.pids()), before)
        for version, reported in ('none', harness.run([node.program, '--version']).stdout), ('3.13.7', '3.13.7'):
            node.configure({'amqp': {'rabbitmq_version': version}})
            node.cli('node reload n1')
            until(lambda: reported_version(node) in reported, version)  # noqa: B023

    def test_a_hot_upgrade_onto_false_leaves_the_last_release_running(self):
        node = self.old_cluster(earlier.LAST)['n1']
        node.configure({'amqp': {'convert_messages': False}})
        for _ in 'only in the file', 'also in force':
            with self.assertRaisesRegex(harness.Failed, f'convert_messages: {REASON}'):
                switch(node, 'next')
            self.assertEqual(reported_version(node), earlier.LAST.version)
            node.cli('node reload n1')
        node.configure({'amqp': dict.fromkeys(KEYS, True)})
        node.cli('node reload n1')
        for binary in 'next', 'previous':  # one file serves both
            switch(node, binary)
            self.assertEqual(reported_version(node), '4.2.0')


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

    def expect_messages(self, node, number):
        message, = self.amqp10(node).take('/queues/for-10')
        self.assertEqual((message.body, message.properties), (b'\xff' * 70000, {'n': number}))
        for expected in 'Köln'.encode(), b'\0\xff':
            properties, body = get(self.channel(node), 'for-091')
            self.assertEqual((body, properties.message_id, properties.headers), (expected, 'own', {'n': number}))

    def test_calls_and_messages_pass_between_the_releases(self):
        cluster = self.old_cluster(earlier.LAST, 2, PATIENT)
        old, new = cluster.nodes
        with old.pika() as connection:
            for queue in 'calls', 'for-10', 'for-091':
                connection.channel().queue_declare(queue, durable=True)
        self.publish(old)
        run_as(new, harness.MAILROOMD)
        await_level(cluster, LAST_LEVEL)
        self.expect_messages(new, 5)  # stored before the upgrade
        for publisher, consumer, number in (old, new, 5), (new, old, '5'):
            self.publish(publisher)
            self.expect_messages(consumer, number)
        for caller, service, prefix in (old, new, 'amq.rabbitmq.reply-to.'), (new, old, 'amq.gen.reply-to.'):
            self.assertRegex(self.call_from_091(caller, service), f'^{prefix}')
            self.call_from_10(caller, service)


if __name__ == '__main__':
    harness.main()
