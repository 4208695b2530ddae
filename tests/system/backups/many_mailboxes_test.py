# SPDX-License-Identifier: Apache-2.0
"""A backup and a restore overlap their work on many mailboxes."""

import json
import re
import shutil
import sys

import harness
from backed_up import publish, waiting

SMALL = [f'small{i:03}' for i in range(140)]  # more than a backup reads one by one
MIB = 1 << 20
PEAK = '''import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)'''


def contents(cluster, mailbox):
    """The lines of an export, without the fields that a restore changes."""
    lines = map(json.loads, cluster.cli('mailbox export', mailbox).stdout.split('\n')[:-1])
    return sorted(json.dumps({**line, 'time': None, 'n': None, 'last': None}) for line in lines)


def need_strace(case):
    if not shutil.which('strace') or harness.run(['strace', 'true'], check=False).returncode:
        case.skipTest('strace is not installed, or not permitted')


class Many(harness.Case):
    shared = dict(count=3)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        old = cls.cluster
        for line in 'paged', 'odd', 'split --partitions 3', 'wide --partitions 9', 'empty':  # the oldest
            old.cli(f'mailbox create {line}')
        old.cli('definitions apply -', input=json.dumps({
            'mailboxes': {name: {} for name in SMALL},
            'exchanges': {'all': {'type': 'fanout', 'bindings': [{'mailbox': name} for name in SMALL]}}}))
        old.cli('publish any --lines --exchange all', input='1\n2\n3')
        publish(old, 'paged', 14, padding='.' * 500000)
        publish(old, 'split', 30)
        publish(old, 'wide', 30)
        death = dict(mailbox='a', reason='expired', count=2, time='2026-01-01T00:00:00Z', exchange='x', key='k',
                     declared='ä', ttl_ms=5)
        old.cli('mailbox import odd', input='\n'.join(map(json.dumps, [
            dict(body=''),
            dict(body='Grüße\0\n', key='ключ', id='ñ', priority=7, headers={'größe': '大', 'empty': ''}),
            dict(body_base64='/wD+', key_base64='/w==', headers={'raw_base64': 'gAA='}, deaths=[death])])))
        old.cli('publish odd later --delay 1h')
        cls.folder = old.folder / 'backup'
        cls.summary = old.json('backup', cls.folder)

    def test_every_mailbox_comes_back_once(self):
        self.assertEqual(self.summary['messages'], 3 * len(SMALL) + 14 + 60 + 4)
        new = self.start(3)
        self.assertEqual(new.json('restore', self.folder)['restored'], self.summary['messages'])
        again = new.json('restore', self.folder)
        self.assertEqual((again['restored'], again['restored_before']), (0, self.summary['messages']))
        for name in 'paged', 'odd', 'split', 'wide', 'empty', *SMALL[::10]:
            self.assertEqual(contents(new, name), contents(self.cluster, name), name)

    def test_an_error_names_its_mailbox_and_spares_the_others(self):
        new = self.start(config={'limits': {'message': '256KiB'}})
        result = new.cli('--json restore', self.folder, check=False)
        self.assertEqual(json.loads(result.stdout)['incomplete'], ['paged'])
        self.assertEqual(set(re.findall(r'restore: mailbox (\w+)', result.stderr)), {'paged'})
        self.assertEqual(json.loads(result.stdout)['restored'], self.summary['messages'] - 14)
        self.assertEqual(waiting(new, SMALL[-1]), ['1', '2', '3'])

    def test_a_backup_with_few_descriptors_syncs_every_file(self):
        need_strace(self)
        folder, trace = self.cluster.folder / self.name, self.cluster.folder / 'syncs'
        traced = ['strace', '-fy', '-e', 'trace=fsync', '-o', trace]
        self.cluster.cli('backup', folder, prefix=[*traced, 'prlimit', '--nofile=32'],
                         env={'ASAN_OPTIONS': 'detect_leaks=0'})
        synced = set(re.findall(r'\d+-(\w+)\.jsonl', trace.read_text()))
        self.assertLessEqual({'paged', 'odd', 'split', 'wide', *SMALL}, synced)

    def test_a_restore_opens_each_file_of_small_messages_once(self):
        need_strace(self)
        new = self.start()
        trace = new.folder / 'trace'
        new.cli('restore', self.folder, prefix=['strace', '-e', 'trace=openat', '-o', trace],
                env={'ASAN_OPTIONS': 'detect_leaks=0'})
        opened = re.findall(r'\d+-(\w+)\.jsonl', trace.read_text())
        self.assertEqual(sorted(opened), sorted(['paged', 'paged', 'odd', 'split', 'wide', *SMALL]))


class Requests(harness.Case):
    def fewest_requests(self, cluster, *words):
        """That name one small mailbox. A mailbox may need more, as while it has no leader."""
        trace = cluster.folder / 'sent'
        cluster.cli(*words, prefix=['strace', '-f', '-s', str(MIB), '-e', 'trace=sendmsg', '-o', trace],
                    env={'ASAN_OPTIONS': 'detect_leaks=0'})
        return min(map(trace.read_text().count, SMALL))

    def test_a_small_mailbox_takes_few_requests(self):
        need_strace(self)
        old, new = self.start(), self.start()
        old.cli('definitions apply -', input=json.dumps({
            'mailboxes': {name: {} for name in SMALL},
            'exchanges': {'all': {'type': 'fanout', 'bindings': [{'mailbox': name} for name in SMALL]}}}))
        old.cli('publish any 1 2 3 --exchange all')
        old.cli('exchange delete all')
        with self.subTest('hold, list the subscriptions, seal, read, drop'):
            self.assertEqual(self.fewest_requests(old, 'backup', old.folder / 'backup'), 5)
        with self.subTest('look for it, create, show, look up its partitions'):
            self.assertEqual(self.fewest_requests(new, 'restore', old.folder / 'backup'), 4)
        self.assertEqual(waiting(new, SMALL[-1]), ['1', '2', '3'])


class Large(harness.Case):
    def test_a_restore_holds_one_large_message_at_a_time(self):
        old, names = self.start(), SMALL[:32]
        old.cli('definitions apply -', input=json.dumps({'mailboxes': {name: {} for name in names}}))
        for name in names:
            old.cli('publish --lines', name, input='.' * MIB)
        old.cli('backup', old.folder / 'backup')

        def peak(*words):
            result = self.start().cli('restore', old.folder / 'backup', *words, prefix=[sys.executable, '-c', PEAK],
                                      env={'ASAN_OPTIONS': 'quarantine_size_mb=0'})
            return int(result.stdout.split()[-1]) * 1024
        self.assertLess(peak(), peak('--mailbox', names[0]) + 16 * MIB)


if __name__ == '__main__':
    harness.main()
