# SPDX-License-Identifier: Apache-2.0
"""Policies of the cluster. Those of RabbitMQ get the effect that they have in 4.2, or a note says what differs."""

import json

import harness
import pika
import yaml


def policy(name, pattern, definition, priority=0, to='all'):
    return {'name': name, 'pattern': pattern, 'definition': definition, 'priority': priority, 'apply-to': to}


def queue(name, kind='classic', **arguments):
    return {'name': name, 'arguments': {'x-queue-type': kind,
                                        **{'x-' + key.replace('_', '-'): v for key, v in arguments.items()}}}


class FromRabbitMQ(harness.Case):
    shared = dict(count=1)

    def apply(self, policies, queues, operator=(), dump=json.dumps, **more):
        """In a virtual host of this test's own. Returns the command's JSON."""
        parameters = [{'component': 'operator_policy', 'name': p['name'], 'value': p} for p in operator]
        file = {'original_vhost_name': self.name, 'policies': policies, 'parameters': parameters, 'queues': queues}
        return self.cluster.json('definitions apply -', input=dump({**file, **more}), check=False)

    def settings(self, key):
        """Of this test's mailboxes, by queue."""
        mailboxes = self.cluster.json('mailbox list')['mailboxes']
        return {m['declared_name']: m[key] or None for m in mailboxes if m['name'].startswith(f'vh.{self.name}.')}

    def expect_note(self, result, *words):
        notes = result['not_carried_over']
        self.assertTrue(any(all(word in note for word in words) for note in notes), notes)

    def test_unfit(self):
        result = self.apply([policy('jobs', '', {'delivery-limit': 3, 'max-length': 1}, 3),
                             policy('lazy', '^l', {'queue-mode': 'lazy', 'max-length': 2}, 4),
                             policy('rest', '', {'max-length': 3})],
                            [queue('c'), queue('lc'), queue('lq', 'quorum')])
        self.assertEqual(self.settings('max_messages'), {'c': 3, 'lc': 2, 'lq': 1})
        self.expect_note(result, 'queue c ', 'policy jobs', 'delivery-limit')
        self.expect_note(result, 'queue lq ', 'policy lazy', 'queue-mode')

    def test_limits(self):
        for dump in json.dumps, yaml.dump:
            self.apply([policy('three', '^[ab]', {'delivery-limit': 3}),
                        policy('none', '^[cd]', {'delivery-limit': -1})],
                       [queue('a', 'quorum', delivery_limit=-1), queue('b', 'quorum', delivery_limit=7),
                        queue('c', 'quorum', delivery_limit=5), queue('d', 'quorum'), queue('e', 'quorum')],
                       [policy('cap', '^d', {'delivery-limit': 9})], dump)
            self.assertEqual(self.settings('max_deliveries'), {'a': 4, 'b': 4, 'c': 6, 'd': 10, 'e': None})

    def test_overflow(self):
        drops = dict(max_length=5, overflow='drop-head')
        self.apply([policy('p', '^[cq]', {'overflow': 'reject-publish'}), policy('d', '^o', {'overflow': 'drop-head'}),
                    policy('x', '^x', {'overflow': 'reject-publish-dlx'})],
                   [queue('c', **drops), queue('q', 'quorum', **drops), queue('o', max_length=5),
                    queue('x', 'quorum', max_length=5)], [policy('op', '^o', {'overflow': 'reject-publish'})])
        self.assertEqual(self.settings('overflow'), {'c': 'drop-oldest', 'q': 'reject', 'o': 'reject', 'x': 'reject'})

    def test_idle(self):
        result = self.apply([policy('p', '', {'dead-letter-routing-key': 'k', 'max-priority': 5})], [queue('q')])
        self.assertEqual(self.settings('dead_letter_key'), {'q': None})
        self.assertEqual(self.settings('priorities'), {'q': None})
        self.expect_note(result, 'policy p ', 'max-priority')

    def test_misspelt(self):
        result = self.apply([policy('p', '', {'dead-letter-strategy': 'atleast-once'})],
                            [queue('q', 'quorum', dead_letter_strategy='atleast-once')])
        for place in 'policy p ', 'queue q ':
            self.expect_note(result, place, 'dead-letter-strategy has no effect')
        self.cluster['n1'].pika().channel().queue_declare('misspelt', arguments={'x-dead-letter-strategy': 'once'})
        harness.until(lambda: 'x-dead-letter-strategy' in self.cluster.cli('events').stdout)

    def test_patterns(self):
        result = self.apply([policy('all', '.*', {'max-length': 1}), policy('keep', '(?i)^audit', {'max-length': 2}, 9),
                             policy('ends', r'(?<!no)end\b', {'max-length': 3}, 9)],
                            [queue('Audit'), queue('noend'), queue('end'), queue('auditend')])
        self.assertEqual(self.settings('max_messages'), {'Audit': 2, 'noend': 1, 'end': 3, 'auditend': 2})
        self.expect_note(result, 'queue auditend', 'same priority')

    def test_errors(self):
        for wrong, cause in [(policy('p', '(open', {}), 'missing closing parenthesis'),
                             (policy('p', '^(a+)+$', {}), 'match limit'), (policy('p', None, {}), 'pattern'),
                             (policy('p', '', {}, to='queue'), 'apply-to'), (policy('p', '', 5), 'definition')]:
            self.assertIn(cause, self.apply([wrong], [queue('a' * 40 + 'b')])['error']['text'])
        self.assertEqual(self.settings('ttl_ms'), {})

    def test_notes(self):
        result = self.apply([policy('p', r'^(amq\.topic|in|rest)$', {'alternate-exchange': 'rest'}, to='exchanges')],
                            [queue('work', 'quorum')], rabbit_version='4.2.5',
                            exchanges=[{'name': name, 'type': 'fanout'} for name in ('in', 'rest')])
        self.assertNotIn('error', result)
        self.expect_note(result, 'amq.topic', 'alternate-exchange')
        self.expect_note(result, 'queue work', 'delivery-limit of 20')

    def test_an_export_of_mailroom_has_relied_on_no_default_of_rabbitmq(self):
        self.apply([], [queue('work', 'quorum')])
        status, exported = self.cluster['n1'].http(f'/api/definitions/{self.name}')
        self.assertEqual((status, json.loads(exported)['rabbit_version']), (200, '4.2.0'))
        self.assertNotIn('delivery-limit', self.cluster.cli('--json definitions apply -', input=exported).stdout)

    def test_advice(self):
        """One policy gives the default limit to all quorum queues, and displaces no other policy."""
        result = self.apply([policy('p', '^a', {'max-length': 5})],
                            [queue('a', 'quorum'), queue('b', 'quorum'), queue('c')], rabbit_version='4.2.5')
        command, = [note.split(': mailroom ')[1] for note in result['not_carried_over'] if ': mailroom ' in note]
        self.assertIn(command, (harness.ROOT / 'docs/from-rabbitmq.md').read_text())
        self.cluster.cli(f'--vhost {self.name} {command}')
        self.assertEqual(self.settings('max_deliveries'), {'a': 21, 'b': 21, 'c': None})
        self.assertEqual(self.settings('max_messages'), {'a': 5, 'b': None, 'c': None})

    def test_later(self):
        """A queue that is declared after the import gets its limit and its dead letters."""
        file = [policy('work', '^work@', {'max-length': 1, 'dead-letter-exchange': '', 'dead-letter-routing-key': 'x'})]
        self.assertTrue(self.apply(file, [queue('x')])['changes'])
        self.assertEqual(self.apply(file, [queue('x')])['changes'], [])
        with self.cluster['n1'].pika(virtual_host=self.name) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for body in 'old', 'new':
                channel.queue_declare('work@1', durable=True)
                channel.basic_publish('', 'work@1', body)
            self.assertEqual(harness.until(lambda: channel.basic_get('x')[2], 'the dead letter'), b'old')
            findings = self.cluster.json('explain vh.later.work_401', check=False)['findings']
            self.assertNotIn('declare-mismatch', [finding['code'] for finding in findings])
            channel.queue_declare('work@2', durable=True, arguments={'x-overflow': 'reject-publish'})
            channel.basic_publish('', 'work@2', 'old')
            with self.assertRaises(pika.exceptions.NackError):
                channel.basic_publish('', 'work@2', 'new')


class Declared(harness.Case):
    """The cluster keeps what was said, and derives the settings from that. Each test has a virtual host."""
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.connection = self.enterContext(self.cluster['n1'].pika(virtual_host=self.name))
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()

    def cli(self, line, **options):
        return self.cluster.json(f'--vhost {self.name} {line}', **options)

    def declare(self, name, **arguments):
        self.channel.queue_declare(name, durable=True, arguments={k.replace('_', '-'): v for k, v in arguments.items()})

    def get(self, name):
        def one():
            method, _, body = self.channel.basic_get(name)
            return method and (method.delivery_tag, body)
        return harness.until(one, f'a message in {name}')

    def rebuild(self, *removals):
        exported = self.cluster.cli('definitions export').stdout
        for line in removals:
            self.cli(line)
        self.cluster.cli('definitions apply -', input=exported)
        self.assertEqual(self.cluster.json('definitions apply -', input=exported)['changes'], [])

    def test_choices(self):
        policy = {'name': 'cap', 'vhost': 'choices', 'pattern': '.', 'definition': {'max-length': 3}}
        self.cluster.cli('definitions apply -', input=json.dumps({'policies': [policy]}))
        odd = {'long': 'x' * 9000, 'nul': 'a\0b', 'list': [1, None, {'a': True}], 'x-overflow': 'reject-publish'}
        self.declare('long', raw=b'\xff', **odd)
        self.declare('huge', note='x' * 70000, x_overflow='reject-publish')
        self.declare('nested', note={'x-overflow': 'reject-publish'})
        self.cluster['n1'].http('/api/queues/choices/told', method='PUT', headers={'Content-Type': 'application/json'},
                                data=b'{"durable": true, "arguments": {"real": 1234567890.5}}')
        self.cli('mailbox update told --overflow reject')
        expected = {'long': 'reject', 'huge': 'reject', 'nested': 'drop-oldest', 'told': 'reject'}
        self.rebuild(*(f'mailbox delete {name}' for name in expected))
        self.assertEqual({name: self.cli(f'mailbox show {name}')['overflow'] for name in expected}, expected)
        for name, arguments in ('long', {**odd, 'raw': {'$typed': '000401ff'}}), ('told', {'real': 1234567890.5}):
            self.assertEqual(self.cli(f'mailbox show {name}')['arguments'], arguments)

    def test_expiry(self):
        self.declare('dead')
        self.cli('policy set retry ^wait --dead-letter dead')
        self.declare('wait', x_message_ttl=1)
        self.channel.basic_publish('', 'wait', 'job')
        self.assertEqual(self.get('dead')[1], b'job')

    def test_unrouted(self):
        self.cli('policy set safe ^told --dead-letter-strategy at-least-once')
        self.channel.exchange_declare('in', 'fanout')
        self.channel.exchange_declare('out', 'direct')
        self.declare('dead')
        self.channel.queue_bind('dead', 'out', 'early')
        for name, more in ('asks', {'x_dead_letter_strategy': 'at-least-once'}), ('told', {}), ('drops', {}):
            self.declare(name, x_queue_type='quorum', x_dead_letter_exchange='out', **more)
            self.channel.queue_bind(name, 'in')
            for key in 'late', 'early':
                self.channel.basic_publish('in', key, f'{name} {key}')
                self.channel.basic_reject(self.get(name)[0], requeue=False)
            self.assertEqual(self.get('dead')[1].decode(), f'{name} early')
        self.assertIn('no binding matches', str(self.cli('explain asks', check=False)))
        self.channel.queue_bind('dead', 'out', 'late')
        self.assertCountEqual([self.get('dead')[1] for _ in range(2)], [b'asks late', b'told late'])

    def test_alternate(self):
        for name in 'rest', 'own':
            self.declare(name)
            self.channel.exchange_declare(name, 'fanout')
            self.channel.queue_bind(name, name)
        self.channel.exchange_declare('x early')
        definition = {'alternate-exchange': 'rest', 'unknown': [1, '2']}
        self.cli('definitions apply -', input=json.dumps({'rabbit_version': '4.2.0', 'policies': [
            policy('p', '^x ', definition, to='exchanges'), policy('q', '', {'max-length': 9}, 5, 'queues')]}))
        self.rebuild('policy delete p', 'policy delete q')
        self.assertEqual([(p['declared_apply_to'], p['definition']) for p in self.cli('policy list')['policies']],
                         [('queues', {'max-length': 9}), ('exchanges', definition)])
        for name, arguments in ('x early', {}), ('x late' * 40, {}), ('x own', {'alternate-exchange': 'own'}):
            self.channel.exchange_declare(name, arguments=arguments)
            self.channel.basic_publish(name, 'k', name, mandatory=True)
            self.assertEqual(self.get('own' if arguments else 'rest')[1].decode(), name)
        self.cli('policy set p late$ --alternate own')
        self.channel.basic_publish('x late' * 40, 'k', 'typed', mandatory=True)
        self.assertEqual(self.get('own')[1], b'typed')
        with self.assertRaises(pika.exceptions.UnroutableError):
            self.channel.basic_publish('x early', 'k', '', mandatory=True)

    def test_type(self):
        self.declare('before')
        self.cluster.cli('vhost update type --default-queue-type quorum')
        self.declare('after')
        self.declare('classic', x_queue_type='classic')
        self.channel.queue_declare('transient')
        self.cli('definitions apply -', input=json.dumps({'rabbit_version': '4.2.0', 'queues': [
            {'name': 'before'}, {'name': 'imported'}, {'name': 'short', 'auto_delete': True}]}))
        self.rebuild('mailbox delete before', 'mailbox delete after')
        self.assertEqual([m['declared_name'] for m in self.cli('mailbox list')['mailboxes'] if m['quorum']],
                         ['after', 'imported'])

    def test_quota(self):
        self.cluster.user('limited', '--manage vh.quota.* --max-bytes 1MiB')
        self.addCleanup(self.cluster.cli, 'user delete limited')
        self.cli('policy set length . --max-bytes 600KiB')
        self.declare('first')
        with self.assertRaisesRegex(pika.exceptions.AMQPError, 'more than'):
            self.declare('second')

    def test_outlived(self):
        self.cluster.user('capped', '--manage vh.outlived.* --max-bytes 1000')
        self.addCleanup(self.cluster.cli, 'user delete capped')
        self.cli('policy set length . --max-bytes 300')
        self.declare('a')
        self.declare('b')
        for line, caps in (('set length . --max-bytes 400 --overflow reject', [400, 400]),
                           ('set length . --max-bytes 600 --overflow reject', [600, 400]),
                           ('delete length', [600, 400])):
            self.cli('policy ' + line)
            self.assertEqual([(m['max_bytes'], m['overflow']) for m in self.cli('mailbox list')['mailboxes']],
                             [(cap, 'reject') for cap in caps], line)
        self.declare('a')

    def test_replies(self):
        self.cluster.user('caller', '--manage vh.replies.* --max-bytes 1MiB')
        self.addCleanup(self.cluster.cli, 'user delete caller')
        channel, replies = self.connection.channel(), []
        channel.confirm_delivery()
        channel.queue_declare('q', arguments={'x-max-length-bytes': 512 << 10})
        channel.basic_consume('amq.rabbitmq.reply-to', lambda *got: replies.append(len(got[3])), auto_ack=True)
        channel.basic_publish('', 'q', b'', pika.BasicProperties(reply_to='amq.rabbitmq.reply-to'))
        channel.basic_publish('', channel.basic_get('q', auto_ack=True)[1].reply_to, bytes(30000))
        harness.until(lambda: self.connection.process_data_events() or replies == [30000])
        with self.assertRaisesRegex(pika.exceptions.AMQPError, 'more than'):
            channel.queue_declare('rest', arguments={'x-max-length-bytes': 512 << 10})

    def test_exact(self):
        self.declare('q')
        for code, how in (406, dict(arguments={'x-queue-type': 'quorum'})), (405, dict(durable=True, exclusive=True)):
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, str(code)):
                self.connection.channel().queue_declare('q', **how)


class Kept(harness.Case):
    def test_three_nodes(self):
        cluster = self.start(3, tls=True)

        def shown(name, key='max_messages'):
            return cluster.json('mailbox show', name)[key]
        cluster.cli('mailbox create a.early --ttl 1h')
        cluster['n2'].cli('policy set a ^a[.] --priority -1 --max-messages 1 --ttl 2h --retain 1GiB')
        cluster['n3'].cli('publish a.early fits')
        self.assertIn('full', cluster['n1'].cli('publish a.early more', check=False).stderr)
        self.assertIn("policy 'a'", cluster.cli('explain a.early', check=False).stdout)
        cluster.cli('mailbox create a.early --ttl 1h')
        self.assertIn("policy 'a'", cluster.cli('mailbox update a.early --max-messages 7').stderr)
        self.assertRegex(cluster.cli('mailbox show a.early').stdout, r"max-messages +1 .*from policy 'a'.*own: 7")
        self.assertEqual(shown('a.early', 'origins')['max_messages'], {'from': 'policy', 'name': 'a', 'own': 7})
        self.assertEqual(shown('a.early', 'ttl_ms'), 3600000)
        manager = cluster.user('manager', '--manage *')
        for line, cause, user in [('set p a --partitions 2', 'fixed', None), ('set p (', 'parenthesis', None),
                                  ('delete a --vhost shop', 'not exist', None), ('delete a', 'admin', manager)]:
            self.assertIn(cause, cluster.cli(f'policy {line}', user=user, check=False).stderr)

        cluster.cli('policy set cap . --operator --apply-to classic --priority 3 --max-bytes 1MiB')
        exported = cluster.cli('definitions export').stdout
        self.assertEqual(yaml.safe_load(exported)['mailboxes'], {'a.early': {'max-messages': 7, 'ttl': '1h'}})
        cluster.restart()
        cluster.cli('mailbox create a.late')
        self.assertEqual((shown('a.late'), shown('a.late', 'max_bytes')), (1, 1 << 20))
        listed = cluster.json('policy list')
        cluster.cli('policy delete a')
        cluster.cli('policy delete cap --operator')
        self.assertEqual((shown('a.early'), shown('a.late'), shown('a.late', 'policy')), (7, 0, None))
        self.assertIn('would create policy a', cluster.cli('definitions apply - --dry-run', input=exported).stdout)
        self.assertEqual(cluster.json('policy list'), {'policies': []})
        cluster.cli('definitions apply -', input=exported)
        self.assertEqual(cluster.json('policy list'), listed)
        cluster.cli('definitions apply -', input='policies: {a: {pattern: late, max-messages: 3}}')
        self.assertEqual((shown('a.early'), shown('a.late')), (7, 3))


if __name__ == '__main__':
    harness.main()
