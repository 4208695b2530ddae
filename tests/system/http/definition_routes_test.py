# SPDX-License-Identifier: Apache-2.0
"""The routes of the JSON API that create, change and delete: their input, and the rights of a tenant."""

import json
import types

import harness


class Routes(harness.Case):
    shared = dict(count=1, tls=True)

    def ask(self, path, user=None, method='POST', **body):
        """@ stands for the virtual host of the test."""
        status, text = self.cluster['n1'].http(
            '/api/' + path.replace('@', self.name), user, {'Content-Type': 'application/json'},
            method=method, data=json.dumps(body).replace('@', self.name).encode())
        return status, text

    def done(self, *request, **body):
        status, text = self.ask(*request, **body)
        self.assertLess(status, 300, text)
        return json.loads(text or 'null')

    def cli(self, line):
        return self.cluster.cli(f'--vhost {self.name} {line}').stdout

    def tenant(self, write='^own'):
        user = types.SimpleNamespace(name=self.name, secret='a long password')
        self.done('vhosts/@', method='PUT')
        self.done('v1/users', name='@', password=user.secret, tags=['management'], new=True)
        self.done('permissions/@/@', method='PUT', configure='^own', write=write, read='^own')
        return user

    def test_a_tenant_gets_a_mailbox_with_an_aside(self):
        user = self.tenant(write='^own|^amq.default$')
        self.assertTrue(self.done('v1/mailboxes', user, name='own', vhost='@')['new'])
        self.assertFalse(self.done('v1/mailboxes', user, name='own', vhost='@')['new'])
        self.assertEqual(self.ask('v1/mailboxes', user, name='own', vhost='@', settings={'partitions': '2'})[0], 409)
        self.cli('publish own job')
        self.cluster.cli(f'--vhost {self.name} consume own --count 1 --exec', 'exit 65')
        harness.until(lambda: '"moved":1' in self.ask('v1/mailboxes/vh.@.own.aside/redrive', user)[1], 'the redrive')

    def test_a_tenant_changes_only_its_own(self):
        user = self.tenant()
        for name in 'own', 'other':
            self.cli(f'mailbox create {name}')
            self.cli(f'exchange create {name} --type direct')
            self.cli(f'exchange bind {name} {name}')
        own, other = 'vh.@.own', 'vh.@.other'
        before = self.cluster.cli('definitions export').stdout
        for path, body in (
                ('mailboxes', dict(name='new', vhost='@')), ('mailboxes', dict(name='own', vhost='/')),
                ('mailboxes', dict(name='own2', vhost='@', settings={'dead-letter': 'other'})),
                (f'mailboxes/{other}/settings', dict(settings={'ttl': '1s'})), (f'mailboxes/{other}/delete', {}),
                (f'mailboxes/{other}/purge', dict(subscription='default')),
                (f'mailboxes/{own}/bind', dict(exchange='other')), (f'exchanges/{own}/bind', dict(queue='other')),
                (f'exchanges/{own}/bind', dict(exchange='other')), (f'exchanges/{other}/delete', {}),
                (f'exchanges/{other}/unbind', dict(target=other, properties_key='~')),
                ('exchanges', dict(name='new', vhost='@', type='direct')),
                ('exchanges', dict(name='own2', vhost='@', type='direct', alternate='other')),
                ('users', dict(name='@', tags=['administrator']))):
            self.assertIn(self.ask(f'v1/{path}', user, **body)[0], (403, 404), (path, body))
        self.assertEqual(self.cluster.cli('definitions export').stdout, before)
        self.done(f'v1/mailboxes/{own}/settings', user, settings={'ttl': '1h'})
        self.done(f'v1/exchanges/{own}/unbind', user, target=own, properties_key='~')
        self.done(f'v1/mailboxes/{own}/bind', user, exchange='own', key='k')
        self.done(f'v1/exchanges/{own}/delete', user)
        self.done(f'v1/mailboxes/{own}/delete', user, if_empty=True)

    def test_a_permission_on_a_subscription_is_enough(self):
        user = self.tenant()
        self.done('permissions/@/@', method='PUT', configure='^log/own$', write='', read='^log/own$')
        self.cli('mailbox create log --stream')
        for name in 'own', 'other':
            self.cli(f'subscription create log {name}')
        for change in 'purge', 'delete':
            path = f'v1/mailboxes/vh.@.log/{change}'
            harness.until(lambda: self.ask(path, user, subscription='own')[0] == 200, change)
            self.assertEqual(self.ask(path, user, subscription='other')[0], 403)
        self.assertEqual(self.ask(path, user)[0], 403)

    def test_an_exclusive_queue_stays_with_its_connection(self):
        channel = self.enterContext(self.cluster['n1'].pika(virtual_host=self.name)).channel()
        channel.queue_declare('q', exclusive=True)
        self.assertEqual(self.ask('v1/mailboxes/vh.@.q/delete')[0], 403)
        self.assertEqual(self.ask('v1/mailboxes/vh.@.q/bind', exchange='amq.fanout')[0], 403)

    def test_wrong_requests_change_nothing(self):
        self.cli('mailbox create q')
        self.cli('publish q job')
        before = self.cluster.cli('definitions export').stdout
        for path, body, cause in (
                ('mailboxes', dict(name='a b'), 'add the vhost'), ('mailboxes', dict(name='', vhost='@'), '255'),
                ('mailboxes', dict(name='a', vhost='x' * 256), '255'), ('mailboxes', dict(name='a', ttl='1s'), 'ttl'),
                ('mailboxes', dict(name='a', settings={'aside': 'true'}), 'no setting'),
                ('mailboxes?dry-run=true', dict(name='a'), 'JSON body'),
                ('mailboxes/vh.@.q/settings', dict(settings={'partitions': '2'}), 'fixed'),
                ('mailboxes/vh.@.q/delete', dict(if_empty=True), 'not empty'),
                ('mailboxes/vh.@.q/delete', dict(dry_run=True), 'no dry-run'),
                ('mailboxes/vh.@.q/delete?if-empty=true', {}, 'JSON body'),
                ('mailboxes/vh.@.q/purge', dict(subscription='default', dry_run=True), 'dry_run'),
                ('mailboxes/vh.@.q/bind', dict(exchange='amq.match', headers={'n': 1}), 'headers'),
                ('mailboxes/vh.@.q/bind', {}, 'an exchange'), ('exchanges', dict(name='x', type='fan'), 'fanout'),
                ('exchanges/x/unbind', dict(target='vh.@.q', properties_key='%00'), 'properties_key'),
                ('users', dict(name='nobody', tags=[]), 'not found')):
            status, text = self.ask(f'v1/{path}', **body)
            self.assertIn(cause, text, path)
            self.assertIn(status, (400, 404, 409), path)
        self.assertEqual(self.cluster.cli('definitions export').stdout, before)

    def test_a_shortened_name_makes_no_second_host(self):
        self.cluster.cli('--vhost типография mailbox create q')
        host = self.cluster.json('--vhost типография mailbox show q')['vhost']
        status, text = self.ask(f'policies/{host}/p/settings', method='PUT', pattern='', definition={},
                                settings={'ttl': '1h'})
        self.assertEqual((status, 'full name' in text), (400, True))
        self.cluster.cli('vhost create типография')
        names = harness.until(lambda: 'типография' in (text := self.cluster['n1'].http('/api/v1/vhosts')[1]) and text)
        self.assertEqual(json.loads(names)['shortened'], {host: 'типография'})


if __name__ == '__main__':
    harness.main()
