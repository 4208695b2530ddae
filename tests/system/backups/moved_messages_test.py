# SPDX-License-Identifier: Apache-2.0
"""A message that never died keeps its deadline and its id through an import and a redrive."""

import datetime
import json
import time

import harness
import clocks
from harness import bodies, until

HOUR_S = 3600
TOLERANCE_S = 2


class Case(harness.Case):
    def peek(self, mailbox):
        return [json.loads(line) for line in self.do(f'mailbox peek {mailbox} --format json').stdout.splitlines()]

    def deadline(self, mailbox):
        message, = self.peek(mailbox)
        return datetime.datetime.fromisoformat(message['time']).timestamp() + message['ttl_ms'] / 1000

    def import_lines(self, mailbox, *lines):
        text = ''.join(json.dumps(line) + '\n' for line in lines)
        return json.loads(self.do(f'--json mailbox import {mailbox}', input=text).stdout)


def ago(seconds):
    return datetime.datetime.fromtimestamp(int(time.time() - seconds), datetime.timezone.utc).isoformat()


class Deadlines(Case):
    def test_they_go_by_the_clock_of_the_cluster(self):
        cluster = self.cluster = self.start(start=False)
        clock = clocks.Clock(cluster['n1'], ahead=-5 * HOUR_S)
        cluster.start()
        self.do('mailbox create a', 'mailbox create imported', 'mailbox create redriven --partitions 2',
                'publish a code --ttl 2h', 'mailbox export a --file a.jsonl')
        deadline = self.deadline('a')
        cluster['n1'].stop()
        clock.set(-4 * HOUR_S)  # an hour passes
        cluster.start()
        self.do('mailbox import imported a.jsonl', 'mailbox redrive a --to redriven')
        for name in 'imported', 'redriven':
            self.assertAlmostEqual(self.deadline(name), deadline, delta=TOLERANCE_S, msg=name)


class Moves(Case):
    shared = dict(count=1)

    def test_a_waiting_consumer_gets_no_expired_line(self):
        self.do('mailbox create @.late',
                'mailbox create @ --durability none --dead-letter @.late --dead-letter-on expired')
        consumer = self.cluster.background(f'consume {self.name} --count 2')
        until(lambda: self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]['consumers'])
        minute = {'ttl_ms': 60_000}
        result = self.import_lines('@', {'body': 'stale', 'time': ago(HOUR_S), **minute},
                                   {'body': 'overdue', 'time': ago(2 * HOUR_S), 'due': ago(HOUR_S), **minute},
                                   {'body': 'undated', **minute},
                                   {'body': 'just-due', 'time': ago(HOUR_S), 'due': ago(1), **minute})
        self.assertEqual((result['imported'], result['expired']), (4, 2))
        self.assertCountEqual(consumer.communicate(timeout=harness.PATIENCE)[0].split(), ['undated', 'just-due'])
        self.assertCountEqual(bodies(self.cluster.consume(f'{self.name}.late', 2)), ['stale', 'overdue'])

    def test_the_ttl_of_the_old_mailbox_is_a_deadline_too(self):
        self.do('mailbox create @ --ttl 2h', 'mailbox create @.imported', 'mailbox create @.redriven',
                'publish @ code', 'mailbox export @ --file old.jsonl')
        deadline = datetime.datetime.fromisoformat(self.peek('@')[0]['time']).timestamp() + 2 * HOUR_S
        self.do('mailbox import @.imported old.jsonl', 'mailbox redrive @ --to @.redriven')
        for name in '@.imported', '@.redriven':
            self.assertAlmostEqual(self.deadline(name), deadline, delta=TOLERANCE_S, msg=name)

    def test_the_ttl_of_a_retry_queue_or_a_dead_letter_queue_is_none(self):
        self.do('mailbox create @', 'mailbox create @.dead --ttl 2h',
                'mailbox create @.wait --ttl 2h --dead-letter @.dead --dead-letter-on expired',
                'publish @.wait rejected early')
        self.do('consume @.wait --count 1 --exec "exit 65"', check=False)
        until(lambda: self.peek('@.dead'), 'the dead letter')
        self.do('mailbox redrive @.wait --to @', 'mailbox redrive @.dead --to @')
        self.assertEqual([message.get('ttl_ms') for message in self.peek('@')], [None, None])

    def test_a_delay_is_kept_only_by_a_mailbox_that_passes_expired_messages_on(self):
        waits = '--dead-letter @ --dead-letter-on expired'
        self.do('mailbox create @', *(f'mailbox create @.{name} {waits}' for name in ('old', 'new')),
                'publish @.old first second --ttl 2h', 'mailbox export @.old --file delays.jsonl')
        for target in '@', '@.new':
            self.do(f'mailbox import {target} delays.jsonl', f'mailbox redrive @.old --to {target} --count 1')
        self.assertEqual([bool(message.get('ttl_ms')) for message in self.peek('@')], [False] * 3)
        self.assertEqual([bool(message.get('ttl_ms')) for message in self.peek('@.new')], [True] * 3)

    def test_an_export_is_no_use_of_its_mailbox(self):
        self.do('mailbox create @ --expires 2s')
        until(lambda: self.do('mailbox export @', check=False).returncode, 'the end of the mailbox')

    def test_a_partly_settled_line_expires_too(self):
        self.do('mailbox create @', 'subscription create @ done')
        line = {'body': 'stale', 'time': ago(HOUR_S), 'ttl_ms': 60_000, 'settled': ['done']}
        self.assertEqual(self.import_lines('@', line, {'body': 'next'})['expired'], 1)
        self.assertEqual(bodies(self.cluster.consume(self.name, 1)), ['next'])

    def test_a_scheduled_line_keeps_all_of_its_time(self):
        self.do('mailbox create @')
        self.import_lines('@', {'body': 'later', 'time': ago(HOUR_S), 'due': ago(-HOUR_S), 'ttl_ms': 60_000})
        self.assertEqual(json.loads(self.do('mailbox export @').stdout)['ttl_ms'], 60_000)

    def test_a_moved_message_is_no_repeat_but_its_publisher_repeats_it(self):
        for name, window in ('@.default', ''), ('@.named', '--dedup-window 1h'):
            self.do(f'mailbox create {name}.from', f'mailbox create {name} --partitions 3 {window}',
                    f'publish {name} job --id both', f'publish {name}.from job --id both',
                    f'publish {name}.from other --id moved', f'mailbox redrive {name}.from --to {name}')
            self.assertEqual(json.loads(self.do(f'--json publish {name} other --id moved').stdout)['duplicates'], 1)
            self.assertCountEqual([message['id'] for message in self.peek(name)], ['both', 'both', 'moved'])


if __name__ == '__main__':
    harness.main()
