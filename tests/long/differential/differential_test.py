# SPDX-License-Identifier: Apache-2.0
"""Runs seeded random sequences of AMQP 0-9-1 methods on RabbitMQ and on mailroom, and compares each result:
counts, messages with their properties, confirms, returns, and the codes and texts of errors.

The sequences leave out the differences that docs/reference/rabbitmq-differences.md lists,
and results that depend on timing.
Then it does the same with streams, with messages between the two AMQP versions, and with requests to the
management API.
"""

import argparse
import collections
import contextlib
import json
import random
import re
import sys
import time
import uuid

import pika
from pika.exceptions import ChannelClosedByBroker, NackError, UnroutableError

import harness
import http_requests
import mixed_versions
import rabbitmq
import streams

QUEUES = ['q', 'a:b', 'a_3ab', 'a%3ab', 'q/eu', 'q/us', 'grüße', 'two words', 'l' * 140 + '1', 'l' * 140 + '2']
EXCHANGES = ['x', 'x:y', 'x_3ay', 'x/y', 'é' * 9]
KEYS = ['', 'a', 'b', 'a.b', 'a.b.c', 'a..c', '.']
PATTERNS = KEYS + ['*', '#', 'a.*', 'a.#', '#.c', '*.*', '#.b.#', '*.#']
CHANNELS = 3  # the first two share a connection; the second has transactions, the others have confirms
TX = 1
EXPLANATION = re.compile(r"(?<=vhost '/')(?:[.:]| and)|(?<=completion):")  # from here, each broker has its own words


def describe(method, properties, body):
    fields = {name: value for name, value in vars(properties).items() if value is not None}
    if properties.headers:
        fields['headers'] = {k: v for k, v in properties.headers.items() if not k.startswith('mailroom-dead-')}
        for death in properties.headers.get('x-death', []):
            death['time'] = type(death['time'])
    return {name: value for name, value in vars(method).items() if name != 'consumer_tag'}, fields, body


class Side:
    """The connections to one broker. Each operation is a method that takes a channel."""

    def __init__(self, port):
        self.parameters = pika.ConnectionParameters('127.0.0.1', port, heartbeat=0)
        self.connections = [pika.BlockingConnection(self.parameters) for _ in range(2)]
        self.channels, self.observers = [None] * CHANNELS, {}

    def channel(self, number):
        if not self.channels[number] or not self.channels[number].is_open:
            ch = self.channels[number] = self.connections[number // 2].channel()
            ch.tags = []
            (ch.tx_select if number == TX else ch.confirm_delivery)()
        return self.channels[number]

    def apply(self, number, operation, arguments):
        ch = self.channel(number)
        try:
            if hasattr(self, operation):
                return getattr(self, operation)(ch, **arguments)
            return vars(getattr(ch, operation)(**arguments).method)
        except ChannelClosedByBroker as error:
            return 'closed', error.reply_code, EXPLANATION.split(error.reply_text)[0][:200]

    def publish(self, ch, properties, **arguments):
        try:
            ch.basic_publish(properties=pika.BasicProperties(**properties), **arguments)
        except UnroutableError as error:
            for m in error.messages:
                (m.properties.headers or {}).pop('BCC', None)
            return [describe(m.method, m.properties, m.body) for m in error.messages]
        except NackError:
            return 'nack'
        return 'accepted'

    def get(self, ch, queue, auto_ack):
        message = ch.basic_get(queue, auto_ack)
        if message[0] and not auto_ack:
            ch.tags.append(message[0].delivery_tag)
        return message[0] and describe(*message)

    def consume(self, ch, queue, prefetch, exclusive):
        got, ready = [], ch.queue_declare(queue, passive=True).method.message_count
        ch.basic_qos(prefetch_count=prefetch)
        tag = ch.basic_consume(queue, lambda _, *message: got.append(message), exclusive=exclusive)
        deadline = time.monotonic() + 10
        while len(got) < min(ready, prefetch or ready) and time.monotonic() < deadline:
            ch.connection.process_data_events(0.05)
        state = vars(ch.queue_declare(queue, passive=True).method)
        ch.basic_cancel(tag)
        ch.tags += [method.delivery_tag for method, _, _ in got]
        return state, [describe(*message) for message in got]

    def settle(self, ch, which, how, multiple):
        if not ch.tags:
            return None
        tag = ch.tags[which % len(ch.tags)]
        multiple &= how != 'reject'  # the order of their dead letters may differ
        ch.tags = [t for t in ch.tags if t > tag or (t < tag and not multiple)]
        if how == 'ack':
            ch.basic_ack(tag, multiple)
        else:
            ch.basic_nack(tag, multiple, requeue=how == 'requeue')
        ch.basic_qos()  # shows an error
        return tag

    def recover(self, ch):
        ch.basic_recover(requeue=True)
        ch.tags = []

    def close(self, ch):
        ch.close()

    def reconnect(self, ch):
        ch.connection.close()
        self.connections[self.connections.index(ch.connection)] = pika.BlockingConnection(self.parameters)

    def count(self, queue):
        """Its ready messages, asked through the connection that may see them; None if it does not exist."""
        for connection in self.connections:
            if connection not in self.observers:
                self.observers[connection] = connection.channel()
            try:
                return self.observers[connection].queue_declare(queue, passive=True).method.message_count
            except ChannelClosedByBroker as error:
                del self.observers[connection]
                if error.reply_code == pika.spec.NOT_FOUND:
                    break
        return None


class Sequence:
    """Draws the operations of a seed. A name always has the same declaration."""

    def __init__(self, seed):
        r = self.random = random.Random(seed)
        prefix = f'{uuid.uuid4().hex[:6]}.'
        self.dlx, self.by_history, self.dead, self.dead_bindings = prefix + 'dlx', prefix + 'history', [], []
        self.queues = {prefix + name: self.draw_queue(prefix, prefix + name) for name in r.sample(QUEUES, 4)}
        names = [prefix + name for name in r.sample(EXCHANGES, 3)]
        self.exchanges = {name: dict(
            exchange_type=r.choice(['direct', 'fanout', 'topic', 'topic', 'headers']), durable=True,
            internal=self.chance(0.1), auto_delete=self.chance(0.2),
            arguments={'alternate-exchange': r.choice(names)} if self.chance(0.3) else None) for name in names}
        self.bindings, self.published = [], 0

    def chance(self, probability):
        return self.random.random() < probability

    def draw_target(self, prefix, queue):
        """Adds a queue for the dead letters of this one. Returns the arguments that lead there."""
        r = self.random
        dead = f'{prefix}dead:{len(self.dead)}'
        self.dead.append(dead)
        exchange = r.choice(['', self.dlx, self.by_history])
        if exchange == self.by_history:
            wanted = {r.choice(['x-first-death-queue', 'x-last-death-queue']): queue,
                      **r.choice([{}, {'x-first-death-exchange': ''},
                                  {'x-last-death-reason': r.choice(['rejected', 'maxlen'])}])}
            wanted['x-match'] = 'all-with-x'
            self.dead_bindings.append(dict(queue=dead, exchange=exchange, arguments=wanted))
        else:
            self.dead_bindings.append(dict(queue=dead, exchange=self.dlx))
        return {'x-dead-letter-exchange': exchange, 'x-dead-letter-routing-key': dead}

    def draw_queue(self, prefix, name):
        arguments = self.random.choice([{}, {}, {'x-max-priority': 3}, {'x-max-length': 3}, {'x-max-length-bytes': 40},
                                        {'x-max-length': 3, 'x-overflow': 'reject-publish'},
                                        {'x-max-length': 2, 'x-overflow': 'reject-publish-dlx'},
                                        {'x-max-length-bytes': 25, 'x-overflow': 'reject-publish-dlx'}])
        if self.chance(0.6):
            arguments.update(self.draw_target(prefix, name))
        return dict(durable=self.chance(0.7), exclusive=self.chance(0.15), auto_delete=self.chance(0.15),
                    arguments=arguments)

    def headers(self):
        return {name: self.random.choice([1, 2, 'v', True]) for name in ('h', 'type', 'subject') if self.chance(0.4)}

    def draw_publish(self, number):
        r = self.random
        exchange = '' if number == TX or self.chance(0.4) else r.choice(list(self.exchanges))
        may_fail = number != TX and not exchange
        keys = KEYS if exchange else list(self.queues)
        headers = {**self.headers(), **{name: [r.choice(keys)] for name in ('CC', 'BCC') if self.chance(0.08)}}
        properties = dict(headers=headers, priority=r.randrange(6), delivery_mode=r.choice([1, 2]), message_id='m',
                          expiration='3600000', user_id='other' if self.chance(0.1) and may_fail else 'guest')
        self.published += 1
        return 'publish', dict(exchange=exchange, routing_key=r.choice(keys), mandatory=self.chance(0.3),
                               body=str(self.published).ljust(r.randrange(20)),
                               properties={k: v for k, v in properties.items() if self.chance(0.6)})

    def draw_binding(self):
        r = self.random
        source = r.choice(list(self.exchanges))
        binding = dict(routing_key=r.choice(PATTERNS))
        if self.exchanges[source]['exchange_type'] == 'headers':
            binding['arguments'] = {**self.headers(), 'x-match': r.choice(['all', 'any'])}
        if self.chance(0.25):
            self.bindings.append(('exchange', dict(binding, source=source, destination=r.choice(list(self.exchanges)))))
        else:
            self.bindings.append(('queue', dict(binding, exchange=source, queue=r.choice(list(self.queues)))))
        return self.bindings[-1][0] + '_bind', self.bindings[-1][1]

    def draw(self):
        r = self.random
        number, (kind, binding) = r.randrange(CHANNELS), r.choice(self.bindings)
        queue, exchange = r.choice(list(self.queues)), r.choice(list(self.exchanges))
        source = r.choice([*self.queues, *self.dead])
        if self.chance(0.42):
            return number, *(self.draw_publish(number) if self.chance(0.85) else self.draw_binding())
        choices = [
            (8, 'queue_declare', dict(self.queues[queue], queue=queue)),
            (2, 'queue_delete', dict(queue=queue, if_empty=self.chance(0.5))),
            (1, 'queue_purge', dict(queue=queue)),
            (5, 'exchange_declare', dict(self.exchanges[exchange], exchange=exchange, passive=self.chance(0.3))),
            (1, 'exchange_delete', dict(exchange=exchange, if_unused=self.chance(0.5))),
            (3, kind + '_unbind', binding),
            (14, 'get', dict(queue=source, auto_ack=self.chance(0.2))),
            (5, 'consume', dict(queue=source, prefetch=r.randrange(4), exclusive=self.chance(0.2))),
            (18, 'settle', dict(which=r.randrange(9), how=r.choice(['ack', 'requeue', 'reject']),
                                multiple=self.chance(0.3))),
            (12 if number == TX else 0.2, r.choice(['tx_commit', 'tx_commit', 'tx_rollback']), {}),
            (2, r.choice(['recover', 'close', 'reconnect']), {})]
        return number, *r.choices(choices, [weight for weight, *_ in choices])[0][1:]

    def copied_dead_letters(self):
        """Messages die without a dead-letter key, so their own keys and those in CC route them."""
        r = self.random
        source, entry, keyed = (f'{self.dlx}.{name}' for name in ('source', 'entry', 'keyed'))
        yield 0, 'exchange_declare', dict(exchange=entry, exchange_type='fanout', durable=True)
        yield 0, 'exchange_declare', dict(exchange=keyed, exchange_type=r.choice(['direct', 'topic']), durable=True)
        overflow = r.choice(['drop-head', 'reject-publish-dlx'])
        yield 0, 'queue_declare', dict(queue=source, durable=True, arguments={
            'x-dead-letter-exchange': keyed, 'x-max-length': 0, 'x-overflow': overflow})
        yield 0, 'queue_bind', dict(queue=source, exchange=entry)
        for name in self.dead:
            yield 0, 'queue_bind', dict(queue=name, exchange=keyed, routing_key=r.choice(KEYS))
        for number in range(4):
            yield 0, 'publish', dict(exchange=entry, routing_key=r.choice(KEYS), body=f'copied {number}',
                                     properties=dict(headers={'CC': r.sample(KEYS, r.randrange(4))}))

    def operations(self, steps):
        yield 0, 'exchange_declare', dict(exchange=self.dlx, durable=True)
        yield 0, 'exchange_declare', dict(exchange=self.by_history, exchange_type='headers', durable=True)
        for binding in self.dead_bindings:
            yield 0, 'queue_declare', dict(queue=binding['queue'], durable=True)
            yield 0, 'queue_bind', binding
        yield from self.copied_dead_letters()
        yield from ((0, 'queue_declare', dict(flags, queue=name)) for name, flags in self.queues.items())
        yield from ((0, 'exchange_declare', dict(flags, exchange=name)) for name, flags in self.exchanges.items())
        yield from ((0, *self.draw_binding()) for _ in range(6))
        for _ in range(steps):
            operation = self.draw()
            if operation[:2] == (TX, 'publish'):  # if it is refused, only RabbitMQ applies the acks
                yield TX, 'tx_commit', {}
            if operation[1] == 'queue_unbind' and self.queues[operation[2]['queue']]['exclusive']:
                continue
            yield operation
            # mailroom routes at the commit, and its rejects die together
            if operation[0] == TX and (operation[1] == 'publish' or operation[2].get('how') == 'reject'):
                yield TX, 'tx_commit' if self.chance(0.8) else 'tx_rollback', {}
        for name in [*self.queues, *self.dead]:
            yield 0, 'consume', dict(queue=name, prefetch=0, exclusive=False)
            yield 0, 'queue_delete', dict(queue=name)


def settled_counts(sides, queues):
    """Requeues, dead letters and deletions take effect after the method that causes them."""
    deadline = time.monotonic() + 5
    while True:
        expected, got = ({queue: side.count(queue) for queue in queues} for side in sides)
        if expected == got or time.monotonic() > deadline:
            return expected, got


def narrow(expected, got):
    """The innermost parts that differ."""
    if isinstance(expected, dict) and isinstance(got, dict):
        keys = [key for key in {**expected, **got} if expected.get(key) != got.get(key)]
        return tuple({key: narrow(expected.get(key), got.get(key))[side] for key in keys} for side in (0, 1))
    if isinstance(expected, (list, tuple)) and type(got) is type(expected) and len(expected) == len(got):
        return next(narrow(a, b) for a, b in zip(expected, got) if a != b)
    return expected, got


def compare(ports, seed, options, tally):
    """Returns the first difference, or None."""
    sequence, sides = Sequence(seed), [Side(port) for port in ports]
    try:
        for step, operation in enumerate(sequence.operations(options.steps)):
            expected, got = (side.apply(*operation) for side in sides)
            tally[operation[1]] += 1
            if options.verbose:
                print(step, operation, '->', expected)
            if expected == got and (operation[1] in ('publish', 'settle', 'consume', 'recover', 'tx_commit')
                                    or not sides[0].channels[operation[0]].is_open):
                expected, got = settled_counts(sides, [*sequence.queues, *sequence.dead])
            if expected != got:
                expected, got = narrow(expected, got)
                return (f'seed {seed}, step {step}: {operation}\n  RabbitMQ: {expected}\n  mailroom: {got}\n'
                        f'  queues: {sequence.queues}\n  exchanges: {sequence.exchanges}')
        return None
    finally:
        for connection in sides[0].connections + sides[1].connections:
            with contextlib.suppress(pika.exceptions.AMQPError):
                connection.close()


def compare_streams(ports, seed, options, tally):
    sides = [streams.Side(port, describe) for port in ports]
    with contextlib.closing(sides[0]), contextlib.closing(sides[1]):
        for step, operation in enumerate(streams.operations(seed, options.steps)):
            expected, got = (side.apply(*operation) for side in sides)
            tally[operation[0]] += 1
            if options.verbose:
                print(step, operation, '->', expected)
            if expected != got:
                expected, got = narrow(expected, got)
                return f'seed {seed}, step {step}: {operation}\n  RabbitMQ: {expected}\n  mailroom: {got}'
    return None


@contextlib.contextmanager
def amqp_ports(nodes):
    with harness.Cluster(nodes) as cluster:
        yield rabbitmq.start(cluster), cluster.nodes[-1].amqp_port


@contextlib.contextmanager
def http_ports(nodes):
    with harness.Cluster(nodes, tls=True, start=False) as cluster:
        ports, file = cluster.free_ports()[:2], cluster.folder / 'callers.json'
        file.write_text(json.dumps(http_requests.callers()))
        cluster.nodes[-1].admin_plain_port = ports[1]
        cluster.nodes[-1].configure({'listen': {'admin_plain': f'127.0.0.1:{ports[1]}'}})
        cluster.start()
        cluster.cli('definitions apply', file)
        rabbitmq.start(cluster, plugins='rabbitmq_management', config=(
            f'management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = {ports[0]}\nload_definitions = {file}\n'))
        yield ports


PROTOCOLS = {'amqp': (amqp_ports, compare), 'streams': (amqp_ports, compare_streams),
             'versions': (amqp_ports, mixed_versions.compare),
             'http': (http_ports, http_requests.compare)}


def run(protocol, options):
    """Returns the number of sequences that differ."""
    brokers, compare_seed = PROTOCOLS[protocol]
    tally, differences = collections.Counter(), 0
    with brokers(options.nodes) as ports:
        for seed in range(options.first, options.first + options.seeds):
            difference = compare_seed(ports, seed, options, tally)
            if difference:
                differences += 1
                print(difference, flush=True)
    print(f'{protocol}: {differences} of {options.seeds} sequences differ; {tally.total()} operations: {dict(tally)}')
    return differences


def main():
    parser = argparse.ArgumentParser(prog='tests/long/differential/run', description=__doc__)
    parser.add_argument('--first', type=int, default=1, help='the first seed (default 1)')
    parser.add_argument('--seeds', type=int, default=50, help='how many sequences (default 50)')
    parser.add_argument('--steps', type=int, default=150, help='random operations in each (default 150)')
    parser.add_argument('--nodes', type=int, default=1, help='of mailroom (default 1)')
    parser.add_argument('--verbose', action='store_true', help='print each operation and its result')
    parser.add_argument('--only', choices=PROTOCOLS, help='one kind of sequence (default all)')
    options = parser.parse_args()
    return 1 if sum(run(protocol, options) for protocol in PROTOCOLS if options.only in (None, protocol)) else 0


if __name__ == '__main__':
    sys.exit(main())
