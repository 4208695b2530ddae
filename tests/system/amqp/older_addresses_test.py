# SPDX-License-Identifier: Apache-2.0
"""AMQP 1.0 programs that were written for RabbitMQ 3 keep their addresses."""

import contextlib

from proton import Terminus
from proton.utils import LinkDetached

import harness
from proton_client import Client, Option


class Addresses(harness.Case):
    shared = dict(count=1)

    def setUp(self):
        super().setUp()
        self.channel = self.enterContext(self.cluster['n1'].pika(virtual_host=self.name)).channel()
        self.client = self.enterContext(contextlib.closing(
            Client(self.cluster['n1'], virtual_host=f'vhost:{self.name}')))

    def queues(self):
        return self.cluster.cli(f'--vhost {self.name} mailbox list').stdout

    def test_targets(self):
        self.channel.queue_declare('a/b 100%25')
        self.channel.queue_bind('a/b 100%25', 'amq.topic', 'eu/de')
        targets = {'/amq/queue/a%2Fb 100%25': None, '/queue/a%2Fb 100%25': None, '/queue': 'a/b 100%25',
                   '/exchange/amq.topic/eu%2Fde': 'ignored', '/exchange/amq.topic': 'eu/de', '/topic/eu%2Fde': None}
        for address, subject in targets.items():
            self.assertEqual(self.client.send(address, address, subject=subject), 'ACCEPTED')
        self.assertEqual([message.body for message in self.client.take('/amq/queue/a%2Fb 100%25', len(targets))],
                         list(targets))

    def test_only_the_older_form_takes_its_key_from_the_subject(self):
        self.channel.queue_declare('jobs')
        self.channel.queue_bind('jobs', 'amq.direct', 'key')
        self.assertEqual(self.client.send('/exchanges/amq.direct', 'job', subject='key'), 'RELEASED')
        self.assertRegex(self.client.send('/exchange/amq.direct', 'job', subject='k' * 256), 'REJECTED.*subject')

    def test_a_link_to_queue_declares_what_is_missing(self):
        durable = Option(lambda link: setattr(link.target, 'durability', Terminus.DELIVERIES))
        self.client.sender('/queue/lasting', options=durable)
        receiver = self.client.receiver('/queue/passing')
        self.client.send('/queue/passing', 'job')
        self.assertEqual(receiver.receive().body, 'job')
        for name, is_durable in ('lasting', True), ('passing', False):
            self.assertEqual(self.client.manage('GET', f'/queues/{name}')[1]['durable'], is_durable)

    def test_a_receiver_of_an_exchange_has_its_own_queue_until_it_leaves(self):
        receivers = [self.client.receiver(address) for address in ('/topic/eu.*', '/exchange/amq.topic/#')]
        self.client.send('/topic/us.ny', 'far')
        self.client.send('/topic/eu.de', 'near')
        self.assertEqual([receiver.receive().body for receiver in receivers], ['near', 'far'])
        self.assertEqual(sum('amq.gen.' in line for line in self.queues().splitlines()), 2)
        for receiver in receivers:
            receiver.close()
        harness.until(lambda: 'amq.gen.' not in self.queues(), 'the queues to end')

    def test_what_does_not_exist_is_refused_and_leaves_nothing(self):
        for address in '/amq/queue/none', '/exchange/none/key', '/topic/', '/queue/a/b', '/exchange//key', '/other/x':
            for create in self.client.sender, self.client.receiver:
                with self.subTest(address), self.assertRaisesRegex(LinkDetached, 'amqp:not-found'):
                    create(address)
        with self.assertRaisesRegex(LinkDetached, 'reserved prefix'):
            self.client.sender('/queue/amq.mine')
        harness.until(lambda: 'amq.' not in self.queues(), 'no queue to be left')


class Rights(harness.Case):
    def test_an_address_gives_no_rights(self):
        cluster = self.start(1, tls=True)
        connection = self.enterContext(contextlib.closing(cluster['n1'].proton(cluster.user('ann', '--observe'))))
        for create, address in ((connection.create_sender, '/queue/new'), (connection.create_receiver, '/queue/new'),
                                (connection.create_receiver, '/topic/#')):
            with self.subTest(address), self.assertRaisesRegex(LinkDetached, 'amqp:unauthorized-access'):
                create(address)


if __name__ == '__main__':
    harness.main()
