# SPDX-License-Identifier: Apache-2.0
"""For `compare`: the workloads of the drivers in load/, and the forms in which each peer runs them."""

from collections.abc import Mapping
from typing import NamedTuple

Forms = dict[str, str]  # the name of a form, and the words that it changes


class Load(NamedTuple):
    """Words are fields of load/load.h. A later one overrides an earlier one."""
    title: str
    words: str
    drivers: dict[str, str]  # those that run it, and their own words
    forms: Mapping[str, Forms] = {}  # by driver: the other ways to run it
    nodes: int = 3


WINDOWS = 1, 16, 500, 20_000
ASAP, CUMULATIVE = 'sends_at_once=1', 'acks_every=250'
LARGE = 'consume=1 size=1000000 window=10 batch=1 prefetch=20'
PUBLISH, REQUEST, CONNECT = (f'call={number}' for number in range(3))
# RabbitMQ's guide to confirms and acks suggests a prefetch count of 100 to 300. The other brokers get 10,000.
AMQP_FORMS = {'single acks': 'single_acks=1', 'prefetch 300': 'prefetch=300', 'prefetch 10,000': 'prefetch=10000'}


def nats_batches(window: int) -> str:
    """Several confirms fit into the window, so that the publisher seldom waits for one."""
    return f'window={window} confirms_every={min(window // 4, 500)}'


def nats_forms(window: int) -> Forms:
    """SendAsap makes a write of each message. That pays only while there are too few to fill a buffer."""
    if window > 16:
        return {'batches': nats_batches(window), 'batches and cumulative acks': f'{nats_batches(window)} {CUMULATIVE}'}
    forms = {'SendAsap': ASAP, 'SendAsap and cumulative acks': f'{ASAP} {CUMULATIVE}'}
    if window > 1:
        forms['SendAsap, batches and cumulative acks'] = f'{ASAP} {nats_batches(window)} {CUMULATIVE}'
    return forms


def redis_forms(window: int) -> Forms:
    forms = {'pipelined acks': 'pipelined_acks=1'}
    if window > 1:
        forms['pipelined acks and 4 connections'] = f'pipelined_acks=1 pipelines=4 batch={window // 4}'
    return forms


def by_window(window: int) -> Load:
    """Programs that read compare.json know the largest window by its title without a window."""
    return Load('publish, consume and ack, ' + ('256 B' if window == WINDOWS[-1] else f'{window} in flight'),
                f'consume=1 window={window}',
                dict(native='prefetch=10000', amqp='', redis=f'batch={window} prefetch=10000', nats='prefetch=10000'),
                dict(amqp=AMQP_FORMS, redis=redis_forms(window), nats=nats_forms(window)))


def at_equal_durability(durability: str, window: int) -> Load:
    return Load(f'publish, consume and ack, {durability}, {window:,} in flight',
                f'consume=1 window={window} prefetch=10000',
                dict(native='written=1' if durability == 'written' else '', nats=''), dict(nats=nats_forms(window)))


# Apart from the rows by window, each driver has the window that suits it.
LOADS = [
    *map(by_window, WINDOWS),  # first, because the disk pauses for a while after a load of large messages
    Load('publish, 256 B', '',
         dict(native='window=20000', amqp='window=2000', redis='window=4000 batch=4000', nats='window=1000'),
         dict(redis={'4 connections': 'pipelines=4 batch=1000'}, nats={'batches': nats_batches(20_000)})),
    Load('publish, 16 KiB', 'size=16384 window=200',
         dict(native='window=1000', amqp='batch=20', redis='batch=200', nats=''),
         dict(redis={'4 connections': 'pipelines=4 batch=50'}, nats={'batches': nats_batches(1000)})),
    Load('publish, consume and ack, 1 MB', LARGE, dict(amqp='')),
    Load('one node, publish, consume and ack, 1 MB', LARGE, dict(amqp=''), nodes=1),
    Load('drops: overflow, 256 B', 'keeps=1000', dict(native='window=20000')),
    Load('drops: expiry, 256 B', 'ttl_ms=1', dict(native='window=20000')),
    Load('set aside: rejects, 256 B', 'consume=1 rejects=1', dict(native='window=20000 prefetch=10000')),
    Load('set aside: last attempts, 256 B', 'consume=1 nacks=1', dict(native='window=20000 prefetch=10000')),
    Load('stream: publish, 256 B', 'stream=1', dict(amqp='window=2000')),
    Load('stream: replay 300,000 messages of 256 B', 'stream=1 replay=300000', dict(amqp='window=2000')),
    Load('CPU for 2,000 messages a second', 'consume=1 rate=2000 window=20000',
         dict(native='prefetch=20000', amqp='', redis='batch=1000', nats='prefetch=20000'),
         dict(redis=redis_forms(1), nats=nats_forms(20_000))),
    Load('create a queue', 'create=30', dict(native='', amqp='', redis='', nats='')),
    Load('one node, in memory, 256 B', 'consume=1 durable=0 window=50000',
         dict(native='prefetch=50000', redis='', nats=''), nodes=1),
    Load('one node, in memory, 16 KiB', 'consume=1 durable=0 size=16384', dict(native='', redis='batch=20', nats=''),
         nodes=1),
]
# The same for the part "library". Requests in NATS need no JetStream.
CALLS = [
    Load('one publisher, waits for each receipt', f'callers=1 {PUBLISH}', dict(native='', nats='')),
    *(Load(f'{n} threads, each waits for its receipt', f'callers={n} {PUBLISH}', dict(native='', nats=''))
      for n in (4, 16)),
    Load('connect, publish, close', f'callers=1 {CONNECT}', dict(native='', nats='')),
    Load('publish, 256 B', '', dict(native='window=20000', nats='window=1000'),
         dict(nats={'batches': nats_batches(20_000)})),
    Load('publish, 16 KiB', 'size=16384 window=200', dict(native='window=1000', nats=''),
         dict(nats={'batches': nats_batches(1000)})),
    Load('8 worker threads empty a backlog', 'consume=1 workers=8 replay=100000', dict(native='window=20000', nats=''),
         dict(nats={'10,000 pending acks': 'prefetch=10000'})),
    Load('requests, one caller', f'callers=1 {REQUEST}', dict(native='', nats='durable=0')),
    Load('requests in memory, one caller', f'callers=1 {REQUEST} durable=0', dict(native='', nats='')),
    Load('requests, 16 callers', f'callers=16 {REQUEST}', dict(native='', nats='durable=0')),
    Load('requests in memory, 16 callers', f'callers=16 {REQUEST} durable=0', dict(native='', nats='')),
]


def settings_of(words: str) -> dict[str, int]:
    return {name: int(value) for name, value in (word.split('=') for word in words.split())}


def window_of(driver: str, settings: Mapping[str, int], result: Mapping[str, float]) -> str:
    """The most messages without a confirm; while a backlog is emptied, the most deliveries without an ack."""
    if 'create' in settings:
        return '1'
    if 'callers' in settings:
        return str(settings['callers'])
    if 'workers' in settings and driver == 'native':
        return f'credit {settings["credit"]}' if 'credit' in settings else 'default credit'
    if 'replay' in settings:
        return f'prefetch {result["prefetch"]:,.0f}'
    return f'{result["window"]:,.0f}'
