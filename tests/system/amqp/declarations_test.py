# SPDX-License-Identifier: Apache-2.0
"""AMQP 0-9-1, AMQP 1.0 and HTTP follow the same rules for declarations."""

import json
import re
import socket
import uuid

import pika
from proton import Message
from proton.reactor import AtMostOnce

import harness
import earlier
from trials import run_as

TTL = 'x-message-ttl'
ACCEPTED, REFUSED = (200, 200, 204), (406, 409, 400)
MANY = {TTL: 5000, 'x-expires': 600000, 'x-max-length': 7, 'x-max-length-bytes': 1234567, 'x-delivery-limit': 3,
        'x-dead-letter-exchange': 'amq.topic', 'x-dead-letter-routing-key': 'k', 'x-delayed-retry-min': 1000,
        'x-consumer-timeout': 60000, 'x-cache-ttl': 1000, 'x-queue-type': 'quorum'}
UPDATES = ['--retry-backoff 2s..3s', '--ttl 1h', '--expires 1h', '--max-messages 9', '--max-bytes 9MiB',
           '--overflow drop-oldest', '--overflow reject', '--max-deliveries 21', '--ack-timeout 5s', '--retain 1h',
           '--dedup-window 1h', '--dead-letter-exchange amq.direct', '--dead-letter-key other',
           "--dead-letter-exchange '' --dead-letter-key '' --dead-letter failed"]
EXCHANGE_ACCEPTED = 200, 204, 204


class Protocols(harness.Case):
    def setUp(self):
        super().setUp()
        if self.shared:
            self.connect()

    def connect(self):
        self.node = self.cluster['n1']
        self.connection = self.enterContext(self.node.pika())
        self.link = self.node.proton()
        self.addCleanup(self.link.close)
        self.pair = [create('/management', name='pair', options=AtMostOnce())
                     for create in (self.link.create_sender, self.link.create_receiver)]

    def manage(self, method, path, body=None):
        self.pair[0].send(Message(body, id=uuid.uuid4(), subject=method, address=path, reply_to='$me'))
        response = self.pair[1].receive()
        return int(response.subject), response.body

    def declare(self, kind, **body):
        """The results in the three protocols."""
        channel, code = self.connection.channel(), 200
        try:
            if kind == 'queues':
                channel.queue_declare(self.name, **{'durable': True, **body})
            else:
                channel.exchange_declare(self.name, body['type'], durable=body.get('durable', True),
                                         auto_delete=body.get('auto_delete', False), arguments=body.get('arguments'))
        except pika.exceptions.ChannelClosedByBroker as error:
            code = error.reply_code
        return (code, self.manage('PUT', f'/{kind}/{self.name}', {'durable': True, **body})[0],
                self.node.http(f'/api/{kind}/%2F/{self.name}', headers={'Content-Type': 'application/json'},
                               method='PUT', data=json.dumps({'durable': True, **body}).encode())[0])

    def api(self, method, path, **body):
        status, text = self.node.http('/api/' + path.replace('@', self.name), method=method,
                                      headers={'Content-Type': 'application/json'},
                                      data=json.dumps(body).encode() if body else None)
        self.assertLess(status, 300, text)
        return text

    def advice(self):
        return [f['advice'] for f in self.cluster.json('explain', self.name)['findings']
                if f['code'] == 'declare-mismatch']


class Operators(Protocols):
    shared = dict(tls=True)

    def test_what_an_operator_has_created_can_be_declared(self):
        self.cluster.cli('exchange create --type topic --alternate amq.fanout', self.name)
        self.assertEqual(self.declare('exchanges', type='topic'), (200, 204, 204))
        self.assertEqual(self.declare('exchanges', type='topic', durable=False, auto_delete=True), EXCHANGE_ACCEPTED)
        self.assertEqual(self.declare('exchanges', type='direct'), (406, 409, 400))
        self.cluster.cli('mailbox create', self.name)
        self.assertEqual(self.declare('queues', exclusive=True), (200, 200, 204))

    def test_an_exchange_from_the_dashboard_is_an_operators(self):
        body = json.dumps({'name': self.name, 'vhost': '/', 'type': 'topic'}).encode()
        self.node.http('/api/v1/exchanges', method='POST', data=body, headers={'Content-Type': 'application/json'})
        self.assertEqual(self.declare('exchanges', type='topic', durable=False, auto_delete=True), EXCHANGE_ACCEPTED)
        self.assertEqual(self.declare('exchanges', type='direct'), (406, 409, 400))

    def test_a_message_that_waits_for_a_retry_counts(self):
        self.cluster.cli('mailbox create --retry-backoff 1h', self.name)
        self.cluster.cli('publish', self.name, 'job')
        channel = self.connection.channel()
        channel.basic_nack(channel.basic_get(self.name)[0].delivery_tag)
        self.assertEqual(channel.queue_declare(self.name, passive=True).method.message_count, 1)
        self.assertEqual(self.manage('GET', f'/queues/{self.name}')[1]['message_count'], 1)
        self.assertEqual(json.loads(self.node.http(f'/api/queues/%2F/{self.name}')[1])['messages_ready'], 1)

    def test_a_binding_of_one_protocol_is_removed_by_another(self):
        self.declare('exchanges', type='topic')
        self.declare('queues')
        self.manage('POST', '/bindings', dict(source=self.name, destination_queue=self.name, binding_key='k',
                                              arguments={'n': 'v'}))
        self.connection.channel().queue_unbind(self.name, self.name, 'k', {'n': 'v'})
        self.assertEqual(self.manage('GET', f'/bindings?src={self.name}&dstq={self.name}&key=k'), (200, []))

    def test_explain_has_the_command_that_applies_a_declaration(self):
        self.do('mailbox create @ --expires 10m')
        many = {TTL: 5000, 'x-max-length': 7, 'x-dead-letter-exchange': 'amq.topic', 'x-delivery-limit': 3,
                'x-dead-letter-routing-key': 'a b;$(false)"', 'x-delayed-retry-min': 1000, 'x-delayed-retry-max': 9000,
                'x-consumer-timeout': 60000, 'x-max-length-bytes': 1234567}
        for arguments in many, {}:
            self.assertEqual(self.declare('queues', arguments=arguments), (200, 200, 204))
            advice, = harness.until(self.advice, 'the finding')
            harness.run(['sh', '-c', re.search("'(mailroom .*)'", advice)[1]], env=self.cluster.environment())
            self.assertEqual(self.advice(), [])
        self.declare('queues', arguments={'x-max-priority': 5})
        self.assertIn('a queue with a new name', harness.until(self.advice, 'the finding')[0])

    def test_ignored_declarations_are_counted(self):
        def counted(kind, **body):
            before = self.node.metric('mailroom_ignored_declarations_total')
            self.assertEqual(self.declare(kind, **body)[0], 200)
            return self.node.metric('mailroom_ignored_declarations_total') - before
        self.assertEqual(counted('queues'), 0)
        self.do('mailbox update @ --ttl 1h')
        self.assertEqual(counted('queues'), 0)
        self.assertEqual(self.advice(), [])
        self.assertEqual(counted('queues', arguments={TTL: 5}), 3)

    def test_no_way_of_an_operator_locks_a_program_out(self):
        others = (dict(), dict(arguments={TTL: 3600000}), dict(durable=False), dict(auto_delete=True),
                  dict(arguments={**MANY, 'x-max-priority': 3}), dict(), dict(arguments={TTL: 3600000}))
        file = {'mailboxes': {'file': {'ttl': '1h', 'priorities': 5}}}
        self.cluster.cli('definitions apply -', input=json.dumps(file))
        self.cluster.cli('mailbox create line --ttl 1h --dispatch exclusive')
        self.api('POST', 'queues/%2F/form/settings', settings={'ttl': '1h', 'durability': 'written'},
                 arguments={'x-queue-type': 'classic'})
        self.cluster.cli('mailbox create imported --ttl 1h')
        exported = [q for q in json.loads(self.api('GET', 'definitions'))['queues'] if q['name'] == 'imported']
        self.cluster.cli('mailbox delete imported')
        self.api('POST', 'definitions', queues=exported)
        for self.name in 'file', 'line', 'form', 'imported':
            for other in others:
                self.assertEqual(self.declare('queues', **other), ACCEPTED, (self.name, other))

    def test_the_settings_of_a_form_beside_arguments_are_not_compared(self):
        limit = {'x-max-length': 5}
        self.api('POST', 'queues/%2F/@/settings', settings={'ttl': '1h', 'priorities': '4'}, arguments=limit)
        for more in {}, {TTL: 5}, {'x-max-priority': 9}:
            self.assertEqual(self.declare('queues', arguments={**limit, **more}), ACCEPTED, more)
        self.assertEqual(self.declare('queues'), REFUSED)

    def test_the_header_of_older_clients(self):
        with socket.create_connection((self.node.address, self.node.amqp_port), harness.PATIENCE) as plain:
            client = self.cluster.ssl_context().wrap_socket(plain, server_hostname=self.node.address)
            client.sendall(b'AMQP\1\1\0\x09')
            self.assertEqual(client.makefile('rb').read(11)[7:], b'\0\x0a\0\x0a')  # connection.start


class Programs(Protocols):
    shared = dict(tls=True)

    def test_a_declaration_without_effect_is_refused(self):
        self.assertEqual(self.declare('queues', arguments={TTL: 5000}), (200, 200, 204))
        self.cluster.cli(f'policy set limit ^{self.name}$ --ttl 1s --max-messages 5')
        harness.until(lambda: json.loads(self.node.http(f'/api/queues/%2F/{self.name}')[1]).get('policy') == 'limit')
        self.assertEqual(self.declare('queues', arguments={TTL: 5000}), (200, 200, 204))
        for other in dict(arguments={TTL: 1000}), dict(), dict(arguments={TTL: 5000}, durable=False):
            self.assertEqual(self.declare('queues', **other), (406, 409, 400), other)
        self.assertEqual(self.advice(), [])
        self.assertEqual(self.declare('exchanges', type='topic'), (200, 204, 204))
        self.assertEqual(self.declare('exchanges', type='topic', auto_delete=True), (406, 409, 400))

    def test_the_reported_version(self):
        old, new = self.connection._impl.server_properties, self.link.conn.remote_properties
        self.assertEqual((old['product'], old['version']), ('mailroom', '4.2.0'))
        self.assertEqual((new['product'], new['version']), ('RabbitMQ', '4.2.0'))
        self.assertEqual(json.loads(self.node.http('/api/overview')[1])['rabbitmq_version'], '4.2.0')

    def test_the_texts_are_those_of_rabbitmq(self):
        def refusal(method, **options):
            with self.assertRaises(pika.exceptions.ChannelClosedByBroker) as caught:
                getattr(self.connection.channel(), method)('told', **options)
            return caught.exception.reply_text.removeprefix('PRECONDITION_FAILED - inequivalent arg ')
        first = {TTL: 5, 'x-dead-letter-exchange': 'failed', 'x-dead-letter-routing-key': 'a'}
        self.name = 'told'
        self.declare('queues', arguments=first)
        self.declare('exchanges', type='topic')
        for options, name, values in (
                (dict(arguments={**first, TTL: 6}), TTL, "'6' but current is '5'"),
                (dict(arguments={}), TTL, "none but current is the value '5' of type 'long'"),
                (dict(arguments={**first, 'x-dead-letter-routing-key': 'b'}), 'x-dead-letter-routing-key',
                 "'b' but current is 'a'"),
                (dict(arguments=first, durable=False), 'durable', "'false' but current is 'true'")):
            self.assertEqual(refusal('queue_declare', **{'durable': True, **options}),
                             f"'{name}' for queue 'told' in vhost '/': received {values}")
        self.assertEqual(refusal('exchange_declare', exchange_type='direct', durable=True),
                         "'type' for exchange 'told' in vhost '/': received 'direct' but current is 'topic'")
        self.assertEqual(
            refusal('exchange_declare', exchange_type='topic', durable=True, arguments={'alternate-exchange': 'rest'}),
            "'alternate-exchange' for exchange 'told' in vhost '/': received the value 'rest' of type 'longstr' but "
            "current is none")

    def test_a_queue_that_only_waits_for_delayed_messages_takes_any_declaration(self):
        self.declare('queues', arguments={'x-expires': 600000})
        self.assertEqual(self.declare('queues'), REFUSED)
        self.do('publish @ later --delay 1h')
        self.assertEqual(self.declare('queues'), ACCEPTED)

    def test_the_first_declaration_outlasts_updates(self):
        stream = {'x-queue-type': 'stream', 'x-max-age': '7D', 'x-max-length-bytes': 1 << 30}
        of_stream = ['--retain 1h,0B', '--retain 2GiB', '--ack-timeout 5s']
        for self.name, arguments, updates in (('plain', {}, UPDATES), ('many', MANY, UPDATES),
                                              ('large', {**MANY, 'note': 'x' * 3000}, ['--ttl 0s']),
                                              ('stream', stream, of_stream)):
            self.declare('queues', arguments=arguments)
            for update in updates:
                self.do(f'mailbox update @ {update}')
                self.assertEqual(self.declare('queues', arguments=arguments), ACCEPTED, (self.name, update))
            self.assertEqual(self.declare('queues', arguments={'x-single-active-consumer': True}), REFUSED)

    def test_an_update_may_be_declared_too(self):
        self.declare('queues')
        self.do('mailbox update @ --ttl 5s')
        for arguments in {}, {TTL: 5000}, {}:
            self.assertEqual(self.declare('queues', arguments=arguments), ACCEPTED)
        self.do('mailbox update @ --max-messages 9 --dead-letter failed')
        for arguments in {'x-max-length': 9}, {'x-dead-letter-exchange': 'amq.topic'}:
            self.assertEqual(self.declare('queues', arguments=arguments), ACCEPTED, arguments)
        for other in dict(durable=False), dict(auto_delete=True), dict(arguments={'x-queue-type': 'quorum'}):
            self.assertEqual(self.declare('queues', **other), REFUSED, other)

    def test_another_consumer_timeout_is_accepted_and_counted(self):
        timeout = {'x-consumer-timeout': 600000}
        self.declare('queues')
        self.do('mailbox update @ --max-deliveries 21')
        before = self.node.metric('mailroom_ignored_declarations_total')
        self.assertEqual(self.declare('queues', arguments=timeout), ACCEPTED)
        self.assertEqual(self.node.metric('mailroom_ignored_declarations_total'), before + 3)
        self.assertEqual(self.declare('queues', arguments={**timeout, TTL: 5}), REFUSED)

    def test_added_protection_is_not_ignored(self):
        first = {'x-queue-type': 'quorum', 'x-dead-letter-exchange': 'amq.topic'}
        self.declare('queues', arguments=first)
        for more in {'x-overflow': 'reject-publish'}, {'x-dead-letter-strategy': 'at-least-once'}:
            self.assertEqual(self.declare('queues', arguments={**first, **more}), REFUSED, more)

    def test_imported_and_restored_queues(self):
        for self.name, entry, arguments, update in (
                ('bare', {}, {}, '--retry-backoff 1s'),
                ('texts', dict(type='quorum', arguments={TTL: '5'}), {TTL: 5, 'x-queue-type': 'quorum'}, '--ttl 1h'),
                ('log', dict(type='stream', arguments={'x-max-age': '1D'}),
                 {'x-max-age': '1D', 'x-queue-type': 'stream'}, '--retain 1h')):
            self.cluster.cli('definitions apply -', input=json.dumps({'queues': [{'name': self.name, **entry}]}))
            saved = self.do(f'mailbox update @ {update}', 'definitions export').stdout
            self.assertEqual(self.declare('queues', arguments=arguments), ACCEPTED, self.name)
            self.do('mailbox delete @')
            self.cluster.cli('definitions apply -', input=saved)
            self.assertEqual(self.declare('queues', arguments=arguments), ACCEPTED, self.name)

    def test_a_restore_keeps_who_has_created_and_changed_what(self):
        self.cluster = self.start(tls=True)
        self.connect()
        for self.name in 'plain', 'changed':
            self.declare('queues')
        self.declare('exchanges', type='topic')
        self.do('mailbox update changed --ttl 1h', 'mailbox create made --ttl 1h', 'exchange create made --type topic',
                'backup saved')
        saved = self.cluster.folder / 'saved'
        self.do('mailbox delete plain', 'mailbox delete changed', 'mailbox delete made', 'exchange delete changed',
                'exchange delete made', f'restore {saved}')
        for self.name, with_ttl, with_limit in (('plain', REFUSED, REFUSED), ('changed', ACCEPTED, REFUSED),
                                                ('made', ACCEPTED, ACCEPTED)):
            self.assertEqual(self.declare('queues'), ACCEPTED, self.name)
            self.assertEqual(self.declare('queues', arguments={TTL: 5}), with_ttl, self.name)
            self.assertEqual(self.declare('queues', arguments={'x-max-length': 5}), with_limit, self.name)
        for self.name, expected in ('changed', REFUSED), ('made', EXCHANGE_ACCEPTED):
            self.assertEqual(self.declare('exchanges', type='topic', durable=False), expected, self.name)

    def test_a_queue_in_a_virtual_host_with_a_default_type(self):
        self.do('vhost create shop --default-queue-type quorum')
        channel = self.enterContext(self.node.pika(virtual_host='shop')).channel()
        declaration = dict(durable=True, arguments={'x-dead-letter-exchange': 'failed'})
        channel.queue_declare('a@b', **declaration)
        self.cluster.cli('--vhost shop mailbox update a@b --max-deliveries 21')
        self.assertEqual(channel.queue_declare('a@b', **declaration).method.queue, 'a@b')
        self.api('PUT', 'vhosts/shop', default_queue_type='classic')
        self.assertEqual(channel.queue_declare('a@b', **declaration).method.queue, 'a@b')

    def test_a_file_with_another_durable_for_an_exchange_of_a_program(self):
        self.declare('exchanges', type='topic')
        file = self.cluster.folder / 'transient.json'
        file.write_text(json.dumps({'exchanges': {self.name: {'type': 'topic', 'durable': False, 'by-program': True}}}))
        done = self.do(f'definitions apply {file}')
        self.assertIn('keeps its own value of durable', done.stdout + done.stderr)
        self.assertEqual(self.declare('exchanges', type='topic', durable=False), REFUSED)

    def test_a_built_in_exchange_has_no_alternate(self):
        self.name = 'amq.fanout'
        self.assertEqual(self.declare('exchanges', type='fanout'), EXCHANGE_ACCEPTED)
        self.assertEqual(self.declare('exchanges', type='fanout', arguments={'alternate-exchange': 'rest'}), REFUSED)

    def test_an_exchange_under_a_policy(self):
        self.declare('exchanges', type='topic')
        self.do('policy set rest ^@$ --apply-to exchanges --alternate amq.fanout')
        self.assertEqual(self.declare('exchanges', type='topic'), (200, 204, 204))


class EarlierReleases(Protocols):
    def begin(self, release):
        release.build()
        self.cluster = self.start(1, tls=True, program=release.mailroomd)
        return self.cluster['n1'].pika()

    def upgrade(self):
        run_as(self.cluster['n1'], harness.MAILROOMD)
        self.connect()

    def expect_valid_after_upgrade(self, release):
        queues = {'plain': {}, 'many': MANY}
        with self.begin(release) as connection:
            for self.name, arguments in queues.items():
                connection.channel().queue_declare(self.name, durable=True, arguments=arguments)
                self.do('mailbox update @ --max-deliveries 21', program=release.mailroom)
        self.upgrade()
        for command in 'cluster status', 'cluster finish-upgrade':
            harness.until(lambda: self.do(command), command)
            for self.name, arguments in queues.items():
                self.assertEqual(self.declare('queues', arguments={**arguments, 'x-delivery-limit': 20}), ACCEPTED)
                self.assertEqual(self.declare('queues', arguments=arguments), ACCEPTED, (command, self.name))
                self.assertEqual(self.declare('queues', arguments={**arguments, 'x-single-active-consumer': True}),
                                 REFUSED)
            self.name = 'plain'
            self.assertEqual(self.declare('queues', arguments={TTL: 1}), REFUSED)

    def test_queues_of_release_0_3(self):
        self.expect_valid_after_upgrade(earlier.V0_3)

    def test_queues_of_release_0_4(self):
        self.expect_valid_after_upgrade(earlier.V0_4)

    def test_queues_of_release_0_7(self):
        self.expect_valid_after_upgrade(earlier.V0_7)

    def test_a_queue_without_a_record_stays_open_to_its_declaration(self):
        """Release 0.2 recorded no arguments, so its export has none."""
        self.cluster = self.start(tls=True)
        self.connect()
        file = {'mailboxes': {self.name: {'limit-ready': True, 'max-messages': 1000, 'ack-timeout': '30m'}}}
        self.cluster.cli('definitions apply -', input=json.dumps(file))
        for _ in range(2):
            first = {TTL: 5000, 'x-max-length': 100, 'x-overflow': 'reject-publish'}
            self.assertEqual(self.declare('queues', arguments=first), ACCEPTED)

    def test_a_transient_quorum_queue_of_release_0_7_stays_usable(self):
        transient = dict(durable=False, arguments={'x-queue-type': 'quorum'})
        with self.begin(earlier.V0_7) as connection:
            connection.channel().queue_declare(self.name, **transient)
        self.upgrade()
        self.assertEqual(self.declare('queues', **transient), ACCEPTED)
        self.name = 'new'
        self.assertEqual(self.declare('queues', **transient)[0], 406)

    def test_only_exchanges_from_after_the_upgrade_are_strict(self):
        with self.begin(earlier.V0_7) as connection:
            connection.channel().exchange_declare('before', 'topic', durable=True)
        self.upgrade()
        for self.name, expected in ('before', EXCHANGE_ACCEPTED), ('after', REFUSED):
            self.assertEqual(self.declare('exchanges', type='topic'), EXCHANGE_ACCEPTED)
            self.assertEqual(self.declare('exchanges', type='topic', durable=False), expected, self.name)


if __name__ == '__main__':
    harness.main()
