#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A C program ensures a mailbox that exists with other settings. The program and the operator are told."""

import re

import harness
import earlier

ABI = harness.ROOT / 'tests/system/library/abi'
# Two values for each option, by its name or else by the placeholder in its help. Neither is a default.
SAMPLES = {'': ('true',), 'N': ('5', '6'), 'DUR': ('90m', '5m'), 'SIZE': ('3GiB', '2GiB'),
           'MIN..MAX': ('1s..5m', '1s..6m'), 'NAME': ('a', 'b'), 'X': ('a', 'b'), 'K': ('a', 'b'),
           'durability': ('written', 'none'), 'MODE': ('least-loaded', 'key'), 'overflow': ('drop-oldest',),
           'dead-letter-on': ('expired', 'overflow')}
JOBS = 'max-deliveries 4 ack-timeout 1m'
IGNORED = 'max-deliveries 4, ack-timeout 1m'


class Ensuring(harness.Case):
    def compile(self, source):
        program = self.cluster.folder / source
        include = harness.ROOT / 'client/include'
        if not program.exists():
            harness.run(['cc', '-I', include, '-o', program, *earlier.with_new_library()['LD_PRELOAD'].split(),
                         ABI / f'{source}.c', '-L', earlier.NEW_LIBRARY, '-lmailroom'])
        return program

    def ensure(self, settings, name=None, user=None, **env):
        """Returns the settings that the notices name."""
        command = [self.compile('by_name'), 'ensure', name or self.name, *settings.split()]
        result = harness.run(command, env=self.cluster.environment(user) | earlier.with_new_library() | env)
        self.assertEqual(result.stdout.strip(), 'OK')
        return '\n'.join(line.split(' are not in force: ')[1] for line in result.stderr.splitlines())

    def counted(self):
        return self.cluster['n1'].metric('mailroom_ignored_declarations_total')

    def events(self):
        lines = self.cluster.cli('--json events --mailbox', self.name).stdout.splitlines()
        return [line for line in lines if '"declare-mismatch"' in line]


class OneRelease(Ensuring):
    shared = dict(tls=True)

    def setUp(self):
        super().setUp()
        self.before = self.counted()

    def expect_no_alert(self):
        self.assertEqual((self.counted(), self.events()), (self.before, []))

    def test_defaults_and_equal_settings_raise_nothing(self):
        everything = f'{JOBS} partitions 2 retain 1h,1GiB dead-letter-on expired,overflow ttl 1500us'
        for settings in everything, everything, '', JOBS, 'retain 1h', 'dead-letter-on expired':
            self.assertEqual(self.ensure(settings), '', settings)
        self.expect_no_alert()
        self.assertEqual(self.ensure('partitions 1 max-deliveries 0'), 'partitions 1, max-deliveries 0')

    def test_a_target_is_added_if_nobody_has_chosen_one(self):
        def target(name):
            return self.cluster.json('mailbox show', name)['dead_letter']
        self.do('mailbox create @', 'mailbox create @.failed', 'publish @ job')
        for _ in range(2):
            self.assertEqual(self.ensure(f'dead-letter {self.name}.failed dead-letter-on expired'), '')
        self.expect_no_alert()
        self.do('mailbox create @')
        self.assertEqual(self.ensure('dead-letter corrected'), 'dead-letter corrected')
        self.do('consume @ --count 1 --exec "exit 65"')
        self.assertEqual(harness.bodies(self.cluster.consume(f'{self.name}.failed', 1)), ['job'])
        self.do("mailbox create @.none --dead-letter ''", 'mailbox create @.other --dead-letter other',
                'mailbox create @.removed --dead-letter other', "mailbox update @.removed --dead-letter ''")
        for suffix, kept, notice in ('none', '', True), ('other', 'other', True), ('removed', '', False):
            name = f'{self.name}.{suffix}'
            self.assertEqual((bool(self.ensure('dead-letter failed', name)), target(name)), (notice, kept))

    def test_a_target_needs_the_rights_of_an_update(self):
        self.ensure('')
        for user, rights in ('consumer', '--consume @'), ('manager', '--manage @ --consume @'):
            user = self.cluster.user(f'only-{user}', rights.replace('@', self.name))
            self.assertEqual(self.ensure('dead-letter failed', user=user), 'dead-letter failed')
        self.assertEqual(self.cluster.json('mailbox show', self.name)['dead_letter'], '')
        self.assertNotIn('may not', self.cluster['n1'].log())
        self.assertIn('only-manager asked for dead-letter failed', harness.until(self.events)[0])

    def test_an_update_raises_nothing(self):
        settings = f'{JOBS} dead-letter failed ttl 1h dispatch least-loaded'
        self.ensure(settings)
        for update in '--max-deliveries 9', '--ttl 0s', '--dispatch round-robin', \
                "--dead-letter '' --dead-letter-exchange amq.fanout":
            self.do(f'mailbox update @ {update}')
            self.assertEqual(self.ensure(settings), '', update)
        self.expect_no_alert()
        self.assertEqual(self.ensure(f'{settings} max-messages 5'), 'max-messages 5')

    def test_a_policy_raises_nothing(self):
        self.ensure('ttl 1h')
        self.do('policy set @ ^@$ --ttl 1m --max-deliveries 4 --ack-timeout 9s --dead-letter-exchange amq.fanout')
        self.assertEqual(self.ensure(f'ttl 1h {JOBS} dead-letter failed'), '')
        self.expect_no_alert()
        self.do('policy delete @')
        self.assertEqual(self.ensure(f'ttl 1h {JOBS}'), IGNORED)

    def test_a_call_that_fails_raises_nothing(self):
        for options, settings in ('--stream', 'ttl 1h'), ('', 'ordered-keys true'):
            self.do(f'mailbox create @ {options}')
            result = harness.run([self.compile('by_name'), 'ensure', self.name, *settings.split()],
                                 env=self.cluster.environment() | earlier.with_new_library())
            self.assertEqual((result.stdout.split()[0], result.stderr), ('EXISTS', ''))
            self.do('mailbox delete @')
        self.expect_no_alert()

    def test_a_user_who_may_not_manage_gets_only_the_notice(self):
        self.ensure('')
        for right in 'publish', 'consume':
            self.assertEqual(self.ensure(JOBS, user=self.cluster.user(right, f'--{right} {self.name}')), IGNORED)
        self.assertNotIn('may not', self.cluster['n1'].log())
        result = harness.run([self.compile('by_name'), 'ensure', self.name, *JOBS.split()],
                             env=self.cluster.environment(self.cluster.user('stranger', '--manage other'))
                             | earlier.with_new_library())
        self.assertEqual((result.stdout.split()[0], result.stderr), ('DENIED', ''))
        self.expect_no_alert()

    def test_the_worker_that_starts_second_is_told_until_an_update(self):
        self.ensure('')
        self.assertEqual(self.ensure(JOBS), IGNORED)
        self.assertIn(f'of user admin asked for {IGNORED}', harness.until(self.events)[0])
        self.assertEqual(self.counted(), self.before + 1)
        self.assertEqual(self.cluster.json('mailbox show', self.name)['max_deliveries'], 0)
        self.do('mailbox update @ --ack-timeout 1m')
        self.assertEqual(self.ensure(JOBS), 'max-deliveries 4')

    def test_the_struct_is_compared_too(self):
        for limit in '5', '6':
            harness.run([self.compile('ensures'), self.name, limit], input='',
                        env=self.cluster.environment() | earlier.with_new_library())
        self.assertIn('asked for max-messages 6,', harness.until(self.events)[0])

    def test_each_option_is_compared(self):
        options = re.findall(r'^  --([a-z-]+) ?(\S*)', self.cluster.cli('help mailbox create').stdout, re.M)
        options = options[options.index(('partitions', 'N')):]
        for promise in ('stream', ''), ('ordered-keys', ''), ('key-limit', 'N'):  # a mailbox without one is an error
            options.remove(promise)
        self.assertIn(('isolate-retries', 'DUR'), options)
        self.ensure('dead-letter chosen')
        for n, (name, placeholder) in enumerate(options):
            first, *others = (f'{name} {value}' for value in SAMPLES.get(name) or SAMPLES[placeholder])
            self.assertEqual(self.ensure(first).replace('1h30m', '90m'), first)
            self.assertEqual(self.ensure(first, f'option{n}'), '')
            for other in others:
                self.assertEqual(self.ensure(other, f'option{n}'), other)

    def test_a_long_list_has_only_names(self):
        self.name = 'n' * 128
        self.ensure('')
        many = f'partitions 2 max-messages 5 max-bytes 1GiB ttl 1h {JOBS} expires 1h dedup-window 1m'
        self.assertEqual(self.ensure(f'dead-letter-key {"k" * 255}'), 'dead-letter-key')
        self.assertEqual(self.ensure(many), 'partitions, max-messages, max-bytes, ttl, max-deliveries and 3 more')

    def test_a_loop_causes_one_event_and_no_write(self):
        self.ensure('')
        commits = self.cluster['n1'].metric('mailroom_metadata_commits_total')
        self.assertEqual(self.ensure(JOBS, REPEAT='500').splitlines(), [IGNORED] * 500)
        self.assertEqual(len(harness.until(self.events)), 1)
        self.assertEqual(self.cluster['n1'].metric('mailroom_metadata_commits_total'), commits)

    def test_the_record_of_updates_outlasts_a_restart(self):
        self.cluster = self.start()
        self.ensure('ttl 1h max-messages 5')
        self.do('mailbox update @ --ttl 0s')
        self.cluster.restart()
        self.assertEqual(self.ensure('ttl 1h max-messages 6'), 'max-messages 6')


class OldData(Ensuring):
    def test_an_update_from_before_the_upgrade_raises_nothing(self):
        earlier.V0_5.build()
        self.cluster = self.start(program=earlier.V0_5.mailroomd)
        self.do('mailbox create @ --max-messages 5', 'mailbox update @ --max-messages 7')
        self.cluster['n1'].program = harness.MAILROOMD
        self.cluster.restart()
        for step in 'cluster status', 'cluster finish-upgrade':
            self.do(step)
            self.assertEqual(self.ensure(f'max-messages 5 {JOBS}'), IGNORED)
        self.assertEqual(self.counted(), 2)


if __name__ == '__main__':
    harness.main()
