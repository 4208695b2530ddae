# SPDX-License-Identifier: Apache-2.0
"""An accepted setting that promises a dead letter makes one: routes by history and CC, and reject-publish-dlx."""

import contextlib
import json

import pika
import proton
import proton.utils

import harness
import earlier
from harness import until
from trials import amqp10, apply, http, rabbitmq, run_with_checkpoint

DLX, REJECT = 'reject-publish-dlx', 'reject-publish'


def limited(target, overflow=DLX, length=2, **more):
    return {'x-max-length': length, 'x-overflow': overflow, 'x-dead-letter-exchange': '',
            'x-dead-letter-routing-key': target, **{f'x-{key.replace("_", "-")}': v for key, v in more.items()}}


class Case(harness.Case):
    def connect(self, node=None):
        self.node = node or self.cluster.nodes[0]
        self.connection = self.node.pika()
        self.addCleanup(self.close, self.connection)
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()

    @staticmethod
    def close(connection):
        with contextlib.suppress(pika.exceptions.AMQPError):
            connection.close()

    def queue(self, suffix, arguments=None):
        name = f'{self.name}.{suffix}'
        self.channel.queue_declare(name, durable=True, arguments=arguments)
        return name

    def exchange(self, suffix, kind, **arguments):
        name = f'{self.name}.{suffix}'
        self.channel.exchange_declare(name, kind, durable=True, arguments=arguments)
        return name

    def send(self, key, body, exchange='', **headers):
        """Returns False after a nack."""
        try:
            self.channel.basic_publish(exchange, key, body, pika.BasicProperties(delivery_mode=2, headers=headers))
        except pika.exceptions.NackError:
            return False
        return True

    def get(self, queue, **options):
        return until(lambda: (m := self.channel.basic_get(queue, **options))[0] and m, f'a message in {queue}')

    def reject(self, queue):
        self.channel.basic_reject(self.get(queue)[0].delivery_tag, requeue=False)

    def count(self, queue):
        return self.channel.queue_declare(queue, passive=True).method.message_count

    def shown(self, queue):
        return json.loads(self.node.http(f'/api/queues/%2F/{queue}')[1])

    def take(self, queue, count):
        until(lambda: self.count(queue) == count, f'{count} messages in {queue}')
        return [self.get(queue, auto_ack=True)[2].decode() for _ in range(count)]

    def await_nothing_dying(self, queue):
        until(lambda: (q := self.shown(queue))['messages'] == q['messages_ready'], 'the last dead letter')

    def expect_forwarding(self, queue, dead):
        self.assertEqual([self.send(queue, str(n)) for n in range(4)], [True, True, False, False])
        self.assertEqual((self.take(dead, 2), self.take(queue, 2)), (['2', '3'], ['0', '1']))

    def expect_plain_refusal(self, queue, dead):
        self.assertEqual([self.send(queue, str(n)) for n in range(3)], [True, True, False])
        self.await_nothing_dying(queue)
        self.assertEqual((self.count(dead), self.take(queue, 2)), (0, ['0', '1']))

    def declares(self, queue, arguments):
        try:
            self.connection.channel().queue_declare(queue, durable=True, arguments=arguments)
        except pika.exceptions.ChannelClosedByBroker as error:
            self.assertIn("inequivalent arg 'x-overflow'", error.reply_text)
            return False
        return True


class OneNode(Case):
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.connect()

    def test_each_history_header_routes_as_the_consumer_sees_it(self):
        entry, sorter = self.exchange('in:put', 'fanout'), self.exchange('sorter', 'headers')
        between = self.exchange('between', 'fanout')
        first = self.exchange('first', 'direct', **{'alternate-exchange': between})
        self.channel.exchange_bind(sorter, between)
        wait = self.queue('wait', {'x-message-ttl': 0, 'x-dead-letter-exchange': first})
        work = self.queue('wörk', {'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': wait})
        self.channel.queue_bind(work, entry)
        history = {'x-first-death-queue': work, 'x-first-death-reason': 'rejected', 'x-first-death-exchange': entry,
                   'x-last-death-queue': wait, 'x-last-death-reason': 'expired', 'x-last-death-exchange': ''}
        right, wrong = self.queue('right'), self.queue('wrong')
        self.channel.queue_bind(right, sorter, '', {'x-match': 'all-with-x', 'x-death': None, **history})
        self.channel.queue_bind(wrong, sorter, '', {'x-match': 'any-with-x', 'x-last-death-queue': 'forged',
                                                    'x-first-death-reason': 'expired'})
        self.send('', 'job', entry, **{'x-last-death-queue': 'forged'})
        self.reject(work)
        headers = self.get(right)[1].headers
        self.assertEqual({name: headers[name] for name in history}, history)
        self.await_nothing_dying(wait)
        self.assertEqual(self.count(wrong), 0)

    def test_annotations_of_a_consumer_route_its_dead_letter(self):
        sorter = self.exchange('sorter', 'headers')
        work, later = self.queue('work', {'x-dead-letter-exchange': sorter}), self.queue('later')
        self.channel.queue_bind(later, sorter, '', {'x-match': 'all-with-x', 'x-cause': 'busy', 'x-tries': 3})
        self.send(work, 'job', **{'x-cause': 'none'})
        with contextlib.closing(self.node.proton()) as link:
            receiver = link.create_receiver(f'/queues/{work}')
            receiver.receive()
            outcome = receiver.fetcher.unsettled[0].local
            outcome.annotations = {proton.symbol('x-cause'): 'busy', proton.symbol('x-tries'): 3}
            outcome.undeliverable = True
            receiver.settle(proton.Delivery.MODIFIED)
        self.assertEqual(self.take(later, 1), ['job'])

    def test_cc_routes_until_a_dead_letter_key_replaces_it(self):
        entry, keyed, last = (self.exchange(*x) for x in (('in', 'fanout'), ('keyed', 'direct'), ('last', 'direct')))
        work = self.queue('work', {'x-dead-letter-exchange': keyed})
        by_copy = self.queue('by-copy', {'x-dead-letter-exchange': keyed, 'x-dead-letter-routing-key': 'fixed'})
        fixed = self.queue('fixed', {'x-dead-letter-exchange': last})
        own, end, wrong = self.queue('own'), self.queue('end'), self.queue('wrong')
        for binding in ((work, entry, ''), (own, keyed, 'own'), (by_copy, keyed, 'copy'), (fixed, keyed, 'fixed'),
                        (end, last, 'fixed'), (wrong, last, 'copy')):
            self.channel.queue_bind(*binding)
        self.send('own', 'job', entry, padding='x' * 70000, CC=['unbound', 'copy'])
        for queue in work, by_copy, fixed:
            self.reject(queue)
        self.assertEqual(self.take(end, 1), ['job'])
        self.await_nothing_dying(fixed)
        self.assertEqual([self.count(queue) for queue in (own, by_copy, wrong)], [1, 0, 0])

    def test_a_key_in_cc_that_names_no_queue_holds_up_nothing(self):
        entry, dead = self.exchange('in', 'fanout'), self.queue('dead')
        work = self.queue('work', {'x-dead-letter-exchange': ''})
        self.channel.queue_bind(work, entry)
        self.send(dead, 'job', entry, CC=['nowhere'])
        self.reject(work)
        self.assertEqual(self.take(dead, 1), ['job'])
        self.await_nothing_dying(work)

    def test_an_import_warns_of_a_queue_that_exists_without_it(self):
        dead = self.queue('dead')
        entry = dict(name='@', vhost='/', durable=True, auto_delete=False, arguments=limited(dead))
        for overflow in REJECT, DLX:
            reply = apply(**rabbitmq(queues=[entry]))(self.node, self.queue(overflow, limited(dead, overflow)))
            self.assertEqual('created without it' in reply, overflow == REJECT, reply)

    def test_every_way_to_declare_it(self):
        dead = self.queue('dead')
        arguments = limited(dead)
        definition = {key.removeprefix('x-'): value for key, value in arguments.items()}
        entry = dict(name='@', vhost='/', durable=True, auto_delete=False)
        ways = {'amqp10': amqp10('PUT', '/queues/@', arguments=arguments),
                'http': http('PUT', '/api/queues/%2F/@', durable=True, arguments=arguments),
                'quorum': http('PUT', '/api/queues/%2F/@', durable=True, arguments=limited(dead, queue_type='quorum')),
                'import': apply(**rabbitmq(queues=[dict(entry, arguments=arguments)])),
                'policy': apply(**rabbitmq(queues=[entry], policies=[
                    dict(name='@', vhost='/', pattern='^@$', definition=definition)]))}
        for way, declare in ways.items():
            with self.subTest(way):
                self.assertNotIn('acts as', declare(self.node, f'{self.name}.{way}'))
                self.expect_forwarding(f'{self.name}.{way}', dead)
        copy, defined = self.start(1), self.cluster.json('definitions export')
        defined.pop('users')
        copy.cli('definitions apply -', input=json.dumps(defined))
        self.connect(copy.nodes[0])
        for way in ways:
            with self.subTest(exported=way):
                self.expect_forwarding(f'{self.name}.{way}', dead)

    def test_every_publisher_is_refused(self):
        dead = self.queue('dead')
        full = self.queue('full', limited(dead, length=0))
        self.assertFalse(self.send(full, 'amqp091'))
        with contextlib.closing(self.node.proton()) as link, self.assertRaises(proton.utils.SendException) as caught:
            link.create_sender(f'/queues/{full}').send(proton.Message(b'amqp10', inferred=True))
        self.assertEqual(caught.exception.state, proton.Delivery.REJECTED)
        self.assertIn('dead letter', self.node.cli('publish', full, 'native', check=False).stderr)
        with self.assertRaisesRegex(harness.Failed, '400 .*dead letter'):
            http('POST', '/api/exchanges/%2F/amq.default/publish', routing_key=full, properties={}, payload='http',
                 payload_encoding='string')(self.node, '')
        death = self.get(dead, auto_ack=True)[1].headers['x-death']
        self.assertEqual([(entry['queue'], entry['reason'], entry['count']) for entry in death], [(full, 'maxlen', 1)])
        self.assertEqual(self.take(dead, 3), ['amqp10', 'native', 'http'])

    def test_a_burst_without_confirms_loses_nothing(self):
        dead, entry, other = self.queue('dead'), self.exchange('in', 'fanout'), self.queue('other')
        full = self.queue('full', limited(dead, length=5))
        for queue in full, other:
            self.channel.queue_bind(queue, entry)
        dropped, plain = self.node.metric('mailroom_amqp_dropped_total'), self.connection.channel()
        for number in range(3000):
            plain.basic_publish(entry, '', str(number))
        until(lambda: [self.count(queue) for queue in (full, dead, other)] == [5, 2995, 3000], 'all messages')
        self.assertEqual(harness.bodies(self.node.consume(dead, 2995)), [str(number) for number in range(5, 3000)])
        self.assertEqual(self.node.metric('mailroom_amqp_dropped_total'), dropped)

    def test_plain_reject_and_an_update_make_no_dead_letter(self):
        dead = self.queue('dead')
        self.expect_plain_refusal(self.queue('plain', limited(dead, REJECT)), dead)
        updated = self.queue('updated', limited(dead))
        self.do(f'mailbox update {updated} --overflow reject')
        until(lambda: 'dead letters' not in self.do(f'mailbox show {updated}').stdout, 'the update')
        self.expect_plain_refusal(updated, dead)
        self.assertTrue(self.declares(updated, limited(dead)) and self.declares(updated, limited(dead, REJECT)))

    def test_the_two_values_differ(self):
        for own, other in (DLX, REJECT), (REJECT, DLX):
            queue = self.queue(own, limited('dead', own))
            self.assertTrue(self.declares(queue, limited('dead', own)))
            self.assertFalse(self.declares(queue, limited('dead', other)))

    def test_a_redrive_into_a_full_queue_makes_no_copy(self):
        dead = self.queue('dead')
        full = self.queue('full', limited(dead, length=1))
        for number in range(3):
            self.send(full, str(number))
        until(lambda: self.count(dead) == 2, 'the dead letters')
        for option in '', '--allow-drops':
            self.assertIn('full', self.do(f'mailbox redrive {dead} {option}', check=False).stderr)
        self.await_nothing_dying(full)
        self.assertEqual(self.take(dead, 2), ['1', '2'])

    def test_waiting_dead_letters_are_shown_and_limited(self):
        target = self.queue('target', {'x-max-length': 0, 'x-overflow': REJECT})
        for suffix, strategy, expected in ('both', 'at-least-once', 3), ('innocent', 'at-most-once', 6):
            queue = self.queue(suffix, limited(target, REJECT, 3, dead_letter_strategy=strategy, queue_type='quorum'))
            accepted = 0
            while accepted < 6 and self.send(queue, 'job'):
                accepted += 1
                self.reject(queue)
                until(lambda: self.shown(queue)['messages_dlx'] == accepted, 'the dead letter')  # noqa: B023
            self.assertEqual((accepted, self.shown(queue)['messages'], self.count(queue)), (expected, expected, 0))
        listed = {q['name']: q.get('messages') for q in json.loads(self.node.http('/api/queues')[1])}
        self.assertEqual(listed[queue], 6)
        self.assertGreaterEqual(json.loads(self.node.http('/api/overview')[1])['queue_totals']['messages'], 9)


class Failover(Case):
    def test_each_message_ends_in_one_place(self):
        self.cluster = self.start(3)
        self.connect()
        dead = self.queue('dead')
        full = self.queue('full', limited(dead, length=50))
        leader = self.cluster.leader(full)
        self.connect(next(node for node in self.cluster.nodes if node is not leader))
        plain = self.connection.channel()
        for number in range(2000):
            plain.basic_publish('', full, str(number))
            if number == 1000:
                leader.kill()
        self.assertFalse(self.send(full, '2000'))
        until(lambda: (self.count(full), self.count(dead)) == (50, 1951), 'all messages')
        found = harness.bodies(self.node.consume(full, 50) + self.node.consume(dead, 1951))
        self.assertEqual(sorted(map(int, found)), list(range(2001)))


class Upgrade(Case):
    def test_queues_of_0_5_take_either_value_and_make_dead_letters(self):
        earlier.V0_5.build()
        self.cluster = self.start(1, tls=True, program=earlier.V0_5.mailroomd)
        self.connect()
        dead = self.queue('dead')
        old, plain = self.queue('old', limited(dead)), self.queue('plain', limited(dead, REJECT))
        by_policy = self.queue('by-policy', {k: v for k, v in limited(dead).items() if k != 'x-overflow'})
        http('PUT', '/api/policies/%2F/@', pattern='by-policy$', definition={'overflow': DLX})(self.node, 'p')

        run_with_checkpoint(self.node, harness.MAILROOMD)
        self.connect()
        for queue in old, by_policy:
            until(lambda: 'become dead letters' in self.do(f'mailbox show {queue}').stdout, 'the level')  # noqa: B023
            self.expect_forwarding(queue, dead)
        for queue in old, plain:
            self.assertTrue(self.declares(queue, limited(dead)) and self.declares(queue, limited(dead, REJECT)))
        self.expect_plain_refusal(plain, dead)


if __name__ == '__main__':
    harness.main()
