# SPDX-License-Identifier: Apache-2.0
"""The refusal to create something that exists names the setting and both values."""

import re

import harness

# option: its value, and how the refusal shows the default
SETTINGS = {
    'partitions': ('3', '1'), 'replicas': ('2', '3'), 'durability': ('none', 'synced'), 'route': ('round-robin', 'key'),
    'dispatch': ('exclusive', 'round-robin'), 'overflow': ('drop-oldest', 'reject'), 'no-default': ('', 'false'),
    'max-messages': ('5', '0'), 'max-bytes': ('1MiB', '0'), 'ttl': ('1h', '0s'), 'max-deliveries': ('4', '0'),
    'dead-letter': ('dead', 'none'), 'ack-timeout': ('5m', '30s'), 'retain': ('1GiB', '0s'), 'priorities': ('4', '0'),
    'retry-backoff': ('1s..5m', '0s'), 'dedup-window': ('1h', '0s'), 'dead-letter-on': ('expired', 'none'),
    'dead-letter-exchange': ('x', 'none'), 'dead-letter-key': ('k', 'none'), 'expires': ('1h', '0s'),
    'auto-delete': ('', 'false'), 'stream': ('', 'false'), 'isolate-retries': ('1m', '0s'),
    'ordered-keys': ('', 'false'), 'key-limit': ('4', '0')}


class AlreadyExists(harness.Case):
    shared = dict(count=1)

    def refusal(self, line):
        result = self.do(line, check=False)
        self.assertEqual(result.returncode, 1, result.stderr)
        return result.stderr

    def test_every_setting_of_a_mailbox(self):
        self.assertEqual(set(re.findall(r'^  --(\S+)', self.do('mailbox create --help').stdout, re.M)), set(SETTINGS))
        self.do('mailbox create @')
        for name, (value, default) in SETTINGS.items():
            with self.subTest(name):
                self.assertIn(f'already exists with a different {name} setting '
                              f'(current: {default}, requested: {value or "true"})\n',
                              self.refusal(f'mailbox create @ --{name} {value}'))

    def test_a_subscription_that_exists_replays_nothing(self):
        self.do('mailbox create @ --retain 1d')
        self.assertIn('nothing is replayed', self.do('subscription create @ default --from first').stderr)
        for line in 'subscription create @ old --from first', *['subscription create @ live'] * 2:
            self.assertEqual(self.do(line).stderr, '')

    def test_long_values_leave_room_for_each_other(self):
        create = f'mailbox create {"n" * 128} --dead-letter-exchange x --dead-letter-key '
        self.do(create + 'ä' * 120)
        self.assertRegex(self.refusal(create + 'ö' * 120), r'\(current: ä+\.{3}, requested: ö+\.{3}\)\n')

    def test_other_objects(self):
        self.do('mailbox create @')
        for create, first, second, words in (
                ('subscription create @ a', '', '--from first', 'start (current: new, requested: first)'),
                ('subscription create @ b', '--from 7', '--from 2020-01-31T12:00:00Z',
                 '(current: 7, requested: 2020-01-31T12:00:00Z)'),
                ('exchange create @.a', '--type topic', '--type fanout', 'type (current: topic, requested: fanout)'),
                ('exchange create @.b --type topic', '', '--internal', 'internal (current: false, requested: true)'),
                ('exchange create @.c --type topic', '--alternate x', '--alternate y',
                 'alternate (current: x, requested: y)'),
                ('vhost create a', '--max-bytes 5', '--max-bytes none', 'max-bytes (current: 5, requested: none)'),
                ('vhost create b', '--tags x', '--tags y', 'tags (current: x, requested: y)'),
                ('vhost create c', '--default-queue-type quorum', '--default-queue-type classic',
                 'default-queue-type (current: quorum, requested: classic)')):
            with self.subTest(create):
                self.do(f'{create} {first}', f'{create} {first}')
                self.assertIn(words, self.refusal(f'{create} {second}'))


if __name__ == '__main__':
    harness.main()
