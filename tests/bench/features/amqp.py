# SPDX-License-Identifier: Apache-2.0
"""The rows of AMQP. Their client is Python, so only the server's CPU time counts."""

import types
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import lean
import proton
from pika import spec

from features.labs import TEXT, Lab, RabbitMQ, Server, require
from features.rows import MESSAGES, THREE_WITH_TLS, TLS, Cost, Place, Reference, Row, rabbitmq

WINDOW, ROUTED, BATCHED = 2000, 10_000, 20_000
PASSWORD = 'a password for the benchmark'
Properties = Callable[[int], dict[str, Any]]  # of the message with this number


def queue(server: Server, wire: lean.Connection, arguments: Mapping[str, object] = {}) -> str:
    name = server.new_name()
    wire.call(spec.Queue.Declare(queue=name, durable=True, arguments=dict(arguments)))
    server.leftovers.callback(wire.call, spec.Queue.Delete(queue=name))
    return name


def exchange(server: Server, wire: lean.Connection, kind: str, arguments: Mapping[str, object] = {}) -> str:
    name = server.new_name()
    wire.call(spec.Exchange.Declare(exchange=name, type=kind, arguments=dict(arguments)))
    server.leftovers.callback(wire.call, spec.Exchange.Delete(exchange=name))
    return name


def message(key: str, through: str = '', **properties: object) -> bytes:
    return bytes(lean.frames(key, TEXT, exchange=through, delivery_mode=2, **properties))


def publisher(server: Server, messages: list[bytes], window: int = WINDOW, commits: bool = False) -> Callable[[], None]:
    """Awaits the confirms, or a commit, after each window."""
    def publish() -> None:
        for at in range(0, len(messages), window):
            wire.socket.sendall(b''.join(messages[at:at + window]))
            wire.published = min(at + window, len(messages))
            if commits:
                wire.call(spec.Tx.Commit())
            else:
                wire.await_confirms()
    wire = server.connect()
    wire.call(spec.Tx.Select() if commits else spec.Confirm.Select())
    return publish


def consumer(server: Server, name: str, count: int, rejects: bool = False) -> Callable[[], None]:
    def consume() -> None:
        wire.call(spec.Basic.Consume(queue=name, consumer_tag='only'))
        for tag in range(1, count + 1):
            _, _, body = wire.frame(), wire.frame(), wire.frame()
            require(body[7:-1] == TEXT, 'a body has changed')
            if tag % (WINDOW // 4) == 0 or tag == count:
                wire.send(spec.Basic.Nack(tag, multiple=True, requeue=False) if rejects else spec.Basic.Ack(tag, True))
        require(isinstance(wire.call(spec.Basic.Cancel('only')), spec.Basic.CancelOk), 'too many messages')
    wire = server.connect()
    wire.call(spec.Basic.Qos(prefetch_count=WINDOW))
    return consume


def require_ready(wire: lean.Connection, name: str, count: int) -> None:
    ready = wire.call(spec.Queue.Declare(queue=name, passive=True)).message_count
    require(ready == count, f'{ready} messages instead of {count}')


def through(server: Server, count: int, arguments: Mapping[str, object] = {}, properties: Properties = lambda _: {},
            different: int = 1, is_delayed: bool = False) -> Cost:
    """Publishes so many different messages in rotation, and then consumes them."""
    wire = server.connect()
    name, way = queue(server, wire, arguments), ''
    if is_delayed:
        way = exchange(server, wire, 'x-delayed-message', {'x-delayed-type': 'direct'})
        wire.call(spec.Queue.Bind(queue=name, exchange=way, routing_key=name))
    forms = [message(name, way, **properties(i)) for i in range(min(count, different))]
    return server.timed(publisher(server, [forms[i % len(forms)] for i in range(count)]), consumer(server, name, count))


def routed(server: Server, bindings: int, kind: str) -> Cost:
    wire, count = server.connect(), server.scaled(ROUTED)
    name, way = queue(server, wire), exchange(server, wire, kind)
    headers = [{'kind': 'order', 'route': f'r{i}'} for i in range(bindings)]
    lean.together([server.connect() for _ in range(min(bindings, 50))],
                  (spec.Queue.Bind(queue=name, exchange=way, routing_key=each['route'],
                                   arguments=each if kind == 'headers' else {}) for each in headers))
    chosen = (headers[i * bindings // count] for i in range(count))
    cost = server.timed(publisher(server, [message(each['route'], way, headers=each) for each in chosen]))
    require_ready(wire, name, count)
    return cost


def batches(server: Server, window: int, commits: bool = False, count: int = 0) -> Cost:
    wire, count = server.connect(), count or server.scaled(BATCHED)
    name = queue(server, wire)
    cost = server.timed(publisher(server, [message(name)] * count, window, commits))
    require_ready(wire, name, count)
    return cost


def dead_letters(server: Server, count: int) -> Cost:
    wire = server.connect()
    dead = queue(server, wire)
    name = queue(server, wire, {'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': dead})
    return server.timed(publisher(server, [message(name)] * count), consumer(server, name, count, rejects=True),
                        consumer(server, dead, count))


def lifetimes(server: Server, count: int) -> Cost:
    wire, names = server.connect(), [server.new_name() for _ in range(count)]
    return server.timed(*(partial(wire.call, spec.Queue.Declare(queue=name, durable=True)) for name in names),
                        *(partial(wire.call, spec.Queue.Delete(queue=name)) for name in names))


def new_user(server: Lab | RabbitMQ) -> types.SimpleNamespace:
    name = server.new_name()
    if isinstance(server, Lab):
        server.cli(f"user create {name} --password --publish '*'", input=PASSWORD)
    else:
        server.http(f'/api/users/{name}', 'PUT', {'password': PASSWORD, 'tags': ''})
        server.http(f'/api/permissions/%2F/{name}', 'PUT', dict.fromkeys(('configure', 'write', 'read'), '.*'))
    return types.SimpleNamespace(name=name, secret=PASSWORD)


def first_logins(server: Lab | RabbitMQ, count: int) -> Cost:
    return server.timed(*(partial(server.connect, new_user(server)) for _ in range(count)))


def repeated_logins(server: Lab | RabbitMQ, count: int) -> Cost:
    user = new_user(server)
    server.connect(user)
    return server.timed(*[lambda: server.connect(user).drop()] * count)


def amqp10(lab: Lab) -> tuple[Any, str]:
    """A connection, and a new queue."""
    name, connection = queue(lab, lab.connect()), lab.cluster.nodes[0].proton()
    lab.leftovers.callback(connection.close)
    return connection, name


def single_messages_10(lab: Lab, count: int) -> Cost:
    connection, name = amqp10(lab)
    sender = connection.create_sender(f'/queues/{name}')
    cost = lab.timed(*[partial(sender.send, proton.Message(TEXT, durable=True, inferred=True))] * count)
    lab.expect(name, ready=count)
    return cost


def deliveries_10(lab: Lab, count: int, is_converted: bool) -> Cost:
    def receive() -> None:
        receiver = connection.create_receiver(f'/queues/{name}', credit=WINDOW)
        for _ in range(count):
            require(bytes(receiver.receive().body) == TEXT, 'a body has changed')
            receiver.accept()
    connection, name = amqp10(lab)
    if is_converted:
        publisher(lab, [message(name, headers={'kind': 'order'})] * count)()
    else:
        sender = connection.create_sender(f'/queues/{name}')
        one = proton.Message(TEXT, durable=True, inferred=True, properties={'kind': 'order'})
        deliveries = [sender.link.send(one) for _ in range(count)]
        connection.wait(lambda: deliveries[-1].settled)
    return lab.timed(receive)


def row(name: str, work: Callable[..., Cost], reference: Reference, size: int = MESSAGES // 2,
        place: Place = Place()) -> Row:
    return Row(f'AMQP, {name}', work, reference, size, place, 'server')


PLAIN = Reference('plain', through)
HEADERS = partial(through, properties=lambda _: {'headers': {f'header-{i}': 'a short text' for i in range(20)}})
ROWS = [
    row('headers exchange', partial(routed, kind='headers'), Reference('direct', partial(routed, kind='direct')),
        10_000),
    row('20 headers', HEADERS, PLAIN),
    row('20 headers, three nodes, TLS', HEADERS, PLAIN, place=THREE_WITH_TLS),
    row('delays', partial(through, properties=lambda i: {'headers': {'x-delay': 1 + i * 7 % 500}}, different=500,
                          is_delayed=True), PLAIN),
    row('priorities', partial(through, arguments={'x-max-priority': 9}, properties=lambda i: {'priority': i},
                              different=10), PLAIN),
    row('TTL', partial(through, properties=lambda _: {'expiration': '3600000'}), PLAIN),
    row('ids', partial(through, arguments={'x-cache-ttl': 3_600_000}, different=10 * MESSAGES,
                       properties=lambda i: {'headers': {'x-deduplication-header': f'job{i}'}}), PLAIN),
    row('least-loaded', partial(through, arguments={'x-dispatch': 'least-loaded'}), PLAIN),
    row('transactions', partial(batches, commits=True), Reference('confirms', batches), 1000),
    row('dead letters', dead_letters, rabbitmq(dead_letters), 50_000),
    row('repeated logins with a password', repeated_logins, rabbitmq(repeated_logins), 200, TLS),
    row('first logins with a password', first_logins, rabbitmq(first_logins), 10, TLS)._replace(
        is_slow_on_purpose=True),
    row('one in flight over 1.0', single_messages_10,
        Reference('0-9-1', lambda server, count: batches(server, 1, count=count)), 2000),
    row('conversion to 1.0', partial(deliveries_10, is_converted=True),
        Reference('unconverted', partial(deliveries_10, is_converted=False)), 10_000),
]
