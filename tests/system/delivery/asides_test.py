# SPDX-License-Identifier: Apache-2.0
"""A job that is given up is kept in NAME.aside, and that aside harms nobody."""

import json

import pika

import harness
from asides import DAYS_14, Steps
from harness import until
from logins import definitions, hashed, login

GIB = 1 << 30


class Keeping(Steps):
    shared = dict()

    def test_rejected_and_exhausted_jobs_are_kept(self):
        self.do('mailbox create @ --max-deliveries 1', 'publish @ odd', 'publish @ unlucky')
        self.assertNotIn(self.aside, self.names())
        self.reject(self.name)
        self.cluster.cli('consume', self.name, '--count=1', '--exec=exit 1', check=False)
        self.expect(self.aside, ['odd', 'unlucky'])
        self.expect_settings(self.aside, aside=True, ttl_ms=DAYS_14, expires_ms=DAYS_14, max_bytes=GIB,
                             overflow='drop-oldest')
        self.do('mailbox create @.aside', 'mailbox redrive @.aside')
        self.expect(self.name, ['odd', 'unlucky'])

    def test_set_aside_makes_the_same_aside(self):
        self.do('mailbox create @ --max-bytes 1MiB --replicas 5', 'publish @ one', 'mailbox set-aside @ --offset 0')
        self.expect_settings(self.aside, aside=True, ttl_ms=DAYS_14, expires_ms=DAYS_14, max_bytes=1 << 20,
                             overflow='drop-oldest', replicas=5)
        self.give_up(self.name, 'two')
        self.do('publish @ three', 'mailbox set-aside @ --offset 2')
        self.expect(self.aside, ['one', 'two', 'three'])

    def test_only_failed_letters_without_a_binding_are_kept(self):
        self.do('exchange create @ --type direct', 'mailbox create @ --dead-letter-exchange @ --dead-letter-on expired',
                'publish @ stale --ttl 1ms')
        until(lambda: self.count(self.name, 'dropped') == 1, 'the expiry')
        self.give_up(self.name, 'failed')
        self.expect(self.aside, ['failed'])

    def test_letters_wait_for_a_subscription_unless_another_target_has_one(self):
        self.do('mailbox create @.idle --no-default', 'mailbox create @ --dead-letter @.idle')
        self.give_up(self.name, 'first')
        self.await_refusal(self.name)
        self.do('subscription create @.idle default')
        self.expect(f'{self.name}.idle', ['first'])
        self.do('exchange create @ --type fanout', 'mailbox create @.deaf --no-default', 'exchange bind @ @.deaf',
                'exchange bind @ @.idle', 'mailbox create @.wide --dead-letter-exchange @')
        self.give_up(f'{self.name}.wide', 'second')
        until(lambda: self.count(f'{self.name}.wide', 'dead') == 1, 'the end of the move')
        self.assertNotIn(self.aside, self.names())

    def test_those_that_discard(self):
        with self.cluster['n1'].pika() as connection:
            connection.channel().queue_declare('declared', durable=True)
        self.do('mailbox create volatile --durability none', 'mailbox create brief --auto-delete',
                'subscription create brief stays', 'mailbox create @', 'mailbox create @.aside')
        self.cluster.background('consume brief --subscription stays')
        for name in 'declared', 'volatile', 'brief', self.aside:
            self.give_up(name, 'junk')
            until(lambda: self.count(name, 'dropped') == 1, f'the drop in {name}')
            self.assertNotIn(f'{name}.aside', self.names())

    def test_a_created_aside_keeps_its_settings(self):
        self.do('mailbox create @', 'mailbox create @.aside --ttl 1s')
        self.expect_settings(self.aside, aside=True, ttl_ms=1000, expires_ms=0, max_bytes=GIB)
        self.give_up(self.name, 'junk')
        until(lambda: self.count(self.aside, 'expired') == 1, 'the expiry')

    def test_an_amqp_consumer_may_declare_the_aside(self):
        self.do('mailbox create @', 'mailbox create @2')
        self.give_up(self.name + '2', 'earlier')
        self.expect(f'{self.name}2.aside', ['earlier'])
        with self.cluster['n1'].pika() as connection:
            for name in 2 * [self.aside, f'{self.name}2.aside']:
                connection.channel().queue_declare(name, durable=True)
        self.give_up(self.name, 'later')
        self.expect(self.aside, ['later'])

    def test_a_full_aside_drops_its_oldest(self):
        self.do('mailbox create @ --max-bytes 2KiB')
        for letter, size in ('a', 700), ('b', 700), ('c', 700), ('d', 1900):
            self.give_up(self.name, letter * size)
            until(lambda: self.bodies(self.aside)[-1:] == [letter * size], 'the newest letter')
        self.assertEqual(len(self.bodies(self.aside)), 1)

    def test_it_outlives_its_mailbox_and_ends_only_when_empty(self):
        self.do('mailbox create @')
        self.give_up(self.name, 'kept')
        self.expect(self.aside, ['kept'])
        self.do('mailbox delete @', 'mailbox update @.aside --yes --expires 300ms',
                'mailbox create @.clock --expires 1500ms')
        until(lambda: f'{self.name}.clock' not in self.names(), 'several such times')
        self.assertEqual(harness.bodies(self.cluster.consume(self.aside, 1)), ['kept'])
        until(lambda: self.aside not in self.names(), 'its end')
        self.do('mailbox create @')
        self.give_up(self.name, 'again')
        self.expect(self.aside, ['again'])

    def test_only_operator_policies_apply(self):
        self.do('policy set @ ^@ --ttl 1h', 'policy set @ ^@ --max-messages 70 --operator', 'mailbox create @')
        self.give_up(self.name, 'job')
        self.expect(self.aside, ['job'])
        self.expect_settings(self.aside, ttl_ms=DAYS_14, max_messages=70, overflow='drop-oldest')

    def test_long_names(self):
        fits, long = 'f' * 122, 'l' * 123
        for name in fits, long:
            self.do(f'mailbox create {name}')
            self.give_up(name, 'job')
        self.expect(f'{fits}.aside', ['job'])
        self.await_refusal(long)
        self.do('mailbox create @', f'mailbox update {long} --dead-letter @')
        self.expect(self.name, ['job'])

    def test_an_ordinary_mailbox_with_the_name_gets_no_letters(self):
        self.do('mailbox create @.aside --max-messages 5', 'mailbox create @')
        self.expect_settings(self.aside, aside=False, ttl_ms=0, overflow='reject')
        self.give_up(self.name, 'private')
        self.await_refusal(self.name)
        self.do('publish @ other')
        self.assertIn('is no aside', self.do('mailbox set-aside @ --offset 1', check=False).stderr)
        self.assertEqual(self.bodies(self.aside), [])
        self.do('mailbox delete @.aside')
        self.expect(self.aside, ['private'])

    def test_the_setting_needs_the_name_and_a_lasting_mailbox(self):
        self.assertIn('NAME.aside', self.define(self.name, aside=True))
        self.assertIn('an aside is no', self.define(self.aside, aside=True, durability='none'))


class Hosts(Steps):
    shared = dict()

    def test_asides_count_as_queues_only_beyond_their_allowance(self):
        self.do('vhost create one --max-queues 2', 'mailbox create vh.one.a')
        self.give_up('vh.one.a', 'job')
        self.expect('vh.one.a.aside', ['job'])
        self.do('mailbox create vh.one.b', 'publish vh.one.b job', 'mailbox set-aside vh.one.b --offset 0')
        self.cluster.restart()
        self.do('mailbox delete vh.one.a', 'mailbox delete vh.one.b', 'mailbox create vh.one.c',
                'mailbox create vh.one.d')
        self.assertIn('max-queues', self.do('mailbox create vh.one.a', check=False).stderr)
        self.give_up('vh.one.d', 'job')
        self.expect('vh.one.d.aside', ['job'])
        self.do('mailbox delete vh.one.d')
        self.assertIn('asides of deleted mailboxes', self.do('mailbox create vh.one.e', check=False).stderr)
        self.do('mailbox create vh.one.d', 'mailbox delete vh.one.d', 'mailbox delete vh.one.b.aside',
                'mailbox create vh.one.e')
        self.assertEqual([self.bodies(f'vh.one.{name}.aside') for name in 'ad'], [['job'], ['job']])

    def test_letters_that_move_together_are_not_dropped_for_counting_twice(self):
        for host, limit in ('many', '--max-messages 1000'), ('large', '--max-bytes 10MiB'):
            jobs = f'vh.{host}.jobs'
            self.do(f'vhost create {host} {limit}', f'mailbox create {jobs}')
            self.cluster.cli('publish', jobs, 'x' * 10000, '--count=900')
            with self.cluster['n1'].pika(virtual_host=host) as connection:
                channel = connection.channel()
                tags = [until(lambda: channel.basic_get('jobs')[0]).delivery_tag for _ in range(900)]
                channel.basic_nack(tags[-1], multiple=True, requeue=False)
            until(lambda: self.count(jobs, 'dead') == 900, 'the letters')
            self.assertEqual(self.do(f'mailbox redrive {jobs}.aside').stdout, 'moved 900 messages\n')

    def test_publishers_do_not_wait_for_an_aside_whose_letters_are_held(self):
        self.do('vhost create held --max-messages 100', 'mailbox create vh.held.jobs')
        self.give_up('vh.held.jobs', *map(str, range(90)))
        until(lambda: self.count('vh.held.jobs', 'dead') == 90, 'the letters')
        self.cluster.background('consume vh.held.jobs.aside --no-ack --credit 100')
        until(lambda: self.count('vh.held.jobs.aside', 'leased') == 90, 'the leases')
        for _ in range(10):
            self.do('publish vh.held.jobs live --count 10')
        self.assertIn('max-messages', self.do('--timeout 1s publish vh.held.jobs more', check=False).stderr)

    def test_the_default_size_grows_with_that_of_the_mailbox(self):
        self.do('mailbox create growing --max-bytes 1MiB')
        self.give_up('growing', 'job')
        self.expect('growing.aside', ['job'])
        for update, size in (('growing --max-bytes 5MiB', 5), ('growing --max-bytes 2MiB', 5),
                             ('growing.aside --max-bytes 3MiB', 3), ('growing --max-bytes 9MiB', 3)):
            self.do(f'mailbox update {update}')
            self.expect_settings('growing.aside', max_bytes=size << 20)


class Rights(Steps):
    shared = dict(tls=True)

    def expect_denied(self, user, *lines):
        for line in lines:
            self.assertIn('may not', self.do(line, user=user, check=False).stderr, line)

    def test_an_aside_has_the_rights_of_its_mailbox(self):
        owner = self.cluster.user('owner', '--manage orders --consume orders --publish orders')
        other = self.cluster.user('other', '--manage orders.* --consume orders.* --publish orders.*')
        worker = self.cluster.user('worker', '--consume orders')
        self.do('mailbox create orders', user=owner)
        self.expect_denied(other, 'mailbox create orders.aside', 'mailbox create orders.aside --auto-delete')
        self.give_up('orders', 'private')
        self.expect('orders.aside', ['private'])
        self.expect_denied(other, 'mailbox peek orders.aside', 'consume orders.aside', 'publish orders.aside x',
                           'mailbox delete orders.aside', 'mailbox update orders.aside --ttl 1h')
        self.assertEqual(self.do('mailbox peek orders.aside', user=worker).stdout, 'private\n')
        self.expect_denied(worker, 'mailbox redrive orders.aside')
        for user, may in (owner, True), (other, False):
            self.assertEqual('orders.aside' in self.do('mailbox list', user=user).stdout, may)
        self.do('mailbox redrive orders.aside', user=owner)
        self.reject('orders')
        self.expect('orders.aside', ['private'])
        self.do('mailbox delete orders')
        self.expect_denied(other, 'mailbox peek orders.aside')

    def test_a_mailbox_that_was_there_first_keeps_its_rights(self):
        early = self.cluster.user('early', '--manage bills.* --consume bills.* --publish bills.*')
        late = self.cluster.user('late', '--manage bills --consume bills')
        self.assertIn('may not', self.define('bills.aside', early, aside=True))
        self.do('mailbox create bills.aside', user=early)
        self.do('mailbox create bills', user=late)
        self.do('publish bills.aside own', 'consume bills.aside --count 1', user=early)
        self.expect_denied(late, 'mailbox peek bills.aside')

    def test_permissions_over_amqp_and_http(self):
        node = self.cluster['n1']
        patterns = {'exact': '^mail$', 'below': r'^mail\.'}
        self.cluster.cli('definitions apply -', input=definitions(
            [hashed(name, tags='management') for name in patterns],
            [(name, '/', pattern, pattern, pattern) for name, pattern in patterns.items()]))
        self.do('mailbox create mail')
        self.give_up('mail', 'private')
        self.expect('mail.aside', ['private'])
        get = json.dumps({'count': 1, 'ackmode': 'ack_requeue_true', 'encoding': 'auto'}).encode()
        for name, may in ('exact', True), ('below', False):
            status, text = node.http('/api/queues/%2F/mail.aside/get', login(name), data=get,
                                     headers={'Content-Type': 'application/json'})
            self.assertEqual((status == 200, 'private' in text), (may, may), text)
            rights = json.loads(node.http('/api/v1/rights?mailbox=mail.aside', login(name))[1])
            self.assertEqual(rights['consume'], may)
        with node.pika(login('below')) as connection, self.assertRaisesRegex(pika.exceptions.ChannelClosed, '403'):
            connection.channel().basic_get('mail.aside')
        with node.pika(login('exact')) as connection:
            channel = connection.channel()
            self.assertEqual(until(lambda: channel.basic_get('mail.aside')[2]), b'private')

    def test_quotas_ignore_an_aside_that_is_no_larger(self):
        user = self.cluster.user('small', '--manage q.* --consume q.* --max-mailboxes 2 --max-bytes 2MiB')
        self.do('mailbox create q.a --max-bytes 1MiB', user=user)
        self.give_up('q.a', 'job')
        self.expect('q.a.aside', ['job'])
        self.do('mailbox create q.b --max-bytes 1MiB', 'mailbox create q.b.aside --ttl 1s', user=user)
        self.assertIn('q.*', self.do('mailbox update q.a.aside --max-bytes 2MiB', user=user, check=False).stderr)
        self.assertIn('q.*', self.define('q.c.aside', user, aside=True))
        self.do('mailbox delete q.a', 'mailbox create q.a --max-bytes 1MiB', user=user)

    def test_the_asides_of_deleted_mailboxes_have_a_quota_of_their_own(self):
        for prefix, quota in ('counted', '--max-mailboxes 1'), ('sized', '--max-bytes 1MiB'):
            user = self.cluster.user(prefix, f'--manage {prefix}.* {quota}')
            for name in f'{prefix}.a', f'{prefix}.b':
                self.do(f'mailbox create {name} --max-bytes 1MiB', user=user)
                self.do(f'subscription create {name} audit')
                self.give_up(name, 'job')
                self.expect(f'{name}.aside', ['job'])
                self.do(f'mailbox delete {name}')
            refusal = self.do(f'mailbox create {prefix}.c --max-bytes 1MiB', user=user, check=False).stderr
            self.assertIn('asides of deleted mailboxes', refusal)
            self.do(f'mailbox create {prefix}.b --max-bytes 1MiB', user=user)


class Copies(Steps):
    def test_backups_and_definitions_tell_asides_from_other_mailboxes(self):
        source = self.cluster = self.start()
        self.do('vhost create shop --max-queues 1', 'mailbox create vh.shop.jobs --max-bytes 1MiB',
                'mailbox create gone', 'mailbox create taken.aside', 'mailbox create taken')
        for name in 'vh.shop.jobs', 'gone':
            self.give_up(name, 'job')
            self.expect(f'{name}.aside', ['job'])
        self.do('mailbox delete gone', 'backup saved')
        defined = source.cli('definitions export').stdout
        for line, text in ('definitions apply -', defined), (f'restore {source.folder}/saved', None):
            self.cluster = self.start()
            self.do(line, input=text)
            self.assertEqual(self.do('definitions export').stdout, defined)
            for name, is_aside in ('vh.shop.jobs', True), ('gone', True), ('taken', False):
                self.expect_settings(f'{name}.aside', aside=is_aside)
        self.do('mailbox redrive vh.shop.jobs.aside --unverified')
        self.expect('vh.shop.jobs', ['job'])

    def test_a_file_may_give_an_aside_its_settings(self):
        self.cluster = self.start()
        text = json.dumps({'mailboxes': [{'name': 'jobs.aside', 'ttl': '1s'}, {'name': 'jobs'}]})
        self.do('definitions apply -', 'definitions apply -', input=text)
        self.expect_settings('jobs.aside', aside=True, ttl_ms=1000)


class Failures(Steps):
    def test_the_leader_and_the_controller_die_while_the_aside_is_made(self):
        cluster = self.cluster = self.start(3)
        self.do('mailbox create jobs')
        jobs = [f'job-{number}' for number in range(30)]
        self.do('publish jobs ' + ' '.join(jobs))
        leader, controller = cluster.leader('jobs'), cluster.controller()
        with leader.pika() as connection:
            channel = connection.channel()
            tags = [until(lambda: channel.basic_get('jobs')[0]).delivery_tag for _ in jobs]
            controller.kill('controller')
            channel.basic_nack(tags[-1], multiple=True, requeue=False)
            until(lambda: not self.count('jobs', 'leased'), 'the deaths')
        leader.kill()
        until(lambda: self.count('jobs', 'dead') == len(jobs), 'the end of the move')
        self.assertEqual(self.bodies('jobs.aside'), jobs)


if __name__ == '__main__':
    harness.main()
