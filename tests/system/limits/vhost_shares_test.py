# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""Among several, a virtual host gets only a share of the backlog, of the table of exchanges and of the partitions."""

import itertools
import signal

from pika import spec

import harness
import lean
from harness import until

MIB = 1 << 20
SMALL = {'limits': {'memory': '64MiB', 'message': '4MiB'}}
BACKLOG = 36 * MIB * 0.58
LARGEST = 4 * MIB - 1000


class Tenants(harness.Case):
    def begin(self, *hosts, count=1, config=SMALL):
        """No host has a limit. Each has a mailbox, which stays empty."""
        self.cluster = self.start(count, config)
        for host in hosts:
            self.do(f'mailbox create vh.{host}.idle')

    def connect(self, vhost):
        node = self.cluster['n1']
        connection = lean.Connection((node.address, node.amqp_port), vhost=vhost,
                                     capabilities={'connection.blocked': True})
        self.addCleanup(connection.drop)
        connection.call(spec.Confirm.Select())
        return connection

    def partitions(self, mailbox):
        return self.cluster.json('mailbox show', mailbox)['partitions']

    def reason(self, mailbox):
        return max(p['reason'] for p in self.partitions(mailbox))

    def fill(self, *mailboxes, size=MIB // 2):
        """Returns the reason for the refusals, and the part of the backlog that the mailboxes hold."""
        for mailbox in itertools.islice(itertools.cycle(mailboxes), 100):
            if reason := self.reason(mailbox):
                return reason, sum(p['bytes'] for name in mailboxes for p in self.partitions(name)) / BACKLOG
            self.cluster.cli('--timeout 2s publish', mailbox, input='x' * size, check=False)
        self.fail('nothing was refused')

    def finding(self, mailbox, **options):
        return self.cluster.json('explain', mailbox, **options)['findings'][0]

    def expect_working(self, vhost):
        connection = self.connect(vhost)
        connection.call(spec.Queue.Declare(queue='work', durable=True))
        connection.call(spec.Exchange.Declare(exchange='work', type='fanout'))
        connection.call(spec.Queue.Bind(queue='work', exchange='work'))
        connection.publish('work', '', body=bytes(LARGEST))
        connection.await_confirms()

    def create_where(self, fits, name, options=''):
        """Returns a new mailbox whose leader's name fits."""
        for i in range(30):
            self.do(f'mailbox create {name}{i} {options}')
            if fits(self.cluster.leader(f'{name}{i}').name):
                return f'{name}{i}'
        self.fail('no mailbox was placed there')


class Backlog(Tenants):
    def test_only_the_full_host_waits(self):
        self.begin('a', 'b', config={**SMALL, 'shards': 2})
        self.do('mailbox create vh.a.dead', 'mailbox create vh.a.jobs --dead-letter vh.a.dead', 'publish vh.a.jobs x',
                'mailbox create vh.a.q --durability none --partitions 2')
        reason, part = self.fill('vh.a.q')
        self.assertEqual(reason, 'vhost-full')
        self.assertTrue(0.7 < part < 0.85, part)
        self.expect_working('b')
        holds = r"virtual host 'a' holds 1\dMiB on node n1 \(messages 1\dMiB.*its share is 16MiB"
        self.assertRegex(self.finding('vh.a.jobs')['text'], holds)
        until(lambda: "wait for memory: virtual host 'a' holds" in self.do('events').stdout, 'the event')

        worker, publisher = self.connect('a'), self.connect('a')
        worker.call(spec.Basic.Consume(queue='jobs'))
        worker.send(spec.Basic.Reject(worker.reply().delivery_tag, requeue=False))
        until(lambda: self.partitions('vh.a.dead')[0]['messages'] == 1, 'the dead letter')
        publisher.publish('', 'dead')
        self.assertIsInstance(publisher.reply(), spec.Connection.Blocked)
        self.do('consume vh.a.q --count 10')
        until(lambda: isinstance(publisher.reply(), spec.Basic.Ack), 'the confirm')

    def test_several_full_hosts_leave_room(self):
        self.begin('a1', 'a2', 'a3', 'a4', 'b')
        for host in 'a1', 'a2', 'a3':
            self.do(f'mailbox create vh.{host}.q --durability none')
            self.assertEqual(self.fill(f'vh.{host}.q', size=LARGEST)[0], 'vhost-full')
        self.expect_working('a4')
        self.expect_working('b')

    def test_the_only_host_gets_everything_until_another_comes(self):
        self.begin('a')
        self.do('vhost create empty', 'mailbox create vh.a.q --durability none')
        reason, part = self.fill('vh.a.q')
        self.assertEqual(reason, 'memory-full')
        self.assertGreater(part, 0.99)
        self.assertRegex(self.finding('vh.a.q')['text'], r"'a' holds 2\dMiB on node n1")
        until(lambda: "refused: virtual host 'a' holds" in self.cluster['n1'].log(), 'the event')
        self.expect_working('empty')
        self.assertEqual(self.reason('vh.a.q'), 'vhost-full')

    def test_a_full_node_names_its_largest_host_only_to_observers(self):
        self.cluster = self.start(1, {'limits': {'memory': '64MiB', 'message': '8MiB'}}, tls=True)
        self.do('mailbox create vh.big.q --durability none')
        self.fill('vh.big.q')
        self.do('mailbox create vh.a.q --durability none')
        self.do('publish vh.a.q', input='x' * 7 * MIB)
        self.do('mailbox create vh.b.q --durability none')
        self.do('--timeout 2s publish vh.b.q', input='x' * 7 * MIB, check=False)
        until(lambda: self.reason('vh.a.q') == 'memory-full', 'a full node')
        self.assertRegex(self.finding('vh.a.q')['text'], r"'big' holds 2\dMiB on node n1")
        finding = self.finding('vh.a.q', user=self.cluster.user('tenant', '--consume vh.a.*'))
        self.assertEqual(finding['code'], 'memory-full')
        self.assertNotIn('big', finding['text'])

    def test_ids_count(self):
        self.begin('a', 'b')
        self.do('mailbox create vh.a.q --dedup-window 24h')
        for host in 'bcd':  # so that few ids fill the share
            self.do(f'mailbox create vh.{host}.q --durability none')
            self.fill(f'vh.{host}.q')
        publisher = self.connect('a')
        for i in range(20_000):
            publisher.publish('', 'q', body=b'', headers={'x-deduplication-header': str(i)})
        until(lambda: self.do('mailbox purge vh.a.q') and self.reason('vh.a.q') == 'vhost-full', 'the share')
        until(lambda: 'a purge removes no ids' in self.finding('vh.a.q')['advice'], 'the advice')
        self.expect_working('e')
        self.do('mailbox update vh.a.q --dedup-window 0', 'publish vh.a.q x')

    def test_a_history_stops_neither_other_histories_nor_its_own_queues(self):
        self.begin('a', 'b')
        for host in 'ab':
            self.do(f'mailbox create vh.{host}.log --durability none --retain 1h')

        def append(host):
            self.do(f'publish vh.{host}.log', input='x' * MIB)
            self.do(f'consume vh.{host}.log --count 1')

        until(lambda: append('a') or self.reason('vh.a.log') == 'vhost-full', 'a full history')
        self.assertIn('--retain', self.finding('vh.a.log')['advice'])
        self.expect_working('a')
        for _ in range(3):
            append('b')

    def test_the_node_of_a_follower_is_short(self):
        self.begin('a', 'b', count=3, config=lambda node: {'shards': 2, **(SMALL if node.name == 'n3' else {})})
        replicated = self.create_where(lambda node: node != 'n3', 'vh.a.q')
        elsewhere = self.create_where(lambda node: node != 'n3', 'vh.a.single', '--replicas 1')
        local = [self.create_where(lambda node: node == 'n3', f'vh.a.{name}', '--durability none') for name in 'xy']
        self.assertEqual(self.fill(*local)[0], 'vhost-full')
        until(lambda: self.reason(replicated) == 'vhost-full', 'the reason')
        self.assertRegex(self.finding(replicated)['text'], r"'a' holds 1\dMiB on node n3")
        until(lambda: 'its share' in self.do(f'--timeout 500ms publish {replicated} x', check=False).stderr)
        self.do(f'publish {elsewhere} x')
        self.expect_working('b')
        self.do('mailbox delete vh.b.idle', 'mailbox delete vh.b.work', f'publish {replicated} x')


class Declarations(Tenants):
    def test_exchanges(self):
        def declaration(name):
            return spec.Exchange.Declare(exchange=name, type='fanout', arguments={'note': 'x' * 1000})

        self.begin('a', 'b', config={**SMALL, 'shards': 4})
        self.do('vhost update a --max-bindings 1')
        connections, numbers = [self.connect('a') for _ in range(50)], itertools.count()
        with self.assertRaisesRegex(harness.Failed, r"vhost 'a' has \d{4} exchanges and 0 bindings, its share"):
            for _ in range(100):
                for connection in connections:
                    connection.send(declaration(f'e{next(numbers)}'))
                for connection in connections:
                    connection.reply()
        self.connect('a').call(declaration('e0'))
        self.expect_working('b')
        self.do('mailbox create vh.a.q', 'publish vh.a.q x')
        cleaner = self.connect('a')
        for i in range(150):
            cleaner.call(spec.Exchange.Delete(exchange=f'e{i}'))
        self.expect_working('a')

    def test_the_ceiling_of_the_table(self):
        self.begin('a', 'b', config={})
        self.do('mailbox create vh.a.q')
        connections, numbers = [self.connect('a') for _ in range(200)], itertools.count()
        with self.assertRaisesRegex(harness.Failed, "vhost 'a' has .* its share of what a cluster can hold"):
            for _ in range(120):
                for connection in connections:
                    connection.send(spec.Queue.Bind(queue='q', exchange='amq.headers', arguments={'h': 'x' * 1000},
                                                    routing_key=f'{next(numbers):0250}'))
                for connection in connections:
                    connection.reply()
        self.expect_working('b')

    def test_subscriptions(self):
        self.begin('a', 'b')
        for host in 'ab':
            self.do(f'mailbox create vh.{host}.q --partitions 200')
        self.do(*(f'subscription create vh.a.q s{i}' for i in range(15)), 'subscription create vh.a.q s0')
        self.assertIn("vhost 'a' would have 3200", self.do('subscription create vh.a.q more', check=False).stderr)
        self.do(*(f'subscription create vh.b.q s{i}' for i in range(3)))

    def test_partitions(self):
        self.begin('a', 'b')
        self.do('mailbox create vh.a.q --partitions 1000', 'mailbox create vh.a.q --partitions 1000')
        refused = self.do('mailbox create vh.a.more --partitions 1000', check=False)
        self.assertIn("vhost 'a' would have 2001 partitions on node n1", refused.stderr)
        self.do('mailbox create vh.b.q --partitions 500')


class SharedClient(Tenants):
    """All anonymous connections of an amqp process share one client."""

    def test_another_host_is_not_at_the_limit(self):
        self.begin('a', 'b', config={})
        self.do('vhost update a --max-messages 0')
        publishers = [self.connect('a') for _ in range(20)]
        for i, publisher in enumerate(publishers):
            publisher.call(spec.Queue.Declare(queue=f'q{i}', durable=True))
            until(lambda: self.reason(f'vh.a.q{i}') == 'vhost-full')
            publisher.publish('', f'q{i}', body=bytes(MIB))
        until(lambda: publishers[-1].reply().reason == 'at a storage limit')
        self.expect_working('b')
        other = self.connect('b')
        self.cluster['n1'].signal(signal.SIGSTOP, 'shard')
        other.publish('', 'work')
        reason = other.reply().reason
        self.cluster['n1'].signal(signal.SIGCONT, 'shard')
        self.assertEqual(reason, 'waiting for the cluster')


if __name__ == '__main__':
    harness.main()
