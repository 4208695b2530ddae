# SPDX-License-Identifier: Apache-2.0
"""New mailboxes get today's defaults once the upgrade is finished, and no program of either release is locked out."""

import harness
import earlier
import upgrading
from harness import until
from upgrading import finish, switch

BY_NAME = harness.ROOT / 'tests/system/library/abi/by_name.c'


class Defaults(upgrading.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.old_cluster(earlier.LAST)
        self.by_name = self.cluster.folder / 'by_name'
        harness.run(['cc', '-I', harness.ROOT / 'client/include', '-o', self.by_name,
                     *earlier.with_new_library()['LD_PRELOAD'].split(), BY_NAME, '-L', earlier.NEW_LIBRARY,
                     '-lmailroom'])

    def old_cli(self, line, check=True):
        return harness.run([earlier.LAST.mailroom, *line.split()], env=self.cluster.environment(), check=check)

    def setting(self, mailbox, name):
        return self.cluster.json('mailbox show', mailbox)[name]

    def test_the_route_changes_and_locks_nobody_out(self):
        self.old_cli('mailbox create old --partitions 4')
        switch(self.cluster['n1'], 'next')
        self.do('mailbox create in-trial --partitions 4')
        finish(self.cluster)
        self.do('mailbox create new --partitions 4', 'mailbox create spread --partitions 4 --route round-robin')
        self.old_cli('mailbox create by-old-program --partitions 4')
        routes = {'old': 'round-robin', 'in-trial': 'round-robin', 'new': 'key', 'spread': 'round-robin',
                  'by-old-program': 'key'}
        libraries = (earlier.with_new_library(),
                     earlier.with_new_library() | {'LD_LIBRARY_PATH': str(earlier.LAST.built / 'client/lib')})
        for mailbox, route in routes.items():
            self.do(f'mailbox create {mailbox} --partitions 4')
            self.old_cli(f'mailbox create {mailbox} --partitions 4')
            for library in libraries:
                ensured = harness.run([self.by_name, 'ensure', mailbox, 'partitions', '4'],
                                      env=self.cluster.environment() | library)
                self.assertEqual((ensured.stdout.strip(), ensured.stderr), ('OK', ''))
            self.assertEqual(self.setting(mailbox, 'route'), route)
        self.assertEqual(self.cluster['n1'].metric('mailroom_ignored_declarations_total'), 0)
        for mailbox, route in ('old', 'key'), ('new', 'round-robin'):
            refused = self.cluster.cli(f'mailbox create {mailbox} --partitions 4 --route {route}', check=False)
            self.assertIn('different route', refused.stderr)

    def test_only_new_mailboxes_get_the_default_window(self):
        self.old_cli('mailbox create old')
        switch(self.cluster['n1'], 'next')
        self.do('mailbox create in-trial')
        finish(self.cluster)
        self.do('mailbox create new', 'mailbox create off', 'mailbox update old --ttl 1h')
        self.old_cli('mailbox create by-old-program')
        self.old_cli('mailbox create new')
        self.old_cli('mailbox update off --dedup-window 0s')
        for mailbox, duplicates in {'old': 0, 'in-trial': 0, 'new': 1, 'by-old-program': 1, 'off': 0}.items():
            self.old_cli(f'publish {mailbox} x --id a')
            self.assertEqual(self.cluster.json(f'publish {mailbox} x --id a')['duplicates'], duplicates, mailbox)

    def test_an_unbound_mailbox_refuses_after_the_trial_and_spoils_no_fan_out(self):
        self.do('mailbox create idle --no-default', 'mailbox create live', 'exchange bind amq.fanout idle',
                'exchange bind amq.fanout live')
        switch(self.cluster['n1'], 'next')
        self.do('publish idle x')
        finish(self.cluster)
        until(lambda: 'stores nothing' in self.old_cli('publish idle x', check=False).stderr)
        self.old_cli('publish key x --exchange amq.fanout')
        self.assertEqual(harness.bodies(self.cluster.consume('live', 1)), ['x'])

    def test_a_named_default_is_a_choice_during_the_trial_and_after_a_rollback(self):
        self.do('policy set all . --max-messages 5 --overflow drop-oldest', 'mailbox create switched',
                'mailbox update switched --dispatch least-loaded')
        for binary, mailbox in ('previous', 'before'), ('next', 'in-trial'):
            if binary == 'next':
                switch(self.cluster['n1'], binary)
            self.do(f'mailbox create {mailbox} --overflow reject', 'mailbox create switched --dispatch round-robin')
        switch(self.cluster['n1'], 'previous')
        self.assertEqual([self.setting(name, 'overflow') for name in ('before', 'in-trial', 'switched')],
                         ['reject', 'reject', 'drop-oldest'])
        self.assertEqual(self.setting('switched', 'dispatch'), 'least-loaded')

    def test_ensure_adds_a_target_after_the_trial_and_the_creator_still_starts(self):
        def ensure():
            return harness.run([self.by_name, 'ensure', 'jobs', 'dead-letter', 'failed'],
                               env=self.cluster.environment() | earlier.with_new_library()).stderr
        self.old_cli('mailbox create jobs')
        switch(self.cluster['n1'], 'next')
        self.assertIn('not in force: dead-letter failed', ensure())
        self.old_cli('mailbox create jobs')
        finish(self.cluster)
        self.assertEqual((ensure(), self.setting('jobs', 'dead_letter')), ('', 'failed'))
        self.old_cli('mailbox create jobs')

    def test_a_setting_that_was_set_to_zero_stays_with_its_policy(self):
        self.do('policy set all . --dedup-window 1m', 'mailbox create q --dedup-window 5s',
                'mailbox update q --dedup-window 0s')
        switch(self.cluster['n1'], 'next')
        finish(self.cluster)
        self.do('mailbox update q --ttl 1h')
        self.assertEqual(self.setting('q', 'dedup_window_ms'), 60000)
        self.do('mailbox update q --dedup-window 0s')
        self.assertEqual(self.setting('q', 'dedup_window_ms'), 0)


class TwoNodes(upgrading.Case):
    def test_the_second_copy_comes_when_the_upgrade_is_finished(self):
        cluster = self.old_cluster(earlier.LAST, 2)
        cluster.cli('mailbox create old')
        cluster.cli('mailbox create single --replicas 1')
        cluster.cli('publish old kept')
        for node in cluster.nodes:
            switch(node, 'next')
        cluster.cli('mailbox create in-trial')

        def replicas():
            shown = [cluster.json('mailbox show', name) for name in ('old', 'in-trial', 'single')]
            return [len(mailbox['partitions'][0]['replicas']) for mailbox in shown]
        self.assertEqual(replicas(), [1, 1, 1])
        holder = cluster.leader('old')
        other, = set(cluster.nodes) - {holder}
        finish(cluster)
        until(lambda: replicas() == [2, 2, 1] and not cluster.json('cluster status')['warnings'], 'the copies')
        holder.kill()
        until(lambda: other.cli(f'--timeout 5s node remove {holder} --accept-loss'), 'the removal')
        self.assertEqual(harness.bodies(other.consume('old', 1)), ['kept'])


if __name__ == '__main__':
    harness.main()
