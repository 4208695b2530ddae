#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Prints the mean wait of unequal jobs under round-robin and least-loaded dispatch, on RabbitMQ and in an ideal queue.

Four workers of one thread sleep for each job: 0.1 s for nine in ten, and 3 s for the others. Every pool gets the same
random arrivals, at 54 % of its capacity. A wait runs from the publish to the start of the work. Pools run side by side,
in two groups of 80 s. Each broker has one node; RabbitMQ has classic queues, and is installed unless RABBITMQ_PREFIX
names it.
"""

import argparse
import contextlib
import heapq
import json
import random
import re
import signal
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import celery
import pika

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / 'support'))
import compare_report as report  # noqa: E402
import dispatch_tasks  # noqa: E402
import harness  # noqa: E402
import rabbitmq  # noqa: E402

WORKERS, JOBS_A_SECOND, SHORT_S, LONG_S = 4, 5.5, 0.1, 3
MODES = ['round-robin', 'least-loaded']
SEED = 323  # a typical one: the ideal wait of 400 jobs varies with the seed, from about 10 to 450 ms
STAGGER_S = 0.137  # between the pools, so that they do not all need the CPU at the same moment


class Job(NamedTuple):
    at: float
    seconds: float


class Consumer(NamedTuple):
    title: str
    group: int  # the processes of all Celery pools together would need gigabytes
    celery: bool = False
    acks_late: bool = True
    prefetch: int = 0


CONSUMERS = [Consumer('pika, prefetch 1', 0, prefetch=1), Consumer('pika, prefetch 4', 0, prefetch=4),
             Consumer('pika, automatic acks', 1, acks_late=False),
             Consumer('Celery, defaults', 0, celery=True, acks_late=False),
             Consumer('Celery, `acks_late`', 1, celery=True)]


def draw_jobs(count: int, seed: int) -> list[Job]:
    rng, at, jobs = random.Random(seed), 0.0, []
    lengths = [SHORT_S if i % 10 else LONG_S for i in range(count)]
    rng.shuffle(lengths)
    for seconds in lengths:
        at += rng.expovariate(JOBS_A_SECOND)
        jobs.append(Job(at, seconds))
    return jobs


def ideal_wait(jobs: list[Job]) -> float:
    """Returns the mean wait if the workers take the jobs from one queue, without prefetch or latency."""
    free_at, waits = [0.0] * WORKERS, []
    for job in jobs:
        start = max(job.at, free_at[0])
        waits.append(start - job.at)
        heapq.heapreplace(free_at, start + job.seconds)
    return statistics.mean(waits)


class Pool:
    """A queue with its workers and its publisher, which all end with `cleanup`."""

    def __init__(self, cluster: harness.Cluster, port: int, queue: str, consumer: Consumer,
                 cleanup: contextlib.ExitStack) -> None:
        self.cluster, self.queue, self.consumer, self.cleanup = cluster, queue, consumer, cleanup
        self.url = f'amqp://guest:guest@127.0.0.1:{port}'
        self.stopped = threading.Event()
        self.channel = cleanup.enter_context(self.connect()).channel()
        self.channel.queue_declare(queue, durable=True)
        self.publish = self.start_celery() if consumer.celery else self.start_pika()
        cleanup.callback(self.stopped.set)
        harness.until(lambda: self.channel.queue_declare(queue, passive=True).method.consumer_count == WORKERS,
                      f'the workers of {queue}')
        self.mean_wait([Job(0, SHORT_S)] * WORKERS)  # Celery connects and loads modules with its first task

    def connect(self) -> Any:
        return pika.BlockingConnection(pika.URLParameters(f'{self.url}/%2f?heartbeat=0'))

    def start_celery(self) -> Callable[..., object]:
        env = {'PYTHONPATH': str(HERE), 'PYTHONDONTWRITEBYTECODE': '1', 'PYTHONWARNINGS': 'ignore',
               'ACKS_LATE': '1' if self.consumer.acks_late else ''}
        for i in range(WORKERS):
            words = (f'-m celery -A dispatch_tasks -b {self.url} worker --concurrency 1 -Q {self.queue} '
                     f'-n {i}@{self.queue} --without-mingle --without-gossip')  # the pools are not to talk
            worker = self.cluster.spawn([sys.executable, *words.split()], env=env, stdout=subprocess.DEVNULL)
            self.cleanup.callback(harness.end, worker)
        app = self.cleanup.enter_context(celery.Celery(broker=self.url))
        connection = self.cleanup.enter_context(app.connection_for_write())
        return lambda *job: app.send_task('work', job, queue=self.queue, connection=connection)

    def start_pika(self) -> Callable[..., object]:
        for _ in range(WORKERS):
            thread = threading.Thread(target=self.pika_worker, daemon=True)
            thread.start()
            self.cleanup.callback(thread.join, harness.PATIENCE)
        persistent = pika.BasicProperties(delivery_mode=2)
        return lambda *job: self.channel.basic_publish('', self.queue, json.dumps(job), persistent)

    def pika_worker(self) -> None:
        with self.connect() as connection:
            channel = connection.channel()
            channel.basic_qos(prefetch_count=self.consumer.prefetch)
            for method, _, body in channel.consume(self.queue, not self.consumer.acks_late, inactivity_timeout=0.2):
                if self.stopped.is_set():
                    return
                if not method:
                    continue
                dispatch_tasks.work(*json.loads(body))
                if self.consumer.acks_late:
                    channel.basic_ack(method.delivery_tag)

    def mean_wait(self, jobs: list[Job], delay: float = 0) -> float:
        waits, began = self.cluster.folder / f'{self.queue}.waits', time.monotonic() + delay
        waits.write_text('')
        for job in jobs:
            if self.stopped.wait(began + job.at - time.monotonic()):
                raise InterruptedError
            self.publish(str(waits), time.monotonic(), job.seconds)
        harness.until(lambda: self.stopped.is_set() or waits.read_text().count('\n') == len(jobs),
                      f'the jobs of {self.queue}', harness.PATIENCE + sum(job.seconds for job in jobs))
        return statistics.mean(map(float, waits.read_text().split()))


def measure(cluster: harness.Cluster, ports: dict[str, int], consumers: list[Consumer], jobs: list[Job],
            partitions: int) -> dict[tuple[Consumer, str], float]:
    """Runs a pool for each consumer and each column of `ports`, all at once. Returns their mean waits."""
    with ThreadPoolExecutor(len(consumers) * len(ports)) as threads, contextlib.ExitStack() as cleanup:
        pools = {}
        for consumer in consumers:
            for column, port in ports.items():
                queue = re.sub(r'\W+', '-', f'{consumer.title} {column}').lower()
                if column in MODES:
                    cluster.cli(f'mailbox create {queue} --dispatch {column} --partitions {partitions}',
                                '--ack-timeout', '30m')
                pools[consumer, column] = Pool(cluster, port, queue, consumer, cleanup)
        runs = {key: threads.submit(pools[key].mean_wait, jobs, i * STAGGER_S) for i, key in enumerate(pools)}
        waits = {key: run.result() for key, run in runs.items()}
    return waits


def row(consumer: Consumer, waits: dict[tuple[Consumer, str], float], ideal: float) -> list[str]:
    rabbit, round_robin, least_loaded = (waits.get((consumer, column), 0) for column in ['RabbitMQ', *MODES])
    return [consumer.title, *(report.number(1000 * wait) for wait in (rabbit, round_robin, least_loaded)),
            f'{1000 * ideal:.0f}', *(f'{least_loaded / wait:.2f}' if wait else '' for wait in (round_robin, rabbit))]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument('--jobs', type=int, default=400, help='for each pool')
    parser.add_argument('--seed', type=int, default=SEED, help='of the arrivals and the order of the jobs')
    parser.add_argument('--partitions', type=int, default=1, help='of each mailbox')
    parser.add_argument('--match', default='', help='only the consumers with this pattern in their title')
    parser.add_argument('--without-rabbitmq', action='store_true', help='measure only mailroom')
    options = parser.parse_args()
    consumers = [consumer for consumer in CONSUMERS if re.search(options.match, consumer.title)]
    if not consumers:
        parser.error('--match fits none of: ' + '; '.join(consumer.title for consumer in CONSUMERS))
    if min(options.jobs, options.partitions) < 1:
        parser.error('expected at least one job and one partition')
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    jobs, waits = draw_jobs(options.jobs, options.seed), {}
    with harness.Cluster(1) as cluster:
        ports = dict.fromkeys(MODES, cluster.nodes[0].amqp_port)
        if not options.without_rabbitmq:
            ports['RabbitMQ'] = rabbitmq.start(cluster)
        for group in sorted({consumer.group for consumer in consumers}):
            together = [consumer for consumer in consumers if consumer.group == group]
            waits.update(measure(cluster, ports, together, jobs, options.partitions))
    print(f'Mean wait of {len(jobs)} jobs in ms, with pika {pika.__version__} and Celery {celery.__version__}.\n')
    heads = ['consumer', 'RabbitMQ', *MODES, 'ideal queue', 'least-loaded / round-robin', 'least-loaded / RabbitMQ']
    print(report.table(heads, (row(consumer, waits, ideal_wait(jobs)) for consumer in consumers)), end='')


if __name__ == '__main__':
    main()
