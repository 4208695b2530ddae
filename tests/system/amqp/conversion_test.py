# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""A message means the same in AMQP 0-9-1 and 1.0."""

import base64
import calendar
import contextlib
import json
import os
import uuid

import pika
from proton import UNDESCRIBED, Array, Data, Delivery, Described, Message, char, int32, symbol, timestamp, ulong
from proton.reactor import Filter

import harness
from lean10 import DISPOSITION, FLOW, HEADER, OPEN, Peer, attach, begin, frame, transfer
from proton_client import Client, Option

ID = uuid.UUID('01234567-89ab-cdef-0123-456789abcdef')
SECONDS = 1700000000


def section(code, value):
    data = Data()
    data.put_object(Described(ulong(code), value))
    return data.encode()


def annotations(**values):
    return {symbol('x-' + name.replace('_', '-')): value for name, value in values.items()}


class Case(harness.Case):
    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.channel = self.enterContext(self.node.pika()).channel()
        self.channel.confirm_delivery()
        self.client = self.enterContext(contextlib.closing(Client(self.node)))
        self.address = self.declare(self.name)

    def declare(self, queue, **arguments):
        self.channel.queue_declare(queue, durable=True, arguments={
            'x-' + name.replace('_', '-'): value for name, value in arguments.items()})
        return f'/queues/{queue}'

    def publish(self, body=b'body', **properties):
        self.channel.basic_publish('', self.name, body, pika.BasicProperties(**properties))

    def get(self, queue=None):
        def arrived():
            method, properties, body = self.channel.basic_get(queue or self.name, auto_ack=True)
            return method and (properties, body)
        return harness.until(arrived, 'a message')

    def count(self, queue):
        return self.channel.queue_declare(queue, passive=True).method.message_count


class Converted(Case):
    shared = dict(count=1)

    def test_fields_of_091_keep_their_types(self):
        headers = {'dry_run': False, 'attempt': -5, 'to': 'billing', 'subject': 'Köln', 'raw': b'\xff', 'none': None}
        self.channel.queue_bind(self.name, 'amq.direct', 'mail')
        self.channel.basic_publish('amq.direct', 'mail', b'body', pika.BasicProperties(
            headers={**headers, 'left out': [1], 'x-list': [1, {'k': 'v'}], 'CC': ['nobody']}, type='order',
            timestamp=SECONDS, message_id=ID.urn, correlation_id='7', reply_to='a b/c', app_id='shop', priority=3,
            content_type='text/plain', delivery_mode=2, expiration='600000'))
        message, = self.client.take(self.address)
        self.assertEqual(message.properties, headers)
        self.assertIs(message.properties['dry_run'], False)
        self.assertEqual(message.annotations, annotations(
            basic_type='order', list=[1, {'k': 'v'}], cc=['nobody'], exchange='amq.direct', routing_key='mail'))
        self.assertEqual((message.id, message.correlation_id, message.reply_to, message.group_id, message.subject),
                         (ID, '7', '/queues/a%20b%2Fc', 'shop', None))
        self.assertEqual((message.creation_time, message.priority, message.durable, message.content_type),
                         (SECONDS, 3, True, 'text/plain'))
        self.assertTrue(0 < message.ttl <= 600)

    def test_fields_of_10_keep_their_types(self):
        self.client.send(
            self.address, b'body', inferred=True, durable=True, priority=3, ttl=600, id=ID, correlation_id=b'\0\1',
            creation_time=SECONDS + 0.5, group_id='shop', reply_to='/queues/a%20b', subject='left out',
            properties={'dry_run': False, 'n': int32(-5), 'large': ulong(2 ** 64 - 1), 'id': ID, 'x-both': 'lost',
                        'no counterpart': char('c'), 'at': timestamp(SECONDS * 1000), 'born': timestamp(-2000)},
            annotations=annotations(basic_type='order', both='wins', list=[1, {'k': None}], exchange='left out',
                                    array=Array(UNDESCRIBED, Data.INT, 1, 2)) | {symbol('other'): 1})
        properties, body = self.get()
        self.assertEqual(properties.headers.pop('born') % 2 ** 64, -2 % 2 ** 64)  # Pika may read a long as unsigned
        self.assertEqual(calendar.timegm(properties.headers.pop('at').timetuple()), SECONDS)
        self.assertEqual((body, {name: value for name, value in vars(properties).items() if value is not None}), (
            b'body', dict(delivery_mode=2, priority=3, expiration='600000', message_id=ID.urn, timestamp=SECONDS,
                          app_id='shop', reply_to='a b', type='order', headers={
                              'dry_run': False, 'n': -5, 'large': str(2 ** 64 - 1), 'id': ID.urn, 'x-both': 'wins',
                              'x-list': [1, {'k': None}], 'x-array': [1, 2], 'x-correlation-id': b'\0\1'})))

    def test_texts_that_amqp_10_forbids_do_not_reach_its_consumer(self):
        self.publish(headers={'x-köln': 1, 'x-map': {'köln': 2}, b'\xff': 3}, message_id=b'\xff', content_type='köln')
        message, = self.client.take(self.address)
        self.assertEqual((message.properties, message.annotations['x-map'], message.id),
                         ({'x-köln': 1}, {'köln': 2}, b'\xff'))

    def test_a_text_or_binary_value_stays_plain(self):
        for body in 'Köln', '', 'x' * 300000, b'\0\xff', section(0x77, 'looks encoded'):
            self.client.send(self.address, body, annotations=annotations(basic_type='order'))
            properties, got = self.get()
            self.assertEqual((got, properties.type), (body.encode() if isinstance(body, str) else body, 'order'))

    def test_each_other_body_survives_the_way_through_091(self):
        for body in {'order': 7, 'items': ['x' * 300000]}, symbol('name'), [1, 2], 250:
            self.client.send(self.address, body)
            properties, encoded = self.get()
            self.assertEqual(properties.type, 'amqp-1.0')
            self.channel.basic_publish('', self.name, encoded, properties)
            self.assertEqual(self.client.take(self.address)[0].body, body)

    def test_a_body_that_only_claims_to_be_encoded_arrives_as_data(self):
        for body in b'{"order": 7}', b'', section(0x77, 'cut')[:-1], section(0x73, ['forged']):
            self.publish(body, type='amqp-1.0')
            message, = self.client.take(self.address)
            self.assertEqual((message.body, message.id), (body, None))

    def test_data_sections_are_joined(self):
        peer = self.enterContext(contextlib.closing(Peer(self.node)))
        peer.ask(FLOW, HEADER, frame(OPEN, 'test'), begin(), attach(self.address))
        peer.ask(DISPOSITION, transfer(0, payload=section(0x75, b'one, ') + section(0x75, b'two') + section(0x78, {})))
        properties, body = self.get()
        self.assertEqual((body, properties.type), (b'one, two', None))

    def test_the_sections_that_rabbitmq_3_keeps_in_headers_count_unless_they_forge_a_user(self):
        for user, subject in (None, 'kept'), (b'admin', None):
            self.publish(headers={'x-amqp-1.0-properties': section(0x73, [None, user, None, 'kept']),
                                  'x-amqp-1.0-app-properties': section(0x74, {'n': 5})})
            message, = self.client.take(self.address)
            self.assertEqual((message.subject, message.user_id, message.properties), (subject, b'', {'n': 5}))

    def test_calls_get_their_replies_in_both_directions(self):
        self.declare('the replies')
        self.client.send(self.address, 'question', reply_to='/queues/the%20replies')
        self.channel.basic_publish('', self.get()[0].reply_to, b'answer', mandatory=True)
        self.assertEqual(self.client.take('/queues/the%20replies')[0].body, b'answer')
        replies = self.channel.consume('amq.rabbitmq.reply-to', auto_ack=True, inactivity_timeout=0.05)
        next(replies)
        self.publish(reply_to='amq.rabbitmq.reply-to')
        self.client.send(None, b'direct', inferred=True, address=self.client.take(self.address)[0].reply_to)
        self.assertEqual(harness.until(lambda: next(replies)[2], 'the reply'), b'direct')

    def test_a_direct_reply_reaches_a_caller_of_10(self):
        volatile = Option(lambda link: link.source.capabilities.put_object(symbol('rabbitmq:volatile-queue')))
        replies = self.client.receiver(None, dynamic=True, options=volatile)
        self.client.send(self.address, 'question', reply_to=replies.link.remote_source.address)
        self.channel.basic_publish('', self.get()[0].reply_to, b'answer', mandatory=True)
        self.assertEqual(replies.receive().body, b'answer')

    def test_a_message_keeps_its_id_in_a_worker_of_10(self):
        address = self.declare('once', message_deduplication=True, cache_ttl=600000)
        self.publish(headers={'x-deduplication-header': 'job 1'})
        message, = self.client.take(self.address)
        sender = self.client.sender(address)
        for _ in range(3):
            sender.send(message)
        self.assertEqual(self.count('once'), 1)

    def test_x_cc_names_further_keys_and_queues(self):
        self.declare('copies')
        self.channel.queue_bind('copies', 'amq.direct', 'copies')
        self.declare('bare')
        for address in '/exchanges/amq.direct/unbound', self.address, 'bare':
            self.assertEqual(self.client.send(address, 'job', annotations=annotations(cc=['copies'])), 'ACCEPTED')
            self.assertEqual(self.get('copies')[0].headers, {'CC': ['copies']})
        self.assertEqual((self.count(self.name), self.count('bare')), (1, 1))
        for wrong in 'copies', [1], ['x' * 256]:
            self.assertRegex(self.client.send(self.address, 'job', annotations=annotations(cc=wrong)),
                             'REJECTED.*expected a list of routing keys')

    def test_exchanges_see_annotations_which_native_consumers_do_not(self):
        self.channel.queue_bind(self.name, 'amq.match', '', {'x-match': 'all-with-x', 'x-team': 'billing', 'x-n': 7})
        for team, outcome in ('billing', 'ACCEPTED'), ('sales', 'RELEASED'):
            self.assertEqual(self.client.send('/exchanges/amq.match', 'job', annotations=annotations(team=team, n=7)),
                             outcome)
        message, = self.cluster.consume(self.name, 1)
        self.assertEqual(message['body'], 'job')
        self.assertNotIn('x-team', list(message['headers']))

    def test_the_annotation_x_delay_delays(self):
        self.channel.exchange_declare('later', 'x-delayed-message', arguments={'x-delayed-type': 'fanout'})
        self.channel.queue_bind(self.name, 'later')
        self.client.send('/exchanges/later', 'late', annotations=annotations(delay=3600000))
        self.client.send('/exchanges/later', 'now')
        self.assertEqual((self.client.take(self.address)[0].body, self.count(self.name)), ('now', 0))

    def test_dead_letters_are_routed_by_annotations(self):
        self.channel.queue_bind(self.name, 'amq.headers', '', {'x-match': 'all-with-x', 'x-team': 'billing'})
        self.channel.queue_bind(self.name, 'amq.direct', 'second key')
        for exchange, given in (('amq.headers', annotations(team='billing')),
                                ('amq.direct', annotations(cc=['second key']))):
            address = self.declare('to ' + exchange, dead_letter_exchange=exchange).replace(' ', '%20')
            self.client.send(address, 'job', annotations=given)
            receiver = self.client.receiver(address)
            receiver.receive()
            receiver.settle(Delivery.REJECTED)
            receiver.close()
            self.assertEqual(self.get()[0].headers['x-first-death-queue'], 'to ' + exchange)

    def test_a_stream_filter_sees_the_types(self):
        self.channel.queue_declare('events', durable=True, arguments={'x-queue-type': 'stream'})
        for value in '5', 5:
            self.channel.basic_publish('', 'events', repr(value), pika.BasicProperties(headers={'n': value}))
        receiver = self.client.receiver('/queues/events', options=Filter({
            symbol('rabbitmq:stream-offset-spec'): 'first', symbol('amqp:application-properties-filter'): {'n': 5}}))
        self.assertEqual(receiver.receive().body, b'5')


class NativeIds(Case):
    shared = dict(count=1)

    def test_each_consumer_gets_the_id_unless_the_message_has_a_message_id(self):
        for words, expected in ((['--id', 'Köln-7'], 'Köln-7'), (['--id', 'x' * 255], 'x' * 255), ([], None),
                                (['--id', 'hidden', '--header', 'message-id=own'], 'own'),
                                (['--header', 'mailroom-dead-id=' + 'x' * 256], None)):
            for _ in range(2):
                self.cluster.cli('publish', self.name, 'job', *words)
            self.assertEqual((self.get()[0].message_id, self.client.take(self.address)[0].id), (expected, expected))

    def test_an_id_that_is_no_text_stays_bytes(self):
        for _ in range(2):
            self.cluster.cli('publish', self.name, 'job', '--id', os.fsdecode(b'\xff7'))
        properties, _ = self.get()
        self.assertEqual((properties.message_id, properties.headers), (None, {'x-message-id': b'\xff7'}))
        self.assertEqual(self.client.take(self.address)[0].id, b'\xff7')

    def test_a_retry_with_the_same_properties_is_stored(self):
        address = self.declare('once', message_deduplication=True, cache_ttl=600000)
        for _ in range(2):
            self.cluster.cli('publish once job --id 7')
        self.assertEqual(self.count('once'), 1)
        _, properties, body = next(self.channel.consume('once', auto_ack=True))
        self.channel.cancel()
        self.channel.basic_publish('', 'once', body, properties)
        self.assertEqual((self.client.take(address)[0].id, self.count('once')), ('7', 0))
        self.cluster.cli('publish once job --id 8')
        self.client.sender(address).send(self.client.take(address)[0])
        self.assertEqual(self.get('once')[0].message_id, '8')

    def test_a_dead_letter_keeps_the_id(self):
        self.declare('expiring', message_ttl=0, dead_letter_exchange='', dead_letter_routing_key=self.name)
        for _ in range(2):
            self.cluster.cli('publish expiring job --id 7')
        self.assertEqual((self.get()[0].message_id, self.client.take(self.address)[0].id), ('7', '7'))

    def test_an_amqp_message_gains_no_message_id(self):
        for _ in range(2):
            self.publish(headers={'x-deduplication-header': '7'})
        self.assertEqual((self.get()[0].message_id, self.client.take(self.address)[0].id), (None, None))


class ManagementApi(harness.Case):
    def test_it_gets_the_converted_message_and_a_native_id(self):
        cluster = self.start(1, tls=True)
        cluster.cli('mailbox create jobs')
        with contextlib.closing(cluster['n1'].proton()) as connection:
            connection.create_sender('jobs').send(Message(['text'], properties={'n': 5}))
        cluster.cli('publish jobs native --id 7')
        request = json.dumps(dict(count=2, ackmode='ack_requeue_false', encoding='base64')).encode()
        status, text = cluster['n1'].http('/api/queues/%2F/jobs/get', data=request,
                                          headers={'Content-Type': 'application/json'})
        self.assertEqual(status, 200, text)
        message, native = json.loads(text)
        self.assertEqual(native['properties']['message_id'], '7')
        self.assertEqual(message['properties'], {'type': 'amqp-1.0', 'headers': {'n': 5}})
        self.assertEqual(base64.b64decode(message['payload']), section(0x77, ['text']))


if __name__ == '__main__':
    harness.main()
