# SPDX-License-Identifier: Apache-2.0
"""A restore keeps the offsets and times of a stream, and never adds to one that has had messages."""

import json
import shutil

import harness
from stream_steps import create, places, publish


class Streams(harness.Case):
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.cli, self.folder = self.cluster.cli, self.cluster.folder / 'backup'
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)
        self.addCleanup(self.cli, 'mailbox delete s', check=False)
        create(self.cluster, 's')

    def fill(self, count=6):
        for number in range(count):
            self.cli(f'publish s m{number}')
        return self.held()

    def held(self):
        lines = map(json.loads, self.cli('mailbox export s').stdout.splitlines())
        return places(line for line in lines if line.get('offset') is not None)

    def save_and_delete(self):
        self.cli('backup backup')
        self.cli('mailbox delete s')

    def next_offset(self):
        self.cli('publish s new')
        return self.cluster.consume('s', 1, '--from', 'last')[0]['offset']

    def refused(self, line, text, **options):
        result = self.cli(line, check=False, **options)
        self.assertNotEqual(result.returncode, 0, result.stdout)
        self.assertIn(text, result.stderr)

    def keep_lines(self, numbers):
        """Returns a function that repairs the file."""
        file, = self.folder.glob('*/*.jsonl')
        lines = file.read_text().splitlines(keepends=True)
        file.write_text(''.join(lines[i] for i in numbers))
        return lambda: file.write_text(''.join(lines))

    def test_offsets_times_positions_and_the_schedule_stay(self):
        self.cli('subscription create s half')
        self.fill()
        self.cli('subscription create s late')
        publish(self.cluster, 's', 3000, size=100)
        self.cli('publish s last --ttl 1ms')
        self.cli('publish s scheduled --delay 1h')
        self.cluster.consume('s', 3, '--subscription', 'half')
        before = self.held()
        self.save_and_delete()
        for line, counts in (('--dry-run', (3008, 0)), ('', (3008, 0)), ('--again', (0, 3008))):
            result = self.cluster.json('restore backup ' + line)
            self.assertEqual((result['restored'], result['restored_before']), counts)
        self.cluster.restart()
        self.assertEqual(places(self.cluster.consume('s', len(before), '--from', 'first')), before)
        self.cli('subscription create s timed --from', before[2][1])
        for *words, first in (('--from', before[4][1], 4), ('--from', 'last', -1), ('--subscription', 'half', 3),
                              ('--subscription', 'late', 6), ('--subscription', 'timed', 2)):
            self.assertEqual(places(self.cluster.consume('s', 1, *words)), [before[first]], words)
        self.assertEqual(self.cli('mailbox peek s --scheduled').stdout, 'scheduled\n')
        self.assertEqual(self.next_offset(), len(before))

    def test_damaged_lines_become_gaps_which_the_next_backup_keeps(self):
        self.cli('subscription create s all')
        before = self.fill()
        kept = [before[i] for i in (1, 2, 4)]
        self.save_and_delete()
        self.keep_lines([1, 2, 4])
        self.cli('restore backup --skip-damaged')
        self.save_and_delete()
        self.cli('restore backup')
        for words in (('--from', '0'), ('--subscription', 'all')):
            self.assertEqual(places(self.cluster.consume('s', 3, *words)), kept)
        self.assertEqual(self.next_offset(), 6)

    def test_a_changed_time_is_damage(self):
        time = self.fill(2)[0][1]
        self.save_and_delete()
        file, = self.folder.glob('*/*.jsonl')
        file.write_text(file.read_text().replace(time, '2001' + time[4:]))
        self.refused('restore backup', 'offset or time is wrong')

    def test_an_emptied_stream_keeps_its_next_offset(self):
        self.fill(3)
        self.cli('mailbox update s --retain 1ms --yes')
        harness.until(lambda: not self.held(), 'retention')
        self.cli('mailbox update s --retain 1h')
        self.save_and_delete()
        for _ in range(2):
            self.cli('restore backup')
        self.assertEqual(self.next_offset(), 3)

    def restore_a_part(self):
        before = self.fill()
        self.save_and_delete()
        repair = self.keep_lines(range(4))
        self.refused('restore backup', 'truncated')
        repair()
        return before

    def test_an_interrupted_restore_continues(self):
        before = self.restore_a_part()
        self.assertEqual(self.cluster.json('restore backup')['restored'], 2)
        self.assertEqual(self.held(), before)

    def test_a_publisher_between_two_attempts_ends_the_restore(self):
        self.restore_a_part()
        self.assertEqual(self.next_offset(), 4)
        self.refused('restore backup', 'has had messages')
        self.assertEqual(len(self.held()), 5)

    def test_a_stream_with_messages_stays_as_it_is(self):
        self.cli('subscription create s saved')
        self.fill(2)
        self.cli('backup backup')
        self.assertEqual(self.cluster.json('restore backup')['intact'], ['s'])
        self.refused('restore backup --mailbox s', 'has had messages')
        self.cli('mailbox delete s')
        create(self.cluster, 's', '--retain 1h')
        before = self.fill(1), self.cli('definitions export').stdout
        for words in ('', '--dry-run', '--mailbox s --again --accept-loss'):
            self.refused('restore backup ' + words, 'has had messages')
        self.assertEqual((self.held(), self.cli('definitions export').stdout), before)

    def test_only_an_administrator_sets_offsets(self):
        self.fill(1)
        self.save_and_delete()
        create(self.cluster, 's')
        user = self.cluster.user('app', '--publish * --consume * --manage * --observe')
        self.refused('restore backup --mailbox s', 'administrator', user=user)
        self.assertEqual(self.held(), [])

    def test_the_largest_message_is_restored(self):
        self.cli('publish s', input='x' * (8 << 20))
        before = self.fill(1)
        self.save_and_delete()
        self.cli('restore backup')
        self.assertTrue(self.held() == before)

    def test_an_import_appends(self):
        self.fill(2)
        self.assertEqual(self.cli('mailbox import s', input=self.cli('mailbox export s').stdout).stderr, '')
        self.assertEqual([(offset, body) for offset, _, body in self.held()], list(enumerate(['m0', 'm1'] * 2)))


if __name__ == '__main__':
    harness.main()
