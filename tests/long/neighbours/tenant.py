# SPDX-License-Identifier: Apache-2.0
"""The loud neighbour. It builds what its mix says, runs all its activities at once, and deletes everything.

It may be slow, but it must get no error either, and every copy of its messages must arrive.
"""

import concurrent.futures
import contextlib
import json
import threading
import time
import urllib.parse

import harness
import lean
import polls
import streams
from pika import spec

VHOST = 'loud'
PATIENCE = 300  # seconds
AT_ONCE = 48  # connections that declare together
BACKTRACKS = r'\w+.*\.(dlq|retry)$'
COSTLY_NAMES = 100  # a long name can take that pattern 50 ms, and the tenant waits for its own matches


def in_parallel(jobs):
    """Raises the first error at once; the other jobs end with the cluster."""
    pool = concurrent.futures.ThreadPoolExecutor(len(jobs))
    try:
        for done in concurrent.futures.as_completed([pool.submit(job) for job in jobs]):
            done.result()
    finally:
        pool.shutdown(wait=False)


class Tenant:
    vhost = VHOST

    def __init__(self, cluster, user, mix):
        self.cluster, self.user, self.mix, self.tls = cluster, user, mix, cluster.ssl_context()
        self.queues = [self.name('q', i) for i in range(mix.queues)]
        self.bound = self.queues[:mix.fanout]
        self.body = mix.rng.randbytes(mix.size)
        self.table_type = mix.rng.choice(['topic', 'headers'])
        self.consumers, self.received, self.copies, self.disorder = [], [], [], []

    def name(self, kind, number):
        padding = '-' if self.mix.patterns and number >= COSTLY_NAMES else 'x'
        return f'{kind}{number}_'.ljust(self.mix.names - 5, padding) + '.jobs'

    def connect(self, number, confirms=False, **options):
        node = self.cluster.nodes[number % 3]
        connection = lean.Connection((node.address, node.amqp_port), self.user, self.tls, VHOST, PATIENCE, **options)
        self.cluster.cleanup.callback(connection.drop)
        if confirms:
            connection.call(spec.Confirm.Select())
        return connection

    def publish(self, connection, exchange, key, count, **properties):
        window = max(1, min(2000, 10_000_000 // len(self.body)))
        for at in range(0, count, window):
            connection.publish(exchange, key, min(window, count - at), self.body, delivery_mode=2, **properties)
            connection.await_confirms()

    def wide(self, count):
        """Of `count` messages for all bound queues, the number to send."""
        count = self.mix.fitting(count, self.mix.fanout)
        self.copies.append(count * self.mix.fanout)
        return count

    # ---- building ----

    def declare(self):
        self.builders = [self.connect(i) for i in range(AT_ONCE)]
        lean.together(self.builders, [
            spec.Exchange.Declare(exchange='wide', type='fanout'),
            spec.Exchange.Declare(exchange='table', type=self.table_type),
            spec.Exchange.Declare(exchange='later', type='x-delayed-message', arguments={'x-delayed-type': 'fanout'}),
            *(spec.Queue.Declare(queue=name, durable=True) for name in self.queues)])
        lean.together(self.builders, [spec.Exchange.Bind(destination='wide', source='later'),
                                      *(spec.Queue.Bind(queue=name, exchange='wide') for name in self.bound),
                                      *map(self.binding, range(self.mix.bindings))])

    def binding(self, number):
        """No message of `route` matches it."""
        queue, word = self.queues[number % len(self.queues)], self.name('k', number)[:200]
        if self.table_type == 'headers':
            return spec.Queue.Bind(queue=queue, exchange='table', arguments={'kind': 'a', 'id': word})
        start = '.'.join('#' if number >> bit & 1 else 'a' for bit in range(16)) if self.mix.patterns else '*'
        return spec.Queue.Bind(queue=queue, exchange='table', routing_key=f'{start}.{word}')

    def subscribe(self):
        self.consumers = [self.connect(i) for i in range(min(self.mix.consumers, self.mix.rng.choice([3, AT_ONCE])))]
        lean.together(self.consumers, (spec.Basic.Consume(queue=self.queues[i % len(self.queues)])
                                       for i in range(self.mix.consumers)))
        self.received = [0] * len(self.consumers)
        for number in range(len(self.consumers)):
            threading.Thread(target=self.consume, args=[number], daemon=True).start()

    def consume(self, number):
        """A connection that fails shows in `count`."""
        connection, latest = self.consumers[number], {}
        with contextlib.suppress(harness.Failed, OSError, ValueError):
            while True:
                delivery = connection.reply()
                if delivery.routing_key.isdigit():  # a broadcast
                    if int(delivery.routing_key) <= latest.get(delivery.consumer_tag, -1):
                        self.disorder.append(delivery.routing_key)
                    latest[delivery.consumer_tag] = int(delivery.routing_key)
                connection.send(spec.Basic.Ack(delivery.delivery_tag))
                self.received[number] += delivery.body == self.body

    # ---- activities ----

    def broadcast(self):
        connection = self.connect(0, confirms=True)
        for number in range(self.wide(3)):
            connection.publish('wide', str(number), body=self.body, delivery_mode=2)
        connection.await_confirms()

    def route(self):
        self.publish(self.connect(1, confirms=True), 'table', '.'.join('a' * (self.mix.names // 2)),
                     5 if 'size' in self.mix.large else 50, headers={'kind': 'a', 'id': 'none'})

    def set_policies(self):
        patterns = [f'^q{i}_' for i in range(self.mix.policies)] + [BACKTRACKS] * self.mix.patterns
        policies = [{'name': f'p{i}', 'vhost': VHOST, 'pattern': pattern, 'max-deliveries': 100}
                    for i, pattern in enumerate([*patterns, 'jobs$'])]
        self.cluster.cli(f'--timeout {PATIENCE}s definitions apply -', input=json.dumps({'policies': policies}),
                         timeout=PATIENCE)

    def hold(self):
        """Unacked messages, which all return at once."""
        publisher, holder, count = self.connect(1, confirms=True), self.connect(2), self.mix.fitting(self.mix.unacked)
        queue = publisher.call(spec.Queue.Declare(queue=self.name('held', 0), durable=True)).queue
        self.publish(publisher, '', queue, count)
        holder.call(spec.Basic.Consume(queue=queue))
        for _ in range(count):
            holder.reply()
        holder.drop()
        harness.until(lambda: publisher.call(spec.Queue.Declare(queue=queue, passive=True)).message_count == count,
                      'the return of the unacked messages', PATIENCE)
        publisher.call(spec.Queue.Purge(queue=queue))

    def delay(self):
        """Messages that become due together."""
        connection, count, due = self.connect(2, confirms=True), self.wide(self.mix.delayed), time.monotonic() + 3
        for at in range(0, count, 2000):
            left = max(500, int(1000 * (due - time.monotonic())))
            self.publish(connection, 'later', 'delayed', min(2000, count - at), headers={'x-delay': left})

    def bury(self):
        """Messages that die together."""
        connection, count = self.connect(0, confirms=True), self.wide(self.mix.dead)
        queue = self.name('dying', 0)
        connection.call(spec.Queue.Declare(queue=queue, durable=True, arguments={'x-dead-letter-exchange': 'wide'}))
        self.publish(connection, '', queue, count)
        connection.call(spec.Basic.Consume(queue=queue))
        tags = [connection.reply().delivery_tag for _ in range(count)]
        connection.send(spec.Basic.Nack(tags[-1], multiple=True, requeue=False))

    def churn(self):
        """Many clients with a temporary queue each come and go; then one client with as many queues."""
        def visit(node, numbers):
            connection = self.connect(node)
            for queue in (self.name('brief', number) for number in numbers):
                connection.call(spec.Queue.Declare(queue=queue, exclusive=True))
                connection.call(spec.Queue.Bind(queue=queue, exchange='amq.topic', routing_key=queue))
                connection.call(spec.Basic.Consume(queue=queue))
            connection.drop()

        count = self.mix.churn
        with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as pool:
            list(pool.map(lambda number: visit(number, [number]), range(count)))
        visit(0, range(count, 2 * count))

    def ask(self):
        def get(path):
            polls.get(self.cluster.nodes[0], path, self.user if path != '/metrics' else None)

        pattern = urllib.parse.quote(BACKTRACKS if self.mix.patterns else '^q1')
        paths = [f'/api/queues/{VHOST}', f'/api/queues/{VHOST}/{self.queues[0]}', f'/api/bindings/{VHOST}',
                 f'/api/exchanges/{VHOST}', '/api/overview', '/metrics']
        chosen = [f'/api/queues/{VHOST}?page=1&use_regex=true&name={pattern}',
                  *(paths[i % len(paths)] for i in range(self.mix.requests - 1))]
        in_parallel([lambda path=path: get(path) for path in chosen])

    def work(self):
        jobs = [self.broadcast, self.route, self.set_policies, self.hold, self.churn, self.ask]
        jobs += [lambda job=job: job(self) for job in (streams.readers, streams.history, streams.replay)]
        copies_take_long = {'size', 'fanout'} <= set(self.mix.large)
        for name, job in (('delayed', self.delay), ('dead', self.bury)):
            if name in self.mix.large or not copies_take_long:
                jobs.append(job)
        in_parallel(jobs)

    # ---- the end ----

    def count(self):
        each = sum(self.copies) // len(self.bound)
        unread = self.bound[self.mix.consumers:]
        wanted = each * (len(self.bound) - len(unread))

        def arrived():
            nonlocal unread
            replies = lean.together(self.builders, (spec.Queue.Declare(queue=name, passive=True) for name in unread))
            unread = [reply.queue for reply in replies if reply.message_count != each]
            if unread or sum(self.received) != wanted:
                raise harness.Failed(f'{len(unread)} queues differ; consumers got {sum(self.received)} of {wanted}')
            return True

        harness.until(arrived, f'{each} messages in each bound queue', PATIENCE)
        if self.disorder:
            raise harness.Failed(f'{len(self.disorder)} broadcasts came out of order')

    def delete(self):
        for connection in self.consumers:
            connection.drop()
        steps = [[spec.Exchange.Delete(exchange=name) for name in ('table', 'wide')],
                 [spec.Queue.Delete(queue=name) for name in self.queues]]
        for methods in self.mix.rng.sample(steps, 2):
            lean.together(self.builders, methods)

    def steps(self):
        return self.declare, self.subscribe, self.work, self.count, self.delete
