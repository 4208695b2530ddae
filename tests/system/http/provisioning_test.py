# SPDX-License-Identifier: Apache-2.0
"""The management API's routes for users, permissions, policies, limits and definitions."""

import base64
import hashlib
import json
import types
from concurrent.futures import ThreadPoolExecutor

import harness

ALL = dict(configure='.*', write='.*', read='.*')


def hashed(password, salt=b'salt'):
    return base64.b64encode(salt + hashlib.sha256(salt + password.encode()).digest()).decode()


class Requests(harness.Case):
    def ask(self, method, path, body=None, user=None, node=0):
        """@ stands for the name of the test, which its virtual host and its user have."""
        data = None if body is None else json.dumps(body).replace('@', self.name).encode()
        status, text = self.cluster.nodes[node].http('/api/' + path.replace('@', self.name), user,
                                                     {'Content-Type': 'application/json'}, method=method, data=data)
        has_keys = (method, path, status) == ('GET', 'definitions', 200)
        self.assertNotRegex(text, r'mrs1_|c2Fsd' if has_keys else r'mr[ps]1_|password\.[0-9a-f]|c2Fsd')
        return status, text and json.loads(text)

    def expect(self, status, *request, **options):
        got, reply = self.ask(*request, **options)
        self.assertEqual(got, status, (request, reply))
        return reply

    def get(self, path, user=None):
        return self.expect(200, 'GET', path, user=user)

    def login(self, password='p'):
        return types.SimpleNamespace(name=self.name, secret=password)

    def stored(self):
        return self.cluster.cli('definitions export').stdout

    def first_login(self, user):
        """A key replaces the user's imported hash only after the reply. That must not happen amid a comparison."""
        def keys():
            return self.cluster.json('definitions export')['users'][user.name]['keys']
        imported = keys()
        self.get('whoami', user)
        harness.until(lambda: keys() != imported, 'the key of the password')


class Provisioning(Requests):
    shared = dict(count=3, tls=True, config={'failure': {'timeout': '5s'}})

    def setUp(self):
        super().setUp()
        self.expect(201, 'PUT', 'vhosts/@')

    def test_user(self):
        self.expect(201, 'PUT', 'users/@', dict(password='p', tags='own, policymaker,monitoring'))
        self.assertEqual(self.get('whoami', self.login())['tags'], ['own', 'policymaker', 'monitoring'])
        self.assertEqual([self.ask('PUT', 'permissions/@/@', ALL)[0] for _ in range(2)], [201, 204])
        self.assertEqual(self.get('vhosts/@/permissions'), [dict(ALL, user=self.name, vhost=self.name)])
        self.assertEqual(self.get('users/@')['tags'], ['own', 'policymaker', 'monitoring'])
        self.cluster.cli(f'user update {self.name} --no-observe')
        listed, = [user for user in self.get('users/') if user['name'] == self.name]
        self.assertEqual(listed['tags'], ['own', 'policymaker'])
        for body in listed, dict(tags=['management']):
            self.expect(204, 'PUT', 'users/@', body)
            self.assertEqual(self.get('users/@'), {**self.get('users/@'), 'tags': body['tags'], 'has_password': True})
        self.expect(204, 'PUT', 'users/@', dict(tags=['management'], password_hash=''))
        harness.until(lambda: self.ask('GET', 'whoami', user=self.login())[0] == 401, 'the end of the login')
        for path in 'permissions/@/@', 'users/@':
            self.assertEqual([self.ask(method, path)[0] for method in ('DELETE', 'DELETE', 'GET')], [204, 404, 404])

    def test_refusals_change_nothing(self):
        self.expect(201, 'PUT', 'users/@', dict(password_hash=hashed('p'), tags='policymaker,monitoring'))
        self.first_login(self.login())
        self.expect(201, 'PUT', 'permissions/@/@', ALL)
        policy = dict(pattern='^none', definition={'max-length': 1, 'consumer-disconnected-timeout': 9})
        for vhost in '@', '%2F':
            self.expect(201, 'PUT', f'policies/{vhost}/p', policy)
        self.assertEqual([p['vhost'] for p in self.get('policies', self.login())], [self.name])
        before = self.stored()
        for path in 'users', 'users/@', 'permissions', 'definitions', 'definitions/@', 'policies/%2F':
            self.expect(401, 'GET', path, user=self.login())
        for path, body in [
                ('users/@', {}), ('users/@', dict(tags='', password_hash='c2FsdA==')), ('users/node', dict(tags='')),
                ('users/@', dict(tags='', password='p' * 257)), ('users/@', dict(tags='t' * 1025)),
                ('users/anonymous', dict(tags='administrator')), ('users/%FF', dict(tags='')),
                ('permissions/@/@', dict(ALL, read='(')), ('permissions/@/@', {}), ('permissions/none/@', ALL),
                ('permissions/@/none', ALL), ('policies/@/p', dict(policy, pattern='(')),
                ('policies/@/q?dry-run=1', policy), ('policies/@/q?dry-run', policy), ('vhosts/new?dry-run=true', {}),
                *(('policies/@/p', dict(policy, definition=keys))
                  for keys in ({}, {'max-lenght': 1}, {'expires': 0}, {'federation-upstream': 'a'})),
                ('vhost-limits/@/max-other', dict(value=1)), ('user-limits/@/max-channels', dict(value=1 << 40))]:
            self.expect(400, 'PUT', path, body)
            self.expect(401, 'PUT', path, body, self.login())
        self.expect(400, 'POST', 'definitions', dict(vhosts=[dict(name='new')], policies=[dict(name='p')]))
        self.expect(400, 'DELETE', 'vhosts/@?dry_run=true')
        self.assertIn('no shovels', self.expect(405, 'PUT', 'parameters/shovel/@/s', {})['reason'])
        self.assertEqual(self.stored(), before)

    def test_parallel_changes(self):
        def put_all(changes):
            with ThreadPoolExecutor(12) as pool:
                replies = pool.map(lambda i: self.ask('PUT', *changes[i], node=i % 3), range(len(changes)))
                self.assertEqual([reply for reply in replies if reply[0] > 204], [])
        limits = {'max-connections': 3, 'max-channels': 0}
        put_all([('users/@', dict(tags=''))] * 4 + [(f'vhosts/@{i}', {}) for i in range(8)])
        put_all([('users/@', dict(tags='a', password_hash=hashed('p'))),
                 *((f'user-limits/@/{name}', dict(value=n)) for name, n in limits.items()),
                 *((f'permissions/@{i}/@', ALL) for i in range(8)),
                 *((f'vhost-limits/@/max-{name}', dict(value=5)) for name in ('queues', 'connections')),
                 *((f'policies/@/{i}', dict(pattern='', definition={'expires': 9})) for i in range(8))])
        self.assertEqual([len(self.get(path)) for path in ('users/@/permissions', 'policies/@')], [8, 8])
        self.assertEqual((self.get('user-limits/@')[0]['value'], self.get('users/@')['tags']), (limits, ['a']))
        self.expect(204, 'DELETE', 'vhost-limits/@/max-queues')
        self.assertEqual(self.get('vhost-limits/@'), [dict(vhost=self.name, value={'max-connections': 5})])

    def test_price(self):
        self.expect(201, 'PUT', 'queues/@/q', dict(durable=True))
        self.cluster.cli(f'publish --vhost {self.name} q a b c')
        policy = dict(pattern='q', definition={'max-length': 1})
        price = self.expect(200, 'PUT', 'policies/@/p?dry-run=true', policy)
        self.assertEqual(price['mailboxes'][0]['text'], 'would remove 2 stored messages')
        self.assertEqual(self.expect(200, 'DELETE', 'vhosts/@?dry-run=true')['removed'], 3)
        self.expect(201, 'PUT', 'policies/@/p', policy)
        harness.until(lambda: 'a change of its settings removes 2' in self.cluster.cli('events').stdout, 'the event')
        self.assertEqual(self.expect(200, 'DELETE', 'policies/@/p?dry-run=true')['removed'], 0)
        self.assertEqual([self.ask('DELETE', 'policies/@/p')[0] for _ in range(2)], [204, 404])

    def test_own_objects_stay(self):
        self.cluster.user(self.name, '--observe --publish jobs')
        self.expect(201, 'PUT', 'users/@2', dict(password_hash=hashed('p'), tags='b,a'))
        for line in ('mailbox create failed', 'mailbox create jobs --partitions 2 --retain 1h --max-messages 9',
                     'exchange create x --type topic', 'exchange bind x jobs --key a', 'policy set exempt ^failed',
                     'mailbox create vh.other.q', 'exchange bind x vh.other.q',
                     'policy set own ^jobs --max-deliveries 5 --dead-letter failed --retain 2h --ttl 1h'):
            self.cluster.cli(line)
        before, file = self.stored(), self.cluster.folder / 'export.json'
        for path in 'users/@', 'policies/%2F/own', 'policies/%2F/exempt':
            self.expect(204, 'PUT', path, self.get(path))
        self.expect(204, 'POST', 'definitions', self.get('definitions'))
        file.write_text(json.dumps(self.get('definitions')))
        self.cluster.cli('definitions apply', file)
        self.assertEqual(self.stored(), before)
        policy = self.get('policies/%2F/own')
        self.assertEqual(policy['definition'].pop('message-ttl'), 3600000)
        policy['definition']['max-length'] = 7
        self.expect(204, 'PUT', 'policies/%2F/own', policy)
        self.assertEqual(self.get('policies/%2F/own'), policy)
        self.assertEqual(self.cluster.json('mailbox show jobs')['policy'], 'own')

    def test_import(self):
        self.expect(201, 'PUT', 'users/@', dict(password='p', tags='administrator'))
        file = dict(
            users=[dict(name=name, password_hash=hashed('new'), tags='administrator') for name in ('@', '@2')],
            vhosts=[dict(name='@2')], queues=[dict(name='a b', vhost='@2', arguments={'x-max-length': 2})],
            exchanges=[dict(name='x', vhost='@2', type='topic')],
            bindings=[dict(source='x', vhost='@2', destination='a b', routing_key='#')],
            parameters=[dict(component='operator_policy', vhost='@2', name='o',
                             value=dict(pattern='', definition={'max-length': 1}))])
        self.expect(204, 'POST', 'definitions', file, self.login())
        self.get('users/@2', self.login('new'))
        self.expect(204, 'DELETE', 'users/@', user=self.login('new'))
        self.expect(204, 'POST', 'definitions/@', file)
        first, second = self.get('definitions/@'), self.get('definitions/@2')
        for section in 'queues', 'exchanges', 'bindings', 'parameters':
            self.assertEqual((len(first[section]), first[section]), (1, second[section]))
        reply = self.expect(200, 'POST', 'definitions', dict(parameters=[dict(component='shovel', name='s')]))
        self.assertIn('shovel', reply['not_carried_over'][0])


if __name__ == '__main__':
    harness.main()
