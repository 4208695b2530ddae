# SPDX-License-Identifier: Apache-2.0
"""A mistaken input gets the same refusal or warning on every way in that can express it.

proto/model/README.md lists the guards. The dashboard's forms call the routes of the way `api`. In a row, @ stands for a
name that is new for each way, and that a mailbox has.
"""

import ctypes
import dataclasses
import json
import os
import time
import unittest.mock
from ctypes import POINTER, byref, c_char_p, c_int, c_int64, c_size_t, c_uint32, c_uint64, c_void_p, sizeof

import harness
import pika
import proton
import trials
from harness import Failed

WAIT_MS = c_int64(harness.PATIENCE * 1000)
NOTICE_WARNING, FROM_FIRST, FROM_OFFSET = 10, 1, 2
IN_SECONDS = 1900000000  # a time in 2030
PASSWORD = 'long enough for anyone'
PUBLIC_KEY = 'mrp1_' + 'A' * 43


def struct(*fields):
    return type('Struct', (ctypes.Structure,), {'_fields_': list(fields)})


def sized(*fields):
    """A struct that begins with its size, and so may leave out its last members."""
    kind = struct(('struct_size', c_size_t), *fields)
    return lambda **members: byref(kind(sizeof(kind), **members))


def texts(*names):
    return [(name, c_char_p) for name in names]


Error = struct(('code', c_int), ('advice', c_int), ('text', ctypes.c_char * 256))
Notice, Done = ctypes.CFUNCTYPE(None, c_void_p, c_int, POINTER(Error)), ctypes.CFUNCTYPE(None, c_void_p, POINTER(Error))
Header = struct(*texts('name', 'value'), ('size', c_size_t))
Rule = struct(('rights', c_uint32), ('pattern', c_char_p), ('mailboxes_max', c_uint32), ('bytes_max', c_uint64))
Key = struct(*texts('key', 'label'), ('expires', c_int64))
options = sized(*texts('servers', 'name'), ('timeout_ms', c_int64), ('buffer_bytes', c_size_t), *texts('credentials'),
                ('flags', c_uint64), ('notice', Notice))
binding = sized(*texts('exchange', 'target'), ('to_exchange', c_int), ('match_any', c_int), *texts('key'),
                ('headers', POINTER(Header)), ('headers_count', c_size_t))
message = sized(*texts('payload'), ('payload_size', c_size_t), *texts('key'), ('key_size', c_size_t),
                ('headers', c_void_p), ('headers_count', c_size_t), ('delay_ms', c_int64), ('at_us', c_int64),
                ('ttl_ms', c_int64), *texts('id'), ('priority', c_uint32))
policy = sized(*texts('name', 'vhost', 'pattern'), ('settings', c_void_p), ('fields', c_uint32), ('flags', c_uint32),
               ('priority', c_int64), *texts('definition'), ('apply_to', c_int64))
user = sized(*texts('name'), ('admin', c_int), ('observe', c_int), ('keys_count', c_size_t), ('rules_count', c_size_t),
             ('keys', POINTER(Key)), ('rules', POINTER(Rule)))


class Library:
    """Each method takes the name for @, and raises Failed for a refusal."""

    def __init__(self, node):
        self.c, self.client, self.warnings = ctypes.CDLL(harness.BUILD / 'client/lib/libmailroom.so.0'), c_void_p(), []
        self.notice = Notice(lambda _, kind, detail: self.warnings.extend(
            [detail.contents.text.decode()] * (kind == NOTICE_WARNING)))
        with unittest.mock.patch.dict(os.environ, node.environment()):
            if self.c.mr_client_open(options(notice=self.notice), byref(self.client), None):
                raise Failed('cannot open the client')

    def call(self, function, *arguments, then=()):
        error = Error()
        if getattr(self.c, function)(self.client, *arguments, WAIT_MS, *then, byref(error)):
            raise Failed(error.text.decode())

    def settings(self, function, name, words):
        flat = [text.encode() for pair in words.items() for text in pair]
        self.call(function, name, (c_char_p * len(flat))(*flat), c_size_t(len(words)))

    def bind_async(self, wanted):
        ends = []
        done = Done(lambda _, error: ends.append(error.contents.text.decode() if error else ''))
        self.call('mr_binding_add_async', wanted, then=(done, None))
        harness.until(lambda: ends, 'the end of the call')
        if ends[0]:
            raise Failed(ends[0])

    def rewind(self, name, offset):
        notes = struct(('count', c_size_t), ('texts', POINTER(c_char_p)))
        out = POINTER(struct(('messages', c_uint64), ('starts_us', c_int64), ('complete', c_int), ('ended', c_uint64),
                             ('notes', POINTER(notes))))()
        self.call('mr_subscription_rewind', name, b'default', FROM_OFFSET, c_uint64(offset), 0, then=[byref(out)])
        found = out.contents.notes.contents
        self.warnings.extend(text.decode() for text in found.texts[:found.count])
        self.c.mr_info_free(out)


@dataclasses.dataclass
class Row:
    refused: bool
    text: str
    ways: dict
    before: tuple = ()  # commands


def refusal(text, before=(), **ways):
    return Row(True, text, ways, before)


def warning(text, before=(), **ways):
    return Row(False, text, ways, before)


def api(path, **body):
    return trials.http('POST', f'/api/v1/{path}', **body)


def typed(line, text):
    return lambda node, name: node.cli(line.replace('@', name), input=text + '\n').stderr


def bind(text, exchange, key='', headers=None):
    def wanted(name):
        given = [Header(k.encode(), v.encode(), len(v)) for k, v in (headers or {}).items()]
        return binding(exchange=exchange.encode(), target=name, key=key.encode(), headers_count=len(given),
                       headers=(Header * len(given))(*given))
    words = ''.join(f' --header {k}={v}' for k, v in (headers or {}).items())
    return refusal(
        text, cli=trials.cli(f'exchange bind {exchange} @ --key "{key}"{words}'),
        c=lambda c, name: c.call('mr_binding_add', wanted(name)), c_async=lambda c, name: c.bind_async(wanted(name)),
        file=trials.apply(exchanges={exchange: {'bindings': [dict(mailbox='@', key=key, headers=headers or {})]}}),
        api=api('mailboxes/@/bind', exchange=exchange, key=key, headers=headers or {}),
        api_of_exchange=api(f'exchanges/{exchange}/bind', queue='@', key=key, headers=headers or {}))


def bind_arguments(exchange, arguments):
    return dict(cli=trials.cli(f"exchange bind {exchange} @ --arguments '{json.dumps(arguments)}'"),
                file=trials.apply(exchanges={exchange: {'bindings': [dict(mailbox='@', arguments=arguments)]}}))


def exchange_arguments(arguments):
    return dict(cli=trials.cli(f"exchange create @ --type topic --arguments '{json.dumps(arguments)}'"),
                file=trials.apply(exchanges={'@': dict(type='topic', arguments=arguments)}))


def as_options(words):
    return ' '.join(f'--{key} {value}' for key, value in words.items())


def create(words, new='@.new'):
    return dict(cli=trials.cli(f'mailbox create {new} {as_options(words)}'),
                c=lambda c, name: c.settings('mr_mailbox_ensure_with', name + new[1:].encode(), words),
                file=trials.apply(mailboxes={new: words}), api=api('mailboxes', name=new, settings=words))


def update(words, without=()):
    ways = dict(cli=trials.cli(f'mailbox update @ {as_options(words)}'),
                c=lambda c, name: c.settings('mr_mailbox_update_with', name, words),
                file=trials.apply(mailboxes={'@': words}), api=api('mailboxes/@/settings', settings=words))
    return {way: use for way, use in ways.items() if way not in without}


def set_policy(target, words, keys):
    """keys: RabbitMQ's for the words."""
    number = ['all', 'classic', 'quorum', 'queues', 'exchanges'].index(target)
    rabbitmq = {'classic': 'classic_queues'}.get(target, target)
    return dict(
        cli=trials.cli(f'policy set @ ^@$ --apply-to {target} {as_options(words)}'),
        c=lambda c, name: c.call('mr_full_policy_set', policy(
            name=name, pattern=b'^none$', apply_to=number, definition=json.dumps(keys).encode())),
        file=trials.apply(policies=[{'name': '@', 'pattern': '^@$', 'apply-to': target, **words}]),
        api=trials.http('PUT', '/api/policies/%2F/@/settings', pattern='^@$', definition=keys, settings={},
                        **{'apply-to': rabbitmq}))


def password(text, name='@'):
    return dict(cli=typed(f'user create {name} --password', text), file=trials.apply(users={name: {'password': text}}),
                api=api('users', name=name, password=text, tags=[], new=True))


def publish(line, record, **members):
    return dict(cli=trials.cli(f'publish @ body {line}'), api=api('mailboxes/@/publish', body='body', **record),
                c=lambda c, name: c.call('mr_publish', name, message(**members), then=[None]))


def subscribe(name, start, number):
    return dict(cli=trials.cli(f'subscription create @ {name} --from {number if start == FROM_OFFSET else "first"}'),
                c=lambda c, box: c.call('mr_subscription_create', box, name.encode(), start, c_uint64(number)))


def publish_091(node, name):
    try:
        with node.pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish('', name, 'body', pika.BasicProperties(headers={'x-opt-delivery-time': IN_SECONDS}))
    except pika.exceptions.AMQPError as error:
        raise Failed(str(error)) from error


def publish_10(node, name):
    connection = node.proton()
    try:
        sent = proton.Message('body', annotations={proton.symbol('x-opt-delivery-time'): IN_SECONDS})
        delivery = connection.create_sender(f'/queues/{name}').send(sent, error_states=[])
        if delivery.remote_state == proton.Delivery.REJECTED:
            raise Failed(delivery.remote.condition.description)
    finally:
        connection.close()


SHORT = {'max-messages': '1', 'overflow': 'drop-oldest'}
BOTH_LIMITS = ['mailbox update @ --retain 7d --retain 10GiB']
TABLE = {
    'key on headers': bind('a headers exchange ignores the key', 'amq.headers', key='invoice.pdf'),
    'key on fanout': bind('a fanout exchange ignores the key', 'amq.fanout', key='eu'),
    'header on topic': bind('a topic exchange ignores headers', 'amq.topic', key='#', headers={'region': 'eu'}),
    'x-match as a header': bind('x-match is no header', 'amq.match', headers={'x-match': 'any', 'format': 'pdf'}),
    'only an x- argument': warning("'x-tenant' selects no messages", **bind_arguments('amq.match', {'x-tenant': 'a'})),
    'argument on topic': warning("'region' selects no messages", **bind_arguments('amq.topic', {'region': 'eu'})),
    'misspelt alternate': refusal('write alternate-exchange', **exchange_arguments({'alternate_exchange': 'fan'})),
    'argument of an exchange': warning("the argument 'ttl' has no effect", **exchange_arguments({'ttl': 5})),

    'idle setting': warning('no effect without dead-letter-exchange', **create({'dead-letter-key': 'k'})),
    'missing target': warning("dead-letter: 'nowhere' does not exist", **create({'dead-letter': 'nowhere'})),
    'missing later target': warning("dead-letter: 'nowhere' does not exist", **update({'dead-letter': 'nowhere'})),
    'long name': warning('there is no aside', **create({'ttl': '1h'}, '@' + 'n' * 119)),
    'lower limit': warning(
        'stored message', ['publish @ a b c'], c=lambda c, name: c.settings('mr_mailbox_update_with', name, SHORT),
        cli=trials.cli(f'mailbox update @ {as_options(SHORT)} --yes'), api=api('mailboxes/@/settings', settings=SHORT)),
    'fixed setting': refusal('is fixed when a mailbox is created', **update({'partitions': '2'})),
    'no setting': refusal('expected at least one setting to change', **update({}, without=['file'])),
    # The form has a field for each limit, and keeps the other one.
    'only the time': refusal('would lift the size limit 10GiB', BOTH_LIMITS, **update({'retain': '30d'}, ['api'])),
    'only the size': refusal('would lift the time limit 7d', BOTH_LIMITS, **update({'retain': '20GiB'}, ['api'])),
    'the other limit': warning('lifts the size limit 1GiB', ['mailbox update @ --retain 1GiB'],
                               **update({'retain': '30d'}, ['api'])),

    'alternate for queues': refusal('alternate needs an ordinary policy', **set_policy(
        'queues', {'alternate': 'x'}, {'alternate-exchange': 'x'})),
    'strategy for classic': refusal('dead-letter-strategy only for quorum queues', **set_policy(
        'classic', {'dead-letter-strategy': 'at-least-once'}, {'dead-letter-strategy': 'at-least-once'})),
    'setting for exchanges': refusal('exchanges have no settings but alternate', **set_policy(
        'exchanges', {'max-messages': 5}, {'max-length': 5})),
    'limit of a policy': warning(
        'max-bytes has no effect on mailbox', ['mailbox update @ --max-bytes 1MiB'],
        cli=trials.cli('policy set @ ^@$ --max-bytes 1GiB'),
        file=trials.apply(policies=[{'name': '@', 'pattern': '^@$', 'max-bytes': '1GiB'}]),
        api=trials.http('PUT', '/api/policies/%2F/@/settings?dry-run=true', pattern='^@$', definition={},
                        settings={'max-bytes': '1GiB'})),

    'short password': refusal('the password is too short', **password('1')),
    'space in a password': refusal('the password begins or ends with a space', **password(PASSWORD + ' ')),
    'colon in a name': warning('a name with a colon cannot log in', **password(PASSWORD, '@:b')),
    'second user': refusal(
        'exists', ['user create @ --observe'], cli=trials.cli('user create @ --credentials @.second'),
        c=lambda c, name: c.call('mr_user_create', user(name=name)), api=api('users', name='@', tags=[], new=True)),
    'key for anonymous': refusal(
        "nobody logs in as 'anonymous'", cli=trials.cli('user create anonymous --credentials @.key'),
        c=lambda c, _: c.call('mr_user_create', user(
            name=b'anonymous', keys_count=1, keys=(Key * 1)(Key(PUBLIC_KEY.encode())))),
        file=trials.apply(users={'anonymous': {'keys': [{'key': PUBLIC_KEY}]}})),
    'expression as a pattern': warning(
        'a pattern is no regular expression', cli=trials.cli("user create @ --publish '.*'"),
        c=lambda c, name: c.call('mr_user_create', user(name=name, rules_count=1, rules=(Rule * 1)(Rule(1, b'.*')))),
        file=trials.apply(users={'@': {'rules': [{'pattern': '.*', 'rights': ['publish']}]}})),
    'pattern as an expression': refusal(
        'a regular expression', ['user create @'], cli=trials.cli("user permit @ '*' '' ''"),
        c=lambda c, name: c.call('mr_user_permit', name, (c_char_p * 4)(b'/', b'*', b'', b'')),
        file=trials.apply(users={'@': {'permissions': [{'configure': '*'}]}}),
        api=trials.http('PUT', '/api/permissions/%2F/@', configure='*', write='', read='')),

    'date as an offset': warning(
        'from 20260131 is an offset; write a date like 2026-01-31', **subscribe('audit', FROM_OFFSET, 20260131),
        file=trials.apply(mailboxes={'@': {'subscriptions': {'audit': {'from': 20260131}}}})),
    'date in a rewind': warning(
        'from 20260131 is an offset', ['mailbox update @ --retain 1h'],
        cli=trials.cli('subscription rewind @ default --from 20260131'), c=lambda c, name: c.rewind(name, 20260131),
        api=api('mailboxes/@/rewind', **{'from': '20260131'})),
    'incomplete replay': warning(
        'the replay is incomplete', ['publish @ a b', 'mailbox purge @'], **subscribe('audit', FROM_OFFSET, 0),
        file=trials.apply(mailboxes={'@': {'subscriptions': {'audit': {'from': 0}}}})),
    'replay by a repeat': warning('nothing is replayed', **subscribe('default', FROM_FIRST, 0)),
    'subscription with messages': warning(
        'this removes 1 unsettled message', ['publish @ job'], cli=trials.cli('subscription delete @ default'),
        c=lambda c, name: c.call('mr_subscription_delete', name, b'default'),
        api=api('mailboxes/@/delete', subscription='default')),

    'redrive that drops': refusal(
        'could drop its oldest message',
        ['publish @ a', f'mailbox create @.full {as_options(SHORT)}', 'publish @.full b'],
        cli=trials.cli('mailbox redrive @ --to @.full --timeout 2s'), api=api('mailboxes/@/redrive', to='@.full'),
        c=lambda c, name: c.call('mr_mailbox_redrive', name, name + b'.full', c_uint64(0), then=[None])),
    'needless recovery': refusal(
        'recover would only lose data', cli=trials.cli('mailbox recover @ --from n1 --accept-loss'),
        c=lambda c, name: c.call('mr_mailbox_recover', name, b'n1')),
    'removal of the last node': refusal(
        'no other node could take over', cli=trials.cli('node remove n1'),
        c=lambda c, _: c.call('mr_node_remove', b'n1', then=[None])),

    'time in seconds': refusal('the time of delivery is in 1970', amqp_091=publish_091, amqp_10=publish_10, **publish(
        '--at 1970-01-22T00:00Z', {'due': '1970-01-22T00:00:00Z'}, at_us=IN_SECONDS)),
    'id without a window': warning('the id has no effect on duplicates', ['mailbox update @ --dedup-window 0s'],
                                   **publish('--id a', {'id': 'a'}, id=b'a')),
    'priority without levels': warning('the priority has no effect',
                                       **publish('--priority 1', {'priority': 1}, priority=1)),
}


class Guards(harness.Case):
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.library = Library(self.node)
        self.addCleanup(self.library.c.mr_client_close, self.library.client, WAIT_MS, None)

    def expect(self, row, way, name):
        def use():
            is_c = way == 'c' or way.startswith('c_')
            return row.ways[way](self.library, name.encode()) if is_c else row.ways[way](self.node, name)
        for line in row.before:
            self.node.cli(line.replace('@', name))
        self.library.warnings.clear()
        if row.refused:
            with self.assertRaises(Failed) as caught:
                use()
            self.assertIn(row.text, str(caught.exception))
        elif (output := use()) is None:
            harness.until(lambda: any(row.text in text for text in self.library.warnings), 'the notice')
        else:
            self.assertIn(row.text, output)

    def test_each_mistake_on_each_way(self):
        tries = [(title, way, f'm{number}-{way}') for number, title in enumerate(TABLE) for way in TABLE[title].ways]
        trials.apply(mailboxes={name: {} for *_, name in tries})(self.node, '')
        for title, way, name in tries:
            with self.subTest(title, way=way):
                self.expect(TABLE[title], way, name)

    def test_a_binding_of_amqp_can_be_repeated_and_exported(self):
        self.do('mailbox create @', 'exchange create @ --type fanout')
        trials.amqp091('queue_bind', queue='@', exchange='@', routing_key='eu')(self.node, self.name)
        exports = [self.node.cli(f'definitions export {words}').stdout for words in ('', '--json', '--vhost /')]
        exports.append(json.dumps(self.node.json('definitions export --vhost /'), sort_keys=True))
        for way, use in bind('', self.name, key='eu').ways.items():
            with self.subTest(way):
                use(*((self.library, self.name.encode()) if way in ('c', 'c_async') else (self.node, self.name)))
        for export in exports:
            self.do('exchange unbind @ @ --key eu')
            self.assertIn('exchange ignores the key', self.node.cli('definitions apply -', input=export).stderr)
            self.assertIn(f'-> {self.name}, key eu', self.do('exchange list').stdout)

    def test_a_file_of_several_hosts_is_no_export(self):
        self.do('mailbox create @')
        write = trials.apply(mailboxes={'@': {}}, exchanges={'amq.fanout': {'bindings': [dict(mailbox='@', key='eu')]}},
                             policies=[], vhosts={'shop': {}})
        self.assertRaisesRegex(Failed, 'ignores the key', write, self.node, self.name)

    def test_rabbitmq_tools_keep_their_answers(self):
        self.do('mailbox create @')
        trials.http('POST', '/api/bindings/%2F/e/amq.fanout/q/@', routing_key='eu')(self.node, self.name)
        trials.http('PUT', '/api/users/@', password='1', tags='')(self.node, self.name)
        file = trials.rabbitmq(bindings=[dict(source='amq.headers', destination='@', routing_key='eu')])
        self.assertNotIn('ignores', trials.apply(**file)(self.node, self.name))
        self.assertEqual(self.do('exchange list').stdout.count(f'-> {self.name}, key eu'), 2)

    def test_a_limit_of_retention_is_lifted_by_naming_it(self):
        for way, lift in dict(cli=trials.cli('mailbox update @ --retain 30d --retain 0B'),
                              joined=trials.cli('mailbox update @ --retain 30d,0B'),
                              file=trials.apply(mailboxes={'@': {'retain': ['30d', '0B']}}),
                              off=trials.cli('mailbox update @ --retain 0')).items():
            self.node.cli(f'mailbox create lift.{way} --retain 7d --retain 10GiB')
            self.assertRegex(self.node.cli(f'mailbox show lift.{way}').stdout, 'retain +7d,10GiB')
            self.assertNotIn('warning', lift(self.node, f'lift.{way}'))
            self.assertNotIn('GiB', self.node.cli(f'mailbox show lift.{way}').stdout)

    def test_a_creation_takes_the_same_words(self):
        for way, use in create({'retain': '1h,1GiB', 'retry-backoff': '1s..5m'}).items():
            use(*((self.library, way.encode()) if way == 'c' else (self.node, way)))
            self.assertRegex(self.node.cli(f'mailbox show {way}.new').stdout, '(?s)(?=.*1h,1GiB).*1s..5m')

    def test_a_file_warns_of_a_policy_that_misses_its_new_stream(self):
        write = trials.apply(mailboxes={'@': {'stream': True}},
                             policies=[{'name': '@', 'pattern': '^@$', 'max-bytes': '1GiB', 'ttl': '1h'}])
        self.assertIn('a stream needs apply-to streams', write(self.node, self.name))

    def test_a_time_in_1970_is_imported_and_a_recent_one_is_published(self):
        self.do('mailbox create @')
        self.node.cli(f'mailbox import {self.name} -', input=json.dumps({'body': 'old', 'due': '1970-01-22T00:00:00Z'}))
        self.library.call('mr_publish', self.name.encode(), message(at_us=int(time.time() - 60) * 10 ** 6), then=[None])
        self.assertCountEqual(harness.bodies(self.cluster.consume(self.name, 2)), ['old', ''])


if __name__ == '__main__':
    harness.main()
