# SPDX-License-Identifier: Apache-2.0
"""Lasting faults of a node that stays alive, and applications that work meanwhile.

The nodes run on hosts of network.py. Each fault lasts until the network's heal().
"""

import contextlib
import itertools
import os
import signal
import threading
import time

import pika

import harness

JOBS_PER_S = 20
SMALL, LARGE = 256, 65536  # bytes of a job; one application with large jobs fills a slow link


def _repeat(network, step):
    """`step` gets a function that sleeps until the healing at the latest."""
    def run():
        while not healed.is_set():
            step(healed.wait)

    def heal():
        lasted = thread.is_alive()
        healed.set()
        thread.join()
        assert lasted, 'the fault has ended early'
    healed = threading.Event()
    thread = threading.Thread(target=run, daemon=True)  # an interrupted test heals nothing, and must still end
    thread.start()
    network.faults.callback(heal)


def lose_packets(node, percent=20):
    node.cluster.network.lose(node, percent)


def starve(node, stopped_s=0.36, running_s=0.04):
    def send(number):
        """Unlike Node.signal(), this does not wait for the stop."""
        with contextlib.suppress(FileNotFoundError):  # the test has killed the node
            for pid in node.pids():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, number)

    def step(sleep):
        send(signal.SIGSTOP)
        sleep(stopped_s)
        send(signal.SIGCONT)
        sleep(running_s)
    _repeat(node.cluster.network, step)


def slow_link(node):
    node.cluster.network.rate(node, '10mbit')
    node.cluster.network.rate_to(node, '10mbit')


def flap(node, down_s=2, up_s=4):
    cable = node.cluster.network.separately()

    def step(sleep):
        cable.lose(node, 100)
        sleep(down_s)
        cable.heal()
        sleep(up_s)
    _repeat(node.cluster.network, step)


def declare_queues(nodes, name):
    """Quorum queues, one for each node to lead. Returns their names."""
    for node in nodes:
        with node.pika() as connection:
            connection.channel().queue_declare(f'{name}-{node}', durable=True, arguments={
                'x-queue-type': 'quorum', 'x-queue-leader-locator': 'client-local'})
    return [f'{name}-{node}' for node in nodes]


class Application:
    """Publishes jobs to its queues in turn and waits for each confirm. Each queue has a worker. Use it in `with`.

    `client` is a class of puppets.py. Its AMQP connections never connect again.
    """

    def __init__(self, client, node, queues, size=SMALL):
        self.finished, self.errors, self.over = set(), [], threading.Event()
        self.publishers = [client(node, queue) for queue in queues]
        self.workers = [client(node, queue) for queue in queues]
        for worker in self.workers:
            worker.consume(prefetch=4, acks=True)
            self._start(self._work, worker)
        self._start(self._publish, size)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.over.set()

    def _start(self, loop, argument):
        def run():
            try:
                loop(argument)
            except Exception as error:
                self.errors.append(error)
        threading.Thread(target=run, daemon=True).start()

    def _publish(self, size):
        for number, publisher in enumerate(itertools.cycle(self.publishers)):
            due = time.monotonic() + 1 / JOBS_PER_S
            with contextlib.suppress(pika.exceptions.NackError):  # that job is never finished
                publisher.publish([str(number)], size)
            if self.over.wait(due - time.monotonic()):
                return

    def _work(self, worker):
        while not self.over.is_set():
            if label := worker.take():
                worker.ack()
                self.finished.add(label)

    def count(self):
        """Of the finished jobs. Fails if a client has been closed or refused."""
        assert not self.errors, f'a client has failed: {self.errors!r}'
        return len(self.finished)

    def await_jobs(self):
        goal = self.count() + 2 * len(self.workers)
        harness.until(lambda: self.count() >= goal, 'further jobs', 2 * harness.PATIENCE)
