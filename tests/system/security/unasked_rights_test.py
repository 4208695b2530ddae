# SPDX-License-Identifier: Apache-2.0
"""Nobody gains a right unasked: manage reads no messages, and the tag monitoring shows no other tenant."""

import json

import pika

import harness
from harness import until

REFUSAL = 'without the right --consume on'


class ManageReadsNothing(harness.Case):
    """The user may manage and publish everywhere, but reads only @.own*."""
    shared = dict(tls=True)

    def setUp(self):
        super().setUp()
        self.user = self.cluster.user(self.name, f'--manage * --publish * --consume {self.name}.own*')
        self.do('mailbox create @', 'mailbox create @.own')

    def allowed(self, *lines):
        self.do(*lines, user=self.user)

    def refused(self, *lines):
        for line in lines:
            self.assertIn(REFUSAL, self.do(line, user=self.user, check=False).stderr, line)

    def test_targets(self):
        self.refused('mailbox update @ --dead-letter @.own', 'mailbox create @.new --dead-letter @.own',
                     'mailbox update @ --dead-letter @.own_later')
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, f'403.*{REFUSAL}'):
            self.enterContext(self.cluster['n1'].pika(self.user)).channel().queue_declare(
                f'{self.name}.new', arguments={'x-dead-letter-exchange': '',
                                               'x-dead-letter-routing-key': f'{self.name}.own'})
        self.allowed('mailbox create @.dead', 'mailbox update @ --dead-letter @.dead',
                     'mailbox update @ --ttl 1h --yes', 'mailbox create @.own2 --dead-letter @.own')

    def test_two_steps(self):
        self.allowed('mailbox create @.between', 'mailbox update @ --dead-letter @.between',
                     'mailbox update @.between --dead-letter @', 'mailbox create @.other --dead-letter @')
        self.refused('mailbox update @.between --dead-letter @.own')
        self.do('mailbox create @.open --dead-letter @.own')
        self.refused('mailbox update @ --dead-letter @.open')

    def test_settings(self):
        self.do('mailbox create @.set --dead-letter @.own', 'mailbox create @.ruled',
                'policy set @ ^@.ruled$ --dead-letter @.own')
        for name in '@.set', '@.ruled':
            self.refused(f'mailbox update {name} --ttl 1s --dead-letter-on expired --yes',
                         f'mailbox update {name} --max-messages 1 --overflow drop-oldest --yes')
            self.allowed(f'mailbox update {name} --dispatch least-loaded')
        self.allowed('mailbox create @.set --dead-letter @.own')

    def test_exchanges(self):
        self.allowed(*(f'exchange create @.{name} --type fanout' for name in ('in', 'dead', 'open', 'own')),
                     'exchange bind @.in @', 'exchange bind @.own @.own', 'exchange bind @.in @.dead --to-exchange',
                     'mailbox update @ --dead-letter-exchange @.dead')
        self.do('exchange bind @.open @.own')
        self.refused('exchange bind @.in @.own', 'exchange bind @.dead @.own',
                     'exchange bind @.in @.own --to-exchange', 'exchange bind @.in @.open --to-exchange',
                     'exchange create @.new --type direct --alternate @.own',
                     'mailbox update @ --dead-letter-exchange @.open')
        self.allowed('exchange bind @.open @.own', 'exchange unbind @.open @.own')

    def test_asides(self):
        self.do('publish @ salary', 'mailbox create @.aside', 'mailbox update @.aside --dead-letter @.own')
        self.refused('mailbox set-aside @ --offset 0')
        self.do('mailbox create @.plain', 'publish @.plain salary')
        self.allowed('mailbox set-aside @.plain --offset 0')
        until(lambda: self.do('mailbox peek @.plain.aside').stdout, 'the letter')
        self.refused('mailbox update @.plain.aside --dead-letter @.own')
        for line in 'mailbox peek @.plain.aside', 'mailbox export @', 'mailbox redrive @.plain.aside --to @.own':
            self.assertIn('may not', self.do(line, user=self.user, check=False).stderr, line)

    def test_subscriptions(self):
        self.do("user permit @ '' '' mine")
        until(lambda: 'permissions' in self.do('user list').stdout, 'the permission')
        self.assertIn('may not consume', self.do('subscription create @ mine', user=self.user, check=False).stderr)
        self.allowed('subscription create @ theirs')


class Monitoring(harness.Case):
    shared = dict(tls=True)

    def setUp(self):
        super().setUp()
        self.do('--vhost @ mailbox create jobs', '--vhost other mailbox create jobs')

    def request(self, method, path, body=None, user=None):
        data = body and json.dumps(body).encode()
        return self.cluster['n1'].http(f'/api/{path}', user, {'Content-Type': 'application/json'},
                                       method=method, data=data)

    def tag(self, *tags):
        self.assertEqual(self.request('PUT', f'users/{self.name}', {'tags': tags})[0], 204)
        self.assertCountEqual(json.loads(self.request('GET', f'users/{self.name}')[1])['tags'], tags)

    def expect_hosts(self, user, *hosts):
        def listed():
            return {mailbox['name'] for mailbox in self.cluster.json('mailbox list', user=user)['mailboxes']}
        until(lambda: self.cluster.cli('cluster status', user=user), 'the nodes')
        names = {f'vh.{host}.jobs' for host in hosts}
        until(lambda: listed() & {f'vh.{self.name}.jobs', 'vh.other.jobs'} == names, f'the mailboxes of {hosts}')

    def restore_from_exports(self):
        """Yields after each format: mailroom's and RabbitMQ's."""
        for text in self.do('definitions export').stdout, self.request('GET', 'definitions')[1]:
            self.do('user delete @')
            self.do('definitions apply -', input=text)
            yield

    def test_tenant(self):
        user = self.cluster.user(self.name, f'--consume vh.{self.name}.*')
        self.tag('administrator', 'monitoring')
        self.tag('monitoring')
        self.expect_hosts(user, self.name)
        self.tag()
        until(lambda: self.cluster.cli('cluster status', user=user, check=False).returncode, 'the end of the right')
        self.assertEqual(self.request('POST', 'v1/users', {'name': self.name, 'tags': ['monitoring']})[0], 200)
        self.expect_hosts(user, self.name)
        until(lambda: 'may not' in self.cluster.cli('policy list', user=user, check=False).stderr, 'the refusal')
        until(lambda: self.request('GET', 'v1/events', user=user)[0] == 403, 'the refusal of the events')
        for path in 'queues', 'v1/mailboxes':
            until(lambda: 'vh.other' not in (text := self.request('GET', path, user=user)[1]) and
                  '"other"' not in text and 'jobs' in text, path)
        until(lambda: [host['name'] for host in json.loads(self.request('GET', 'vhosts', user=user)[1])] == [self.name],
              'only the own virtual host')
        self.assertIn('no majority of replicas, first', self.do('--json cluster status').stdout)
        self.assertNotIn(', first', self.do('--json cluster status', user=user).stdout)
        self.do('user update @ --max-connections 9')
        for _ in self.restore_from_exports():
            self.expect_hosts(user, self.name)
        self.do('user update @ --observe')
        self.expect_hosts(user, self.name, 'other')

    def test_observer(self):
        user = self.cluster.user(self.name, '--observe')
        self.tag('monitoring', 'management')
        self.expect_hosts(user, self.name, 'other')
        for _ in self.restore_from_exports():
            self.expect_hosts(user, self.name, 'other')


if __name__ == '__main__':
    harness.main()
