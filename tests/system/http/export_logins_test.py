# SPDX-License-Identifier: Apache-2.0
"""The export of the management API, imported into an empty cluster, lets its users log in as before."""

import json
import types

import harness
from logins import ALL, SASL_AUTH, SASL_OK, definitions, hashed, login, sasl_outcome

PASSWORD, OTHER = 'the-exported-password', 'another-long-password'


def send(cluster, method, path, body):
    status, text = cluster['n1'].http('/api/' + path, None, {'Content-Type': 'application/json'}, method=method,
                                      data=body.encode())
    if status >= 300:
        raise harness.Failed(f'{method} {path}: {status} {text}')


def outcome(cluster, name, password=PASSWORD):
    return sasl_outcome(cluster['n1'], login(name, password))


def credentials(cluster, name, line):
    path = cluster.folder / f'{name}.login'
    path.touch(0o600)
    path.write_text(f'cluster test\nuser {name}\n{line}\n' + (cluster.secure / 'ca.crt').read_text())
    return types.SimpleNamespace(credentials=path)


class ExportLogins(harness.Case):
    shared = dict(tls=True)

    def export(self):
        status, text = self.cluster['n1'].http('/api/definitions')
        self.assertEqual(status, 200, text)
        return text

    def test_every_kind_of_user_logs_in_everywhere(self):
        methods = 'md5', 'sha256', 'sha512'
        users = [dict(name=name, password=PASSWORD, tags='management') for name in ('plain', 'guest')]
        users += [hashed(name, PASSWORD, method, 'management')
                  for name, method in [*zip(methods, methods), ('used', 'sha256')]]
        names = [user['name'] for user in users]
        send(self.cluster, 'POST', 'definitions', definitions(users, [(name, '/', *ALL) for name in names]))
        self.assertEqual(outcome(self.cluster, 'used'), SASL_OK)
        harness.until(lambda: self.cluster.json('user show used')['keys'][0]['label'].count('.') == 1,
                      'a key in place of the hash')
        self.cluster.cli('user create own --password --publish jobs', input=PASSWORD)
        keyed = self.cluster.user('keyed', '--publish jobs')
        self.do('mailbox create jobs', 'user create anonymous --publish open')

        empty = self.start(tls=True)
        send(empty, 'POST', 'definitions', self.export())
        before, after = (cluster.json('definitions export')['users'] for cluster in (self.cluster, empty))
        self.assertEqual(after, before)
        logins = {name: (PASSWORD, f'password {PASSWORD}') for name in (*names, 'own')}
        logins['keyed'] = keyed.secret, f'secret {keyed.secret}'
        self.assertEqual(outcome(empty, 'md5', OTHER), SASL_AUTH)
        for name, (secret, line) in logins.items():
            with self.subTest(name):
                self.assertEqual(outcome(empty, name, secret), SASL_OK)
                self.assertEqual(empty['n1'].http('/api/whoami', login(name, secret))[0], 200)
                user = credentials(empty, name, line)
                harness.until(lambda: empty.cli('publish jobs one', user=user, check=False).returncode == 0,
                              'the login of the library')

    def test_an_old_export_brings_back_no_password(self):
        for name in 'changed', 'removed':
            send(self.cluster, 'PUT', f'users/{name}', json.dumps(dict(password=PASSWORD, tags='')))
        old = self.export()
        for name, password in ('changed', OTHER), ('removed', ''):
            send(self.cluster, 'PUT', f'users/{name}', json.dumps(dict(password=password, tags='')))
        send(self.cluster, 'POST', 'definitions', old)
        self.assertEqual([outcome(self.cluster, 'changed'), outcome(self.cluster, 'removed'),
                          outcome(self.cluster, 'changed', OTHER)], [SASL_AUTH, SASL_AUTH, SASL_OK])

    def test_an_old_export_revives_no_user_unasked(self):
        cluster = self.start(tls=True)
        send(cluster, 'PUT', 'users/gone', json.dumps(dict(password=PASSWORD, tags='administrator')))
        old = cluster['n1'].http('/api/definitions')[1]
        cluster.cli('user delete gone')
        with self.assertRaisesRegex(harness.Failed, '400 .*user gone.*definitions apply'):
            send(cluster, 'POST', 'definitions', old)
        self.assertEqual(outcome(cluster, 'gone'), SASL_AUTH)
        cluster.cli('definitions apply -', input=old)
        self.assertEqual(outcome(cluster, 'gone'), SASL_OK)

    def test_a_password_in_the_entry_wins(self):
        send(self.cluster, 'PUT', 'users/first', json.dumps(dict(password=PASSWORD, tags='')))
        file = json.loads(self.export())
        file['users'] = [dict(user, name='second', password=OTHER) for user in file['users'] if user['name'] == 'first']
        send(self.cluster, 'POST', 'definitions', json.dumps(file))
        self.assertEqual([outcome(self.cluster, 'second', password) for password in (PASSWORD, OTHER)],
                         [SASL_AUTH, SASL_OK])

    def test_only_administrators_get_keys(self):
        node, observer = self.cluster['n1'], self.cluster.user('observer', '--observe')
        self.assertIn('mrp1_', self.export())
        rows = ('definitions', observer, 401), ('definitions/%2F', None, 200), ('users', None, 200)
        for path, user, expected in rows:
            status, text = node.http('/api/' + path, user)
            self.assertEqual(status, expected, text)
            self.assertNotRegex(text, 'mrp1_|mailroom_login')


if __name__ == '__main__':
    harness.main()
