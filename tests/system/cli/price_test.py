# SPDX-License-Identifier: Apache-2.0
"""The price of a change: --dry-run, the question on a terminal, the report, and the order within a file."""

import json
import os
import pty
import random
import subprocess

import harness


class Case(harness.Case):
    def queue(self, name, count=0, body='x', **arguments):
        with self.cluster.nodes[0].pika() as connection:
            connection.channel().queue_declare(
                name, durable=True, arguments={'x-' + key.replace('_', '-'): value for key, value in arguments.items()})
        if count:
            self.cluster.cli(f'publish {name} {body} --count {count}')

    def stored(self, name):
        return sum(partition['messages'] for partition in self.cluster.json('mailbox show', name)['partitions'])

    def await_stored(self, name, count):
        harness.until(lambda: self.stored(name) == count, f'{count} messages in {name}')

    def price(self, line, **options):
        return self.cluster.json(line, '--dry-run', **options)['price']


class Commands(Case):
    shared = {'count': 1}

    def on_terminal(self, line, answer, **redirected):
        master, terminal = pty.openpty()
        os.write(master, answer + b'\n')
        streams = dict(stdin=terminal, stdout=terminal, stderr=subprocess.DEVNULL) | redirected
        code = self.cluster.background(line, **streams).wait(harness.PATIENCE)
        os.write(terminal, b'END')
        shown = b''
        while not shown.endswith(b'END'):
            shown += os.read(master, 4096)
        os.close(terminal)
        os.close(master)
        return code, b'[y/N]' in shown

    def test_a_wide_pattern_is_shown_and_then_reported(self):
        self.queue('catalog', 100)
        self.queue('log', 2)
        line = 'policy set short log --max-messages 5 --overflow drop-oldest'
        shown = self.cluster.cli(line, '--dry-run').stdout
        self.assertRegex(shown, r"catalog: would remove 95 stored messages\n(  .*\n)*  max-messages '0' to '5'")
        self.assertIn('mailbox log: would lose no message', shown)
        self.assertEqual(self.stored('catalog'), 100)
        result = self.cluster.cli(line, '--yes')
        self.assertEqual(result.stdout, '')
        self.assertIn('catalog: this removes 95 stored messages', result.stderr)
        self.await_stored('catalog', 5)
        harness.until(lambda: 'catalog/0: a change of its settings removes 95' in self.cluster.cli('events').stdout)
        self.assertEqual(self.cluster.cli('policy delete short').stderr, '')

    def test_only_a_person_is_asked(self):
        self.queue('asked', 10, max_length=10)
        file = self.cluster.folder / 'asked.yaml'
        file.write_text('mailboxes: {asked: {max-messages: 1}, never: {}}')
        update = 'mailbox update asked --max-messages'
        policy = 'policy set p ^asked --max-messages 1 --overflow drop-oldest'
        for line in f'{update} 1', policy, f'definitions apply {file}':
            self.assertEqual(self.on_terminal(line, b''), (1, True))
        self.assertEqual(self.stored('asked'), 10)
        self.assertNotIn('never', self.cluster.cli('mailbox list').stdout)
        self.assertEqual(self.on_terminal(f'{update} 11', b'n'), (0, False))
        self.assertEqual(self.on_terminal(f'{update} 9', b'y'), (0, True))
        self.assertEqual(self.on_terminal(f'{update} 8 --yes', b'n'), (0, False))
        self.assertEqual(self.on_terminal(f'{update} 7 --accept-loss', b'n'), (0, False))
        self.assertEqual(self.on_terminal(f'{update} 6 --json', b'y'), (1, False))
        self.assertEqual(self.on_terminal(f'{update} 6', b'y', stdin=subprocess.DEVNULL), (1, False))
        self.assertEqual(self.on_terminal(f'{update} 6', b'y', stdout=subprocess.DEVNULL), (1, False))
        self.await_stored('asked', 7)
        for line in 'mailbox purge asked', 'subscription delete asked default', 'mailbox delete asked':
            self.assertEqual(self.on_terminal(line, b'n'), (0, False))

    def test_dead_letters_that_would_lose_their_target(self):
        self.cluster.cli('policy set target ^dying --dead-letter-exchange missing')
        self.queue('dying', 10, message_ttl=1)
        harness.until(lambda: self.price('policy delete target')['removed'] == 10)
        line = 'policy set longer ^dying --priority 1 --max-messages 1000'
        self.assertEqual(self.price(line)['removed'], 10)
        self.cluster.cli(line, '--yes')
        self.await_stored('dying', 0)

    def test_dead_letters_that_would_lose_their_strategy(self):
        self.cluster.cli('policy set careful ^unrouted --dead-letter-strategy at-least-once')
        self.queue('unrouted', 10, message_ttl=1, queue_type='quorum', dead_letter_exchange='amq.direct')
        harness.until(lambda: self.price('policy delete careful')['removed'] == 10)
        self.assertEqual(self.price('mailbox update unrouted --max-messages 5')['removed'], 0)

    def test_times(self):
        self.queue('aged', 7)
        self.assertEqual(self.price('mailbox update aged --ttl 1ms --dead-letter x')['removed'], 7)
        holder = self.enterContext(self.cluster.nodes[0].pika())
        holder.channel().basic_get('aged')
        for option, loses in ('--ttl 1h', False), ('--expires 1h', False), ('--expires 5s', True):
            price, = self.price(f'mailbox update aged {option}')['mailboxes']
            self.assertEqual((price['removed'], price['sooner'], price['loses_messages']), (0, 7, loses))

    def test_a_distant_expiry_is_reported_and_a_consumer_hides_none(self):
        self.queue('watched', 7)
        self.enterContext(self.cluster.nodes[0].pika()).channel().basic_consume('watched', print)
        self.assertTrue(self.price('mailbox update watched --expires 3s')['mailboxes'][0]['loses_messages'])
        result = self.cluster.cli('definitions apply - --at-start', input='mailboxes: {watched: {ttl: 1h}}')
        self.assertIn('this lets 7 stored messages expire sooner', result.stderr)

    def at_risk(self, line, **options):
        price, = self.price(line, **options)['mailboxes']
        self.assertEqual(price['loses_messages'], bool(price['at_risk'] or price['removed']), line)
        return price['at_risk']

    def test_a_retry_queue_that_would_lose_its_way(self):
        cli = self.cluster.cli
        self.queue('work')
        self.queue('retry', 5)
        binding = 'exchanges: {back: {type: direct, bindings: [{mailbox: work, key: %s}]}}'
        for key in 'good', 'better':
            cli('definitions apply -', input=binding % key)
        setting = 'policy set retry ^retry --dead-letter-exchange back --dead-letter-key'
        cli(setting, 'good')
        self.assertEqual(self.at_risk('policy delete retry'), 0)
        cli('publish retry x --count 3 --ttl 1h')
        self.assertEqual(self.at_risk('policy delete retry'), 3)
        cli('mailbox update retry --ttl 2h')
        for line in f'{setting} typo', 'policy set hiding ^retry --priority 1 --max-messages 99':
            self.assertEqual(self.at_risk(line), 8, line)
        self.assertEqual(self.at_risk(f'{setting} better'), 0)
        file = 'mailboxes: {retry: {dead-letter-key: new}}'
        self.assertIn('may remove 8 stored messages later', cli('definitions apply - --at-start', input=file).stderr)
        file += '\n' + binding % 'new'
        self.assertEqual(self.cluster.json('definitions apply - --at-start', input=file)['left_out'], [])

    def test_waiting_dead_letters_that_would_lose_their_route(self):
        self.queue('astray', 10, message_ttl=1, dead_letter_exchange='absent')
        line = 'mailbox update astray --dead-letter-exchange amq.topic --dead-letter-key typo'
        harness.until(lambda: self.price(line)['removed'] == 10)
        self.cluster.cli(line, '--yes')
        self.await_stored('astray', 0)

    def test_dead_letters_are_followed_to_their_target(self):
        self.queue('small', 3, max_length=3)
        self.queue('spilling', 10, dead_letter_exchange='', dead_letter_routing_key='small')
        self.queue('leaking', 10, dead_letter_exchange='amq.fanout')
        for name, expected in ('spilling', (10, 10, 'small')), ('leaking', (10, 0, '')):
            price, = self.price(f'mailbox update {name} --ttl 1ms')['mailboxes']
            self.assertEqual((price['removed'], price['dead_letters'], price['crowded']), expected)

    def test_messages_that_would_exceed_a_limit_once_ready(self):
        self.queue('coming', 4)
        self.cluster.cli('publish coming x --count 10 --delay 1h')
        self.enterContext(self.cluster.nodes[0].pika()).channel().basic_get('coming')
        for limit, at_risk in (1, 11), (5, 9), (14, 0):
            line = f'policy set coming ^coming --max-messages {limit} --overflow drop-oldest'
            self.assertEqual(self.at_risk(line), at_risk)

    def test_a_price_that_has_risen_is_shown_again(self):
        self.queue('rising', 10)
        master, terminal = pty.openpty()
        self.addCleanup(os.close, master)
        line = 'policy set rising ^rising --max-messages 5 --overflow drop-oldest'
        command = self.cluster.background(line, stdin=terminal, stdout=terminal)
        os.close(terminal)
        for removed, answer in (b'5', b'y\n'), (b'105', b'n\n'):
            shown = b''
            while b'[y/N]' not in shown:
                shown += os.read(master, 4096)
            self.assertIn(b'would remove %s stored' % removed, shown)
            self.cluster.cli('publish rising x --count 100')
            os.write(master, answer)
        self.assertEqual((command.wait(harness.PATIENCE), self.stored('rising')), (1, 210))

    def test_retained_and_scheduled_messages_count(self):
        cli = self.cluster.cli
        cli('mailbox create vh.old.q --retain 1d --partitions 3')
        cli('publish vh.old.q x --count 10')
        self.cluster.consume('vh.old.q', 10)
        cli('publish vh.old.q x --count 2 --delay 1h')
        for retain, removed in ('0s', 10), ('1ms', 10), ('1B', 10), ('1h', 0), ('1GiB', 0):
            self.assertEqual(self.price(f'mailbox update vh.old.q --retain {retain}')['removed'], removed)
        self.assertEqual(self.on_terminal('vhost delete old', b'no'), (1, True))
        self.assertEqual(self.price('vhost delete old')['removed'], 12)
        self.assertIn('removes 12 stored messages', cli('vhost delete old --yes').stderr)
        harness.until(lambda: 'deleting the mailbox removes' in cli('events').stdout)

    def test_a_dry_run_fails_only_where_the_change_would(self):
        for line in 'vhost delete none', 'vhost delete /', 'policy delete none', 'mailbox update none --ttl 1s':
            codes = [self.cluster.cli(line, *words, check=False).returncode for words in ([], ['--dry-run'])]
            self.assertEqual(codes, [1, 1], line)
        self.do('vhost create none', 'policy set none ^nothing --ttl 1h', 'mailbox create none')
        for line in 'vhost delete none', 'policy delete none', 'mailbox update none --ttl 1s':
            before = self.cluster.json('definitions export')
            self.cluster.cli(line, '--dry-run')
            self.assertEqual(self.cluster.json('definitions export'), before, line)
            self.cluster.cli(line)
            self.assertNotEqual(self.cluster.json('definitions export'), before, line)

    def test_a_file_drops_nothing_on_the_way_to_its_result(self):
        self.queue('guarded', 20)
        self.queue('routed', 20)
        file = '''
            policies:
              - {name: first, pattern: ^guarded, definition: {max-length: 5}}
              - {name: second, pattern: ^guarded, max-messages: 50}
              - {name: routed, pattern: ^routed, definition: {max-length: 5}, dead-letter-exchange: overflow}
            mailboxes: {guarded: {overflow: [reject]}, spilled: {}}
            exchanges: {overflow: {type: fanout, bindings: [{mailbox: spilled}]}}'''
        price = self.cluster.json('definitions apply - --yes', input=file)['price']
        self.assertEqual([(one['removed'], one['dead_letters']) for one in price['mailboxes']], [(0, 0), (15, 15)])
        self.await_stored('spilled', 15)
        self.assertEqual(self.stored('guarded'), 20)
        self.assertIn("from policy 'first'", self.cluster.cli('mailbox show guarded').stdout)

    def test_waiting_dead_letters_wait_for_the_bindings_of_their_new_exchange(self):
        self.queue('waiting', 10, message_ttl=1, dead_letter_exchange='late')
        harness.until(lambda: self.price('mailbox update waiting --dead-letter-exchange=')['removed'] == 10)
        bindings = [{'mailbox': 'arrived', 'key': key} for key in [*map(str, range(200)), 'waiting']]
        self.cluster.cli('definitions apply -', input=json.dumps({
            'mailboxes': {'arrived': {}}, 'exchanges': {'late': {'type': 'direct', 'bindings': bindings}}}))
        self.await_stored('waiting', 0)
        self.assertEqual(self.stored('arrived'), 10)

    def test_a_start_leaves_out_what_differs_or_removes(self):
        self.queue('kept', 10)
        self.cluster.cli('exchange create kept --type topic')
        result = self.cluster.json('definitions apply - --at-start', input=json.dumps({
            'queues': [{'name': 'kept', 'arguments': {'x-message-ttl': 1, 'x-max-priority': 5}}, {'name': 'added'}],
            'exchanges': [{'name': 'kept', 'type': 'direct', 'durable': True}],
            'bindings': [{'source': 'kept', 'destination': 'kept', 'routing_key': 'k'}],
            'policies': [{'name': 'harmful', 'pattern': '^kept', 'definition': {'max-length': 9}},
                         {'name': 'harmless', 'pattern': '^kept', 'definition': {'max-length': 10}}]}))
        self.assertCountEqual(result['changes'], ['create mailbox added', 'create policy harmless',
                                                  'bind exchange kept to mailbox kept, key k'])
        self.assertRegex('\n'.join(result['left_out']), r'queue kept.*ttl.*\n.*exchange kept.*\n.*harmful.*remove 1 ')
        result = self.cluster.json('definitions apply - --at-start',
                                   input='mailboxes: {kept: {ttl: 2s}, added: {ttl: 2s}}')
        self.assertEqual(result['changes'], ["update mailbox added: ttl '0s' to '2s'"])
        self.assertEqual(self.stored('kept'), 10)


class Drawn(Case):
    def draw(self, rng, names):
        options = ' '.join(rng.sample([f'--max-messages {rng.choice([0, 7, 20, 45])}', f'--ttl {rng.randrange(3)}h',
                                       f'--max-bytes {rng.choice([0, 300, 900])}B', '--ack-timeout 1m',
                                       f'--overflow {rng.choice(["reject", "drop-oldest"])}'], 2))
        policy = rng.choice(['p', 'q', 'r', 'o --operator'])
        setting = (f'policy set {policy} {rng.choice(["a", "b", "."])} --priority {rng.randrange(2)} {options} '
                   f'--apply-to {rng.choice(["all", "all", "quorum", "classic"])}')
        update = f'mailbox update {rng.choice(names)} {options}'
        return rng.choice([setting, setting, update, f'policy delete {policy}'])

    def in_force(self, name):
        lines = [line.split() for line in self.cluster.cli('mailbox show', name).stdout.splitlines()]
        keys = 'policy', 'operator-policy', 'max-messages', 'max-bytes', 'ttl', 'ack-timeout'
        shown = {words[0]: words[1] for words in lines if words and words[0] in keys}
        return shown | {'overflow': self.cluster.json('mailbox show', name)['overflow']}  # the text looks ahead

    def test_the_price_is_what_happens(self):
        self.cluster = self.start(1)
        rng, removed = random.Random(int(os.environ.get('SEED', 1))), 0
        queues = {'a': {}, 'b': {'queue_type': 'quorum'}, 'ab': {'overflow': 'reject-publish'}}
        for name, arguments in queues.items():
            self.queue(name, 60, 'x' * 20, **arguments)
        settings, stored = {name: self.in_force(name) for name in queues}, dict.fromkeys(queues, 60)
        for _ in range(25):
            line = self.draw(rng, list(queues))
            for one in self.cluster.json(line, '--dry-run', check=False).get('price', {}).get('mailboxes', []):
                settings[one['mailbox']].update({change['setting']: change['to'] for change in one['settings']})
                stored[one['mailbox']] -= one['removed']
                removed += one['removed']
            self.cluster.cli(line, '--yes', check=False)
            for name in queues:
                expected = {key: value for key, value in settings[name].items() if value not in ('', '0', '0s', '0B')}
                self.assertEqual(self.in_force(name), expected, line)
                self.await_stored(name, stored[name])
        self.assertTrue(removed)


class Obstacles(Case):
    def test_a_user_who_may_not_read_policies_and_a_mailbox_without_a_leader(self):
        self.cluster = cluster = self.start(3, tls=True)
        cluster.cli('mailbox create q --replicas 1')
        cluster.cli('publish q x --count 10')
        cluster.cli('policy set p q --max-messages 4')
        user, line = cluster.user('owner', '--manage q'), 'mailbox update q --overflow drop-oldest'
        self.assertEqual(self.price(line, user=user)['removed'], 6)
        cluster.leader('q').kill()
        self.assertIn('may remove messages that cannot be counted', cluster.cli(line, check=False).stderr)
        self.assertIn('may remove messages that cannot be counted', cluster.cli(line, '--yes').stderr)


if __name__ == '__main__':
    harness.main()
