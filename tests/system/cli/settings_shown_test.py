# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""A setting is shown as it acts, and a dry run says when a mailbox would begin to drop messages."""

import json
import re

import harness

WARNING = 'oldest messages instead of rejecting'


class Shown(harness.Case):
    shared = dict(count=1, config={'amqp': {'consumer_timeout': '5m'}})

    def declare(self, name=None, **arguments):
        arguments = {'x-' + key.replace('_', '-'): value for key, value in arguments.items()}
        self.cluster['n1'].pika().channel().queue_declare(name or self.name, durable=True, arguments=arguments)

    def cli(self, line, **options):
        return self.cluster.cli(line.replace('@', self.name), **options)

    def shown(self, setting, name='@'):
        return re.search(rf'^  {setting} +(.*)', self.cli(f'mailbox show {name}').stdout, re.M)[1]

    def policy_file(self, length):
        return json.dumps({'policies': {self.name: {'pattern': f'^{self.name}', 'definition': {'max-length': length}}}})

    def test_the_shown_overflow_is_what_the_limit_of_a_policy_does(self):
        self.declare(f'{self.name}.plain')
        self.declare(f'{self.name}.rejects', overflow='reject-publish')
        self.declare(f'{self.name}.drops', overflow='drop-head')
        self.declare(f'{self.name}.told')
        self.do('mailbox update @.told --overflow reject', 'mailbox create @.native')
        shown = {end: self.shown('overflow', f'@.{end}') for end in ('plain', 'rejects', 'drops', 'told', 'native')}
        plain = self.cluster.json(f'mailbox show {self.name}.plain')
        self.assertEqual((plain['overflow'], list(plain['setting_notes'])), ('reject', ['overflow']))
        self.cli('definitions apply -', input=self.policy_file(1))
        self.assertIn('AMQP queues drop their oldest', self.cli('policy list').stdout)
        for end, text in shown.items():
            self.cli(f'publish @.{end} first')
            refused = self.cli(f'publish @.{end} second', check=False).returncode
            self.assertEqual(text.split()[0], 'reject' if refused else 'drop-oldest', end)

    def test_a_dry_run_announces_drops(self):
        self.declare()
        self.assertNotIn(WARNING, self.cli('policy set @ ^@ --max-bytes 1MiB --dry-run').stdout)
        line = 'policy set @ ^@ --max-bytes 1MiB --overflow drop-oldest --dry-run'
        self.assertIn(WARNING, self.cli(line).stdout)
        self.assertTrue(json.loads(self.cli(f'--json {line}').stdout)['price']['mailboxes'][0]['begins_to_drop'])
        self.assertIn(WARNING, self.cli('definitions apply - --dry-run', input=self.policy_file(5)).stdout)

    def test_a_setting_that_depends_on_another_has_a_note(self):
        for i, (setting, alone, partner, note) in enumerate((
                ('overflow', 'drop-oldest', '--max-messages 5', 'no effect'),
                ('dead-letter-on', 'expired', '--dead-letter x', 'no effect'),
                ('dead-letter-key', 'k', '--dead-letter-exchange amq.topic', 'no effect'),
                ('max-deliveries', '3 --durability none', '--dead-letter x', 'dropped'),
                ('ttl', '1h --dead-letter x', '--dead-letter-on expired', 'do not become dead letters'),
                ('dispatch', 'key --partitions 2 --route round-robin', '--route key', 'within each partition'))):
            self.do(f'mailbox create @.{i} --{setting} {alone}', f'mailbox create @.{i}b --{setting} {alone} {partner}')
            self.assertIn(note, self.shown(setting, f'@.{i}'))
            self.assertEqual(self.shown(setting, f'@.{i}b'), alone.split()[0])

    def test_the_ack_timeout_of_the_configuration_is_shown_and_is_no_change(self):
        self.declare()
        for line in 'policy set @ ^@ --ttl 1h', 'mailbox update @ --ttl 2h', 'policy delete @':
            self.assertNotIn('ack-timeout', self.cli(f'{line} --dry-run').stdout)
            self.cli(line)
            self.assertEqual(self.shown('ack-timeout'), '5m')

    def test_the_dead_letter_strategy_is_shown(self):
        self.declare(queue_type='quorum', dead_letter_exchange='amq.topic', dead_letter_strategy='at-least-once')
        self.assertEqual(self.shown('dead-letter-strategy'), 'at-least-once')


if __name__ == '__main__':
    harness.main()
