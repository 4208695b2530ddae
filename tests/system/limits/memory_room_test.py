# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""What fits into limits.memory runs, and a client without room keeps nothing from the others."""

import concurrent.futures
import contextlib
import socket

from pika import spec
from proton import uint

import harness
import lean10
from harness import until
from small_hosts import LARGE, LARGEST, LIMIT, MIB, Hosts, in_background


class Room(Hosts):
    def fill(self, queue, count):
        self.store('a', queue, 0, 0).drop()
        self.node.cli(f'publish vh.a.{queue} x --count {count}')

    def receiver(self, queue, credit):
        peer = self.enterContext(contextlib.closing(lean10.Peer(self.node)))
        peer.ask(lean10.ATTACH, lean10.HEADER, lean10.frame(lean10.OPEN, 'test', 'vhost:a'), lean10.begin(),
                 lean10.attach(f'/queues/{queue}', True), lean10.credit(credit))
        return peer

    def expect_batch(self, queue, count):
        worker = self.connect('a', spec.Basic.Qos(prefetch_count=count), spec.Basic.Consume(queue=queue))
        self.assertEqual([worker.reply().delivery_tag for _ in range(count)][-1], count)

    def use_up_the_room(self):
        """With open transactions. Returns their connections and their bytes."""
        connections, size = [], MIB
        with self.assertRaisesRegex(harness.Failed, 'has no room'):
            for _ in range(LIMIT // size):
                connection = self.connect('a', spec.Tx.Select())
                connection.publish('', 'nowhere', 16, bytes(size // 16))
                connection.call(spec.Basic.Qos())
                connections.append(connection)
        return connections, len(connections) * size

    def test_one_use_gets_most_of_the_free_memory_and_leaves_workers_enough(self):
        self.fill('q', 4000)
        free = LIMIT - self.node.memory()
        self.assertGreater(self.use_up_the_room()[1], 0.6 * free)
        self.assertLess(self.node.memory(), LIMIT)
        self.expect_batch('q', 4000)
        self.expect_service('a')

    def full_transactions(self):
        """Three hosts take all the room. Returns the connections, each with 8 messages for its queue q."""
        connections = []
        for vhost in 'abc' * 8:
            with contextlib.suppress(harness.Failed):
                connection = self.connect(vhost, spec.Queue.Declare(queue='q', durable=True), spec.Tx.Select())
                connection.publish('', 'q', 8, bytes(MIB // 2))
                connection.call(spec.Basic.Qos())
                connections.append(connection)
        self.assertIn(len(connections), range(12, 24))
        return connections

    def stored(self):
        return sum(self.node.json(f'mailbox show vh.{vhost}.q')['partitions'][0]['messages'] for vhost in 'abc')

    def test_transactions_that_commit_together_stay_within_the_overshoot(self):
        connections = self.full_transactions()
        peak = self.node.memory()
        with concurrent.futures.ThreadPoolExecutor(len(connections)) as pool:
            commits = [pool.submit(connection.call, spec.Tx.Commit()) for connection in connections]
            while concurrent.futures.wait(commits, 0.002).not_done:
                peak = max(peak, self.node.memory())
        self.assertEqual({commit.result().NAME for commit in commits}, {'Tx.CommitOk'})
        self.assertEqual(self.stored(), 8 * len(connections))
        self.assertLess(peak, LIMIT + 3 * LARGEST)

    def test_consumers_that_do_not_read_stop_no_large_message_that_fits(self):
        self.limit('192MiB')
        frozen = self.freeze_consumers(18)
        until(lambda: self.node.metric('mailroom_memory_counted_bytes', role='amqp') > 17 * LARGE, 'unread messages')
        self.expect_service('a')
        self.assertEqual([len(connection.reply().body) for connection in frozen], [LARGE] * 18)

    def test_each_worker_gets_a_job_although_the_prefetched_ones_do_not_fit(self):
        count, workers = 22, []
        self.store('a', 'q', 3 * count, LARGE)
        for _ in range(count):
            workers.append(worker := self.connect('a', spec.Basic.Qos(prefetch_count=3)))
            worker.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
            worker.call(spec.Basic.Consume(queue='q'))
            self.assertFalse(worker.reply().redelivered)
        self.expect_service('a', 200000)
        for worker in workers:
            self.assertFalse(worker.call(spec.Basic.Ack(1)).redelivered)
        self.assertNotIn('closed the AMQP connection', self.node.log())

    def test_idle_receivers_take_no_room_from_unacked_messages(self):
        accepted = lean10.described(lean10.ACCEPTED)
        self.fill('q', 34000)
        for _ in range(30):
            peer = self.receiver('q', 1000)
            for _ in range(1000):
                peer.message()
            peer.socket.sendall(lean10.frame(lean10.DISPOSITION, True, uint(0), uint(999), True, accepted))
        self.expect_batch('q', 4000)

    def expect_no_leases_without_room(self, count, consume):
        """consume: starts a consumer that never acks, and returns a function that reads one message."""
        def read_all():
            while len(received) < count:
                received.append(read())

        def ready():
            return observer.call(spec.Queue.Declare(queue='q', passive=True)).message_count

        self.fill('q', count)
        observer, received = self.connect('a'), []
        transactions, _ = self.use_up_the_room()
        read = consume()
        in_background(read_all)
        until(lambda: (left := ready()) and received and left + len(received) == count, 'no unsent leases')
        for connection in transactions:
            connection.drop()
        until(lambda: len(received) == count, 'the other messages')

    def test_a_consumer_without_room_takes_no_leases(self):
        self.expect_no_leases_without_room(60000, lambda: self.connect('a', spec.Basic.Consume(queue='q')).reply)

    def test_a_receiver_without_room_takes_no_leases(self):
        self.expect_no_leases_without_room(10000, lambda: self.receiver('q', 10000).message)


if __name__ == '__main__':
    harness.main()
