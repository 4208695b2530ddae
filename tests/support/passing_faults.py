# SPDX-License-Identifier: Apache-2.0
"""Faults that pass and destroy no byte, and what must outlast them without an operator.

Each row of FAULTS strikes one node of three, and all three, while everything in STAKES is in play.
Add a fault as a row, and a further promise as a subclass of Stake.
"""

import contextlib
import itertools
import json
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Callable, NamedTuple

import harness
import small_disks
from faulty_storage import FAIL, STALL, Storage
from harness import until

SECONDS = 7  # longer than the watchdog, a failover, and the patience with a bad sector
CONFIG = {'failure': {'watchdog': '3s', 'heartbeat': '400ms', 'timeout': '2s'},
          'limits': {'segment': '1MiB', 'message': '128KiB'}}
NEEDS_OPERATOR = (2, 78)  # exit codes after which the systemd unit does not start a node again
EXITS = r'\S+ \S+ exit (1|69|74)'


# ---- faults: each is a context in which one node has the fault ----

@contextlib.contextmanager
def pause(node):
    node.signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.signal(signal.SIGCONT)


def storage(**modes):
    @contextlib.contextmanager
    def fault(node):
        node.storage.set(**modes)
        try:
            yield
            until(node.storage.hits, f'{node.name} to meet the fault')
        finally:
            node.storage.set()
    return fault


@contextlib.contextmanager
def flapping(node):
    def flap():
        for mode in itertools.cycle([dict(reads=FAIL, syncs=FAIL), {}]):
            node.storage.set(**mode)
            if over.wait(0.3):
                return
    over = threading.Event()
    with storage()(node), ThreadPoolExecutor(1) as pool:
        pool.submit(flap)
        try:
            yield
        finally:
            over.set()


def at_a_start(fault):
    @contextlib.contextmanager
    def with_start(node):
        with fault(node):
            node.kill('shard')
            node.kill('controller')
            yield
    return with_start


def use_host_names(node):
    node.config['listen']['cluster'] = f'localhost:{node.cluster_port}'
    node.config['cluster']['initial'] = {n.name: f'localhost:{n.cluster_port}' for n in node.cluster.nodes}


class Fault(NamedTuple):
    strike: Callable
    set_up: Callable = lambda node: None  # before the node's first start
    ends_processes: bool = False  # they may exit; none may crash, or be killed by its watchdog
    keeps_memory: bool = False  # messages with durability none outlast it


FAULTS = {
    'pause': Fault(pause),
    'freeze': Fault(small_disks.frozen, small_disks.mount_image, keeps_memory=True),
    'stalled_reads': Fault(storage(reads=STALL), keeps_memory=True),
    'failing_reads': Fault(storage(reads=FAIL), keeps_memory=True),
    'failing_reads_at_a_start': Fault(at_a_start(storage(reads=FAIL))),
    'failing_syncs': Fault(storage(syncs=FAIL), ends_processes=True),
    'flapping': Fault(flapping, ends_processes=True),
    'missing_files': Fault(storage(files=FAIL), ends_processes=True),
    'missing_files_at_a_start': Fault(at_a_start(storage(files=FAIL)), ends_processes=True),
    'missing_host_names': Fault(at_a_start(storage(lookups=FAIL)), use_host_names, ends_processes=True),
}


# ---- what is at stake ----

class Stake:
    keeps_connection = False  # then a fault that ends processes is not tried

    def __init__(self, case, fault):
        self.case, self.cluster, self.fault = case, case.cluster, fault

    def store(self):
        """The nodes restart after this step, and then have the messages only on their disks."""

    def before(self):
        """The fault follows at once."""

    def during(self):
        """Called again and again, on a thread of its own, until the fault has passed."""

    def after(self):
        """The fault has just passed."""

    def judge(self):
        raise NotImplementedError

    def channel(self):
        """Through a node that a fault on one node spares."""
        node = next(node for node in self.cluster.nodes if node is not self.cluster.leader('backlog'))
        channel = node.pika(heartbeat=0).channel()
        channel.confirm_delivery()
        return channel

    def publish(self, mailbox, numbers):
        self.cluster.cli('publish --lines', mailbox, input=''.join(f'{n:01000}\n' for n in numbers))

    def take(self, mailbox, count):
        result = self.cluster.cli(f'consume {mailbox} --format json --count {count} --wait 1s', check=False)
        return {int(json.loads(line)['body']) for line in result.stdout.splitlines()}

    def expect(self, mailbox, numbers):
        missing = set(numbers)

        def all_arrived():
            if missing:
                missing.difference_update(self.take(mailbox, len(missing)))
            return not missing
        until(all_arrived, f'the messages of {mailbox}')


class ColdBacklog(Stake):
    def store(self):
        self.missing = set(range(600))
        self.cluster.cli('mailbox create backlog --partitions 3')
        for first in range(0, 600, 100):
            self.publish('backlog', range(first, first + 100))

    def during(self):
        self.missing -= self.take('backlog', 10)

    def judge(self):
        self.expect('backlog', self.missing)


class Publisher(Stake):
    def store(self):
        self.numbers, self.confirmed = itertools.count(), []
        self.cluster.cli('mailbox create live --partitions 3')

    def publish_next(self):
        number = next(self.numbers)
        self.publish('live', [number])
        self.confirmed.append(number)

    def during(self):
        with contextlib.suppress(harness.Failed):
            self.publish_next()

    def judge(self):
        self.publish_next()
        self.expect('live', self.confirmed)


class TemporaryQueues(Stake):
    COUNT = 10

    def fill(self, node):
        channel = node.pika(heartbeat=0).channel()
        channel.confirm_delivery()
        queue = channel.queue_declare('', exclusive=True).method.queue
        for _ in range(self.COUNT):
            channel.basic_publish('', queue, b'event')
        return channel, queue

    def before(self):
        self.queues = [self.fill(node) for node in self.cluster.nodes]

    def judge(self):
        for channel, queue in self.queues if self.fault.keeps_memory else map(self.fill, self.cluster.nodes):
            self.case.assertEqual(channel.queue_declare(queue, passive=True).method.message_count, self.COUNT)


class Reclaiming(Stake):
    """Each old segment has one message that must be copied."""
    SEGMENTS = 8

    def store(self):
        self.case.do('mailbox create kept', 'mailbox create bulk')
        for number in range(self.SEGMENTS):
            self.publish('kept', [number])
            small_disks.publish(self.cluster, 'bulk', 1)

    def before(self):
        self.old = [sorted(node.data.glob('shard-0/*.seg'))[self.SEGMENTS // 2] for node in self.cluster.nodes]
        self.cluster.cli('mailbox purge bulk')

    def judge(self):
        until(lambda: not any(path.exists() for path in self.old), 'old segments to be freed')
        self.expect('kept', range(self.SEGMENTS))


class SingleAttempts(Stake):
    """A worker publishes the next job before it acks. The fault is longer than the ack timeout."""
    keeps_connection = True

    def store(self):
        self.cluster.cli('mailbox create jobs --max-deliveries 1 --ack-timeout 3s')
        for number in range(40):
            self.publish('jobs', [number])

    def before(self):
        self.worker = self.channel()
        self.take_job()

    def take_job(self):
        self.held, _, self.body = self.worker.basic_get('jobs')

    def finish_job(self):
        if self.held:
            self.worker.basic_publish('', 'jobs', self.body)
            self.worker.basic_ack(self.held.delivery_tag)

    def during(self):
        self.finish_job()
        self.take_job()

    def after(self):
        self.finish_job()

    def judge(self):
        self.expect('jobs', range(40))
        subscription, = self.cluster.json('mailbox show jobs')['partitions'][0]['subscriptions']
        self.case.assertEqual(subscription['dropped'], 0)


class ExpiringQueue(Stake):
    """Its client keeps getting and requeueing. The fault is longer than the queue's lifetime."""
    keeps_connection = True

    def before(self):
        self.poller = self.channel()
        self.poller.queue_declare('polled', durable=True, arguments={'x-expires': 4000})
        self.poller.basic_publish('', 'polled', b'job')

    def during(self):
        held, _, _ = self.poller.basic_get('polled')
        if held:
            self.poller.basic_nack(held.delivery_tag)

    def after(self):
        until(lambda: self.poller.basic_get('polled')[0], 'the job in the queue that is in use')

    def judge(self):
        until(lambda: 'polled' not in self.cluster.cli('mailbox list').stdout, 'the unused queue to expire')


STAKES = [ColdBacklog, Publisher, TemporaryQueues, Reclaiming, ExpiringQueue, SingleAttempts]


# ---- one test ----

@contextlib.contextmanager
def repeated(steps):
    def repeat(step):
        step()
        while not over.wait(0.3):
            step()
    over = threading.Event()
    with ThreadPoolExecutor(len(steps)) as pool:
        runs = [pool.submit(repeat, step) for step in steps]
        try:
            yield
        finally:
            over.set()
    for run in runs:
        run.result()


def restart_failed(cluster):
    for node in cluster.nodes:
        if not node.running():
            assert node.process.returncode not in NEEDS_OPERATOR, node.log()[-3000:]
            node.start(wait=False)


def is_whole(cluster):
    partitions = cluster.json('--timeout 5s cluster status')['partitions']
    ready = all(node.http('/readyz')[0] == 200 for node in cluster.nodes)
    return ready and not partitions['without_leader'] and not partitions['under_replicated']


def identities(cluster):
    return {path: path.read_bytes() for node in cluster.nodes for path in node.data.glob('*/identity')}


def outlast(case, fault, on_all):
    cluster = case.cluster = case.start(3, CONFIG, start=False)
    for node in cluster.nodes:
        node.storage = Storage(node)
        fault.set_up(node)
    cluster.start()
    stakes = [kind(case, fault) for kind in STAKES if not (kind.keeps_connection and fault.ends_processes)]
    for stake in stakes:
        stake.store()
    cluster.restart()
    known = identities(cluster)
    victims = cluster.nodes if on_all else [cluster.leader('backlog')]
    harness.allow(*(rf'{node.name} \S+ unreadable' for node in victims))
    if fault.ends_processes:
        harness.allow(EXITS)
    for stake in stakes:
        stake.before()

    with repeated([lambda: restart_failed(cluster)]):
        with contextlib.ExitStack() as clients, contextlib.ExitStack() as faults:
            for node in victims:
                faults.enter_context(fault.strike(node))
            clients.enter_context(repeated([stake.during for stake in stakes]))
            time.sleep(SECONDS)
        for stake in reversed(stakes):
            stake.after()
        until(lambda: is_whole(cluster), 'all nodes and replicas')

    for stake in stakes:
        stake.judge()
    case.assertEqual(identities(cluster), known)
    case.assertEqual(list(cluster.folder.glob('*/data/**/aside-*')), [])


ROWS = {f'{name}_on_{where}': (fault, where == 'all') for name, fault in FAULTS.items() for where in ('one', 'all')}
IN_EACH_RUN = {'failing_reads_on_all'}


def add_tests(case_class, names):
    for name in names:
        setattr(case_class, f'test_{name}', lambda case, row=ROWS[name]: outlast(case, *row))
