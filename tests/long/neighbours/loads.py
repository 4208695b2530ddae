# SPDX-License-Identifier: Apache-2.0
"""The tenant's programs that make a node hold memory. Each builds up its load, stalls, and then finishes its work."""

import dataclasses
import json
import signal
import subprocess
import typing

import harness
import tenant
from pika import frame, spec

MB = 1_000_000
STREAM = {'x-queue-type': 'stream'}
LOADS = {}


@dataclasses.dataclass
class Load:
    run: typing.Callable  # gets a programs.Program, and the name of its queue
    count: int  # of programs, at the smaller size
    stored: tuple = ()  # number and size of the messages in each queue
    shared: bool = False  # all programs use one queue
    arguments: dict = None  # of the queues
    max_bytes: str = ''  # of the virtual host, until the programs drain
    frame_bytes: int = 0  # a gateway keeps each program's half-sent frame whole, and counts only the unsent part
    partitions: int = 1
    needs_logins: bool = False


def load(count, **options):
    def register(run):
        LOADS[run.__name__.replace('_', '-')] = Load(run, count, **options)
        return run
    return register


def skip_to(connection, kind):
    while not isinstance(connection.reply(), kind):
        pass


# ---- AMQP 0-9-1 ----

@load(15, shared=True, max_bytes='20MiB')
def full_tenant(program, queue):
    program.fill(queue, 2, 4 * MB)


@load(10, shared=True)
def transactions(program, queue):
    connection = program.connect()
    connection.call(spec.Tx.Select())
    for _ in program.each(range(12)):
        connection.publish('', queue, 100, program.body(10_000))
    program.stall()
    connection.call(program.rng.choice([spec.Tx.Commit, spec.Tx.Rollback])())


@load(20, shared=True)
def half_sent(program, queue):
    connection, piece, count = program.connect(), frame.Body(1, program.body(100_000)).marshal(), 40
    connection.call(spec.Confirm.Select())
    connection.send(spec.Basic.Publish(routing_key=queue))
    connection.socket.sendall(frame.Header(1, count * 100_000, spec.BasicProperties()).marshal())
    for _ in program.each(range(count - 1)):
        connection.socket.sendall(piece)
    program.stall()
    connection.socket.sendall(piece)
    skip_to(connection, spec.Basic.Ack)


def read_slowly(program, queue, prefetch, offsets):
    """Ten readers take what their prefetch allows, and do not ack."""
    connection = program.connect()
    connection.call(spec.Basic.Qos(prefetch_count=prefetch))
    for number in range(10):
        connection.send(spec.Basic.Consume(queue=queue, consumer_tag=str(number), nowait=True,
                                           arguments={'x-stream-offset': program.rng.randrange(offsets)}))
    for _ in program.each(range(10 * prefetch)):
        connection.reply()
    program.stall()
    for number in range(10):
        connection.call(spec.Basic.Cancel(str(number)))
    connection.send(spec.Basic.Ack(0, multiple=True))


@load(40, shared=True, arguments=STREAM, stored=(60_000, 1000))
def readers(program, queue):
    read_slowly(program, queue, 10, 55_000)


@load(10, shared=True, arguments=STREAM, stored=(100, MB))
def large_readers(program, queue):
    read_slowly(program, queue, 1, 95)


@load(12, stored=(3, 4 * MB))
def unread(program, queue):
    connection = program.connect()
    connection.call(spec.Basic.Consume(queue=queue))
    program.stall()
    for _ in program.each(range(3)):
        connection.send(spec.Basic.Ack(connection.reply().delivery_tag))


@load(2, stored=(15_000, 100))
def unacked(program, queue):
    """Every second message stays unacked, so that no two form a range."""
    connection = program.connect()
    connection.call(spec.Basic.Consume(queue=queue))
    for _ in program.each(range(15_000)):
        if (tag := connection.reply().delivery_tag) % 2:
            connection.send(spec.Basic.Ack(tag))
    program.stall()
    connection.send(spec.Basic.Ack(0, multiple=True))


@load(5, shared=True)
def connections(program, queue):
    for _ in range(50):
        program.connect().call(spec.Queue.Declare(queue=queue, passive=True))


@load(4, shared=True)
def channels(program, _):
    connection, numbers = program.connect(), range(2, 2000)
    for number in program.each(numbers):
        connection.call(spec.Channel.Open(), number)
    program.stall()
    for number in program.each(numbers):
        connection.call(spec.Channel.Close(200, '', 0, 0), number)


@load(10)
def consumers(program, queue):
    connection, tags = program.connect(), [str(number) for number in range(300)]
    for tag in program.each(tags):
        connection.call(spec.Basic.Consume(queue=queue, consumer_tag=tag))
    program.stall()
    for tag in program.each(tags):
        connection.call(spec.Basic.Cancel(tag))


@load(1, shared=True, partitions=64)
def partitions(program, queue):
    consumers(program, queue)


# ---- AMQP 1.0 ----

@load(2, stored=(600, 50_000))
def workers10(program, queue):
    """A worker accepts its messages only when no more arrive."""
    connection, left = program.connect10(), 600
    connection.grant(connection.receiver(queue), left)
    while left:
        ids = [connection.receive()[0]]
        while delivery := connection.receive(within_ms=300):
            ids.append(delivery[0])
            program.step()
        program.stall()
        connection.accept(ids[0], ids[-1])
        left -= len(ids)


@load(6, stored=(12, MB))
def presettled10(program, queue):
    connection = program.connect10()
    connection.grant(connection.receiver(queue, presettled=True), 1000)
    program.stall()
    for _ in program.each(range(12)):
        connection.receive()


@load(40, shared=True, arguments=STREAM, stored=(60_000, 1000))
def readers10(program, queue):
    connection = program.connect10()
    handles = [connection.receiver(queue, offset=program.rng.randrange(55_000)) for _ in program.each(range(10))]
    for link in handles:
        connection.grant(link, 10)
    for _ in program.each(range(100)):
        connection.receive()
    program.stall()
    for link in handles:
        connection.detach(link)


@load(4, shared=True)
def publishers10(program, queue):
    connection = program.connect10()
    link = connection.sender(queue)
    for _ in program.each(range(300)):
        connection.publish(link, program.body(50_000))
    connection.await_outcomes()


@load(20, shared=True)
def half_sent10(program, queue):
    connection = program.connect10()
    connection.publish(connection.sender(queue), program.body(4 * MB), program.stall)
    connection.await_outcomes()


@load(8, shared=True)
def links10(program, queue):
    connection = program.connect10()
    handles = [attach(queue) for attach in program.each([connection.sender, connection.receiver] * 125)]
    program.stall()
    for link in program.each(handles):
        connection.detach(link)


# ---- the native protocol, and HTTP ----

@load(6, frame_bytes=MB // 2)
def native(program, queue):
    """A consumer freezes before its messages are published."""
    def state():
        return connection.call(spec.Queue.Declare(queue=queue, passive=True))

    connection = program.connect()
    consumer = program.node.background(f'consume vh.{tenant.VHOST}.{queue} --credit 1000', user=program.user,
                                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    program.endings.append(consumer.kill)
    harness.until(lambda: state().consumer_count, 'the consumer')
    harness.freeze(consumer)
    program.fill(queue, 24, MB // 2)
    program.stall()
    consumer.send_signal(signal.SIGCONT)
    harness.until(lambda: not state().message_count, 'an empty queue')


def post(program, times, path, **fields):
    """The node may refuse the requests as too large or too many."""
    data = json.dumps(fields, separators=',:').encode()
    for _ in program.each(range(times)):
        status, text = program.node.http(path, program.user, {'Content-Type': 'application/json'}, data=data)
        if status not in (200, 413, 503):
            raise harness.Failed(f'HTTP {status} {text[:200]}')


@load(2, shared=True, needs_logins=True)
def http_publish(program, queue):
    """A parsed {} is far larger than its text."""
    post(program, 3, f'/api/exchanges/{tenant.VHOST}/amq.default/publish', routing_key=queue, properties={},
         payload='', payload_encoding='string', padding=[{}] * 650_000)


@load(3, stored=(1, 7 * MB, bytes(7 * MB)), needs_logins=True)
def http_get(program, queue):
    """A zero takes six bytes in JSON."""
    post(program, 1, f'/api/queues/{tenant.VHOST}/{queue}/get', count=1, ackmode='ack_requeue_true', encoding='auto')
