#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A group-id that is too long for a key is refused where the mailbox depends on keys, and only there."""

import contextlib
import json

import pika
import proton

import harness
from proton_client import Client

LONGEST = 'k' * 1024
TOO_LONG = LONGEST + 'k'
REASON = 'group-id is longer than 1024 bytes'


class Rules:
    """Each of ways() publishes a message, and returns the reason of a refusal, or ''."""

    def test_refused_where_keys_matter(self):
        count = len(self.ways())
        for number, options in enumerate(('--ordered-keys', '--dispatch key', '--key-limit 2')):
            queue = f'{self.name}{number}'
            self.cluster.cli(f'mailbox create {options}', queue)
            for way in self.ways():
                with self.subTest(options=options, way=way.__name__):
                    self.assertIn(REASON, way(queue, TOO_LONG))
                    self.assertEqual(way(queue, LONGEST), '')
            self.assertEqual([m['key'] for m in self.cluster.consume(queue, count)], [LONGEST] * count)

    def test_accepted_where_a_key_only_chooses_the_partition(self):
        self.cluster.cli('mailbox create --partitions 2 --route key', self.name)
        for way in self.ways():
            self.assertEqual(way(self.name, TOO_LONG), '')
        messages = self.cluster.consume(self.name, len(self.ways()))
        self.assertFalse(any(m.get('key') for m in messages))
        self.assertEqual(sum(m['headers'].get('group-id') == TOO_LONG for m in messages), 1)


class Http(Rules, harness.Case):
    shared = dict(count=1, tls=True)

    def by_http(self, queue, key):
        message = dict(routing_key=queue, properties={'headers': {'group-id': key}}, payload='x',
                       payload_encoding='string')
        status, text = self.cluster['n1'].http('/api/exchanges/%2F/amq.default/publish', None,
                                               {'Content-Type': 'application/json'}, data=json.dumps(message).encode())
        self.assertIn(status, (200, 413))
        return '' if status == 200 else text

    def ways(self):
        return [self.by_http]


class Amqp(Rules, harness.Case):
    shared = dict(count=1)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.connection = self.enterContext(self.node.pika())
        self.client = self.enterContext(contextlib.closing(Client(self.node)))

    def by_amqp091(self, queue, key):
        channel = self.connection.channel()
        channel.confirm_delivery()
        try:
            channel.basic_publish('', queue, b'x', pika.BasicProperties(headers={'group-id': key}))
        except pika.exceptions.ChannelClosedByBroker as closed:
            self.assertEqual(closed.reply_code, 406)
            return closed.reply_text
        return ''

    def by_amqp10(self, queue, key):
        sender = self.client.sender(f'/queues/{queue}')
        delivery = sender.send(proton.Message(b'x', inferred=True, group_id=key), error_states=[])
        sender.close()
        return '' if delivery.remote_state == proton.Delivery.ACCEPTED else delivery.remote.condition.description

    def ways(self):
        return [self.by_amqp091, self.by_amqp10]

    def test_a_message_without_a_key_is_not_refused_beside_it(self):
        self.cluster.cli('mailbox create --ordered-keys', self.name)
        sender = self.client.sender(f'/queues/{self.name}')
        keys = [None, TOO_LONG, 'a', TOO_LONG, None]
        sent = [sender.link.send(proton.Message(b'x', inferred=True, group_id=key)) for key in keys]
        sender.connection.wait(lambda: all(delivery.settled for delivery in sent))
        self.assertEqual([delivery.remote_state == proton.Delivery.REJECTED for delivery in sent],
                         [key == TOO_LONG for key in keys])


if __name__ == '__main__':
    harness.main()
