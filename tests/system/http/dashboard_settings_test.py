# SPDX-License-Identifier: Apache-2.0
"""The routes behind the dashboard's forms for settings, and the counts behind its rates of connections."""

import json
import re
import types

import proton
import proton.utils

import harness


class Settings(harness.Case):
    shared = dict(tls=True)

    def ask(self, method, path, user=None, headers=None, **body):
        """@ in the path stands for the virtual host of the test."""
        status, text = self.cluster['n1'].http(
            '/api/' + path.replace('@', self.name), user, {'Content-Type': 'application/json', **(headers or {})},
            method=method, data=json.dumps(body).encode() if body else None)
        return status, json.loads(text) if text.startswith('{') else text

    def done(self, *request, **body):
        status, reply = self.ask(*request, **body)
        self.assertLess(status, 300, reply)
        return reply

    def create(self, name, settings, **more):
        return self.done('POST', f'queues/@/{name}/settings', settings=settings, **more)

    def shown(self, name, *fields):
        mailbox = self.cluster.json(f'--vhost {self.name} mailbox show', name)
        return [mailbox[field] for field in fields]

    def imported(self, tag):
        user = types.SimpleNamespace(name=tag, secret='a long password')
        self.done('PUT', 'vhosts/@')
        self.done('PUT', f'users/{tag}', password=user.secret, tags=tag)
        self.done('PUT', f'permissions/@/{tag}', configure='^own', write='^own', read='^own')
        return user

    def test_a_program_can_declare_the_queue_and_its_settings_act(self):
        self.create('dead%20ones', {})
        self.create('jobs', {'partitions': '2', 'dispatch': 'least-loaded', 'max-deliveries': '3', 'ttl': '1h',
                             'max-messages': '100', 'ack-timeout': '5m', 'dead-letter': 'dead ones'})
        self.create('log', {'retain': '1d'}, arguments={'x-queue-type': 'stream'})
        channel = self.enterContext(self.cluster['n1'].pika(virtual_host=self.name)).channel()
        channel.queue_declare('log', durable=True, arguments={'x-queue-type': 'stream'})
        channel.queue_declare('jobs', durable=True)
        channel.basic_publish('', 'jobs', 'bad')
        channel.basic_reject(harness.until(lambda: channel.basic_get('jobs')[0], 'the job').delivery_tag, requeue=False)
        self.assertEqual(harness.until(lambda: channel.basic_get('dead ones')[2], 'the dead letter'), b'bad')

    def test_a_chosen_default_holds_against_a_policy(self):
        self.create('q', {'overflow': 'reject', 'dispatch': 'round-robin'})
        self.done('PUT', 'policies/@/p/settings', pattern='', definition={},
                  settings={'max-messages': '5', 'dispatch': 'least-loaded'})
        self.assertEqual(self.shown('q', 'max_messages', 'overflow', 'dispatch'), [5, 'reject', 'round-robin'])

    def test_settings_that_are_not_named_stay(self):
        self.create('q', {'retain': '1h', 'retain-bytes': '1MiB', 'ack-timeout': '1s'})
        self.done('PUT', 'queues/@/q/settings', settings={'retain': '2h', 'ack-timeout': '', 'replicas': '1'})
        self.assertEqual(self.shown('q', 'retain_ms', 'retain_bytes', 'ack_timeout_ms', 'replicas'),
                         [7200000, 1 << 20, 1800000, 1])
        path, policy = 'operator-policies/@/p/settings', dict(pattern='^x', definition={'max-length': 7})
        self.done('PUT', path, settings={'retain': '1h', 'retain-bytes': '1MiB', 'replicas': '5'}, **policy)
        self.done('PUT', path, settings={'retain': '', 'replicas': ''}, **policy)
        stored = self.done('GET', path)
        self.assertEqual(stored['settings'], {'retain': '', 'retain-bytes': '1MiB'})
        self.assertEqual(stored['definition'], policy['definition'])

    def test_warnings_name_what_has_no_effect(self):
        idle = {'x-max-lenght': 1, 'x-max-age': '1h', 'x-dispatch': 'fair', 'x-delayed-retry-max': 5, 'ttl': 1}
        warnings = self.create('q', {}, arguments={'x-max-length': 5, 'x-queue-type': 'classic', **idle})['warnings']
        self.assertCountEqual([text.split("'")[1] for text in warnings], idle)
        price = self.done('PUT', 'queues/@/q/settings?dry-run=true',
                          settings={'dead-letter': 'typo', 'dead-letter-key': 'k'})
        self.assertRegex(' '.join(price['warnings']), "^dead-letter-key: no effect.*typo' does not exist")
        self.assertEqual(self.shown('q', 'dead_letter'), [''])

    def cli(self, line, **options):
        return self.cluster.cli(f'--vhost {self.name} {line}', **options)

    def channel(self, suffix=''):
        return self.enterContext(self.cluster['n1'].pika(virtual_host=self.name + suffix)).channel()

    def test_a_new_target_gets_expired_messages(self):
        retry, channel = {'ttl': '1ms', 'dead-letter': 'work'}, self.channel()
        self.create('work', {})
        self.assertEqual(self.create('new', retry)['warnings'], [])
        self.create('changed', {})
        self.done('PUT', 'queues/@/changed/settings', settings=retry)
        for name in 'new', 'changed':
            channel.basic_publish('', name, name)
            self.assertEqual(harness.until(lambda: channel.basic_get('work', True)[2], name), name.encode())

    def test_every_change_warns_of_drops_beside_a_target(self):
        lost, target = 'do not become dead letters', {'dead-letter-exchange': 'amq.topic'}
        self.assertIn(lost, self.create('q', {'ttl': '1s', 'dead-letter-on': 'overflow', **target})['warnings'][0])
        self.assertIn(lost, self.done('PUT', 'queues/@/q/settings?dry-run=true', settings={'ttl': '2s'})['warnings'][0])
        for line in ('mailbox create c --max-messages 1 --overflow drop-oldest --dead-letter q',
                     'mailbox update q --ttl 1h', 'policy set p ^c --ttl 1h'):
            self.assertIn(lost, self.cli(line).stderr)
        self.assertNotIn(lost, self.cli('mailbox update q --dead-letter-on expired').stderr)
        file = json.dumps({'mailboxes': {self.name: {'ttl': '1s', **target}}})
        self.assertIn(lost, self.cluster.cli('definitions apply -', input=file).stderr)

    def test_a_declaration_without_its_dead_letters_is_accepted_and_reported(self):
        def advice(name):
            findings = self.cluster.json(f'--vhost {self.name} explain', name)['findings']
            return [f['advice'] for f in findings if f['code'] == 'declare-mismatch']

        arguments, channel = {'x-message-ttl': 1000, 'x-dead-letter-exchange': 'amq.topic'}, self.channel()
        self.create('creator', {}, arguments=arguments)
        self.cli('mailbox update creator --dead-letter-on overflow')
        self.create('q', {})
        self.cli('mailbox update q --ttl 1s --dead-letter-exchange amq.topic --dead-letter-on overflow')
        for name in 'creator', 'q':
            channel.queue_declare(name, durable=True, arguments=arguments)
        command = re.search("'mailroom (.*--dead-letter-on.*)'", harness.until(lambda: advice('q'))[0])[1]
        harness.until(lambda: self.cluster['n1'].metric('mailroom_ignored_declarations_total'))
        self.assertEqual(advice('creator'), [])
        self.cluster.cli(command)
        harness.until(lambda: not advice('q'))

    def test_the_policy_form_tells_how_to_lengthen_a_stream(self):
        self.create('log', {'retain': '1h'}, arguments={'x-queue-type': 'stream'})
        path, policy = 'policies/@/p/settings?dry-run=true', {'pattern': '', 'apply-to': 'streams'}
        price = self.done('PUT', path, definition={}, settings={'retain': '30d'}, **policy)
        self.assertRegex(price['warnings'][0], 'of retain has no effect.*max-age or max-length-bytes')
        self.assertEqual(self.done('PUT', path, definition={'max-age': '30D'}, settings={}, **policy)['warnings'], [])

    def test_definitions_keep_the_settings(self):
        def settings(host):
            mailboxes = self.cluster.json('definitions export')['mailboxes']
            prefix = self.cluster.json(f'--vhost {host} mailbox show plain')['name'].removesuffix('plain')
            own = {name: one for name, one in mailboxes.items() if name.startswith(prefix)}
            return json.loads(json.dumps(own).replace(prefix, ''))

        arguments = {'x-max-length': 100, 'x-message-ttl': 5000, 'x-dead-letter-exchange': 'amq.topic'}
        self.create('plain', {}, arguments=arguments)
        self.create('a', {'max-messages': '5', 'dead-letter': 'plain', 'partitions': '2', 'dispatch': 'key',
                          'retry-min': '1s', 'retry-max': '1m', 'overflow': 'reject'})
        self.create('b', {'ttl': '1s', 'dead-letter-exchange': 'amq.direct', 'priorities': '3'})
        self.create('log', {'retain': '1h', 'retain-bytes': '1MiB'}, arguments={'x-queue-type': 'stream'})
        self.create('c', {}, arguments=arguments)
        self.cli('mailbox update c --max-messages 200')
        self.done('PUT', 'queues/@/c/settings', settings={'ttl': '', 'dead-letter-exchange': '', 'dead-letter-on': ''})
        exported = self.done('GET', 'definitions/@')
        self.assertEqual([q['name'] for q in exported['queues'] if 'mailroom_settings' not in q], ['b', 'log', 'plain'])
        self.done('PUT', 'vhosts/@2')
        self.done('POST', 'definitions/@2', **exported)
        self.assertEqual(settings(self.name + '2'), settings(self.name))
        self.channel('2').queue_declare('c', durable=True, arguments=arguments)
        for wrong in [1], {'ttl': 'soon'}, {'tll': '1s'}:
            queue = dict(name='wrong', mailroom_settings=wrong)
            self.assertEqual(self.ask('POST', 'definitions/@', queues=[queue])[0], 400)

    def test_the_name_of_a_subscription_leads_to_its_command(self):
        stream = self.create('log', {}, arguments={'x-queue-type': 'stream'})['mailbox']
        self.create('log%2Ffive', {})
        self.assertIn(f"'mailroom subscription delete {stream} five'",
                      self.cli('mailbox delete log/five', check=False).stderr)

    def test_the_page_and_the_command_show_the_same(self):
        mailbox = self.create('q', {})['mailbox']
        self.cli('policy set p ^q --ttl 1h')
        self.cli('policy set cap ^q --operator --ttl 1s')
        page, text = self.done('GET', f'v1/mailboxes/{mailbox}/settings'), self.cli('mailbox show q').stdout
        self.assertRegex(text, f"overflow +{page['in_force']['overflow']} ")
        self.assertIn(f"1s (from {page['origins']['ttl']})", text.replace("'", ''))

    def test_wrong_requests_are_refused(self):
        self.create('q', {})
        for method, name, settings, cause in (
                ('POST', 'q', {}, 'taken'), ('POST', 'amq.q', {}, 'reserved'), ('POST', 'new', [], 'JSON object'),
                ('POST', 'new', {'max-messages': '2'}, 'both'), ('POST', 'new', {'owner': '0' * 32}, 'no setting'),
                ('PUT', 'q', {'partitions': '2'}, 'fixed'), ('PUT', 'q', {'dispatch': 'key'}, 'fixed'),
                ('PUT', 'q', {'ttl': 5}, 'string'), ('PUT', 'q', {'ttl': '5'}, 'expected'),
                ('PUT', 'q', {}, 'at least'), ('PUT', 'q', {'retry-min': '1s'}, 'retry-max'),
                ('PUT', 'q', {'dead-letter-exchange': 'x' * 999}, '255'), ('PUT', 'new', {'ttl': '1s'}, 'Not Found')):
            _, reply = self.ask(method, f'queues/@/{name}/settings', settings=settings, arguments={'x-max-length': 1})
            self.assertIn(cause, reply['reason'])

    def test_changes_need_their_rights(self):
        user, ttl = self.imported('management'), {'ttl': '1s'}
        self.create('other', {})
        self.create('own', ttl, user=user)
        self.done('PUT', 'policies/@/p/settings', pattern='', definition={}, settings={'max-messages': '5'})
        for query in '?dry-run=true', '':
            self.done('PUT', 'queues/@/own/settings' + query, user, settings={'max-messages': '2'})
        for method, path, settings in (
                ('POST', 'queues/@/new', ttl), ('PUT', 'queues/@/other', ttl), ('PUT', 'policies/@/own', ttl),
                ('POST', 'queues/@/own2', {'dead-letter': 'other'}), ('PUT', 'queues/@/own', {'dead-letter': 'other'}),
                ('PUT', 'queues/@/own', {'dead-letter-exchange': 'amq.topic'})):
            self.assertEqual(self.ask(method, path + '/settings', user, settings=settings)[0], 401, (path, settings))
        foreign = {'Origin': 'https://example.com'}
        self.assertEqual(self.ask('PUT', 'queues/@/other/settings', headers=foreign, settings=ttl)[0], 403)
        self.assertEqual(self.shown('other', 'ttl_ms'), [0])

    def test_a_monitor_sees_counts_but_no_targets(self):
        user = self.imported('monitoring')
        channel = self.enterContext(self.cluster['n1'].pika(virtual_host=self.name)).channel()
        channel.confirm_delivery()
        channel.basic_publish('amq.topic', 'key', 'x')
        for who, target in (None, 'amq.topic'), (user, None):
            listed = self.done('GET', 'v1/connections', who)['connections']
            traffic = next(c['traffic'] for c in listed if c['vhost'] == self.name)
            self.assertEqual((traffic['published'], traffic.get('exchange')), (1, target))


class Traffic(harness.Case):
    shared = dict(count=1)

    def test_amqp_connections_count_their_messages(self):
        node = self.cluster['n1']
        channel = self.enterContext(node.pika()).channel()
        channel.confirm_delivery()
        channel.queue_declare('q')
        for _ in range(3):
            channel.basic_publish('', 'q', 'x')
        channel.basic_get('q', auto_ack=True)
        connection = proton.utils.BlockingConnection(node.amqp_url(), timeout=harness.PATIENCE)
        self.addCleanup(connection.close)
        connection.create_sender('/queues/q').send(proton.Message(body='y'))
        receiver = connection.create_receiver('/queues/q', credit=10)
        for _ in range(3):
            receiver.receive()
        traffic = {c['protocol']: c['traffic'] for c in json.loads(node.http('/api/v1/connections')[1])['connections']}
        for protocol, expected in ('amqp-0-9-1', (3, 1, 'q')), ('amqp-1.0', (1, 3, 'q')):
            one = traffic[protocol]
            self.assertEqual((one['published'], one['delivered'], one.get('queue') or one.get('mailbox')), expected)


if __name__ == '__main__':
    harness.main()
