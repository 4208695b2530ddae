# SPDX-License-Identifier: Apache-2.0
"""A turn of the amqp process visits only what has work, and a busy connection lets the others go first."""

import signal

import proton
import proton.reactor

import harness

IDLE, MESSAGES = 100, 30
VISITS_MAX = 15 * MESSAGES
QUEUES, BURST = 30, 1000


class Turns(harness.Case):
    shared = dict(count=1)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def count(self, name):
        """A counter of the amqp process, as it is now."""
        def read():
            return self.node.metric('mailroom_loop_turn_seconds_count', role='amqp')
        before = read()
        self.node.pika().close()
        harness.until(lambda: read() > before, 'new metrics')
        return self.node.metric(f'mailroom_amqp_{name}_total')

    def test_idle_channels_and_consumers_are_not_visited(self):
        connection = self.enterContext(self.node.pika())
        channel = connection.channel()
        channel.confirm_delivery()
        for queue in (self.name, 'quiet'):
            channel.queue_declare(queue)
        for _ in range(IDLE):
            connection.channel().basic_consume('quiet', print)
            channel.basic_consume('quiet', print)
        deliveries = channel.consume(self.name)
        before = self.count('visits')
        for _ in range(MESSAGES):
            channel.basic_publish('', self.name, 'x')
            channel.basic_ack(next(deliveries)[0].delivery_tag)
        self.assertIn(self.count('visits') - before, range(MESSAGES, VISITS_MAX))

    def test_gathered_acks_of_an_exclusive_queue_leave_without_further_traffic(self):
        channel = self.enterContext(self.node.pika()).channel()
        channel.queue_declare('replies', exclusive=True)
        deliveries = channel.consume('replies', auto_ack=True)
        for _ in range(MESSAGES):
            channel.basic_publish('', 'replies', 'x')
            next(deliveries)
        harness.until(lambda: not self.node.json('mailbox show replies')['partitions'][0]['messages'], 'the acks')

    def test_idle_links_are_not_visited(self):
        for mailbox in (self.name, 'calm'):
            self.cluster.cli('mailbox create', mailbox)
        connection = self.node.proton()
        self.addCleanup(connection.close)
        idle = [create('calm', name=f'{create.__name__}{n}') for n in range(IDLE)
                for create in (connection.create_sender, connection.create_receiver)]
        sender, receiver = connection.create_sender(self.name), connection.create_receiver(self.name)
        before = self.count('visits')
        for _ in range(MESSAGES):
            sender.send(proton.Message('x'))
            receiver.receive()
            receiver.accept()
        self.assertIn(self.count('visits') - before, range(MESSAGES, VISITS_MAX), len(idle))

    def test_consumers_take_turns_at_a_shared_prefetch_limit(self):
        connection = self.enterContext(self.node.pika())
        channel, got = connection.channel(), []
        channel.confirm_delivery()
        channel.basic_qos(prefetch_count=1, global_qos=True)
        for queue in ('left', 'right'):
            channel.queue_declare(queue)
            for _ in range(MESSAGES):
                channel.basic_publish('', queue, queue)
            channel.basic_consume(queue, lambda _, method, __, body: got.append(method))
        for n in range(2 * MESSAGES):
            harness.until(lambda: connection.process_data_events(0.005) or len(got) > n, 'a delivery')
            self.assertEqual(len(got), n + 1)
            channel.basic_ack(got[n].delivery_tag)

    def declare_fanout(self):
        with self.node.pika() as connection:
            channel = connection.channel()
            channel.exchange_declare(self.name, 'fanout')
            for n in range(QUEUES):
                channel.queue_declare(f'{self.name}{n}')
                channel.queue_bind(f'{self.name}{n}', self.name)

    def test_a_large_commit(self):
        self.declare_fanout()
        channel, bodies = self.enterContext(self.node.pika()).channel(), [str(n) for n in range(BURST)]
        channel.tx_select()
        for batch in (['first'], bodies):
            for body in batch:
                channel.basic_publish(self.name, '', body)
            channel.basic_qos()  # all have arrived
            before = self.count('yields')
            channel.tx_commit()
        self.assertGreater(self.count('yields'), before)
        self.assertEqual([m['body'] for m in self.cluster.consume(f'{self.name}0', BURST + 1)], ['first', *bodies])

    def burst(self, prepare):
        """Each message has many copies. All are sent while the process stands still; none may be lost."""
        self.declare_fanout()
        send = prepare()
        send(['first'])  # the process learns the routes
        self.cluster.consume(f'{self.name}0', 1)
        before, bodies = self.count('yields'), [str(n) for n in range(BURST)]
        self.node.signal(signal.SIGSTOP, 'amqp')
        try:
            send(bodies)
        finally:
            self.node.signal(signal.SIGCONT, 'amqp')
        self.assertEqual([m['body'] for m in self.cluster.consume(f'{self.name}0', BURST)], bodies)
        self.assertGreater(self.count('yields'), before)

    def test_burst_091(self):
        def prepare():
            channel = self.enterContext(self.node.pika()).channel()
            return lambda bodies: [channel.basic_publish(self.name, '', body) for body in bodies]
        self.burst(prepare)

    def test_burst_10(self):
        def prepare():
            connection = self.node.proton()
            self.addCleanup(connection.close)
            link = connection.create_sender(f'/exchanges/{self.name}', options=proton.reactor.AtMostOnce()).link

            def send(bodies):
                connection.wait(lambda: link.credit >= len(bodies))
                for body in bodies:
                    link.send(proton.Message(body))
                connection.wait(lambda: not link.queued and not link.transport.pending())
            return send
        self.burst(prepare)


if __name__ == '__main__':
    harness.main()
