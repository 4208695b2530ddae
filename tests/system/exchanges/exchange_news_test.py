# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Changes of exchanges travel as changes, and only to those whom they concern."""

import contextlib

import pika
from pika import spec

import harness
import lean

BINDINGS = 400


def long_key(number):
    return f'{number:0250}'


class News(harness.Case):
    shared = dict(count=1, tls=True)

    def channel(self, user=None):
        channel = self.enterContext(self.cluster.nodes[0].pika(user)).channel()
        channel.confirm_delivery()
        return channel

    def gateway_bytes(self):
        """Received and sent. The gateway updates these counters from time to time."""
        def read():
            return sum(self.cluster.nodes[0].metric(f'mailroom_{way}_bytes_total', role='gateway')
                       for way in ('received', 'sent'))

        old = read()
        self.cluster.cli('user list')
        harness.until(lambda: read() > old, 'new counters')
        return read()

    def test_a_bind_sends_less_than_the_table_and_holds_for_idle_publishers(self):
        admin = self.channel()
        for name in ('many', 'latest'):
            admin.queue_declare(name, durable=True)
        for number in range(BINDINGS):
            admin.queue_bind('many', 'amq.direct', long_key(number))
        publishers = [self.channel(self.cluster.user(f'idle{i}', '--publish amq.direct')) for i in range(3)]
        for publisher in publishers:
            publisher.basic_publish('amq.direct', long_key(0), b'', mandatory=True)
        for number in range(100):
            admin.queue_bind('latest', 'amq.direct', f'new{number}')
            admin.queue_bind('latest', 'amq.headers', '', {'name': str(number)})
        admin.queue_unbind('many', 'amq.direct', long_key(0))
        for publisher in publishers:
            publisher.basic_publish('amq.direct', 'new99', b'', mandatory=True)
            with self.assertRaises(pika.exceptions.UnroutableError):
                publisher.basic_publish('amq.direct', long_key(0), b'', mandatory=True)
        table = BINDINGS * len(long_key(0))
        self.assertLess(self.gateway_bytes(), 50 * table)

    def test_large_changes_that_arrive_together_all_reach_the_publisher(self):
        node = self.start(1)['n1']
        admins = [lean.Connection((node.address, node.amqp_port)) for _ in range(24)]
        for admin in admins:
            self.addCleanup(admin.drop)
        queues = [f'q{number}' for number in range(8)]
        lean.together(admins, (spec.Queue.Declare(queue=name) for name in queues))
        lean.together(admins, (spec.Queue.Bind(queue=name, exchange='amq.direct', routing_key=long_key(number))
                               for name in queues for number in range(BINDINGS)))
        publisher = self.enterContext(node.pika()).channel()
        publisher.confirm_delivery()
        publisher.basic_publish('amq.direct', long_key(0), b'')
        for method in spec.Queue.Delete, spec.Queue.Declare:
            lean.together(admins, (method(queue=name) for name in queues[2:]))
        publisher.basic_publish('amq.direct', long_key(BINDINGS - 1), b'')
        self.assertEqual([publisher.queue_declare(name).method.message_count for name in queues], [2, 2, *[0] * 6])
        self.assertNotIn('malformed or missing', node.log())

    def test_a_publisher_follows_changes_of_its_rights_and_of_bindings_that_it_may_not_see(self):
        admin, user = self.channel(), self.cluster.user('limited', '--publish mine --publish front')
        admin.exchange_declare('closed', 'fanout', durable=True)
        for name in ('mine', 'secret1', 'secret2'):
            admin.queue_declare(name, durable=True)
        admin.queue_bind('mine', 'closed', '')
        keeps_session = self.channel(user)
        keeps_session.basic_publish('closed', '', b'', mandatory=True)

        def expect_denied():
            with self.assertRaises(pika.exceptions.ChannelClosedByBroker) as denial:
                self.channel(user).basic_publish('closed', '', b'')
            self.assertEqual(denial.exception.reply_code, 403)
            self.assertNotIn('secret', denial.exception.reply_text)

        for name in ('secret1', 'secret2'):
            admin.queue_bind(name, 'closed', '')
        expect_denied()
        admin.queue_delete('secret1')
        expect_denied()
        admin.queue_unbind('secret2', 'closed', '')
        keeps_session.basic_publish('closed', '', b'', mandatory=True)
        admin.queue_bind('secret2', 'closed', '')
        expect_denied()

        admin.exchange_declare('front', 'fanout', durable=True)
        for _ in range(2):
            admin.exchange_bind('closed', 'front')
            keeps_session.basic_publish('front', '', b'led there', mandatory=True)
            self.assertEqual(self.cluster.consume('secret2', 1)[0]['body'], 'led there')
            expect_denied()
            admin.exchange_unbind('closed', 'front')
            with self.assertRaises(pika.exceptions.UnroutableError):
                keeps_session.basic_publish('front', '', b'', mandatory=True)

        self.cluster.cli('user update limited --publish closed')

        def allowed():
            with contextlib.suppress(pika.exceptions.ChannelClosedByBroker):
                self.channel(user).basic_publish('closed', '', b'arrives', mandatory=True)
                return True

        harness.until(allowed, 'the new right')
        self.assertEqual(self.cluster.consume('secret2', 1)[0]['body'], 'arrives')


if __name__ == '__main__':
    harness.main()
