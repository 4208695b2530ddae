# SPDX-License-Identifier: Apache-2.0
"""A mailbox with neither a subscription nor retention counts as unbound. So does the queue of a subscription."""

import contextlib

import pika
from proton.utils import LinkDetached

import harness
from harness import bodies, until
from proton_client import Client

CAUSE = 'neither a subscription nor retention'


class Unbound(harness.Case):
    shared = {}

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.channel = self.enterContext(self.node.pika()).channel()
        self.channel.confirm_delivery()
        self.do('mailbox create @ --no-default')

    def error(self, line):
        result = self.do(line, check=False)
        self.assertEqual(result.returncode, 1)
        return result.stderr

    def stored(self, mailbox):
        return sum(p['messages'] for p in self.cluster.json('mailbox show', mailbox)['partitions'])

    def test_a_native_publish_fails_until_there_is_a_subscription(self):
        self.assertIn(CAUSE, self.error('publish @ x --count 50000'))
        self.do('subscription create @ billing', 'publish @ kept')
        self.assertEqual(bodies(self.cluster.consume(self.name, 1, '--subscription', 'billing')), ['kept'])
        self.do('subscription delete @ billing')
        self.assertIn(CAUSE, self.error('publish @ x'))
        self.do('mailbox update @ --retain 1h', 'publish @ retained')

    def test_a_scheduled_message_waits_for_a_subscription(self):
        self.do('publish @ later --delay 2s', 'subscription create @ billing')
        self.assertEqual(bodies(self.cluster.consume(self.name, 1, '--subscription', 'billing')), ['later'])

    def test_amqp_confirms_returns_and_releases(self):
        self.channel.basic_publish('', self.name, 'x')
        with self.assertRaises(pika.exceptions.UnroutableError):
            self.channel.basic_publish('', self.name, 'x', mandatory=True)
        with contextlib.closing(Client(self.node)) as client:
            self.assertEqual(client.send(self.name, 'x'), 'RELEASED')

    def test_a_fan_out_succeeds_if_one_mailbox_stores(self):
        self.do('exchange create @ --type fanout', 'exchange bind @ @')
        self.assertIn(CAUSE, self.error('publish key x --exchange @'))
        self.do('mailbox create @.live', 'exchange bind @ @.live', 'publish key x --exchange @ --count 20000')
        self.channel.basic_publish(self.name, '', 'x', mandatory=True)
        self.assertEqual(self.stored(f'{self.name}.live'), 20001)
        self.assertFalse(self.node.metric('mailroom_refused_messages_total'))

    def test_the_first_alternate_that_stores_gets_the_message(self):
        self.do('exchange create @.3 --type fanout', 'exchange create @.2 --type fanout --alternate @.3',
                'exchange create @.1 --type fanout --alternate @.2', 'exchange create @ --type fanout --alternate @.1',
                'mailbox create @.1 --no-default', 'exchange bind @ @', 'exchange bind @.1 @.1')
        self.assertIn(CAUSE, self.error('publish key x --exchange @'))
        self.do('mailbox create @.2', 'mailbox create @.3', 'exchange bind @.2 @.2', 'exchange bind @.3 @.3',
                'publish key a b c --exchange @')
        self.channel.basic_publish(self.name, '', 'd', mandatory=True)
        self.assertEqual(bodies(self.cluster.consume(f'{self.name}.2', 4)), ['a', 'b', 'c', 'd'])
        self.do('subscription create @ billing', 'publish key e --exchange @')
        self.assertEqual([self.stored(self.name + ending) for ending in ('', '.2', '.3')], [1, 0, 0])

    def test_the_queue_of_a_subscription_takes_no_publish(self):
        self.do('subscription create @ audit', 'subscription create @ billing')
        for queue in 'audit', 'typo':
            self.channel.basic_publish('', f'{self.name}/{queue}', 'x')
            with self.assertRaises(pika.exceptions.UnroutableError):
                self.channel.basic_publish('', f'{self.name}/{queue}', 'x', mandatory=True)
            with contextlib.closing(Client(self.node)) as client, self.assertRaisesRegex(LinkDetached, 'subscription'):
                client.sender(f'/queues/{self.name}%2F{queue}')
        self.assertEqual(self.stored(self.name), 0)
        until(lambda: 'name-mismatch' in self.cluster.cli('events').stdout)

    def test_a_declared_queue_may_have_a_slash(self):
        for queue in 'declared', 'declared/retry':
            self.channel.queue_declare(queue, durable=True)
        self.channel.basic_publish('', 'declared/retry', 'x', mandatory=True)
        self.assertEqual([self.channel.basic_get(queue)[2] for queue in ('declared', 'declared/retry')], [None, b'x'])


class Nodes(harness.Case):
    def test_a_new_subscription_counts_at_once_on_every_node(self):
        cluster = self.start(3)
        cluster.cli('mailbox create events --no-default --partitions 3')
        for creator, publisher in ('n1', 'n2'), ('n2', 'n3'), ('n3', 'n1'):
            with cluster[creator].pika() as one, cluster[publisher].pika() as other:
                channel = other.channel()
                channel.confirm_delivery()
                with self.assertRaises(pika.exceptions.UnroutableError):
                    channel.basic_publish('', 'events', 'x', mandatory=True)
                one.channel().queue_declare('events/audit', durable=True)
                for _ in range(6):
                    channel.basic_publish('', 'events', 'x', mandatory=True)
            cluster.cli('subscription delete events audit')


if __name__ == '__main__':
    harness.main()
