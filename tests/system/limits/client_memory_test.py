# SPDX-License-Identifier: Apache-2.0
"""The clients of a virtual host stay within its share of the memory, and leave the other hosts alone."""

import signal

from pika import spec

import harness
from harness import until
from held_publishers import blocked
from small_hosts import LARGE, LIMIT, MIB, Hosts, in_background


class Publishers(Hosts):
    def test_a_full_host_with_large_messages_waits_alone_and_loses_none(self):
        self.fill_host()
        for connection in [self.connect('a') for _ in range(25)]:
            in_background(connection.publish, '', 'q', 1, bytes(LARGE))
        until(lambda: len(blocked(self.node)) == 25, 'blocked connections')
        self.expect_shortage('held messages')
        self.store('b', 'q', 0, 0)
        self.assertNotIn("'a'", self.explained('vh.b.q'))
        self.node.cli('vhost update a --max-messages none')
        until(lambda: self.stored() == 25, 'all messages')
        until(lambda: 'used up' not in self.explained(), 'the end of the shortage')

    def test_each_message_of_a_client_that_has_gone_is_stored_or_counted(self):
        self.fill_host()
        for _ in range(900):
            connection = self.connect('a')
            connection.publish('', 'q', 2, bytes(50000))
            connection.drop()
        until(lambda: not self.node.metric('mailroom_amqp_connections'), 'the end of the connections')
        dropped = self.node.metric('mailroom_amqp_dropped_total')
        self.assertGreater(dropped, 0)
        until(lambda: 'message-dropped' in self.node.cli('events --json').stdout, 'the event')
        self.node.cli('vhost update a --max-messages none')
        until(lambda: self.stored() == 1800 - dropped, 'the other messages')

    def test_open_transactions(self):
        self.store('a', 'q', 0, 0).drop()
        accepted = []
        with self.assertRaisesRegex(harness.Failed, "406.*vhost 'a' has no room.*commit more often"):
            for _ in range(LIMIT // (3 * MIB)):
                connection = self.connect('a', spec.Tx.Select())
                connection.publish('', 'q', 30, bytes(100000))
                connection.call(spec.Basic.Qos())
                accepted.append(connection)
        self.expect_shortage('open transactions')
        other = self.connect('b', spec.Tx.Select())
        other.publish('', 'nowhere', body=bytes(LARGE))
        for connection in [other, *accepted]:
            self.assertIsInstance(connection.call(spec.Tx.Commit()), spec.Tx.CommitOk)
        self.assertEqual(self.stored(), 30 * len(accepted))

    def test_half_sent_messages_stop_no_smaller_message(self):
        self.send_halves(25)
        until(lambda: blocked(self.node), 'a blocked connection')
        self.expect_service('a', 200000)
        self.assertNotIn('has stopped arriving', self.node.log())
        self.expect_shortage('arriving messages')


class Consumers(Hosts):
    def test_readers_at_different_offsets_of_large_messages(self):
        self.store('a', 's', 100, MIB, **{'x-queue-type': 'stream'})
        readers = [self.connect('a', spec.Basic.Qos(prefetch_count=1)) for _ in range(98)]
        for offset, reader in enumerate(readers):
            reader.call(spec.Basic.Consume(queue='s', arguments={'x-stream-offset': offset}))
            reader.reply()
        self.assertLess(self.node.memory('amqp'), LIMIT / 2)
        for reader in readers:
            self.assertEqual(reader.call(spec.Basic.Ack(1)).delivery_tag, 2)

    def test_clients_that_do_not_read_large_messages(self):
        frozen = self.freeze_consumers(25)
        self.expect_shortage('unsent deliveries')
        self.expect_service('a', 60000)  # messages in transit may have taken the node to its limit
        getter = self.store('a', 'polled', 1, 1000)
        self.assertIsInstance(getter.call(spec.Basic.Get(queue='polled')), spec.Basic.GetOk)
        self.assertEqual(self.connect('a').call(spec.Queue.Declare(queue='q', passive=True)).consumer_count, 25)
        for connection in frozen:
            connection.drop()
        self.expect_service('a')

    def test_a_worker_gets_its_batch_beside_waiting_publishers(self):
        publisher = self.store('a', 'q', 0, 0)
        publisher.publish('', 'q', 4000)
        publisher.await_confirms()
        self.node.cli('vhost update a --max-messages 0')
        for connection in [self.connect('a') for _ in range(250)]:
            in_background(connection.publish, '', 'q', 6, bytes(200000))
        until(lambda: 'used up' in self.explained(), 'the shortage')
        worker = self.connect('a', spec.Basic.Qos(prefetch_count=4000))
        for number in range(2, 300):
            worker.call(spec.Channel.Open(), number)
        worker.call(spec.Basic.Consume(queue='q'))
        self.assertEqual([worker.reply().delivery_tag for _ in range(4000)][-1], 4000)

    def test_leaked_consumers_of_many_partitions(self):
        self.node.cli('mailbox create vh.a.q --partitions 256')
        connection = self.connect('a')
        with self.assertRaisesRegex(harness.Failed, "vhost 'a' has no room.*1 KiB for each partition"):
            for _ in range(LIMIT // (256 << 10)):
                connection.call(spec.Basic.Consume(queue='q'))

    def test_leaked_channels(self):
        self.store('a', 'q', 0, 0).drop()
        connections = []
        with self.assertRaisesRegex(harness.Failed, "506.*vhost 'a' has no room.*another channel"):
            for _ in range(120):
                connections.append(self.connect('a'))
                for number in range(2, 1000):
                    connections[-1].call(spec.Channel.Open(), number)
        self.expect_shortage('connections, channels', len(connections))


class NativeClients(Hosts):
    def test_frozen_consumers_get_no_large_messages(self):
        self.store('a', 'q', 0, 0)
        workers = [self.node.background('consume vh.a.q --credit 3') for _ in range(25)]
        until(lambda: self.node.metric('mailroom_consumers') == 25, 'the consumers')
        for worker in workers:
            worker.send_signal(signal.SIGSTOP)
        self.store('a', 'q', 75, LARGE)
        self.expect_service('b')
        self.assertLess(self.node.memory('gateway'), LIMIT * 0.7)

    def test_publishers_of_a_full_host_repeat_large_batches_slowly(self):
        self.fill_host()
        body = self.node.data.parent / 'body'
        body.write_bytes(bytes(LARGE))
        self.assertNotEqual(self.node.cli('--timeout 3s publish vh.a.q --file', body, check=False).returncode, 0)
        self.assertLess(self.node.metric('mailroom_refused_messages_total'), 20)


if __name__ == '__main__':
    harness.main()
