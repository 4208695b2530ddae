# SPDX-License-Identifier: Apache-2.0
"""Random operations on a stream, over AMQP 0-9-1. Of an error, only the code is compared.

Each message is confirmed before the next, so it is a chunk of its own in RabbitMQ, which filters by chunks.
Left out: message counts, which RabbitMQ updates only every few seconds; lists and tables in headers, which its streams
drop; and a wrong x-stream-offset, for which it closes the connection instead of the channel.
"""

import datetime
import random
import time
import uuid

import pika
from pika.exceptions import ChannelClosedByBroker, ConnectionClosedByBroker

STREAM = {'x-queue-type': 'stream'}
DECLARED = [{}, {}, {'x-max-age': '7D'}, {'x-max-age': '1Y', 'x-max-length-bytes': 10 ** 9},
            {'x-stream-max-segment-size-bytes': 10 ** 7}, {'x-initial-cluster-size': 1}]
WRONG = [{'x-max-age': '7'}, {'x-max-age': '1w'}, {'x-max-age': 7}, {'x-message-ttl': 5}, {'x-expires': 9000},
         {'x-max-length': 5}, {'x-overflow': 'reject-publish'}, {'x-max-priority': 2}, {'x-delivery-limit': 2},
         {'x-dead-letter-exchange': ''}, {'x-single-active-consumer': True}]
STARTS = ['first', 'last', 'next', None, '1h', '2M', datetime.datetime(2001, 1, 1), datetime.datetime(2101, 1, 1)]
LAST = 'last'  # the filter value of the message that ends a reading


class Side:
    """The connections to one broker. Readers have their own, because some errors close a connection."""

    def __init__(self, port, describe):
        self.parameters, self.describe = pika.ConnectionParameters('127.0.0.1', port, heartbeat=0), describe
        self.reading, self.connection = (pika.BlockingConnection(self.parameters) for _ in range(2))
        self.channel, self.readers = None, []

    def close(self):
        for connection in self.reading, self.connection:
            if connection.is_open:
                connection.close()

    def apply(self, operation, arguments):
        if not self.connection.is_open:
            self.connection = pika.BlockingConnection(self.parameters)
        if not self.channel or not self.channel.is_open:
            self.channel = self.connection.channel()
            self.channel.confirm_delivery()
        try:
            if hasattr(self, operation):
                return getattr(self, operation)(**arguments)
            getattr(self.channel, operation)(**arguments)
            return 'accepted'
        except (ChannelClosedByBroker, ConnectionClosedByBroker) as error:
            return type(error).__name__, error.reply_code

    def wait(self, check):
        deadline = time.monotonic() + 10
        while not check() and time.monotonic() < deadline:
            self.reading.process_data_events(0.02)
        return bool(check())

    def attach(self, queue, prefetch, settle, arguments):
        def on_message(_, method, *content):
            ch.got.append(self.describe(method, *content))
            getattr(ch, settle)(method.delivery_tag)
        ch = self.reading.channel()
        ch.got = []
        ch.basic_qos(prefetch_count=prefetch)
        ch.basic_consume(queue, on_message, arguments=arguments)
        self.readers.append(ch)

    def collect(self, last):
        """What the oldest reader has got, up to the message with this body."""
        with self.readers.pop(0) as ch:
            return self.wait(lambda: ch.got and ch.got[-1][2] == last), ch.got

    def cancelled(self):
        return [self.wait(lambda: not ch.consumer_tags) for ch in self.readers]


def draw_publish(r, queue, number, value):
    headers = {name: r.choice([1, 'v', True]) for name in ('h', 'type') if r.random() < 0.3}
    headers.update({'x-stream-filter-value': value} if value else {})
    headers.update({'x-stream-offset': 999} if r.random() < 0.1 else {})
    properties = dict(priority=r.randrange(6), message_id='m', content_type='text/plain', expiration='1')
    return 'basic_publish', dict(
        exchange=r.choice(['', 'amq.direct']), routing_key=queue, body=b'%d' % number, properties=pika.BasicProperties(
            headers=headers or None, delivery_mode=2, **{k: v for k, v in properties.items() if r.random() < 0.4}))


def draw_reader(r, queue, start):
    arguments = {} if start is None else {'x-stream-offset': start}
    if r.random() < 0.4:
        arguments['x-stream-filter'] = r.choice([LAST, [LAST, 'a'], ['b', 'a', LAST]])
        arguments.update(r.choice([{}, {'x-stream-match-unfiltered': r.random() < 0.7}]))
    return 'attach', dict(queue=queue, prefetch=r.choice([1, 2, 100]), arguments=arguments,
                          settle=r.choice(['basic_ack', 'basic_ack', 'basic_nack', 'basic_reject']))


def draw_mistake(r, queue):
    other = dict(queue=queue + '.other', durable=True, arguments=STREAM)
    return r.choice([
        ('basic_get', dict(queue=queue)), ('queue_purge', dict(queue=queue)),
        ('queue_declare', dict(other, arguments={**STREAM, **r.choice(WRONG)})),
        ('queue_declare', {**other, **r.choice([{'durable': False}, {'exclusive': True}, {'auto_delete': True}])})])


def operations(seed, steps):
    r, queue, published, readers = random.Random(seed), f's:{uuid.uuid4().hex[:6]}', 0, 0
    declare = 'queue_declare', dict(queue=queue, durable=True, arguments={**STREAM, **r.choice(DECLARED)})
    yield declare
    yield 'queue_bind', dict(queue=queue, exchange='amq.direct')
    for kind in r.choices(['publish', 'attach', 'collect', 'declare', 'mistake'], [10, 4, 4, 1, 2], k=steps):
        if kind == 'attach':
            yield draw_reader(r, queue, r.choice(STARTS) if r.random() < 0.6 else r.randint(0, published))
            readers += 1
        elif kind in ('declare', 'mistake'):
            yield declare if kind == 'declare' else draw_mistake(r, queue)
        else:
            published += 1
            yield draw_publish(r, queue, published, LAST if kind == 'collect' else r.choice(['a', 'b', 'c', None]))
            if kind == 'collect' and readers:
                yield 'collect', dict(last=b'%d' % published)
                readers -= 1
    yield 'queue_delete', dict(queue=queue)
    yield 'cancelled', {}
