# SPDX-License-Identifier: Apache-2.0
"""For `compare`: how long a publisher waits around an event, beside a bare loop that syncs the same disk."""

import concurrent.futures
import itertools
import os
import re
import signal
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

import brokers
from pika import spec
from scale import Amqp

WITH_CONTROLLER = 'kill -KILL of a leader that is also the controller'
FAULTS = ['no fault', 'kill -KILL', WITH_CONTROLLER, 'kill -STOP', 'kill -TERM', 'node drain', 'node upgrade']
BEFORE_S, AFTER_S = 0.2, 0.8


def publisher(broker: brokers.Broker, queue: str, node: int = 0) -> Amqp:
    connection = Amqp(broker, node)
    connection.call(spec.Queue.Declare(queue=queue, durable=True, arguments={'x-queue-type': 'quorum'}))
    connection.call(spec.Confirm.Select())
    return connection


def longest_waits(confirm: Callable[[], object], event: Callable[[], object], warm_up_s: float,
                  after_s: float = AFTER_S) -> dict[str, float]:
    """Of a confirm and of a sync, in ms. A wait that has begun by the end counts whole."""
    over, begin = threading.Event(), time.monotonic() + warm_up_s

    def repeat(step: Callable[[], object], pause_s: float) -> float:
        longest = 0.0
        while not over.wait(pause_s):
            began = time.monotonic()
            step()
            if began >= begin:
                longest = max(longest, time.monotonic() - began)
        return longest * 1000

    def sync() -> None:
        os.pwrite(file.fileno(), bytes(512), 0)
        os.fdatasync(file.fileno())

    with tempfile.TemporaryFile() as file, concurrent.futures.ThreadPoolExecutor() as pool:
        loops = {'ms': pool.submit(repeat, confirm, 0.002), 'disk': pool.submit(repeat, sync, 0.005)}
        try:
            time.sleep(warm_up_s + BEFORE_S)
            event()
            time.sleep(after_s)
        finally:
            over.set()
        return {name: loop.result() for name, loop in loops.items()}


def fault(broker: brokers.Mailroom, title: str, warm_up_s: float) -> dict[str, float]:
    """The fault hits the queue's leader; the publisher is on another node."""
    def event() -> None:
        if title.startswith('node'):
            other.cli(title, leader.name)
        elif title.startswith('kill'):
            leader.signal(signal.Signals['SIG' + title.split()[1][1:]])

    cluster = broker.cluster
    for attempt in itertools.count():
        queue = f'q{attempt}'
        publisher(broker, queue, attempt % 3).drop()
        leader = cluster.leader(queue)
        if (leader is cluster.controller()) == (title == WITH_CONTROLLER):
            break
        cluster.cli('mailbox delete', queue)
    other = next(node for node in cluster.nodes if node is not leader)
    if title == 'node drain':
        cluster.add()  # takes the replicas
    return longest_waits(publisher(broker, queue, cluster.nodes.index(other)).echo('', queue), event, warm_up_s)


def deletion(broker: brokers.Broker, seconds: float) -> dict[str, float]:
    """Of a queue of 600 MB. A broker may free the space later, so the seconds after the reply count too."""
    small, large, body = publisher(broker, 'small'), publisher(broker, 'large'), os.urandom(100_000)
    for _ in range(300):
        large.publish('', 'large', 20, body, delivery_mode=2)
        large.await_confirms()
    os.sync()
    waits = longest_waits(small.echo('', 'small'), lambda: large.call(spec.Queue.Delete(queue='large')),
                          seconds, seconds)
    small.call(spec.Queue.Delete(queue='small'))
    return waits


def written_per_byte(broker: brokers.Broker) -> float:
    """By a new node, through which 200 MB pass slowly enough to leave time for background work."""
    def written(pid: int) -> float:
        return int(re.findall(r'wchar: (\d+)', Path(f'/proc/{pid}/io').read_text())[0])

    sender, receiver, body, count = publisher(broker, 'q'), Amqp(broker), os.urandom(16384), 12_000
    receiver.call(spec.Basic.Consume(queue='q', no_ack=True))
    began = time.monotonic()
    for i in range(count):
        time.sleep(max(0, began + i / 300 - time.monotonic()))
        sender.publish('', 'q', 1, body, delivery_mode=2)
        sender.await_confirms()
        receiver.reply()
    return broker.total(written) / (count * len(body))
