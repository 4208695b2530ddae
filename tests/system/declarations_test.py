# SPDX-License-Identifier: Apache-2.0
"""AMQP 0-9-1, AMQP 1.0 and HTTP follow the same rules for declarations, with and without the section `amqp`."""

import json
import re
import socket
import uuid

import pika
from proton import Message
from proton.reactor import AtMostOnce

import harness

TTL = 'x-message-ttl'


class Protocols(harness.Case):
    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.connection = self.enterContext(self.node.pika())
        self.link = self.node.proton()
        self.addCleanup(self.link.close)
        self.pair = [create('/management', name='pair', options=AtMostOnce())
                     for create in (self.link.create_sender, self.link.create_receiver)]

    def manage(self, method, path, body=None):
        self.pair[0].send(Message(body, id=uuid.uuid4(), subject=method, address=path, reply_to='$me'))
        response = self.pair[1].receive()
        return int(response.subject), response.body

    def declare(self, kind, **body):
        """The results in the three protocols."""
        channel, code = self.connection.channel(), 200
        try:
            if kind == 'queues':
                channel.queue_declare(self.name, **{'durable': True, **body})
            else:
                channel.exchange_declare(self.name, body['type'], durable=True,
                                         auto_delete=body.get('auto_delete', False))
        except pika.exceptions.ChannelClosedByBroker as error:
            code = error.reply_code
        return (code, self.manage('PUT', f'/{kind}/{self.name}', body)[0],
                self.node.http(f'/api/{kind}/%2F/{self.name}', headers={'Content-Type': 'application/json'},
                               method='PUT', data=json.dumps({'durable': True, **body}).encode())[0])

    def advice(self):
        return [f['advice'] for f in self.cluster.json('explain', self.name)['findings']
                if f['code'] == 'declare-mismatch']


class Lenient(Protocols):
    shared = dict(tls=True)

    def test_what_an_operator_has_created_can_be_declared(self):
        self.cluster.cli('exchange create --type topic --alternate amq.fanout', self.name)
        self.assertEqual(self.declare('exchanges', type='topic'), (200, 204, 204))
        self.assertEqual(self.declare('exchanges', type='direct'), (406, 409, 400))
        self.cluster.cli('mailbox create', self.name)
        self.assertEqual(self.declare('queues', exclusive=True), (200, 200, 204))

    def test_a_message_that_waits_for_a_retry_counts(self):
        self.cluster.cli('mailbox create --retry-backoff 1h', self.name)
        self.cluster.cli('publish', self.name, 'job')
        channel = self.connection.channel()
        channel.basic_nack(channel.basic_get(self.name)[0].delivery_tag)
        self.assertEqual(channel.queue_declare(self.name, passive=True).method.message_count, 1)
        self.assertEqual(self.manage('GET', f'/queues/{self.name}')[1]['message_count'], 1)
        self.assertEqual(json.loads(self.node.http(f'/api/queues/%2F/{self.name}')[1])['messages_ready'], 1)

    def test_a_binding_of_one_protocol_is_removed_by_another(self):
        self.declare('exchanges', type='topic')
        self.declare('queues')
        self.manage('POST', '/bindings', dict(source=self.name, destination_queue=self.name, binding_key='k',
                                              arguments={'n': 'v'}))
        self.connection.channel().queue_unbind(self.name, self.name, 'k', {'n': 'v'})
        self.assertEqual(self.manage('GET', f'/bindings?src={self.name}&dstq={self.name}&key=k'), (200, []))

    def test_explain_has_the_command_that_applies_a_declaration(self):
        self.declare('queues', arguments={'x-expires': 600000})
        self.assertEqual(self.advice(), [])
        many = {TTL: 5000, 'x-max-length': 7, 'x-dead-letter-exchange': 'amq.topic', 'x-delivery-limit': 3,
                'x-dead-letter-routing-key': 'a b;$(false)"', 'x-delayed-retry-min': 1000, 'x-delayed-retry-max': 9000,
                'x-consumer-timeout': 60000, 'x-max-length-bytes': 1234567}
        for arguments in many, {}:
            self.assertEqual(self.declare('queues', arguments=arguments), (200, 200, 204))
            advice, = harness.until(self.advice, 'the finding')
            harness.run(['sh', '-c', re.search("'(mailroom .*)'", advice)[1]], env=self.cluster.environment())
            self.assertEqual(self.advice(), [])
        self.declare('queues', arguments={'x-max-priority': 5})
        self.assertIn('a queue with a new name', harness.until(self.advice, 'the finding')[0])

    def test_the_header_of_older_clients(self):
        with socket.create_connection((self.node.address, self.node.amqp_port), harness.PATIENCE) as plain:
            client = self.cluster.ssl_context().wrap_socket(plain, server_hostname=self.node.address)
            client.sendall(b'AMQP\1\1\0\x09')
            self.assertEqual(client.makefile('rb').read(11)[7:], b'\0\x0a\0\x0a')  # connection.start


class Strict(Protocols):
    shared = dict(tls=True, config={'amqp': {'strict_declarations': True, 'rabbitmq_version': '4.2.0'}})

    def test_a_declaration_without_effect_is_refused(self):
        self.assertEqual(self.declare('queues', arguments={TTL: 5000}), (200, 200, 204))
        self.cluster.cli(f'policy set limit ^{self.name}$ --ttl 1s --max-messages 5')
        harness.until(lambda: json.loads(self.node.http(f'/api/queues/%2F/{self.name}')[1]).get('policy') == 'limit')
        self.assertEqual(self.declare('queues', arguments={TTL: 5000}), (200, 200, 204))
        for other in dict(arguments={TTL: 1000}), dict(), dict(arguments={TTL: 5000}, durable=False):
            self.assertEqual(self.declare('queues', **other), (406, 409, 400), other)
        self.assertEqual(self.advice(), [])
        self.assertEqual(self.declare('exchanges', type='topic'), (200, 204, 204))
        self.assertEqual(self.declare('exchanges', type='topic', auto_delete=True), (406, 409, 400))

    def test_the_reported_version(self):
        old, new = self.connection._impl.server_properties, self.link.conn.remote_properties
        self.assertEqual((old['product'], old['version']), ('mailroom', '4.2.0'))
        self.assertEqual((new['product'], new['version']), ('RabbitMQ', '4.2.0'))
        self.assertEqual(json.loads(self.node.http('/api/overview')[1])['rabbitmq_version'], '4.2.0')


if __name__ == '__main__':
    harness.main()
