# SPDX-License-Identifier: Apache-2.0
"""Logins with one name, changes of users under open connections, and changes at the same time."""

import base64
import concurrent.futures
import hashlib
import json

import pika
import proton

import harness
import network
from logins import ALL, definitions, hashed, login


def salted(name, password):
    text = base64.b64encode(b'salt' + hashlib.sha256(b'salt' + password.encode()).digest()).decode()
    return dict(name=name, password_hash=text, tags='')


def change_together(cluster):
    """Returns how many permissions the two users have that all have changed."""
    def change(i):
        if i % 3 == 0:
            return cluster.cli(f'user permit shared --vhost h{i} a b c')
        entry = dict(permissions=[dict(vhost=f'h{i}', read='.*')])
        return cluster.cli('definitions apply -', input=json.dumps(
            dict(users={name: entry for name in ('shared', 'new', f'own{i}')})))

    cluster.user('shared')
    with concurrent.futures.ThreadPoolExecutor(12) as pool:
        list(pool.map(change, range(12)))
    return [len(cluster.json('user show', n)['permissions']) for n in ('shared', 'new')]


class Identities(harness.Case):
    shared = dict(tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def apply(self, *arguments, **more):
        return self.cluster.json('definitions apply -', input=definitions(*arguments, **more))

    def test_a_monitor_with_the_administrators_name_sees_only_its_host(self):
        self.apply([hashed('admin', tags='monitoring')], [('admin', 'a', *ALL)],
                   queues=[dict(name='cards', vhost=vhost) for vhost in 'ab'])
        path = '/api/v1/mailboxes/vh.b.cards/messages'
        self.assertEqual([self.node.http(path, user)[0] for user in (login('admin'), None) * 2], [403, 200] * 2)
        harness.until(lambda: 'vh.b.cards' in self.node.http('/metrics')[1], 'metrics of the mailboxes')
        metrics = self.node.http('/metrics', login('admin'))[1]
        self.assertEqual(('vh.a.cards' in metrics, 'vh.b.cards' in metrics), (True, False))

    def test_only_the_password_of_the_last_file_works(self):
        def keys():
            return self.cluster.json('user show app')['keys']

        self.apply([salted('app', 'old')], [('app', '/', *ALL)])
        connection = self.node.pika(login('app', 'old'))
        harness.until(lambda: keys()[0]['label'].count('.') == 1, 'a key in place of the hash')
        self.assertEqual(self.apply([salted('app', 'old')], [])['changes'], [])
        self.assertTrue(self.apply([salted('app', 'new')], [])['changes'])
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320'):
            connection.sleep(harness.PATIENCE)
        self.node.pika(login('app', 'new')).close()
        self.apply([dict(name='app', password_hash='', tags='')], [])
        self.assertEqual(keys(), [])

    def test_a_removed_key_closes_the_connection_before_another_login_is_refused(self):
        connection = self.node.pika(self.cluster.user('leaver', '--publish *'))
        self.cluster.cli('user key remove leaver first')
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320'):
            connection.sleep(harness.PATIENCE)
        since = self.node.log().split('user create leaver')[1]
        self.assertNotIn("credentials of user 'leaver'", since.split('CONNECTION_FORCED')[0])

    def test_amqp_1_needs_the_write_permission_without_a_route(self):
        user = self.cluster.user('reader')
        self.cluster.cli("user permit reader '' '' .*")
        connection = self.node.proton(user)
        self.addCleanup(connection.close)
        sent = connection.create_sender('/exchanges/amq.fanout').send(proton.Message('x'), error_states=[])
        self.assertEqual(sent.remote_state, proton.Delivery.REJECTED)

    def test_a_publisher_without_confirms_learns_of_a_lost_right(self):
        self.cluster.cli('mailbox create in')
        self.cluster.cli('exchange bind amq.fanout in')
        user = self.cluster.user('writer', '--consume other')
        for grant, revoke in (('update writer --publish *', "update writer --publish ''"),
                              ("permit writer '' .* ''", 'revoke writer')):
            for exchange, key in (('', 'in'), ('amq.fanout', '')):
                self.cluster.cli('user ' + grant)
                with self.node.pika(user) as connection:
                    channel = connection.channel()
                    channel.basic_publish(exchange, key, 'stored')
                    self.cluster.consume('in', 1)
                    self.cluster.cli('user ' + revoke)
                    with self.assertRaises(pika.exceptions.ChannelClosedByBroker):
                        channel.basic_publish(exchange, key, 'refused')
                        harness.until(lambda: channel.basic_qos() and False, 'the close')

    def test_changes_at_the_same_time_all_succeed(self):
        self.assertEqual(change_together(self.cluster), [12, 8])

    def test_a_dry_run_sees_the_size_of_all_users(self):
        large = dict(permissions=[dict(vhost=f'h{i}', read='a' * 4000) for i in range(270)])
        result = self.cluster.cli('definitions apply --dry-run -', input=json.dumps(dict(users=dict(large=large))),
                                  check=False)
        self.assertIn('bytes of keys and rights', result.stderr)


class OwnClusters(harness.Case):
    def test_the_clients_address_decides_for_a_local_user(self):
        cluster = self.start(tls=True, network=self.enterContext(network.Network()),
                             config=lambda node: dict(listen=dict(admin=f'0.0.0.0:{node.admin_port}'),
                                                      advertise=dict(admin=f'{node.address}:{node.admin_port}')))
        node, user = cluster['n1'], cluster.user('near', '--observe')
        connection = node.pika(user)
        cluster.cli('user update near --local')
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320'):
            connection.sleep(harness.PATIENCE)
        harness.run([*node.host.prefix, 'curl', '-f', '--noproxy', '*', '--cacert', cluster.secure / 'ca.crt',
                     '--connect-to', '::127.0.0.1:', '-u', f'near:{user.secret}',
                     f'https://{node.address}:{node.admin_port}/api/v1/user'])
        wrong = login('near', cluster.admin.secret)
        self.assertEqual(node.http('/api/v1/user', user), node.http('/api/v1/user', wrong))


if __name__ == '__main__':
    network.main()
