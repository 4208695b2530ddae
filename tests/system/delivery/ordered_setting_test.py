# SPDX-License-Identifier: Apache-2.0
"""The setting ordered-keys: each way to ask for it, what is refused, and what keeps it."""

import contextlib
import json

import pika

import harness
import earlier
import two_sites
from harness import Failed, until
from proton_client import Client
from trials import amqp091, amqp10, apply, cli, http, rabbitmq, run_as

ORDERED = {'x-ordered-keys': True}
SETTING = {'ordered-keys': 'true'}
QUORUM = {'x-queue-type': 'quorum'}
POISON = 'a poison message stops its key for good'


def declare(**arguments):
    return amqp091('queue_declare', queue='@', durable=True, arguments=arguments)


def entry(**arguments):
    return rabbitmq(queues=[dict(name='@', vhost='/', durable=True, auto_delete=False, arguments=arguments)])


def form(settings, **arguments):
    return http('POST', '/api/queues/%2F/@/settings', settings=settings, arguments=arguments)


def with_arguments(**arguments):
    return {'amqp091': declare(**arguments),
            'amqp10': amqp10('PUT', '/queues/@', arguments=arguments),
            'http': http('PUT', '/api/queues/%2F/@', durable=True, arguments=arguments),
            'import': apply(**entry(**arguments)),
            'http-import': http('POST', '/api/definitions', **entry(**arguments)),
            'form-argument': form({}, **arguments)}


WAYS = {'cli': cli('mailbox create @ --ordered-keys'),
        'apply': apply(mailboxes={'@': {'ordered-keys': True}}),
        'form': form(SETTING),
        'quorum-form': form(SETTING, **QUORUM),
        'quorum': declare(**ORDERED, **QUORUM),
        **with_arguments(**ORDERED)}


def order_of(at, name):
    shown = at.json('mailbox show', name)
    return shown['ordered_keys'], shown['route']


class Case(harness.Case):
    def fill(self, at, name):
        at.cli(f'publish {name} --key a a1 a2')
        at.cli(f'publish {name} --key b b1')

    def check_held(self, node, name):
        """For the messages of `fill`. The second of key a waits for the ack of the first."""
        with node.pika() as connection:
            channel = connection.channel()
            messages = channel.consume(name, inactivity_timeout=harness.PATIENCE)
            tags = {body: method.delivery_tag for method, _, body in (next(messages), next(messages))}
            self.assertCountEqual(tags, [b'a1', b'b1'])
            channel.basic_ack(tags[b'a1'])
            self.assertEqual(next(messages)[2], b'a2')


class Ways(Case):
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def refused(self, text, way, name=None):
        with self.assertRaisesRegex(Failed, text):
            way(self.node, name or self.name)

    def test_each_way_creates_it_and_both_exports_keep_it(self):
        source, by_file, by_http = (self.start(1, tls=True)['n1'] for _ in range(3))
        for name, way in WAYS.items():
            way(source, name)
        exported = source.cli('definitions export').stdout
        by_file.cli('definitions apply -', input=exported)
        queues = json.loads(source.http('/api/definitions')[1])['queues']
        http('POST', '/api/definitions', queues=queues)(by_http, '')
        for node in source, by_file, by_http:
            listed = {m['name']: (m['ordered_keys'], m['route']) for m in node.json('mailbox list')['mailboxes']}
            self.assertEqual(listed, dict.fromkeys(WAYS, (True, 'key')))
        self.assertNotRegex(source.cli('definitions apply - --dry-run', input=exported).stdout, 'update|create')

    def test_it_is_shown_with_the_route_by_key(self):
        self.do('mailbox create @ --ordered-keys', 'mailbox create @ --ordered-keys --route key')
        self.assertRegex(self.node.cli('mailbox show', self.name).stdout, rf'(?s)route +key.*ordered-keys .*{POISON}')
        self.assertRegex(self.node.cli('mailbox list').stdout, rf'{self.name} .* key +round-robin')
        in_force = json.loads(self.node.http(f'/api/v1/mailboxes/{self.name}/settings')[1])['in_force']
        self.assertEqual((in_force['ordered-keys'], in_force['route']), ('true', 'key'))
        self.assertEqual(json.loads(self.node.http(f'/api/queues/%2F/{self.name}')[1])['arguments'], ORDERED)

    def test_a_creation_warns_unless_deliveries_are_limited(self):
        self.node.cli('policy set limit ^by-policy --max-deliveries 5')
        for way in 'cli', 'apply', 'import', 'form', 'form-argument':
            self.assertIn(POISON, WAYS[way](self.node, f'unlimited-{way}'))
        for way in 'cli', 'apply':
            self.assertNotIn('poison', WAYS[way](self.node, f'by-policy-{way}'))
        self.assertNotIn('poison', form({**SETTING, 'max-deliveries': '5'})(self.node, self.name))

    def test_a_mailbox_without_it_is_refused_and_never_gains_it(self):
        declare()(self.node, self.name)
        self.refused("406.*inequivalent arg 'x-ordered-keys'", WAYS['amqp091'])
        self.refused("409.*inequivalent arg 'x-ordered-keys'", WAYS['amqp10'])
        self.refused("400.*inequivalent arg 'x-ordered-keys'", WAYS['http'])
        self.refused('different ordered-keys', WAYS['cli'])
        for way in (WAYS['apply'], WAYS['import'], cli('mailbox update @ --ordered-keys'),
                    cli('policy set @ ^@$ --ordered-keys'), http('PUT', '/api/queues/%2F/@/settings', settings=SETTING),
                    apply(policies={'@': {'pattern': '^@$', 'ordered-keys': True}})):
            self.refused('ordered-keys.* is fixed when a mailbox is created', way)
        self.refused('see "Repartition a mailbox"', cli('mailbox update @ --ordered-keys'))
        self.assertEqual(order_of(self.node, self.name), (False, 'key'))

    def test_wrong_values_and_combinations_are_refused(self):
        for arguments, text in (({'x-ordered-keys': 'maybe'}, 'x-ordered-keys.*true or false'),
                                ({**ORDERED, 'x-max-priority': 3}, 'priorities cannot be combined with ordered-keys'),
                                ({**ORDERED, 'x-single-active-consumer': True}, 'single active consumer'),
                                ({**ORDERED, 'x-queue-type': 'stream'}, 'a stream has no ordered-keys')):
            for name, way in with_arguments(**arguments).items():
                with self.subTest(name, **arguments):
                    self.refused(('406.*' if name == 'amqp091' else '') + text, way)
        self.refused('route least-loaded', cli('mailbox create @ --ordered-keys --route least-loaded'))
        self.refused('both as a setting and by an argument', form({'ordered-keys': 'false'}, **ORDERED))
        self.assertNotIn(self.name, self.node.cli('mailbox list').stdout)

    def test_later_declarations_updates_and_policies_leave_the_order(self):
        WAYS['amqp091'](self.node, self.name)
        for way in declare(), declare(**ORDERED, **{'x-dispatch': 'key'}), WAYS['amqp10']:
            way(self.node, self.name)
        self.refused('dispatch key is fixed', cli('mailbox update @ --dispatch key'))
        self.refused('ordered-keys.* is fixed', apply(mailboxes={'@': {'ordered-keys': False}}))
        http('PUT', '/api/policies/%2F/@', pattern='^@$',
             definition={'dispatch': 'least-loaded', 'max-priority': 5})(self.node, self.name)
        until(lambda: self.node.json('mailbox show', self.name)['dispatch'] == 'least-loaded', 'the policy')
        self.fill(self.node, self.name)
        self.check_held(self.node, self.name)

    def test_group_id_is_the_key_in_both_versions_of_amqp(self):
        node = self.start(1)['n1']
        client = self.enterContext(contextlib.closing(Client(node)))
        channel = self.enterContext(node.pika()).channel()
        channel.confirm_delivery()
        for name in 'amqp091', 'amqp10':
            WAYS[name](node, name)
        for body in b'a1', b'a2', b'b1':
            key = body[:1].decode()
            channel.basic_publish('', 'amqp091', body, pika.BasicProperties(headers={'group-id': key}))
            client.send('/queues/amqp10', body, inferred=True, group_id=key)
        self.check_held(node, 'amqp091')
        receiver = client.receiver('/queues/amqp10')
        self.assertEqual([bytes(receiver.receive().body) for _ in range(2)], [b'a1', b'b1'])
        receiver.accept()
        self.assertEqual(bytes(receiver.receive().body), b'a2')


class Kept(Case):
    def test_by_a_backup(self):
        source, target, other = (self.start(1) for _ in range(3))
        source.cli('mailbox create q --ordered-keys')
        self.fill(source, 'q')
        source.cli('backup', source.folder / 'backup')
        target.cli('restore', source.folder / 'backup')
        self.assertEqual(order_of(target, 'q'), (True, 'key'))
        self.check_held(target['n1'], 'q')
        other.cli('mailbox create q')
        self.assertIn('ordered-keys', other.cli('restore', source.folder / 'backup', check=False).stderr)

    def test_by_a_standby_site(self):
        sites = self.enterContext(two_sites.Sites(config={'failure': {'timeout': '3s'}}))
        sites.cli('mailbox create q --ordered-keys')
        self.fill(sites, 'q')
        sites.await_state('following')
        sites.cli('site switch west')
        self.assertEqual(sites.await_state('following')['active'], 'west')
        self.assertEqual(order_of(sites.west, 'q'), (True, 'key'))
        self.check_held(sites.west.nodes[0], 'q')


class Release06(Case):
    def setUp(self):
        super().setUp()
        earlier.V0_6.build()

    def test_its_queue_with_the_argument_stays_as_it_is(self):
        node = self.start(1, tls=True, program=earlier.V0_6.mailroomd)['n1']
        ways = with_arguments(**ORDERED, **QUORUM)
        ways['amqp091'](node, 'q')
        run_as(node, harness.MAILROOMD)
        ways['amqp091'](node, 'q')
        self.assertIn('x-ordered-keys has no effect', ways['import'](node, 'q'))
        until(lambda: 'x-ordered-keys that has no effect' in node.log(), 'the event')
        self.assertIn('has no effect', node.http('/api/v1/mailboxes/q/settings')[1])
        self.assertNotIn('x-ordered-keys', node.http('/api/definitions')[1])
        exported = node.cli('definitions export').stdout
        node.cli('mailbox delete q')
        self.assertIn("add 'ordered-keys: true'", node.cli('definitions apply -', input=exported).stderr)
        ways['amqp091'](node, 'q')
        self.assertEqual(order_of(node, 'q'), (False, 'key'))


if __name__ == '__main__':
    harness.main()
