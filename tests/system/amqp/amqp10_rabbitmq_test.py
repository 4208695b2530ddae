# SPDX-License-Identifier: Apache-2.0
"""What RabbitMQ's clients of AMQP 1.0 rely on: annotated outcomes, echo, reply addresses, and exact answers."""

import contextlib

import pika
from proton import ConnectionException, Delivery, Message, symbol, uint
from proton.utils import LinkDetached

import harness
from lean10 import (ATTACH, CLOSE, DISPOSITION, FLOW, HEADER, MANY, OPEN, TRANSFER, ZERO, Peer, attach, begin, credit,
                    frame, transfer)
from logins import definitions, hashed, login
from proton_client import Client, Option

VOLATILE = Option(lambda link: link.source.capabilities.put_object(symbol('rabbitmq:volatile-queue')))


def modify(receiver, dead=False, **annotations):
    outcome = receiver.fetcher.unsettled[0].local
    outcome.annotations = {symbol('x-' + name): value for name, value in annotations.items()}
    outcome.undeliverable = dead
    receiver.settle(Delivery.MODIFIED)


def noted(message):
    return {name[2:]: value for name, value in (message.annotations or {}).items() if len(name) == 3}


class Clients(harness.Case):
    shared = dict(count=3, config={'failure': {'timeout': '3s'}, 'limits': {'message': '1MiB'}})

    def connect(self, node='n1'):
        return self.enterContext(contextlib.closing(Client(self.cluster[node])))

    def create(self, options=''):
        self.cluster.cli(f'mailbox create {self.name} {options}')

    def annotate(self, mailbox, node, **outcome):
        """Returns what the next message had before."""
        with contextlib.closing(Client(self.cluster[node])) as client:
            receiver = client.receiver(mailbox)
            message = receiver.receive()
            modify(receiver, **outcome)
            receiver.close()
        return noted(message)

    def test_a_requeue_is_counted_but_not_limited(self):
        self.create('--max-deliveries 2')
        client = self.connect()
        client.send(f'/queues/{self.name}', 'job')
        receiver = client.receiver(f'/queues/{self.name}')
        for returns in range(14):
            message = receiver.receive()
            counts = {'x-delivery-count': returns, 'x-acquired-count': returns} if returns else {}
            self.assertEqual(message.annotations, {'x-exchange': '', 'x-routing-key': self.name, **counts})
            self.assertEqual(message.delivery_count, 0)
            receiver.settle(Delivery.RELEASED if returns % 2 else Delivery.MODIFIED)
        advice = self.cluster.json('explain', self.name, check=False)['verdict']['advice']
        self.assertIn('delivery-failed', advice)
        self.assertNotIn('set a delivery limit', advice)

    def test_a_message_of_amqp_091_names_its_route(self):
        self.create()
        receiver = self.connect().receiver(self.name)
        channel = self.enterContext(self.cluster['n1'].pika()).channel()
        channel.queue_bind(self.name, 'amq.direct', 'köln')
        for exchange, key in ('amq.direct', 'köln'), ('', self.name):
            channel.basic_publish(exchange, key, 'job')
            self.assertEqual(receiver.receive().annotations, {'x-exchange': exchange, 'x-routing-key': key})
            receiver.accept()

    def test_annotations_follow_their_message(self):
        self.cluster.cli('mailbox create morgue')
        self.create('--dead-letter morgue')
        with contextlib.closing(Client(self.cluster['n1'])) as client:
            client.send(self.name, 'job', annotations={symbol('x-a'): 0, symbol('x-p'): 0},
                        properties={f'h{i}': i for i in range(70)})
        self.annotate(self.name, 'n1', a=1, b=[1, {'k': 2.5}], z='x' * 20000)
        for node in 'n1', 'n2', 'n3':
            self.cluster[node].stop()
            self.cluster[node].start()
        self.cluster.cli('cluster status --wait')
        expected = dict(a=1, b=[1, {'k': 2.5}], p=0)
        self.assertEqual(self.annotate(self.name, 'n2', a='two', dead=True), expected)
        self.assertEqual(self.annotate('morgue', 'n3', c=True), expected | dict(a='two'))
        with self.cluster['n1'].pika() as connection:
            headers = next(connection.channel().consume('morgue'))[1].headers
        self.assertEqual((headers['x-a'], headers['x-c']), ('two', True))

    def test_the_largest_message_has_room_for_annotations(self):
        self.cluster.cli('mailbox create crypt')
        self.create('--dead-letter crypt')
        with self.cluster['n1'].pika() as connection:
            connection.channel().basic_publish('', self.name, 'x' * (2 ** 20 - 200))
        self.annotate(self.name, 'n1', a='x' * 16300)
        self.assertEqual(len(self.annotate(self.name, 'n2', dead=True)['a']), 16300)
        self.assertEqual(len(self.annotate('crypt', 'n3', b=1)['a']), 16300)
        self.assertEqual(len(self.cluster.consume('crypt', 1)[0]['body']), 2 ** 20 - 200)

    def test_neighbours_keep_their_own_annotations(self):
        client = self.connect()
        for mailbox, options in ('plain', '--durability none'), ('keyed', '--dispatch key'):
            self.cluster.cli(f'mailbox create {mailbox} {options}')
            sender, receiver = client.sender(mailbox), client.receiver(mailbox)
            for i in range(60):
                sender.link.send(Message(i))
            expected = {i: dict(n=f'{i:10000}') if i % 3 else {} for i in range(60)}
            for message in [receiver.receive() for _ in expected]:
                modify(receiver, **expected[message.body])
            receiver.close()
            receiver = client.receiver(mailbox)
            receiver.link.flow(60)
            self.assertEqual({m.body: noted(m) for m in [receiver.receive() for _ in expected]}, expected)

    def test_messages_are_back_after_a_detach(self):
        client, path = self.connect(), '/queues/' + self.name
        client.manage('PUT', path, {'arguments': {'x-max-length': 9}})
        for i in range(5):
            client.send(path, i)
        for _ in range(5):
            receiver = client.receiver(path)
            receiver.link.flow(10)
            receiver.receive()
            receiver.close()
            queue = client.manage('GET', path)[1]
            self.assertEqual((queue['message_count'], queue['consumer_count']), (5, 0))
        self.assertEqual(queue['arguments'], {'x-max-length': 9})

    def test_echo(self):
        def echo(sent, *link):
            link = [uint(n) for n in link] or [None] * 3
            return frame(FLOW, ZERO, MANY, uint(sent), MANY, *link, None, False, True)
        self.create()
        peer = self.enterContext(contextlib.closing(Peer(self.cluster['n1'])))
        granted = peer.ask(FLOW, HEADER, frame(OPEN, 'test', None, uint(65536)), begin(), attach(self.name))[6]
        body = Message(bytes(100000)).encode()
        peer.ask(DISPOSITION, transfer(0, more=True, payload=body[:50000]), transfer(0, payload=body[50000:]))
        self.assertEqual(peer.ask(FLOW, echo(2, 0, 1, 0))[4:7], [0, 1, granted - 1])
        self.assertEqual(peer.ask(FLOW, attach(self.name, True, handle=7), echo(2, 7, 0, 0))[4:7], [1, 0, 0])
        peer.socket.sendall(echo(2, 7, 0, 5))
        peer.message()
        self.assertEqual(peer.ask(FLOW, echo(2, 7, 0, 5))[4:7], [1, 1, 4])
        self.assertEqual(peer.ask(FLOW, echo(2, 7, 1, 0))[4:7], [1, 1, 0])
        self.assertEqual(peer.ask(FLOW, echo(2))[0:5:2], [2, 2, None])

    def test_a_null_body_before_the_properties(self):
        self.create()
        peer = self.enterContext(contextlib.closing(Peer(self.cluster['n1'])))
        peer.ask(FLOW, HEADER, frame(OPEN, 'test'), begin(), attach('/management'))
        peer.ask(ATTACH, attach('/management', True, handle=1), credit(1, 1))
        request, response = Message(id=1, subject='DELETE', address='/queues/' + self.name), Message()
        peer.ask(TRANSFER, transfer(0, payload=b'\0\x53\x77\x40' + request.encode()))
        response.decode(peer.payload)
        self.assertEqual(response.subject, '200')

    def test_direct_reply_to(self):
        self.create()
        caller, responder = self.connect(), self.connect('n2')
        replies = caller.receiver(None, dynamic=True, options=VOLATILE)
        address = replies.link.remote_source.address
        self.assertRegex(address, '^/queues/amq.rabbitmq.reply-to.')
        self.assertEqual(responder.manage('GET', address)[1]['consumer_count'], 1)
        responder.send(None, 'from 1.0', address=address)
        caller.send(self.name, 'request', reply_to=address)
        with self.cluster['n3'].pika() as connection:
            channel = connection.channel()
            channel.basic_publish('', next(channel.consume(self.name))[1].reply_to, 'from 0-9-1')
        self.assertEqual([replies.receive().body for _ in range(2)], ['from 1.0', b'from 0-9-1'])
        replies.close()
        harness.until(lambda: responder.manage('GET', address)[0] == 404, 'the end of the reply queue')

    def test_a_deleted_exchange_closes_its_link(self):
        client, path = self.connect(), '/exchanges/' + self.name
        client.manage('PUT', path, {})
        sender = client.sender(path)
        client.manage('DELETE', path)
        with self.assertRaisesRegex(LinkDetached, 'amqp:not-found'):
            sender.send(Message('x'), error_states=[])
            client.wait(lambda: False)

    def test_nothing_unsettled_is_stored_after_a_forced_close(self):
        self.create()
        peer = self.enterContext(contextlib.closing(Peer(self.cluster['n1'])))
        peer.ask(FLOW, HEADER, frame(OPEN, 'forced'), begin(), attach(self.name))
        listed = self.cluster.json('connection list')
        self.cluster.cli('connection close', *(c['id'] for c in listed['connections'] if c['name'] == 'forced'))
        peer.ask(CLOSE)
        peer.ask(None, transfer(0), frame(CLOSE))
        client = self.connect()
        client.send(self.name, 'later')
        self.assertEqual(client.take(self.name)[0].body, 'later')

    def test_tokens_are_refused(self):
        self.assertRegex(str(self.connect().manage('PUT', '/auth/tokens', b'token')), '400.*OAuth')


class WithLogins(harness.Case):
    shared = dict(tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.cluster.cli('definitions apply -', input=definitions(
            [hashed(name) for name in ('caller', 'responder', 'stranger')],
            [('caller', '/', '^$', '^$', '^$'), ('responder', '/', '^$', '^amq.default$', '^$')]))

    def test_replies_need_no_permission_on_their_queue(self):
        caller, responder = (self.enterContext(contextlib.closing(self.node.proton(login(name))))
                             for name in ('caller', 'responder'))
        replies = caller.create_receiver(None, dynamic=True, options=VOLATILE)
        responder.create_sender(replies.link.remote_source.address).send(Message('reply'))
        self.assertEqual(replies.receive().body, 'reply')

    def test_refusals_only_end_the_socket(self):
        with self.assertRaisesRegex(ConnectionException, 'disconnected'):
            self.node.proton(login('stranger')).create_sender('q')
        for capable in True, False:
            with self.assertRaises(pika.exceptions.AMQPConnectionError) as caught:
                self.node.pika(login('caller', 'wrong'),
                               client_properties={'capabilities': {'authentication_failure_close': capable}})
            self.assertEqual('ACCESS_REFUSED' in str(caught.exception), capable)


if __name__ == '__main__':
    harness.main()
