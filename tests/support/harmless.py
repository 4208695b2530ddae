# SPDX-License-Identifier: Apache-2.0
"""Runs one row of system/limits/harmless_clients_test.py, and gives the verdict that all rows share."""

import collections
import dataclasses
import threading
import time
from collections.abc import Callable

import harness
import puppets

# What a worker does with a message.
JOB = 'job'
SKIPPED = 'skipped'  # it never answers, and goes on
LONG = 'long'  # it works, and reads nothing, until the story ends


@dataclasses.dataclass
class Program:
    client: type  # of puppets.py, for the publisher and the workers
    story: Callable  # gets a Run, and publishes
    workers: int = 1
    prefetch: int = 0
    batch: int = 1  # a worker acks when it has so many messages
    head_start: int = 0  # the first batch of the first worker is so much shorter
    seconds: float = 0  # of work for each batch
    acks: bool = True
    size: int = 50
    mailbox: str = ''  # options of `mailbox create`
    ack_timeout: int = 600
    forfeits: int = 0  # messages whose only attempt the program itself lets expire
    memory: str = ''  # limits.memory of a node for this program alone


class Run:
    def __init__(self, name, program, cluster):
        self.name, self.program, self.cluster = name, program, cluster
        self.sent, self.errors, self.threads = [], [], []
        self.received = []  # for each worker, the labels of its messages
        self.story_over, self.over = threading.Event(), threading.Event()
        cluster.cli(f'mailbox create {name} --ack-timeout {program.ack_timeout}s {program.mailbox}')
        self.publisher = program.client(cluster.nodes[0], name)

    # ---- the workers

    def _work(self, client, received):
        program = self.program
        held = program.head_start if received is self.received[0] else 0
        while not self.over.is_set():
            if label := client.take():
                received.append(label)
                if label.startswith(SKIPPED):
                    client.skip()
                    continue
                if label.startswith(LONG):
                    self.story_over.wait()
                held += 1
            is_rest = held and not label and self.story_over.is_set()
            if held == program.batch or is_rest:
                time.sleep(program.seconds)
                held = 0
                if program.acks:
                    client.ack()
        client.close()

    def _work_and_report(self, *arguments):
        try:
            self._work(*arguments)
        except Exception as error:
            self.errors.append(error)

    def add_worker(self):
        nodes = self.cluster.nodes
        client = self.program.client(nodes[len(self.threads) % len(nodes)], self.name)
        client.consume(self.program.prefetch, self.program.acks)
        self.received.append([])
        thread = threading.Thread(target=self._work_and_report, args=(client, self.received[-1]), daemon=True)
        self.threads.append(thread)
        thread.start()

    # ---- for stories

    def labels(self, count, kind=JOB):
        """For new messages, which the workers must then get."""
        self.sent += [f'{kind}-{len(self.sent) + i}' for i in range(count)]
        return self.sent[-count:]

    def publish(self, count, kind=JOB):
        labels = self.labels(count, kind)
        self.publisher.publish(labels, self.program.size)
        return labels

    def flood(self, count):
        """Publishes small messages through the command line, which is fast."""
        labels = self.labels(count)
        self.cluster.cli('publish --lines', self.name,
                         input=b'\n'.join(puppets.body_of(label, self.program.size) for label in labels))
        return labels

    def _await(self, check, what):
        harness.until(lambda: self.errors or check(), what)
        assert not self.errors, f'closed: {self.errors!r}'

    def await_deliveries(self, but=0):
        """Each delivery renews the deadline, so that a busy machine does not count as starvation."""
        def missing():
            return len(set(self.sent).difference(*self.received))
        while (before := missing()) > but:
            self._await(lambda: missing() < before, f'one of the last {before} of {len(self.sent)} deliveries')

    def expect_shared(self, labels):
        """Every worker gets at least a quarter of an equal share."""
        self.await_deliveries()
        shares = [len(set(labels).intersection(own)) for own in self.received]
        assert 4 * min(shares) * len(shares) >= len(labels), f'starved: the shares are {shares}'

    def lull(self):
        """Nothing is published until the leases of the held messages have expired."""
        self.await_deliveries()
        time.sleep(self.program.ack_timeout + 1)

    def beside(self, name, program):
        """Runs another program on the same nodes, to its verdict."""
        Run(f'{self.name}-{name}', program, self.cluster).judge()

    # ---- the verdict

    def _counters(self):
        partitions = self.cluster.json('mailbox show', self.name)['partitions']
        return {name: sum(s[name] for p in partitions for s in p['subscriptions'])
                for name in ('published', 'acked', 'dropped', 'dead', 'expired')}

    def _all_settled(self):
        counters = self._counters()
        lost = counters['dropped'] + counters['dead'] + counters['expired']
        assert lost <= self.program.forfeits, f'dropped: {counters}'
        return counters['acked'] + lost == counters['published'] == len(self.sent)

    def judge(self):
        """No client is closed, starved or refused, and nothing is dropped."""
        began = time.monotonic()
        try:
            for _ in range(self.program.workers):
                self.add_worker()
            self.program.story(self)
            self.story_over.set()
            self.await_deliveries()
            self._await(self._all_settled, 'the acks')
            self.publisher.close()
        finally:
            self.story_over.set()
            self.over.set()
        self._await(lambda: not any(thread.is_alive() for thread in self.threads), 'the end of the workers')
        if time.monotonic() - began < self.program.ack_timeout:  # the library hides a closed connection
            runs = collections.Counter(label for own in self.received for label in own)
            assert max(runs.values()) == 1, f'closed: jobs ran again: {runs.most_common(3)}'
