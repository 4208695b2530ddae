#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A batch that no replica can read costs a backup or a peek only that batch, and never goes unnoticed."""

import json

import harness
from faulty_storage import flip, held_still, places

MAILBOXES = {'queue': ('', ''), 'stream': ('--stream', ''), 'later': ('', '--delay 1h')}


def texts(mailbox, numbers=range(5)):
    return [f'{mailbox}-{n}-' + 'x' * 9000 for n in numbers]


def label(mailbox, n):
    return f'{mailbox}-{n}-'.encode()


class Gaps(harness.Case):
    def fill(self, count):
        """Each message is a batch that is only on disk. Returns the folder of a complete backup."""
        harness.allow(r'n. \S+/0 unreadable')
        self.cluster = cluster = self.start(count, config={'limits': {'segment': '1MiB'}})
        self.do('cluster balance pause', 'mailbox create other')
        for name, (settings, options) in MAILBOXES.items():
            self.do(f'mailbox create {name} {settings}')
            for text in texts(name):
                cluster.cli(f'publish {name} {options}', text)
        old = [path for node in cluster.nodes for path, _ in places(node, label('later', 4), '**/*.seg')]

        def reclaimed():
            self.do('bench both other --size 10000 --count 100')
            return not any(path.exists() for path in old)
        harness.until(reclaimed, 'a checkpoint')
        folder = cluster.folder / 'backup'
        cluster.cli('backup', folder)
        cluster.restart()
        return folder

    def peek(self, name, numbers, code):
        result = self.do(f'mailbox peek {name}' + ' --scheduled' * (name == 'later'), check=False)
        self.assertEqual(result.returncode, code, result.stderr)
        self.assertEqual(result.stdout.split(), texts(name, numbers))
        return result.stderr

    def test_all_readable_messages_are_saved_and_shown(self):
        folder = self.fill(1)
        cluster = self.cluster
        for name in MAILBOXES:
            for n in 0, 2, 4:
                flip(cluster.nodes[0], label(name, n))
        refused = cluster.cli('--timeout 1h backup', folder, check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertRegex(refused.stderr, 'no running replica can read.*--skip-unreachable')

        offsets = {'messages': 3, 'where': 'partition 0, within offsets 0 to 4'}
        gaps = {'queue': offsets, 'stream': offsets, 'later': {'messages': 3, 'where': 'partition 0, scheduled'}}
        for _ in range(2):
            result = cluster.cli('--json backup --skip-unreachable', folder)
            summary = json.loads(result.stdout)
            self.assertEqual(summary['unreadable'], gaps)
            self.assertCountEqual(summary['left_out'], MAILBOXES)
            self.assertIn('mailbox queue: left out 3 messages', result.stderr)
            self.assertEqual(len(list(folder.glob('earlier-*'))), 1)
        for name in MAILBOXES:
            self.assertIn(gaps[name]['where'], self.peek(name, [1, 3], 1))
        self.assertNotEqual(self.do('--timeout 1s mailbox export queue', check=False).returncode, 0)

        for name in MAILBOXES:
            self.do(f'mailbox delete {name}')
            self.assertIn('left out its unreadable messages', cluster.cli(f'restore --mailbox {name}', folder).stderr)
            self.peek(name, [1, 3], 0)

    def test_a_batch_that_another_replica_has_is_no_gap(self):
        folder = self.fill(3)
        leader = self.cluster.leader('queue')
        with held_still(*self.cluster.nodes):
            flip(leader, label('queue', 3))
            for node in self.cluster.nodes:
                flip(node, label('queue', 1))
        summary = json.loads(self.cluster.cli('--json backup --skip-unreachable', folder).stdout)
        self.assertEqual(summary['unreadable'], {'queue': {'messages': 1, 'where': 'partition 0, offset 1'}})
        self.peek('queue', [0, 2, 3, 4], 1)


if __name__ == '__main__':
    harness.main()
