# SPDX-License-Identifier: Apache-2.0
"""For `compare`: how long consumers wait when a node or the network falls silent. All timeouts are the defaults."""

import concurrent.futures
import contextlib
import functools
import itertools
import re
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import harness
import network
import pika
import proton
import rabbitmq

LIBRARY, AMQP_091, AMQP_10 = CLIENTS = 'library', 'AMQP 0-9-1', 'AMQP 1.0'
POWER, FORGOTTEN = 'a node loses power', 'all connections between nodes are forgotten'
OUTAGES = {f'an outage of {seconds} s ends': seconds for seconds in (60, 120)}
CREDIT, NEW_JOBS, PATIENCE_S = 100, 20, 150
QUORUM: dict[str, object] = {'x-queue-type': 'quorum'}
HELD = {'job': QUORUM, 'credit': QUORUM, 'role': QUORUM | {'x-single-active-consumer': True}}
BROKEN = (pika.exceptions.AMQPError, proton.ProtonException, OSError)
Seconds = dict[str, dict[str, float]]  # by client and by column


class Consumer(threading.Thread):
    """Notes when each body first arrives. The library runs on the node's host, and so shares the host's fate."""

    def __init__(self, client: str, node: harness.Node, queue: str, acks: bool = True) -> None:
        super().__init__(daemon=True)
        self.node, self.queue, self.acks = node, queue, acks
        self.bodies = {LIBRARY: self.library, AMQP_091: self.amqp_091, AMQP_10: self.amqp_10}[client]
        self.arrivals: dict[bytes, float] = {}
        self.confirmed = False  # an AMQP client has the reply to its subscription
        self.start()

    def library(self) -> Iterator[bytes]:
        line = f'consume {self.queue} --credit {CREDIT} {"" if self.acks else "--no-ack"}'
        yield from self.node.background(line, prefix=self.node.host.prefix, text=False,
                                        stderr=subprocess.DEVNULL).stdout

    def amqp_091(self) -> Iterator[bytes]:
        channel = self.node.pika().channel()
        channel.basic_qos(prefetch_count=CREDIT)
        next(channel.consume(self.queue, inactivity_timeout=0))  # subscribes; no message is ready yet
        self.confirmed = True
        for method, _, body in channel.consume(self.queue):
            yield body
            if self.acks:
                channel.basic_ack(method.delivery_tag)

    def amqp_10(self) -> Iterator[bytes]:
        receiver = self.node.proton().create_receiver(f'/queues/{self.queue}', credit=CREDIT)
        self.confirmed = True
        while True:
            yield bytes(receiver.receive(timeout=None).body)
            if self.acks:
                receiver.accept()

    def run(self) -> None:
        with contextlib.suppress(*BROKEN):
            for body in self.bodies():
                self.arrivals.setdefault(body, time.monotonic())

    def time_of(self, count: int) -> float:
        harness.until(lambda: len(self.arrivals) >= count, f'{count} messages from {self.queue}', PATIENCE_S)
        return max(self.arrivals.values())


class Queues:
    """Declares queues that one node leads, and attaches their consumers."""

    def __init__(self, node: harness.Node) -> None:
        self.channel, self.numbers = node.pika(heartbeat=0).channel(), itertools.count()

    def declare(self, arguments: dict[str, object], auto_delete: bool = False) -> str:
        name = f'q{next(self.numbers)}'
        self.channel.queue_declare(name, durable=True, auto_delete=auto_delete,
                                   arguments=arguments | {'x-queue-leader-locator': 'client-local'})
        return name

    def attach(self, client: str, node: harness.Node, queue: str, acks: bool = True) -> Consumer:
        def count() -> int:
            return int(self.channel.queue_declare(queue, passive=True).method.consumer_count)

        before, consumer = count(), Consumer(client, node, queue, acks)
        harness.until(lambda: count() > before if client == LIBRARY else consumer.confirmed, f'a consumer of {queue}')
        return consumer


def mailboxes(node: harness.Node) -> set[str]:
    return {mailbox['name'] for mailbox in node.json('mailbox list')['mailboxes']}


def temporary_queues(queues: Queues, client: str, node: harness.Node, kept_open: list[object]) -> dict[str, str]:
    """The names of an auto-delete queue and of a reply queue, which a client of this node uses."""
    auto_delete, service = queues.declare({}, auto_delete=True), queues.declare({})
    queues.attach(client, node, auto_delete)
    before = mailboxes(node) | {service}
    if client == LIBRARY:
        node.background(f'request {service} x', prefix=node.host.prefix, stderr=subprocess.DEVNULL)
    elif client == AMQP_091:
        channel = node.pika().channel()
        channel.queue_declare('', exclusive=True)
        kept_open.append(channel)
    else:
        kept_open.append(node.proton().create_receiver(None, dynamic=True))
    reply, = harness.until(lambda: mailboxes(node) - before, 'the reply queue')
    return {'auto-delete': auto_delete, 'reply': reply}


def times_of_deletion(node: harness.Node, names: set[str]) -> dict[str, float]:
    times: dict[str, float] = {}

    def all_deleted() -> bool:
        for name in names - mailboxes(node):
            times.setdefault(name, time.monotonic())
        return len(times) == len(names)

    if names:
        harness.until(all_deleted, 'the end of the temporary queues', PATIENCE_S)
    return times


def power_loss(cluster: harness.Cluster, is_mailroom: bool = True) -> Seconds:
    """The lost node leads none of the queues with jobs, because a failover would free their consumers."""
    leader, other, lost = cluster.nodes
    clients = CLIENTS if is_mailroom else (AMQP_091, AMQP_10)
    queues, heirs = Queues(leader), {}
    for client, thing in itertools.product(clients, HELD):
        queue = queues.declare(HELD[thing])
        holder = queues.attach(client, lost, queue, acks=False)
        if thing == 'job':
            queues.channel.basic_publish('', queue, b'held')
            holder.time_of(1)
        heirs[client, thing] = queues.attach(client, other, queue)
    kept_open: list[object] = []
    temporary = {(client, kind): name for client in clients if is_mailroom
                 for kind, name in temporary_queues(queues, client, lost, kept_open).items()}
    began = time.monotonic()
    cluster.network.power_off(lost)
    for ((_, thing), heir), number in itertools.product(heirs.items(), range(NEW_JOBS)):
        if thing != 'job':
            queues.channel.basic_publish('', heir.queue, b'%d' % number)
    deleted = times_of_deletion(other, set(temporary.values()))
    seconds: Seconds = {client: {} for client in clients}
    for (client, thing), heir in heirs.items():
        seconds[client][thing] = heir.time_of(1 if thing == 'job' else NEW_JOBS) - began
    for (client, kind), name in temporary.items():
        seconds[client][kind] = deleted[name] - began
    return seconds


def bind_and_publish(client: str, node: harness.Node, queue: str) -> None:
    """A new binding needs the controllers; a publish alone might pass without them."""
    if client == LIBRARY:
        node.cli(f'exchange bind amq.direct {queue} --key {queue}')
        node.cli(f'publish {queue} job --exchange amq.direct')
        return
    with node.pika() as connection:
        channel = connection.channel()
        channel.queue_bind(queue, 'amq.direct', queue)
        if client == AMQP_091:
            channel.confirm_delivery()
            channel.basic_publish('amq.direct', queue, b'job')
            return
    with contextlib.closing(node.proton()) as connection:
        connection.create_sender(f'/exchanges/amq.direct/{queue}').send(proton.Message(b'job', inferred=True))


def service_after(fault: Callable[[harness.Cluster], object], clients: Sequence[str],
                  cluster: harness.Cluster) -> Seconds:
    """Each node has a consumer of each kind, from before the fault. The last of the three counts."""
    queues = Queues(cluster.nodes[0])
    consumers = {(client, node): queues.attach(client, node, queues.declare(QUORUM))
                 for client, node in itertools.product(clients, cluster.nodes)}
    fault(cluster)
    began = time.monotonic()
    for (client, node), consumer in consumers.items():
        threading.Thread(target=bind_and_publish, args=(client, node, consumer.queue), daemon=True).start()
    return {client: {'service': max(consumers[client, node].time_of(1) for node in cluster.nodes) - began}
            for client in clients}


def outage(seconds: float, cluster: harness.Cluster) -> None:
    for one, other in itertools.combinations(cluster.nodes, 2):
        cluster.network.cut(one, other)
    time.sleep(seconds)
    cluster.network.heal()


def three_hosts(cleanup: contextlib.ExitStack, program: str = harness.MAILROOMD) -> harness.Cluster:
    defaults = {'shards': None, 'limits': None, 'failure': None}
    hosts = cleanup.enter_context(network.Network())
    return cleanup.enter_context(harness.Cluster(3, defaults, network=hosts, program=program, start=False))


def start_mailroom(cleanup: contextlib.ExitStack, build: Path | None) -> harness.Cluster:
    cluster = three_hosts(cleanup, str(build / 'broker/mailroomd') if build else harness.MAILROOMD)
    cluster.start()
    cluster.cli('cluster balance pause')
    return cluster


def start_rabbitmq(cleanup: contextlib.ExitStack) -> harness.Cluster:
    """RabbitMQ runs in the place of each node's program."""
    cluster = three_hosts(cleanup)
    nodes = rabbitmq.Nodes(cluster)
    for node in cluster.nodes:
        nodes.add((node.address, node.amqp_port), 'loopback_users = none\n', node.host)
        node.process = nodes.processes[-1]
    return cluster


def measure(builds: dict[str, Path | None], beside_rabbitmq: bool, match: str, note: Callable[..., None],
            failures: list[str]) -> None:
    """The clusters mostly wait, so all of them run side by side, once the last one has started."""
    stories: dict[str, Callable[[harness.Cluster], Seconds]] = {
        POWER: power_loss,
        # A node that is cut off closes its AMQP clients, so their time would be that of their own reconnect.
        **{title: functools.partial(service_after, functools.partial(outage, seconds), [LIBRARY])
           for title, seconds in OUTAGES.items()},
        FORGOTTEN: functools.partial(service_after, lambda cluster: cluster.network.forget_connections(), CLIENTS)}
    with concurrent.futures.ThreadPoolExecutor(len(stories) * len(builds) + 1) as pool, \
            contextlib.ExitStack() as cleanup:
        runs = {(title, name): functools.partial(story, start_mailroom(cleanup, build))
                for title, story in stories.items() if re.search(match, title) for name, build in builds.items()}
        if beside_rabbitmq and re.search(match, POWER):
            runs[POWER, 'RabbitMQ'] = functools.partial(power_loss, start_rabbitmq(cleanup), is_mailroom=False)
        for (title, name), result in {key: pool.submit(run) for key, run in runs.items()}.items():
            try:
                for client, seconds in result.result().items():
                    slowest = max(seconds[column] for column in seconds if column in (*HELD, 'service'))
                    note('A silent node' if title == POWER else 'A silent network', f'{title}; {client}', name,
                         **seconds, score=1 / slowest)
            except (harness.Failed, *BROKEN) as error:
                failures.append(f'{title}: {name}: {error!r}')
