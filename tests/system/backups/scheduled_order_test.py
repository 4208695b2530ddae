# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The place of scheduled messages in backups and exports."""

import json
import subprocess

import harness


class ScheduledOrder(harness.Case):
    shared = dict(count=1)

    def test_a_message_that_is_due_by_then_stays_behind_older_ones(self):
        backup, order = self.cluster.folder / self.name, 'first\nsecond\nlater\n'
        self.do('mailbox create @', 'publish @ first second', 'publish @ later --delay 3s', f'backup {backup}')
        exports = [self.do(f'mailbox export @ {option}').stdout for option in ('', '--subscription default')]
        self.assertEqual(self.do('consume @ --count 3').stdout, order)
        self.do('mailbox delete @', f'restore {backup} --mailbox @')
        self.assertEqual(self.do('consume @ --count 3').stdout, order)
        for lines in exports:
            self.do('mailbox import @', input=lines)
            self.assertEqual(self.do('consume @ --count 3').stdout, order)

    def test_an_export_has_a_message_that_becomes_due_meanwhile(self):
        self.do('mailbox create @')
        self.do('publish @ --lines', input=('x' * 1000 + '\n') * 2000)  # more than a pipe holds
        self.do('publish @ soon --delay 2s', 'publish @ tomorrow --delay 1d')
        with self.cluster.background(f'mailbox export {self.name}', stdout=subprocess.PIPE) as export:
            export.stdout.readline()
            harness.until(lambda: self.cluster.json('mailbox show', self.name)['partitions'][0]['scheduled'] == 1)
            self.do('publish @ afterwards')
            bodies = [json.loads(line)['body'] for line in export.stdout]
        self.assertEqual(sorted(bodies[1999:]), ['soon', 'tomorrow'])


if __name__ == '__main__':
    harness.main()
