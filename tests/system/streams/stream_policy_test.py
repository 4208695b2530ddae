# SPDX-License-Identifier: Apache-2.0
"""Policies that lengthen a stream's history: each way in, the price, backups, and the upgrade from release 0.4."""

import json
import shutil
import signal
import tempfile
import time
from pathlib import Path

import harness
import earlier
from declaring import api

HOUR_MS, COUNT = 3600000, 10
ARGUMENTS, OWN = {'x-queue-type': 'stream', 'x-max-age': '1h', 'x-max-length-bytes': 2000}, (HOUR_MS, 2000)
KEYS, LONG = {'max-age': '30D', 'max-length-bytes': 10**6}, (720 * HOUR_MS, 10**6)


def policy(name, pattern, definition=KEYS, priority=0):
    return dict(name=name, vhost='/', pattern=pattern, definition=definition, priority=priority)


def queue(name):
    return dict(name=name, vhost='/', durable=True, arguments=ARGUMENTS)


class Case(harness.Case):
    def api(self, method, *parts, body=None):
        return api(self.cluster.nodes[0], method, *parts, body=body)

    def declare(self, name):
        self.api('PUT', 'queues', '/', name, body=queue(name))

    def put(self, name, pattern, definition=KEYS, route='policies'):
        self.api('PUT', route, '/', name, body=policy(name, pattern, definition))

    def apply(self, *options, **sections):
        document = json.dumps(dict(rabbit_version='4.2.5', **sections))
        return self.cluster.cli('definitions apply -', *options, input=document)

    def retention(self, name, node=None):
        shown = (node or self.cluster).json('mailbox show', name)
        return shown['retain_ms'], shown['retain_bytes']

    def effective(self, name):
        return self.api('GET', 'queues', '/', name)['effective_policy_definition']

    def fill(self, name):
        """With more than the stream's own limit, and a batch for each message."""
        for _ in range(COUNT):
            self.cluster.cli('publish', name, 'x' * 1000)

    def kept(self, name):
        return self.cluster.json('mailbox show', name)['partitions'][0]['retained']

    def lengthened(self, name):
        self.declare(name)
        self.put(name, f'^{name}$')
        self.fill(name)

    def assert_whole(self, name):
        self.assertEqual(self.retention(name), LONG)
        harness.until(lambda: self.kept(name) == COUNT, 'the whole history')


class Rules(Case):
    shared = dict(count=1, tls=True)

    def test_each_key_replaces_its_argument(self):
        self.declare(self.name)
        for definition, expected in (
            ({'max-age': '30D'}, (LONG[0], OWN[1])),
            ({'max-length-bytes': 10**6}, (OWN[0], LONG[1])),
            ({'max-age': '1m', 'max-length-bytes': 3000}, (60000, 3000)),
        ):
            self.put(self.name, self.name, definition)
            self.declare(self.name)
            self.assertEqual((self.retention(self.name), self.effective(self.name)), (expected, definition))
        self.assertIn('goes before it', self.do('mailbox update @ --retain 1s,0B').stderr)

    def test_operator_policies_only_cap(self):
        self.declare(self.name)
        self.put(self.name, self.name, {'max-age': '2h', 'max-length-bytes': 10**7}, 'operator-policies')
        self.assertEqual(self.retention(self.name), OWN)
        self.put(self.name, self.name)
        self.assertEqual(self.retention(self.name), (2 * HOUR_MS, LONG[1]))

    def test_imports_and_exports(self):
        self.api('POST', 'definitions', body=dict(queues=[queue(self.name)], policies=[policy(self.name, self.name)]))
        self.assertEqual(self.retention(self.name), LONG)
        for text in self.do('definitions export').stdout, json.dumps(self.api('GET', 'definitions')):
            self.do('policy delete @')
            self.assertEqual(self.retention(self.name), OWN)
            self.do('mailbox delete @')
            self.do('definitions apply -', input=text)
            self.assertEqual(self.retention(self.name), LONG)

    def test_an_edited_export_still_lengthens(self):
        self.lengthened(self.name)
        entry, = (p for p in self.cluster.json('definitions export')['policies'] if p['name'] == self.name)
        for edit, expected in (({'retain': '60d'}, (2 * LONG[0], LONG[1])),
                               ({'retain': '1GiB'}, LONG),
                               ({'max-bytes': '2MB'}, (LONG[0], 2 * LONG[1])),
                               ({'definition': {'max-age': '60D', 'max-length-bytes': 10**7}}, LONG)):
            file = json.dumps({'mailboxes': {}, 'policies': [{**entry, **edit}]})
            result = self.do('definitions apply -', input=file)
            self.assertEqual(self.retention(self.name), expected, edit)
            self.assertIn('differs from max-', result.stderr)
        self.assert_whole(self.name)

    def test_the_list_says_that_a_policy_reaches_streams(self):
        for definition, note in (KEYS, 'only for streams'), ({**KEYS, 'message-ttl': 5}, 'for no queues'):
            self.put(self.name, self.name, definition)
            self.assertRegex(self.do('policy list').stdout, f'{self.name}: .*, {note}')

    def test_shrinking_shows_its_price(self):
        self.lengthened(self.name)
        for line in 'policy delete @', 'policy set @ @ --retain 30d', 'policy set rival @ --priority 1':
            self.assertRegex(self.do(line + ' --dry-run').stdout, r'would remove \d+ stored messages')
        _, text = self.cluster.nodes[0].http(f'/api/policies/%2F/{self.name}?dry-run=true', method='DELETE')
        removed = json.loads(text)['removed']
        for user in None, self.cluster.user('manager', f'--manage {self.name}'):
            self.assertNotIn('retain', self.do('mailbox update @ --ack-timeout 9s --dry-run', user=user).stdout)
        self.assert_whole(self.name)
        self.assertIn(f'removes {removed} stored messages', self.do('policy delete @ --yes').stderr)
        harness.until(lambda: self.kept(self.name) == COUNT - removed)

    def test_options_keep_their_rule(self):
        self.declare(self.name)
        for options, reason in (
            ('--retain 60d', 'own limit is lower'),
            ('--retain 1s', 'own setting goes first'),
            ('--max-bytes 1MiB', 'needs apply-to streams'),
            ('--apply-to streams --retain 60d', 'own limit is lower'),
            ('--apply-to streams --retain 1MiB', 'own limit is lower'),
            ('--apply-to streams --max-bytes 1MiB', 'own limit is lower'),
        ):
            self.assertRegex(self.do(f'policy set @ @ {options}').stderr, f'no effect on .*{self.name}: .*{reason}')
            self.assertEqual(self.retention(self.name), OWN)
        self.assertEqual(self.do('policy set @ @ --apply-to streams --retain 9s --max-bytes 1KiB').stderr, '')
        self.assertEqual(self.retention(self.name), (9000, 1024))
        self.assertIn('another policy', self.do('policy set second @ --apply-to streams --retain 1s').stderr)

    def test_an_import_hands_streams_over_without_a_gap(self):
        for name in 'abc':
            self.lengthened(name)
        with self.assertRaisesRegex(harness.Failed, 'between two of the changes'):
            self.apply(policies=[policy('a', '^b$'), policy('b', '^a$')])
        self.apply(policies=[policy('a', '^none$'), policy('b', '^a$'), policy('c', '^b$'), policy('d', '^c$')])
        for name in 'abc':
            self.assert_whole(name)


class Recovery(Case):
    def backup_stopped_in_its_check(self, folder):
        """None: the backup was too fast."""
        shutil.rmtree(folder, ignore_errors=True)
        backup = self.cluster.background('backup', folder)
        while backup.poll() is None and not any(folder.glob('*/definitions*')):
            time.sleep(0.002)
        harness.freeze(backup)
        if not (folder / 'backup.json').exists():
            return backup
        harness.end(backup)
        return None

    def test_deletion_while_the_backup_checks_its_files(self):
        self.cluster = self.start(1, tls=True)
        folder = self.cluster.folder / 'backup'
        self.lengthened(self.name)
        self.do('publish @ m --count 20000')
        backup = harness.until(lambda: self.backup_stopped_in_its_check(folder), 'the check of a backup')
        self.do('mailbox delete @', 'policy delete @')
        backup.send_signal(signal.SIGCONT)
        self.assertEqual(backup.wait(harness.PATIENCE), 0)
        with self.assertRaisesRegex(harness.Failed, 'a policy gave it a longer retention'):
            self.do(f'restore {folder} --mailbox @')
        self.do('mailbox delete @', check=False)
        self.do(f'restore {folder}')
        self.assertEqual(self.retention(self.name), LONG)
        self.assertGreater(self.kept(self.name), COUNT)

    def test_restart_and_restore(self):
        self.cluster = self.start(1, tls=True)
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()), 'backup')
        self.lengthened(self.name)
        self.cluster.restart()
        self.assert_whole(self.name)
        self.do(f'backup {folder}', 'mailbox delete @', 'policy delete @', f'restore {folder}')
        self.assert_whole(self.name)
        with self.assertRaisesRegex(harness.Failed, 'a policy gave it a longer retention'):
            self.do('mailbox delete @', 'policy delete @', f'restore {folder} --mailbox @')
        self.do(f'restore {folder}')
        self.assert_whole(self.name)


class Upgrade(Case):
    def warned(self):
        warnings = self.cluster.nodes[0].json('cluster status')['warnings']
        return {w['subject'] for w in warnings if w['kind'] == 'retention' and 'save the policy again' in w['text']}

    def assert_everywhere(self, expected, *names):
        for node in self.cluster.nodes:
            self.assertEqual([self.retention(name, node) for name in names], [expected] * len(names))

    def test_settings_in_force_stay(self):
        earlier.V0_4.build()
        self.cluster = self.start(3, tls=True, program=earlier.V0_4.mailroomd)
        for name in 'saved', 'imported', 'outranked':
            self.declare(name)
            self.put(name, f'^{name}')
        self.declare('plain')
        held = {'saved', 'imported', 'outranked'}

        for node in self.cluster.nodes:
            node.program = harness.MAILROOMD
        self.cluster.restart()
        self.assert_everywhere(OWN, *held)
        self.assertEqual(self.effective('saved'), {'max-age': '3600s', 'max-length-bytes': 2000})
        event = "policy 'imported' gives a longer one: save the policy again"
        harness.until(lambda: any(event in node.log() for node in self.cluster.nodes), 'the event')
        self.cluster.restart()
        self.put('plain', '^plain')
        self.declare('saved.later')
        self.assert_everywhere(LONG, 'plain', 'saved.later')
        self.assertNotIn('retain', self.do('mailbox update saved --ack-timeout 9s --dry-run').stdout)
        self.do('mailbox update saved --ack-timeout 9s')
        self.do('definitions apply -', input=self.do('definitions export').stdout)
        self.apply('--at-start', policies=[policy('imported', '^imported')])
        self.assert_everywhere(OWN, *held)
        self.assertEqual(self.warned(), held)

        self.put('saved', '^saved')
        self.assertEqual(self.warned(), {'imported', 'outranked'})
        self.apply(policies=[policy('imported', '^imported'), policy('higher', '^outranked', priority=1)])
        self.assert_everywhere(LONG, *held)
        self.assertEqual(self.warned(), set())


if __name__ == '__main__':
    harness.main()
