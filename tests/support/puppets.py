# SPDX-License-Identifier: Apache-2.0
"""Clients in C, AMQP 0-9-1 and AMQP 1.0 with the same calls. Each raises an exception if it is closed or refused.

    publish(labels, size)      one message for each label; waits for the confirmations
    consume(prefetch, acks)    the prefetch 0 is the client's default; without `acks`, the node settles as it sends
    take()                     the label of the next message, or None after a short wait
    skip()                     the last message is never answered
    ack()                      all others that are taken
    close()

The AMQP clients read from their sockets only during a call.
"""

import collections
import subprocess
from pathlib import Path

import proton
import proton.reactor

import earlier
import harness

WAIT_S = 0.5
LABEL_BYTES = 16


def body_of(label, size):
    return label.encode().ljust(size, b'\0')


def label_of(body):
    return bytes(body[:LABEL_BYTES]).rstrip(b'\0').decode()


class C:
    @classmethod
    def build(cls, folder):
        cls.program, cls.library = folder / 'puppet', earlier.with_new_library()
        harness.run(['cc', '-I', harness.ROOT / 'client/include', '-o', cls.program, *cls.library['LD_PRELOAD'].split(),
                     Path(__file__).with_name('puppet.c'), '-L', earlier.NEW_LIBRARY, '-lmailroom'])

    def __init__(self, node, queue, prefix=()):
        self.process = node.spawn([*prefix, self.program, queue], env=self.library, stdin=subprocess.PIPE)

    def _call(self, command):
        print(command, file=self.process.stdin, flush=True)
        reply = self.process.stdout.readline()
        assert reply and not reply.startswith('error'), f'{command}: {reply}'
        return reply.strip()

    def publish(self, labels, size):
        for label in labels:
            self._call(f'publish {size} {label}')

    def consume(self, prefetch, acks):
        assert acks, 'the library settles nothing by itself'
        self._call(f'consume {prefetch}')

    def take(self):
        return self._call(f'take {WAIT_S * 1000:.0f}') or None

    def skip(self):
        self._call('skip')

    def ack(self):
        self._call('ack')

    def close(self):
        self._call('close')


class Amqp091:
    def __init__(self, node, queue):
        self.connection = node.pika(heartbeat=600, blocked_connection_timeout=harness.PATIENCE)
        self.channel, self.queue = self.connection.channel(), queue
        self.arrived, self.held = collections.deque(), []
        self.channel.confirm_delivery()

    def publish(self, labels, size):
        for label in labels:
            self.channel.basic_publish('', self.queue, body_of(label, size), mandatory=True)

    def consume(self, prefetch, acks):
        def on_message(_channel, method, _properties, body):
            self.arrived.append((method.delivery_tag, label_of(body)))
        self.channel.basic_qos(prefetch_count=prefetch)
        self.channel.basic_consume(self.queue, on_message, auto_ack=not acks)

    def take(self):
        if not self.arrived:
            self.connection.process_data_events(WAIT_S)
        assert self.channel.is_open and self.channel.consumer_tags, 'the node has ended the consumer'
        if not self.arrived:
            return None
        tag, label = self.arrived.popleft()
        self.held.append(tag)
        return label

    def skip(self):
        self.held.pop()

    def ack(self):
        for tag in self.held:
            self.channel.basic_ack(tag)
        self.held.clear()

    def close(self):
        self.channel.basic_qos()  # fails if the node has closed anything
        self.connection.close()


class Amqp10:
    DEFAULT_CREDIT = 10000

    def __init__(self, node, queue):
        self.connection, self.address = node.proton(), f'/queues/{queue}'
        self.sender, self.receiver, self.held = None, None, []

    def publish(self, labels, size):
        self.sender = self.sender or self.connection.create_sender(self.address, name='out')
        sent = [self.sender.link.send(proton.Message(body_of(label, size), inferred=True)) for label in labels]
        for delivery in sent:
            self.connection.wait(lambda: delivery.settled)
            assert delivery.remote_state == delivery.ACCEPTED, delivery.remote.condition
            delivery.settle()

    def consume(self, prefetch, acks):
        self.receiver = self.connection.create_receiver(
            self.address, credit=prefetch or self.DEFAULT_CREDIT, handler=proton.Handler(),
            options=None if acks else proton.reactor.AtMostOnce())

    def take(self):
        link, message = self.receiver.link, proton.Message()
        try:
            self.connection.wait(lambda: link.queued and not link.current.partial, WAIT_S)
        except proton.Timeout:
            return None
        self.held.append(link.current)
        message.decode(link.recv(self.held[-1].pending))
        link.advance()
        return label_of(message.body)

    def skip(self):
        self.held.pop()

    def refill(self, count):
        self.receiver.link.flow(count)

    def ack(self):
        for delivery in self.held:
            delivery.update(delivery.ACCEPTED)
            delivery.settle()
        self.refill(len(self.held))
        self.held.clear()
        self.connection.wait(lambda: self.connection.conn.transport.pending() <= 0)

    def close(self):
        self.connection.create_sender(self.address, name='last')  # fails if the node has closed anything
        self.connection.close()


class Amqp10Once(Amqp10):
    """Grants its credit once, and then stays connected."""

    def refill(self, count):
        pass
