# SPDX-License-Identifier: Apache-2.0
"""The servers on which the rows run, with their clocks."""

import argparse
import base64
import contextlib
import functools
import http.client
import itertools
import json
import resource
import time
from collections.abc import Callable, Iterator
from typing import Any

import brokers
import harness
import lean
import rabbitmq
from pika import spec

from features.rows import Cost, Place

PATIENCE_S = 300
DIGITS = 12  # a body begins with its number
TEXT = (b'0' * DIGITS + b' {"customer": "c977", "items": [' + b'{"sku": "A-31", "count": 2}, ' * 4).ljust(256, b'x')
NON_ASCII = b'0' * DIGITS + ('Grüße, 世界, мир 🙂 ' * 8).encode()
BINARY = b'0' * DIGITS + bytes(range(256))[DIGITS:]
ANY_BODY = b'0' * DIGITS  # for a consumer of features_load.c


def require(holds: object, otherwise: str) -> None:
    if not holds:
        raise harness.Failed(otherwise)


def children_seconds() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


class Server:
    """A broker with AMQP and the management API."""

    def __init__(self, options: argparse.Namespace, cluster: harness.Cluster, amqp_port: int, http_port: int) -> None:
        self.options, self.cluster, self.amqp_port = options, cluster, amqp_port
        tls = cluster.ssl_context()
        self.web = (http.client.HTTPSConnection(brokers.HOST, http_port, timeout=PATIENCE_S, context=tls)
                    if tls else http.client.HTTPConnection(brokers.HOST, http_port, PATIENCE_S))
        self.leftovers = contextlib.ExitStack()  # of the current work
        self.numbers, self.crowd = itertools.count(), 0

    def pids(self) -> list[int]:
        raise NotImplementedError

    def scaled(self, full: int) -> int:
        return max(1, round(full * float(self.options.population)))

    def new_name(self) -> str:
        return f'work{next(self.numbers)}-'

    def cpu_by_pid(self) -> dict[int, float]:
        seconds = {}
        for pid in self.pids():
            with contextlib.suppress(OSError):
                seconds[pid] = brokers.cpu_seconds(pid)
        return seconds

    def timed(self, *steps: Callable[[], object]) -> Cost:
        before, clients, began = self.cpu_by_pid(), children_seconds(), time.monotonic()
        for step in steps:
            step()
        elapsed, clients = time.monotonic() - began, children_seconds() - clients
        server = sum(seconds - before.get(pid, 0) for pid, seconds in self.cpu_by_pid().items())
        return Cost(elapsed, server, server + clients)

    def pause(self) -> None:
        """Outlasts the second for which a node reuses its figures."""
        time.sleep(min(1.1, self.options.seconds))

    def connect(self, user: Any = None) -> lean.Connection:
        connection = lean.Connection((brokers.HOST, self.amqp_port), user or self.cluster.admin,
                                     self.cluster.ssl_context())
        self.leftovers.callback(connection.drop)
        return connection

    def http(self, path: str, method: str = 'GET', body: object = None) -> Any:
        """The reply's JSON, or else its bytes. The requests of one work share a connection."""
        user = self.cluster.admin
        login = f'{user.name}:{user.secret}' if user else 'guest:guest'
        headers = {'Authorization': 'Basic ' + base64.b64encode(login.encode()).decode(),
                   'Content-Type': 'application/json'}
        if not self.web.sock:
            self.leftovers.callback(self.web.close)
        self.web.request(method, path, None if body is None else json.dumps(body), headers)
        reply = self.web.getresponse()
        content = reply.read()
        require(reply.status < 300, f'{method} {path}: {reply.status} {content[:200]!r}')
        return json.loads(content) if content[:1] in (b'[', b'{') else content

    def grow_crowd(self, size: int) -> None:
        """The queues are crowd0, crowd1 and so on."""
        if size <= self.crowd:
            return
        with self.leftovers:
            lean.together([self.connect() for _ in range(min(size, 50))],
                          (spec.Queue.Declare(queue=f'crowd{i}', durable=True) for i in range(self.crowd, size)))
            harness.until(lambda: self.http('/api/overview')['object_totals']['queues'] == size, 'the queues')
        self.crowd = size
        time.sleep(self.options.seconds)  # the work of their start belongs to no row


class RabbitMQ(Server):
    """One node, without TLS."""

    def __init__(self, options: argparse.Namespace, place: harness.Cluster) -> None:
        super().__init__(options, place, *place.free_ports()[:2])
        self.nodes = rabbitmq.Nodes(place, 'rabbitmq_management', brokers.PEERS)
        self.nodes.add((brokers.HOST, self.amqp_port), f'log.file.level = warning\nmanagement.tcp.ip = {brokers.HOST}\n'
                                                       f'management.tcp.port = {self.web.port}\n')
        harness.until(lambda: self.nodes.listens((brokers.HOST, self.web.port)), 'the management API')

    def pids(self) -> list[int]:
        return [process.pid for process in self.nodes.processes]


class Lab(Server):
    """A cluster of mailroom."""

    def __init__(self, options: argparse.Namespace, cluster: harness.Cluster) -> None:
        super().__init__(options, cluster, cluster.nodes[0].amqp_port, cluster.nodes[0].admin_port)

    def pids(self) -> list[int]:
        return [pid for node in self.cluster.nodes for pid in node.pids()]

    def cli(self, line: str, **options: Any) -> str:
        return str(self.cluster.cli(f'--timeout {PATIENCE_S}s {line}', timeout=PATIENCE_S, **options).stdout)

    def command(self, line: str, **options: Any) -> Callable[[], str]:
        return functools.partial(self.cli, line, **options)

    def to_file(self, line: str) -> Callable[[], str]:
        """The command writes to the file `out`. Into a pipe, it would wait for its reader."""
        return self.command(line, prefix=['sh', '-c', 'exec "$@" >out', 'sh'])

    def program(self, name: str, *words: object, body: bytes = b'') -> Callable[[], object]:
        return functools.partial(harness.run, [self.options.out / name, *words], input=body,
                                 env=self.cluster.environment(), timeout=PATIENCE_S)

    def load(self, phase: str, name: str, count: int, words: str = '', body: bytes = TEXT) -> Callable[[], object]:
        """A step with features_load.c."""
        return self.program('features_load', phase, name, count, *words.split(), body=body)

    def mailbox(self, settings: str = '', name: str = '') -> str:
        """A new one, which ends with the current work."""
        name = name or self.new_name()
        self.cli(f'mailbox create {name} {settings}')
        self.leftovers.callback(self.cli, f'mailbox delete {name}')
        return name

    def filled(self, count: int, settings: str = '', words: str = '', body: bytes = TEXT) -> str:
        name = self.mailbox(settings)
        self.load('publish', name, count, words, body)()
        return name

    def apply(self, definitions: object) -> Callable[[], str]:
        return self.command('definitions apply -', input=json.dumps(definitions))

    def show(self, mailbox: str) -> Any:
        return json.loads(self.cli(f'--json mailbox show {mailbox}'))

    def expect(self, mailbox: str, **totals: int) -> None:
        """Waits until these counters of the mailbox's subscriptions have these sums."""
        def agree() -> bool:
            subscriptions = [each for part in self.show(mailbox)['partitions'] for each in part['subscriptions']]
            found = {counter: sum(each[counter] for each in subscriptions) for counter in totals}
            require(found == totals, str(found))
            return True
        harness.until(agree, f'{totals} in {mailbox}')


@contextlib.contextmanager
def mailroom_at(place: Place, options: argparse.Namespace) -> Iterator[Lab]:
    with harness.Cluster(place.nodes, {'limits': None}, tls=place.tls) as cluster:
        yield Lab(options, cluster)


@contextlib.contextmanager
def rabbitmq_node(options: argparse.Namespace) -> Iterator[RabbitMQ]:
    with harness.Cluster(0, start=False) as place:
        yield RabbitMQ(options, place)
