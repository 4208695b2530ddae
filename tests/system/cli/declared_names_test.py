#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Operators see and find queues and exchanges by the names and virtual hosts that clients have declared."""

import json
import re
import urllib.parse

import harness
import pika

HOSTILE = 'a"b\'\\c\n\x1b[31m<i>$(x)'
ESCAPED = 'a"b\'\\c\\x0a\\x1b[31m<i>$(x)'


class Names(harness.Case):
    shared = dict(count=1, tls=True)  # changes of users are events

    def setUp(self):
        super().setUp()
        self.node, self.vhost = self.cluster['n1'], f'ü {self.name[:12]}'
        self.channel = self.open(self.vhost)

    def open(self, vhost):
        channel = self.enterContext(self.node.pika(virtual_host=vhost)).channel()
        channel.confirm_delivery()
        return channel

    def declare(self, *queues):
        for queue in queues:
            self.channel.queue_declare(queue, durable=True)

    def cli(self, line, *words, **options):
        return self.cluster.cli(line, '--vhost', self.vhost, *words, **options)

    def json(self, line, *words, **options):
        return json.loads(self.cli('--json ' + line, *words, **options).stdout)

    def get(self, path, **arguments):
        return json.loads(self.node.http(f'/api/v1/{path}?{urllib.parse.urlencode(arguments)}')[1])

    def body(self, queue):
        return harness.until(lambda: self.channel.basic_get(queue, auto_ack=True)[2], f'a message in {queue}')

    def test_commands_find_a_queue(self):
        names = ['orders', 'a@b', 'a_40b', 'Köln/Süd', 'x' * 255, HOSTILE]  # two have the same escaped form
        self.declare(*names)
        for name in names:
            self.cli('publish', name, name)
        for name in names:
            shown = self.json('mailbox show', name)
            self.assertEqual((shown['vhost'], shown['queue']), (self.vhost, name))
            self.assertEqual(self.cluster.json('mailbox show', shown['name'])['queue'], name)
            self.assertEqual(self.body(name), name.encode())
        self.assertEqual(self.json('mailbox show', shown['name'])['queue'], HOSTILE)
        self.cli('publish', 'a@b', 'kept')
        self.cli('mailbox import', 'a_40b', input=self.cli('mailbox export', 'a@b').stdout)
        self.assertEqual(self.cli('mailbox peek', 'a_40b').stdout, 'kept\n')
        self.assertIn('default', self.cli('subscription list', 'a@b').stdout)
        self.cli('subscription pause', 'a@b', 'default')
        self.cli('subscription resume', 'a@b', 'default')
        self.cli('mailbox redrive', 'a@b', '--to', 'Köln/Süd')
        self.assertEqual(self.cli('consume --count 1', 'Köln/Süd').stdout, 'kept\n')
        for name in names:
            self.cli('mailbox purge', name)
            self.cli('mailbox delete', name)
        self.assertEqual(self.json('mailbox list')['mailboxes'], [])

    def test_a_missing_mailbox_points_to_its_virtual_host(self):
        self.declare('elsewhere')
        for command in 'mailbox show', 'consume', 'explain':
            self.assertIn(f"virtual host '{self.vhost}'", self.cluster.cli(command, 'elsewhere', check=False).stderr)
        self.assertNotIn('virtual host', self.cluster.cli('mailbox show nowhere', check=False).stderr)
        self.assertIn('mailbox list', self.cluster.cli('queue list', check=False).stderr)

    def test_advice_works_for_a_name_like_an_option(self):
        self.cluster.cli('mailbox create --no-default -- --help')
        self.cluster.cli('subscription create -- --help -s')
        self.cluster.cli('publish -- --help body')
        advice = re.search("'mailroom (.*?)'", self.cluster.cli('explain -- --help', check=False).stdout)[1]
        self.assertIn('body', self.cluster.cli(advice).stdout)
        self.assertNotIn('usage', self.cluster.cli(advice).stdout)

    def test_no_name_reverses_the_text_around_it(self):
        name = 'a\u202eb'
        users = [dict(name=name, password='a long password', tags=[])]
        self.cluster.cli('definitions apply -', input=json.dumps(dict(rabbit_version='4.0.0', users=users)))
        harness.until(lambda: 'a\\xe2\\x80\\xaeb' in self.node.log(), 'the escaped name in the log')
        for text in self.cluster.cli('user list').stdout, self.cluster.cli('user show', name).stdout, self.node.log():
            self.assertIn('a\\xe2\\x80\\xaeb', text)
            self.assertNotIn(name, text)

    def test_other_hosts_are_left_alone(self):
        self.open('/').queue_declare('celery@web-1.pidbox')
        self.cluster.cli('mailbox create plain')
        self.cluster.cli('mailbox create vh.other.plain')
        self.assertEqual(self.cluster.json('mailbox show celery@web-1.pidbox')['name'], 'celery_40web-1.pidbox')
        for name in 'celery@web-1.pidbox', 'plain', 'vh.other.plain':
            self.assertIn(f"queue '{name}' does not exist in virtual host '{self.vhost}'",
                          self.cli('mailbox delete', name, check=False).stderr)
        self.assertEqual(self.cluster.cli('--vhost / mailbox delete vh.other.plain', check=False).returncode, 1)
        self.assertIn('see --vhost', self.cluster.cli('mailbox show no@such', check=False).stderr)
        for words in ('--vhost', '', 'plain'), ('',), ('x' * 256,):
            self.assertEqual(self.cluster.cli('mailbox delete', *words, check=False).returncode, 2)

    def test_what_an_operator_creates_is_what_clients_reach(self):
        self.cli('mailbox create', 'in box', '--dead-letter', 'dead box')
        self.cli('mailbox create', 'dead box')
        self.cli('exchange create --type fanout', 'rest:all')
        self.cli('exchange create --type direct', 'a:b', '--alternate', 'rest:all')
        self.cli('exchange bind', 'rest:all', 'in box')
        self.cli('exchange bind --to-exchange --key k', 'a:b', 'rest:all')
        self.channel.basic_publish('a:b', 'unknown', b'one')
        self.cli('consume --count 1 --exec "exit 65"', 'in box')
        self.assertEqual(self.body('dead box'), b'one')
        self.cli('publish --exchange a:b k two')
        self.assertEqual(self.body('in box'), b'two')

        listed = {x['declared_name']: x for x in self.json('exchange list')['exchanges']}
        self.assertEqual({x['vhost'] for x in listed.values()}, {self.vhost})
        self.assertEqual(listed['rest:all']['bindings'][0]['target_declared_name'], 'in box')
        harness.until(lambda: self.get('exchanges', vhost=self.vhost)['exchanges'] ==
                      self.json('exchange list')['exchanges'], 'equal lists, once the rates stand still')
        self.assertRegex(self.cli('exchange list').stdout, r"exchange 'rest:all' .*fanout\n  -> \S+ \(queue 'in box' ")
        self.cli('exchange delete', 'a:b')
        self.assertEqual([e['exchange'] for e in self.events('--exchange', 'a:b')], ['a:b'] * 3)

    def events(self, *words):
        return [json.loads(line) for line in self.cli('--json events', *words).stdout.splitlines()]

    def test_names_stay_text(self):
        self.declare(HOSTILE, 'jobs (temporary)')
        self.cli('publish', HOSTILE, 'waits')
        self.cli('mailbox update --ttl 1h', HOSTILE)
        for words in ['mailbox list'], ['mailbox show', HOSTILE], ['explain', HOSTILE], ['events']:
            text = self.cli(*words).stdout
            self.assertIn(ESCAPED, text)
            self.assertIn(self.vhost, text)
            self.assertNotIn('\x1b', text)
        self.assertNotIn('(temporary)', self.cli('mailbox list').stdout)
        stored = self.json('mailbox show', HOSTILE)['name']
        self.assertIn(f"'mailroom mailbox peek {stored}'", self.cli('explain', HOSTILE).stdout)
        self.assertEqual(self.json('explain', HOSTILE)['queue'], HOSTILE)
        self.assertEqual({(e['subject'], e['queue'], e['vhost']) for e in self.events('--mailbox', HOSTILE)},
                         {(stored, HOSTILE, self.vhost)})
        self.assertIn(HOSTILE, [e.get('queue') for e in self.get('events')['events']])

    def test_events_name_a_queue_that_is_gone(self):
        self.declare('deleted@once')
        self.channel.queue_declare('expires@once', arguments={'x-expires': 100})
        self.cli('mailbox delete', 'deleted@once')
        for name in 'deleted@once', 'expires@once':
            harness.until(lambda: f"(queue '{name}')" in self.cli('events', '--mailbox', name).stdout, name)

    def test_completion(self):
        self.declare('orders', '$(x)')
        self.assertEqual(set(self.cluster.cli('completion words -- --vhost', self.vhost, 'consume', '').stdout.split()),
                         {'orders', self.json('mailbox show', '$(x)')['name']})

    def moved(self, channel, body, *queues):
        """Publish a dead letter as a shovel does."""
        deaths = [{'count': 1, 'reason': 'rejected', 'routing-keys': ['k'], 'queue': queue} for queue in queues]
        channel.basic_publish('', 'moved.dead', body, pika.BasicProperties(
            content_type='text/plain', headers={'large': 'x' * 70000, 'x-death': deaths}))

    def test_redrive_follows_x_death(self):
        self.declare('moved.dead', 'work für@1', 'earlier')
        self.open('/').queue_declare('work für@1')
        self.moved(self.channel, b'one', 'work für@1', 'earlier')
        refused = self.cli('mailbox redrive moved.dead', check=False)
        self.assertRegex(refused.stderr, "'work für@1': its origin is unverified")
        listed = harness.until(lambda: self.json('mailbox redrive moved.dead --unverified --dry-run')['origins'])
        self.assertEqual([(o['vhost'], o['queue'], o['messages']) for o in listed], [(self.vhost, 'work für@1', 1)])
        self.assertEqual(self.json('mailbox redrive moved.dead --unverified')['moved'], 1)
        self.assertEqual(self.body('work für@1'), b'one')

    def test_x_death_stays_in_its_virtual_host(self):
        root = self.open('/')
        for name in 'moved.dead', 'moved.work':
            root.queue_declare(name)
        self.cluster.cli('mailbox create vh.secret.victim')
        self.moved(root, b'forged', 'vh.secret.victim')
        self.moved(root, b'true', 'moved.work')
        result = self.cluster.json('mailbox redrive moved.dead --unverified', check=False)
        self.assertEqual((result['moved'], result['origins']), (1, [{'mailbox': 'moved.work', 'messages': 1}]))
        self.assertIn('no such queue in this virtual host', result['error']['text'])
        self.assertEqual(self.cluster.cli('mailbox peek vh.secret.victim').stdout, '')

    def test_top(self):
        self.declare('Bestellungen für Köln und das Umland', '注文', HOSTILE)
        self.cli('publish', '注文', 'a', 'b')
        text = self.cluster.cli('top --once --every 500ms').stdout
        self.assertRegex(text, f'\nBestellungen für Köln und das Umland +{self.vhost} +0 ')
        self.assertIn(ESCAPED, text)
        lines = self.cli('top --once --every 500ms').stdout.split('\nMAILBOX')[1].splitlines()
        self.assertEqual(len(lines), 4)
        wide = next(line for line in lines if line.startswith('注文'))
        self.assertEqual(wide.index(' 2 ') + 2 + len('注文'), ('MAILBOX' + lines[0]).index('READY') + len('READY'))
        self.assertEqual({(m['vhost'], m['queue']) for m in self.json('top --every 500ms')['mailboxes']},
                         {(self.vhost, name) for name in ('Bestellungen für Köln und das Umland', '注文', HOSTILE)})

    def test_search(self):
        self.declare('search@web-1', 'other')
        found = self.get('mailboxes', search='SEARCH@web')['mailboxes']
        self.assertEqual([m['queue'] for m in found], ['search@web-1'])
        self.assertEqual(self.get('mailboxes', search=self.vhost)['total'], 2)
        self.assertEqual(self.get('mailboxes', vhost=self.vhost)['total'], 2)
        self.assertEqual(self.get('mailboxes', vhost='none')['total'], 0)

    def test_metrics(self):
        self.declare(HOSTILE)
        self.cli('publish', HOSTILE, 'a')
        self.cli('publish --delay 1h', HOSTILE, 'b')
        stored = self.json('mailbox show', HOSTILE)['name']
        labels = f'vhost="{self.vhost}",queue="' + r'''a\"b'\\c\n\\x1b[31m<i>$(x)"'''
        for line in (f'waiting_messages{{mailbox="{stored}",subscription="default",{labels}}} 1',
                     f'blocked{{mailbox="{stored}",subscription="default",{labels},reason="no-consumer"}} 1',
                     f'scheduled_messages{{mailbox="{stored}",{labels}}} 1'):
            harness.until(lambda: f'\nmailroom_mailbox_{line}\n' in self.node.http('/metrics')[1], line)


if __name__ == '__main__':
    harness.main()
