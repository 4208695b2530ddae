# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Export and import of messages and definitions, and RabbitMQ's definitions.json."""

import base64
import json
import os
import random
import re
import subprocess

import pika

import harness

DEFINITIONS = """
mailboxes:
  jobs: &common
    priorities: 4
    dedup-window: 1h
    retry-backoff: 1s..5min
    dead-letter: dead
    dead-letter-on: [expired, overflow]
  "007":
    <<: *common
    retain: [7d, 10MB]
    no-default: yes
    subscriptions:
      audit: {from: 2026-01-31 12:00Z, paused: true}
  dead:
  busy: {partitions: 2}
  keyed: {partitions: 3, route: key}
exchanges:
  shop:
    type: topic
    alternate: rest
    bindings:
      - {mailbox: jobs, key: '#'}
      - {exchange: rest, key: 'null'}
  rest:
    type: headers
    bindings: [{mailbox: dead, headers: {kind: grün, any: null, empty: '', raw: !!binary /w==}, match: any}]
  amq.fanout:
    bindings: [{mailbox: dead}]
"""


def content(export):
    """The messages without their place, in order for each key. An import shortens a time to live by its age."""
    lines = [json.loads(line) for line in export.split('\n') if line]
    kept = [{k: v for k, v in line.items() if k not in ('time', 'offset', 'n', 'last')} for line in lines]
    for message in kept:
        if message.get('ttl_ms'):
            message.update(ttl_ms=round(message['ttl_ms'] / 3_600_000), crc=None)
    return sorted(kept, key=lambda message: message.get('key') or '')


def exchanges(cluster):
    """The list of exchanges, without their traffic."""
    return [{key: value for key, value in exchange.items() if not re.search('published|rout(ed|able)', key)}
            for exchange in cluster.json('exchange list')['exchanges']]


class Restore(harness.Case):
    def test_cluster_under_load_is_restored(self):
        old, new = self.start(3, tls=True), self.start(1, tls=True)
        old.cli('definitions apply -', input=DEFINITIONS)
        shop = old.user('shop', '--publish jobs --consume d*')
        old.cli('publish jobs poison')
        old.cli('consume jobs --count 1 --exec "exit 65"')
        harness.until(lambda: old.cli('mailbox peek dead').stdout)
        large = random.Random(1).randbytes(3 * 2 ** 20)
        old.cli('publish jobs --priority 3 --id big --ttl 1d --header a=1 --header a=2 --header',
                os.fsdecode(b'\xfc=\xff'), '--key', os.fsdecode(b'\xfe'), input=large)
        old.cli('publish jobs --lines', input=b'\na\0b\n')
        old.cli('publish jobs later --delay 1d')
        with old['n1'].pika() as connection:
            connection.channel().basic_publish('shop', 'from.amqp', b'routed')
        old.cli('mailbox import keyed', input=''.join(f'{{"key":"{i % 7}","body":"{i}"}}\n' for i in range(2000)))
        numbers = old.spawn(['sh', '-c', 'i=0; while echo $((i += 1)); do sleep 0.02; done'])
        load = old.background('publish busy --lines', stdin=numbers.stdout)
        earlier = harness.until(lambda: old.cli('mailbox peek busy').stdout.split())

        definitions = old.cli('definitions export').stdout
        exports = {name: old.cli('mailbox export', name).stdout for name in ('jobs', 'dead', 'keyed', 'busy')}
        self.assertIsNone(load.poll())
        self.assertEqual(old.cli('mailbox export jobs').stdout, exports['jobs'])
        self.assertEqual(old.json('definitions apply -', input=definitions)['changes'], [])
        new.cli('definitions apply -', input=definitions)
        for name, export in exports.items():
            new.cli('mailbox import', name, input=export)

        for line in 'definitions export', 'mailbox list', 'user list', 'subscription list 007':
            self.assertEqual(*(c.cli(line if 'export' in line else '--json ' + line).stdout for c in (old, new)))
        self.assertEqual(exchanges(old), exchanges(new))
        for name, count in ('jobs', 5), ('dead', 1), ('keyed', 2000):
            self.assertEqual(len(content(exports[name])), count)
            self.assertTrue(content(new.cli('mailbox export', name).stdout) == content(exports[name]), name)
        busy = [message['body'] for message in content(exports['busy'])]
        self.assertLessEqual(set(earlier), set(busy))
        self.assertCountEqual([message['body'] for message in new.consume('busy', len(busy))], busy)
        first = new.consume('jobs', 1)[0]
        self.assertEqual((first['id'], first['priority']), ('big', 3))
        self.assertTrue(base64.b64decode(first['body_base64']) == large)
        self.assertEqual(new.consume('dead', 1)[0]['deaths'][0]['mailbox'], 'jobs')
        new['n1'].pika(shop).close()

        more = 'users: {shop: {rules: [{pattern: keyed, rights: publish}]}}'
        self.assertEqual([new.json('definitions apply -', input=more)['changes'] for _ in range(2)],
                         [['update user shop: rules'], []])
        self.assertEqual([len(new.json('user show shop')[field]) for field in ('rules', 'keys')], [3, 1])

    def test_messages_of_the_largest_size_are_restored(self):
        cluster = self.start(1, config={'limits': {'message': '4KiB'}})
        cluster.cli('definitions apply -', input="""
            mailboxes: {jobs: {dead-letter-exchange: amq.fanout}, dead: , copy: }
            exchanges: {amq.fanout: {bindings: [{mailbox: dead}]}}""")
        body = 'x' * 4096
        cluster.cli('publish jobs --delay 1ms', body)
        for too_large in ['--delay', '1ms', body + 'x'], ['--header', 'a=b', body], ['--key', 'k', body]:
            self.assertEqual(cluster.cli('publish jobs', *too_large, check=False).returncode, 1)
        cluster.cli('consume jobs --count 1 --exec "exit 65"')
        harness.until(lambda: cluster.cli('mailbox peek dead').stdout)
        export = cluster.cli('mailbox export dead').stdout
        cluster.cli('mailbox import copy', input=export)
        self.assertEqual(content(cluster.cli('mailbox export copy').stdout), content(export))
        self.assertEqual(cluster.json('mailbox redrive copy --unverified')['moved'], 1)
        self.assertEqual(cluster.consume('jobs', 1)[0]['body'], body)


class Files(harness.Case):
    shared = {}

    def apply(self, text, *words, **options):
        return self.cluster.json('definitions apply -', *words, input=text, **options)

    def exported(self, *bodies):
        self.cluster.cli('mailbox create', self.name)
        self.cluster.cli('publish', self.name, *bodies)
        return self.cluster.cli('mailbox export', self.name).stdout.splitlines(keepends=True)

    def test_damage_is_reported_with_its_line(self):
        a, b, c = self.exported('one', 'two', 'three')
        for text, line, cause in [(a + b, 3, 'truncated'), (a + b[:30], 2, 'truncated'), (a + c, 2, 'missing'),
                                  (a + b.replace('two', 'twp') + c, 2, 'checksum'), (a + '{}\n', 2, 'body'),
                                  (a + '{"body_base64": "?"}', 2, 'base64'), (b + c, 1, 'missing'), ('', 1, 'empty')]:
            self.cluster.cli('mailbox purge', self.name)
            result = self.cluster.cli('mailbox import', self.name, input=text, check=False)
            self.assertEqual(result.returncode, 1)
            self.assertRegex(result.stderr, f'line {line}: .*{cause}.*\n.* {line - 1} messages were stored')
            self.cluster.cli(f'mailbox import --skip {line - 1}', self.name, input=a + b + c)
            self.assertEqual(self.cluster.cli('mailbox peek', self.name).stdout, 'one\ntwo\nthree\n')
        self.assertEqual(self.cluster.json('mailbox import --edited', self.name, input=b)['imported'], 1)
        reformatted = (a + b).replace('"priority":0', '"priority": 0.0') + c.replace('"priority":0', '"priority":"0"')
        self.assertEqual(self.cluster.json('mailbox import', self.name, input=reformatted)['imported'], 3)
        twice = ((a + b + c + '\n') * 2).replace('\n', '\r\n').encode('utf-16')
        self.assertEqual(self.cluster.json('mailbox import', self.name, input=twice)['imported'], 6)

    def test_a_large_file_is_imported_in_order_up_to_its_damage(self):
        self.cluster.cli('mailbox create --retain 1h', self.name)
        lines = [{'body': f'{i:0300}'} for i in range(3000)]
        lines[1500]['settled'] = ['default']
        lines[2000]['body'] *= 1000
        file = self.cluster.folder / self.name
        file.write_text('\n'.join(map(json.dumps, [*lines, {}, *lines])))
        result = self.cluster.cli('mailbox import', self.name, file, check=False)
        self.assertRegex(result.stderr, 'line 3001: .*\n.* 3000 messages were stored; --skip 3000 ')
        stored = map(json.loads, self.cluster.cli('mailbox export', self.name).stdout.splitlines())
        self.assertTrue([line['body'] for line in stored] == [line['body'] for line in lines])

    def test_a_refused_line_of_a_file_is_named(self):
        self.cluster.cli('mailbox create --max-messages 5', self.name)
        file = self.cluster.folder / self.name
        file.write_text('{"body": "x"}\n\n' * 50)
        result = self.cluster.cli('mailbox import', self.name, file, check=False)
        self.assertRegex(result.stderr, 'line 11: .*\n.* 5 messages were stored; --skip 10 ')

    def test_a_line_from_a_pipe_does_not_wait_for_the_next(self):
        self.cluster.cli('mailbox create', self.name)
        importer = self.cluster.background('mailbox import', self.name, stdin=subprocess.PIPE)
        os.write(importer.stdin.fileno(), b'{"body": "early"}\n')
        self.assertEqual(harness.bodies(self.cluster.consume(self.name, 1)), ['early'])
        importer.stdin.close()
        self.assertEqual(importer.wait(harness.PATIENCE), 0)

    def test_settled_messages_are_left_out(self):
        self.exported('one', 'two', 'three')
        consumed = self.cluster.cli('--json consume --count 1', self.name).stdout
        self.cluster.cli('mailbox import', self.name, input=consumed)
        export = self.cluster.cli('mailbox export', self.name).stdout
        self.assertEqual([message['body'] for message in content(export)], ['two', 'three', 'one'])
        self.cluster.cli('mailbox purge', self.name)
        export = self.cluster.cli('mailbox export', self.name).stdout
        self.assertEqual(self.cluster.json('mailbox import', self.name, input=export)['imported'], 0)

    def test_failed_export_keeps_the_earlier_file(self):
        lines = self.exported('one')
        self.cluster.cli('mailbox export --file kept', self.name)
        self.assertEqual(self.cluster.cli('mailbox export missing --file kept', check=False).returncode, 1)
        (self.cluster.folder / 'link').symlink_to('kept')
        self.assertEqual(self.cluster.cli('mailbox export missing --file link', check=False).returncode, 1)
        nowhere = f'127.0.0.1:{self.cluster.free_ports()[0]}'
        waiting = self.cluster.background(f'mailbox export {self.name} --file kept --server {nowhere}')
        harness.until(lambda: list(self.cluster.folder.glob('kept.*')))
        waiting.terminate()
        waiting.wait()
        self.assertEqual([file.read_text() for file in self.cluster.folder.glob('kept*')], lines)
        self.cluster.cli('publish', self.name, 'two')
        self.cluster.cli('mailbox export --file link', self.name)
        self.assertEqual(len(content((self.cluster.folder / 'kept').read_text())), 2)
        with open('/dev/full', 'w') as full:
            export = self.cluster.background('mailbox export', self.name, stdout=full, stderr=subprocess.PIPE)
        self.assertIn('No space', export.stderr.read())
        self.assertEqual(export.wait(), 1)

    def test_export_fails_if_its_mailbox_is_replaced(self):
        self.cluster.cli('mailbox create', self.name)
        self.cluster.cli('publish --lines', self.name, input='message\n' * 10000)
        export = self.cluster.background('mailbox export', self.name, stderr=subprocess.PIPE)
        export.stdout.readline()  # the pipe holds only a part of the rest
        self.cluster.cli('mailbox delete', self.name)
        self.cluster.cli('mailbox create', self.name)
        self.assertNotIn('"last"', export.stdout.read())
        self.assertIn('was deleted', export.stderr.read())
        self.assertEqual(export.wait(), 1)

    def test_a_line_with_too_many_values_is_refused(self):
        self.cluster.cli('mailbox create crowded')
        result = self.cluster.cli('mailbox import crowded', input='{"body":"","headers":[' + '{},' * 200000 + '{}]}',
                                  check=False)
        self.assertIn('line 1: more than 100000 values, but a message has at most 64 headers', result.stderr)

    def test_import_warns_of_what_it_cannot_keep(self):
        export = ''.join(self.exported('one'))
        consumed = self.cluster.cli('--json mailbox peek', self.name).stdout
        consumed += self.cluster.cli('consume --format json --count 1', self.name).stdout
        self.assertEqual(self.cluster.cli('mailbox import', self.name, input=export + consumed).stderr, '')
        misspelt = self.cluster.cli('mailbox import', self.name, input='{"body": "", "prority": 1}\n' * 2)
        self.assertEqual(misspelt.stderr.count('"prority" is unknown'), 1)
        self.cluster.cli('subscription delete', self.name, 'default')
        refused = self.cluster.cli('mailbox import', self.name, input=export, check=False)
        self.assertEqual((refused.returncode, 'neither retention nor a subscription' in refused.stderr), (1, True))

    def test_list_marks_mailboxes_that_cannot_be_exported(self):
        with self.cluster['n1'].pika() as connection:
            connection.channel().queue_declare('private', exclusive=True)
            self.assertRegex(self.cluster.cli('mailbox list').stdout, r'\nprivate .*\(temporary\)\n')

    def test_doubtful_definitions_get_one_warning(self):
        text = 'mailboxes: {doubt: {dead-letter-exchange: typo, subscriptions: {s: {from: 20261224}}}}'
        warnings = self.cluster.cli('definitions apply -', input=text).stderr
        for warning in "'typo' does not exist", 'like 2026-12-24':
            self.assertEqual(warnings.count(warning), 1, warnings)

    def test_broken_json_gets_the_error_of_json(self):
        for text, line in (('{\n  // exported\n  "queues": []\n}', 2), ('{{"queues": []}}', 1),
                           ('{\n"queues": []\n"exchanges": []}', 3), ('{"queues": [', 1)):
            result = self.cluster.cli('definitions apply -', input=text, check=False)
            self.assertEqual(result.returncode, 1, text)
            self.assertIn(f'line {line}: not valid JSON', result.stderr)
        self.apply('{"mailboxes": {flow_style: {}}}  # valid YAML')

    def test_wrong_file_changes_nothing(self):
        self.apply('mailboxes: [existing]\nexchanges: {existing: {type: topic}}')
        before = self.cluster.cli('definitions export').stdout
        for wrong, cause in [('  b: {tll: 1h}', "did you mean 'ttl'"), ('  b: {ttl: 30}', "'30' is not valid"),
                             ('  good: {}', 'twice'), ('  a b: {}', 'not a valid name'), ('\tb:', 'spaces'),
                             ('  b: {priorities: 2, dispatch: key}', 'cannot be combined'),
                             ('  existing: {partitions: 2}', 'fixed'), ('  b: &b [*b]', 'alias'),
                             ('  b: ' + '[' * 100000, 'deeply'), ('  b: {subscriptions: {s: {from: x}}}', 'from'),
                             ('exchanges: {existing: {type: direct}}', 'existing'), ('exchanges: {x: {}}', 'type'),
                             ('exchanges: {existing: {bindings: [{mailbox: none}]}}', 'neither'),
                             ('exchanges: {amq.topic: {alternate: existing}}', 'built in'), ('```', 'remove the lines'),
                             ('  b: {queue: x}', 'expected one of .*max-messages'),
                             ('exchanges: {existing: {bindings: [{mailbox: good, key: #\n}]}}', 'quotes')]:
            result = self.cluster.cli('definitions apply -', input=f'mailboxes:\n  good: {{}}\n{wrong}\n', check=False)
            self.assertEqual(result.returncode, 1, wrong)
            self.assertRegex(result.stderr, f'line 3: .*{cause}')
        for wrong, cause in [('queues: {good: {ttl: 1h}}', 'expected one of mailboxes'),
                             ('queues: [{name: good, arguments: {x-overflow: drop}}]', 'drop-head'),
                             ('queues: [{name: good, arguments: {x-message-ttl: -5}}]', '0 or more')]:
            self.assertIn(cause, self.apply(wrong, check=False)['error']['text'])
        self.assertIn('error', self.apply('mailboxes: [good]\nusers: [needs-tls]', check=False))
        self.assertEqual(self.apply('mailboxes: [good]', '--dry-run')['changes'], ['create mailbox good'])
        self.assertEqual(self.cluster.cli('definitions export').stdout, before)

    def test_update_keeps_what_the_file_does_not_name(self):
        self.apply('mailboxes: {updated: {ttl: 1h, max-messages: 5, subscriptions: [audit]}}')
        self.apply('Mailboxes:\r\n- name: updated\r\n  Max_Messages: 7\r\n'.encode('utf-16'))
        self.assertEqual(self.cluster.json('definitions export')['mailboxes']['updated'],
                         {'ttl': '1h', 'max-messages': 7, 'subscriptions': {'audit': {}}})

    def test_queues_from_rabbitmq_equal_declared_ones(self):
        queues = {'a:b': {'x-message-ttl': 0, 'x-max-priority': 5, 'x-max-length': 9, 'x-expires': 900000},
                  'a_3ab': {'x-queue-type': 'quorum', 'x-delivery-limit': 3, 'x-single-active-consumer': True},
                  'a/eu': {'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'a:b', 'x-cache-ttl': 5},
                  'plain': {}, 'empty': {'x-max-length': 0}, 'quorum': {'x-queue-type': 'quorum'},
                  'key': {'x-dead-letter-routing-key': '7', 'x-consumer-timeout': 0},
                  'retry': {'x-delayed-retry-min': 5, 'x-dead-letter-exchange': 'x:y', 'x-consumer-timeout': 70000,
                            'x-dead-letter-routing-key': '', 'x-max-length-bytes': 9, 'x-overflow': 'reject-publish'}}
        with self.cluster['n1'].pika(virtual_host='same') as connection:
            channel = connection.channel()
            for name, arguments in queues.items():
                channel.queue_declare(name, durable=True, arguments=arguments)
            declared = self.cluster.json('definitions export')
            for name in queues:
                channel.queue_delete(name)
        file = json.dumps({'queues': [dict(name=name, vhost='same', durable=True, auto_delete=False, arguments=a)
                                      for name, a in queues.items()]})
        self.assertEqual(self.apply(file)['not_carried_over'], [])
        self.assertEqual(self.cluster.json('definitions export'), declared)
        self.assertEqual(self.apply(file)['changes'], [])

    def test_policies_and_bindings_from_rabbitmq(self):
        def policy(pattern, priority, definition, vhost='/'):
            return {'name': 'p', 'vhost': vhost, 'pattern': pattern, 'priority': priority, 'definition': definition}

        def binding(source, destination, **arguments):
            return dict(source=source, destination=destination, destination_type='queue', arguments=arguments)
        self.cluster = self.start()  # the policies would expire the other tests' messages
        result = self.apply(json.dumps({
            'rabbit_version': '4.2.5', 'users': [{'name': 'guest', 'password_hash': 'x'}],
            'parameters': [{'component': 'shovel', 'name': 'mover', 'value': {}}],
            'policies': [policy(r'^(?!amq\.|r\.free).*', 0, {'message-ttl': 1000, 'ha-mode': 'all'}),
                         policy(r'^(?:r|s)[\.\-]\d+$', 5, {'max-length': 10, 'message-ttl': 60000}),
                         policy('(?<=x)y', 9, {}), policy('', 9, {'max-length': 1}, vhost='other')],
            'queues': [{'name': 'r.1', 'arguments': {'x-max-length': 50}}, {'name': 'r.a'}, {'name': 'r.free'},
                       {'name': 'r.log', 'arguments': {'x-queue-type': 'stream'}},
                       {'name': 'q', 'vhost': 'safe', 'misplaced': 1}],
            'vhosts': [{'name': 'safe', 'metadata': {'default_queue_type': 'quorum'}}],
            'exchanges': [{'name': 'r:x', 'type': 'headers'}, {'name': 'r.hash', 'type': 'x-consistent-hash'}],
            'bindings': [binding('r:x', 'r.1', n=1, **{'x-match': 'any'}), binding('r:x', 'r.log'),
                         binding('r.hash', 'r.a')]}))
        self.assertEqual({m['name']: (m['ttl_ms'], m['max_messages'])
                          for m in self.cluster.json('mailbox list')['mailboxes'] if m['name'].startswith('r.')},
                         {'r.1': (60000, 10), 'r.a': (1000, 0), 'r.free': (0, 0), 'r.log': (0, 0)})
        self.assertTrue(self.cluster.json('mailbox show r.log')['stream'])
        self.assertTrue(self.cluster.json('mailbox show vh.safe.q')['quorum'])
        for word in 'guest', 'mover', 'ha-mode', '(?<=x)y', 'x-consistent-hash', 'misplaced':
            self.assertIn(word, '\n'.join(result['not_carried_over']))
        with self.cluster['n1'].pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare('r.1', durable=True, arguments={'x-max-length': 50})
            for n in 2, 1:
                channel.basic_publish('r:x', '', str(n), pika.BasicProperties(headers={'n': n}))
        self.assertEqual(self.cluster.cli('mailbox peek r.1').stdout, '1\n')
        self.assertEqual([m['body'] for m in self.cluster.consume('r.log', 2, '--from', 'first')], ['2', '1'])


if __name__ == '__main__':
    harness.main()
