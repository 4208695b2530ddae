# SPDX-License-Identifier: Apache-2.0
"""Slow patterns of policies, permissions and filters give their results, and hold up nobody else."""

import json
import urllib.parse

import pika

import harness
from logins import ALL, definitions, login
from raw_http import send

LONG = 'invoice_created_' * 15
SLOW = r'\w+.*\.(dlq|retry)$'  # tens of milliseconds on LONG
# Seconds on LONG, without reaching the match limit.
SLOWEST = r'\w+.*' + r'\B' * 100 + r'\.(dlq|retry)$'
LIMITED = r'^([a-z_]+\.?)+_retry$|.*\.dlq$'  # reaches the match limit on 'invoice_created.dlq'


class Patterns(harness.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.start(tls=True)
        self.node = self.cluster['n1']

    def permit(self, name, expressions, tags=''):
        user = dict(name=name, password='secret', tags=tags)
        self.cluster.cli('definitions apply -', input=definitions([user], [(name, '/', *expressions)]))
        return login(name)

    def declare(self, *queues):
        with self.node.pika() as connection:
            channel = connection.channel()
            for queue in queues:
                channel.queue_declare(queue, durable=True)

    def policies(self):
        return {q['name']: q['policy'] for q in harness.until(lambda: self.queues())}

    def queues(self, query='', user=None):
        status, text = self.node.http('/api/queues' + query, user)
        return status == 200 and json.loads(text)

    def test_slow_policies_reach_old_and_new_queues(self):
        self.declare(LONG + '.old', LONG + '.v1')
        for n in range(3):
            self.cluster.cli(f'policy set miss{n} --priority 1 --max-messages 1', f'{SLOW}|{n}x')
        self.cluster.cli('policy set late --max-messages 2', SLOW + '|old$|new$')
        self.declare(LONG + '.new')
        self.assertEqual(self.policies(), {LONG + '.old': 'late', LONG + '.v1': None, LONG + '.new': 'late'})

    def test_a_stored_policy_does_not_stop_the_controller(self):
        self.declare(*(f'{LONG}{n}.v1' for n in range(100)))
        self.cluster.background('policy set slow --max-messages 1', SLOWEST)
        harness.until(lambda: 'slow' in self.cluster.cli('policy list').stdout, 'the policy')
        self.cluster.restart()
        self.cluster.cli('mailbox create later')
        self.cluster.cli('policy delete slow')

    def test_slow_permissions_give_their_results(self):
        mine, other, exchange = LONG + '.mine', LONG + '.other', LONG[:120] + '.mine'
        user = self.permit('a', [SLOW + '|mine$'] * 3)
        self.declare(other)
        with self.node.pika(user) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare(mine)
            channel.exchange_declare(exchange, 'fanout')
            channel.queue_bind(mine, exchange)
            channel.basic_publish(exchange, '', b'one')
            deliveries = channel.consume(mine, auto_ack=True)
            self.assertEqual(next(deliveries)[2], b'one')
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '403'):
                connection.channel().basic_get(other)

            self.permit('a', [SLOW + '|mine$|more'] * 3)  # each match is new to the gateway
            channel.basic_publish(exchange, '', b'two')
            self.assertEqual(next(deliveries)[2], b'two')

    def test_lists_wait_for_slow_permissions(self):
        user = self.cluster.user('a')
        self.declare(LONG + '.mine', LONG + '.other')
        with self.node.pika() as connection:
            for key in 'mine', 'other':
                connection.channel().queue_bind(f'{LONG}.{key}', 'amq.direct', 'key-' + key)
        for n, command in enumerate(('mailbox list', 'exchange list')):
            self.cluster.cli('user permit a', *[f'{SLOW}|mine$|{n}x'] * 3)
            listed = json.dumps(self.cluster.json(command, user=user))
            self.assertIn('mine', listed)
            self.assertNotIn('other', listed)

    def test_a_slow_permission_does_not_stop_the_gateway(self):
        user = self.cluster.user('a')
        self.declare(*(f'{LONG}{n}.v1' for n in range(100)))
        self.cluster.cli('user permit a', *[SLOWEST] * 3)
        self.assertNotEqual(self.cluster.cli('--timeout 1s mailbox list', user=user, check=False).returncode, 0)
        self.assertEqual(len(self.policies()), 100)

    def test_slow_filters_leave_the_api_to_others_and_end_with_their_clients(self):
        user = self.permit('a', ALL, 'management')
        self.declare(*(f'{LONG}{n}.v1' for n in range(100)))
        harness.until(lambda: self.queues(user=user))
        query = '/api/queues?page=1&use_regex=true&name=' + urllib.parse.quote(SLOWEST)
        searches = [send(self.node, f'{query}&page_size={n + 1}', user) for n in range(8)]
        self.assertEqual(len(self.policies()), 100)
        for search in searches:
            search.close()
        self.assertEqual(len(harness.until(lambda: self.queues(user=user))), 100)

    def test_the_match_limit_is_named(self):
        queue = 'invoice_created.dlq'
        self.declare(queue)
        self.cluster.cli('policy set greedy --max-messages 1', LIMITED)
        harness.until(lambda: "policy 'greedy' reaches the match limit" in self.node.log(), 'the warning')
        status, text = self.node.http('/api/queues?page=1&use_regex=true&name=' + urllib.parse.quote(LIMITED))
        self.assertRegex(f'{status} {text}', f'400 .*match limit.*{queue}')
        with self.node.pika(self.permit('a', [LIMITED] * 3)) as connection:
            for method in 'queue_declare', 'basic_get':
                with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '403.*match limit'):
                    getattr(connection.channel(), method)(queue)
            channel = connection.channel()
            channel.confirm_delivery()
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '403.*match limit'):
                channel.basic_publish('exchange_of_' + queue, '', b'')


if __name__ == '__main__':
    harness.main()
