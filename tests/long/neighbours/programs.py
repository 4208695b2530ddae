# SPDX-License-Identifier: Apache-2.0
"""Runs many copies of one of the tenant's programs (loads.py), each on a thread, through three states."""

import collections
import random
import re
import threading
import time

import frames10
import harness
import lean
import tenant
from pika import spec

RESTING = 2  # seconds without a step of any program; then the node holds back those that have not stalled
# A node that closes a connection in the middle of a publish may reset it before the client has read the reason.
REFUSAL = re.compile(r'memory|resource.limit|BrokenPipe|ConnectionReset|SSLEOF', re.I)


class Program:
    """The argument of a load. All its connections go to the first node."""

    def __init__(self, crowd, number):
        self.crowd, self.node, self.user = crowd, crowd.node, crowd.user
        self.name, self.rng = f'q{number}', random.Random(crowd.rng.random())
        self.endings, self.stalled, self.dropped = [], False, False

    def _connect(self, kind):
        with self.crowd.connecting:
            connection = kind((self.node.address, self.node.amqp_port), self.user, self.crowd.tls, tenant.VHOST,
                              tenant.PATIENCE)
            self.crowd.connections += 1
        self.endings.append(connection.drop)
        self.step()
        return connection

    def connect(self):
        return self._connect(lean.Connection)

    def connect10(self):
        return self._connect(frames10.Connection)

    def step(self):
        if self.dropped:
            raise harness.Failed('dropped')
        self.crowd.stepped_at = time.monotonic()

    def each(self, items):
        for item in items:
            yield item
            self.step()

    def body(self, size):
        return self.rng.randbytes(min(size, 1000)).ljust(size, b'.')

    def fill(self, queue, count, size, body=None):
        connection, window = self.connect(), max(1, min(1000, 1_000_000 // size))
        connection.call(spec.Confirm.Select())
        for at in self.each(range(0, count, window)):
            connection.publish('', queue, min(window, count - at), body or self.body(size), delivery_mode=2)
            connection.await_confirms()
        connection.drop()

    def stall(self):
        self.stalled = True
        self.crowd.draining.wait()
        self.step()

    def drop(self):
        self.dropped = True
        while self.endings:
            self.endings.pop()()


class Crowd:
    """The node may refuse a program for lack of memory, or make it wait. Any other error is a fault."""

    def __init__(self, node, user, load, count, rng):
        self.node, self.user, self.tls, self.load, self.rng = node, user, node.cluster.ssl_context(), load, rng
        self.connecting, self.draining = threading.Lock(), threading.Event()
        self.connections, self.stepped_at, self.errors = 0, 0, []
        self.programs = [Program(self, number) for number in range(count)]
        self.threads = [threading.Thread(target=self._run, args=[program], daemon=True) for program in self.programs]
        self.queues = ['shared'] if load.shared else [program.name for program in self.programs]
        self.owner = Program(self, 'owner')
        node.cluster.cleanup.callback(self._drop)

    def _run(self, program):
        try:
            self.load.run(program, 'shared' if self.load.shared else program.name)
        except Exception as error:
            if not program.dropped:
                self.errors.append(repr(error))
        program.stalled = True

    def _wait(self, done, rest):
        """False if no program has made a step for `rest` seconds."""
        self.stepped_at = time.monotonic()
        harness.until(lambda: done() or time.monotonic() > self.stepped_at + rest, 'the programs', tenant.PATIENCE)
        return done()

    def _limit(self, size):
        if self.load.max_bytes:
            self.node.cli(f'vhost update {tenant.VHOST} --max-bytes {size}')

    def _drop(self):
        for program in [*self.programs, self.owner]:
            program.drop()
        self.draining.set()

    def stalled(self):
        self.declarer = self.owner.connect()
        for queue in self.queues:
            if self.load.partitions > 1:
                self.node.cli(f'mailbox create vh.{tenant.VHOST}.{queue} --partitions {self.load.partitions}')
            else:
                self.declarer.call(spec.Queue.Declare(queue=queue, durable=True, arguments=self.load.arguments))
            if self.load.stored:
                self.owner.fill(queue, *self.load.stored)
        self._limit(self.load.max_bytes)
        for thread in self.threads:
            thread.start()
        self._wait(lambda: all(program.stalled for program in self.programs), RESTING)

    def drained(self):
        """Every fourth program vanishes with what it holds. The others finish their work and stay connected."""
        for program in self.programs[3::4]:
            program.drop()
        self._limit('100GiB')
        self.draining.set()
        if not self._wait(lambda: not any(thread.is_alive() for thread in self.threads), harness.PATIENCE):
            raise harness.Failed(f'{sum(thread.is_alive() for thread in self.threads)} programs cannot finish')

    def disconnected(self):
        for program in self.programs:
            program.drop()
        for queue in self.queues:
            self.declarer.call(spec.Queue.Delete(queue=queue))
        self.owner.drop()

    def faults(self):
        for error, count in collections.Counter(self.errors).most_common():
            if not REFUSAL.search(error):
                yield f'{count} programs got {error}'
