# SPDX-License-Identifier: Apache-2.0
"""A C program creates a mailbox if it is missing. The manual's programs do so, and end with their consumers."""

import re
import signal
import subprocess
from pathlib import Path

import harness
import earlier

SOURCE = (harness.ROOT / 'tests/system/library/abi/ensures.c').read_text()
BY_NAME = (harness.ROOT / 'tests/system/library/abi/by_name.c').read_text()
# A value for each option, by its name or else by the placeholder in its help.
SAMPLES = {'': 'true', 'N': '5', 'DUR': '90m', 'SIZE': '3GiB', 'MIN..MAX': '1s..5m', 'durability': 'written',
           'MODE': 'least-loaded', 'overflow': 'drop-oldest'}


class Ensure(harness.Case):
    shared = dict(count=1, tls=True)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.library = earlier.with_new_library()
        cls.ensures = cls.compile('ensures', SOURCE)
        cls.by_name = cls.compile('by_name', BY_NAME)

    @classmethod
    def compile(cls, name, source):
        program = cls.cluster.folder / name
        harness.run(['cc', '-I', harness.ROOT / 'client/include', '-o', program,
                     *cls.library['LD_PRELOAD'].split(), '-xc', '-', '-L', harness.BUILD / 'client/lib', '-lmailroom'],
                    input=source)
        return program

    def start_page(self, page, file):
        source = re.search(rf'<!-- write {file} -->\n```c\n(.*?)```', (harness.ROOT / page).read_text(), re.S)[1]
        return self.cluster.spawn([self.compile(self.name, source)], env=self.library, stderr=subprocess.PIPE)

    def ensure(self, kind, name=None, user=None, cluster=None):
        env = {**(cluster or self.cluster).environment(user), **self.library}
        return harness.run([self.ensures, name or self.name, str(kind)], env=env, input='').stdout.split()[1]

    def shown(self, name=None):
        return self.cluster.json('mailbox show', name or self.name)

    def test_any_ack_timeout_in_the_struct_is_a_choice(self):
        for kind, timeout_ms in (('30s', 30_000), (5, 1_800_000)):
            name = f'{self.name}-{kind}'
            self.assertEqual((self.ensure(kind, name), self.shown(name)['ack_timeout_ms']), ('OK', timeout_ms))

    def test_settings_apply_only_to_a_missing_mailbox(self):
        self.assertEqual((self.ensure(5), self.shown()['max_messages']), ('OK', 5))
        self.do('mailbox update @ --max-messages 7')
        self.assertEqual((self.ensure(5), self.ensure('any'), self.shown()['max_messages']), ('OK', 'OK', 7))
        self.assertEqual(self.ensure('any', 'no name'), 'INVALID')

    def call(self, *words, user=None):
        return harness.run([self.by_name, *words], env=self.cluster.environment(user) | self.library).stdout.strip()

    def test_each_option_means_the_same_by_name(self):
        options = re.findall(r'^  --([a-z-]+) ?(\S*)', self.cluster.cli('help mailbox create').stdout, re.M)
        options = options[options.index(('partitions', 'N')):]
        self.assertGreater(len(options), 20)
        for n, (name, placeholder) in enumerate(options):
            value = SAMPLES.get(name) or SAMPLES.get(placeholder, placeholder)
            self.cluster.cli(f'mailbox create cli{n} --{name} {value if placeholder else ""}')
            self.assertEqual(self.call('ensure', f'c{n}', name, value), 'OK')
            self.assertEqual(self.call('read', f'cli{n}', name), f'OK {value}')
        listed = {mailbox.pop('name'): mailbox for mailbox in self.cluster.json('mailbox list')['mailboxes']}
        for n in range(len(options)):
            self.assertEqual(listed[f'c{n}'] | {'queue': ''}, listed[f'cli{n}'] | {'queue': ''})

    def test_a_policy_that_is_read_and_set_again_keeps_the_settings_beyond_the_struct(self):
        self.do('mailbox create @', 'policy set @ ^@$ --ttl 1h --isolate-retries 7s')
        program = self.compile('rewrites', (harness.ROOT / 'tests/system/library/abi/rewrites_policy.c').read_text())
        harness.run([program, self.name], env=self.cluster.environment() | self.library)
        self.assertEqual((self.shown()['ttl_ms'], self.shown()['isolate_retries_ms']), (5000, 7000))

    def test_an_update_by_name_changes_only_what_it_names(self):
        self.assertEqual(self.call('ensure', self.name, 'ttl', '1h', 'max-messages', '5'), 'OK')
        self.assertEqual(self.call('update', self.name, '--Max_Messages', '7', 'retain', '2h, 1 GiB'), 'OK')
        self.assertEqual(self.call('ensure', self.name, 'max-messages', '5'), 'OK')
        self.do('policy set @ ^@$ --max-deliveries 3')
        user = self.cluster.user('worker', f'--consume {self.name}')
        for name, value in ('ttl', '1h'), ('max-messages', '7'), ('retain', '2h,1GiB'), ('max-deliveries', '3'):
            self.assertEqual(self.call('read', self.name, name, user=user), f'OK {value}')
        self.assertRegex(self.call('update', self.name, 'ttl', '0s', user=user), '^DENIED')
        self.assertRegex(self.call('update', self.name, 'retain', '100B'), 'would lift the time limit 2h')
        self.call('update', self.name, 'retain', '100B', 'retain', '0s')
        self.assertEqual(self.call('read', self.name, 'retain'), 'OK 100B')

    def test_a_named_default_is_a_choice_but_lifts_no_cap(self):
        self.do('policy set @ ^@ --max-messages 5 --overflow drop-oldest --dedup-window 1m --dead-letter failed')
        named = 'max-messages', '0', 'overflow', 'reject', 'dedup-window', '0s', 'dead-letter', ''
        commits = self.cluster['n1'].metric('mailroom_metadata_commits_total')
        self.call('ensure', f'{self.name}.plain', 'partitions', '1')
        per_creation = self.cluster['n1'].metric('mailroom_metadata_commits_total') - commits
        self.call('ensure', self.name, *named)
        self.assertLessEqual(self.cluster['n1'].metric('mailroom_metadata_commits_total'), commits + 2 * per_creation)
        for name, expected in (self.name, ['5', 'reject', '0s', '']), \
                (f'{self.name}.plain', ['5', 'drop-oldest', '1m', 'failed']):
            self.assertEqual([self.call('read', name, setting)[3:] for setting in named[::2]], expected)

    def test_a_key_chooses_its_partition_and_other_messages_spread(self):
        def filled():
            return sum(partition['messages'] > 0 for partition in self.shown()['partitions'])
        self.call('ensure', self.name, 'partitions', '4')
        for _ in range(12):
            self.do('publish @ --key ada x')
        self.assertEqual(filled(), 1)

        def spread():
            self.do('publish @ x')
            return filled() == 4
        harness.until(spread, 'a message in each partition')

    def test_a_wrong_setting_is_named_and_changes_nothing(self):
        self.call('ensure', self.name)
        for words, text in (('tll 1h', "unknown setting 'tll'"), ('owner 1', 'unknown setting'),
                            ('ttl 5', "ttl '5' is not valid, expected a number with"), ('ttl', 'ttl has no value'),
                            ('retain 0,5GiB', 'a duration'), ('retain 60', 'a size'),
                            ('stream maybe', 'true or false'),
                            ('partitions 2', 'partitions is fixed'), ('dispatch key', 'dispatch key is fixed')):
            self.assertRegex(self.call('update', self.name, 'max-messages', '9', *words.split()), f'^INVALID .*{text}')
        self.assertEqual(self.call('read', self.name, 'max-messages', '2'), 'OK 0')
        self.assertRegex(self.call('read', self.name, 'max-messages', '1'), '^TOO_LARGE')
        self.assertRegex(self.call('read', 'missing', 'ttl'), '^NOT_FOUND')
        self.assertRegex(self.call('update', self.name), '^INVALID')
        self.assertRegex(self.call('ensure', self.name, 'stream', 'true'), '^EXISTS')

    def test_ordered_keys_need_a_mailbox_that_has_them(self):
        for name in 'plain', 'ordered':
            self.assertEqual(self.call('ensure', name, 'ordered-keys', str(name == 'ordered')), 'OK')
        self.assertRegex(self.call('ensure', 'plain', 'ordered-keys', 'true'), '^EXISTS .*without ordered-keys')
        for settings in ('ordered-keys', 'true'), ('route', 'key'), ('partitions', '1'):
            self.assertEqual(self.call('ensure', 'ordered', *settings), 'OK')
        self.assertEqual(self.call('read', 'ordered', 'route'), 'OK key')

    def test_a_key_limit_needs_a_mailbox_that_has_one(self):
        self.do('mailbox create @-plain')
        self.assertRegex(self.call('ensure', f'{self.name}-plain', 'key-limit', '4'), '^EXISTS .*without key-limit')
        self.assertEqual(self.call('ensure', self.name, 'key-limit', '4'), 'OK')
        self.do('mailbox update @ --key-limit 9')
        self.assertEqual(self.call('ensure', self.name, 'key-limit', '4'), 'OK')
        self.assertEqual(self.call('read', self.name, 'key-limit'), 'OK 9')

    def test_programs_with_different_settings_start_at_once(self):
        programs = [self.cluster.spawn([self.ensures, self.name, str(limit)], env=self.library, stdin=subprocess.PIPE)
                    for limit in range(1, 9)]
        for program in programs:
            self.assertEqual(next(program.stdout), 'connected\n')
        for program in programs:
            program.stdin.close()
        self.assertEqual([next(program.stdout).strip() for program in programs], ['OK'] * 8)

    def test_settings_do_not_accept_another_kind(self):
        channel = self.cluster['n1'].pika().channel()
        channel.queue_declare('queue', durable=True)
        channel.queue_declare('exclusive', exclusive=True)
        self.assertEqual((self.ensure('stream', 'stream'), self.shown('stream')['stream']), ('OK', True))
        for name, expected in (('queue', 'OK OK EXISTS'), ('stream', 'OK EXISTS OK'),
                               ('exclusive', 'OK EXISTS EXISTS')):
            self.assertEqual([self.ensure(kind, name) for kind in ('any', 5, 'stream')], expected.split(), name)

    def test_only_the_creation_needs_the_right_to_manage(self):
        users = [self.cluster.user(right, f'--{right} {self.name}') for right in ('publish', 'consume', 'manage')]
        self.assertEqual([self.ensure(5, user=user) for user in users], ['DENIED', 'DENIED', 'OK'])
        self.assertEqual([self.ensure(6, user=user) for user in users], ['OK'] * 3)
        self.assertEqual(self.ensure('any', user=self.cluster.user('stranger', '--manage other')), 'DENIED')

    def test_the_first_program_starts_after_an_update(self):
        for _ in range(2):
            hello = self.start_page('README.md', 'hello.c')
            self.assertEqual(hello.communicate(timeout=harness.PATIENCE), ('hello\n', ''))
            self.do('mailbox update greetings --ack-timeout 5m')

    def expect_end_with(self, mailbox, program):
        self.do(f'mailbox delete {mailbox}')
        self.assertRegex(program.communicate(timeout=harness.PATIENCE)[1], 'deleted|not found')
        self.assertEqual(program.returncode, 1)

    def test_the_worker_ends_with_its_mailbox(self):
        worker = self.start_page('docs/library.md', 'mailer.c')
        harness.until(lambda: self.shown('mail')['partitions'][0]['subscriptions'][0]['consumers'])
        self.expect_end_with('mail', worker)

    def test_the_jobs_of_the_worker_do_not_block_sigterm(self):
        worker = self.start_page('docs/library.md', 'mailer.c')
        harness.until(lambda: self.shown('mail')['partitions'][0]['subscriptions'][0]['consumers'])

        def threads_that_take_sigterm():
            masks = (re.search(r'SigBlk:\s(\w+)', path.read_text())[1]
                     for path in Path(f'/proc/{worker.pid}/task').glob('*/status'))
            return sum(not int(mask, 16) & (1 << (signal.SIGTERM - 1)) for mask in masks)
        harness.until(lambda: threads_that_take_sigterm() == 1 + 8, 'the main thread and the workers')
        worker.terminate()
        self.assertEqual(worker.wait(harness.PATIENCE), 0)
        self.do('mailbox delete mail')

    def test_the_reader_creates_a_stream_and_ends_with_it(self):
        reader = self.start_page('docs/library.md', 'reader.c')
        harness.until(lambda: self.shown('events')['stream'])
        self.do('publish events first')
        self.assertEqual(next(reader.stdout), 'first\n')
        self.expect_end_with('events', reader)


if __name__ == '__main__':
    harness.main()
