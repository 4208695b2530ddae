# SPDX-License-Identifier: Apache-2.0
"""Redrive and restore stop where messages would be lost, and only there."""

import json
import subprocess

import harness
import earlier

DIES = '--ttl 1ms --dead-letter-on expired'


class Forecast(harness.Case):
    shared = {}

    def counts(self, mailbox):
        return json.loads(self.do(f'--json mailbox show {mailbox}').stdout)['partitions'][0]['subscriptions'][0]

    def queue(self, **arguments):
        channel = self.enterContext(self.cluster['n1'].pika()).channel()
        channel.queue_declare(self.name, durable=True,
                              arguments={'x-' + key.replace('_', '-'): value for key, value in arguments.items()})
        self.do('mailbox create @.dead', 'publish @.dead y --count 20')
        return channel

    def redrive(self):
        return json.loads(self.do('--json mailbox redrive @.dead --to @', check=False).stdout)['moved']

    def test_redrives_at_once_push_nothing_out(self):
        sources = [f'{self.name}.{number}' for number in range(6)]
        for source in sources:
            self.do(f'mailbox create {source}', f'publish {source} x --count 4000')
        for number in range(4):
            target = f'{self.name}.target{number}'
            self.do(f'mailbox create {target} --max-messages 1000 --overflow drop-oldest')
            lines = [f'mailbox redrive {source} --to {target}' for source in sources]
            for process in [self.cluster.background(line, stderr=subprocess.PIPE) for line in lines]:
                process.communicate(timeout=harness.PATIENCE)
            counts = self.counts(target)
            self.assertEqual(counts['dropped'], 0)
            self.assertGreater(counts['ready'], 900)

    def test_a_redrive_into_a_queue_whose_dead_letters_wait_for_a_route(self):
        self.do('exchange create @.x --type fanout', 'mailbox create @.end')
        self.queue(queue_type='quorum', message_ttl=0, dead_letter_exchange=f'{self.name}.x',
                   dead_letter_strategy='at-least-once', overflow='reject-publish')
        self.assertEqual(self.redrive(), 20)
        self.do('exchange bind @.x @.end', 'consume @.end --count 20')

    def test_a_redrive_beside_a_worker_that_holds_more_than_the_limit(self):
        channel = self.queue(max_length_bytes=2000)
        for _ in range(3):
            self.do('publish @ ' + 1000 * 'x')
            self.assertIsNotNone(channel.basic_get(self.name)[0])
        self.assertEqual(self.redrive(), 20)
        self.assertEqual(self.counts('@')['ready'], 20)

    def redrive_to_a_waiting_consumer(self, **arguments):
        channel = self.queue(**arguments)
        channel.basic_qos(prefetch_count=5)
        channel.basic_consume(self.name, lambda *_: None)
        harness.until(lambda: [c['credit'] for c in self.counts('@')['consumers']] == [5], 'the credit')
        self.assertEqual(self.redrive(), 5)
        harness.until(lambda: self.counts('@')['leased'] == 5, 'the deliveries')

    def test_a_redrive_uses_the_credit_of_a_queue_without_time_to_live(self):
        self.redrive_to_a_waiting_consumer(message_ttl=0)

    def test_a_redrive_uses_the_credit_of_a_queue_without_length(self):
        self.redrive_to_a_waiting_consumer(max_length=0)

    def back_up(self, *then):
        self.do('mailbox create @', 'publish @ x --count 20', 'backup @', 'mailbox delete @', *then)

    def assert_left_out(self, pattern):
        for more in '--dry-run', '':
            result = self.do(f'restore @ --mailbox @ {more}', check=False)
            self.assertEqual(result.returncode, 1, result.stderr)
            self.assertRegex(result.stderr, pattern + '.*--accept-loss')

    def test_a_restore_counts_a_dead_letter_for_each_subscription(self):
        self.do('mailbox create @.end --max-messages 30 --overflow drop-oldest', 'publish @.end live',
                'mailbox create @ --ttl 29s --dead-letter @.end --dead-letter-on expired',
                'subscription create @ audit', 'publish @ x --count 15', 'backup @', 'mailbox delete @')
        self.assert_left_out('would expire into')
        self.do('mailbox purge @.end', 'restore @ --mailbox @')

    def test_a_restore_follows_dead_letters_to_their_end(self):
        self.back_up(f'mailbox create @ {DIES} --dead-letter @.next')
        ends = {'--ttl 1ms': 'without a dead letter',
                f'{DIES} --dead-letter @': 'cycle', f'{DIES} --dead-letter-exchange amq.fanout': 'no binding'}
        for settings, reason in ends.items():
            self.do(f'mailbox create @.next {settings}')
            self.assert_left_out(reason)
            self.do('mailbox delete @.next')
        self.do('mailbox create @.next --no-default', 'restore @ --mailbox @', 'subscription create @.next default',
                'consume @.next --count 20')

    def test_restored_jobs_may_wait_in_their_next_mailbox(self):
        self.back_up('mailbox create @.work --ttl 29s', f'mailbox create @ {DIES} --dead-letter @.work')
        self.assertNotIn('may be lost', self.do('restore @ --mailbox @').stderr)
        self.do('consume @.work --count 20')

    def test_a_restore_warns_of_an_unknown_way(self):
        self.back_up(f'mailbox create @.next {DIES} --dead-letter-exchange absent',
                     f'mailbox create @ {DIES} --dead-letter @.next')
        self.assertIn('20 messages will expire soon, and may be lost', self.do('restore @ --mailbox @').stderr)

    def test_an_old_backup_of_a_stream_is_not_restored_into_nothing(self):
        earlier.V0_3.build()
        earlier.V0_4.build()
        self.cluster = self.start(program=earlier.V0_4.mailroomd)
        self.do('mailbox create @ --stream', 'publish @ x --count 10')
        self.cluster.cli('backup', self.name, program=earlier.V0_3.mailroom)
        self.cluster['n1'].program = harness.MAILROOMD
        self.cluster.restart()
        self.do('mailbox delete @')
        self.assert_left_out('would not keep 10 messages')
        self.do('mailbox update @ --retain 1h', 'restore @ --mailbox @')
        self.assertEqual(self.cluster.json('mailbox show', self.name)['partitions'][0]['retained'], 10)


if __name__ == '__main__':
    harness.main()
