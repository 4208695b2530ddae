# SPDX-License-Identifier: Apache-2.0
"""A tenant with limits, whose programs leak everything until the cluster stops them."""

import contextlib
import itertools
import random
import threading

import harness
import tenant
from pika import spec

STATES = {'ready': {}, 'unacked': {'x-max-length': 10 ** 7}, 'scheduled': {},
          'dying': {'x-message-ttl': 1, 'x-dead-letter-exchange': 'misspelt'}, 'temporary': {}}


class Leaks:
    logins = True

    def __init__(self, seed, scale):
        self.size = random.Random(seed).choice([200, 5000, 300_000])
        self.limits = {name: int(most * scale) for name, most in (
            ('connections', 600), ('channels', 5000), ('queues', 1000), ('bindings', 2000), ('messages', 200_000),
            ('bytes', 100 << 20))}


class Leaker:
    connect = tenant.Tenant.connect

    def __init__(self, cluster, user, leaks):
        self.cluster, self.user, self.tls = cluster, user, cluster.ssl_context()
        self.limits, self.body = leaks.limits, bytes(leaks.size)
        self.confirmed, self.blocked = dict.fromkeys(itertools.product(STATES, range(3)), 0), set()

    def limit(self):
        self.cluster.cli(f'user update {self.user.name} --max-channels {self.limits["channels"]}')
        self.cluster.cli(f'vhost create {tenant.VHOST}',
                         *(f'--max-{name}={most}' for name, most in self.limits.items() if name != 'channels'))
        self.first = self.connect(0)
        self.first.call(spec.Exchange.Declare(exchange='later', type='x-delayed-message',
                                              arguments={'x-delayed-type': 'direct'}))
        for state, arguments in STATES.items():
            self.first.call(spec.Queue.Declare(queue=state, durable=state != 'temporary',
                                               auto_delete=state == 'temporary', arguments=arguments))
            self.first.call(spec.Queue.Bind(queue=state, exchange='later', routing_key=state))

    def usage(self, name):
        return self.cluster.json(f'vhost show {tenant.VHOST}')['usage'][name]

    def flood(self, state, node):
        """Publishes until the limit blocks the connection, and then goes on without regard to that."""
        def send():
            connection.publish('later', state, max(1, 50_000 // len(self.body)), self.body,
                               headers={'x-delay': 3_600_000} if state == 'scheduled' else {})

        def run():
            reply = None
            while getattr(reply, 'reason', '') != 'at a storage limit':
                if self.confirmed[state, node] == connection.published:
                    send()
                reply = connection.reply()
                if isinstance(reply, spec.Basic.Ack):
                    self.confirmed[state, node] = reply.delivery_tag
            self.blocked.add((state, node))
            while True:
                send()

        connection = self.connect(node, confirms=True, capabilities={'connection.blocked': True})
        in_background(run)

    def messages(self):
        holder = self.connect(1)
        holder.call(spec.Basic.Consume(queue='unacked'))
        in_background(lambda: all(iter(holder.reply, None)))
        ready = self.connect(2, confirms=True)
        ready.publish('', 'ready', body=self.body)
        ready.await_confirms()
        for state, node in self.confirmed:
            self.flood(state, node)
        harness.until(lambda: len(self.blocked) == len(self.confirmed), 'all publishers to wait', tenant.PATIENCE)

    def until_refused(self, name, used, add):
        try:
            while used <= self.limits[name]:
                add(used)
                used += 1
        except harness.Failed as refusal:
            if used != self.limits[name]:
                raise harness.Failed(f'refused at {used} of {self.limits[name]} {name}: {refusal}') from None
        else:
            raise harness.Failed(f'more than {self.limits[name]} {name}')

    def definitions(self):
        for name, method in (('queues', lambda n: spec.Queue.Declare(queue=f'q{n}', durable=True)),
                             ('bindings', lambda n: spec.Queue.Bind(0, 'ready', 'amq.topic', f'k{n}'))):
            three = [self.connect(node) for node in range(3)]
            self.until_refused(name, len(STATES), lambda n: three[n % 3].call(method(n)))

    def connections(self):
        opened, closed_channels = 3 + len(self.confirmed) + 6, 2
        leaked = []
        self.until_refused('connections', opened, lambda n: leaked.append(self.connect(n)))
        self.until_refused('channels', self.limits['connections'] - closed_channels,
                           lambda n: leaked[n % len(leaked)].call(spec.Channel.Open(), 2 + n // len(leaked)))

    def check(self):
        harness.until(lambda: self.usage('messages') > sum(self.confirmed.values()), 'all confirmed messages')
        parts = {name: self.usage(name) / self.limits[name] for name in ('messages', 'bytes')}
        print('  stored, of the limit:', ', '.join(f'{name} {part:.0%}' for name, part in parts.items()))
        if not 1 <= max(parts.values()) <= len(self.cluster.nodes):  # even if reports were late
            raise harness.Failed(f'stored {parts} of the limits')
        self.first.call(spec.Basic.Qos(prefetch_count=1))
        self.first.call(spec.Basic.Consume(queue='ready'))
        if self.first.reply().body != self.body:
            raise harness.Failed('a consumer got a wrong message')

    def delete(self):
        self.cluster.cli(f'--timeout {tenant.PATIENCE}s vhost delete {tenant.VHOST} --yes', timeout=tenant.PATIENCE)

    def steps(self):
        return self.limit, self.messages, self.definitions, self.connections, self.check, self.delete


def in_background(job):
    def run():
        with contextlib.suppress(harness.Failed, OSError, ValueError):  # the connection has ended
            job()

    threading.Thread(target=run, daemon=True).start()
