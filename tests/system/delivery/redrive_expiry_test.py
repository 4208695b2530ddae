# SPDX-License-Identifier: Apache-2.0
"""A redrive into a mailbox whose messages expire at once follows their dead letters."""

import json

import harness


class RedriveExpiry(harness.Case):
    shared = dict(count=1, tls=True)

    def test_a_redrive_needs_a_place_for_expired_messages(self):
        self.do('mailbox create @', 'mailbox create @.dead', 'exchange create @.x --type fanout', 'publish @ x',
                'mailbox create @.drops --ttl 1ms --dead-letter @.dead',
                'mailbox create @.passes --ttl 1ms --dead-letter-exchange @.x --dead-letter-on expired',
                'mailbox create @.small --max-messages 1 --overflow drop-oldest', 'publish @.small x',
                'mailbox create @.overflows --ttl 1ms --dead-letter @.small --dead-letter-on expired',
                'mailbox create @.unseen --ttl 1ms --dead-letter-exchange @.none --dead-letter-on expired',
                'mailbox create @.returns --ttl 1ms --dead-letter @ --dead-letter-on expired')
        self.do('mailbox redrive @ --to @.returns')
        harness.until(lambda: self.cluster.json('mailbox show', self.name)['partitions'][0]['messages'] == 1)
        for target in 'drops', 'passes', 'overflows', 'unseen':
            result = self.cluster.cli(f'mailbox redrive {self.name} --to {self.name}.{target}', check=False)
            self.assertIn('time to live', result.stderr, target)
        self.do('exchange bind @.x @.dead', 'mailbox redrive @ --to @.passes')
        self.assertEqual(self.do('consume @.dead --count 1').stdout, 'x\n')

    def test_a_redrive_uses_the_room_of_the_dead_letter_mailbox(self):
        self.do('mailbox create @', 'publish @ ' + ' '.join(map(str, range(30))),
                'mailbox create @.small --max-messages 20 --overflow drop-oldest',
                'mailbox create @.target --ttl 1ms --dead-letter @.small --dead-letter-on expired',
                'mailbox redrive @ --to @.target --count 5')
        result = self.cluster.cli(f'mailbox redrive {self.name} --to {self.name}.target', check=False)
        self.assertIn('time to live', result.stderr)
        self.assertEqual(self.do('consume @ --count 1').stdout, '20\n')
        self.assertCountEqual(self.do('consume @.small --count 20').stdout.split(), map(str, range(20)))

    def test_dead_letters_of_the_tools_wait_for_a_subscription(self):
        passes_on = '--ttl 1ms --dead-letter @.unbound --dead-letter-on expired'
        self.do('mailbox create @.unbound --no-default', 'mailbox create @', 'mailbox create @.source',
                'publish @.source job', 'publish @ job', 'mailbox export @.source --file @.jobs', 'backup @.saved',
                'mailbox purge @', f'mailbox update @ {passes_on}')
        self.do('policy set short ^@$ ' + passes_on)  # a restore brings back the mailbox's own settings
        for line in 'mailbox import @.unbound @.jobs', 'mailbox redrive @.source --to @.unbound':
            self.assertEqual(self.do(line, check=False).returncode, 1, line)
        self.do('mailbox import @ @.jobs', 'restore @.saved --mailbox @', 'mailbox redrive @.source --to @',
                'subscription create @.unbound late')
        self.assertEqual(len(self.cluster.consume(f'{self.name}.unbound', 3, '--subscription', 'late')), 3)

    def test_the_full_mailbox_is_named(self):
        self.do('mailbox create @', 'publish @ x', 'exchange create @.x --type fanout',
                *(f'mailbox create {name} --max-messages 1 --overflow drop-oldest' for name in ('a', 'b', 'c')),
                *(f'exchange bind @.x {name}' for name in ('a', 'b', 'c')), 'publish b x',
                'mailbox create @.target --ttl 1ms --dead-letter-exchange @.x --dead-letter-on expired')
        self.assertIn("'b' could drop", self.do('mailbox redrive @ --to @.target', check=False).stderr)

    def test_a_small_target_gets_time_to_pass_its_messages_on(self):
        self.do('mailbox create @', 'mailbox create @.dead', 'publish @ x --count 200',
                'mailbox create @.target --ttl 1ms --dead-letter @.dead --dead-letter-on expired '
                '--max-messages 1 --overflow drop-oldest')
        self.assertEqual(self.do('mailbox redrive @ --to @.target').stdout, 'moved 200 messages\n')
        self.do('consume @.dead --count 200')

    def fill_through_expiry(self, limit):
        """Redrives 100 kB until nothing more moves. Returns how many messages have arrived."""
        bodies = [f'{number:01000}' for number in range(100)]
        self.cluster.cli('definitions apply -',
                         input=f'mailboxes: {{{self.name}.small: {{overflow: drop-oldest, {limit}}}}}')
        self.do('mailbox create @', 'publish @ ' + ' '.join(bodies),
                'mailbox create @.target --ttl 1ms --dead-letter @.small --dead-letter-on expired')
        self.assertIn('make room', self.do('mailbox redrive @ --to @.target', check=False).stderr)
        moved, left = (self.do(f'mailbox peek --count 100 {name}').stdout.split() for name in ('@.small', '@'))
        self.assertEqual(sorted(moved + left), bodies)
        return len(moved)

    def test_a_dead_letter_mailbox_that_limits_stored_bytes(self):
        self.assertGreaterEqual(self.fill_through_expiry('max-bytes: 50000B'), 30)

    def test_a_dead_letter_mailbox_that_limits_bodies(self):
        self.assertGreaterEqual(self.fill_through_expiry('max-bytes: 50000B, limit-ready: true'), 30)

    def test_a_redrive_follows_dead_letters_that_expire_again(self):
        expires = '--ttl 1ms --dead-letter-on expired'
        self.do('mailbox create @', 'publish @ x y', 'mailbox create @.keeps', 'exchange create @.x --type fanout',
                'mailbox create @.end --max-messages 1 --overflow drop-oldest', 'publish @.end old',
                f'mailbox create @.again {expires} --dead-letter @.end',
                f'mailbox create @.target {expires} --dead-letter-exchange @.x',
                *(f'exchange bind @.x @.{name}' for name in ('keeps', 'again', 'target')))
        result = self.cluster.cli(f'mailbox redrive {self.name} --to {self.name}.target', check=False)
        self.assertIn('could drop its oldest', result.stderr)
        self.do('mailbox update @.end --max-messages 0', 'exchange unbind @.x @.keeps',
                'mailbox redrive @ --to @.target')
        self.assertCountEqual(self.do('consume @.end --count 3').stdout.split(), ['old', 'x', 'y'])

    def declare_expiring(self, name, exchange, **arguments):
        with self.cluster['n1'].pika() as connection:
            connection.channel().queue_declare(name, durable=True, arguments={
                'x-message-ttl': 0, 'x-dead-letter-exchange': exchange,
                **{'x-' + key.replace('_', '-'): value for key, value in arguments.items()}})

    def test_scheduled_messages_keep_their_room_as_dead_letters(self):
        n = self.name
        with self.cluster['n1'].pika() as connection:
            connection.channel().queue_declare(f'{n}.dead', durable=True, arguments={'x-max-length-bytes': 20000})
        self.declare_expiring(f'{n}.target', '', dead_letter_routing_key=f'{n}.dead')
        body = 1000 * 'x'
        self.do('mailbox create @', f'publish @ {body} --count 15', f'publish @.target {body} --count 10 --delay 1h')
        result = self.do('--json mailbox redrive @ --to @.target', check=False)
        self.assertIn(json.loads(result.stdout)['moved'], range(1, 11))

    def test_long_names_in_a_history_need_room(self):
        target, exchange, key, subscription = 128 * 't', 128 * 'x', 255 * 'k', 64 * 's'
        self.do('mailbox create @', 'mailbox create @.small --max-bytes 20000B --overflow drop-oldest',
                f'exchange create {exchange} --type fanout', f'exchange bind {exchange} @.small',
                f'mailbox create {target} --no-default --ttl 1ms --dead-letter-on expired '
                f'--dead-letter-exchange {exchange} --dead-letter-key {key}',
                f'subscription create {target} {subscription}', 'publish @ x y',
                f'mailbox redrive @ --to {target} --count 1')
        size = harness.until(lambda: self.cluster.json(f'mailbox show {self.name}.small')['partitions'][0]['bytes'])
        self.do(f'mailbox update @.small --max-bytes {2 * size - 1}B')
        self.assertIn('make room', self.do(f'mailbox redrive @ --to {target}', check=False).stderr)

    def test_a_chain_of_queues_that_pass_messages_on(self):
        n = self.name
        self.do('mailbox create @', 'publish @ x --count 30', 'exchange create @.x --type topic',
                'mailbox create @.end --max-messages 20 --overflow drop-oldest', 'exchange bind @.x @.end --key *.last')
        self.declare_expiring(f'{n}.first', '', dead_letter_routing_key=f'{n}.last')
        self.declare_expiring(f'{n}.last', f'{n}.x', message_ttl=60000, max_length=0)
        result = self.do('--json mailbox redrive @ --to @.first', check=False)
        self.assertEqual(json.loads(result.stdout)['moved'], 20)
        self.do('consume @.end --count 20')

    def test_a_redrive_ends_when_its_dead_letters_have_arrived(self):
        self.do('mailbox create @', 'publish @ x --count 2000',
                'mailbox create @.8 --max-messages 9000 --overflow drop-oldest',
                *(f'mailbox create @.{i} --ttl 1ms --dead-letter @.{i + 1} --dead-letter-on expired'
                  for i in reversed(range(8))))
        shown = self.do('mailbox redrive @ --to @.0', '--json mailbox show @.8').stdout
        self.assertEqual(json.loads(shown)['partitions'][0]['messages'], 2000)

    def test_origins_that_share_a_dead_letter_mailbox(self):
        origins = [f'{self.name}.{number}' for number in range(10)]
        self.do('mailbox create @', 'mailbox create @.end --max-messages 15 --overflow drop-oldest')
        for origin in origins:
            self.do(f'mailbox create {origin} --ttl 1ms --dead-letter @.end --dead-letter-on expired',
                    f'publish {origin} x --delay 1h', f'publish @ x --header mailroom-dead-mailbox={origin}')
        result = self.do('--json mailbox redrive @ --unverified', check=False)
        self.assertEqual(json.loads(result.stdout)['moved'], 7)  # each brings a scheduled message along

    def test_a_hidden_dead_letter_mailbox_is_named(self):
        self.do('mailbox create @', 'publish @ x', 'mailbox create hidden',
                'mailbox create @.target --ttl 1ms --dead-letter hidden --dead-letter-on expired')
        user = self.cluster.user('narrow', f'--consume {self.name} --publish {self.name}.target')
        result = self.do('mailbox redrive @ --to @.target', user=user, check=False)
        self.assertIn("'hidden' is missing or hidden", result.stderr)

    def test_a_redrive_follows_dead_letters_through_an_exchange(self):
        n = self.name
        self.do('mailbox create @', 'publish @ x', 'mailbox create @.dead', 'mailbox create @.nobody --no-default',
                'mailbox create @.full --max-messages 1 --overflow drop-oldest', 'publish @.full x',
                'exchange create @.x --type direct', 'exchange bind @.x @.dead --key good',
                'exchange bind @.x @.dead --key both', 'exchange bind @.x @.full --key both',
                'exchange bind @.x @.nobody --key good')
        ways = {'cycle': ('', None), 'default': ('', f'{n}.full'), 'own': (f'{n}.x', None),
                **{key: (f'{n}.x', key) for key in ('unbound', 'both', 'good')}}
        for way, (exchange, key) in ways.items():
            self.declare_expiring(f'{n}.to.{way}', exchange, **({'dead_letter_routing_key': key} if key else {}))
            result = self.cluster.cli(f'mailbox redrive {n} --to {n}.to.{way}', check=False)
            self.assertEqual('time to live' in result.stderr, way != 'good', way)
        self.assertEqual(self.do('consume @.dead --count 1').stdout, 'x\n')

    def test_a_redrive_routes_each_message_by_its_own_key(self):
        n = self.name
        self.do('mailbox create @', 'mailbox create @.dead', 'exchange create @.x --type topic',
                'exchange bind @.x @.dead --key good.*',
                *(f'publish @ {key} --header subject={key}' for key in ('good.1', 'good.2', 'bad.3')))
        self.declare_expiring(f'{n}.target', f'{n}.x')
        self.assertIn('time to live', self.cluster.cli(f'mailbox redrive {n} --to {n}.target', check=False).stderr)
        self.assertEqual(self.do('consume @.dead --count 2').stdout.split(), ['good.1', 'good.2'])
        self.assertEqual(self.do('consume @ --count 1').stdout, 'bad.3\n')

    def test_a_redrive_into_a_policy_without_time_to_live(self):
        self.do('mailbox create @', 'mailbox create @.target', 'publish @ x')
        self.cluster['n1'].http('/api/policies/%2F/zero', method='PUT', headers={'Content-Type': 'application/json'},
                                data=b'{"pattern": "target$", "definition": {"message-ttl": 0}}')
        result = self.cluster.cli(f'mailbox redrive {self.name} --to {self.name}.target', check=False)
        self.assertIn('time to live', result.stderr)
        self.assertEqual(self.cluster.consume(self.name, 1)[0]['body'], 'x')


if __name__ == '__main__':
    harness.main()
