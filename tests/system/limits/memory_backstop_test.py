# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""Connections that are closed for memory: above the node's limit, and publishers that stall their host."""

from pika import spec

import harness
from harness import until
from held_publishers import blocked
from lean import frames
from small_hosts import LARGE, MIB, Hosts, in_background


class Closes(Hosts):
    def test_above_the_limit_the_largest_host_loses_its_largest_connections(self):
        self.limit('1GiB')
        small = self.store('a', 'q', 1, 10)
        self.node.cli('vhost create b')
        other = self.connect('b', spec.Tx.Select())
        other.publish('', 'nowhere', 14, bytes(MIB))
        for _ in range(15):
            connection = self.connect('a', spec.Tx.Select())
            connection.publish('', 'q', 12, bytes(MIB))
            connection.call(spec.Basic.Qos())
        self.limit('96MiB')
        until(lambda: "virtual host 'a' holds the most" in self.node.cli('events').stdout, 'the event')
        until(lambda: self.node.memory() < 120 * MIB, 'less memory')
        self.assertGreater(self.node.metric('mailroom_memory_backstops_total'), 0)
        self.assertIsInstance(other.call(spec.Tx.Commit()), spec.Tx.CommitOk)
        self.assertEqual(small.call(spec.Queue.Declare(queue='q', passive=True)).message_count, 1)

    def test_held_messages_above_the_limit_are_reported_and_stay(self):
        self.limit('2GiB')
        self.fill_host()
        publishers = [self.connect('a') for _ in range(12)]
        for connection in publishers:
            connection.publish('', 'q', 12, bytes(MIB))
            connection.call(spec.Basic.Qos())
        self.limit('96MiB')
        until(lambda: 'its largest process is amqp' in self.node.cli('events').stdout, 'the event')
        self.expect_service('b')
        self.node.cli('vhost update a --max-messages none')
        until(lambda: self.stored() == 144, 'all messages')
        for connection in publishers:
            connection.call(spec.Basic.Qos())

    def test_a_publisher_that_stalls_in_a_message(self):
        stalled = self.send_halves(25)
        until(lambda: blocked(self.node), 'a blocked connection')
        in_background(self.connect('a').socket.sendall, frames('q', bytes(LARGE)))
        until(lambda: 'has stopped arriving' in self.node.log(), 'the close', timeout=30 + harness.PATIENCE)
        for connection in stalled:
            connection.drop()
        until(self.stored, 'the complete message')


if __name__ == '__main__':
    harness.main()
