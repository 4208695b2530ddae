# SPDX-License-Identifier: Apache-2.0
"""The admin port's HTTP as tools speak it: host names, realms, types and sizes."""

import base64
import contextlib
import http.client
import json
import signal
import types

import harness

PASSWORD = 'a long password'
UNLISTED = 'mq.elsewhere.example'


def basic(name, secret=PASSWORD, scheme='Basic'):
    return f'{scheme} ' + base64.b64encode(f'{name}:{secret}'.encode()).decode()


class Manners(harness.Case):
    shared = dict(tls=True, config={'open_start_page': True,
                                    'advertise': {'admin': ['first.test:7480', '*.mq.test']}})

    def ask(self, method, path, body=None, timeout=harness.PATIENCE, **headers):
        node, admin = self.cluster['n1'], self.cluster.admin
        headers = {'Authorization': basic(admin.name, admin.secret), **headers}
        with contextlib.closing(http.client.HTTPSConnection(node.address, node.admin_port, timeout=timeout,
                                                            context=self.cluster.ssl_context())) as connection:
            connection.request(method, path, body, {k.replace('_', '-'): v for k, v in headers.items() if v})
            reply = connection.getresponse()
            return types.SimpleNamespace(status=reply.status, headers=reply.headers, body=reply.read())

    def test_definitions_may_begin_with_a_byte_order_mark(self):
        for encoding in 'utf-8', 'utf-16-le', 'utf-16-be':
            name = self.name + encoding
            text = json.dumps({'note': 'a😀' * 30000, 'queues': [dict(name=name, vhost='/', durable=True)]},
                              ensure_ascii=False)
            status, reply = self.cluster['n1'].http('/api/definitions', headers={'Content-Type': 'application/json'},
                                                    data=('\ufeff' + text).encode(encoding))
            self.assertLess(status, 300, reply)
            self.assertEqual(self.cluster.json('mailbox show', name)['name'], name)

    def test_there_are_no_plugins_with_pages(self):
        node = self.cluster['n1']
        self.assertEqual(json.loads(node.http('/api/extensions')[1]), [])
        self.assertEqual(json.loads(node.http('/api/overview')[1])['contexts'], [])

    def test_who_needs_a_listed_name(self):
        for name, options, elsewhere in ('app', '', 200), ('guest', '', 401), ('near', '--local', 401):
            self.cluster.cli(f'user create {name} --observe --password {options}', input=PASSWORD)
            replies = [self.ask('GET', '/api/overview', Authorization=basic(name), Host=host)
                       for host in ('first.test', 'a.MQ.test', 'a.b.mq.test')]
            self.assertEqual([reply.status for reply in replies], [200, 200, elsewhere], name)
        wrong = self.ask('GET', '/api/overview', Authorization=basic('app', 'wrong'), Host=UNLISTED)
        self.assertEqual(wrong.body, replies[-1].body, 'a right password does not show')
        self.assertEqual(self.ask('GET', '/api/overview', Host=UNLISTED, Origin='https://other.test').status, 403)

    def test_strangers_get_only_401_under_an_unlisted_name(self):
        for request in (('GET', '/'), ('GET', '/missing'), ('OPTIONS', '/api/overview'), ('GET', '/api/a%00'),
                        ('GET', '/logout'), ('POST', '/api/definitions', 'x' * 300_000)):
            for login in None, basic('logged-out', ''):
                reply = self.ask(*request, Authorization=login, Host=UNLISTED, Content_Type='text/plain',
                                 Origin='https://other.test')
                self.assertEqual(reply.status, 401, request[:2])

    def test_only_the_start_page_is_open(self):
        self.assertEqual([self.ask('GET', path, Authorization=None).status
                          for path in ('/', '/main.js', '/api/v1/node')], [200, 401, 401])

    def test_realms(self):
        for path, realm in ('/api/overview', 'RabbitMQ Management'), ('/metrics', 'mailroom'):
            self.assertIn(f'realm="{realm}"', self.ask('GET', path, Authorization=None).headers['WWW-Authenticate'])

    def test_other_spellings(self):
        admin = self.cluster.admin
        login = basic(admin.name, admin.secret, 'basic')
        self.assertEqual(self.ask('GET', 'https://localhost/api/overview', Authorization=login).status, 200)
        for broken in 'Basic', 'Basic !', 'Basic YQ==', basic(admin.name, admin.secret + '\0'):
            self.assertEqual(self.ask('GET', '/api/overview', Authorization=broken).status, 401)

    def test_types(self):
        form, binding = 'application/x-www-form-urlencoded', '/api/bindings/%2F/e/amq.topic/q/a%20b'
        created = self.ask('PUT', '/api/queues/%2F/a%20b', '{}', Content_Type=form)
        self.assertEqual((created.status, created.headers['Content-Type']), (201, None))
        self.assertEqual(self.ask('POST', binding, '{}', Content_Type=form).status, 415)
        self.assertEqual(self.ask('POST', binding, '{"routing_key": "k"}').headers['Location'], 'a%20b/k')
        self.assertEqual(self.ask('POST', '/api/v1/mailboxes/any/purge').status, 415)

    def test_large_bodies_need_the_right_route_and_user(self):
        body = (json.dumps({'rabbit_version': '4.2.5', 'queues': []}) + ' ' * 5_000_000).encode()
        user = self.cluster.user('small', '--observe')
        for sent in body, [body]:  # a list goes in chunks
            self.assertEqual(self.ask('POST', '/api/definitions', sent).status, 204)
            self.assertEqual(self.ask('PUT', '/api/queues/%2F/q', sent).status, 413)
            self.assertEqual([self.ask('POST', '/api/definitions', sent, Authorization=login).status
                              for login in (basic(user.name, user.secret), None)], [413, 401])

    def test_a_binding_is_offered_only_with_rights_for_both_ends(self):
        for name, write, read in ('both', '.*', '.*'), ('reader', '', '.*'), ('writer', '.*', '^$'):
            self.ask('PUT', f'/api/users/{name}', json.dumps({'password': PASSWORD, 'tags': 'management'}))
            self.ask('PUT', f'/api/permissions/%2F/{name}', json.dumps({'configure': '', 'write': write, 'read': read}))
            may = json.loads(self.ask('GET', '/api/v1/rights?exchange=events', Authorization=basic(name)).body)
            self.assertEqual([may['bind_from'], may['bind_to']], [name == 'both'] * 2, name)

    def test_an_import_is_dropped_if_its_client_leaves_during_the_check(self):
        def import_host(name, **options):
            body = json.dumps({'rabbit_version': '4.2.5', 'vhosts': [{'name': name}]})
            return self.ask('POST', '/api/definitions', body, **options).status

        self.assertEqual(import_host('first'), 204)
        self.cluster['n1'].signal(signal.SIGSTOP, 'gateway')
        self.assertRaises(TimeoutError, import_host, 'late', timeout=3)
        self.cluster['n1'].signal(signal.SIGCONT, 'gateway')
        harness.until(lambda: import_host('next') == 204)
        self.assertEqual(self.ask('GET', '/api/vhosts/late').status, 404)


if __name__ == '__main__':
    harness.main()
