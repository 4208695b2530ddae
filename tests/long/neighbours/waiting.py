# SPDX-License-Identifier: Apache-2.0
"""Waiting is free: the same queues with and without a waiting consumer each, in alternating runs."""

import statistics
import time

import harness
import lean
import quiet
from pika import spec

QUEUES = 10_000
ROUNDS = 3
SECONDS = 12  # each node surveys all queues once in this time
RATE = 100  # messages a second; a fixed one, so that periodic work weighs the same in both runs
# The highest ratios. The last compares the first message after a rest with the same queue's second one.
GOALS = {'idle CPU, % of a core': 2, "CPU for another queue's message, us": 1.5, 'first delivery after a rest, ms': 1.5}
READERS = 2000
READER_GOALS = {'idle CPU, % of a core': 1.5, "CPU for another queue's message, us": 1.5, 'memory for each, KiB': 1.5}


def cpu_seconds(cluster):
    return sum(time.clock_gettime(~pid << 3 | 2) for node in cluster.nodes for pid in node.pids())  # each one's clock


def costs(cluster, step):
    time.sleep(6)  # consumers that come or go are not idle work
    began = cpu_seconds(cluster)
    time.sleep(SECONDS)
    rested, start = cpu_seconds(cluster), time.monotonic()
    for number in range(RATE * SECONDS):
        time.sleep(max(0, start + number / RATE - time.monotonic()))
        step()
    return 100 * (rested - began) / SECONDS, 1e6 * (cpu_seconds(cluster) - rested) / (RATE * SECONDS)


def delivery_ms(consumer, queue):
    time.sleep(0.02)  # both messages find the processes asleep
    began = time.monotonic()
    consumer.publish('', queue)
    consumer.reply()
    return 1000 * (time.monotonic() - began)


def faults(cluster, scale):
    def connections():
        return [quiet.connect(cluster.nodes[i % 3], None) for i in range(48)]

    names, step = [f'waiting{i}' for i in range(int(QUEUES * scale))], quiet.message(cluster.nodes[0], None)
    lean.together(connections(), (spec.Queue.Declare(queue=name, durable=True) for name in names))
    without, beside = [], []
    for _ in range(ROUNDS):
        alone, consumers = costs(cluster, step), connections()
        lean.together(consumers, (spec.Basic.Consume(queue=name, no_ack=True) for name in names))
        loaded = costs(cluster, step)
        first, second = zip(*([delivery_ms(*pair), delivery_ms(*pair)] for pair in zip(consumers, names)))
        without.append([*alone, statistics.median(second)])
        beside.append([*loaded, statistics.median(first)])
        for consumer in consumers:
            consumer.drop()
    yield from compare(GOALS, without, beside)


def compare(goals, without, beside):
    for i, (what, goal) in enumerate(goals.items()):
        low, high = (statistics.median(run[i] for run in runs) for runs in (without, beside))
        print(f'  {what}: {high:.1f} against {low:.1f}, ratio {high / low:.2f} (goal {goal})')
        if high > goal * low:
            yield f'{what}: ratio {high / low:.2f}'


def waiting_costs(kind, count):
    """On a new cluster, because freed memory would be used again."""
    with harness.Cluster(3) as cluster:
        step = quiet.message(cluster.nodes[0], None)
        connections = [quiet.connect(cluster.nodes[i % 3], None) for i in range(48)]
        connections[0].call(spec.Queue.Declare(queue='awaited', durable=True, arguments={'x-queue-type': kind}))
        before = sum(node.memory() for node in cluster.nodes)
        lean.together(connections, (spec.Basic.Consume(queue='awaited') for _ in range(count)))
        grown = sum(node.memory() for node in cluster.nodes) - before
        return [*costs(cluster, step), grown / count / 1024]


def reader_faults(scale):
    """The waiting readers of a stream against as many waiting consumers of a queue."""
    runs = [[waiting_costs(kind, int(READERS * scale)) for kind in ('classic', 'stream')] for _ in range(ROUNDS)]
    yield from compare(READER_GOALS, *zip(*runs))
