#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A declaration that changes nothing writes nothing and makes no event, but has the guarantees of the first one."""

import concurrent.futures
import re
import signal
from pathlib import Path

import pika
from proton import Message
from proton.reactor import AtMostOnce

import harness
from harness import until

REPEATS = 6  # then the amqp process answers an exchange's declaration by itself


def sleeps(pid):
    return int(re.search(r'^voluntary_ctxt_switches:\s+(\d+)', Path(f'/proc/{pid}/status').read_text(), re.M)[1])


def declare(channel):
    channel.exchange_declare('events', 'topic', durable=True, arguments={'note': 'kept'})
    channel.exchange_declare('audit', 'headers', durable=True)
    channel.exchange_declare('amq.direct', 'direct', durable=True)
    channel.queue_declare('orders', durable=True)
    channel.queue_bind('orders', 'events', 'order.*')
    channel.queue_bind('orders', 'audit', arguments={'x-match': 'any', 'kind': 'order'})
    channel.exchange_bind('audit', 'events', '#')


class Repeats(harness.Case):
    def channel(self, node):
        channel = self.enterContext(node.pika()).channel()
        channel.confirm_delivery()
        return channel

    def administration(self):
        return [line for line in self.cluster.cli('events').stdout.splitlines() if 'user admin:' in line]

    def test_they_make_no_event_through_any_node(self):
        cluster = self.cluster = self.start(3, tls=True)
        lines = 'mailbox create jobs --ttl 1h', 'exchange create own --type direct', 'exchange bind own jobs --key k'
        declare(self.channel(cluster['n1']))
        self.do(*lines)
        before = self.administration()
        self.assertTrue(any('exchange bind events' in text for text in before), before)
        for node in cluster.nodes:
            declare(self.channel(node))
            for line in lines:
                node.cli(line)
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, "inequivalent arg 'type'"):
                self.channel(node).exchange_declare('events', 'fanout', durable=True)
        self.assertEqual(self.administration(), before)
        self.assertIn('different', cluster.cli('mailbox create jobs --ttl 2h', check=False).stderr)

    def test_a_deletion_through_another_node_is_seen(self):
        cluster = self.start(3)
        own, other = self.channel(cluster['n1']), self.channel(cluster['n2'])
        for remove in (lambda: other.exchange_delete('events'), lambda: other.queue_delete('orders'),
                       lambda: other.queue_unbind('orders', 'events', 'order.*')) * 10:
            for _ in range(REPEATS):
                declare(own)
            remove()
            declare(own)
            other.basic_publish('events', 'order.new', b'order', mandatory=True)

    def test_the_amqp_process_answers_without_the_gateway(self):
        node = self.start(1)['n1']
        channel, link = self.channel(node), node.proton()
        self.addCleanup(link.close)
        sender, receiver = (create('/management', name='pair', options=AtMostOnce())
                            for create in (link.create_sender, link.create_receiver))

        def put(kind):
            sender.send(Message({'type': kind}, id=1, subject='PUT', address='/exchanges/events', reply_to='$me'))
            return receiver.receive().subject
        for call in lambda: channel.exchange_declare('events', 'topic', durable=True), lambda: put('topic'):
            before = sleeps(node.pids('gateway')[0])
            for _ in range(1000):
                call()
            self.assertLess(sleeps(node.pids('gateway')[0]) - before, 500)
        self.assertEqual((put('topic'), put('fanout'), put('no such type')), ('204', '409', '400'))

    def test_an_exchange_that_was_replaced_or_has_ended_is_seen(self):
        cluster = self.start(3)
        own, other = self.channel(cluster['n1']), self.channel(cluster['n2'])
        other.queue_declare('orders', durable=True)
        for _ in range(3):
            for _ in range(REPEATS):
                own.exchange_declare('brief', 'fanout', auto_delete=True)
            other.queue_bind('orders', 'brief')  # this fails unless the declaration has brought the exchange back
            other.queue_unbind('orders', 'brief')
        for _ in range(REPEATS):
            own.exchange_declare('events', 'topic')
        other.exchange_delete('events')
        other.exchange_declare('events', 'direct')
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, "inequivalent arg 'type'"):
            own.exchange_declare('events', 'topic')

    def test_each_declaration_needs_the_right_of_its_user(self):
        cluster = self.start(1, tls=True)
        owner, reader = cluster.user('owner', '--manage events'), cluster.user('reader', '--consume events')
        own, other = (self.enterContext(cluster['n1'].pika(user)).channel() for user in (owner, reader))
        for _ in range(REPEATS):
            own.exchange_declare('events', 'topic')
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, 'ACCESS_REFUSED'):
            other.exchange_declare('events', 'topic')
        cluster.cli('user update owner --manage other')
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, 'ACCESS_REFUSED'):
            own.exchange_declare('events', 'topic')

    def test_a_node_that_has_slept_through_a_deletion_does_not_answer_from_its_old_table(self):
        cluster = self.start(3)
        sleeper, other = (node for node in cluster.nodes if node is not cluster.controller())
        own = self.channel(sleeper)
        for _ in range(REPEATS):
            declare(own)
        sleeper.signal(signal.SIGSTOP, 'controller')
        other.cli('exchange delete events')
        with concurrent.futures.ThreadPoolExecutor() as pool:
            declaration = pool.submit(own.exchange_declare, 'events', 'topic', durable=True)
            concurrent.futures.wait([declaration], 0.5)  # a reply from the old table would come at once
            sleeper.signal(signal.SIGCONT, 'controller')
            declaration.result()
        self.assertIn('events', [exchange['name'] for exchange in other.json('exchange list')['exchanges']])

    def test_a_second_binding_is_not_confirmed_before_all_nodes_route_by_the_first(self):
        cluster = self.start(3)
        slow, quick = (node for node in cluster.nodes if node is not cluster.controller())
        first, second, publisher = self.channel(quick), self.channel(quick), self.channel(slow)
        publisher.queue_declare('orders', durable=True)
        publisher.queue_bind('orders', 'amq.direct', 'old')
        publisher.basic_publish('amq.direct', 'old', b'order', mandatory=True)
        slow.signal(signal.SIGSTOP, 'controller')
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(first.queue_bind, 'orders', 'amq.direct', 'new')
            until(lambda: '"new"' in quick.cli('--json exchange list').stdout, 'the binding at the quick node')
            second.queue_bind('orders', 'amq.direct', 'new')
            published = pool.submit(publisher.basic_publish, 'amq.direct', 'new', b'order', mandatory=True)
            concurrent.futures.wait([published], 0.5)  # a return by the old table would come at once
            slow.signal(signal.SIGCONT, 'controller')
            published.result()


if __name__ == '__main__':
    harness.main()
