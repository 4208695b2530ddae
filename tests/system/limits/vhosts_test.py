# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Virtual hosts: their records, their limits of queues and bindings, and their end."""

import concurrent.futures
import json

import pika
import proton.utils

import harness
import earlier
from logins import ALL, definitions, hashed, login


def api(node, method, path, body=None, user=None):
    data = None if body is None else json.dumps(body).encode()
    status, text = node.http('/api/' + path, user, {'Content-Type': 'application/json'}, method=method, data=data)
    return status, json.loads(text) if text else None


def names(client, **options):
    return [host['name'] for host in client.json('vhost list', **options)['vhosts']]


def limits(client, name):
    return {key: value for key, value in client.json('vhost show', name)['limits'].items() if value is not None}


class Hosts(harness.Case):
    shared = dict(count=3, tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def channel(self, host, node='n1'):
        return self.cluster[node].pika(virtual_host=host).channel()

    def apply(self, document):
        return self.cluster.json('definitions apply -', input=json.dumps(document))

    def test_a_declaration_creates_a_host_but_a_login_or_a_get_does_not(self):
        channel = self.channel('new')
        for path in ('vhosts', 'queues', 'exchanges', 'bindings', 'aliveness-test'):
            self.assertEqual(api(self.node, 'GET', f'{path}/new')[0], 404, path)
        self.assertNotIn('new', names(self.cluster))
        channel.queue_declare('q')
        channel.queue_delete('q')
        listed = names(self.cluster)
        self.assertIn('new', listed)
        self.assertCountEqual([host['name'] for host in api(self.node, 'GET', 'vhosts')[1]], listed)
        self.assertEqual(api(self.node, 'GET', 'v1/vhosts')[1]['vhosts'], listed)

    def test_a_record_reads_back(self):
        name = 'long ü/' * 20
        self.cluster.cli('vhost create --description text --tags "a, b" --max-bytes 1KiB --max-queues 0', name)
        self.assertEqual(limits(self.cluster, name), {'bytes': 1024, 'queues': 0})
        self.assertIn('other settings', self.cluster.cli('vhost create --max-queues 1', name, check=False).stderr)
        self.cluster.cli('vhost update --max-queues none', name)
        shown = self.cluster.json('vhost show', name)
        self.assertEqual((shown['name'], shown['tags'], shown['limits']['queues']), (name, ['a', 'b'], None))
        body = dict(description='d', tags=['x'], default_queue_type='quorum')
        self.assertEqual([api(self.node, 'PUT', 'vhosts/put', given)[0] for given in (body, {})], [201, 204])
        self.assertEqual(api(self.node, 'GET', 'vhosts/put')[1]['metadata'], body)
        for wrong in (dict(tags=[1]), dict(description=2), dict(default_queue_type='stream')):
            self.assertEqual(api(self.node, 'PUT', 'vhosts/put', wrong)[0], 400)

    def test_a_list_of_several_pages_shows_a_user_only_its_hosts(self):
        hosts = {f'page{n:02}': {'description': 'd' * 4000} for n in range(30)}
        self.apply({'vhosts': hosts})
        self.assertEqual([name for name in names(self.cluster) if name in hosts], list(hosts))
        user = self.cluster.user('reader', '--manage vh.page29.*')
        self.assertEqual(names(self.cluster, user=user), ['page29'])
        for line in ('show page00', 'update page29 --max-queues 9', 'delete page29', 'create other'):
            self.assertEqual(self.cluster.cli('vhost ' + line, user=user, check=False).returncode, 1, line)
        file = json.dumps(dict(vhosts=[dict(name='page29', tags=['a'])], queues=[dict(name='q', vhost='page29')]))
        self.assertIn('only an administrator', str(self.cluster.json('definitions apply -', input=file, user=user)))

    def test_limits_hold_on_every_way_in(self):
        self.cluster.cli('vhost create small --max-queues 1 --max-bindings 1')
        for node in ('n1', 'n2'):
            channel = self.channel('small', node)
            channel.queue_declare('q', durable=True)
            channel.queue_bind('q', 'amq.direct', 'k')
        channel.basic_consume('amq.rabbitmq.reply-to', print, auto_ack=True)
        for call, limit in ((lambda c: c.queue_declare('r'), 'queues'),
                            (lambda c: c.queue_declare('', exclusive=True), 'queues'),
                            (lambda c: c.exchange_bind('amq.topic', 'amq.fanout'), 'bindings')):
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, f'406.*max-{limit}'):
                call(self.channel('small', 'n3'))
        self.assertIn('max-queues', self.cluster.cli('mailbox create vh.small.r', check=False).stderr)
        self.assertEqual(api(self.node, 'PUT', 'queues/small/r', {})[0], 400)
        self.assertEqual(api(self.node, 'POST', 'bindings/small/e/amq.topic/q/q', {})[0], 400)
        for metric in ('mailroom_vhost_usage', 'mailroom_vhost_limit'):
            harness.until(lambda m=metric: self.node.metric(m, vhost='small', resource='queues') == 1)
        channel.queue_delete('q')
        channel.queue_declare('r')
        channel.queue_bind('r', 'amq.topic')

    def test_a_file_beyond_a_limit_changes_nothing(self):
        def file(queues, keys, **host):
            bindings = [dict(mailbox='vh.tight.a', key=key) for key in keys]
            return dict(vhosts={'tight': host}, mailboxes=[f'vh.tight.{q}' for q in queues],
                        exchanges={'vh.tight.x': dict(type='direct', bindings=bindings)})
        self.apply(file('a', 'k', **{'max-queues': 2, 'max-bindings': 2}))
        before = self.cluster.cli('definitions export').stdout
        for words, document in ('3 queues', file('bc', 'k')), ('3 bindings', file('b', 'lm')):
            for line in 'definitions apply - --dry-run', 'definitions apply -':
                self.assertIn(words, self.cluster.cli(line, input=json.dumps(document), check=False).stderr)
        self.assertEqual(self.cluster.cli('definitions export').stdout, before)
        self.apply(file('abc', 'kll', **{'max-queues': 3}))

    def test_a_file_that_fails_halfway_has_set_and_listed_its_limits(self):
        self.cluster.user('few', '--manage vh.half.* --max-mailboxes 1')
        self.cluster.cli('vhost create raised --max-queues 1')
        file = dict(vhosts={'half': {'max-queues': 2, 'max-bytes': 9}, 'raised': {'max-queues': 2}},
                    mailboxes=['vh.half.a', 'vh.half.b'])
        result = self.cluster.cli('definitions apply -', input=json.dumps(file), check=False)
        self.assertIn('at most 1 mailboxes', result.stderr)
        self.assertIn('update vhost raised: max-queues', result.stdout)
        self.assertEqual(limits(self.cluster, 'half'), {'queues': 2, 'bytes': 9})

    def test_a_deletion_removes_everything_and_closes_connections(self):
        self.cluster.cli('definitions apply -', input=definitions(
            [hashed('tenant'), hashed('boss', tags='administrator')],
            [('tenant', host, *ALL) for host in ('gone', 'gone2')],
            queues=[dict(name='q', vhost='gone')], exchanges=[dict(name='x', vhost='gone', type='topic')],
            bindings=[dict(source='amq.topic', vhost='gone', destination='amq.fanout', destination_type='exchange')],
            policies=[dict(name='p', vhost='gone', pattern='', definition={'max-length': 1})]))
        self.cluster.user('ruled', '--publish vh.gone.* --consume vh.gone*')
        closed = [node.pika(user, virtual_host='gone')
                  for node in self.cluster.nodes for user in (None, login('tenant'))]
        stays = self.node.pika(login('tenant'), virtual_host='gone2')
        self.assertEqual([api(self.node, 'DELETE', 'vhosts/gone', user=login('boss'))[0] for _ in 'ab'], [204, 404])
        for connection in closed:
            with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320'):
                connection.sleep(harness.PATIENCE)
        stays.channel().queue_declare('q')
        exported = self.cluster.cli('definitions export').stdout
        self.assertNotRegex(exported, r'gone[^2*]')
        self.assertIn('vh.gone*', exported)

    def test_hosts_that_are_put_at_the_same_time_are_all_usable(self):
        self.cluster.cli('definitions apply -', input=definitions([hashed('tool', tags='administrator')], []))

        def provide(n):
            return [api(self.node, 'PUT', path, {}, login('tool'))[0] for path in (f'vhosts/t{n}', f'queues/t{n}/q')]
        with concurrent.futures.ThreadPoolExecutor(10) as pool:
            self.assertEqual(list(pool.map(provide, range(10))), [[201, 201]] * 10)

    def test_rabbitmqs_forms_are_imported(self):
        self.apply(dict(
            vhosts=[dict(name='r1', limits={'max-queues': 1, 'max-connections': -1}, default_queue_type='undefined'),
                    dict(name='r2', limits=[['max-queues', 2]], metadata=dict(default_queue_type='quorum', tags=[]))],
            parameters=[dict(component='vhost-limits', vhost='r3', name='limits', value={'max-queues': 3})]))
        self.apply(dict(rabbit_version='4.2.5', original_vhost_name='r0', limits={'max-queues': 0}))
        self.assertEqual([limits(self.cluster, f'r{n}') for n in range(4)], [{'queues': n} for n in range(4)])
        self.assertEqual(self.cluster.json('vhost show r2')['default_queue_type'], 'quorum')
        self.apply(dict(queues=[dict(name='q', vhost='r2', durable=True)]))
        self.assertEqual(harness.until(lambda: api(self.node, 'GET', 'queues/r2/q')[1].get('type')), 'quorum')


class Alone(harness.Case):
    def test_a_host_above_its_limits_is_restored(self):
        cluster = self.start()
        for line in ('vhost create empty', 'mailbox create vh.a.q', 'mailbox create vh.a.r', 'publish vh.a.q 1 2 3',
                     'publish vh.a.r 4', 'vhost update a --max-queues 1 --max-messages 0 --tags 1,true',
                     'backup saved'):
            cluster.cli(line)
        before = cluster.cli('definitions export').stdout
        connection = cluster['n1'].proton(virtual_host='vhost:a')
        with self.assertRaisesRegex(proton.utils.LinkDetached, 'resource-limit-exceeded'):
            connection.create_receiver(None, dynamic=True)
        for line in ('vhost delete a --yes', 'vhost delete empty', 'restore saved'):
            cluster.cli(line)
        with self.assertRaisesRegex(proton.ConnectionException, 'is deleted'):
            connection.wait(lambda: False)
        self.assertEqual(cluster.cli('definitions export').stdout, before)
        self.assertEqual(cluster.json('definitions apply -', input=before)['changes'], [])
        self.assertEqual(len(cluster.consume('vh.a.q', 3)), 3)
        cluster.cli('definitions apply -', input='{"vhosts": {"a": {"max-queues": 3}}, "mailboxes": ["vh.a.s"]}')

    def test_hosts_of_release_0_3_get_records(self):
        earlier.V0_3.build()
        cluster = self.start(1, tls=True, program=earlier.V0_3.mailroomd)
        self.assertEqual(api(cluster['n1'], 'PUT', 'vhosts/old')[0], 201)
        cluster.cli('mailbox create vh.used.q')
        cluster['n1'].program = harness.MAILROOMD
        cluster.restart()
        cluster.cli('vhost update old --max-queues 1')
        self.assertEqual(names(cluster), ['/', 'old', 'used'])
        self.assertNotIn('mailroom.vhost', cluster.cli('exchange list').stdout)


if __name__ == '__main__':
    harness.main()
