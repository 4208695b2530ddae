# SPDX-License-Identifier: Apache-2.0
"""The same words give the same mailbox and the same cautions on every way in.

The settings come from the product, so a new row of its table is tried without a change here.
"""

import ctypes
import json
import os
import re
import unittest.mock

import harness
import trials
from harness import Failed

WAIT_MS = ctypes.c_int64(harness.PATIENCE * 1000)
SAMPLES = {'': 'true', 'N': '2', 'DUR': '90s', 'SIZE': '64MiB', 'MIN..MAX': '1s..5m'}  # by the word in the help
OF_QUEUES = {'name', 'queue', 'declared_name', 'limit_ready'}  # the form and AMQP create queues
BY_DEFAULT_EXCHANGE = {'dead-letter', 'dead-letter-key'}  # their arguments also set dead-letter-exchange
WITH_CAUTIONS = 'cli', 'apply', 'form', 'api'


class Error(ctypes.Structure):
    _fields_ = [('code', ctypes.c_int), ('advice', ctypes.c_int), ('text', ctypes.c_char * 256)]


def form_texts(words):
    """The form has two fields where two settings share an option."""
    texts = dict(words)
    if 'retry-backoff' in texts:
        texts['retry-min'], texts['retry-max'] = texts.pop('retry-backoff').split('..')
    if texts.get('retain', '').endswith('B'):
        texts['retain-bytes'] = texts.pop('retain')
    return texts


def cautions_in(text):
    return re.findall(r'warning: (?:mailbox \S+: )?(.*)', text)


class Ways(harness.Case):
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.fields = {row['name']: row for row in self.get('v1/settings')['settings']}
        self.options = re.findall(r'^  --(\S+)(?: (\S+))?', self.node.cli('mailbox create --help').stdout, re.M)
        self.library, self.client = ctypes.CDLL(harness.BUILD / 'client/lib/libmailroom.so.0'), ctypes.c_void_p()
        with unittest.mock.patch.dict(os.environ, self.node.environment()):
            self.assertEqual(self.library.mr_client_open(None, ctypes.byref(self.client), None), 0)
        self.addCleanup(self.library.mr_client_close, self.client, WAIT_MS, None)

    def get(self, path):
        return json.loads(self.node.http(f'/api/{path}')[1])

    def rows(self):
        """Each option, with each of its choices or with a sample value."""
        for option, word in self.options:
            sample = SAMPLES.get(word, word if ',' in word else 'target')
            for value in self.fields[option]['choices'] if word == 'MODE' else [sample]:
                yield {option: value}

    # Each way returns its cautions, or raises Failed.

    def by_cli(self, name, words, command='create'):
        line = ' '.join(f'--{key}' if value == 'true' else f'--{key} {value}' for key, value in words.items())
        return cautions_in(self.node.cli(f'mailbox {command} {name} {line}').stderr)

    def by_apply(self, name, words):
        return cautions_in(trials.apply(mailboxes={'@': words})(self.node, name))

    def by_form(self, name, words, method='POST', query=''):
        reply = trials.http(method, f'/api/queues/%2F/@/settings{query}', settings=form_texts(words))(self.node, name)
        return json.loads(reply)['warnings'] if reply else []

    def by_api(self, name, words, **more):
        reply = trials.http('POST', '/api/v1/mailboxes', name='@', settings=form_texts(words), **more)(self.node, name)
        return json.loads(reply)['warnings']

    def by_c(self, name, words, call='mr_mailbox_ensure_with'):
        texts, error = [text.encode() for pair in words.items() for text in pair], Error()
        if getattr(self.library, call)(self.client, name.encode(), (ctypes.c_char_p * len(texts))(*texts),
                                       ctypes.c_size_t(len(words)), WAIT_MS, ctypes.byref(error)):
            raise Failed(error.text.decode())

    def by_amqp(self, name, arguments):
        trials.amqp091('queue_declare', queue='@', durable=True, arguments=arguments)(self.node, name)

    def arguments_of(self, name):
        """The arguments that stand for the settings of a mailbox that no AMQP client has declared."""
        return self.get(f'queues/%2F/{name}')['arguments']

    def create(self, name, words):
        """Creates NAME.WAY on each way that knows the words. Returns the ways, and the cautions that all give."""
        ways = ['cli', 'apply', 'c', 'api'] + ['form'] * (set(form_texts(words)) <= set(self.fields))
        cautions = {way: getattr(self, f'by_{way}')(f'{name}.{way}', words) for way in ways}
        self.assertEqual(self.by_api(f'{name}.tried', words, dry_run=True), cautions['api'])
        if 'form' in ways:
            self.assertEqual(self.by_form(f'{name}.tried', words, query='?dry-run=true'), cautions['form'])
        for way in set(ways) & set(WITH_CAUTIONS):
            self.assertEqual(cautions[way], cautions['cli'], way)
        return ways, cautions['cli']

    def settings(self):
        return {one['name']: one for one in self.node.json('mailbox list')['mailboxes']}

    def expect_same(self, listed, name, words, ways):
        for way in ways:
            ignored = set(OF_QUEUES)
            if way in ('form', 'amqp'):
                ignored |= {key.replace('-', '_') + '_ms' * (key == 'ack-timeout')
                            for key in ('ack-timeout', 'dead-letter-on') if key not in words}
            if way == 'amqp' and 'overflow' not in words:
                ignored.add('overflow')  # RabbitMQ's arguments drop the oldest messages
            self.assertEqual(*({key: value for key, value in listed[f'{name}.{one}'].items() if key not in ignored}
                               for one in (way, 'cli')), way)

    def accepts(self, way, *request):
        try:
            way(*request)
        except Failed:
            return False
        return True

    def test_every_row_twice(self):
        self.by_cli('plain', {})
        plain, made = self.arguments_of('plain'), []
        for number, words in enumerate(self.rows()):
            with self.subTest(**words):
                name = f'row{number}'
                ways, cautions = self.create(name, words)
                arguments = self.arguments_of(f'{name}.cli')
                if arguments != plain and not BY_DEFAULT_EXCHANGE & set(words):
                    self.by_amqp(f'{name}.amqp', arguments)
                    ways.append('amqp')
                made.append((name, words, ways, cautions, arguments))
        first = self.settings()
        for name, words, ways, cautions, arguments in made:
            with self.subTest(**words):
                self.expect_same(first, name, words, ways)
                self.assertEqual(self.by_cli(f'{name}.cli', words), cautions)
                self.by_c(f'{name}.c', words)
                if 'form' in ways:
                    self.assertRaisesRegex(Failed, 'name is taken', self.by_form, f'{name}.form', words)
                if 'amqp' in ways:
                    self.by_amqp(f'{name}.amqp', arguments)
        again = {f'{name}.{way}': words for name, words, ways, *_ in made for way in ways if way != 'amqp'}
        self.assertEqual(self.node.json('definitions apply -', input=json.dumps({'mailboxes': again}))['changes'], [])
        self.assertEqual(self.settings(), first)

    def test_every_row_on_a_mailbox_that_lacks_it(self):
        for number, words in enumerate(self.rows()):
            with self.subTest(**words):
                name = f'lacks{number}'
                mailboxes = {f'{name}.{way}': {} for way in ('plain', 'cli', 'apply', 'c', 'form')}
                trials.apply(mailboxes={**mailboxes, f'{name}.has': words})(self.node, '')
                changes = self.accepts(self.by_cli, f'{name}.cli', words, 'update')
                self.assertEqual(self.accepts(self.by_c, f'{name}.c', words, 'mr_mailbox_update_with'), changes)
                self.assertEqual(self.accepts(self.by_form, f'{name}.form', words, 'PUT'), changes)
                applies, usable = (self.accepts(way, f'{name}.{end}', words)
                                   for way, end in ((self.by_apply, 'apply'), (self.by_c, 'plain')))
                listed = self.settings()
                self.expect_same(listed, name, words, ['apply', 'c', 'form'])
                has, lacks = (dict(listed[f'{name}.{end}'], name='', queue='') for end in ('has', 'plain'))
                same = has == lacks
                self.assertEqual(self.accepts(self.by_cli, f'{name}.plain', words), same)
                if 'no-default' not in words:  # a file lists the subscriptions, and deletes none
                    self.assertEqual(applies, same or changes)
                self.assertTrue(usable or not applies)
                if arguments := self.arguments_of(f'{name}.has'):
                    self.assertEqual(self.accepts(self.by_amqp, f'{name}.plain', arguments), usable)

    def test_every_named_default_under_a_policy(self):
        for number, words in enumerate(self.rows()):
            (option, other), = words.items()
            field = self.fields.get(option, {'fixed': True})
            if field['fixed'] or other not in field.get('later_choices', SAMPLES.values()):
                continue
            with self.subTest(**words):
                name, default = f'default{number}', {option: field['default'] or '0'}
                self.node.cli(f'policy set {name} ^{name}[.] --{option} {other}')
                ways, _ = self.create(name, default)
                self.expect_same(self.settings(), name, default, ways)

    def test_a_named_reject_holds_against_a_policy(self):
        self.do('policy set @ ^@ --max-messages 1 --overflow drop-oldest')
        ways, cautions = self.create(self.name, {'overflow': 'reject'})
        self.assertEqual(cautions, [])
        for way in ways:
            self.do(f'publish @.{way} first')
            self.assertRaisesRegex(Failed, 'full', self.do, f'publish @.{way} second')

    def test_a_named_value_that_a_policy_replaces_is_a_caution(self):
        self.do('policy set @ ^@ --max-messages 5 --ttl 1h')
        _, cautions = self.create(self.name, {'max-messages': '0', 'ttl': '1h'})
        self.assertEqual(cautions, [f"max-messages: '0' is stored, but policy '{self.name}' goes before it"])

    def test_dispatch_by_key_warns_only_of_another_route(self):
        words = {'dispatch': 'key', 'partitions': '3'}
        self.assertEqual(self.create('keyed', words)[1], [])
        (caution,) = self.create('spread', {**words, 'route': 'round-robin'})[1]
        self.assertIn(f"key ({caution.removeprefix('dispatch: ')})", self.do('mailbox show spread.cli').stdout)

    def test_the_new_target_of_a_queue_gets_its_expired_messages(self):
        self.do('mailbox create @')
        words = {'dead-letter': self.name}
        for way, update in dict(cli=lambda name: self.by_cli(name, words, 'update'),
                                apply=lambda name: self.by_apply(name, words),
                                c=lambda name: self.by_c(name, words, 'mr_mailbox_update_with'),
                                form=lambda name: self.by_form(name, words, 'PUT')).items():
            self.by_amqp(f'expires.{way}', {'x-message-ttl': 1})
            self.assertFalse(update(f'expires.{way}'), way)
            self.do(f'publish expires.{way} {way}')
            self.assertEqual(harness.bodies(self.cluster.consume(self.name, 1)), [way])


if __name__ == '__main__':
    harness.main()
