# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The management API's routes publish and get."""

import base64
import concurrent.futures
import contextlib
import http.client
import json
import signal
import socket
import types

import pika

import harness
from harness import until

TAKE = dict(count=100, ackmode='ack_requeue_false', encoding='auto')
JSON = {'Content-Type': 'application/json'}


class Messages(harness.Case):
    shared = dict(count=3, tls=True, config={'failure': {'timeout': '5s'}})

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        connection = self.node.pika(virtual_host=self.name)
        self.addCleanup(connection.close)
        self.channel = connection.channel()
        self.channel.confirm_delivery()
        self.channel.queue_declare('q')

    def ask(self, path, body, user=None, method='POST'):
        status, text = self.node.http('/api/' + path, user, JSON, method=method, data=json.dumps(body).encode())
        return status, json.loads(text or 'null')

    def publish(self, key='q', exchange='amq.default', user=None, query='', **fields):
        body = {'routing_key': key, 'properties': {}, 'payload': 'x', 'payload_encoding': 'string', **fields}
        return self.ask(f'exchanges/{self.name}/{exchange}/publish{query}', body, user)

    def get(self, queue='q', user=None, **fields):
        return self.ask(f'queues/{self.name}/{queue}/get', {**TAKE, **fields}, user)

    def shown(self, names, *rest, **fields):
        status, reply = self.get(*rest, **fields)
        self.assertEqual(status, 200, reply)
        return [tuple(message[name] for name in names.split()) for message in reply]

    def refused(self, result, status, cause):
        self.assertEqual(result[0], status, result)
        self.assertIn(cause, result[1]['reason'])

    def test_properties_are_those_of_amqp(self):
        properties = dict(content_type='a/b', delivery_mode=2, priority=3, expiration='600000', timestamp=17,
                          user_id=self.cluster.admin.name, headers={'n': 5, 'deep': {'a': [True, 'ü\0']}})
        self.assertEqual(self.publish(properties=properties, payload='a\0ü'), (200, {'routed': True}))
        _, got, body = self.channel.basic_get('q', auto_ack=True)
        self.assertEqual((got, body), (pika.BasicProperties(**properties), 'a\0ü'.encode()))
        self.channel.basic_publish('', 'q', body, got)
        self.assertEqual(self.get()[1], [dict(properties=properties, payload='a\0ü', payload_encoding='string',
                                              payload_bytes=4, exchange='', routing_key='q', redelivered=False,
                                              message_count=0)])

    def test_encodings_and_truncate(self):
        for payload in 'YWL/', '':
            self.publish(payload=payload, payload_encoding='base64')
        fields = 'payload payload_encoding payload_bytes'
        self.assertEqual(self.shown(fields, ackmode='ack_requeue_true'), [('YWL/', 'base64', 3), ('', 'string', 0)])
        self.assertEqual(self.shown(fields, truncate=2, count='1'), [('ab', 'string', 3)])
        self.assertEqual(self.shown(fields, encoding='base64'), [('', 'base64', 0)])

    def test_a_look_uses_up_no_delivery_limit(self):
        self.channel.queue_declare('work', durable=True, arguments={
            'x-queue-type': 'quorum', 'x-delivery-limit': 1, 'x-dead-letter-exchange': '',
            'x-dead-letter-routing-key': 'q'})
        for payload in 'abc':
            self.publish('work', payload=payload)
        for look, ackmode in enumerate(['ack_requeue_true', 'reject_requeue_true'] * 3):
            self.assertEqual(self.shown('payload message_count redelivered', 'work', ackmode=ackmode, count=2),
                             [('a', 2, look > 0), ('b', 1, look > 0)])
        self.assertEqual(self.shown('payload', 'work', count=2), [('a',), ('b',)])
        self.assertEqual(self.shown('payload', 'work', ackmode='reject_requeue_false'), [('c',)])
        dead, = until(lambda: self.get()[1], 'the dead letter')
        self.assertEqual(dead['properties']['headers']['x-death'][0]['reason'], 'rejected')

    def test_rights_and_trace(self):
        user = types.SimpleNamespace(name='clerk', secret='only-for-this-test')
        self.ask('users/clerk', dict(password=user.secret, tags='management'), method='PUT')
        self.ask(f'permissions/{self.name}/clerk', dict(configure='', write='fanout', read='^q$'), method='PUT')
        self.channel.queue_declare('für b')
        self.channel.queue_declare('own', exclusive=True)
        self.channel.exchange_declare('inner', internal=True)
        for queue in 'q', 'für b':
            self.channel.queue_bind(queue, 'amq.fanout')
        until(lambda: self.get(user=user) == (200, []), 'the permission')
        self.assertCountEqual(self.publish('', 'amq.fanout', query='?trace=true')[1]['queues'], ['q', 'für b'])
        self.assertEqual(self.publish('', 'amq.fanout', user)[1], dict(routed=True))
        self.assertEqual(self.publish('no', query='?trace=true')[1], dict(routed=False, queues=[], hidden=0))
        self.assertEqual(self.publish('no', query='?trace=true', properties={'headers': {'BCC': ['für b']}})[1],
                         dict(routed=True, queues=['für b'], hidden=0))
        self.refused(self.publish(user=user), 400, 'write access')
        self.refused(self.get('f%C3%BCr%20b', user), 401, 'read access')
        self.refused(self.publish('', 'amq.fanout', user, properties={'user_id': 'boss'}), 400, 'user_id')
        self.refused(self.publish('', 'inner'), 400, 'internal')
        self.refused(self.get('own'), 400, 'exclusive')

    def test_a_trace_names_only_what_the_user_may_see(self):
        self.name = '%2F'
        self.ask('exchanges/%2F/news', dict(type='fanout'), method='PUT')
        for queue in 'mine', 'theirs':
            self.ask(f'queues/%2F/{queue}', {}, method='PUT')
            self.ask(f'bindings/%2F/e/news/q/{queue}', {})
        user = self.cluster.user('native', '--publish news --consume mine')
        self.assertEqual(self.publish('', 'news', user, '?trace=true')[1], dict(routed=True, queues=['mine'], hidden=1))
        self.assertEqual((self.publish('theirs', user=user)[0], self.get('theirs', user)[0]), (400, 401))

    def test_wrong_requests_change_nothing(self):
        self.publish()
        for field, value in dict(count=-1, ackmode='ack', encoding=None, truncate='few').items():
            self.refused(self.get(**{field: value}), 400, field)
        for field, value in dict(routing_key='k' * 256, payload=1, payload_encoding='hex', properties=2).items():
            self.refused(self.publish(**{field: value}), 400, field)
        for field, value in dict(priority=256, type='t' * 256, expiration='soon', headers={'h' * 256: 1}).items():
            self.refused(self.publish(properties={field: value}), 400, field)
        self.refused(self.publish(properties={'headers': {'h': 'x' * 140000}}), 400, 'frame')
        self.refused(self.publish(payload='a!', payload_encoding='base64'), 400, 'base64')
        self.refused(self.publish('', 'missing'), 404, 'no exchange')
        self.refused(self.get('missing'), 404, 'no queue')
        self.assertEqual(self.shown('redelivered'), [(False,)])

    def test_a_reply_is_bounded(self):
        for _ in range(3):
            self.channel.basic_publish('', 'q', bytes(800000))  # JSON takes six bytes for each
        self.assertEqual(self.shown('message_count'), [(2,), (1,)])
        self.assertEqual(self.shown('redelivered', truncate=0), [(False,)])

    def leave_during_get(self):
        """Checks that the message stays. True: the request had already taken the message."""
        self.publish()
        admin = self.cluster.admin
        login = base64.b64encode(f'{admin.name}:{admin.secret}'.encode()).decode()
        client = http.client.HTTPSConnection(self.node.address, self.node.admin_port,
                                             context=self.cluster.ssl_context())
        with contextlib.closing(client):
            with contextlib.ExitStack() as stopped:
                for node in self.cluster.nodes:
                    stopped.callback(node.signal, signal.SIGCONT, 'shard')
                    node.signal(signal.SIGSTOP, 'shard')
                client.request('POST', f'/api/queues/{self.name}/q/get', json.dumps(TAKE),
                               {**JSON, 'Authorization': f'Basic {login}'})
                self.get(count=-1)  # begins after the request above
                socket.socket.shutdown(client.sock, socket.SHUT_WR)
            with contextlib.suppress(OSError):
                self.assertGreaterEqual(client.getresponse().status, 400)
        (payload, redelivered), = until(lambda: self.shown('payload redelivered'), 'the message')
        self.assertEqual(payload, 'x')
        return redelivered

    def test_a_client_that_leaves_loses_nothing(self):
        self.assertTrue(any(self.leave_during_get() for _ in range(20)), 'the client always left too early')

    def test_no_room(self):
        self.channel.queue_declare('short', arguments={'x-max-length': 1, 'x-overflow': 'reject-publish'})
        self.publish('short')
        self.refused(self.publish('short'), 400, 'full')
        self.cluster.cli(f'vhost update {self.name} --max-messages 0')
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = [pool.submit(until, lambda: (reply := self.publish())[0] != 200 and reply) for _ in range(4)]
            self.assertEqual(self.shown('payload', 'short'), [('x',)])
            for publish in waiting:
                status, reply = publish.result()
                self.assertIn(status, (503, 504))  # the former if the library's last attempt was under way
                self.assertIn('limit', reply['reason'])


if __name__ == '__main__':
    harness.main()
