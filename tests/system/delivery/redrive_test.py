#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A redrive trusts only the origins that a broker has recorded."""

import concurrent.futures
import json
import signal

import harness
import earlier

FORGED = '--header mailroom-dead-mailbox=victim'


class Redrive(harness.Case):
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.dead, self.work = f'{self.name}.dead', f'{self.name}.work'
        self.cluster.cli('mailbox delete victim', check=False)
        for line in 'victim', self.dead, f'{self.work} --dead-letter {self.dead}':
            self.cluster.cli('mailbox create ' + line)

    def counts(self, name):
        return self.cluster.json('mailbox show', name)['partitions'][0]['subscriptions'][0]

    def ready(self):
        return [self.counts(name)['ready'] for name in (self.dead, self.work, 'victim')]

    def die(self, options=''):
        before = self.counts(self.dead)['published']
        self.cluster.cli(f'publish {self.work} genuine {options}')
        self.cluster.cli(f'consume {self.work} --count 1 --exec "exit 65"')
        harness.until(lambda: self.counts(self.dead)['published'] > before, 'the dead letter')

    def redrive(self, options=''):
        result = self.cluster.cli(f'--json mailbox redrive {self.dead} {options}', check=False)
        return result.returncode, json.loads(result.stdout)

    def post(self, action, source=None, **fields):
        status, text = self.cluster['n1'].http(f'/api/v1/mailboxes/{source or self.dead}/{action}', method='POST',
                                               data=json.dumps(fields).encode(),
                                               headers={'Content-Type': 'application/json'})
        return status, json.loads(text)

    def bodies(self, name):
        return self.cluster.cli('mailbox peek --count 1000', name).stdout.split()

    def test_a_worker_sees_the_id_of_a_redriven_job(self):
        def id_for_worker(mailbox, exit_code):
            return self.cluster.cli('consume --count 1 --exec', f'echo "[$MAILROOM_ID]"; exit {exit_code}',
                                    mailbox).stdout
        self.die('--id order-17')
        self.assertEqual(id_for_worker(self.dead, 1), '[]\n')  # with the id, a copy of the letter would be a repeat
        for exit_code in 65, 0:
            harness.until(lambda: self.counts(self.dead)['ready'], 'the dead letter')
            self.assertEqual(self.redrive(), (0, {'moved': 1}))
            self.assertEqual(id_for_worker(self.work, exit_code), '[order-17]\n')
        for header, more, seen in ('x' * 256, '', '[]\n'), ('earlier', '--id own', '[own]\n'):
            self.cluster.cli(f'publish {self.work} job --header mailroom-dead-id={header} {more}')
            self.assertEqual(id_for_worker(self.work, 0), seen)

    def test_a_target_that_keeps_nothing_gets_nothing(self):
        self.die()
        self.cluster.cli(f'subscription delete {self.work} default')
        code, result = self.redrive()
        self.assertEqual((code, result['moved'], self.bodies(self.dead)), (1, 0, ['genuine']))
        self.assertIn('keeps no message', result['error']['text'])
        self.assertEqual(self.post('redrive')[0], 409)
        self.cluster.cli(f'mailbox update {self.work} --retain 1h')
        self.assertEqual(self.redrive(f'--to {self.work}'), (0, {'moved': 1}))

    def test_a_time_to_live_of_zero_needs_consent(self):
        with self.cluster['n1'].pika() as connection:
            connection.channel().queue_declare('fleeting', durable=True, arguments={'x-message-ttl': 0})
        self.die()
        self.assertEqual((self.redrive('--to fleeting')[0], self.bodies(self.dead)), (1, ['genuine']))
        self.assertEqual(self.redrive('--to fleeting --allow-drops'), (0, {'moved': 1}))

    def test_drops_can_be_allowed(self):
        self.cluster.cli('mailbox update victim --max-messages 1 --overflow drop-oldest')
        self.cluster.cli('publish victim live')
        for body in 'first', 'second':
            self.cluster.cli('publish', self.dead, body)
        self.assertIn('allow drops', self.redrive('--to victim')[1]['error']['text'])
        self.assertEqual(self.redrive('--to victim --allow-drops --count 1'), (0, {'moved': 1}))
        self.assertEqual(self.bodies('victim'), ['first'])
        self.assertEqual(self.post('redrive', to='victim', allow_drops=True), (200, {'moved': 1}))
        self.assertEqual((self.bodies('victim'), self.bodies(self.dead)), (['second'], []))

    def test_no_message_is_pushed_out_of_a_target(self):
        limits = ('max-messages: 300', 'max-messages: 20, partitions: 3', 'max-bytes: 2KiB',
                  'max-messages: 5, limit-ready: true', 'max-bytes: 1KiB, limit-ready: true')
        for number, limit in enumerate(limits):
            with self.subTest(limit):
                target = f'capped{number}'
                self.cluster.cli('definitions apply -',
                                 input=f'mailboxes: {{{target}: {{overflow: drop-oldest, {limit}}}}}')
                self.cluster.cli(f'publish {target} live')
                self.cluster.cli('mailbox purge', self.dead)
                self.cluster.cli(f'publish {self.dead} dead --count 400')
                code, result = self.redrive(f'--to {target}')
                self.assertCountEqual(self.bodies(target) + self.bodies(self.dead), ['live'] + 400 * ['dead'])
                self.assertEqual((code, result['error']['code']), (1, 'FULL'))
                self.assertGreater(result['moved'], 0)
        self.assertEqual(len(self.bodies('capped0')), 300)

    def test_scheduled_messages_keep_their_room(self):
        limits = ('max-bytes: 20KiB', 'max-bytes: 20KiB, durability: none', 'max-bytes: 20KiB, limit-ready: true',
                  'max-messages: 20, limit-ready: true')
        for number, limit in enumerate(limits):
            with self.subTest(limit):
                target = f'scheduled{number}'
                self.cluster.cli('mailbox purge', self.dead)
                self.cluster.cli(f'publish {self.dead} --count 100', 1000 * 'x')
                self.cluster.cli('definitions apply -',
                                 input=f'mailboxes: {{{target}: {{overflow: drop-oldest, {limit}}}}}')
                self.cluster.cli(f'publish {target} --count 10 --delay 1h', 1000 * 'x')
                self.assertIn(self.redrive(f'--to {target}')[1]['moved'], range(1, 11))
                self.assertEqual(self.counts(target)['dropped'], 0)

    def test_a_limit_on_bodies_is_used_up(self):
        with self.cluster['n1'].pika() as connection:
            connection.channel().queue_declare('bodies', durable=True, arguments={'x-max-length-bytes': 3000})
        self.cluster.cli('publish bodies 0123456789 --count 100 --header', 'note=' + 100 * 'x')
        self.cluster.cli(f'publish {self.dead} 0123456789 --count 201 --header', 'note=' + 100 * 'x')
        code, result = self.redrive('--to bodies')
        self.assertEqual((code, result['moved'], self.counts('bodies')['dropped']), (1, 200, 0))

    def test_delayed_messages_keep_their_capacity_and_held_ones_need_none(self):
        with self.cluster['n1'].pika() as connection:
            channel = connection.channel()
            channel.queue_declare('held', durable=True, arguments={'x-max-length': 20})
            self.do('mailbox update held --retry-backoff 1h..1h', 'publish held x --count 10',
                    'publish @.dead x --count 20')
            tags = [channel.basic_get('held')[0].delivery_tag for _ in range(10)]
            channel.basic_nack(tags[4], multiple=True)
            harness.until(lambda: self.counts('held')['delayed'] == 5, 'the delays')
            self.assertEqual(self.redrive('--to held')[1]['moved'], 15)

    def test_scheduled_messages_get_room_to_grow(self):
        self.do('mailbox create @ --no-default --retain 40KiB', 'publish @ x --count 200 --delay 5s',
                f'publish @.dead {100 * "x"} --count 400')
        moved = self.redrive(f'--to {self.name}')[1]['moved']
        self.assertIn(moved, range(1, 400))
        harness.until(lambda: not self.cluster.json('mailbox show', self.name)['partitions'][0]['scheduled'])
        self.do('subscription create @ all --from first')
        self.assertEqual(harness.until(lambda: self.counts(self.name)['ready']), 200 + moved)

    def test_the_room_of_all_partitions_is_used(self):
        self.cluster.cli('mailbox create divided --partitions 4 --max-messages 200 --overflow drop-oldest')
        self.cluster.cli(f'publish {self.dead} dead --count 120')
        self.assertEqual(self.redrive('--to divided'), (0, {'moved': 120}))
        self.do('mailbox update divided --max-messages 8000', 'publish @.dead dead --count 7000')
        self.assertEqual(self.redrive('--to divided'), (0, {'moved': 7000}))

    def test_a_stream_gets_only_what_it_retains(self):
        self.cluster.cli('mailbox create history --stream --retain 64KiB')
        self.cluster.cli(f'publish {self.dead} --count 200', 1000 * 'x')
        code, result = self.redrive('--to history')
        self.assertEqual(code, 1)
        self.assertIn(result['moved'], range(50, 66))
        self.assertEqual(self.cluster.json('mailbox show history')['partitions'][0]['retained'], result['moved'])

    def frozen_redrive(self, settings):
        """Stops a redrive of 20 messages while it holds the rest of them, and waits for room in its target's host."""
        target = f'vh.{self.name}.q'
        for line in (f'mailbox update {self.dead} {settings}', f'publish {self.dead} ' + ' '.join(map(str, range(20))),
                     f'vhost create {self.name} --max-messages 2',
                     f'mailbox create {target} --partitions 2 --max-messages 999 --overflow drop-oldest'):
            self.cluster.cli(line)
        process = self.cluster.background(f'--json mailbox redrive {self.dead} --to {target}')
        harness.until(lambda: self.counts(self.dead)['leased'] > 5, 'messages in the hands of the redrive')
        harness.freeze(process)
        return process

    def assert_all_return(self):
        counts = harness.until(lambda: (c := self.counts(self.dead))['leased'] + c['dying'] == 0 and c, 'the return')
        self.assertEqual((counts['ready'] + counts['acked'], counts['dropped']), (20, 0))

    def test_a_killed_redrive_uses_up_no_attempt(self):
        self.frozen_redrive('--max-deliveries 1').kill()
        self.assert_all_return()

    def test_a_stopped_redrive_uses_up_no_attempt(self):
        self.frozen_redrive('--max-deliveries 1 --ack-timeout 3s')
        self.assert_all_return()

    def test_messages_whose_lease_ends_before_their_turn_are_moved_too(self):
        process = self.frozen_redrive('--ack-timeout 3s')
        self.assert_all_return()
        self.cluster.cli(f'vhost update {self.name} --max-messages none')
        process.send_signal(signal.SIGCONT)
        self.assertEqual(json.loads(process.communicate(timeout=harness.PATIENCE)[0]), {'moved': 20})
        self.assertEqual(self.counts(self.dead)['acked'], 20)

    def test_a_change_of_the_target_is_noticed(self):
        target = f'vh.{self.name}.q'  # the redrive waits for room in this host
        self.do('publish @.dead x --count 3000', 'vhost create @ --max-messages 2', f'mailbox create {target}')
        process = self.cluster.background(f'--json mailbox redrive {self.dead} --to {target}')
        harness.until(lambda: self.counts(self.dead)['acked'], 'the first move')
        self.do(f'mailbox update {target} --max-messages 2000 --overflow drop-oldest',
                'vhost update @ --max-messages none')
        self.assertEqual(json.loads(process.communicate(timeout=harness.PATIENCE)[0])['moved'], 2000)

    def test_a_long_redrive_over_http_lets_other_changes_pass(self):
        self.do('publish @.dead x --count 50000', 'publish victim x',
                'mailbox create @.slow --ttl 1ms --dead-letter @.work --dead-letter-on expired --max-messages 1 '
                '--overflow drop-oldest')
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            long = pool.submit(self.post, 'redrive', to=f'{self.name}.slow')
            harness.until(lambda: self.counts(self.dead)['acked'], 'the first move')
            self.assertEqual(self.post('redrive', source='victim', to=self.work), (200, {'moved': 1}))
            self.assertEqual(self.post('purge', source='victim')[0], 200)
            self.assertFalse(long.done())
            self.do('mailbox delete @.dead')

    def test_a_message_that_is_too_large_blocks_no_other(self):
        bodies = ['first', 'second', 'x' * 9000, *map(str, range(20))]
        for overflow, options in ('reject', ''), ('reject', '--allow-drops'), ('drop-oldest', ''):
            self.do(f'mailbox update @.work --max-bytes 8000B --overflow {overflow}', 'mailbox purge @.dead',
                    'mailbox purge @.work')
            self.cluster.cli('publish', self.dead, *bodies)
            result = self.redrive(f'--to {self.work} {options}')[1]
            self.assertEqual((result['moved'], result['error']['code']), (22, 'TOO_LARGE'))
            self.assertEqual(self.bodies(self.work), bodies[:2] + bodies[3:])

    def test_no_message_passes_one_that_finds_its_target_full(self):
        self.do('mailbox update @.work --max-bytes 3000B')
        bodies = ['x' * 2000, 'y' * 2000, *map(str, range(5))]
        for options in '', '--allow-drops':
            self.do('mailbox purge @.dead', 'mailbox purge @.work')
            self.cluster.cli('publish', self.dead, *bodies)
            result = self.redrive(f'--to {self.work} {options}')[1]
            self.assertEqual((result['moved'], result['stayed'][0]['messages']), (1, 6))
            self.assertEqual(self.bodies(self.work), bodies[:1])

    def test_forged_ones_stay_and_block_no_other(self):
        self.cluster.cli(f'publish {self.dead} planted --count 600 {FORGED}')
        self.die(FORGED)
        code, result = self.redrive()
        self.assertEqual((code, result['moved']), (1, 1))
        self.assertIn("600 stayed; cannot move message 0/0 to 'victim': its origin is unverified",
                      result['error']['text'])
        harness.until(lambda: self.ready() == [600, 1, 0], 'the planted messages to be ready again')

        origins = [{'mailbox': 'victim', 'messages': 600}]
        self.assertEqual(self.redrive('--unverified --dry-run'), (0, {'moved': 0, 'origins': origins}))
        self.assertIn('victim: 5', self.cluster.cli(f'mailbox redrive {self.dead} --unverified --count 5').stderr)
        self.assertEqual(self.redrive(f'--to {self.work}'), (0, {'moved': 595}))
        self.assertEqual(self.ready(), [0, 596, 5])

    def test_an_imported_history_proves_nothing(self):
        self.die()
        export = self.cluster.cli('mailbox export', self.dead).stdout
        self.cluster.cli('mailbox import --edited', self.dead, input=export.replace(self.work, 'victim'))
        self.assertEqual(self.redrive()[1]['moved'], 1)
        harness.until(lambda: self.ready() == [1, 1, 0], 'the imported message to be ready again')

    def test_http_trusts_only_the_named_origins(self):
        self.cluster.cli(f'publish {self.dead} planted {FORGED}')
        self.assertEqual(self.post('redrive')[1]['moved'], 0)
        self.assertEqual(self.post('redrive', trust=[self.work])[1]['moved'], 0)
        self.assertEqual(self.post('redrive', trust='victim')[0], 400)
        harness.until(lambda: self.post('origins') == (200, {'origins': [{'mailbox': 'victim', 'messages': 1}]}),
                      'the list of origins')
        self.assertEqual(self.post('redrive', trust=['victim']), (200, {'moved': 1}))
        self.assertEqual(self.ready(), [0, 0, 1])


class Upgrade(harness.Case):
    def test_older_dead_letters_need_the_option(self):
        earlier.V0_2.build()
        cluster = self.start(program=earlier.V0_2.mailroomd)
        for line in ('mailbox create dead', 'mailbox create work --dead-letter dead', 'publish work old',
                     'consume work --count 1 --exec "exit 65"'):
            cluster.cli(line)
        harness.until(lambda: cluster.cli('mailbox peek dead').stdout, 'the dead letter')
        cluster['n1'].program = harness.MAILROOMD
        cluster.restart()
        harness.until(lambda: cluster.json('mailbox redrive dead --unverified --dry-run')['origins'], 'the new level')
        self.assertIn('unverified', cluster.cli('mailbox redrive dead', check=False).stderr)
        harness.until(lambda: cluster.json('mailbox redrive dead --unverified')['moved'], 'the move')
        self.assertEqual(cluster.consume('work', 1)[0]['body'], 'old')


if __name__ == '__main__':
    harness.main()
