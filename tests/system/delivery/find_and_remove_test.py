# SPDX-License-Identifier: Apache-2.0
"""mailbox peek and mailbox purge find and remove the messages with one id or key, and no others."""

import json
import time
from unittest.mock import ANY

import pika
import proton

import harness
import asides
from harness import bodies, until


def counts(scheduled=0, stored=0, running=0, **more):
    found = dict(scheduled=scheduled, stored=stored, running=running, **more)
    return found if any(found.values()) else {**found, 'notes': [ANY]}  # the note says what counts as an id or key


class Steps(asides.Steps):
    def find(self, options, **more):
        return [json.loads(line) for line in self.do(f'--json mailbox peek @ {options}', **more).stdout.splitlines()]

    def purge(self, options, **more):
        return json.loads(self.do(f'--json mailbox purge @ {options}', **more).stdout)

    def exported(self):
        lines = map(json.loads, self.do('mailbox export @').stdout.splitlines())
        return sorted(line['body'] for line in lines if 'body' in line)

    def hold(self):
        """Takes the first message over AMQP. Returns the channel and the delivery tag."""
        channel = self.enterContext(self.cluster.nodes[0].pika()).channel()
        channel.basic_qos(prefetch_count=1)
        method, _, _ = next(channel.consume(self.name, inactivity_timeout=harness.PATIENCE))
        return channel, method.delivery_tag


class OneNode(Steps):
    shared = dict(count=1)

    def test_a_match_has_the_state_of_each_subscription(self):
        self.do('mailbox create @ --retain 1h', 'subscription create @ audit', 'subscription create @ done',
                'publish @ order --id 4711 --key ada', 'publish @ other --id 47110 --key adam',
                'publish @ reminder --key ada --delay 1h', 'consume @ --subscription done --count 2')
        self.do('consume @ --count 1 --exec false', check=False)
        self.do('mailbox purge @ --key adam')
        self.hold()
        [match] = self.find('--id 4711')
        states = match['subscriptions']
        self.assertEqual({name: state['state'] for name, state in states.items()},
                         {'default': 'leased', 'audit': 'ready', 'done': 'settled'})
        self.assertEqual((states['default']['attempts'], states['audit']['holder']), (1, None))
        self.assertIn('127.0.0.1', states['default']['holder'])
        described = self.do('mailbox peek @ --id 4711').stdout
        self.assertIn('default: leased, 1 failed attempt, held by', described)
        self.assertIn('done: settled (acked, given up, expired or dropped)\n', described)
        self.assertEqual(bodies(self.find('--key ada')), ['reminder', 'order'])
        self.assertEqual(self.do('mailbox peek @ --key ada --scheduled --format raw').stdout, 'reminder\n')

    def test_a_dead_letter_is_shown_with_its_id_and_death(self):
        self.do('mailbox create @', 'publish @ order --id 4711 --key ada')
        self.do('consume @ --count 1 --exec "exit 65"', check=False)
        harness.until(lambda: any(match['deaths'] for match in self.find('--key ada')), 'the dead letter')
        self.assertEqual(self.find('--key ada')[-1]['id'], '4711')
        self.assertRegex(self.do('mailbox peek @ --key ada').stdout, r'id 4711, key ada\n  died in \S+: rejected\n')

    def test_a_match_has_the_message_id_by_which_it_was_found(self):
        self.do('mailbox create @', 'publish @ order --header message-id=4711')
        self.assertEqual([match['id'] for match in self.find('--id 4711')], ['4711'])

    def test_only_whole_values_match(self):
        self.do('mailbox create @', 'publish @ order --id 4711 --key ada')
        for options in '--id 471', '--id 47111', '--key ad', '--key 4711', '--id ada':
            self.assertEqual((self.find(options), self.purge(options)), ([], counts()))
        result = self.do('mailbox peek @ --id order')
        self.assertRegex(result.stderr, '(?s)--retain.*x-deduplication-header.*message_id')
        self.assertIn('group-id', self.do('mailbox peek @ --key order').stderr)
        self.assertEqual(self.do('mailbox peek @ --id 4711').stderr, '')
        for options in '', '--scheduled':
            self.assertIn('message_id', self.do(f'mailbox purge @ --id order {options}').stderr)
        self.assertEqual(self.do('mailbox purge @ --id 4711').stderr, '')

    def test_the_message_id_of_amqp_counts_where_a_message_has_no_id(self):
        self.do('mailbox create @', 'mailbox purge @ --id none --scheduled')  # builds the index of scheduled ids
        later = {'x-opt-delivery-time': int(time.time() + 3600) * 1000}
        channel = self.enterContext(self.cluster.nodes[0].pika()).channel()
        channel.confirm_delivery()
        for body, headers in ('now', {}), ('now', {}), ('later', later), ('own', {'x-deduplication-header': 'own'}):
            channel.basic_publish('', self.name, body, pika.BasicProperties(message_id='17', headers=headers))
        connection = self.cluster.nodes[0].proton()
        self.addCleanup(connection.close)
        annotations = {proton.symbol(key): value for key, value in later.items()}
        connection.create_sender(self.name).send(proton.Message(body='1.0', id=17, annotations=annotations))
        self.assertCountEqual(bodies(self.find('--id 17')), ['now', 'now', 'later', '1.0'])
        self.assertEqual(self.purge('--id 17 --scheduled'), counts(scheduled=2))
        self.reject(self.name)
        self.expect(self.aside, ['now'])
        until(lambda: len(self.find('--id 17')) == 2, 'the end of the move')
        self.assertEqual(self.purge('--id 17'), counts(stored=1, aside=1))
        self.assertEqual(self.exported(), ['own'])
        self.reject(self.name)
        self.expect(self.aside, ['own'])
        self.assertEqual(self.find('--id 17'), [])

    def test_a_long_result_is_cut_with_a_warning(self):
        self.do('mailbox create @ --partitions 3', 'publish @ job --key ada --count 150')
        self.assertEqual(len(self.find('--key ada')), 100)
        self.assertIn('more than 149', self.do('mailbox peek @ --key ada --count 149').stderr)
        self.assertEqual(self.do('mailbox peek @ --key ada --count 150').stderr, '')

    def test_many_pages(self):
        self.do('mailbox create @')
        for options in '--key ada', '--key bob', '--key ada --delay 1h', '--key bob --delay 1h':
            self.do(f'publish @ {"x" * 1000} --count 3000 {options}')
        self.assertEqual(len(self.find('--key ada --count 10000')), 6000)
        self.assertEqual(self.purge('--key ada'), counts(3000, 3000))
        self.assertEqual((self.find('--key ada'), self.purge('--key bob --dry-run')), ([], counts(3000, 3000)))

    def test_jobs_that_become_due_meanwhile_are_found_once(self):
        self.do('mailbox create @')
        for n in range(20):
            self.do(f'publish @ {"x" * 2000} --key ada --id {n} --count 100 --delay {1000 + 30 * n}ms')

        def all_are_due():
            found = self.find('--key ada --count 10000')
            self.assertEqual((len(found), len({match['id'] for match in found})), (2000, 2000))
            return all(match['state'] != 'scheduled' for match in found)
        until(all_are_due, 'the last job')

    def test_text_of_users_stays_text(self):
        self.do('mailbox create @', 'publish @ "a\x1b[2Jb\nc" --key "k\x1b" --id "i\x07"')
        self.assertNotRegex(self.do('mailbox peek @ --key "k\x1b"').stdout, '[\x1b\x07]|\nc')

    def test_a_wrong_filter_removes_nothing(self):
        self.do('mailbox create @', 'publish @ job', 'publish @ later --delay 1h')
        for options in ('--id ""', '--key ""', '--id=', '--id a --key b', '--id a --id b',
                        '--key a --key b', '--id "" --key b', '--dry-run', '--scheduled',
                        f'--id {"x" * 256}', f'--key {"x" * 1025}'):
            result = self.do(f'mailbox purge @ {options}', check=False)
            self.assertNotEqual(result.returncode, 0, options)
            self.assertRegex(result.stderr, r'\b(id|key)\b')
        self.assertEqual(self.do('mailbox peek @ --id a --subscription default', check=False).returncode, 2)
        self.assertEqual(self.exported(), ['job', 'later'])

    def test_a_stream_is_searched_but_not_purged(self):
        self.do('mailbox create @ --stream', 'publish @ event --key ada --id 1')
        for options in '--key ada', '--id 1 --scheduled', '--id 1 --dry-run':
            self.assertIn('stream', self.do(f'mailbox purge @ {options}', check=False).stderr.split(':', 1)[1])
        self.assertEqual(bodies(self.find('--key ada')), ['event'])

    def test_scheduled_leaves_the_stored_messages(self):
        self.do('mailbox create @', 'publish @ now --key ada --id 1', 'publish @ later --key ada --id 2 --delay 1h')
        self.assertEqual(self.purge('--id 1 --scheduled'), counts())
        self.assertEqual(self.purge('--id 2 --scheduled --dry-run'), counts(1))
        self.assertEqual(self.purge('--key ada --scheduled'), counts(1))
        self.assertEqual(self.exported(), ['now'])

    def test_a_cancelled_job_can_be_scheduled_again(self):
        for n, settings in enumerate(('', '--dedup-window 1h', '--partitions 4')):
            self.name += str(n)
            self.do(f'mailbox create @ {settings}', 'publish @ other --id other --delay 1h')
            for options in '--scheduled', '', '--scheduled':
                self.do('publish @ remind --id job --delay 1h')
                self.assertEqual(self.purge(f'--id job {options}'), counts(1))
            self.do('publish @ remind --id job --delay 1h', 'publish @ remind --id job --delay 1h')
            self.assertEqual(self.exported(), ['other', 'remind'])

    def test_a_retry_stays_a_duplicate_after_a_removal_by_key(self):
        self.do('mailbox create @', 'publish @ job --id 1 --key ada', 'mailbox purge @ --key ada',
                'publish @ job --id 1 --key ada')
        self.assertEqual(self.exported(), [])

    def test_a_running_job_that_fails_is_gone(self):
        for n, requeue in enumerate((False, True)):
            self.name += str(n)
            self.do('mailbox create @', 'publish @ removed --id 1', 'publish @ kept --id 2')
            channel, tag = self.hold()
            self.assertEqual(self.purge('--id 1'), counts(0, 1, 1))
            channel.basic_reject(tag, requeue=requeue)
            method, _, body = next(channel.consume(self.name, inactivity_timeout=harness.PATIENCE))
            self.assertEqual(body, b'kept')
            channel.basic_reject(method.delivery_tag, requeue=False)
            self.expect(self.aside, ['kept'])

    def test_the_aside_is_searched_and_cleared(self):
        self.do('mailbox create @', 'publish @ failed --id 1 --key ada', 'publish @ other --id 2 --key bob')
        self.reject(self.name, 2)
        self.expect(self.aside, ['failed', 'other'])
        for options in '--id 1', '--key ada':
            self.assertEqual([(m['mailbox'], m['body']) for m in self.find(options)], [(self.aside, 'failed')])
        self.assertEqual(self.purge('--id 1 --scheduled'), counts())
        self.assertEqual(self.purge('--id 1 --dry-run'), counts(aside=1))
        self.assertEqual(self.purge('--id 1'), counts(aside=1))
        self.assertEqual(self.bodies(self.aside), ['other'])

    def test_a_redriven_job_is_still_found_by_its_id(self):
        self.do('mailbox create @', 'publish @ failed --id 1', 'publish @ other --id 2')
        self.reject(self.name, 2)
        self.expect(self.aside, ['failed', 'other'])
        self.do(f'mailbox redrive {self.aside}')
        [match] = self.find('--id 1')
        self.assertEqual((match['mailbox'], match['headers']), (self.name, {'mailroom-dead-id': '1'}))
        self.assertEqual(self.purge('--id 1'), counts(stored=1))
        self.assertEqual(self.bodies(self.name), ['other'])

    def test_an_ordinary_mailbox_with_the_name_of_the_aside_is_left_alone(self):
        self.do('mailbox create @.aside', 'mailbox create @', 'publish @.aside foreign --id 1')
        self.assertEqual((self.find('--id 1'), self.purge('--id 1')), ([], counts()))
        self.assertEqual(self.bodies(self.aside), ['foreign'])

    def check_dead_letters(self, setting):
        dead = f'{self.name}-dead'
        for name in self.name, f'{self.name}-other':
            self.do(f'mailbox create {name} {setting}', f'publish {name} {name} --id 1')
            self.reject(name)
        until(lambda: len(self.bodies(dead)) == 2, 'the dead letters')
        self.assertEqual([(m['mailbox'], m['body']) for m in self.find('--id 1')], [(dead, self.name)])
        result = self.purge('--id 1')
        self.assertIn(dead, result.pop('notes')[0])
        self.assertEqual(result, counts(dead_letters=1))
        self.assertEqual(self.cluster.json(f'mailbox purge {dead} --id 1'), counts(0, 2))

    def test_letters_in_a_dead_letter_queue(self):
        self.do('mailbox create @-dead')
        self.check_dead_letters('--dead-letter @-dead')

    def test_letters_behind_a_dead_letter_exchange(self):
        self.do('mailbox create @-dead', 'exchange create @-x --type fanout', 'exchange bind @-x @-dead')
        self.check_dead_letters('--dead-letter-exchange @-x')

    def test_letters_behind_the_default_exchange(self):
        self.do('mailbox create @-dead')
        self.check_dead_letters('--dead-letter-exchange amq.default --dead-letter-key @-dead')

    def test_queues_of_amqp_in_a_virtual_host(self):
        self.do('vhost create shop')
        with self.cluster.nodes[0].pika(virtual_host='shop') as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare('new orders', durable=True)
            for n in '12':
                channel.basic_publish('', 'new orders', n, pika.BasicProperties(headers={'x-deduplication-header': n}))
        self.do('--vhost shop mailbox set-aside "new orders" --offset 0')
        until(lambda: 'aside' in self.do('--vhost shop mailbox peek "new orders" --id 1').stdout, 'the letter')
        self.assertEqual(self.cluster.json('--vhost shop mailbox purge "new orders" --id 1'), counts(aside=1))
        self.assertEqual(self.cluster.json('--vhost shop mailbox purge "new orders" --id 2'), counts(0, 1))

    def test_a_backup_lacks_removed_messages(self):
        self.do('mailbox create @', 'publish @ a b --key ada', 'publish @ c --key bob',
                'publish @ d --id d --delay 1h', 'publish @ e --id e --delay 1h',
                'mailbox purge @ --key ada', 'mailbox purge @ --id d --scheduled')
        self.assertEqual(self.exported(), ['c', 'e'])
        self.do('backup @.backup')
        folder, self.cluster = self.cluster.folder / f'{self.name}.backup', self.start()
        self.cluster.cli('restore', folder, '--mailbox', self.name)
        self.assertEqual(self.exported(), ['c', 'e'])
        self.assertEqual(self.purge('--id e --scheduled'), counts(1))


class Rights(Steps):
    shared = dict(count=1, tls=True)

    def test_rights_are_those_of_peek_purge_and_subscription_create(self):
        self.do('mailbox create @ --retain 1h', 'publish @ secret --id 1')
        lines = {'mailbox peek @ --id 1': 'consume', 'mailbox purge @ --id 2': 'manage',
                 'mailbox purge @ --id 1 --dry-run': 'manage', 'mailbox purge @ --id 1 --scheduled': 'manage',
                 'subscription rewind @ default --from first': 'manage'}
        users = {may: self.cluster.user(may, f'--{may} {self.name}') for may in ('publish', 'consume', 'manage')}
        users['stranger'] = self.cluster.user('stranger', '--publish x --consume x --manage x')
        for line, right in lines.items():
            allowed = {name for name, user in users.items() if not self.do(line, user=user, check=False).returncode}
            self.assertEqual(allowed, {right}, line)

    def test_a_dead_letter_queue_that_the_user_may_not_read_is_named(self):
        self.do('mailbox create hidden', 'mailbox create @ --dead-letter hidden', 'publish @ secret --id 1')
        self.reject(self.name)
        self.expect('hidden', ['secret'])
        for n, rights in enumerate(('', '--publish hidden')):
            user = self.cluster.user(f'worker{n}', f'--consume {self.name} --manage {self.name} {rights}')
            for line in 'mailbox peek @ --id 1', 'mailbox purge @ --id 1':
                result = self.do(line, user=user)
                self.assertNotIn('secret', result.stdout)
                self.assertIn("could not search the dead-letter queue 'hidden'", result.stderr)

    def test_the_right_to_purge_covers_the_aside(self):
        self.do('mailbox create @', 'publish @ failed --id 1')
        user = self.cluster.user('manager', f'--manage {self.name}')
        self.assertEqual(self.purge('--id 2', user=user), counts())
        self.reject(self.name)
        self.expect(self.aside, ['failed'])
        self.assertEqual(self.purge('--id 1', user=user), counts(aside=1))

    def test_tenants_stay_apart(self):
        for host in 'a', 'b':
            self.do(f'vhost create {host}', f'--vhost {host} mailbox create q --retain 1h',
                    f'--vhost {host} publish q secret --id 1')
        user = self.cluster.user('tenant', '--vhost a')
        self.do("user permit tenant '.*' '.*' '.*' --vhost a")
        until(lambda: self.do('--vhost a mailbox peek q --id 1', user=user).stdout, 'the permission')
        for line in ('mailbox peek vh.@.q --id 1', 'mailbox purge vh.@.q --id 1 --scheduled',
                     'subscription rewind vh.@.q default --from first', 'mailbox purge vh.@.q --id 1'):
            self.cluster.cli(line.replace('@', 'a'), user=user)
            self.assertEqual(self.cluster.cli(line.replace('@', 'b'), user=user, check=False).returncode, 1)
        self.assertEqual((self.bodies('vh.a.q'), self.bodies('vh.b.q')), ([], ['secret']))


class Faults(Steps):
    def test_removals_outlast_a_failover_and_a_restart(self):
        self.cluster = self.start(3)
        self.do('mailbox create @ --retain 1h', 'publish @ retained --key ada', 'consume @ --count 1',
                'publish @ waiting --key ada', 'publish @ kept --key bob', 'publish @ later --key ada --delay 1h',
                'publish @ job --id job --delay 1h', 'publish @ second --id second --delay 1h')
        self.assertEqual((self.purge('--key ada'), self.purge('--id job --scheduled')), (counts(1, 2), counts(1)))
        self.cluster.leader(self.name).kill()
        self.assertEqual(self.purge('--id job --scheduled')['scheduled'], 0)
        self.assertEqual(self.exported(), ['kept', 'second'])
        self.cluster.restart()
        self.assertEqual(self.exported(), ['kept', 'second'])
        self.do('mailbox purge @ --id second --scheduled', 'subscription create @ fresh --from first',
                'publish @ job --id job')
        self.assertEqual(bodies(self.cluster.consume(self.name, 2, '--subscription=fresh')), ['kept', 'job'])
        self.assertEqual(self.exported(), ['job', 'kept'])


if __name__ == '__main__':
    harness.main()
