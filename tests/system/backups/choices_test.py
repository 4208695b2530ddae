# SPDX-License-Identifier: Apache-2.0
"""Exports and backups keep what a mailbox has chosen, and add no choice. So do those of release 0.7.0."""

import json

import harness
import earlier
from trials import FINISH, amqp091, apply, http, run_as

POLICY = "policy set all '' --overflow drop-oldest --dispatch least-loaded --ack-timeout 1h --dedup-window 1h"
REJECTS = "policy set queues '^queue' --priority 1 --overflow reject --ack-timeout 1h"
NEW = {'plain': '', 'rejects': '--overflow reject', 'turns': '--dispatch round-robin', 'brief': '--ack-timeout 30s',
       'repeats': '--dedup-window 0s', 'keyed': '--partitions 2', 'spread': '--partitions 2 --route round-robin',
       'keeps': '--retain 1MiB'}


def declare(node, name, **arguments):
    amqp091('queue_declare', queue='@', durable=True, arguments=arguments)(node, name)


def under_policies(cluster):
    """Returns the settings in force of all mailboxes, while policies replace whatever is no choice."""
    cluster.cli(POLICY)
    cluster.cli(REJECTS)
    listed = {one['name']: one for one in cluster.json('mailbox list')['mailboxes']}
    cluster.cli('policy delete all')
    cluster.cli('policy delete queues')
    return listed


def changes(cluster, text):
    return cluster.json('definitions apply -', input=text)['changes']


class Choices(harness.Case):
    maxDiff = None

    def copies(self, native, of_rabbitmq, backup):
        """Returns a new cluster for each of the three."""
        by_file, by_rabbitmq, by_backup = (self.start(1) for _ in range(3))
        for cluster, text in (by_file, native), (by_rabbitmq, of_rabbitmq):
            self.assertTrue(changes(cluster, text))
            self.assertEqual(changes(cluster, text), [])
        by_backup.cli('restore', backup)
        return by_file, by_rabbitmq, by_backup

    def save(self, cluster):
        cluster.cli('backup', cluster.folder / 'backup', program=self.command_line)
        return (cluster.cli('definitions export', program=self.command_line).stdout,
                cluster['n1'].http('/api/definitions')[1], cluster.folder / 'backup')

    def test_of_this_release(self):
        source, self.command_line = self.start(1, tls=True), None
        for name, options in NEW.items():
            source.cli(f'mailbox create {name} {options}')
        declare(source['n1'], 'queue.capped', **{'x-max-length': 5})
        for name, settings in dict(plain={}, drops={'overflow': 'drop-oldest'}, slow={'ack-timeout': '30m'},
                                   repeats={'dedup-window': '0s'}, keyed={'partitions': '2'},
                                   spread={'partitions': '2', 'route': 'round-robin'}).items():
            for kind in 'queue', 'form':
                http('POST', '/api/queues/%2F/@/settings', settings=settings)(source['n1'], f'{kind}.{name}')
        native, *_ = saved = self.save(source)
        self.assertEqual(changes(source, native), [])
        expected = under_policies(source)
        self.assertEqual([expected[name]['overflow'] for name in ('plain', 'rejects', 'queue.capped', 'queue.drops')],
                         ['drop-oldest', 'reject', 'reject', 'drop-oldest'])
        by_file, by_rabbitmq, by_backup = self.copies(*saved)
        for copy in by_file, by_backup:
            self.assertEqual(*(one.json('definitions export')['mailboxes'] for one in (copy, source)))
            self.assertEqual(under_policies(copy), expected)
            for name, options in NEW.items():
                copy.cli(f'mailbox create {name} {options}')
        listed = under_policies(by_rabbitmq)
        for name in set(expected) - set(NEW):
            self.assertEqual(listed[name], expected[name])
        self.assertEqual([listed[name]['route'] for name in ('keyed', 'spread')], ['key', 'round-robin'])

    def test_a_file_turns_off_the_retention_of_a_policy_once(self):
        cluster, text = self.start(1), '{"mailboxes": {"q": {"retain": "0s"}}}'
        cluster.cli('policy set all . --retain 1h')
        cluster.cli('mailbox create q')
        self.assertTrue(changes(cluster, text))
        self.assertEqual((cluster.json('mailbox show q')['retain_ms'], changes(cluster, text)), (0, []))

    def test_of_release_0_7(self):
        earlier.V0_7.build()
        source, self.command_line = self.start(1, program=earlier.V0_7.mailroomd), earlier.V0_7.mailroom
        for line in ('create plain', 'create spread --partitions 2', 'create keeps --retain 1h', 'create rejects',
                     'update rejects --overflow reject', 'create switched', 'update switched --dispatch least-loaded'):
            source.cli(f'mailbox {line}', program=self.command_line)
        declare(source['n1'], 'queue.capped', **{'x-max-length': 5})
        declare(source['n1'], 'queue.drops', **{'x-max-length': 5})
        source.cli('mailbox update queue.drops --overflow drop-oldest --ack-timeout 30m', program=self.command_line)
        native, *_ = saved = self.save(source)
        later_fields = {'aside': False, 'key_limit': 0}
        expected = {name: one | later_fields for name, one in under_policies(source).items()}

        run_as(source['n1'], harness.MAILROOMD)
        defaults = {'overflow': 'reject', 'ttl': '0s'}
        apply(mailboxes={'@': defaults})(source['n1'], 'meanwhile')
        self.assertEqual(changes(source, json.dumps({'mailboxes': {'meanwhile': defaults}})), [])
        self.assertEqual(under_policies(source)['meanwhile']['overflow'], 'reject')
        source.cli('mailbox delete meanwhile')
        source.cli(FINISH)
        self.assertEqual(changes(source, native), [])
        self.assertNotIn('queue.', source.cli('definitions apply - --dry-run', input=saved[1]).stdout)
        self.assertEqual(under_policies(source), expected)

        by_file, by_rabbitmq, by_backup = self.copies(*saved)
        self.assertEqual(under_policies(by_backup), expected)
        by_backup.cli('mailbox create switched')
        keyed = {name: {**one, 'route': 'key'} for name, one in expected.items()}  # such a file names no route
        self.assertEqual(under_policies(by_file), keyed)
        listed = under_policies(by_rabbitmq)
        self.assertEqual(*([of[name] for name in ('queue.capped', 'queue.drops')] for of in (listed, keyed)))

        self.command_line = None
        source.cli('backup', source.folder / 'later')
        later = self.start(1)
        later.cli('mailbox create spread --partitions 2')  # by a program that has started before the restore
        later.cli('restore', source.folder / 'later')
        self.assertEqual(under_policies(later), {**expected, 'spread': keyed['spread']})
        by_file.cli('mailbox delete spread')
        changes(by_file, source.cli('definitions export').stdout)
        self.assertEqual(by_file.json('mailbox show spread')['route'], 'round-robin')


if __name__ == '__main__':
    harness.main()
