# SPDX-License-Identifier: Apache-2.0
"""The part "scale" of `compare`: what a message costs beside few and beside many of something else."""

import argparse
import concurrent.futures
import contextlib
import copy
import functools
import itertools
import os
import re
import resource
import secrets
import selectors
import statistics
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import brokers
import harness
import lean
from compare_report import OTHER_BUILD
from lean import together
from pika import spec

Steps = dict[str, Callable[[], object]]
AT_ONCE = 50  # connections that set something up together
# title, bytes, queues, and the messages of a run
FAN_OUTS = [('1 MB', 1_000_000, 1500, 1), ('100 kB', 100_000, 200, 20), ('16 KiB', 16 << 10, 100, 100),
            ('16 MiB', 16 << 20, 100, 1), ('100 B', 100, 10_000, 1)]
FLOOD = 'a confirm, while another connection floods'
STUCK = 'a confirm, while another connection floods a queue without a leader'
LOGINS = 'logins with passwords at once'
COLLECTED_S = 12  # the admin process collects the figures of many mailboxes only so often (API_COLLECT_MS_MAX)


class Amqp(lean.Connection):
    def __init__(self, broker: brokers.Broker, node: int = 0, user: harness.User | None = None) -> None:
        tls = broker.cluster.ssl_context() if isinstance(broker, brokers.Mailroom) else None
        super().__init__((brokers.HOST, broker.ports['amqp'][node]), user, tls)
        broker.place.cleanup.callback(self.drop)

    def own_queue(self) -> str:
        name = str(self.call(spec.Queue.Declare(exclusive=True)).queue)
        self.call(consume(name))
        return name

    def echo(self, exchange: str, key: str) -> Callable[[], object]:
        """A step: publish a message, and wait for its confirm or delivery."""
        def step() -> object:
            self.publish(exchange, key)
            return self.reply()
        return step


def consume(queue: str) -> Any:
    return spec.Basic.Consume(queue=queue, no_ack=True)


def durable(queue: str) -> Any:
    return spec.Queue.Declare(queue=queue, durable=True)


def declare_queues(broker: brokers.Broker, count: int) -> None:
    several = [Amqp(broker) for _ in range(AT_ONCE)]
    together(several, (durable(f'quiet{i}') for i in range(count)))
    for connection in several:
        connection.drop()


# Each of these adds to a population until it has the next size, and then yields the steps to measure beside it.

def native_clients(broker: brokers.Mailroom, sizes: list[int]) -> Iterator[Steps]:
    library, program = harness.BUILD / 'client/lib', broker.place.folder / 'idle'
    harness.run(['cc', f'-I{harness.ROOT}/client/include', Path(__file__).parent / 'load/idle.c', f'-L{library}',
                 f'-Wl,-rpath,{library}', '-lmailroom', '-o', program])
    one = Amqp(broker)
    one.call(durable('jobs'))
    one.call(spec.Confirm.Select())
    for begin, end in itertools.pairwise([0, *sizes]):
        programs = [broker.cluster.spawn([program, 'jobs', min(500, end - at)]) for at in range(begin, end, 500)]
        if not all(p.stdout.readline() for p in programs):
            raise harness.Failed('an idle client has failed')
        yield {'a confirmed message': one.echo('', 'jobs')}


def connections(broker: brokers.Broker, sizes: list[int]) -> Iterator[Steps]:
    one = Amqp(broker)
    together([one], (durable(f'quiet{i}') for i in range(AT_ONCE)))
    step = one.echo('', one.own_queue())
    for begin, end in itertools.pairwise([0, *sizes]):
        for i in range(begin, end):
            Amqp(broker).call(consume(f'quiet{i % AT_ONCE}'))
        yield {'a message': step}


def waiting_consumers(broker: brokers.Broker, sizes: list[int]) -> Iterator[Steps]:
    """All queues exist from the start."""
    one, several = Amqp(broker), [Amqp(broker) for _ in range(AT_ONCE)]
    together(several, (durable(f'quiet{i}') for i in range(sizes[-1])))
    step = one.echo('', one.own_queue())
    for begin, end in itertools.pairwise([0, *sizes]):
        together(several, (consume(f'quiet{i}') for i in range(begin, end)))
        yield {'an idle second': lambda: time.sleep(1), 'a message': step}


def channels(broker: brokers.Broker, sizes: list[int]) -> Iterator[Steps]:
    one = Amqp(broker)
    one.call(durable('quiet'))
    step = one.echo('', one.own_queue())
    for begin, end in itertools.pairwise([0, *sizes]):
        for channel in range(2 + begin, 2 + end):
            one.call(spec.Channel.Open(), channel)
            one.call(consume('quiet'), channel)
        yield {'a message': step}


def workers(broker: brokers.Broker, sizes: list[int], in_memory: bool = True) -> Iterator[Steps]:
    def job() -> None:
        one.publish('', 'jobs')
        worker = waiting.select(harness.PATIENCE)[0][0].data
        worker.send(spec.Basic.Ack(worker.reply().delivery_tag))

    one = Amqp(broker)
    if in_memory and isinstance(broker, brokers.Mailroom):
        broker.cluster.cli('mailbox create jobs --partitions 4 --durability none')
    else:
        one.call(durable('jobs'))
    with selectors.DefaultSelector() as waiting:
        for begin, end in itertools.pairwise([0, *sizes]):
            for worker in (Amqp(broker) for _ in range(begin, end)):
                worker.call(spec.Basic.Qos(prefetch_count=1))
                worker.call(spec.Basic.Consume(queue='jobs'))
                waiting.register(worker.socket, selectors.EVENT_READ, worker)
            yield {'a job' if in_memory else 'a transient job': job}


def users(broker: brokers.Mailroom, sizes: list[int]) -> Iterator[Steps]:
    one = Amqp(broker, user=broker.cluster.admin)
    step = one.echo('', one.own_queue())
    for begin, end in itertools.pairwise([0, *sizes]):
        for i in range(begin, end):
            other = Amqp(broker, user=broker.cluster.user(f'u{i}', '--publish amq.topic'))
            other.call(spec.Confirm.Select())
            other.echo('amq.topic', 'nobody')()
        yield {'a message': step}


def bindings(broker: brokers.Broker, sizes: list[int]) -> Iterator[Steps]:
    def bind(i: int, kind: Any = spec.Queue.Bind) -> Any:
        return kind(queue=f'quiet{i % AT_ONCE}', exchange='amq.topic' if i % 2 else 'amq.direct',
                    routing_key=f'orders.{uuid.UUID(int=i * 0x9e3779b97f4a7c15f39cc0605cedc835 % 2**128)}')

    one, several = Amqp(broker), [Amqp(broker) for _ in range(AT_ONCE)]
    together(several, (durable(f'quiet{i}') for i in range(AT_ONCE)))
    queue = one.own_queue()
    for exchange in 'amq.topic', 'amq.direct':
        one.call(spec.Queue.Bind(queue=queue, exchange=exchange, routing_key='orders.busy'))
    for begin, end in itertools.pairwise([0, *sizes]):
        together(several, map(bind, range(begin + 3 * (begin == 0), end)))
        yield {'a bind and an unbind': lambda: (one.call(bind(1)), one.call(bind(1, spec.Queue.Unbind))),
               'a topic publish': one.echo('amq.topic', 'orders.busy'),
               'a direct publish': one.echo('amq.direct', 'orders.busy')}


# what stands beside the work, how many at first and at last, and whether RabbitMQ is measured too
POPULATIONS: list[tuple[str, Callable[..., Iterator[Steps]], int, int, bool]] = [
    ('idle native clients', native_clients, 1000, 10_000, False),
    ('connections with consumers', connections, 1000, 10_000, True),
    ('waiting consumers, each on its own queue', waiting_consumers, 0, 10_000, True),
    ('channels', channels, 200, 2000, True),
    ('workers', workers, 100, 1000, True),
    ('workers of a durable classic queue', functools.partial(workers, in_memory=False), 100, 1000, True),
    ('users, with TLS', users, 100, 1000, False),
    ('bindings', bindings, 1000, 250_000, True),
]


class Scale:
    def __init__(self, options: argparse.Namespace, note: Callable[..., None], failures: list[str],
                 versions: dict[str, list[str]]) -> None:
        self.options, self.note, self.failures, self.versions = options, note, failures, versions
        self.names = [name for name in options.brokers if name in ('mailroom', 'RabbitMQ')]
        self.names += [OTHER_BUILD] if options.against else []

    def one_node(self, name: str, cleanup: contextlib.ExitStack, tls: bool = False) -> brokers.Broker:
        if name == OTHER_BUILD:
            return brokers.Mailroom(1, cleanup, tls=tls, build=self.options.against.resolve())
        return brokers.ALL[name](1, cleanup, tls=tls)

    def size(self, count: int) -> int:
        return max(4, round(count * float(self.options.population))) if count else 0

    def repeat(self, step: Callable[[], object], least_s: float = 0) -> list[float]:
        """For the length of a run; returns how long each step took."""
        times = [time.monotonic()]
        while times[-1] < times[0] + max(self.options.seconds, least_s):
            step()
            times.append(time.monotonic())
        return [end - begin for begin, end in itertools.pairwise(times)]

    def cost(self, broker: brokers.Broker, step: Callable[[], object], least_s: float) -> float:
        before, count = broker.cpu_seconds(), len(self.repeat(step, least_s))
        return (broker.cpu_seconds() - before) * 1e6 / count

    def beside(self, cleanup: contextlib.ExitStack, what: str, grow: Callable[..., Iterator[Steps]], few: int,
               many: int, both: bool) -> None:
        sizes = [self.size(few), self.size(many)]
        names = [name for name in self.names if both or name != 'RabbitMQ']
        if grow is not connections or len(names) * sizes[1] < 0.9 * resource.getrlimit(resource.RLIMIT_NOFILE)[0]:
            self.alternate(cleanup, what, grow, sizes, names)
            return
        for name in names:  # this process lacks the descriptors for both populations at once
            with contextlib.ExitStack() as alone:
                self.alternate(alone, what, grow, sizes, [name])

    def alternate(self, cleanup: contextlib.ExitStack, what: str, grow: Callable[..., Iterator[Steps]],
                  sizes: list[int], names: list[str]) -> None:
        running = {name: self.one_node(name, cleanup, tls=grow is users) for name in names}
        self.versions.update({name: [name, broker.version, broker.durability] for name, broker in running.items()})
        growing = {name: grow(broker, sizes) for name, broker in running.items()}
        costs: dict[tuple[str, str], list[float]] = {}
        for _ in sizes:
            steps = {name: next(population) for name, population in growing.items()}
            for turn, name in itertools.product(range(1 + self.options.rounds), running):
                for title, step in steps[name].items():
                    cost = self.cost(running[name], step, COLLECTED_S if grow is waiting_consumers else 0)
                    if turn:  # the first run has the remaining work of a start, and of the new population
                        costs.setdefault((title, name), []).append(cost)
        for (title, name), runs in costs.items():
            for first, last in zip(runs, runs[self.options.rounds:]):
                self.note('Scale', f'{title} beside {sizes[0]:,} and {sizes[1]:,} {what}', name, few=first, many=last,
                          growth=last / first, score=1 / last)

    def broadcast(self, title: str, name: str, broker: brokers.Broker, one: Amqp, bodies: list[bytes]) -> None:
        def publish() -> float:
            began = time.monotonic()
            for body in bodies:
                one.publish('amq.fanout', '', body=body, delivery_mode=2)
                one.await_confirms()
            return (time.monotonic() - began) / len(bodies)

        before, memory = broker.cpu_seconds(), []
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            publishing = pool.submit(publish)
            while concurrent.futures.wait([publishing], 0.02).not_done:
                memory.append(broker.megabytes('status', 'RssAnon'))
        seconds, cpu = publishing.result(), (broker.cpu_seconds() - before) / len(bodies)
        os.sync()  # the next broker must not wait for this one's writes
        self.note('Wide fan-out', title, name, ms=1000 * seconds, cpu=1000 * cpu,
                  memory=max([*memory, broker.megabytes('status', 'RssAnon')]), score=1 / seconds)

    def fan_out(self, cleanup: contextlib.ExitStack, what: str, size: int, count: int, messages: int) -> None:
        running = {name: self.one_node(name, cleanup) for name in self.names}
        several = {name: [Amqp(broker) for _ in range(AT_ONCE)] for name, broker in running.items()}
        queues = [f'q{i}' for i in range(self.size(count))]
        for name in running:
            together(several[name], map(durable, queues))
            together(several[name], (spec.Queue.Bind(queue=queue, exchange='amq.fanout') for queue in queues))
            several[name][0].call(spec.Confirm.Select())
        for _, (name, broker) in itertools.product(range(self.options.rounds), running.items()):
            self.broadcast(f'{what} to {len(queues):,} queues', name, broker, several[name][0],
                           [secrets.token_bytes(size) for _ in range(messages)])

    def lost_node(self, cleanup: contextlib.ExitStack) -> None:
        """The second figure includes the failover."""
        def start(node: int) -> None:
            clients = [Amqp(broker, node) for _ in range(self.size(3000))]
            names = [f'q{node}.{i}' for i in range(len(clients))]
            together(clients, (spec.Queue.Declare(queue=name, exclusive=True) for name in names))
            together(clients, (spec.Queue.Bind(queue=name, exchange='amq.topic', routing_key=name) for name in names))
            together(clients, map(consume, names))

        broker = brokers.Mailroom(3, cleanup)
        before = broker.cpu_seconds()
        start(0)
        first = broker.cpu_seconds() - before
        broker.pids.pop(0)
        before = broker.cpu_seconds()
        broker.cluster.nodes[0].kill()
        start(1)
        again = broker.cpu_seconds() - before
        self.note('Clients that lose their node', f'{self.size(3000):,} declare, bind and consume', 'mailroom',
                  first=first, again=again, growth=again / first)

    def beside_flood(self, title: str, name: str, one: Amqp, flood: Callable[[], object]) -> None:
        def publish() -> None:
            with contextlib.suppress(OSError):
                while True:
                    flood()

        one.call(spec.Confirm.Select())
        threading.Thread(target=publish, daemon=True).start()
        for _ in range(self.options.rounds):
            waits = self.repeat(one.echo('', 'healthy'))
            self.note('Neighbours', title, name, p50=1000 * statistics.median(waits), longest=1000 * max(waits),
                      score=1 / max(waits))

    def flood(self, cleanup: contextlib.ExitStack, name: str) -> None:
        broker = self.one_node(name, cleanup)
        one, noisy = Amqp(broker), Amqp(broker)
        noisy.call(spec.Queue.Declare(queue='flooded', durable=True, arguments={'x-max-length': 10000}))
        one.call(durable('healthy'))
        self.beside_flood(FLOOD, name, one, lambda: noisy.publish('', 'flooded', 1000))

    def stuck(self, cleanup: contextlib.ExitStack) -> None:
        broker = brokers.Mailroom(3, cleanup)
        broker.cluster.cli('mailbox create stuck --replicas 1')
        broker.cluster.cli('mailbox create healthy')
        lost = broker.cluster.leader('stuck')
        lost.kill()
        broker.cluster.cli('publish healthy', 'after the failover')
        node = (broker.cluster.nodes.index(lost) + 1) % 3
        one, noisy = Amqp(broker, node), Amqp(broker, node)
        self.beside_flood(STUCK, 'mailroom', one, lambda: noisy.publish('', 'stuck', 1000))

    def logins(self, cleanup: contextlib.ExitStack) -> None:
        """A refusal is a failure of the benchmark."""
        def log_in(user: harness.User) -> float:
            began = time.monotonic()
            Amqp(broker, user=user)
            return 1000 * (time.monotonic() - began)

        broker = brokers.Mailroom(1, cleanup, tls=True)
        with concurrent.futures.ThreadPoolExecutor(self.size(40)) as pool:
            for turn in range(self.options.rounds):
                people = [copy.copy(broker.cluster.admin) for _ in range(self.size(40))]
                for i, user in enumerate(people):
                    user.name, user.secret = f'u{turn}.{i}', secrets.token_hex(12)
                    broker.cluster.cli(f'user create {user.name} --observe --password', input=user.secret)
                waits = list(pool.map(log_in, people))
                self.note('Neighbours', f'{len(people)} {LOGINS}', 'mailroom', p50=statistics.median(waits),
                          longest=max(waits))

    def attempt(self, title: str, measure: Callable[..., None], *arguments: object) -> None:
        if not re.search(self.options.match, title):
            return
        try:
            with contextlib.ExitStack() as cleanup:
                measure(cleanup, *arguments)
        except (harness.Failed, OSError) as failure:
            self.failures.append(f'{title}: {failure}')

    def run(self) -> None:
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        for row in POPULATIONS:
            self.attempt(row[0], self.beside, *row)
        for wide in FAN_OUTS:
            self.attempt(f'fan-out of {wide[0]}', self.fan_out, *wide)
        if 'mailroom' in self.names:
            self.attempt('clients that lose their node', self.lost_node)
            self.attempt(LOGINS, self.logins)
            self.attempt(STUCK, self.stuck)
        for name in self.names:
            self.attempt(FLOOD, self.flood, name)
