# SPDX-License-Identifier: Apache-2.0
"""An aside follows its source: AMQP queues, sizes, replicas, and the source's end."""

import json

import harness
from asides import Steps
from harness import until


class Jobs(Steps):
    def declare(self, name, **arguments):
        with self.cluster['n1'].pika() as connection:
            connection.channel().queue_declare(name, durable=True, arguments=arguments)

    def total(self, name, *counters):
        partitions = self.cluster.json('mailbox show', name)['partitions']
        return sum(s[counter] for p in partitions for s in p['subscriptions'] for counter in counters)

    def fail_all(self, name, requeue):
        """Nacks messages until the queue has no more to deliver."""
        with self.cluster['n1'].pika() as connection:
            channel = connection.channel()
            channel.basic_consume(name, lambda _, method, *__: channel.basic_nack(method.delivery_tag, requeue=requeue))

            def is_drained():
                connection.sleep(0.1)
                return not self.total(name, 'ready', 'leased', 'delayed')

            until(is_drained, 'the nacks')

    def feed(self, name, count, size):
        self.cluster.cli('publish', name, 'x' * size, f'--count={count}')

    def expect_letters(self, name, count, purged=0):
        until(lambda: self.total(name, 'dead') == count + purged, 'the letters')
        self.assertEqual((self.total(f'{name}.aside', 'ready'), self.total(f'{name}.aside', 'dropped')), (count, 0))


class Queues(Jobs):
    shared = dict()

    def test_an_exhausted_job_is_kept_wherever_the_limit_comes_from(self):
        self.declare('argument', **{'x-queue-type': 'quorum', 'x-delivery-limit': 1})
        self.declare('update')
        self.declare('policy')
        self.declare('unrouted', **{'x-delivery-limit': 1, 'x-dead-letter-exchange': 'amq.direct'})
        warnings = self.do('mailbox update update --max-deliveries 2').stderr
        self.assertNotIn('dropped', warnings)
        self.do('policy set limit ^policy$ --max-deliveries 2')
        until(lambda: self.cluster.json('mailbox show policy').get('max_deliveries') == 2, 'the policy')
        for name in 'argument', 'update', 'policy', 'unrouted':
            self.do(f'publish {name} rejected')
            self.fail_all(name, requeue=False)
            self.do(f'publish {name} exhausted')
            self.fail_all(name, requeue=True)
            self.expect(f'{name}.aside', ['exhausted'])
            self.assertEqual(self.count(name, 'dropped'), 1)
            self.assertIn(f'{name}.aside', self.do(f'explain {name}', check=False).stdout)

    def test_a_program_keeps_its_own_queue_with_the_name(self):
        self.declare('plain')
        self.declare('routed', **{'x-delivery-limit': 1, 'x-dead-letter-exchange': 'amq.fanout'})
        self.declare('limited', **{'x-delivery-limit': 1})
        for name, is_aside in ('plain', False), ('routed', False), ('limited', True):
            self.declare(f'{name}.aside')
            self.expect_settings(f'{name}.aside', aside=is_aside, ttl_ms=0, max_bytes=0, expires_ms=0)
        self.do('publish limited job')
        self.fail_all('limited', requeue=True)
        self.expect('limited.aside', ['job'])

    def test_a_queue_that_cannot_have_an_aside_keeps_its_jobs(self):
        long = '注文' * 7
        self.declare('taken.aside')
        self.declare('dead')
        for name in 'taken', long:
            self.declare(name, **{'x-delivery-limit': 0})
            self.feed(name, 1500, 10)
            self.fail_all(name, requeue=True)
        self.assertEqual(self.bodies('taken.aside'), [])
        self.do('mailbox delete taken.aside', f'mailbox update {long} --dead-letter dead')
        for name in 'taken', long:
            until(lambda: not self.count(name, 'dying'), 'the letters')
            self.assertEqual((self.count(name, 'dead'), self.count(name, 'dropped')), (1500, 0))

    def test_such_a_queue_drops_only_by_its_own_limits(self):
        for name, limit in ('l' * 123, {'x-max-length': 10}), ('b' * 123, {'x-max-length-bytes': 1000}):
            self.declare(name, **{'x-delivery-limit': 0}, **limit)
            for _ in range(5):
                self.feed(name, 9, 100)
                self.fail_all(name, requeue=True)
            until(lambda: 9 <= self.count(name, 'dying') <= 10, 'the drops')


class Sizes(Jobs):
    shared = dict()

    def test_a_full_mailbox_fits(self):
        self.do('policy set @ ^@$ --max-bytes 16KiB', 'mailbox create @ --partitions 2')
        self.feed(self.name, 1, 1)
        self.fail_all(self.name, requeue=False)
        self.expect_letters(self.name, 1)
        self.do('mailbox purge @.aside', 'policy set @ ^@$ --max-bytes 64KiB')
        until(lambda: self.cluster.json('mailbox show', self.aside)['max_bytes'] == 64 << 10, 'the larger aside')
        self.cluster.cli('publish', self.name, 'x', '--count=9000', check=False)
        stored = self.total(self.name, 'ready')
        self.assertGreater(stored, 2000)
        self.cluster.restart()
        self.fail_all(self.name, requeue=False)
        self.expect_letters(self.name, stored, purged=1)

    def test_a_mailbox_fits_whose_limit_was_lowered_before_the_first_death(self):
        for name, before in (f'{self.name}.limited', '--max-bytes 1MiB'), (f'{self.name}.unlimited', ''):
            self.do(f'mailbox create {name} {before}')
            self.feed(name, 500, 100)
            self.do(f'mailbox update {name} --max-bytes 16KiB', f'mailbox update {name} --max-bytes 4KiB')
            self.cluster.restart()
            self.fail_all(name, requeue=False)
            self.expect_letters(name, 500)

    def test_each_subscription_has_room(self):
        self.do('mailbox create @ --max-bytes 4KiB')
        self.give_up(self.name, 'first')
        self.expect(self.aside, ['first'])
        self.do('subscription create @ audit')
        self.feed(self.name, 3, 1200)
        self.reject(self.name, 3)
        self.cluster.cli('consume', self.name, '--subscription=audit', '--count=3', '--exec=exit 65', check=False)
        self.expect_letters(self.name, 7)

    def test_a_full_queue_fits(self):
        self.declare(self.name, **{'x-delivery-limit': 0, 'x-max-length-bytes': 2000})
        self.feed(self.name, 1000, 2)
        self.fail_all(self.name, requeue=True)
        self.expect_letters(self.name, 1000)

    def test_junk_is_bounded_wherever_its_bytes_are(self):
        self.do('mailbox create @ --max-bytes 16KiB')
        for arguments in ['x' * 3000], ['x', '--header=note=' + 'x' * 3000], ['x', '--header=subject=' + 'x' * 3000]:
            for _ in range(3):
                self.cluster.cli('publish', self.name, *arguments, '--count=4')
                self.reject(self.name, 4)
                until(lambda: not self.total(self.name, 'leased', 'dying'), 'the letters')
            until(lambda: self.count(self.aside, 'ready') == 5, 'the drops')

    def test_a_backup_brings_back_an_aside_that_is_larger_than_its_limit(self):
        self.do('mailbox create @ --max-bytes 4KiB')
        self.feed(self.name, 200, 1)
        self.fail_all(self.name, requeue=False)
        self.expect_letters(self.name, 200)
        self.do('backup saved', 'mailbox delete @', 'mailbox delete @.aside', 'restore saved --mailbox @')
        self.assertEqual((self.count(self.aside, 'ready'), self.count(self.aside, 'dropped')), (200, 0))


class Ends(Jobs):
    shared = dict()

    def test_only_an_empty_and_unused_aside_ends_with_its_mailbox(self):
        names = [f'{self.name}.{kind}' for kind in ('full', 'consumed', 'chosen', 'bound', 'empty')]
        full, consumed, chosen, bound, empty = names
        for name in names:
            self.do(f'mailbox create {name} --replicas 1', f'mailbox create {name}.aside')
        self.give_up(full, 'job')
        self.expect(f'{full}.aside', ['job'])
        self.do(f'mailbox update {chosen}.aside --ttl 30d', f'exchange bind amq.fanout {bound}.aside')
        self.cluster.background(f'consume {consumed}.aside')
        until(lambda: self.subscription(f'{consumed}.aside')['consumers'], 'the consumer')
        for name in names:
            self.do(f'mailbox delete {name}')
        until(lambda: f'{empty}.aside' not in self.names(), 'the end of the empty one')
        self.assertEqual([name for name in names if f'{name}.aside' in self.names()], names[:-1])
        self.assertEqual(harness.bodies(self.cluster.consume(f'{full}.aside', 1)), ['job'])
        until(lambda: f'{full}.aside' not in self.names(), 'the end of the drained one')

    def test_a_mailbox_that_returns_at_any_moment_loses_no_letter(self):
        self.do('mailbox create @')
        for turn in range(5):
            self.give_up(self.name, f'job{turn}')
            self.expect(self.aside, [f'job{turn}'])
            self.do('mailbox purge @.aside', 'mailbox delete @')
            if turn % 2:
                until(lambda: self.aside not in self.names(), 'its end')
            self.do('mailbox create @')

    def test_purge_and_delete_say_what_stays(self):
        self.do('mailbox create @')
        self.assertNotIn('aside', self.do('mailbox purge @').stderr)
        self.give_up(self.name, 'one', 'two')
        self.expect(self.aside, ['one', 'two'])
        for command in 'purge', 'delete':
            self.assertIn(f"2 failed messages stay in '{self.aside}'", self.do(f'mailbox {command} @').stderr)

    def test_nothing_is_set_aside_inside_an_aside(self):
        self.do('mailbox create @', 'publish @ job', 'mailbox set-aside @ --offset 0')
        self.expect(self.aside, ['job'])
        self.assertIn('is an aside', self.do('mailbox set-aside @.aside --offset 0', check=False).stderr)
        self.assertNotIn(f'{self.aside}.aside', self.names())
        for name, is_offered in (self.name, True), (self.aside, False):
            rights = json.loads(self.cluster['n1'].http(f'/api/v1/rights?mailbox={name}')[1])
            self.assertEqual(rights['set_aside'], is_offered)


class Replicas(Jobs):
    def nodes(self, name):
        return self.cluster.json('mailbox show', name)['partitions'][0]['replicas']

    def test_an_aside_has_the_replicas_of_its_source(self):
        self.cluster = self.start(3)
        for name in 'a', 'b', 'c':
            self.do(f'mailbox create {name} --replicas 1')
            self.give_up(name, 'job')
            self.expect(f'{name}.aside', ['job'])
            self.assertEqual(self.nodes(f'{name}.aside'), self.nodes(name))
        self.do('mailbox update a --replicas 3', 'mailbox update b.aside --replicas 2', 'mailbox update b --replicas 3')
        until(lambda: len(self.nodes('a.aside')) == 3, 'the copies')
        self.expect_settings('b.aside', replicas=2)


if __name__ == '__main__':
    harness.main()
