# SPDX-License-Identifier: Apache-2.0
"""Mistakes and rare requests of AMQP and HTTP clients. Each gets its own reply, and no process ends."""

import contextlib
import json
import struct
import uuid

import pika
import proton
from pika import spec
from pika.frame import Body, Header, Method
from proton.reactor import AtMostOnce
from proton.utils import LinkDetached

import harness
from lean import stranger, guest, closing, reply

Basic, Channel, Connection = spec.Basic, spec.Channel, spec.Connection


class Amqp091(harness.Case):
    shared = dict(count=1)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def expect(self, pattern, *frames, kind=guest):
        """A method without a frame goes to channel 1, or to 0 before the login."""
        with self.subTest(pattern), contextlib.closing(kind(self.node)) as wire:
            for frame in frames:
                frame = Method(int(kind is guest), frame) if isinstance(frame, pika.amqp_object.Method) else frame
                wire.socket.sendall(frame if isinstance(frame, bytes) else frame.marshal())
            self.assertRegex(closing(wire), pattern)

    def test_frames_out_of_order_close_the_connection(self):
        publish, header = Basic.Publish(routing_key='q'), Header(1, 2, pika.BasicProperties())
        self.expect("Connection.Close 504 .*second 'channel.open'", Channel.Open())
        self.expect("Connection.Close 504 .*expected 'channel.open'", Method(2, Basic.Qos()))
        self.expect('Connection.Close 530 .*above channel_max', Method(65535, Channel.Open()))
        self.expect('Connection.Close 505 .*rest of a message', publish, header, Basic.Qos())
        self.expect('Connection.Close 505 .*content header', header)
        self.expect('Connection.Close 505 .*content header', publish, header, header)
        self.expect('Connection.Close 505 .*more than announced', publish, header, Body(1, b'abc'))
        self.expect('Connection.Close 503 .*unexpected method', Basic.QosOk())
        self.expect('Connection.Close 503 .*on channel 0', Method(0, Connection.Open()))
        self.expect('Connection.Close 540 .*unknown method 77.1', struct.pack('>BHIHHB', 1, 1, 4, 77, 1, 0xce))

    def test_what_rabbitmq_lacks_is_not_implemented(self):
        self.expect('Connection.Close 540 .*immediate', Basic.Publish(immediate=True))
        self.expect('Connection.Close 540 .*active=false', Channel.Flow(False))
        self.expect('Connection.Close 540 .*requeue=false', Basic.Recover(False))

    def test_wrong_requests(self):
        self.cluster.cli('mailbox create q')
        consume = Basic.Consume(queue='q', consumer_tag='same')
        self.expect('Connection.Close 530 .*reuse consumer tag', consume, consume)
        self.expect('Channel.Close 406 .*x-priority', Basic.Consume(queue='q', arguments={'x-priority': 'high'}))
        self.expect('Channel.Close 406 .*cannot acknowledge', Basic.Consume(queue='amq.rabbitmq.reply-to'))
        self.expect('Channel.Close 404 .*no previously declared', Basic.Get())
        self.expect('Channel.Close 406 .*zero byte', Basic.Consume(queue='a\0b'))
        self.expect('Channel.Close 406 .*from tx to confirm', spec.Tx.Select(), spec.Confirm.Select())
        for cause, properties in (('x-opt-delivery-time', {'headers': {'x-opt-delivery-time': 'soon'}}),
                                  ('x-deduplication-header', {'headers': {'x-deduplication-header': 'x' * 256}}),
                                  ('reply consumer does not exist', {'reply_to': 'amq.rabbitmq.reply-to'})):
            self.expect(f'Channel.Close 406 .*{cause}', Basic.Publish(routing_key='q'),
                        Header(1, 0, pika.BasicProperties(**properties)))

    def test_wrong_handshakes(self):
        login = Connection.StartOk({}, 'PLAIN', '\0guest\0guest')
        self.expect('403 .*PLAIN, AMQPLAIN or ANONYMOUS', Connection.StartOk({}, 'GSSAPI', ''), kind=stranger)
        self.expect('403 .*PLAIN, AMQPLAIN or ANONYMOUS', Connection.StartOk({}, 'AMQPLAIN', '\5LOG'), kind=stranger)
        self.expect('530 .*frame_max 100', login, Connection.TuneOk(0, 100), kind=stranger)
        self.expect('530 .*zero byte', login, Connection.TuneOk(), Connection.Open('a\0b'), kind=stranger)

    def test_recover_flow_and_access_request(self):
        wire = self.enterContext(contextlib.closing(guest(self.node)))
        wire.send_on(1, spec.Access.Request(), Channel.Flow(True), spec.Queue.Declare(queue=self.name))
        self.assertEqual(wire.methods(3), ['Access.RequestOk', 'Channel.FlowOk', 'Queue.DeclareOk'])
        wire.publish_texts(self.name, 'again')
        wire.send_on(1, Basic.Consume(queue=self.name))
        self.assertFalse(reply(wire, 'Basic.Deliver').redelivered)
        wire.send_on(1, Basic.Recover(True))
        self.assertEqual(sorted(wire.methods(2)), ['Basic.Deliver', 'Basic.RecoverOk'])
        wire.send_on(1, Basic.RecoverAsync(True))
        self.assertTrue(reply(wire, 'Basic.Deliver').redelivered)

    def test_one_channel_gets_from_more_queues_than_it_keeps_open(self):
        with self.node.pika() as connection:
            channel, queues = connection.channel(), [f'{self.name}{i}' for i in range(66)]
            channel.confirm_delivery()
            held = []
            for queue in queues:
                channel.queue_declare(queue)
                channel.basic_publish('', queue, queue)
                held.append(channel.basic_get(queue))
            self.assertEqual([body.decode() for _, _, body in held], queues)
            channel.basic_ack(held[-1][0].delivery_tag, multiple=True)
        harness.until(lambda: self.cluster.json('mailbox show', queues[0])['partitions'][0]['messages'] == 0, 'the ack')


class Amqp10(harness.Case):
    shared = dict(count=1)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.cluster.cli('mailbox create', self.name + '-dead')
        self.cluster.cli('mailbox create', self.name, '--dead-letter', self.name + '-dead')
        self.client = self.enterContext(contextlib.closing(self.node.proton()))

    def test_the_end_of_a_session_returns_its_messages(self):
        self.cluster.cli('publish', self.name, 'held')
        session = self.client.conn.session()
        session.open()
        link = session.receiver('own')
        link.source.address = self.name
        link.open()
        link.flow(1)
        self.client.wait(lambda: link.unsettled)
        session.close()
        with contextlib.suppress(LinkDetached):
            self.client.wait(lambda: session.state & proton.Endpoint.REMOTE_CLOSED)
        self.assertEqual(self.cluster.consume(self.name, 1)[0]['body'], 'held')

    def test_rejected_goes_to_the_dead_letters(self):
        self.cluster.cli('publish', self.name, 'bad')
        receiver = self.client.create_receiver(self.name)
        receiver.receive()
        receiver.reject()
        receiver.close()
        self.assertEqual(self.cluster.consume(self.name + '-dead', 1)[0]['body'], 'bad')

    def test_a_settled_delivery_needs_no_outcome(self):
        self.cluster.cli('publish', self.name, 'once')
        self.assertEqual(bytes(self.client.create_receiver(self.name, options=AtMostOnce()).receive().body), b'once')
        harness.until(lambda: self.cluster.json('mailbox show', self.name)['partitions'][0]['messages'] == 0, 'the ack')

    def test_numbers_become_text(self):
        properties = {'double': 0.5, 'float': proton.float32(-1.25), 'ubyte': proton.ubyte(200), 'zero': proton.uint(0),
                      'byte': proton.byte(-3)}
        self.client.create_sender(self.name).send(proton.Message('x', properties=properties))
        headers = self.cluster.consume(self.name, 1)[0]['headers']
        self.assertEqual([headers[name] for name in properties], ['0.5', '-1.25', '200', '0', '-3'])

    def test_wrong_messages_are_rejected_with_their_cause(self):
        for target, cause, message in (
                (None, 'is no address', proton.Message('x', address='/no/such/form')),
                ('/management', 'needs a message-id', proton.Message(None, subject='GET', address='/queues/q'))):
            delivery = self.client.create_sender(target, name=str(uuid.uuid4())).send(message, error_states=[])
            self.assertIn(cause, delivery.remote.condition.description)


class WithLogins(harness.Case):
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def test_amqplain_checks_the_secret(self):
        admin = self.cluster.admin
        for secret, expected in (admin.secret, 'Connection.Tune'), ('wrong', 'Connection.Close'):
            pieces = []
            pika.data.encode_table(pieces, {'LOGIN': admin.name, 'PASSWORD': secret})
            with contextlib.closing(stranger(self.node)) as wire:
                properties = {'capabilities': {'authentication_failure_close': True}}
                wire.send_on(0, Connection.StartOk(properties, 'AMQPLAIN', b''.join(pieces[1:])))
                self.assertEqual(wire.methods(2), ['Connection.Start', expected])

    def ask(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        return self.node.http(path, method=method, data=data, headers={'Content-Type': 'application/json'})

    def test_wrong_http_requests_name_their_cause(self):
        self.cluster.cli('mailbox create q')
        self.cluster.cli('exchange create e --type direct')
        for method, path, body, status, cause in (
                ('GET', 'v1/mailboxes?limit=0', None, 400, '1 to 10000'),
                ('GET', 'v1/mailboxes?sort=size', None, 400, 'sort'),
                ('GET', 'v1/mailboxes/q/messages?count=101', None, 400, '1 to 100'),
                ('GET', 'v1/events?limit=x', None, 400, '1 to 1000'),
                ('POST', 'v1/mailboxes/q/purge', [], 400, 'JSON object'),
                ('POST', 'v1/mailboxes/q/publish', {'body': 5}, 400, 'body'),
                ('POST', 'v1/mailboxes/q/redrive', {'count': 0}, 400, 'wrong count'),
                ('POST', 'v1/mailboxes/q/redrive', {'cont': 1}, 400, 'wrong request'),
                ('POST', 'v1/mailboxes/missing/origins', {}, 404, 'missing'),
                ('POST', 'v1/connections/close', {'id': '42'}, 400, 'n1/42'),
                ('POST', 'v1/connections/close', {}, 400, 'wrong request'),
                ('GET', 'nodes/nobody', None, 404, 'Not Found'),
                ('GET', 'queues?columns=' + 'x' * 3000, None, 400, 'more than'),
                ('POST', 'bindings/%2F/e/e/q/q', {'routing_key': 'k' * 256}, 400, 'routing_key'),
                ('PUT', 'vhosts/v', {'default_queue_type': 'stream'}, 400, 'default_queue_type')):
            with self.subTest(path[:40]):
                got, text = self.ask(method, '/api/' + path, body)
                self.assertEqual((got, cause in text), (status, True), text)
        self.assertEqual(self.cluster.json('mailbox show q')['partitions'][0]['messages'], 0)

    def test_http_shows_one_node(self):
        name = json.loads(self.ask('GET', '/api/nodes')[1])[0]['name']
        self.assertEqual(json.loads(self.ask('GET', '/api/nodes/' + name)[1])['name'], name)


if __name__ == '__main__':
    harness.main()
