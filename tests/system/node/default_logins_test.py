# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""The image's login, `default_users` and the users of its definitions apply at the first start, and later only when
their settings change."""

import json
import shutil

import harness
import earlier
import network
from containers_test import DEPLOY, Engine, OneContainer
from logins import ALL, definitions, hashed

LOADS = 'load_definitions = /etc/rabbitmq/export.json\n'


def variables(password='first', user='boss', prefix='RABBITMQ'):
    return {f'{prefix}_DEFAULT_USER': user, f'{prefix}_DEFAULT_PASS': password}


def export(*names):
    return definitions([hashed(name, 'exported') for name in names], [(name, '/', *ALL) for name in names])


def await_startup(process, log):
    harness.until(lambda: process.poll() is not None or 'Server startup complete' in log.read_text(), 'the start')
    assert process.poll() is None, log.read_text()


class Alone(OneContainer):
    def restart(self, environment, settings='', exported='{}', **options):
        if self.running and self.running['mq'].poll() is None:
            self.stop_container('mq')
        self.launch(environment, {'rabbitmq/rabbitmq.conf': settings, 'rabbitmq/export.json': exported}, **options)
        await_startup(self.running['mq'], self.log)

    def users(self):
        return {u['name']: u for u in json.loads(self.execute('mq', 'mailroom --json user list').stdout)['users']}

    def edit(self, *lines):
        for line in lines:
            self.execute('mq', f'sh -c "echo set-by-the-operator | mailroom user {line}"')
        return self.users()

    def install(self, image, *programs):
        if self.running:
            self.stop_container('mq')
        shutil.rmtree(self.folder / 'image')
        shutil.copytree(image, self.folder / 'image', symlinks=True)
        for program in programs:
            shutil.copy(program, self.folder)

    def test_changes_last_until_their_own_setting_changes(self):
        secret = self.folder / 'secret'
        secret.write_text('from-the-file\n')
        login = {'RABBITMQ_DEFAULT_USER': 'boss', 'RABBITMQ_DEFAULT_PASS_FILE': secret}
        settings = 'default_permissions.read = ^a\ndefault_users.app.password = from-the-file\n'
        self.restart(login, settings)
        edited = self.edit('update boss --password --no-admin --local', 'revoke boss', 'update app --password --admin')
        self.restart(login, settings)
        self.assertEqual(self.users(), edited)
        record = self.folder / 'mq/container-defaults'
        self.assertEqual(record.stat().st_mode & 0o777, 0o600)
        self.assertEqual(len({word for word in record.read_text().split() if word.startswith('$y$')}), 2)
        self.assertNotIn('from-the-file', record.read_text())

        settings += 'default_permissions.read = ^b\ndefault_users.app.tags = monitoring\n'
        self.restart(login, settings)
        app, boss = self.users().values()
        self.assertEqual(boss['permissions'][0]['read'], '^b')
        self.assertEqual({**boss, 'permissions': []}, edited['boss'])
        self.assertEqual((app['admin'], app['observe'], app['keys']), (False, True, edited['app']['keys']))

        edited = self.edit('update boss --no-local', 'permit boss a b c')
        secret.write_text('second\n')
        self.restart(login, settings + 'default_users.app.password = second')
        for name, user in self.users().items():
            self.connect(name, 'second').close()
            self.assertEqual({**user, 'keys': []}, {**edited[name], 'keys': []})

    def test_deletions_last_until_the_password_changes(self):
        settings = 'default_users.a.password = 1\ndefault_users.b.password = 1\nloopback_users.a = true\n'
        login = {'RABBITMQ_DEFAULT_PASS': 'guest', 'MAILROOMD_DATA': '/var/lib/mailroom/${HOSTNAME}'}
        self.restart(login, settings, root=True)
        self.edit('delete guest', 'delete a', 'delete b')
        settings += 'default_users.a.tags = administrator\ndefault_users.b.password = 2\n'
        self.restart(login, settings, root=True)
        self.assertEqual(list(self.users()), ['b'])
        self.assertIn('guest stays deleted', self.log.read_text())
        self.restart({**login, 'RABBITMQ_DEFAULT_PASS': 'second'}, settings, root=True)
        self.assertEqual({name: user['admin'] for name, user in self.users().items()}, dict(b=False, guest=True))

    def test_a_login_that_is_named_again_comes_back(self):
        for name in 'a @ $(b]', 'other', 'a @ $(b]':
            self.restart(variables(user=name))
            self.assertEqual(list(self.users()), [name])

    def test_loaded_users_take_the_place_of_rabbitmqs_login(self):
        self.expect_end('cannot load the definitions', variables(), files={
            'rabbitmq/rabbitmq.conf': LOADS, 'rabbitmq/export.json': '{"queues": ['})
        for login in variables(), variables(), variables('second', 'shop'):
            self.restart(login, LOADS, export('shop'), root=True)
            self.assertRegex(self.log.read_text(), 'warning: default_user .* ignored')
            self.assertEqual(list(self.users()), ['shop'])
            self.connect('shop', 'exported').close()
        self.edit('delete shop')
        for _ in range(2):
            self.restart(variables('second', 'shop', 'MAILROOM'), LOADS, export('shop'))
            self.connect('shop', 'second').close()

    def test_an_ignored_login_stays_ignored(self):
        (self.folder / 'unmounted').mkdir()
        for number, name in enumerate(('shop', 'boss')):
            login = {**variables(), 'MAILROOMD_DATA': f'/var/lib/mailroom/{number}'}
            self.restart(login, LOADS, export(name))
            loaded = self.users()
            self.restart(login, f'load_definitions = {self.folder}/unmounted')
            self.assertEqual(self.users(), loaded)
            self.restart({**login, **variables('second', 'rescue', 'MAILROOM')}, root=True)
            self.connect('rescue', 'second').close()
            self.restart(login)
            self.assertEqual(self.users(), loaded)
            self.assertIn('deleting the user rescue', self.log.read_text())

    def test_users_count_in_each_form_of_definitions(self):
        for number, files in enumerate((
                {'1.json': export('shop').encode('utf-16')},
                {'1.yaml': b'mailboxes: {jobs: {}}', '2.yaml': b'users:\n  shop: {password: exported}'})):
            folder = self.folder / f'definitions{number}'
            folder.mkdir()
            for name, content in files.items():
                (folder / name).write_bytes(content)
            self.restart({**variables(), 'MAILROOMD_DATA': f'/dev/shm/data{number}'}, f'load_definitions = {folder}')
            self.assertEqual(list(self.users()), ['shop'])

    def test_all_rights_return_once_when_the_narrow_settings_go(self):
        self.restart(variables())
        full = self.users()['boss']
        self.restart(variables(), 'default_user_tags.management = true\ndefault_permissions.configure = ^a\n')
        self.assertFalse(self.users()['boss']['admin'])
        self.restart(variables())
        self.assertEqual(self.users()['boss']['permissions'][0]['configure'], '.*')
        self.assertEqual(self.edit('revoke boss')['boss'], full)
        edited = self.edit('update boss --no-admin')
        self.restart(variables())
        self.assertEqual(self.users(), edited)

    def test_the_operators_user_outlasts_a_deleted_login_of_its_name(self):
        self.restart(variables())
        self.edit('delete boss')
        self.restart(variables())
        edited = self.edit('create boss --password')
        self.restart(variables(user='other'))
        self.assertEqual(self.users()['boss'], edited['boss'])

    def test_other_definitions_leave_the_login_in_a_new_folder(self):
        for number, (login, settings, exported) in enumerate((
                (variables(), LOADS, export()),
                (variables(prefix='MAILROOM'), LOADS, export('shop')),
                ({**variables(), 'MAILROOM_DEFINITIONS': '/etc/rabbitmq/export.json'}, '', export('shop')))):
            self.restart({**login, 'MAILROOMD_DATA': f'/dev/shm/data{number}'}, settings, exported)
            self.connect('boss', 'first').close()

    def test_an_interrupted_first_start_is_completed(self):
        settings = 'default_users.app.password = first\n'
        self.expect_end('cannot set up the user app', variables('abandoned'), files={
            'rabbitmq/rabbitmq.conf': settings + 'default_users.app.read = \x01'})
        self.restart(variables(), settings)
        for name in 'boss', 'app':
            self.connect(name, 'first').close()

    def test_guest_stays_confined_beside_definitions(self):
        self.restart(variables(user='guest'), LOADS, export())
        edited = self.edit('update guest --local')
        self.restart(variables(user='guest'), LOADS, export('shop'))
        self.assertEqual(self.users()['guest'], edited['guest'])

    def test_definitions_apply_only_what_has_changed_of_a_user(self):
        def file(password, *patterns):
            rules = [{'pattern': pattern, 'rights': ['consume']} for pattern in patterns]
            return json.dumps({'users': {'app': {'password': password, 'observe': True, 'rules': rules},
                                         'leaver': {'password': password, 'rules': rules}}})
        login = variables(prefix='MAILROOM')
        self.restart(login, LOADS, file('first', 'a'))
        edited = self.edit('delete leaver', "update app --password --no-observe --consume ''")
        self.restart(login, LOADS, file('first', 'a'))
        self.assertEqual(self.users(), edited)
        self.assertIn('leaver stays deleted', self.log.read_text())
        self.restart(login, LOADS, file('first', 'a', 'b'))
        users = self.users()
        self.assertEqual([rule['pattern'] for rule in users['app']['rules']], ['b'])
        self.assertEqual({**users, 'app': {**users['app'], 'rules': []}}, edited)
        for password in 'second', 'first':
            self.restart(login, LOADS, file(password, 'a', 'b'))
            self.connect('app', password).close()
            self.assertEqual([len(self.users()[name]['rules']) for name in ('app', 'leaver')], [1, 2])

    def test_a_login_that_the_definitions_name_too(self):
        exported = export('boss', 'shop')
        self.restart(variables(prefix='MAILROOM'), LOADS, exported)
        self.edit('delete boss')
        self.restart(variables(prefix='MAILROOM'), LOADS, exported)
        self.assertEqual(list(self.users()), ['shop'])
        self.restart(variables('second', prefix='MAILROOM'), LOADS, exported)
        self.assertFalse(self.users()['boss']['admin'])
        self.restart({}, LOADS, exported)
        self.connect('boss', 'exported').close()

    def test_guest_of_the_definitions_is_open_only_while_it_is_alone(self):
        exported = export('guest')
        for _ in range(2):
            self.restart({}, LOADS, exported)
            self.connect('guest', 'exported').close()
        self.restart(variables(prefix='MAILROOM'), LOADS, exported)
        self.expect_refused('guest', 'exported')
        self.restart({}, LOADS + 'loopback_users.guest = false', exported)
        self.connect('guest', 'exported').close()
        self.edit('update guest --local')
        for settings in 'loopback_users.guest = false', '':
            self.restart({}, LOADS + settings, exported)
            self.expect_refused('guest', 'exported')

    def test_a_folder_of_release_0_7_revives_nobody(self):
        old, exported = earlier.V0_7, export('app', 'guest', 'leaver')
        old.build()
        self.install(old.folder / 'deploy/image', old.mailroomd, old.mailroom)
        self.restart({}, LOADS, exported)
        self.edit('delete leaver', 'update app --password')
        self.install(DEPLOY / 'image', harness.MAILROOMD, harness.MAILROOM)
        for _ in range(2):
            self.restart({}, LOADS, exported)
            self.assertEqual(list(self.users()), ['app', 'guest'])
            self.connect('app', 'set-by-the-operator').close()
            self.expect_refused('guest', 'exported')

    def test_a_folder_of_release_0_6(self):
        old = earlier.V0_6
        old.build()
        settings = LOADS + 'default_users.app.password = first'
        self.install(old.folder / 'deploy/image', old.mailroomd, old.mailroom)
        self.restart(variables(), settings, export('boss'))
        self.edit('delete app')
        self.install(DEPLOY / 'image', harness.MAILROOMD, harness.MAILROOM)
        self.restart(variables('second'), settings, export('boss'))
        edited = self.edit('delete app')
        self.restart(variables('second'), settings, export('boss'))
        self.assertEqual(self.users(), edited)
        self.connect('boss', 'second').close()


class InACluster(Engine):
    NAMES = 'n1', 'n2', 'n3'

    def setUp(self):
        super().setUp()
        self.places = {name: self.net.host() for name in (*self.NAMES, 'n4')}
        self.place.cli('certificate create secure --cluster mailroom', *(f'--node={n}={n}' for n in self.places))
        self.place.admin = harness.User('admin', self.place.secure / 'admin.credentials')
        network.sh(f'chown -R {self.uid} {self.place.secure}')
        self.settings = self.folder / 'rabbitmq.conf'
        self.settings.write_text('default_users.app.password = first\n')

    def launch(self, names, login, empty=False):
        members, logs = ','.join(f'{n}={self.places[n].address}:7410' for n in self.NAMES), {}
        for name in names:
            if name in self.running:
                self.cli('cluster status --wait')
                self.stop_container(name)
            if empty:
                shutil.rmtree(self.folder / name)
            joins = {'MAILROOMD_CLUSTER_INITIAL': members}
            if name not in self.NAMES:
                joins = {'MAILROOMD_CLUSTER_JOIN': 'n1:7410'}
            self.run_container(name, {
                **login, **joins, 'MAILROOMD_NODE': name, 'MAILROOMD_SHARDS': 1, 'MAILROOMD_CLUSTER_NAME': 'mailroom',
                'MAILROOMD_TLS_FOLDER': self.place.secure / name, 'MAILROOM_CREDENTIALS': self.place.admin.credentials,
                'RABBITMQ_CONFIG_FILE': self.settings}, host=self.places[name])
            logs[name] = self.log
        return logs

    def restart(self, names, login, empty=False):
        for name, log in self.launch(names, login, empty).items():
            await_startup(self.running[name], log)

    def cli(self, line, server='n1'):
        return self.place.json(f'--server {server} {line}')

    def keys(self, server):
        return {user['name']: user['keys'] for user in self.cli('user list', server)['users']}

    def test_a_change_rolls_over_the_nodes_and_empty_folders_revive_nobody(self):
        self.restart(self.NAMES, variables())
        first = self.keys('n1')
        self.cli('user delete app')
        self.restart(['n1'], variables('second'))
        second = self.keys('n1')
        self.assertEqual(list(second), ['boss'])
        self.assertNotEqual(second['boss'], first['boss'])
        for password in 'first', 'second':
            self.restart(['n2'], variables(password))
            self.assertEqual(self.keys('n2'), second)
        self.cli('user delete boss')
        for name, empty in ('n3', True), ('n3', False), ('n4', False):
            self.restart([name], variables('second'), empty)
            self.assertEqual(self.keys(name), {})
        self.restart(['n4'], variables('third'))
        self.assertEqual(list(self.keys('n4')), ['boss'])

    def test_a_login_that_the_definitions_name_too_keeps_its_key(self):
        self.restart(self.NAMES, variables())
        first = self.keys('n1')
        (self.folder / 'export.json').write_text(export('boss'))
        self.settings.write_text(f'load_definitions = {self.folder}/export.json')
        for name in 'n2', 'n4':
            self.restart([name], variables())
            self.assertEqual(self.keys(name), first)

    def load(self, *texts):
        folder = self.folder / 'definitions'
        folder.mkdir(exist_ok=True)
        for number, text in enumerate(texts):
            (folder / f'{number}.json').write_text(text)
        self.settings.write_text(f'load_definitions = {folder}')

    def test_empty_folders_leave_the_password_to_the_older_nodes(self):
        self.restart(self.NAMES, variables())
        first = self.keys('n1')
        self.load(export('boss'))
        self.restart(['n2'], variables(), empty=True)
        self.assertEqual(self.keys('n2'), first)
        self.restart(['n1'], variables('second'))
        second = self.keys('n1')
        self.assertNotEqual(second, first)
        for password, empty in ('first', True), ('first', False), ('second', False):
            self.restart(['n3'], variables(password), empty)
            self.assertEqual(self.keys('n3'), second)

    def test_a_new_cluster_follows_the_password_in_the_definitions(self):
        self.load(export('boss'))
        self.restart(self.NAMES, variables())
        first = self.keys('n1')
        self.load(definitions([hashed('boss', 'rotated')], []))
        for name in self.NAMES:
            self.restart([name], variables())
        self.assertNotEqual(self.keys('n3'), first)

    def test_a_first_start_that_has_edited_a_user_is_completed(self):
        login = variables(prefix='MAILROOM')
        files = export('shop'), '{"users": {"shop": {"observe": true}}}'
        self.load(*files, '{"queues": [')
        logs = self.launch(self.NAMES, login).values()
        harness.until(lambda: any('cannot load the definitions' in log.read_text() for log in logs), 'the failure')
        for name in self.NAMES:
            process = self.running.pop(name)
            process.kill()
            process.wait()
        self.load(*files, '{}')
        self.restart(self.NAMES, login)
        self.assertEqual(list(self.keys('n1')), ['boss', 'shop'])


if __name__ == '__main__':
    network.main()
