# SPDX-License-Identifier: Apache-2.0
"""No command removes a message as a side effect without --yes, and a restore undoes no revocation."""

import json

import harness
from asides import Steps
from harness import bodies, until


def lines(count, **fields):
    return (json.dumps({'body': 'imported', **fields}) + '\n') * count


class Case(Steps):
    def stored(self, name=None):
        export = self.cluster.cli('mailbox export', name or self.name).stdout
        return [line['body'] for line in map(json.loads, export.splitlines()) if 'body' in line]

    def refused(self, line, **options):
        result = self.do(line, check=False, **options)
        self.assertEqual(result.returncode, 1, line)
        self.assertIn('--yes', result.stderr)


class Changes(Case):
    shared = {}

    def test_each_command_changes_nothing_without_consent(self):
        self.do('vhost create shop', 'mailbox create vh.shop.q', 'policy set keep ^q --retain 30d --vhost shop',
                'publish vh.shop.q old', 'consume vh.shop.q --count 1', 'publish vh.shop.q a b')
        before = self.do('definitions export').stdout
        file = 'mailboxes: {fresh: {}, vh.shop.q: {ttl: 1ms}}'
        for line in ('policy set fair . --priority 1 --dispatch least-loaded --vhost shop', 'vhost delete shop',
                     'policy delete keep --vhost shop', 'mailbox update vh.shop.q --ttl 1ms', 'definitions apply -'):
            self.refused(line, input=file)
            self.refused(f'--json {line}', input=file)
        self.assertEqual(self.do('definitions export').stdout, before)
        self.assertIn('--yes', self.do('definitions apply - --at-start', input=file).stderr)
        self.assertEqual(self.stored('vh.shop.q'), ['old', 'a', 'b'])
        self.do('vhost delete shop --accept-loss')

    def test_a_change_that_removes_nothing_needs_none(self):
        limit = 'mailbox update @ --max-messages 2 --overflow drop-oldest'
        self.do('mailbox create @', 'mailbox update @ --ttl 1ms', 'mailbox update @ --ttl 7d', 'publish @ a b c',
                'mailbox update @ --ttl 1d', f'{limit} --yes', limit, 'vhost create empty', 'vhost delete empty')

    def test_a_preview_invents_no_change(self):
        self.do('mailbox create @')
        preview = self.cluster.json('mailbox update --ttl 1h --dry-run', self.name)['price']['mailboxes']
        self.assertEqual([row['setting'] for row in preview[0]['settings']], ['ttl'])
        self.do(f'policy set @ ^{self.name}$ --ack-timeout 5m')
        self.assertIn('its own: 30m', self.do('mailbox show @').stdout)

    def test_a_full_retention_is_no_obstacle(self):
        self.do('mailbox create @ --stream --retain 4KiB', *[f'publish @ {"x" * 1000}'] * 8)
        self.do('mailbox update @ --retain 4KiB', 'policy set @ ^@$ --max-deliveries 3')


class Imports(Case):
    shared = {'tls': True}

    def test_live_messages_stay(self):
        self.do('mailbox create @ --max-messages 5 --overflow drop-oldest', 'publish @ a b c')
        file = self.cluster.folder / 'three.jsonl'
        file.write_text(lines(3))
        self.refused(f'mailbox import @ {file}')
        user = self.cluster.user('publisher', f'--publish {self.name}')
        self.refused('mailbox import @', input=lines(3), user=user)
        self.assertEqual(self.stored(), ['a', 'b', 'c'])
        self.do(f'mailbox import @ {file} --skip 2')
        self.do('mailbox import @', input=lines(1), user=user)
        self.assertEqual(self.stored(), ['a', 'b', 'c', 'imported', 'imported'])
        self.do(f'mailbox import @ {file} --accept-loss')
        until(lambda: self.stored() == ['imported'] * 5, 'the drops')

    def test_each_partition_has_its_part_of_a_limit(self):
        self.do('mailbox create @ --partitions 4 --max-messages 40 --overflow drop-oldest')
        self.refused('mailbox import @', input=lines(11, key='a'))
        self.do('mailbox import @', input=lines(40))
        self.assertEqual(len(self.stored()), 40)

    def test_something_must_keep_the_messages(self):
        for number, options in enumerate(['--no-default', '--ttl 1ms', '--stream --retain 2KiB']):
            self.do(f'mailbox create @{number} {options}')
            self.refused(f'mailbox import @{number}', input=lines(1000))

    def test_a_history_stays(self):
        self.do('mailbox create @ --stream --retain 8KiB', f'publish @ {"x" * 6000}')
        self.refused('mailbox import @', input=lines(3, body='x' * 1000))
        self.do('mailbox import @', input=lines(3))

    def test_each_subscription_keeps_its_place(self):
        for name in '@', '@.copy':
            self.do(f'mailbox create {name} --retain 1d', f'subscription create {name} audit')
        self.do('publish @ a b c', 'consume @ --count 2', 'consume @ --subscription audit --count 1')
        export = self.do('mailbox export @').stdout
        self.do('mailbox import @.copy', input=export)
        copy = f'{self.name}.copy'
        self.assertEqual(self.stored(copy), ['a', 'b', 'c'])
        self.assertEqual(bodies(self.cluster.consume(copy, 1)), ['c'])
        self.assertEqual(bodies(self.cluster.consume(copy, 2, '--subscription', 'audit')), ['b', 'c'])

        user = self.cluster.user('mover', f'--publish {self.name}.*')
        denied = self.do('mailbox import @.copy', input=export, user=user, check=False)
        self.assertIn('export with --subscription', denied.stderr)
        self.do('mailbox create @.plain')
        self.do('mailbox import @.plain', input=export, user=user)
        self.do('mailbox import @.plain', input=self.do('mailbox export @ --subscription audit').stdout, user=user)
        self.assertEqual(self.stored(f'{self.name}.plain'), ['c', 'b', 'c'])


class Restores(Case):
    def users(self, cluster):
        return cluster.json('definitions export')['users']

    def test_no_revocation_is_undone(self):
        cluster = self.cluster = self.start(tls=True)
        folder = cluster.folder / 'saved'
        cluster.user('leaver', '--admin')
        cluster.user('ops', '--admin --consume *')
        self.do('mailbox create jobs', 'user permit ops .* .* .*', f'backup {folder}')
        saved = self.users(cluster)
        self.do('user delete leaver', 'user update ops --no-admin', 'user revoke ops', 'user key remove ops first')
        revoked = self.users(cluster)
        for options in '', '--yes':
            errors = self.do(f'restore {folder} {options}').stderr
            self.assertRegex(errors, 'left out: user leaver.*deleted(.*\n)*.*definitions apply')
            self.assertIn('left out: user ops', errors)
            self.assertEqual(self.users(cluster), revoked)

        other = self.start(tls=True)
        other.user('ops')
        other.cli('user update ops --admin')
        own = self.users(other)['ops']
        self.assertEqual([text.split(':')[0] for text in other.json('restore', folder)['left_out']], ['user ops'])
        self.assertEqual(self.users(other), saved | {'ops': own})
        other.cli('user delete leaver')
        other.cli('mailbox delete jobs')
        self.assertIn('left out: user leaver', other.cli('restore', folder).stderr)
        other.restart()
        self.assertIn('left out: user leaver', other.cli('restore', folder).stderr)
        self.assertEqual(self.users(other), {'ops': own})

        file, = folder.glob('*/definitions.yaml')
        preview = self.do(f'definitions apply {file} --dry-run').stdout
        self.assertIn('update user ops: admin, keys, permissions', preview)

    def test_new_patterns_lift_no_quota(self):
        cluster = self.cluster = self.start(tls=True)
        cluster.user('team', '--manage a.* --max-mailboxes 2 --max-bytes 1MiB')

        def quotas():
            return [(rule.get('max-mailboxes'), rule.get('max-bytes')) for rule in self.users(cluster)['team']['rules']]
        before, = quotas()
        self.do('user update team --manage a.* --manage b.*')
        self.assertEqual(quotas(), [before, before])
        self.do('user update team --manage b.* --max-mailboxes 0')
        self.assertEqual(quotas(), [(None, before[1])])
        self.do('user update team --manage b.* --max-bytes 0')
        self.assertEqual(quotas(), [(None, None)])

    def test_a_file_that_names_no_expiry_lifts_none(self):
        cluster = self.cluster = self.start(tls=True)
        cluster.user('ops')
        user = self.users(cluster)['ops']
        ending = user | {'keys': [user['keys'][0] | {'expires': '2090-01-01T00:00:00Z'}]}
        for entry in ending, user:
            self.do('definitions apply -', input=json.dumps({'users': {'ops': entry}}))
            self.assertIn('expires', self.users(cluster)['ops']['keys'][0])

    def test_a_mailbox_comes_back_with_its_aside_if_that_is_lost(self):
        self.cluster = self.start()
        self.do('mailbox create @')
        self.give_up(self.name, 'failed')
        self.expect(self.aside, ['failed'])
        self.do('backup saved')
        for lost in ['@'], ['@', '@.aside']:
            self.do(*(f'mailbox delete {name}' for name in lost), 'restore saved --mailbox @')
            self.assertEqual(self.stored(self.aside), ['failed'])


if __name__ == '__main__':
    harness.main()
