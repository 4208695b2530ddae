# SPDX-License-Identifier: Apache-2.0
"""RabbitMQ's management API on the admin port: what tools read and change, and with whose rights."""

import json
import re
import types
from urllib.parse import quote

import pika

import harness

MISSING = 404, {'error': 'Object Not Found', 'reason': 'Not Found'}
COUNTS = 'messages', 'messages_ready', 'messages_unacknowledged'


def pick(item, *fields):
    return [item[field] for field in fields]


class Management(harness.Case):
    shared = dict(count=3, tls=True, config={'failure': {'timeout': '5s'}})

    def ask(self, method, path, body=None, user=None, **headers):
        """@ in the path stands for the virtual host of the test."""
        data = None if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
        headers = {**({'Content-Type': 'application/json'} if data else {}),
                   **{name.replace('_', '-'): value for name, value in headers.items()}}
        status, text = self.cluster['n1'].http('/api/' + path.replace('@', self.name), user, headers, method=method,
                                               data=data)
        return status, json.loads(text) if text[:1] in ('[', '{') else text

    def status(self, *request, **options):
        return self.ask(*request, **options)[0]

    def get(self, path, user=None):
        def known():
            status, reply = self.ask('GET', path, user=user)
            self.assertIn(status, (200, 503, 504), reply)
            return status == 200 and [reply]
        return harness.until(known, path)[0]

    def names(self, path, user=None):
        return [item['name'] for item in self.get(path, user)]

    def channel(self, user=None):
        channel = self.enterContext(self.cluster['n2'].pika(user, virtual_host=self.name)).channel()
        channel.confirm_delivery()
        return channel

    def imported(self, tags, configure, write, read):
        user = types.SimpleNamespace(name=f'{self.name[:20]}-{tags}', secret='a long password')
        file = self.cluster.folder / 'users.json'
        file.write_text(json.dumps(dict(
            rabbit_version='4.2.5', users=[dict(name=user.name, password=user.secret, tags=[tags])],
            permissions=[dict(user=user.name, vhost=self.name, configure=configure, write=write, read=read)])))
        self.cluster.cli('definitions apply', file)
        for node in self.cluster.nodes[:2]:
            harness.until(lambda: node.http('/api/v1/node', user)[0] != 401, 'the login')
        return user

    def test_queue_numbers(self):
        name, arguments = 'für/a b%', {'x-max-length': 9, 'other': [1, {'a': True}]}
        path, channel = 'queues/@/' + quote(name, safe=''), self.channel()
        self.assertEqual(self.ask('GET', path), MISSING)
        channel.queue_declare(name, durable=True, arguments=arguments)
        for _ in range(5):
            channel.basic_publish('', name, 'x')
        channel.basic_qos(prefetch_count=2)
        channel.basic_consume(name, lambda *_: None)
        for read in (lambda: self.get(path), lambda: self.get('queues/@')[0],
                     lambda: next(q for q in self.get('queues') if q['vhost'] == self.name)):
            harness.until(lambda: pick(read(), *COUNTS, 'consumers') == [5, 3, 2, 1], 'the numbers')
            self.assertEqual(pick(read(), 'name', 'vhost', 'type', 'durable', 'auto_delete', 'exclusive', 'arguments'),
                             [name, self.name, 'classic', True, False, False, arguments])
            self.assertIsInstance(read()['message_stats']['deliver_get_details']['rate'], float)
        self.assertEqual(pick(self.get('vhosts/@'), *COUNTS), [5, 3, 2])
        self.assertEqual([self.status('DELETE', f'{path}?if-{what}=true') for what in ('empty', 'unused')], [400, 400])
        self.assertEqual(self.status('DELETE', path + '/contents'), 204)
        self.assertEqual(pick(self.get(path), *COUNTS), [2, 0, 2])
        self.assertEqual([self.status('DELETE', path) for _ in range(2)], [204, 404])

    def test_rates(self):
        channel = self.channel()
        channel.queue_declare('q')

        def moving():
            channel.basic_publish('', 'q', 'x')
            channel.basic_get('q', auto_ack=True)
            stats = self.get('queues/@/q')['message_stats']
            return stats['publish_details']['rate'] > 0 and stats['deliver_get_details']['rate'] > 0
        harness.until(moving, 'the rates')

    def test_pages_and_columns(self):
        self.assertEqual([self.status('PUT', f'queues/@/{name}', {'durable': 'true'})
                          for name in ('a.1', 'a.2', 'a.3', 'b', 'b')], [201] * 4 + [204])
        page = self.get('queues/@?page=2&use_regex=true&pagination=false&name=%5Ea%5C.&page_size=2&columns=name')
        self.assertEqual(pick(page, 'items', 'page_count', 'filtered_count', 'total_count'),
                         [[{'name': 'a.3'}], 2, 3, 4])
        self.assertEqual(self.names('queues/@?sort=name&sort_reverse=true'), ['b', 'a.3', 'a.2', 'a.1'])
        self.assertEqual(self.get('queues/@/b?columns=message_stats.publish'), {'message_stats': {'publish': 0}})
        for wrong, word in (('page=0', 'invalid_pagination_parameters'), ('page=9', 'page_out_of_range'),
                            ('page=1&page_size=501', 'invalid_pagination_parameters'),
                            ('page=1&use_regex=true&name=(', 'bad_request')):
            status, reply = self.ask('GET', 'queues/@?' + wrong)
            self.assertEqual((status, reply['error']), (400, word), wrong)
        self.cluster.cli('mailbox create --ttl 2s', self.name)
        self.assertEqual(self.names('queues//'), [self.name])
        self.assertEqual(self.get('queues/%2F/@')['arguments'], {'x-message-ttl': 2000})
        self.assertEqual(self.status('PUT', 'queues/@/%C3%84.(', {'durable': True}), 201)
        for text, count in ('%C3%A4.(', 1), ('%C3%A4..', 0), ('%FF', 0):
            self.assertEqual(self.get(f'queues/@?page=1&name={text}')['filtered_count'], count, text)

    def test_exchanges_and_bindings(self):
        exchange = dict(type='headers', auto_delete=False, internal=True, arguments={'alternate-exchange': 'amq.topic'})
        self.assertEqual([self.status('PUT', 'exchanges/@/x%2F1', exchange) for _ in range(2)], [201, 204])
        self.assertEqual(pick(self.get('exchanges/@/x%2F1'), *exchange), list(exchange.values()))
        self.assertEqual(self.names('exchanges/@'),
                         ['', 'amq.direct', 'amq.fanout', 'amq.headers', 'amq.match', 'amq.topic', 'x/1'])
        self.assertEqual(self.status('POST', 'bindings/@/e/x%2F1/q/q%201', {}), 404)
        self.ask('PUT', 'queues/@/q%201')
        bindings = [dict(routing_key='', arguments={}), dict(routing_key='a/~# +', arguments={}),
                    dict(routing_key='', arguments={'x-match': 'any', 'b': '1', 'a': '2'})]
        for path in 'bindings/@/e/x%2F1/q/q%201', 'bindings/@/e/x%2F1/e/amq.fanout':
            self.assertEqual([self.status('POST', path, binding) for binding in bindings], [201] * 3)
            self.assertEqual(self.status('DELETE', 'exchanges/@/x%2F1?if-unused=true'), 400)
            listed = self.get(path)
            self.assertCountEqual([{key: b[key] for key in bindings[0]} for b in listed], bindings)
            self.assertEqual(self.get('exchanges/@/x%2F1/bindings/source'), listed)
            self.assertEqual(self.get('bindings/@')[1:], listed)
            for binding in listed:
                one = f'{path}/{quote(binding["properties_key"], safe="")}'
                self.assertEqual(self.get(one), binding)
                self.assertEqual([self.status('DELETE', one) for _ in range(2)], [204, 404])
        self.assertEqual([pick(b, 'source', 'routing_key') for b in self.get('queues/@/q%201/bindings')], [['', 'q 1']])
        self.assertEqual([self.status('DELETE', f'exchanges/@/{x}') for x in ('x%2F1', 'x%2F1', 'amq.topic')],
                         [204, 404, 401])

    def test_virtual_hosts(self):
        self.assertEqual(self.ask('GET', 'vhosts/@'), MISSING)
        self.assertEqual([self.status('PUT', 'vhosts/@') for _ in range(2)], [201, 204])
        self.assertIn(self.name, self.names('vhosts'))
        for path in 'queues/@/q', 'exchanges/@/x', 'queues/@2/q':
            self.assertEqual(self.status('PUT', path), 201)
        self.assertEqual([self.status('POST', f'bindings/@/e/amq.topic/{to}', {}) for to in ('q/q', 'e/amq.fanout')],
                         [201, 201])
        self.assertEqual([self.status('DELETE', f'vhosts/{host}') for host in ('@', '@', '%2F')], [204, 404, 400])
        self.assertEqual((self.ask('GET', 'queues/@'), self.names('queues/@2')), (MISSING, ['q']))
        self.assertEqual(self.ask('GET', 'exchanges/@/x'), MISSING)
        admin = self.imported('administrator', '', '', '')
        self.assertEqual(self.status('PUT', 'vhosts/@3', user=admin), 201)
        harness.until(lambda: self.status('PUT', 'queues/@3/q', user=admin) == 201, 'the permission')
        self.assertEqual(self.status('DELETE', 'vhosts/@3', user=admin), 204)

    def test_overview_and_nodes(self):
        self.channel().queue_declare('q')
        overview, queues = self.get('overview'), self.get('queues')
        self.assertEqual(overview['object_totals']['queues'], len(queues))
        self.assertEqual(overview['object_totals']['exchanges'], len(self.get('exchanges')))
        self.assertEqual(overview['queue_totals']['messages'], sum(q['messages'] for q in queues))
        self.assertIn([self.name, 'admin', 'n2'], [pick(c, 'vhost', 'user', 'node') for c in self.get('connections')])
        numbers = 'mem_used', 'mem_limit', 'disk_free', 'disk_free_limit', 'fd_used', 'fd_total', 'uptime'
        harness.until(lambda: all(n.get(number) for n in self.get('nodes') for number in numbers), 'all numbers')
        self.assertEqual([pick(n, 'name', 'running', 'mem_alarm', 'disk_free_alarm') for n in self.get('nodes')],
                         [[node.name, True, False, False] for node in self.cluster.nodes])
        self.assertGreater(self.get('nodes/n3/memory')['memory']['total']['rss'], 0)
        self.assertEqual(self.ask('GET', 'nodes/n4/memory'), MISSING)
        self.assertEqual((self.get('federation-links'), self.get('aliveness-test/%2F')), ([], {'status': 'ok'}))

    def test_rights_are_those_of_the_caller(self):
        for path in 'queues/@/own', 'queues/@/other', 'queues/@2/own', 'exchanges/@/x':
            self.ask('PUT', path)
        user = self.cluster.user('worker', f'--consume vh.{self.name}.own')
        self.assertEqual(self.names('queues', user), ['own'])
        self.assertEqual(self.get('overview', user)['object_totals']['queues'], 1)
        self.assertEqual(self.get('connections', user), [])
        status, reply = self.ask('GET', 'queues', user=self.imported('none', '.*', '.*', '.*'))
        self.assertEqual((status, reply['error']), (401, 'not_authorised'))
        reader = self.imported('management', '^(new|unread)$', '^$', '^own$')
        for method, path in (('GET', 'nodes'), ('GET', 'queues/@2/own'), ('GET', 'exchanges/@2'), ('PUT', 'vhosts/x'),
                             ('DELETE', 'vhosts/@'), ('DELETE', 'queues/@/own'), ('PUT', 'exchanges/@/x'),
                             ('DELETE', 'queues/@/other/contents'), ('POST', 'bindings/@/e/x/q/own')):
            self.assertEqual([self.status(method, path, {}, who) for who in (user, reader)], [401, 401], path)
        self.assertEqual([self.status(*request, user=reader) for request in (
            ('PUT', 'queues/@/own'), ('DELETE', 'queues/@/missing'), ('PUT', 'queues/@/new'),
            ('DELETE', 'queues/@/own/contents'))], [401, 401, 201, 204])
        for name, argument in ('queues/@/unread', 'x-dead-letter-exchange'), ('exchanges/@/new', 'alternate-exchange'):
            self.assertIn('read access', self.ask('PUT', name, {'arguments': {argument: 'x'}}, reader)[1]['reason'])
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, "403.*configure access to queue 'own'"):
            self.channel(reader).queue_declare('own', durable=True)

    def test_guards_and_bad_input(self):
        for status, body, headers in ((401, {}, dict(Authorization='')), (403, {}, dict(Origin='https://other.test')),
                                      (403, None, dict(Sec_Fetch_Site='same-site')),
                                      (415, {}, dict(Content_Type='text/plain')), (413, {'a': 'x' * 300000}, {}),
                                      (400, b'{', {}), (400, [], {}), (400, {'durable': 1}, {}),
                                      (400, {'arguments': 1}, {}), (400, {'arguments': {'x-expires': 'soon'}}, {})):
            self.assertEqual(self.status('PUT', 'queues/@/q', body, **headers), status, (body, headers))
        self.assertEqual([self.status('PUT', 'queues/@/' + name) for name in ('a%00b', 'x' * 256, '/')], [400] * 3)
        self.assertEqual(self.ask('GET', 'queues/@'), MISSING)
        self.assertEqual(self.status('DELETE', 'v1/mailboxes/x/purge'), 405)
        for request in ('GET', 'auth'), ('PUT', 'topic-permissions/@/u'), ('DELETE', 'overview'):
            status, reply = self.ask(*request, {})
            self.assertEqual((status, reply['error']), (405, 'not_supported'))

    def test_nothing_changes_without_logins(self):
        node = self.start()['n1']
        self.assertEqual(node.http('/api/queues/%2F/q', method='PUT')[0], 403)
        self.assertEqual(node.http('/api/queues'), (200, '[]'))

    def test_every_route_is_documented(self):
        source = (harness.ROOT / 'broker/admin/management/management.c').read_text()
        table = source.split('routes[] = {')[1].split('};')[0]
        page = (harness.ROOT / 'docs/reference/management-api.md').read_text()
        documented = [path for rows in re.findall(r'^\| path \|(.*?)\n\n', page, re.M | re.S)
                      for row in re.findall(r'^\| (`.*?) \|', rows, re.M) for path in re.findall('`(.*?)`', row)]
        self.assertEqual(*({re.sub(r'\b[A-Z]+\b', '*', path) for path in paths}
                           for paths in (re.findall(r'\{"(.*?)"', table), documented)))


if __name__ == '__main__':
    harness.main()
