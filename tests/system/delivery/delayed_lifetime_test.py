# SPDX-License-Identifier: Apache-2.0
"""Delayed messages keep their queue alive, are counted, and block no other publish."""

import json
import signal

import pika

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

    def await_lingering(self):
        self.publisher.basic_publish('', self.name, 'dropped')
        until(lambda: not self.stored(), 'the drop of a ready message')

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

    def expect_kept_while_it_lingers(self, publish):
        channel, _ = self.worker(auto_delete=True)
        self.delay(HOUR_MS)
        channel.connection.close()
        self.await_lingering()
        publish()
        self.delay(2000)
        until(lambda: self.stored() == 2, 'the delayed message')
        self.assertEqual(bodies(self.cluster.consume(self.name, 2)), ['kept', 'later'])
        self.await_lingering()

    def test_a_native_publish_is_kept(self):
        self.expect_kept_while_it_lingers(lambda: self.do('publish @ kept'))

    def test_a_mandatory_publish_is_kept(self):
        self.expect_kept_while_it_lingers(lambda: self.publisher.basic_publish(self.name, '', 'kept', mandatory=True))

    def test_a_publish_that_an_alternate_would_have_caught_is_kept(self):
        def publish():
            guarded = f'{self.name}.guarded'
            self.publisher.exchange_declare(guarded, 'fanout', arguments={'alternate-exchange': 'amq.fanout'})
            self.publisher.queue_bind(self.name, guarded)
            self.publisher.basic_publish(guarded, '', 'kept')
        self.expect_kept_while_it_lingers(publish)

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
            self.assertEqual((shown['messages'], shown['messages_ready'], shown['messages_delayed']), (11, 1, 10))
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


if __name__ == '__main__':
    harness.main()
