# SPDX-License-Identifier: Apache-2.0
"""A restore only adds: limits, times to live, repeats, damaged lines and recovered clusters."""

import os
import re
import signal

import harness
from backed_up import consume, publish, waiting


class OneNode(harness.Case):
    shared = {}

    def define(self, text):
        for mailbox in self.cluster.json('mailbox list')['mailboxes']:
            self.cluster.cli('mailbox delete', mailbox['name'], check=False)
        self.cluster.cli('definitions apply -', input=f'mailboxes: {text}')

    def back_up_and_delete(self, *mailboxes):
        self.cluster.cli('backup', self.name)
        for name in mailboxes:
            self.cluster.cli('mailbox delete', name)

    def restore(self, options=''):
        return self.cluster.json(f'restore {self.name} {options}')

    def refused(self, pattern, options=''):
        for more in '--dry-run', '':
            result = self.cluster.cli(f'restore {self.name} {options} {more}', check=False)
            self.assertEqual(result.returncode, 1, result.stderr)
            self.assertRegex(result.stderr, pattern)

    def file(self, mailbox):
        return next((self.cluster.folder / self.name).glob(f'*/*-{mailbox}.jsonl'))

    def test_an_older_limit_needs_the_option(self):
        self.define('{q: {limit-ready: true, overflow: drop-oldest, max-messages: 2}}')
        self.back_up_and_delete()
        self.cluster.cli('mailbox update q --max-messages 0')
        live = publish(self.cluster, 'q', 5)
        self.assertEqual(len(self.restore()['left_out']), 1)
        self.assertEqual(self.restore('--accept-loss --dry-run')['price']['removed'], 3)
        self.assertEqual(waiting(self.cluster, 'q'), live)
        self.restore('--accept-loss')
        harness.until(lambda: waiting(self.cluster, 'q') == live[3:])

    def test_a_deleted_default_subscription_comes_back_with_its_messages(self):
        self.define('{q: , bare: {no-default: true}}')
        saved = publish(self.cluster, 'q', 3)
        self.back_up_and_delete()
        self.assertRegex(self.cluster.cli('subscription delete q default').stderr, '3 unsettled messages')
        self.assertEqual(self.restore('--mailbox q --mailbox bare')['changes'], 1)
        self.assertEqual(waiting(self.cluster, 'q'), saved)

    def test_a_deleted_subscription_gets_what_others_still_hold(self):
        self.define('{q: {subscriptions: {audit: }}}')
        saved = publish(self.cluster, 'q', 3)
        self.back_up_and_delete()
        for deleted in 'audit', 'default':
            self.cluster.cli('subscription delete q', deleted)
            if deleted == 'default':
                self.assertRegex(self.cluster.cli('restore', self.name).stderr, 'q/default was deleted.*--again')
            counts = [self.restore('--mailbox q --again' + more)['restored'] for more in (' --dry-run', '', '')]
            self.assertEqual(counts, [3, 3, 0])
            self.assertEqual([waiting(self.cluster, 'q', name) for name in ('default', 'audit')], [saved, saved])

    def test_equal_messages_count_for_each_subscription(self):
        self.define('{q: {subscriptions: {audit: }}}')
        self.cluster.cli('publish q x x x x')
        self.cluster.consume('q', 1)
        self.back_up_and_delete()
        self.cluster.consume('q', 1)
        self.cluster.consume('q', 3, '--subscription', 'audit')
        for _ in range(2):
            self.restore('--mailbox q --again')
            self.assertEqual([len(waiting(self.cluster, 'q', name)) for name in ('default', 'audit')], [3, 4])

    def test_a_dry_run_counts_the_room_of_a_deleted_subscription(self):
        self.define('{q: {max-messages: 12, overflow: drop-oldest, subscriptions: {audit: }}}')
        publish(self.cluster, 'q', 10)
        self.cluster.consume('q', 4)
        self.back_up_and_delete()
        self.cluster.cli('subscription delete q audit')
        for more in '--dry-run', '':
            self.assertIn('left out', self.cluster.cli(f'restore {self.name} --mailbox q {more}', check=False).stderr)

    def test_a_deleted_subscription_of_a_stream_is_named(self):
        self.define('{q: {stream: true, subscriptions: {audit: }}}')
        publish(self.cluster, 'q', 3)
        self.back_up_and_delete()
        self.cluster.cli('subscription delete q audit')
        self.assertRegex(self.cluster.cli('restore', self.name).stderr, 'q/audit was deleted.*--from')

    def test_live_messages_keep_their_room(self):
        for limit in 'max-messages: 8', 'max-bytes: 24B':
            queue = f'q: {{limit-ready: true, overflow: drop-oldest, {limit}}}'
            self.define(f'{{{queue}, z: }}')
            saved, other = publish(self.cluster, 'q', 5), publish(self.cluster, 'z', 1)
            self.back_up_and_delete('q', 'z')
            self.cluster.cli('definitions apply -', input=f'mailboxes: {{{queue}}}')
            live = publish(self.cluster, 'q', 4, first=5)
            self.refused(f'q: left out.*{limit.split(":")[0]}.*--accept-loss')
            self.assertEqual((waiting(self.cluster, 'q'), waiting(self.cluster, 'z')), (live, other))
            consume(self.cluster, 'q', 1)
            self.assertEqual([self.restore()['restored'] for _ in range(2)], [5, 0])
            self.assertEqual(waiting(self.cluster, 'q'), live[1:] + saved)

    def test_a_limit_that_was_raised_for_the_restore_stays(self):
        self.define('{q: {overflow: drop-oldest, max-messages: 8}}')
        saved = publish(self.cluster, 'q', 6)
        self.back_up_and_delete('q')
        self.define('{q: {overflow: drop-oldest, max-messages: 8}}')
        live = publish(self.cluster, 'q', 6, first=6)
        self.refused('would drop 4 messages')
        self.cluster.cli('mailbox update q --max-messages 12')
        self.restore()
        self.assertEqual(waiting(self.cluster, 'q'), live + saved)

    def test_a_history_without_subscriptions_keeps_its_room(self):
        history = '{q: {no-default: true, retain: 10KiB}}'
        self.define(history)
        publish(self.cluster, 'q', 8, padding='.' * 1000)
        self.back_up_and_delete()
        self.assertEqual(self.restore('--mailbox q')['restored'], 0)
        self.cluster.cli('mailbox delete q')
        self.define(history)
        publish(self.cluster, 'q', 8, padding='.' * 1000)
        self.refused('left out.*retain', '--mailbox q')

    def test_dead_letters_push_nothing_out_just_after_the_restore(self):
        self.define('{q: {ttl: 29s, dead-letter: z, dead-letter-on: expired}, '
                    'z: {overflow: drop-oldest, max-messages: 1}}')
        for name in 'zq':
            publish(self.cluster, name, 1)
        self.back_up_and_delete('q')
        self.refused('would expire into z')

    def test_a_mailbox_with_other_fixed_settings_stops_only_itself(self):
        self.define('{q: {partitions: 2}, z: }')
        saved = [publish(self.cluster, name, 3) for name in 'qz']
        self.back_up_and_delete()
        self.define('{q: }')
        self.refused('q: left out.*partitions')
        self.assertEqual([waiting(self.cluster, name) for name in 'qz'], [[], saved[1]])

    def test_messages_from_before_a_byte_limit_keep_their_room(self):
        self.define('{q: {limit-ready: true, overflow: drop-oldest}}')
        publish(self.cluster, 'q', 1, padding='.' * 980)
        self.back_up_and_delete()
        consume(self.cluster, 'q', 1)
        publish(self.cluster, 'q', 2)
        self.cluster.cli('mailbox update q --max-bytes 988')
        self.refused('left out.*max-bytes', '--mailbox q')
        self.cluster.cli('mailbox update q --max-bytes 989')
        self.restore('--mailbox q')
        self.assertEqual(len(waiting(self.cluster, 'q')), 3)

    def test_a_repeat_brings_back_what_was_dropped_or_fails(self):
        self.define('{q: {limit-ready: true, overflow: drop-oldest}}')
        saved = publish(self.cluster, 'q', 5) + publish(self.cluster, 'q', 5, '--header', 'a=b', '--ttl', '1h')
        saved += publish(self.cluster, 'q', 5)
        self.back_up_and_delete('q')
        self.cluster.cli('policy set cap q --max-messages 3 --overflow drop-oldest')
        self.refused('left out')
        self.restore('--accept-loss')
        harness.until(lambda: len(waiting(self.cluster, 'q')) == 3)
        self.refused('left out')
        self.cluster.cli('policy delete cap')
        self.assertEqual([self.restore()['restored'] for _ in range(2)], [12, 0])
        self.assertCountEqual(waiting(self.cluster, 'q'), saved)
        consume(self.cluster, 'q', 1)
        self.cluster.cli('mailbox purge q')
        self.refused('lacks 15 messages.*--again')
        self.assertEqual([self.restore('--again')['restored'] for _ in range(2)], [15, 0])
        self.assertEqual(waiting(self.cluster, 'q'), saved)

    def test_messages_may_expire_only_into_a_mailbox_with_room(self):
        self.define('{q: , dead: {overflow: drop-oldest, max-messages: 3}}')
        saved = publish(self.cluster, 'q', 3)
        publish(self.cluster, 'dead', 1)
        self.back_up_and_delete('q')
        self.cluster.cli('mailbox create q --ttl 10ms')
        self.refused('time to live.*--accept-loss')
        self.cluster.cli('mailbox update q --dead-letter dead --dead-letter-on expired')
        self.refused('expire into dead')
        consume(self.cluster, 'dead', 1)
        self.restore()
        harness.until(lambda: waiting(self.cluster, 'dead') == saved and not waiting(self.cluster, 'q'))
        self.assertEqual(self.restore()['restored'], 0)

    def test_a_mailbox_outlasts_a_suspended_restore(self):
        self.define('{q: , z: }')
        saved = publish(self.cluster, 'q', 3)
        publish(self.cluster, 'z', 135, padding='.' * 1000000)  # too much to keep in memory, so it is read twice
        self.back_up_and_delete('q', 'z')
        self.cluster.cli('policy set brief q --expires 3s')
        self.addCleanup(self.cluster.cli, 'policy delete brief')
        file = self.file('z')
        whole = file.rename(file.with_suffix('.whole'))
        os.mkfifo(file)
        restore = self.cluster.background('restore', self.name)
        with file.open('w') as pipe:  # the check of the file
            file.unlink()
            os.mkfifo(file)
            pipe.write(whole.read_text())
        with file.open('w') as pipe:
            harness.until(lambda: waiting(self.cluster, 'q') == saved)
            restore.send_signal(signal.SIGSTOP)
            harness.until(lambda: self.cluster.cli('mailbox show q', check=False).returncode)
            restore.send_signal(signal.SIGCONT)
            pipe.write(whole.read_text())
        self.assertEqual(restore.wait(harness.PATIENCE), 0)
        self.assertEqual(self.cluster.json('mailbox show z')['partitions'][0]['subscriptions'][0]['ready'], 135)
        self.assertEqual(waiting(self.cluster, 'q'), saved)

    def test_damaged_lines_are_skipped_and_can_follow_later(self):
        self.define('{q: {partitions: 2, route: key}}')
        saved = publish(self.cluster, 'q', 10, '--key', 'k')
        self.back_up_and_delete('q')
        whole = self.file('q').read_text()
        lines = whole.splitlines(keepends=True)
        lines[2] = re.sub(r'(?<="partition":)\d', lambda digit: str(1 - int(digit[0])), lines[2])
        lines[4], lines[6], lines[8] = '{"\0\n', '', lines[8] * 2 + lines[0] + lines[1]
        self.file('q').write_text(''.join(lines))
        self.refused('line 3: damaged.*\n.*--skip-damaged')
        results = [self.restore('--skip-damaged') for _ in range(2)]
        self.assertEqual([(result['restored'], result['damaged']) for result in results], [(5, 3), (0, 3)])
        self.file('q').write_text(whole)
        self.restore()
        self.assertCountEqual(waiting(self.cluster, 'q'), saved)

    def warnings(self, options=''):
        return self.cluster.cli(f'restore {self.name} {options}').stderr

    def test_dead_letters_of_several_mailboxes_and_of_a_chain_add_up(self):
        dies = 'ttl: 29s, dead-letter-on: expired, dead-letter'
        self.define(f'{{a: {{{dies}: z}}, b: {{{dies}: mid}}, mid: {{{dies}: z}}, '
                    'z: {overflow: drop-oldest, max-messages: 4}}')
        saved = [publish(self.cluster, name, 2) for name in 'abz']
        self.back_up_and_delete('a', 'b')
        for _ in range(2):
            self.refused('b: left out.*would expire into z')
        self.assertEqual(waiting(self.cluster, 'a'), saved[0])

    def test_scheduled_messages_push_out_no_live_ones(self):
        queue = '{q: {limit-ready: true, overflow: drop-oldest, max-messages: 3}}'
        self.define(queue)
        publish(self.cluster, 'q', 3, '--delay', '1h')
        self.back_up_and_delete()
        self.define(queue)
        publish(self.cluster, 'q', 1)
        self.refused('would drop 1 message')
        consume(self.cluster, 'q', 1)
        self.assertEqual(self.restore()['restored'], 3)

    def test_a_second_backup_adds_only_what_is_missing(self):
        self.define('{q: }')
        saved = publish(self.cluster, 'q', 4)
        self.cluster.cli('backup monday')
        saved += publish(self.cluster, 'q', 2)
        self.back_up_and_delete('q')
        self.cluster.cli('restore monday')
        self.assertEqual([self.restore()['restored'] for _ in range(2)], [2, 0])
        self.assertEqual(waiting(self.cluster, 'q'), saved)
        consume(self.cluster, 'q', 1)
        self.refused('lacks 1 message.*--again')

    def test_equal_live_messages_do_not_stand_for_saved_ones(self):
        self.define('{q: }')
        publish(self.cluster, 'q', 2)
        self.back_up_and_delete()
        self.define('{q: , a: {ttl: 1ms, dead-letter-on: expired, dead-letter: q}}')
        for name in 'qa':
            publish(self.cluster, name, 2)
        harness.until(lambda: len(waiting(self.cluster, 'q')) == 4)
        self.assertEqual(self.restore()['restored'], 2)

    def test_a_mailbox_gets_back_only_the_messages_that_it_no_longer_holds(self):
        self.define('{q: }')
        saved = publish(self.cluster, 'q', 4)
        self.back_up_and_delete()
        consume(self.cluster, 'q', 1)
        self.assertEqual([self.restore('--mailbox q' + more)['restored'] for more in (' --dry-run', '', '')], [1, 1, 0])
        self.assertCountEqual(waiting(self.cluster, 'q'), saved)
        consume(self.cluster, 'q', 2)
        self.refused('lacks 2 messages.*--again', '--mailbox q')

    def test_only_the_subscription_that_lacks_messages_gets_them_back(self):
        self.define('{q: {subscriptions: {default: , audit: }}}')
        publish(self.cluster, 'q', 3)
        self.back_up_and_delete()
        self.cluster.cli('consume q --subscription audit --count 3')
        self.restore('--mailbox q')
        for name in ('default', 'audit'):
            lines = self.cluster.cli(f'consume q --subscription {name} --wait 300ms').stdout.splitlines()
            self.assertEqual(len(lines), 3, name)

    def test_equal_later_messages_do_not_stand_for_purged_ones(self):
        self.define('{q: }')
        publish(self.cluster, 'q', 2)
        self.back_up_and_delete()
        self.cluster.cli('mailbox purge q')
        publish(self.cluster, 'q', 2)
        self.assertEqual(self.restore('--mailbox q')['restored'], 2)

    def test_a_full_restore_advises_how_to_add_to_a_mailbox(self):
        self.define('{q: {expires: 1h}}')
        saved = publish(self.cluster, 'q', 4)
        self.back_up_and_delete()
        consume(self.cluster, 'q', 1)
        self.assertIn('--mailbox NAME --again', self.cluster.cli('restore', self.name).stdout)
        self.assertIn('a repeat after that stores', self.warnings('--mailbox q --again'))
        self.assertCountEqual(waiting(self.cluster, 'q'), saved)

    def test_a_chosen_mailbox_needs_the_policy_with_its_target(self):
        self.define('{q: {ttl: 29s}, z: }')
        self.cluster.cli('policy set retry ^q --dead-letter z --dead-letter-on expired')
        publish(self.cluster, 'q', 2)
        self.back_up_and_delete('q')
        self.cluster.cli('policy delete retry --yes')
        self.refused('q: left out.*policy retry', '--mailbox q')
        self.assertIn("mailbox q: policy '' to 'retry'", self.warnings())
        self.cluster.cli('policy delete retry --yes')
        self.assertEqual(len(waiting(self.cluster, 'q')), 2)

    def test_changes_to_what_exists_are_named(self):
        self.define('{q: {max-messages: 5, subscriptions: {default: {paused: true}}}}')
        self.back_up_and_delete()
        self.define('{q: }')
        self.assertRegex(self.warnings(), 'update mailbox q: max-messages.*\n.*pause subscription q/default')

    def test_a_virtual_host_and_its_limits(self):
        self.define('{q: }')
        self.addCleanup(self.cluster.cli, 'vhost delete v --yes')
        for line in ('vhost create v --max-queues 2 --max-messages 9', '--vhost v mailbox create a',
                     '--vhost v mailbox create b@c', '--vhost v publish b@c job', 'publish q job',
                     '--vhost v exchange bind amq.fanout a', f'backup {self.name}'):
            self.cluster.cli(line)
        self.define('{vh.v.new: }')
        self.assertEqual(self.restore('--vhost v --mailbox b@c --dry-run')['restored'], 1)
        self.refused('vh.v.a: left out.*max-queues', '--vhost v')
        self.cluster.cli('vhost update v --max-queues 9 --max-messages none')
        result = self.restore('--vhost v')
        self.assertEqual((result['restored_before'], result['left_out']),
                         (1, [f'update vhost v: max-{n}; the host is in use' for n in ('queues 2', 'messages 9')]))
        self.assertEqual([m['vhost'] for m in self.cluster.json('mailbox list')['mailboxes']], ['v'] * 3)
        self.refused('nothing of virtual host', '--vhost typo')

    def test_edited_files_and_a_message_with_its_own_ttl_name_their_options(self):
        self.define('{q: }')
        saved = publish(self.cluster, 'q', 2)
        self.back_up_and_delete('q')
        first = self.file('q').read_text().splitlines()[0]
        self.file('q').write_text(first + '\n{"body":"brief","ttl_ms":1,"partition":0,"n":2,"last":true}\n')
        self.file('q').with_name('definitions.yaml').write_text('{"mailboxes": {"q": {}}}')
        self.refused('definitions.yaml is damaged.*--skip-damaged')
        self.refused("1 message.*the publisher's.*--accept-loss", '--skip-damaged')
        self.restore('--skip-damaged --mailbox q --accept-loss')
        harness.until(lambda: waiting(self.cluster, 'q') == saved[:1])

    def test_an_import_can_leave_out_known_ids(self):
        self.define('{q: {dedup-window: 1h}}')
        results = [self.cluster.json(f'mailbox import q {option}', input='{"body": "", "id": "a"}')
                   for option in ('--skip-known-ids', '--skip-known-ids', '')]
        self.assertEqual([(r['imported'], r['duplicates']) for r in results], [(1, 0), (0, 1), (1, 0)])


class Recovered(harness.Case):
    def test_only_lost_partitions_are_restored(self):
        cluster = self.start(3)
        cluster.cli('mailbox create spread --partitions 6 --replicas 1 --route key')
        cluster.cli('mailbox import spread', input=''.join(f'{{"key":"{i}","body":"{i}"}}\n' for i in range(60)))
        cluster.cli('mailbox create done --replicas 1')
        publish(cluster, 'done', 3)
        cluster.cli('backup saved')
        consume(cluster, 'done', 3)
        survivor = cluster.leader('done')
        cluster.kill()
        harness.run([harness.MAILROOMD, '--config', survivor.config_file, '--recover-cluster', '--accept-loss'])
        survivor.start()
        lost = 60 - len(waiting(cluster, 'spread'))
        self.assertTrue(0 < lost < 60)
        self.assertEqual([cluster.json('restore saved')['restored'] for _ in range(2)], [lost, 0])
        self.assertCountEqual(waiting(cluster, 'spread'), map(str, range(60)))


class Permissions(harness.Case):
    def test_a_restored_host_names_the_users_that_it_had(self):
        cluster = self.start(1, tls=True)
        for name, host in ('app', 'shop'), ('other', 'bank'):
            cluster.user(name, '--observe')
            cluster.cli(f'user permit {name} .* .* .* --vhost {host}')
        cluster.cli('--vhost shop mailbox create orders')
        cluster.cli('backup saved')
        cluster.cli('vhost delete shop --yes')
        self.assertEqual(re.findall(r'permissions of user (\w+)', cluster.cli('--vhost shop restore saved').stderr),
                         ['app'])


if __name__ == '__main__':
    harness.main()
