# SPDX-License-Identifier: Apache-2.0
"""What the dashboard asks a node: messages, bindings, history and virtual hosts, and who may see them."""

import base64
import json
import struct
import time
import types
import urllib.parse

import pika

import harness


def body_of(message):
    return message['body'].encode() if 'body' in message else base64.b64decode(message['body_base64'])


class Api(harness.Case):
    shared = dict(tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def ask(self, path, user=None, **arguments):
        return self.node.http(f'/api/v1/{path}?{urllib.parse.urlencode(arguments)}', user)

    def get(self, path, user=None, **arguments):
        status, text = self.ask(path, user, **arguments)
        self.assertEqual(status, 200, text)
        return json.loads(text)

    def messages(self, **arguments):
        return self.get(f'mailboxes/{self.name}/messages', **arguments)

    def pages(self, **arguments):
        page = self.messages(count=4, **arguments)
        yield from page['messages']
        if page['next']:
            yield from self.pages(**{**arguments, 'from': page['next']})

    def test_pages_have_each_message_once_and_change_nothing(self):
        self.cluster.cli('mailbox create --partitions 3', self.name)
        due = [time.strftime('%FT%TZ', time.gmtime(time.time() + days * 86400)) for days in (2, 1)]
        for i in range(5):
            bodies = [f'{i}.{k}' for k in range(3)]
            self.cluster.cli(f'publish --key {i}', self.name, *bodies)
            self.cluster.cli(f'publish --key {i} --at {due[i % 2]}', self.name, *bodies)
        before = self.cluster.json('mailbox show', self.name)['partitions']
        for which in {}, dict(scheduled=1):
            paged = list(self.pages(**which))
            self.assertEqual(len({m['body'] for m in paged}), 15)
            self.assertEqual(paged, self.messages(count=100, **which)['messages'])
            for m in paged:
                self.assertEqual(self.messages(at=m['place'], **which)['messages'][0]['body'], m['body'])
        after = self.cluster.json('mailbox show', self.name)['partitions']
        self.assertEqual(*([p['subscriptions'] for p in partitions] for partitions in (before, after)))
        path, first = f'mailboxes/{self.name}/messages', self.messages()['messages'][0]['place']
        for wrong in '', '1', '0-0', '0-0-0-0', '0--0', 'a-0-0', '4294967296-0-0', f'0-{"9" * 30}-0', '9-0-0':
            self.assertEqual(self.ask(path, at=wrong)[0], 400, wrong)
        self.assertEqual([self.ask(path, at=first, body_from=n)[0] for n in ('x', 4)], [400, 400])
        self.assertEqual(len(self.cluster.consume(self.name, 15)), 15)
        self.assertEqual(self.ask(path, at=first)[0], 404)

    def test_a_message_is_shown_whole(self):
        body = ('x' + '€' * 800000).encode()
        headers = {'long': 'v' * 3000, 'nested': {'list': [1 << 60, 'two']}}
        with self.node.pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare(self.name)
            channel.basic_publish('', self.name, body, pika.BasicProperties(
                content_type='text/plain', delivery_mode=2, timestamp=1700000000, headers=headers))
        place, read = self.messages()['messages'][0]['place'], b''
        while len(read) < len(body):
            message, = self.messages(at=place, body_from=len(read))['messages']
            read += body_of(message)
        self.assertTrue(read == body)
        self.assertIn(dict(name='long', value=headers['long']), message['all_headers'])
        self.assertEqual(message['amqp_0_9_1'], dict(
            exchange='', routing_key=self.name, delivery_mode=2, timestamp='1700000000',
            headers={**headers, 'nested': {'list': [str(1 << 60), 'two']}}))

    def test_a_native_client_may_write_any_amqp_properties(self):
        def arrays(depth):
            nested = b''
            for _ in range(depth):
                nested = b'A' + struct.pack('>I', len(nested)) + nested
            return b'\0\0\x20\0' + struct.pack('>I', len(nested) + 2) + b'\1n' + nested
        heads = arrays(40), b'\xff', b'\0\0\xff\xff\1', arrays(13000)
        self.cluster.cli('mailbox create', self.name)
        for head in heads:
            record = dict(body='x', headers=[dict(name='amqp-0-9-1', value_base64=base64.b64encode(head).decode())])
            self.assertEqual(self.node.http(f'/api/v1/mailboxes/{self.name}/publish', data=json.dumps(record).encode(),
                                            headers={'Content-Type': 'application/json'})[0], 200)
        whole = [self.messages(at=m['place'])['messages'][0] for m in self.messages()['messages']]
        self.assertEqual(len(whole), len(heads))
        # Whether the deepest one is decoded depends on librabbitmq: later versions stop at a depth of 100.
        self.assertEqual(['amqp_0_9_1' in m for m in whole[:3]], [True, False, False])

    def test_lists_are_filtered_by_the_name_of_a_virtual_host_as_it_is_shown(self):
        for vhost in 'plain', 'long ' * 30:
            for line in ('mailbox create a', 'mailbox create b', 'exchange create x --type topic',
                         'exchange bind x a --key one', 'exchange bind x a --key two', 'exchange bind x b --key three'):
                self.cluster.cli('--vhost', vhost, *line.split())
        shown = harness.until(lambda: (names := [v for v in self.get('vhosts')['vhosts'] if v[:4] in ('plai', 'long')])
                              and len(names) == 2 and names)
        for vhost in shown:
            a, b = harness.until(lambda: (found := self.get('mailboxes', vhost=vhost, sort='name')['mailboxes'])[1:]
                                 and found)
            self.assertEqual((a['queue'], b['queue']), ('a', 'b'))
            for arguments, total, keys in ((dict(mailbox=a['name']), 2, ['one', 'two']),
                                           (dict(search='THR'), 1, ['three']), ({}, 3, ['one', 'three'])):
                reply = self.get('exchanges', vhost=vhost, limit=2, **arguments)
                self.assertEqual((reply['total'], [k['key'] for x in reply['exchanges'] for k in x['bindings']]),
                                 (total, keys))

    def test_users_see_only_their_own(self):
        own, other = 'vh.shop.mine', 'vh.hidden.secret'
        for vhost, queue in ('shop', 'mine'), ('hidden', 'secret'):
            for line in (f'mailbox create {queue}', f'publish {queue} {queue}-body',
                         f'exchange create {queue}-x --type fanout', f'exchange bind {queue}-x {queue}'):
                self.cluster.cli(f'--vhost {vhost} {line}')
        tags = dict(managing='management', watching='monitoring', untagged='')
        self.cluster.cli('definitions apply -', input=json.dumps(dict(
            rabbit_version='4.2.5', users=[dict(name=name, password='secret', tags=tag) for name, tag in tags.items()],
            permissions=[dict(user=name, vhost='shop', configure='', write='', read='.*') for name in tags])))
        managing, watching, untagged = (types.SimpleNamespace(name=name, secret='secret') for name in tags)
        sender = self.cluster.user('sender', f'--publish {own}')
        of_cluster = 'node', 'cluster', 'history', 'nodes/n1/deaths', 'connections'
        for user in self.cluster.user('ruled', '--consume vh.shop.*'), managing, watching:
            harness.until(lambda: other in self.ask('mailboxes')[1])  # is in the cache now
            self.assertEqual(self.node.http('/', user)[0], 200)
            rights = self.get('user', user)
            self.assertEqual((rights['name'], rights['observe'], rights['sees_all']),
                             (user.name, user is watching, False))
            listed = self.get('mailboxes', user)
            self.assertEqual(([m['name'] for m in listed['mailboxes']], listed['total'], listed['attention'] <= 1),
                             ([own], 1, True))
            self.assertEqual(self.get('vhosts', user), dict(vhosts=['shop']))
            self.assertIn('mine-x', self.ask('exchanges', user, mailbox=own)[1])
            for path, arguments in (('mailboxes', dict(search='secret')), ('mailboxes', dict(vhost='hidden')),
                                    ('exchanges', {}), ('exchanges', dict(mailbox=other))):
                self.assertNotRegex(json.dumps(self.get(path, user, **arguments)), 'secret|hidden')
            for end, arguments in (('', {}), ('/explain', {}), ('/history', {}), ('/messages', {}),
                                   ('/messages', dict(at='0-0-0')), ('/messages', dict(scheduled=1)),
                                   ('/messages', dict(id='x'))):
                self.assertEqual([self.ask(f'mailboxes/{name}{end}', user, **arguments)[0]
                                  for name in (own, other, 'vh.hidden.missing')], [200, 403, 403], end)
            for action in 'publish', 'purge', 'redrive', 'origins', 'pause', 'resume':
                body = b'{"body": "x"}' if action == 'publish' else b'{}'
                self.assertEqual(self.node.http(f'/api/v1/mailboxes/{other}/{action}', user, data=body,
                                                headers={'Content-Type': 'application/json'})[0], 403, action)
            self.assertEqual(self.node.http('/api/v1/connections/close', user, data=b'{"id": "n1/2"}',
                                            headers={'Content-Type': 'application/json'})[0], 403)
            self.assertEqual(self.ask('events', user)[0], 403)
            self.assertEqual({self.ask(path, user)[0] for path in of_cluster} | {self.node.http('/metrics', user)[0]},
                             {200 if user is watching else 403})
        self.assertEqual([self.ask(f'mailboxes/{own}{end}', sender)[0] for end in ('', '/messages')], [200, 403])
        self.assertEqual(self.ask(f'mailboxes/{own}/messages', sender, at='0-0-0')[0], 403)
        self.assertEqual({self.node.http(path, untagged)[0] for path in ('/', '/api/v1/user', '/api/v1/mailboxes')},
                         {403})


if __name__ == '__main__':
    harness.main()
