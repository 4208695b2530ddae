# SPDX-License-Identifier: Apache-2.0
"""The conditions and warnings of a deletion cover all that it would remove."""

import harness


class CarefulDelete(harness.Case):
    shared = dict(count=1, tls=True)

    def do(self, *lines):
        return [self.cluster.cli(line.replace('@', self.name)) for line in lines][-1]

    def delete(self, condition):
        return self.cluster['n1'].http(f'/api/queues/%2F/{self.name}?{condition}=true', method='DELETE')

    def test_messages_of_another_subscription(self):
        self.do('mailbox create @', 'subscription create @ audit', 'publish @ x', 'consume @ --count 1')
        self.assertIn('not empty', self.delete('if-empty')[1])
        self.do('consume @ --subscription audit --count 1')
        self.assertEqual(self.delete('if-empty')[0], 204)

    def test_a_history_without_a_queue(self):
        self.do('mailbox create @ --no-default --retain 1h', 'publish @ x')
        self.assertIn('not empty', self.delete('if-empty')[1])

    def test_a_history_behind_an_empty_queue(self):
        self.do('mailbox create @ --retain 1h', 'publish @ x', 'consume @ --count 1')
        self.assertIn('not empty', self.delete('if-empty')[1])

    def test_other_spellings_of_a_condition(self):
        self.do('mailbox create @', 'publish @ x')
        node, path = self.cluster['n1'], f'/api/queues/%2F/{self.name}?'
        for query in 'if-empty=True', 'if-empty=1', 'if_empty=true', 'if-empty', 'a&ifEmpty=on', 'if%2Dempty=true':
            self.assertIn('not empty', node.http(path + query, method='DELETE')[1], query)
        self.assertEqual(node.http(path + 'if-empty=False&if-unused=True', method='DELETE')[0], 204)

    def test_a_deletion_that_removes_no_messages_ignores_conditions(self):
        self.do('mailbox create @', 'exchange create @.x --type fanout', 'exchange bind @.x @')
        for path in 'bindings/%2F/e/@.x/q/@/~?if-unused=true', 'exchanges/%2F/@.x?if-empty=true&if-unused=true':
            status, text = self.cluster['n1'].http('/api/' + path.replace('@', self.name), method='DELETE')
            self.assertEqual(status, 204, text)

    def test_a_safeguard_that_is_garbled_or_not_offered(self):
        self.do('mailbox create @', 'publish @ x')
        node = self.cluster['n1']
        for query in 'is-empty=true', '?if-empty=true', 'only-unused', 'dyr-run=true', 'if-unused=true;if-empty=true':
            self.assertEqual(node.http(f'/api/queues/%2F/{self.name}?{query}', method='DELETE')[0], 400, query)
        for query, body in ('?dry-run=true', b'{}'), ('', b'{"dry_run": true}'):
            status, text = node.http(f'/api/v1/mailboxes/{self.name}/purge{query}', data=body,
                                     headers={'Content-Type': 'application/json'})
            self.assertEqual((status, 'dry-run' in text), (400, True), text)
        self.assertEqual(self.do('consume @ --count 1').stdout, 'x\n')

    def test_a_condition_that_is_unknown_or_misplaced(self):
        self.do('vhost create @', '--vhost @ mailbox create q', '--vhost @ publish q x')
        for path in 'queues/@/q?if-emtpy=true', 'queues/@/q/contents?if-unused=true', 'vhosts/@?if-empty=true':
            status, text = self.cluster['n1'].http('/api/' + path.replace('@', self.name), method='DELETE')
            self.assertEqual((status, 'condition' in text), (400, True), path)
        self.assertEqual(self.do('--vhost @ consume q --count 1').stdout, 'x\n')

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
        moved = int(self.do('consume @ --count 1').stdout)
        self.assertLessEqual(moved, 20)
        self.assertCountEqual(self.do(f'consume @.small --count {moved}').stdout.split(), map(str, range(moved)))

    def declare_expiring(self, name, exchange, **arguments):
        with self.cluster['n1'].pika() as connection:
            connection.channel().queue_declare(name, durable=True, arguments={
                'x-message-ttl': 0, 'x-dead-letter-exchange': exchange,
                **{'x-' + key.replace('_', '-'): value for key, value in arguments.items()}})

    def test_a_redrive_follows_dead_letters_through_an_exchange(self):
        n = self.name
        self.do('mailbox create @', 'publish @ x', 'mailbox create @.dead', 'mailbox create @.nobody --no-default',
                'mailbox create @.full --max-messages 1 --overflow drop-oldest', 'publish @.full x',
                'exchange create @.x --type direct', 'exchange bind @.x @.dead --key good',
                'exchange bind @.x @.dead --key both', 'exchange bind @.x @.full --key both',
                'exchange bind @.x @.nobody --key good', 'exchange bind @.x @.nobody --key nobody')
        ways = {'cycle': ('', None), 'default': ('', f'{n}.full'), 'own': (f'{n}.x', None),
                **{key: (f'{n}.x', key) for key in ('unbound', 'both', 'nobody', 'good')}}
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

    def test_a_burst_that_fits_into_partitions_that_drop_their_oldest(self):
        self.do('mailbox create @ --partitions 8 --max-messages 400 --overflow drop-oldest')
        for burst in range(2):
            self.do('publish @ ' + ' '.join(map(str, range(200))))
        partitions = self.cluster.json('mailbox show', self.name)['partitions']
        self.assertEqual([p['messages'] for p in partitions], [50] * 8)

    def test_dispatch_by_key_without_that_route_gets_a_warning(self):
        self.assertIn('--route key', self.do('mailbox create @ --partitions 2 --dispatch key').stderr)
        self.assertEqual(self.do('mailbox create @.right --partitions 2 --dispatch key --route key').stderr, '')

    def test_a_redrive_into_a_policy_without_time_to_live(self):
        self.do('mailbox create @', 'mailbox create @.target', 'publish @ x')
        self.cluster['n1'].http('/api/policies/%2F/zero', method='PUT', headers={'Content-Type': 'application/json'},
                                data=b'{"pattern": "target$", "definition": {"message-ttl": 0}}')
        result = self.cluster.cli(f'mailbox redrive {self.name} --to {self.name}.target', check=False)
        self.assertIn('time to live', result.stderr)
        self.assertEqual(self.cluster.consume(self.name, 1)[0]['body'], 'x')

    def test_a_dead_letter_that_waits_for_its_target(self):
        self.do('mailbox create @ --dead-letter missing', 'publish @ x', 'consume @ --count 1 --exec "exit 65"')
        harness.until(lambda: 'NOT_FOUND' in self.do('--json mailbox show @').stdout)
        self.assertIn('not empty', self.delete('if-empty')[1])

    def test_a_consumer_of_another_subscription(self):
        self.do('mailbox create @', 'subscription create @ audit', 'publish @ x')
        with self.cluster['n1'].pika() as connection:
            next(connection.channel().consume(f'{self.name}/audit'))
            self.assertIn('in use', self.delete('if-unused')[1])

    def test_scheduled_messages_of_a_subscription(self):
        result = self.do('mailbox create @', 'publish @ x y --delay 1h', 'subscription delete @ default')
        self.assertIn('2 unsettled messages', result.stderr)


if __name__ == '__main__':
    harness.main()
