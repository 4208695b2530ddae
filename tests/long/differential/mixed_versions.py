# SPDX-License-Identifier: Apache-2.0
"""Typed messages, published in either AMQP version and consumed in both.

They leave out what README.md in this folder lists as different on purpose.
"""

import argparse
import collections
import contextlib
import datetime
import random
import uuid
from collections.abc import Callable, Sequence
from typing import Any

import pika
import proton
from proton.utils import BlockingConnection

import harness

Fields = dict[str, Any]
EXTENSIONS = ['x-team', 'x-n', 'x-opt-note']  # RabbitMQ refuses annotations of other names
NAMES = ['n', 'to', 'subject', 'type', 'group-id', 'message-id', 'Köln', 'a b', *EXTENSIONS]
TEXTS = ['', 'text', 'Köln', 'false', '5', 'a/b c%20', 'l' * 255]
QUEUES = ['for 0-9-1', 'for 1.0']
FIELDS_OF_10 = ('body', 'inferred', 'durable', 'priority', 'id', 'user_id', 'address', 'subject', 'reply_to',
                'correlation_id', 'content_type', 'content_encoding', 'creation_time', 'expiry_time', 'group_id',
                'group_sequence', 'reply_to_group_id', 'properties', 'annotations')


def some(draw: random.Random, **choices: Sequence[Any]) -> Fields:
    return {name: draw.choice(values) for name, values in choices.items() if draw.random() < 0.5}


def nested(draw: random.Random, simple: Callable[[random.Random], Any], depth: int = 0) -> Any:
    kind = draw.randrange(4) if depth < 3 else 0
    if kind == 2:
        return [nested(draw, simple, depth + 1) for _ in range(draw.randrange(3))]
    if kind == 3:
        return {name: nested(draw, simple, depth + 1) for name in draw.sample(NAMES, draw.randrange(3))
                if name.isascii()}
    return simple(draw)


def simple_of_091(draw: random.Random) -> Any:
    return draw.choice([*TEXTS, 'l' * 4096, 'l' * 4097, 'a\0b', b'', b'\xff\0', True, False, None, 0, -1, 2 ** 31,
                        -2 ** 63, datetime.datetime(2024, 5, 6, 7, 8, 9, tzinfo=datetime.timezone.utc)])


def simple_of_10(draw: random.Random) -> Any:
    """Pika reads no negative byte, and no fraction of a float."""
    return draw.choice([*TEXTS, proton.symbol('s'), b'\xff\0', b'bytes', True, False, None, 0, -1, -200, 2 ** 62, 4.0,
                        proton.float32(-8), proton.byte(7), proton.ubyte(200), proton.short(-3), proton.ushort(300),
                        proton.int32(-1), proton.int32(2 ** 30), proton.uint(0), proton.uint(200), proton.uint(2 ** 30),
                        proton.timestamp(1700000000999)])


def message_of_091(draw: random.Random) -> tuple[bytes, Fields]:
    ids = [*TEXTS, uuid.UUID(int=draw.getrandbits(128)).urn, 'urn:uuid:short']
    properties = some(draw, message_id=ids, correlation_id=ids, reply_to=TEXTS[1:], app_id=TEXTS, type=TEXTS,
                      content_type=['text/plain'], content_encoding=['gzip'], timestamp=[1, 1700000000],
                      delivery_mode=[1, 2], priority=[0, 4, 200], expiration=['600000'], user_id=['guest'])
    if draw.random() < 0.8:
        properties['headers'] = {name: nested(draw, simple_of_091) for name in draw.sample(NAMES, draw.randrange(1, 6))}
        properties['headers'] |= some(draw, CC=[['other', 'keys']])
    if draw.random() < 0.2:
        data = proton.Data()
        data.put_object(proton.Described(proton.ulong(0x77), nested(draw, simple_of_10)))
        return data.encode(), properties | {'type': 'amqp-1.0'}
    return draw.choice([b'', b'body', b'\xff' * 70000]), properties


def message_of_10(draw: random.Random) -> Fields:
    ids = [*TEXTS[1:], 'l' * 256, b'\0\1', proton.ulong(7), uuid.UUID(int=draw.getrandbits(128))]
    fields = some(draw, id=ids, correlation_id=ids, subject=TEXTS, group_id=[*TEXTS, 'l' * 256], user_id=[b'guest'],
                  reply_to=['/queues/a%20b%2Fc', '/queues/q', '/exchanges/x/k', 'plain', 'l' * 256], group_sequence=[3],
                  content_type=['text/plain'], content_encoding=['gzip'], creation_time=[1700000000.5], ttl=[600],
                  durable=[True], priority=[0, 200], inferred=[True], reply_to_group_id=['g'])
    names = draw.sample(NAMES, draw.randrange(6))
    fields['properties'] = {name: draw.choice([simple_of_10(draw), proton.ulong(7)]) for name in names} or None
    noted = {name: nested(draw, simple_of_10) for name in draw.sample(EXTENSIONS, draw.randrange(4))}
    noted |= {'x-' + name.replace('_', '-'): value for name, value in some(
        draw, cc=[['other', 'keys']], basic_type=TEXTS,
        array=[proton.Array(proton.UNDESCRIBED, proton.Data.LONG, 1, -2)]).items()}
    # RabbitMQ cannot deliver an annotation that is null.
    fields['annotations'] = {proton.symbol(name): value for name, value in noted.items() if value is not None} or None
    fields['body'] = draw.choice([b'', b'body', 'text', 'l' * 70000, b'\xff' * 70000, [1, 'two'], {'order': 7}, 250])
    return fields


def typed(value: Any) -> Any:
    """Compares types too, but not the order of a map."""
    if isinstance(value, dict):
        return {repr(name): typed(item) for name, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [typed(item) for item in value]
    return f'{type(value).__name__} {value!r}'


class Side:
    """A fanout exchange of one broker, with a queue for each version."""

    def __init__(self, port: int) -> None:
        self.old = pika.BlockingConnection(pika.ConnectionParameters('127.0.0.1', port, heartbeat=0))
        self.channel = self.old.channel()
        self.channel.confirm_delivery()
        for queue in QUEUES:
            self.channel.queue_delete(queue)
            self.channel.queue_declare(queue, durable=True)
            self.channel.queue_bind(queue, 'amq.fanout')
        self.new = BlockingConnection(f'amqp://127.0.0.1:{port}', user='guest', password='guest', allowed_mechs='PLAIN',
                                      timeout=harness.PATIENCE)
        self.sender = self.new.create_sender('/exchanges/amq.fanout/key')
        self.receiver = self.new.create_receiver('/queues/for%201.0')

    def take(self) -> Fields:
        method, properties, body = self.channel.basic_get(QUEUES[0], auto_ack=True)
        message = self.receiver.receive()
        self.receiver.accept()
        seen = {f'0-9-1 {name}': value for name, value in vars(properties).items()}
        seen |= {'0-9-1 body': body, '0-9-1 route': (method.exchange, method.routing_key), '1.0 ttl': message.ttl > 0}
        seen |= {f'1.0 {name}': getattr(message, name) for name in FIELDS_OF_10}
        return {name: typed(value) for name, value in seen.items()}

    def pass_091(self, body: bytes, properties: Fields) -> Fields:
        self.channel.basic_publish('amq.fanout', 'key', body, pika.BasicProperties(**properties))
        return self.take()

    def pass_10(self, fields: Fields) -> Fields:
        self.sender.send(proton.Message(**fields))
        return self.take()

    def close(self) -> None:
        self.new.close()
        self.old.close()


def compare(ports: Sequence[int], seed: int, options: argparse.Namespace,
            tally: collections.Counter[str]) -> str | None:
    """Returns the first difference."""
    draw, sides = random.Random(seed), [Side(port) for port in ports]
    with contextlib.closing(sides[0]), contextlib.closing(sides[1]):
        for step in range(options.steps):
            version = draw.choice(['0-9-1', '1.0'])
            sent: Any = message_of_091(draw) if version == '0-9-1' else message_of_10(draw)
            if options.verbose:
                print(step, sent, flush=True)
            expected, got = (side.pass_091(*sent) if version == '0-9-1' else side.pass_10(sent) for side in sides)
            tally[version] += 1
            if version == '1.0' and isinstance(sent['body'], (str, bytes)):  # RabbitMQ encodes such a value
                plain = sent['body'].encode() if isinstance(sent['body'], str) else sent['body']
                expected['0-9-1 body'] = typed(plain)
                expected['0-9-1 type'] = typed((sent['annotations'] or {}).get('x-basic-type'))
            for name in expected:
                if expected[name] != got[name]:
                    return (f'seed {seed}, step {step}: {name} of a message of {version}\n'
                            f'  RabbitMQ: {expected[name]!s:.900}\n  mailroom: {got[name]!s:.900}')
    return None
