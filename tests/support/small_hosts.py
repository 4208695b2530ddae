# SPDX-License-Identifier: Apache-2.0
"""Virtual hosts on a node with little memory."""

import contextlib
import os
import socket
import threading

from pika import spec

import harness
import lean
from harness import until
from lean import frames

MIB = 1 << 20
LIMIT, LARGEST = 96 * MIB, 4 * MIB
SMALL = {'shards': 1, 'processes': {'amqp': 1, 'gateway': 1}, 'limits': {'memory': '96MiB', 'message': '4MiB'}}
LARGE = LARGEST - 1000


def in_background(call, *arguments):
    def run():
        with contextlib.suppress(OSError):
            call(*arguments)
    threading.Thread(target=run, daemon=True).start()


class Hosts(harness.Case):
    def setUp(self):
        super().setUp()
        self.node = self.start(config=SMALL)['n1']

    def limit(self, memory):
        self.node.configure({'limits': {'memory': memory}})
        self.node.cli('node reload n1')

    def connect(self, vhost, *methods):
        connection = lean.Connection((self.node.address, self.node.amqp_port), vhost=vhost)
        self.addCleanup(connection.drop)
        for method in methods:
            connection.call(method)
        return connection

    def store(self, vhost, queue, count, size, **arguments):
        declare = spec.Queue.Declare(queue=queue, durable=True, arguments=arguments)
        connection = self.connect(vhost, declare, spec.Confirm.Select())
        for _ in range(count):
            connection.publish('', queue, body=os.urandom(size))
        connection.await_confirms()
        return connection

    def expect_service(self, vhost, size=LARGE):
        queue = os.urandom(8).hex()
        connection = self.store(vhost, queue, 2, size)
        connection.call(spec.Basic.Consume(queue=queue, no_ack=True))
        self.assertEqual([len(connection.reply().body) for _ in range(2)], [size, size])
        connection.drop()

    def explained(self, mailbox='vh.a.q'):
        return self.node.cli('explain', mailbox, check=False).stdout

    def expect_shortage(self, holding, connections=0):
        """Host a is short, and host b does not notice. Each of many connections may add 128 KiB to the overshoot."""
        until(lambda: f'MiB of {holding}' in self.explained(), holding)
        self.assertIn("virtual host 'a' have used up", self.explained())
        self.expect_service('b')
        self.assertLess(self.node.memory('amqp'), LIMIT * 0.9)
        most = LIMIT + 2 * LARGEST + connections * (128 << 10)
        until(lambda: self.node.memory() < most, 'a node within its limit and overshoot')
        self.assertNotIn('exceeds limits.memory', self.node.log())

    def fill_host(self):
        self.node.cli('vhost create a --max-messages 0')
        self.store('a', 'q', 0, 0).drop()

    def stored(self):
        return sum(p['messages'] for p in self.node.json('mailbox show vh.a.q')['partitions'])

    def freeze_consumers(self, count):
        self.store('a', 'q', 2 * count, LARGE)
        frozen = [self.connect('a') for _ in range(count)]
        for connection in frozen:
            connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
            connection.call(spec.Basic.Consume(queue='q'))
        return frozen

    def send_halves(self, count):
        """Each connection stops shortly before the end of a message."""
        self.store('a', 'q', 0, 0).drop()
        connections = [self.connect('a') for _ in range(count)]
        for connection in connections:
            in_background(connection.socket.sendall, frames('q', bytes(LARGE))[:-100])
        return connections
