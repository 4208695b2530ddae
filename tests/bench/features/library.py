# SPDX-License-Identifier: Apache-2.0
"""The rows of the C library."""

from functools import partial
from typing import Any

from features import amqp
from features.labs import BINARY, TEXT, Lab, require
from features.rows import THREE, THREE_WITH_TLS, Cost, Reference, Row, rabbitmq

ROUTED = 50_000  # messages through an exchange
TRIPS = 1000


def through(lab: Lab, count: int, settings: str = '', words: str = '', body: bytes = TEXT) -> Cost:
    """Publishes the messages, and then consumes them. `words` are options of features_load.c."""
    name = lab.mailbox(settings)
    cost = lab.timed(lab.load('publish', name, count, words, body), lab.load('consume', name, count, words, body))
    lab.expect(name, acked=count, ready=0)
    return cost


def round_trips(lab: Lab, count: int) -> Cost:
    """The cost of `count` confirmed messages with one in flight, from a sample."""
    name, sample = lab.mailbox(), lab.scaled(TRIPS)
    best = min(lab.timed(lab.program('cancel_load', 'publish', name, 1, 0, sample)) for _ in range(3))
    return best.times(count / sample)


def expiries(lab: Lab, count: int, words: str = '') -> Cost:
    dead = lab.mailbox()
    name = lab.mailbox(f'--ttl 1ms --dead-letter {dead} --dead-letter-on expired')
    return lab.timed(lab.load('publish', name, count, words), lab.load('consume', dead, count, words))


def given_up(lab: Lab, count: int, words: str, settings: str = '', has_target: bool = False) -> Cost:
    """Ends when all letters are stored."""
    dead = lab.mailbox() if has_target else ''
    name = lab.mailbox(f'--dead-letter {dead}' if dead else settings)
    cost = lab.timed(lab.load('publish', name, count), lab.load('consume', name, count, words),
                     partial(lab.expect, name, dead=count, dying=0))
    lab.load('consume', dead or f'{name}.aside', count)()
    return cost


def repeats(lab: Lab, count: int) -> Cost:
    name = lab.filled(count, words='ids=1')
    cost = lab.timed(lab.load('publish', name, count, 'ids=1'), lab.load('consume', name, count))
    lab.expect(name, published=count)
    return cost


def subscriptions(lab: Lab, count: int, many: int) -> Cost:
    """The cost of consuming one of them."""
    name, numbers = lab.mailbox('--no-default'), range(1, many + 1)
    for number in numbers:
        lab.cli(f'subscription create {name} s{number}')
    lab.load('publish', name, count)()
    return lab.timed(*(lab.load('consume', name, count, f'subscription={i}') for i in numbers)).times(1 / many)


def routed(lab: Lab, bindings: int, kind: str, match: str = 'all') -> Cost:
    """Each message matches one binding."""
    def binding(route: str) -> dict[str, Any]:
        if kind == 'headers':
            return {'match': match, 'headers': {'kind': 'order' if match == 'all' else 'refund', 'route': route}}
        return {'key': route + ('.#' if kind == 'topic' else '')}
    name, count = lab.mailbox(), lab.scaled(ROUTED)
    lab.apply({'exchanges': {name: {'type': kind, 'bindings': [
        {'mailbox': name, **binding(f'order.{i}')} for i in range(bindings)]}}})()
    lab.leftovers.callback(lab.cli, f'exchange delete {name}')
    cost = lab.timed(lab.load('publish', name, count, f'routes={bindings} by_header=1'))
    lab.expect(name, ready=count)
    return cost


def cancels(lab: Lab, count: int) -> Cost:
    """Among a hundred times as many scheduled jobs. The program checks that each cancel has found one job."""
    name, jobs = lab.mailbox(), 100 * count
    lab.program('cancel_load', 'schedule', name, 1, 1, jobs)()
    return lab.timed(lab.program('cancel_load', 'cancel', name, 1, 0, count, jobs))


def lifetimes(lab: Lab, count: int) -> Cost:
    name = lab.new_name()
    creation = lab.timed(lab.load('create', name, count))
    require(f'{name}{count - 1}' in lab.cli('mailbox list'), 'a mailbox is missing')
    deletion = lab.timed(lab.load('delete', name, count))
    require(name not in lab.cli('mailbox list'), 'a mailbox is left')
    return creation.plus(deletion)


def shaped(settings: str = '', words: str = '', body: bytes = TEXT) -> partial[Cost]:
    return partial(through, settings=settings, words=words, body=body)


PLAIN, ROUND_TRIPS = Reference('plain', through), Reference('a round trip each', round_trips)
DIRECT = Reference('direct', partial(routed, kind='direct'))
SIXTEEN = 'consumers=16'
ROWS = [
    Row('headers exchange', partial(routed, kind='headers'), DIRECT, 1000, ratio_max=2),
    Row('headers exchange that matches any', partial(routed, kind='headers', match='any'), DIRECT, 1000),
    Row('headers exchange, three nodes, TLS', partial(routed, kind='headers'), DIRECT, 1000, THREE_WITH_TLS),
    Row('topic exchange', partial(routed, kind='topic'), DIRECT, 10_000),
    Row('1,024 partitions', shaped('--partitions 1024', 'keys=100000'), PLAIN, ratio_max=15),
    Row('64 partitions', shaped('--partitions 64', 'keys=100000'), PLAIN),
    Row('64 partitions, three nodes', shaped('--partitions 64', 'keys=100000'), PLAIN, place=THREE),
    Row('dead letters by TTL', expiries, PLAIN, ratio_max=2),
    Row('dead letters by TTL, three nodes', expiries, PLAIN, place=THREE),
    Row('dead letters by TTL, 20 headers', partial(expiries, words='headers=20'),
        Reference('plain', shaped(words='headers=20'))),
    Row('random delays', shaped(words='delay_ms=500'), PLAIN),
    Row('random delays, three nodes', shaped(words='delay_ms=500'), PLAIN, place=THREE),
    Row('priorities', shaped('--priorities 10', 'priorities=10'), PLAIN),
    Row('TTL', shaped(words='ttl_ms=3600000'), PLAIN),
    Row('20 headers', shaped(words='headers=20'), PLAIN),
    Row('back-off of every tenth job', shaped('--retry-backoff 10ms..1s', 'fails=10'), PLAIN),
    Row('the default retry of every tenth job', shaped(words='fails=10'), PLAIN),
    Row('rejects to a dead-letter queue', partial(given_up, words='rejects=1', has_target=True), PLAIN),
    Row('rejects to the aside', partial(given_up, words='rejects=1'), PLAIN),
    Row('rejects to the aside, three nodes, TLS', partial(given_up, words='rejects=1'), PLAIN, place=THREE_WITH_TLS),
    Row('last attempts to the aside', partial(given_up, words='nacks=1', settings='--max-deliveries 1'), PLAIN),
    Row('ids with a dedup window', shaped('--dedup-window 1h', 'ids=1'), PLAIN),
    Row('ids by default', shaped(words='ids=1'), PLAIN),
    Row('ids by default, binary, three nodes', shaped(words='ids=1', body=BINARY), PLAIN, place=THREE),
    Row('exact repeats', repeats, PLAIN),
    Row('key limit, 10,000 keys', shaped('--key-limit 4', 'keys=10000'), PLAIN),
    Row('key limit, 10,000 keys, three nodes', shaped('--key-limit 4', 'keys=10000'), PLAIN, place=THREE),
    Row('key limit of 64, one key', shaped('--key-limit 64', 'keys=1'),
        Reference('a credit of 64', shaped(words='keys=1 credit=64')), 50_000),
    Row('ordered keys, 10,000 keys', shaped('--ordered-keys', 'keys=10000'), PLAIN),
    Row('cancels', cancels, ROUND_TRIPS, 2000),
    Row('each of ten subscriptions', partial(subscriptions, many=10), Reference('one', partial(subscriptions, many=1))),
    Row('least-loaded, 16 consumers', shaped('--dispatch least-loaded', SIXTEEN),
        Reference('round-robin', shaped(words=SIXTEEN))),
    Row('create and delete mailboxes', lifetimes, rabbitmq(amqp.lifetimes), 500),
]
