# SPDX-License-Identifier: Apache-2.0
"""Users from RabbitMQ's definitions: their names, passwords, tags and permissions."""

import concurrent.futures
import json
import types

import pika
import proton

import harness
from logins import ALL, definitions, hashed, login


class Imported(harness.Case):
    shared = dict(tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def apply(self, *arguments, **more):
        return self.cluster.json('definitions apply -', input=definitions(*arguments, **more))

    def native(self, name, password='secret'):
        path = self.cluster.folder / 'native'
        path.touch(0o600)
        path.write_text(f'cluster test\nuser {name}\npassword {password}\n'
                        + (self.cluster.secure / 'ca.crt').read_text())
        return types.SimpleNamespace(credentials=path)

    def has_hash(self, name):
        return self.cluster.json('user show', name)['keys'][0]['label'].count('.') == 2

    def expect(self, user, vhost, cases):
        """cases: (the reply code, or 0; the method of a channel; its arguments)"""
        with self.node.pika(user, virtual_host=vhost) as connection:
            for wanted, method, *arguments in cases:
                channel, code = connection.channel(), 0
                channel.confirm_delivery()
                options = arguments.pop() if isinstance(arguments[-1], dict) else {}
                try:
                    getattr(channel, method)(*arguments, **options)
                except pika.exceptions.ChannelClosedByBroker as error:
                    code = error.reply_code
                self.assertEqual(code, wanted, (user and user.name, method, arguments, options))

    def test_hashes_work_and_are_replaced(self):
        logins = [login('app@corp', 'short'), login('Zoë Q', ' spaces\tand ü '), login('old', 'x')]
        users = [hashed(u.name, u.secret, method) for u, method in zip(logins, ('sha256', 'sha512', 'md5'))]
        file = users + [dict(name='plain', password='1234', tags=[])], [
            (name, '/', *ALL) for name in ('app@corp', 'Zoë Q', 'old', 'plain')]
        self.assertEqual(self.apply(*file)['not_carried_over'], [])
        self.assertEqual(self.apply(*file)['changes'], [])
        self.assertNotIn(users[0]['password_hash'], self.cluster.cli('definitions export').stdout)
        with self.assertRaises(pika.exceptions.ProbableAuthenticationError):
            self.node.pika(login('old', users[2]['password_hash']))
        self.assertTrue(self.has_hash('old'))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            connections = list(pool.map(self.node.pika, logins + [login('plain', '1234')]))
        harness.until(lambda: not any(self.has_hash(u.name) for u in logins), 'keys in place of the hashes')
        for connection in connections:
            connection.channel().queue_declare('', exclusive=True)
            connection.close()
        self.assertEqual(self.apply(*file)['changes'], [])
        self.assertEqual(self.cluster.json('definitions apply -', input=self.cluster.cli(
            'definitions export').stdout)['changes'], [])
        self.cluster.restart()
        self.cluster.cli('mailbox list', user=self.native('app@corp', 'short'))
        self.node.proton(logins[2]).close()
        self.apply([hashed('old', 'changed')], [])
        self.node.pika(login('old', 'changed')).close()

    def test_configure_write_and_read_stay_apart(self):
        mine = '^mine@'
        self.apply([hashed(n) for n in ('maker', 'writer', 'reader')],
                   [('maker', 'v', mine, '^$', ''), ('writer', 'v', '', mine, ''), ('reader', 'v', '', '', mine)],
                   queues=[dict(name=n, vhost='v') for n in ('mine@q', 'mine_40q', 'other')],
                   exchanges=[dict(name=n, vhost='v', type='fanout') for n in ('mine@x', 'other')],
                   bindings=[dict(source=n, destination='other', vhost='v') for n in ('mine@x', 'other')])
        diverting = dict(arguments={'x-dead-letter-exchange': 'mine@x'})
        self.expect(login('maker'), 'v', [
            (0, 'queue_declare', 'mine@new'), (0, 'queue_delete', 'mine@new'), (403, 'queue_declare', 'new'),
            (403, 'queue_delete', 'mine_40q'), (403, 'queue_purge', 'mine@q'), (403, 'basic_get', 'mine@q'),
            (403, 'queue_declare', 'mine@dead', diverting), (403, 'queue_bind', 'mine@q', 'mine@x'),
            (0, 'exchange_declare', 'mine@y'), (403, 'exchange_bind', 'mine@y', 'mine@x'),
            (403, 'basic_publish', 'mine@y', '', 'unroutable'), (403, 'queue_declare', ''),
            (0, 'queue_declare', 'mine@own', dict(exclusive=True)), (403, 'basic_get', 'mine@own'),
            (403, 'basic_consume', 'mine@own', print)])
        self.expect(login('writer'), 'v', [
            (0, 'basic_publish', 'mine@x', '', 'one'), (403, 'basic_publish', 'other', '', 'two'),
            (403, 'basic_publish', '', 'mine@q', 'three'), (403, 'basic_get', 'mine@q'),
            (403, 'queue_bind', 'mine@q', 'mine@x'), (403, 'queue_delete', 'mine@q')])
        self.expect(login('reader'), 'v', [
            (0, 'basic_get', 'mine@q'), (0, 'queue_purge', 'mine@q'), (404, 'basic_get', 'mine@missing'),
            (403, 'basic_get', 'mine_40q'), (403, 'queue_purge', 'other'), (403, 'queue_delete', 'mine@q')])
        with self.node.pika(virtual_host='v') as other, self.node.pika(login('reader'), virtual_host='v') as reader:
            other.channel().basic_consume('other', print)
            self.assertEqual(reader.channel().queue_declare('other', passive=True).method.consumer_count, 1)
            shown = self.cluster.cli('mailbox show vh.v.other', user=self.native('reader'))
            self.assertNotIn('127.0.0.1', shown.stdout)
        self.assertNotIn('other', self.cluster.cli('mailbox list', user=self.native('reader')).stdout)
        self.assertEqual(self.cluster.cli('mailbox peek vh.v.other').stdout, 'one\n')
        self.cluster.cli('user permit writer --vhost v', '', r'^amq\.default$|^mine@', mine)
        harness.until(lambda: self.cluster.cli('publish vh.v.other four', user=self.native('writer')), 'the new right')
        self.expect(login('writer'), 'v', [
            (0, 'queue_bind', 'mine@q', 'mine@x'), (403, 'queue_bind', 'other', 'mine@x'),
            (403, 'basic_publish', 'other', '', 'five')])
        for line in 'publish vh.v.other six --exchange vh.v.other', 'mailbox create vh.v.mine_40z':
            self.assertNotEqual(self.cluster.cli(line, user=self.native('writer'), check=False).returncode, 0)
        forged = 'mailboxes: {vh.v.secret: {declared-name: mine@forged}}'
        self.assertIn('may not', self.cluster.cli('definitions apply -', input=forged, user=self.native('maker'),
                                                  check=False).stderr)

    def test_a_virtual_host_without_a_right_is_refused(self):
        self.apply([hashed('boss', tags='administrator'), hashed('nobody', tags=['monitoring'])],
                   [('boss', 'empty', '', '', '')])
        for user, vhost in (login('boss'), '/'), (login('nobody'), '/'), (
                self.cluster.user('shop', '--consume vh.shop.*'), 'shpo'):
            with self.assertRaisesRegex(pika.exceptions.AMQPConnectionError, '530'):
                self.node.pika(user, virtual_host=vhost)
        with self.assertRaisesRegex(proton.ConnectionException, 'disconnected'):
            self.node.proton(login('boss'))
        self.expect(login('boss'), 'empty', [(403, 'queue_declare', 'q')])
        harness.until(lambda: not self.has_hash('boss'), 'a key in place of the hash')
        self.cluster.cli('user revoke boss --vhost empty', user=self.native('boss'))
        self.cluster.cli('mailbox create unseen')
        for path, status in (('/metrics', 200), ('/api/nodes', 200), ('/api/queues/%2F', 401),
                             ('/api/v1/events', 403)):
            self.assertEqual(self.node.http(path, login('nobody'))[0], status, path)
        self.assertEqual(json.loads(self.node.http('/api/queues', login('nobody'))[1]), [])
        self.assertTrue(json.loads(self.node.http('/api/overview', login('nobody'))[1])['object_totals']['queues'])

    def test_direct_reply_to_needs_no_permission(self):
        self.apply([hashed('caller')], [('caller', 'rpc', '^$', '.*', '^$')], queues=[dict(name='q', vhost='rpc')])
        replies = []
        with self.node.pika(login('caller'), virtual_host='rpc') as caller, \
                self.node.pika(virtual_host='rpc') as server:
            channel, served = caller.channel(), server.channel()
            channel.confirm_delivery()
            channel.basic_consume('amq.rabbitmq.reply-to', lambda *m: replies.append(m[3]), auto_ack=True)
            channel.basic_publish('', 'q', 'ask', pika.BasicProperties(reply_to='amq.rabbitmq.reply-to'))
            queue = served.basic_get('q')[1].reply_to
            served.basic_publish('', queue, 'answer')
            harness.until(lambda: caller.process_data_events(0) or replies == [b'answer'], 'the reply')
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '40[35]'):
                channel.queue_bind(queue, 'amq.topic', '#')

    def test_what_would_widen_a_right_is_reported(self):
        notes = self.apply(
            [hashed('anonymous'), hashed('topics', tags='policymaker, own'), dict(name='bcrypt', password_hash='eA==')],
            [('anonymous', '/', *ALL), ('topics', 't', '(', 'amq', '.*')],
            topic_permissions=[dict(user='topics', vhost='t', exchange='amq.topic', write='^a', read='.*')],
        )['not_carried_over']
        for word in 'reserved', 'policymaker', 'tag own', 'bcrypt', 'configure:', 'write on exchange amq.topic':
            self.assertIn(word, '\n'.join(notes))
        self.assertNotIn('anonymous', self.cluster.cli('user list').stdout)
        self.expect(login('topics'), 't', [(403, 'basic_publish', 'amq.topic', 'b', ''), (403, 'queue_declare', '('),
                                           (0, 'basic_publish', 'amq.direct', 'b', '')])
        self.assertEqual(self.node.http('/metrics', login('topics'))[0], 403)

    def test_only_an_impersonator_keeps_a_user_id(self):
        message = 'basic_publish', 'amq.direct', '', '', dict(properties=pika.BasicProperties(user_id='other'))
        self.apply([hashed('shovel', tags='impersonator')], [('shovel', '/', *ALL)])
        self.expect(None, '/', [(406, *message)])
        self.expect(login('shovel'), '/', [(0, *message)])
        self.expect(self.cluster.user('mover', '--publish * --impersonate'), '/', [(0, *message)])


if __name__ == '__main__':
    harness.main()
