# SPDX-License-Identifier: Apache-2.0
"""The setting key-limit: each way to ask for it, how it changes, what is refused, and what keeps it."""

import json

import harness
import earlier
import two_sites
from harness import Failed, until
from trials import amqp091, amqp10, apply, cli, http, rabbitmq, run_as

LIMITED = {'x-key-limit': 4}
QUORUM = {'x-queue-type': 'quorum'}


def form(settings, **arguments):
    return http('POST', '/api/queues/%2F/@/settings', settings=settings, arguments=arguments)


def with_arguments(**arguments):
    file = rabbitmq(queues=[dict(name='@', vhost='/', durable=True, auto_delete=False, arguments=arguments)])
    return {'amqp091': amqp091('queue_declare', queue='@', durable=True, arguments=arguments),
            'amqp10': amqp10('PUT', '/queues/@', arguments=arguments),
            'http': http('PUT', '/api/queues/%2F/@', durable=True, arguments=arguments),
            'import': apply(**file),
            'http-import': http('POST', '/api/definitions', **file),
            'form-argument': form({}, **arguments)}


def updates(limit):
    return (cli(f'mailbox update @ --key-limit {limit}'), apply(mailboxes={'@': {'key-limit': limit}}),
            http('PUT', '/api/queues/%2F/@/settings', settings={'key-limit': str(limit)}))


WAYS = {'cli': cli('mailbox create @ --key-limit 4'),
        'apply': apply(mailboxes={'@': {'key-limit': 4}}),
        'form': form({'key-limit': '4'}),
        'quorum-form': form({'key-limit': '4'}, **QUORUM),
        'quorum': with_arguments(**LIMITED, **QUORUM)['amqp091'],
        **with_arguments(**LIMITED)}
PROGRAMS = 'cli', 'amqp091', 'amqp10', 'http', 'quorum'  # these declare at each start


def limit_of(at, name):
    return at.json('mailbox show', name)['key_limit']


def copies_of(case, source):
    """Returns new nodes that have got the source's mailboxes from each export, and from a backup."""
    by_file, by_http, by_backup = (case.start(1, tls=True)['n1'] for _ in range(3))
    by_file.cli('definitions apply -', input=source.cli('definitions export').stdout)
    http('POST', '/api/definitions', queues=json.loads(source.http('/api/definitions')[1])['queues'])(by_http, '')
    source.cli('backup', source.cluster.folder / 'backup')
    by_backup.cli('restore', source.cluster.folder / 'backup')
    return by_file, by_http, by_backup


class Ways(harness.Case):
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def refused(self, text, way):
        with self.assertRaisesRegex(Failed, text):
            way(self.node, self.name)

    def test_each_way_creates_it_and_exports_and_backups_keep_it(self):
        source = self.start(1, tls=True)['n1']
        for name, way in WAYS.items():
            way(source, name)
        for node in source, *copies_of(self, source):
            listed = {m['name']: (m['key_limit'], m['route']) for m in node.json('mailbox list')['mailboxes']}
            self.assertEqual(listed, dict.fromkeys(WAYS, (4, 'key')))
        source.cli('policy set limited ^none$ --key-limit 2')
        exported = source.cli('definitions export').stdout
        self.assertNotRegex(source.cli('definitions apply - --dry-run', input=exported).stdout, 'update|create|replace')

    def test_programs_still_start_after_a_change_and_do_not_undo_it(self):
        source = self.start(1, tls=True)['n1']
        for name in PROGRAMS:
            WAYS[name](source, name)
            source.cli(f'mailbox update {name} --key-limit 9')
        by_file, by_http, by_backup = copies_of(self, source)
        for number, node in enumerate((source, by_file, by_http, by_backup)):
            for name in PROGRAMS[node is by_http:]:  # RabbitMQ's format turns the first one into an AMQP queue
                with self.subTest(name, node=number):
                    WAYS[name](node, name)
                    self.assertEqual(limit_of(node, name), 9)
            self.assertNotIn('declare-mismatch', node.log())

    def test_two_programs_that_disagree_are_told(self):
        WAYS['amqp091'](self.node, self.name)
        self.refused("406.*inequivalent arg 'x-key-limit'", with_arguments(**{'x-key-limit': 5})['amqp091'])
        self.refused('different key-limit', cli('mailbox create @ --key-limit 5'))
        with_arguments()['amqp091'](self.node, self.name)  # a consumer need not know the limit
        self.assertEqual(limit_of(self.node, self.name), 4)

    def test_it_changes_but_is_not_removed(self):
        WAYS['cli'](self.node, self.name)
        for way in range(3):
            updates(10 + way)[way](self.node, self.name)
            self.assertEqual(limit_of(self.node, self.name), 10 + way)
        for way in *updates(0), http('PUT', '/api/queues/%2F/@/settings', settings={'key-limit': ''}):
            self.refused('key-limit can be changed, but not removed', way)

    def test_a_mailbox_without_it_is_refused_and_never_gains_it(self):
        with_arguments()['amqp091'](self.node, self.name)
        for name in 'amqp091', 'amqp10', 'http':
            self.refused("inequivalent arg 'x-key-limit'", WAYS[name])
        self.refused('different key-limit', WAYS['cli'])
        for way in *updates(4), WAYS['import']:
            self.refused('key-limit can be changed, but not added', way)
        cli('policy set @ ^@$ --key-limit 4 --max-deliveries 7')(self.node, self.name)
        until(lambda: self.node.json('mailbox show', self.name)['max_deliveries'] == 7, 'the policy')
        self.assertEqual(limit_of(self.node, self.name), 0)

    def test_a_policy_lowers_it(self):
        WAYS['amqp091'](self.node, self.name)
        for limit, way in ((3, cli('policy set @ ^@$ --key-limit 3')),
                           (2, http('PUT', '/api/policies/%2F/@', pattern='^@$', definition={'key-limit': 2})),
                           (4, cli('policy set @ ^@$ --key-limit 30'))):
            way(self.node, self.name)
            until(lambda: limit_of(self.node, self.name) == limit, f'the limit {limit}')
            WAYS['amqp091'](self.node, self.name)
        self.assertNotRegex(self.node.log(), f'declare-mismatch.*{self.name}')

    def test_wrong_values_and_combinations_are_refused(self):
        for arguments, text in (({'x-key-limit': 'many'}, 'x-key-limit.*an integer'),
                                ({'x-key-limit': -1}, 'x-key-limit.*an integer'),
                                ({**LIMITED, 'x-max-priority': 3}, 'priorities cannot be combined with key-limit'),
                                ({**LIMITED, 'x-single-active-consumer': True}, 'single active consumer'),
                                ({**LIMITED, 'x-ordered-keys': True}, 'can only be 1'),
                                ({**LIMITED, 'x-queue-type': 'stream'}, 'a stream has no key-limit')):
            for name, way in with_arguments(**arguments).items():
                with self.subTest(name, **arguments):
                    self.refused(text, way)
        self.refused('route least-loaded', cli('mailbox create @ --key-limit 4 --route least-loaded'))
        self.refused('not key or exclusive', cli('mailbox create @ --key-limit 4 --dispatch key'))
        self.refused('both as a setting and by an argument', form({'key-limit': '4'}, **LIMITED))
        self.assertNotIn(self.name, self.node.cli('mailbox list').stdout)
        self.do('mailbox create @ --key-limit 1 --ordered-keys --dispatch least-loaded --ttl 1h')
        self.refused('can only be 1', cli('mailbox update @ --key-limit 2'))


class Kept(harness.Case):
    def test_by_a_standby_site(self):
        sites = self.enterContext(two_sites.Sites(config={'failure': {'timeout': '3s'}}))
        sites.cli('mailbox create q --key-limit 4')
        sites.cli('publish q --key a --count 10 job')
        sites.cli('mailbox update q --key-limit 2')
        sites.await_state('following')
        sites.cli('site switch west')
        self.assertEqual(sites.await_state('following')['active'], 'west')
        self.assertEqual(limit_of(sites.west, 'q'), 2)
        until(lambda: [s['runnable'] for s in sites.west.json('mailbox show q')['partitions'][0]['subscriptions']]
              == [2], 'the limit in force')

    def test_a_queue_that_only_recorded_the_argument_stays_as_it_is(self):
        earlier.V0_7.build()
        node = self.start(1, tls=True, program=earlier.V0_7.mailroomd)['n1']
        WAYS['quorum'](node, 'q')
        run_as(node, harness.MAILROOMD)
        WAYS['quorum'](node, 'q')
        until(lambda: 'x-key-limit that has no effect' in node.log(), 'the event')
        self.assertEqual(limit_of(node, 'q'), 0)


if __name__ == '__main__':
    harness.main()
