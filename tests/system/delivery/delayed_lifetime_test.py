# SPDX-License-Identifier: Apache-2.0
"""Delayed messages keep their queue alive, are counted, and block no other publish."""

import json
import signal

import pika
import proton

import harness
from harness import bodies, until

HOUR_MS = 3_600_000


def names(cluster):
    return {name for m in cluster.json('mailbox list')['mailboxes'] for name in (m['name'], m['declared_name'])}


class Delayed(harness.Case):
    shared = {}

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.publisher = self.channel()
        self.publisher.exchange_declare(self.name, 'x-delayed-message', arguments={'x-delayed-type': 'fanout'})

    def channel(self):
        channel = self.node.pika().channel()
        channel.confirm_delivery()
        return channel

    def worker(self, name=None, **declaration):
        """Returns a channel with a consumer of a bound queue, and the queue's name."""
        channel = self.channel()
        queue = channel.queue_declare(self.name if name is None else name, **declaration).method.queue
        channel.queue_bind(queue, self.name)
        channel.basic_consume(queue, lambda *_: None)
        return channel, queue

    def delay(self, milliseconds, body='later'):
        self.publisher.basic_publish(self.name, '', body, pika.BasicProperties(headers={'x-delay': milliseconds}))

    def stored(self):
        return sum(p['messages'] for p in self.cluster.json('mailbox show', self.name)['partitions'])

    def is_returned(self, exchange='', **properties):
        try:
            self.publisher.basic_publish(exchange, self.name, 'dropped', pika.BasicProperties(**properties), True)
        except pika.exceptions.UnroutableError:
            return True
        return False

    def await_lingering(self):
        until(self.is_returned, 'the return of a message')
        until(lambda: not self.stored(), 'the drop of the ready messages')

    def linger(self, delay=HOUR_MS):
        channel, _ = self.worker(auto_delete=True)
        self.delay(delay)
        channel.connection.close()
        self.await_lingering()

    def await_end(self, queue):
        until(lambda: queue not in names(self.cluster), f'the end of {queue}')

    def test_a_worker_returns_to_its_auto_delete_queue(self):
        channel, _ = self.worker(auto_delete=True)
        self.delay(4000)
        channel.connection.close()
        self.await_lingering()
        self.assertEqual(bodies(self.cluster.consume(self.name, 1)), ['later'])
        self.await_end(self.name)

    def test_a_native_mailbox_outlasts_its_expiry(self):
        self.do(f'mailbox create {self.name} --expires 1s', f'publish {self.name} later --delay 5s')
        self.await_lingering()
        self.assertEqual(bodies(self.cluster.consume(self.name, 1)), ['later'])

    def test_later_messages_do_not_keep_an_abandoned_queue(self):
        channel, _ = self.worker(auto_delete=True)
        self.delay(3000)
        channel.connection.close()
        self.await_lingering()
        self.delay(HOUR_MS)
        self.await_end(self.name)

    def test_a_declaration_renews_a_queue_that_lingers(self):
        channel, _ = self.worker(auto_delete=True)
        self.delay(4000)
        channel.connection.close()
        self.publisher.queue_declare(self.name, passive=True)
        self.await_lingering()
        self.publisher.queue_declare(self.name, auto_delete=True)
        self.publisher.basic_publish('', self.name, 'kept')
        until(lambda: self.stored() == 2, 'the delayed message')
        self.assertEqual(bodies(self.cluster.consume(self.name, 2)), ['kept', 'later'])

    def test_a_new_leader_keeps_the_messages_of_a_renewed_queue(self):
        channel, _ = self.worker(durable=True, auto_delete=True)
        self.delay(HOUR_MS)
        channel.connection.close()
        self.await_lingering()
        self.publisher.queue_declare(self.name, durable=True, auto_delete=True)
        self.publisher.basic_publish('', self.name, 'kept')
        self.delay(15000)  # the new leader waits 10 s for consumers
        self.node.kill('shard')
        self.cluster.wait()
        until(lambda: self.stored() == 2, 'the delayed message')
        self.assertEqual(bodies(self.cluster.consume(self.name, 2)), ['kept', 'later'])

    def test_a_queue_that_lingers_is_unbound(self):
        self.linger()
        self.assertTrue(self.is_returned(self.name))
        self.assertTrue(self.is_returned(self.name, headers={'x-delay': 2 * HOUR_MS}))
        for options in '', '--delay 2h':
            self.assertIn('the end of its lifetime', self.do(f'publish @ refused {options}', check=False).stderr)
        connection = self.node.proton()
        self.addCleanup(connection.close)
        sent = connection.create_sender(f'/exchanges/{self.name}').send(proton.Message('x'), error_states=[])
        self.assertEqual(sent.remote_state, proton.Delivery.RELEASED)
        self.assertEqual(self.stored(), 0)

    def test_the_alternate_exchange_gets_the_message(self):
        rest, guarded = f'{self.name}.rest', f'{self.name}.guarded'
        self.publisher.exchange_declare(rest, 'fanout')
        self.publisher.queue_declare(rest, durable=True)
        self.publisher.queue_bind(rest, rest)
        self.publisher.exchange_declare(guarded, 'fanout', arguments={'alternate-exchange': rest})
        self.linger()
        self.publisher.queue_bind(self.name, guarded)
        self.publisher.basic_publish(guarded, '', 'caught', mandatory=True)
        self.assertEqual(bodies(self.cluster.consume(rest, 1)), ['caught'])

    def test_a_dead_letter_waits_for_the_worker(self):
        self.linger()
        source = f'{self.name}.source'
        self.publisher.queue_declare(source, durable=True,
                                     arguments={'x-dead-letter-exchange': self.name, 'x-message-ttl': 1})
        self.publisher.basic_publish('', source, 'letter')
        until(lambda: 'NO_ROUTE' in self.cluster.cli('--json mailbox show', source).stdout, 'the refusal')
        self.assertEqual(bodies(self.cluster.consume(self.name, 1)), ['letter'])

    def test_messages_that_become_due_wait_for_the_worker(self):
        self.linger()
        self.delay(1, 'first')
        self.delay(2500, 'second')
        until(lambda: self.stored() == 2, 'both messages')
        self.assertEqual(bodies(self.cluster.consume(self.name, 2)), ['first', 'second'])

    def test_only_a_queue_that_lingers_accepts_other_arguments(self):
        other = dict(auto_delete=True, arguments={'x-max-length': 5})
        channel, _ = self.worker(auto_delete=True)
        self.delay(HOUR_MS)
        self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '406', self.worker, **other)
        channel.connection.close()
        self.await_lingering()
        workers = [self.worker(**other) for _ in range(2)]
        until(lambda: 'declare-mismatch' in self.cluster.cli('--json events').stdout, 'the warning')
        self.assertEqual(workers[0][0].queue_delete(self.name).method.message_count, 1)

    def test_queues_that_nobody_can_return_to_end(self):
        for name, declaration in ('', dict(auto_delete=True)), (self.name, dict(exclusive=True)):
            channel, queue = self.worker(name, **declaration)
            self.delay(HOUR_MS)
            channel.connection.close()
            self.await_end(queue)

    def test_they_are_counted_and_block_nothing(self):
        def get(path):
            return json.loads(self.node.http(f'/api/{path}')[1])
        self.publisher.queue_declare(self.name, durable=True, arguments={'x-max-length-bytes': 1000})
        self.publisher.queue_bind(self.name, self.name)
        for _ in range(10):
            self.delay(HOUR_MS, bytes(500))
        self.publisher.basic_publish('', self.name, 'urgent')
        listed, = (queue for queue in get('queues') if queue['name'] == self.name)
        for shown in listed, get(f'queues/%2F/{self.name}'):
            self.assertEqual((shown['messages'], shown['messages_ready'], shown['messages_delayed']), (1, 1, 10))
        self.assertGreaterEqual(get('overview')['queue_totals']['messages_delayed'], 10)
        self.assertEqual(self.publisher.queue_declare(self.name, passive=True).method.message_count, 1)
        self.assertEqual(self.publisher.queue_delete(self.name).method.message_count, 11)

    def test_a_mailbox_that_drops_takes_messages_beside_scheduled_ones(self):
        self.do(f'mailbox create {self.name} --max-messages 2 --max-bytes 1000 --overflow drop-oldest',
                f'publish {self.name} {"x" * 400} --count 10 --delay 1h', f'publish {self.name} urgent')
        self.assertEqual(bodies(self.cluster.consume(self.name, 1)), ['urgent'])


class Partitions(harness.Case):
    shared = dict(count=3)

    def schedule(self, delay):
        """Creates an expiring mailbox with one scheduled message outside partition 0. Returns that partition."""
        self.do('mailbox create @ --partitions 3 --expires 2s', f'publish @ later --key a --delay {delay}')
        partitions = self.cluster.json('mailbox show', self.name)['partitions']
        number, = (number for number, partition in enumerate(partitions) if partition['scheduled'])
        self.assertNotEqual(number, 0)
        return number

    def outlast_expiry(self):
        self.do('mailbox create @.clock --partitions 3 --expires 3s')
        until(lambda: f'{self.name}.clock' not in names(self.cluster), 'the end of an empty mailbox')
        self.assertIn(self.name, names(self.cluster))

    def test_each_partition_keeps_the_mailbox(self):
        self.schedule('7s')
        self.outlast_expiry()
        self.assertEqual(bodies(self.cluster.consume(self.name, 1)), ['later'])

    def test_the_mailbox_waits_for_a_leader_and_ends_after_a_purge(self):
        number = self.schedule('1h')
        leader = self.cluster.leader(self.name, number)
        leader.signal(signal.SIGSTOP, 'shard')
        try:
            until(lambda: self.cluster.leader(self.name, number) is not leader, 'another leader')
        finally:
            leader.signal(signal.SIGCONT, 'shard')
        self.outlast_expiry()
        self.do('mailbox purge @')
        until(lambda: self.name not in names(self.cluster), 'the end')

    def test_a_busy_publisher_does_not_keep_the_mailbox(self):
        def has_ended():
            self.do('publish @ busy --count 3 --delay 1h', check=False)
            return self.name not in names(self.cluster)
        self.schedule('7s')
        self.outlast_expiry()
        until(has_ended, 'the end')

    def refusals(self):
        """Publishes to each partition, and returns the share of refusals."""
        keys = 'abcdef'
        return sum('no route' in self.do(f'publish @ x --key {key}', check=False).stderr for key in keys) / len(keys)

    def test_all_partitions_refuse_also_after_failovers_until_a_program_returns(self):
        def connect():
            channel = self.cluster['n1'].pika().channel()
            channel.confirm_delivery()
            return channel

        def consume():
            return channel.basic_consume(self.name, lambda *_: None)

        def linger():
            channel.basic_cancel(consume())
            until(lambda: self.refusals() == 1, 'the lingering')

        def expect_stored():
            for _ in range(12):
                channel.basic_publish('', self.name, 'stored', mandatory=True)

        create = 'mailbox create @ --partitions 3 --auto-delete'
        self.do(create, 'publish @ later --key a --delay 1h')
        channel = connect()
        linger()
        for node in self.cluster.nodes:
            node.restart()
            self.cluster.wait()
        self.assertEqual(self.refusals(), 1)
        channel = connect()
        for come_back in (lambda: channel.queue_declare(self.name, durable=True, auto_delete=True),
                          lambda: self.do(create)):
            come_back()
            expect_stored()
            linger()
        consume()
        expect_stored()


if __name__ == '__main__':
    harness.main()
