# SPDX-License-Identifier: Apache-2.0
"""Exchanges and bindings as they were declared, and input that must not be read as something else."""

import concurrent.futures
import decimal
import json
import socket
import types

import pika
import proton

import harness
import earlier
from declaring import WAYS, api, apply, managing

REFUSALS = harness.Failed, pika.exceptions.AMQPError


class Bindings(harness.Case):
    def connect(self, node):
        self.node = node
        self.channel = node.pika().channel()
        self.channel.confirm_delivery()
        self.channel.queue_declare(self.name, durable=True)

    def routed(self, exchange, **headers):
        self.channel.basic_publish(exchange, 'k', b'', pika.BasicProperties(headers=headers))
        return self.channel.queue_purge(self.name).method.message_count

    def listed(self, exchange):
        return api(self.node, 'GET', 'bindings', '/', 'e', exchange, 'q', self.name)


class Declared(Bindings):
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.connect(self.cluster['n1'])
        self.addCleanup(self.channel.connection.close)

    def test_twins_are_removed_one_by_one(self):
        for team in 'abc':
            self.channel.queue_bind(self.name, 'amq.topic', 'k', {'team': team})
        self.assertEqual(self.routed('amq.topic'), 1)
        for _ in range(2):
            self.channel.queue_unbind(self.name, 'amq.topic', 'k', {'team': 'a'})
        for binding, team in zip(self.listed('amq.topic'), 'bc', strict=True):
            self.assertEqual((binding['arguments'], self.routed('amq.topic')), ({'team': team}, 1))
            api(self.node, 'DELETE', 'bindings', '/', 'e', 'amq.topic', 'q', self.name, binding['properties_key'])
        self.assertEqual(self.routed('amq.topic'), 0)

    def test_an_unbind_need_not_repeat_what_does_not_route(self):
        for exchange, bound, unbound in ('amq.direct', {}, {'a': 1}), ('amq.match', {'x-match': 'all'}, {'x-b': 1}):
            self.channel.queue_bind(self.name, exchange, 'k', bound)
            self.channel.queue_unbind(self.name, exchange, 'k', unbound)
            self.assertEqual(self.listed(exchange), [])

    def test_the_key_without_arguments_names_a_binding_too(self):
        self.channel.queue_bind(self.name, 'amq.direct', 'k', {'a': 1})
        path = 'bindings', '/', 'e', 'amq.direct', 'q', self.name, 'k'
        self.assertEqual(api(self.node, 'GET', *path)['arguments'], {'a': 1})
        self.channel.queue_bind(self.name, 'amq.direct', 'k')
        for left in [{'a': 1}], []:
            api(self.node, 'DELETE', *path)
            self.assertEqual([binding['arguments'] for binding in self.listed('amq.direct')], left)

    def test_amqp_1_0_lists_typed_arguments(self):
        arguments = {'n': 2, 'half': 0.1, 'x-more': [None, {'a': True}]}
        with managing(self.node) as manage:
            manage('POST', '/bindings', dict(source='amq.match', destination_queue=self.name, arguments=arguments))
            exported = self.node.cli('definitions export').stdout
            self.assertEqual(self.node.json('definitions apply -', input=exported)['changes'], [])
            [listed] = manage('GET', f'/bindings?src=amq.match&dstq={self.name}&key=')
            self.assertEqual(listed['arguments'], arguments)
            manage('DELETE', listed['location'])
        self.assertEqual(self.listed('amq.match'), [])

    def test_an_export_applies_without_warnings(self):
        self.channel.queue_bind(self.name, 'amq.headers', '', {'price': decimal.Decimal('1.5'), 'list': [1]})
        exported = self.node.cli('definitions export').stdout
        self.assertEqual(self.node.cli('definitions apply -', input=exported).stderr, '')

    def test_large_arguments_route_without_being_kept(self):
        for number in range(40):
            size = 60_000 if number else 70_000
            self.channel.queue_bind(self.name, 'amq.headers', '', {'n': number, 'x-note': 'a' * size})
        apply(self.node, '/', bindings=[dict(source='amq.headers', destination=self.name,
                                             arguments={'n': 40, 'x-note': 'a' * 70_000})])
        self.channel.queue_bind(self.name, 'amq.headers', '', {'n': 41, 'x-note': 'small'})
        self.assertEqual([self.routed('amq.headers', n=n) for n in (0, 39, 40, 42)], [1, 1, 1, 0])
        self.assertEqual(sum('x-note' in b['arguments'] for b in self.listed('amq.headers')), (2 << 20) // 60_000 + 1)
        self.channel.queue_delete(self.name)

    def test_durable_is_compared(self):
        self.channel.exchange_declare(self.name, durable=False)
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, "inequivalent arg 'durable'"):
            self.channel.exchange_declare(self.name, durable=True)

    def test_every_way_refuses_the_same(self):
        exchange = dict(name='x', type='direct', durable=True, auto_delete=False, internal=False, arguments={})
        binding = dict(source='amq.match', destination=self.name, destination_type='queue', routing_key='')
        for cause, exchanges, bindings in (
                ('x-delayed-type.*expected', [{**exchange, 'type': 'x-delayed-message'}], []),
                ('alternate-exchange.*expected', [{**exchange, 'arguments': {'alternate-exchange': 5}}], []),
                ('x-match.*expected', [], [{**binding, 'arguments': {'x-match': 'any-thing'}}]),
                ('NUL|JSON', [], [{**binding, 'arguments': {'k\0x': 'v'}}])):
            for way in WAYS:
                with self.subTest(way.__name__), self.assertRaisesRegex(REFUSALS, cause):
                    way(self.node, '/', types.SimpleNamespace(queues=[], exchanges=exchanges, bindings=bindings))

    def test_a_zero_byte_cuts_no_name(self):
        self.channel.basic_publish('', self.name, b'stays')
        self.assertEqual(self.node.http(f'/api/v1/mailboxes/{self.name}/purge%00zz', data=b'{}',
                                        headers={'Content-Type': 'application/json'})[0], 400)
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, 'zero byte'):
            self.routed('', CC=[self.name + '\0zz'])
        self.assertEqual(self.channel.connection.channel().queue_purge(self.name).method.message_count, 1)

    def test_yaml_tags(self):
        for value in '!orders', '! orders', '!ENV ${A}', '!!int a', '!!null a', '!x [a]', '!!str {a: b}', '!!set {a}':
            result = self.node.cli('definitions apply -', input=f'policies:\n- name: p\n  pattern: {value}\n',
                                   check=False)
            self.assertRegex(result.stderr, 'line 3: the YAML tag(?s:.*)nothing was changed')
            file = self.cluster.folder / 'tagged.yaml'
            file.write_text(f'node: a\nzone: {value}\n')
            self.assertIn('the YAML tag', harness.run([harness.MAILROOMD, '--check-config', file], check=False).stderr)
        self.node.cli('definitions apply -', input="""exchanges: !!map
          tagged:
            <<: {type: direct}
            arguments: {'<<': !!str 1, a: !!int '1', b: !!str null, c: 1, d: '1', e: !!null ~}""")
        self.assertEqual(api(self.node, 'GET', 'exchanges', '/', 'tagged')['arguments'],
                         {'<<': '1', 'a': 1, 'b': 'null', 'c': 1, 'd': '1', 'e': None})

    def test_applies_at_the_same_time(self):
        text = json.dumps(dict(
            vhosts={'both': {'max-queues': 4, 'max-bindings': 4}},
            policies=[dict(name='p', vhost='both', pattern='', ttl='1h')],
            mailboxes={f'vh.both.{i}': {'subscriptions': {'s': {'from': '1h', 'paused': True}}} for i in range(4)},
            exchanges={'vh.both.x': dict(type='topic', bindings=[{'mailbox': f'vh.both.{i}'} for i in range(4)])}))
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            for result in pool.map(lambda _: self.node.cli('definitions apply -', input=text), range(8)):
                self.assertNotIn('exceed', result.stderr)
        self.assertEqual(self.node.json('definitions apply -', input=text)['changes'], [])


class ZeroByte(harness.Case):
    def test_amqp_1_0_names(self):
        node = self.start(1).nodes[0]
        node.cli('mailbox create q')
        for host, address in ('vhost:a#z', 'q'), ('localhost', 'q#z'):
            connection, transport = proton.Connection(), proton.Transport()
            connection.hostname = host
            transport.bind(connection)
            session = connection.session()
            sender = session.sender('s')
            sender.target.address = address
            for endpoint in connection, session, sender:
                endpoint.open()
            sender.close()
            connection.close()
            with socket.create_connection((node.address, node.amqp_port), harness.PATIENCE) as raw:
                raw.sendall(transport.peek(4096).replace(b'#z', b'\0z'))  # Proton would cut the name itself
                self.assertIn(b'zero byte', raw.makefile('rb').read())


class Upgrade(Bindings):
    def test_from_release_0_3(self):
        old = earlier.V0_3
        old.build()
        cluster = self.start(1, program=old.mailroomd)
        node = cluster['n1']
        exchange = dict(name='x', type='headers', durable=False, arguments={'team': 1})
        self.connect(node)
        self.channel.exchange_declare('x', 'headers', arguments={'team': 1})
        self.channel.queue_bind(self.name, 'x', 'k', {'n': 1})
        node.program = harness.MAILROOMD
        cluster.restart()
        self.connect(node)
        self.assertEqual(self.routed('x', n=1), 1)
        self.channel.queue_unbind(self.name, 'x', 'k', {'n': 1})
        self.channel.exchange_declare('x', 'headers', arguments={'team': 1})
        for value in 2, '2':
            self.channel.queue_bind(self.name, 'x', 'k', {'n': value})
        self.assertEqual([self.routed('x', n=n) for n in (1, 2)], [0, 1])
        cluster.restart()
        self.connect(node)
        self.assertLessEqual(exchange.items(), api(node, 'GET', 'exchanges', '/', 'x').items())
        self.assertCountEqual([b['arguments'] for b in self.listed('x')], [{'n': 2}, {'n': '2'}])


if __name__ == '__main__':
    harness.main()
