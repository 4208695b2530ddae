# SPDX-License-Identifier: Apache-2.0
"""`mailroom bench` harms no message that it has not published."""

import json
import subprocess

import harness


class Bench(harness.Case):
    shared = dict(count=1)

    def refused(self, line, cause='other programs'):
        result = self.do(line, check=False)
        self.assertEqual(result.returncode, 1, line)
        self.assertRegex(result.stderr, cause + '.*--accept-loss')

    def objects(self, line):
        return [json.loads(text) for text in self.do(line).stdout.split('\n') if text]

    def bodies(self, mailbox='@'):
        return [m['body'] for m in self.objects(f'mailbox export {mailbox}') if 'body' in m]

    def publish_during(self, mode):
        run = self.cluster.background(f'bench {mode} {self.name} --rate 500 --publishers 2 --consumers 2',
                                      stderr=subprocess.PIPE)

        def has_begun():
            subscription = self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]
            return subscription['acked'] or subscription['dropped']
        harness.until(has_begun, 'the run')
        self.do('publish @ order')
        self.assertIn('other program', run.communicate(timeout=harness.PATIENCE)[1])
        self.assertEqual(run.returncode, 1)
        self.assertIn('order', self.bodies())

    def test_waiting_messages_are_not_touched(self):
        self.do('mailbox create @ --max-deliveries 1', 'publish @ x')
        for words in 'both @', 'consume @', 'both @ --size 1', 'both @ --max-deliveries 1':
            self.refused(f'bench {words} --count 1')
        self.assertEqual(self.bodies(), ['x'])
        self.assertFalse(self.cluster.consume(self.name, 1)[0]['redelivered'])

    def test_the_option_allows_it(self):
        self.do('mailbox create @', 'publish @ order', 'bench consume @ --count 1 --accept-loss')
        self.assertEqual(self.bodies(), [])

    def test_a_message_that_arrives_keeps_its_attempts(self):
        self.do('mailbox create @ --max-deliveries 1')
        self.publish_during('both')
        self.assertEqual({m['attempt'] for m in self.objects('--json mailbox peek @')}, {1})

    def test_a_message_that_arrives_is_not_pushed_out(self):
        self.do('mailbox create @ --max-messages 20 --overflow drop-oldest')
        self.publish_during('publish')

    def test_limits_that_drop(self):
        for i, limit in enumerate(('--max-messages 50 --overflow drop-oldest', '--retain 16KiB --no-default',
                                   '--max-bytes 16KiB --overflow drop-oldest')):
            self.do(f'mailbox create @{i} {limit}', f'publish @{i} order', f'bench publish @{i} --count 30')
            self.refused(f'bench publish @{i} --count 300')
            self.assertIn('order', self.bodies(f'@{i}'))
            self.do(f'bench publish @{i}.own {limit} --count 200', f'bench publish @{i}.own --count 200')

    def test_acks_do_not_push_out_a_history(self):
        self.do('mailbox create @ --retain 16KiB', 'publish @ order', 'consume @ --count 1',
                'bench publish @ --count 300 --accept-loss')
        self.refused('bench consume @ --count 300')
        self.assertIn('order', self.bodies())

    def test_dead_letters(self):
        dies = '--ttl 1ms --dead-letter-on expired'
        self.do('mailbox create @.small --max-messages 5 --overflow drop-oldest', 'publish @.small order',
                f'mailbox create @.between {dies} --dead-letter @.small', 'mailbox create @.large',
                'exchange create @.x --type fanout', 'exchange bind @.x @.large')
        for i, target in enumerate(('--dead-letter @.small', '--dead-letter @.between', '--dead-letter-exchange x')):
            self.refused(f'bench publish @{i} --count 20 {dies} {target}', 'dead letters')
        self.do(f'bench publish @.a --count 20 {dies} --dead-letter @.large',
                f'bench publish @.routed --count 20 {dies} --dead-letter-exchange @.x',
                'bench publish @.drops --count 20 --ttl 1ms --dead-letter @.small',
                'bench both @.b --count 20 --dead-letter @.small')
        self.assertEqual(self.bodies('@.small'), ['order'])

    def test_auto_delete(self):
        self.do('mailbox create @ --auto-delete')
        self.refused('bench both @ --count 1', 'auto-delete')
        self.do('bench both @ --count 1 --auto-delete')

    def test_harmless_runs_beside_other_messages(self):
        self.do('mailbox create @ --retain 1h', 'subscription create @ audit', 'publish @ old', 'consume @ --count 1',
                'bench both @ --count 20 --verify', 'publish @ new', 'bench publish @ --count 20')
        self.assertLessEqual({'old', 'new'}, set(self.bodies()))

    def test_consume_after_publish(self):
        for size in 0, 1, 31, 32, 100000:
            self.do(f'bench both @.both --count 10 --size {size}', f'bench publish @ --count 10 --size {size}')
        self.assertEqual(self.cluster.json('bench consume --count 50', self.name)['delivered'], 50)


if __name__ == '__main__':
    harness.main()
