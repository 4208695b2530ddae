# SPDX-License-Identifier: Apache-2.0
"""A secured node with listen.amqp_plain and listen.admin_plain: no TLS, but logins."""

import base64
import http.client
import socket

import pika
import proton
import proton.utils

import harness
from harness import until

PROCESSES = 2


def with_plain_ports(node):
    node.amqp_plain_port, node.admin_plain_port = node.cluster.free_ports()[:2]
    return {'processes': {'amqp': PROCESSES},
            'listen': {'amqp_plain': f'127.0.0.1:{node.amqp_plain_port}',
                       'admin_plain': f'127.0.0.1:{node.admin_plain_port}'}}


class Anonymous(pika.credentials.ExternalCredentials):
    def response_for(self, start):
        return 'ANONYMOUS', b''


def connect(node, credentials=None):
    admin = node.cluster.admin
    return pika.BlockingConnection(pika.ConnectionParameters(
        node.address, node.amqp_plain_port, credentials=credentials or pika.PlainCredentials(admin.name, admin.secret),
        socket_timeout=harness.PATIENCE, stack_timeout=harness.PATIENCE))


def status(node, path, user=None, **headers):
    if user:
        headers['Authorization'] = 'Basic ' + base64.b64encode(f'{user.name}:{user.secret}'.encode()).decode()
    connection = http.client.HTTPConnection(node.address, node.admin_plain_port, timeout=harness.PATIENCE)
    connection.request('GET', path, headers=headers)
    with connection.getresponse() as reply:
        return reply.status


def amqp_connections(node):
    """Of each amqp process that accepts."""
    return [p['connections'] for p in node.json('cluster status')['nodes'][0]['processes']
            if p['role'].split('/')[0] == 'amqp' and p['state'] == 'ready']


class PlainPorts(harness.Case):
    def setUp(self):
        self.cluster = self.start(1, with_plain_ports, tls=True)
        self.node = self.cluster['n1']

    def reload(self, **listen):
        self.node.configure({'listen': listen})
        self.node.cli('node reload n1')

    def test_logins_are_demanded_even_if_anonymous_has_rights(self):
        node, admin = self.node, self.cluster.admin
        node.cli('user create anonymous --observe --publish * --consume * --manage *')
        until(lambda: node.pika(credentials=Anonymous()), 'an anonymous connection with TLS').close()
        for credentials in Anonymous(), pika.PlainCredentials('anonymous', ''), pika.PlainCredentials('admin', 'x'):
            with self.assertRaisesRegex(pika.exceptions.ProbableAuthenticationError, '403'):
                connect(node, credentials)
        url = f'amqp://{node.address}:{node.amqp_plain_port}'
        for options in {'allowed_mechs': 'ANONYMOUS'}, {'sasl_enabled': False}:
            with self.assertRaises(proton.ConnectionException):
                proton.utils.BlockingConnection(url, timeout=harness.PATIENCE, **options)
        with connect(node) as connection:
            connection.channel().queue_declare('q', durable=True)
            connection.channel().basic_publish('', 'q', 'plain')
        modern = proton.utils.BlockingConnection(url, timeout=harness.PATIENCE, user=admin.name, password=admin.secret,
                                                 allowed_mechs='PLAIN', allow_insecure_mechs=True)
        self.assertEqual(bytes(modern.create_receiver('q').receive().body), b'plain')
        modern.close()

        for path in '/', '/metrics', '/api/v1/node':
            self.assertEqual([status(node, path), status(node, path, admin),
                              status(node, path, admin, Host='a.b.mq.example'),
                              status(node, path, admin, Origin='http://other.example')], [401, 200, 200, 403])
        self.assertEqual(status(node, '/healthz'), 200)

    def test_upgrade_crash_and_reloads(self):
        node = self.node
        self.assertIn('n1 has plain ports', node.cli('cluster status').stdout)
        until(lambda: len(amqp_connections(node)) == PROCESSES, 'all amqp processes')
        old = [connect(node)]
        until(lambda: old.append(connect(node)) or all(amqp_connections(node)), 'a connection in each process')
        node.cli('node upgrade n1')
        for connection in old:
            connection.channel().queue_declare('q')
        node.kill('admin')
        until(lambda: status(node, '/healthz') == 200, 'the new admin process')

        secure, plain = node.pika(), connect(node)
        self.reload(amqp_plain=None, admin_plain=None)
        for connection in plain, *old:
            with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320'):
                connection.sleep(harness.PATIENCE)
        secure.channel().queue_declare('q')
        for port in node.amqp_plain_port, node.admin_plain_port:
            with self.assertRaises(ConnectionRefusedError):
                socket.create_connection((node.address, port))
        self.assertIs(node.json('cluster status')['nodes'][0]['plain_ports'], False)

        node.amqp_plain_port = node.amqp_port  # the only AMQP port, at the address that had TLS
        self.reload(amqp=None, amqp_plain=node.config['listen']['amqp'])
        self.assertIs(node.json('cluster status')['nodes'][0]['plain_ports'], True)
        until(lambda: len(amqp_connections(node)) == PROCESSES, 'all amqp processes')
        node.kill('amqp')
        connect(node).close()  # it waits in the supervisor's socket


if __name__ == '__main__':
    harness.main()
