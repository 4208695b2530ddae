# SPDX-License-Identifier: Apache-2.0
"""What gateways and the amqp process tell the leaders about workers. tests/unit/dispatch tests the choice itself."""

import proton.reactor

import harness
from harness import until


class DispatchModes(harness.Case):
    shared = {}

    def create(self, options):
        self.cluster.cli(f'mailbox create {self.name} --ack-timeout 1h {options}')
        self.node = self.cluster['n1']
        self.connection = self.node.pika()
        self.addCleanup(self.connection.close)
        self.order = []

    def worker(self, name, **options):
        """Returns the channel of a worker that settles nothing by itself."""
        channel = self.connection.channel()
        channel.basic_qos(prefetch_count=100)
        channel.basic_consume(self.name, lambda *_: self.order.append(name), **options)
        return channel

    def states(self):
        return [s for p in self.cluster.json('mailbox show', self.name)['partitions'] for s in p['subscriptions']]

    def publish(self, count):
        """Publishes each job when the previous one has been delivered. Returns the receivers' names."""
        first = len(self.order)
        for number in range(first, first + count):
            self.cluster.cli(f'publish {self.name} job --key k{number}')
            until(lambda n=number: self.connection.process_data_events(0.01) or len(self.order) > n, 'the delivery')
        return ''.join(self.order[first:])

    def test_a_missed_turn_is_gone(self):
        self.create('')
        busy = self.connection.channel()
        busy.basic_qos(prefetch_count=4)
        busy.basic_consume(self.name, lambda *_: self.order.append('a'))
        self.worker('b')
        self.worker('c')
        self.assertEqual(self.publish(24).count('a'), 4)
        busy.basic_ack(0, multiple=True)
        until(lambda: self.publish(1) == 'a', 'the turn of the worker that was busy')
        self.assertEqual(self.publish(9), 'bca' * 3)

    def test_automatic_acks_attract_no_jobs(self):
        self.create('--dispatch least-loaded')
        self.worker('a', auto_ack=True)
        self.worker('b')
        until(lambda: self.publish(1) == 'b', 'a job for the second worker')
        self.assertEqual(self.publish(8), 'ab' * 4)

    def test_a_settled_link_attracts_no_jobs(self):
        self.create('--dispatch least-loaded')
        self.worker('a')
        self.publish(1)
        other = self.node.proton()
        self.addCleanup(other.close)
        receiver = other.create_receiver(f'/queues/{self.name}', credit=100, options=proton.reactor.AtMostOnce())
        other.create_sender(f'/queues/{self.name}')  # a round trip, which sends the credit
        for _ in range(20):
            self.cluster.cli(f'publish {self.name} job')
        receiver.receive()
        until(lambda: self.connection.process_data_events(0.01) or len(self.order) > 10, 'half of the jobs')

    def test_a_leader_knows_the_load_from_other_partitions(self):
        self.create('--dispatch least-loaded --partitions 12 --route key')
        idle, busy = self.worker('a'), self.worker('b')
        while not all(s['published'] for s in self.states()):  # a consumer's first job of a partition may come later
            self.publish(6)
        self.ack_all([idle, busy], left=0)
        until(lambda: self.publish(1) == 'b', 'a job for the second worker')
        names = 'b'
        for _ in range(40):
            self.ack_all([idle], left=names.count('b'))
            names += self.publish(1)
        self.assertLessEqual(names.count('b'), 8, 'a silent worker is only tried now and then')

    def ack_all(self, channels, left):
        for channel in channels:
            channel.basic_ack(0, multiple=True)
        until(lambda: sum(s['published'] - s['acked'] for s in self.states()) == left, 'the acks')


if __name__ == '__main__':
    harness.main()
