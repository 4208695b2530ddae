# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""A request that has arrived is answered, however many come with it."""

import concurrent.futures
import json
import signal
import types

import harness
from logins import SASL_OK, sasl_outcome
from raw_http import CROWD, at_once, send, status_of

PATHS = '/api/queues/%2F/q', '/api/queues', '/api/overview', '/api/v1/mailboxes', '/api/v1/mailboxes/q', '/metrics'


class Plain(harness.Case):
    shared = dict(tls=False)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.cluster.cli('mailbox create q')
        self.cluster.wait()

    def crowd(self, user):
        return at_once(lambda n: status_of(send(self.node, f'{PATHS[n % len(PATHS)]}?n={n % 35}', user)))

    def test_all_of_a_crowd_are_answered(self):
        self.assertEqual(self.crowd(self.cluster.admin), {200: CROWD})

    def test_a_large_reply_takes_many_turns(self):
        def turns():
            return self.node.metric('mailroom_loop_turn_seconds_count', role='admin')

        self.cluster.cli('mailbox create wide --partitions 128')
        with self.node.pika() as connection:
            channel = connection.channel()
            for _ in range(200):
                channel.basic_consume('wide', print)
            harness.until(lambda: len(self.node.http('/api/v1/mailboxes/wide')[1]) > 4_000_000, 'all consumers')
            before, text = turns(), self.node.http('/api/v1/mailboxes/wide')[1]
            self.assertGreater(turns() - before, len(text) / 65536)
            self.assertEqual(len(json.loads(text)['partitions']), 128)
        self.cluster.cli('mailbox delete wide')

    def test_a_large_body_is_refused_before_it_is_sent(self):
        for headers in 'Content-Length: 300000\r\nExpect: 100-continue\r\n', 'Content-Length: 300000000\r\n':
            with send(self.node, '/api/queues/%2F/x', self.cluster.admin, method='PUT', headers=headers) as link:
                self.assertEqual(link.recv(12), b'HTTP/1.1 413')


class Secure(Plain):
    shared = dict(tls=True)

    def test_wrong_passwords_leave_room_for_a_new_login(self):
        user, stale = self.cluster.user('new', '--admin'), self.cluster.user('stale')
        for n in range(60):  # the gateway needs longer for these than a login may wait
            secret = stale.secret[:-9] + f'{n:02}' + stale.secret[-7:]
            self.enterContext(send(self.node, '/api/overview', types.SimpleNamespace(name='stale', secret=secret)))
        self.assertEqual(self.crowd(user), {200: CROWD})

    def test_all_of_a_crowd_log_in_with_amqp(self):
        self.assertEqual(at_once(lambda n: sasl_outcome(self.node, self.cluster.admin)), {SASL_OK: CROWD})


class Gateway(harness.Case):
    def test_lists_are_complete_while_queues_come_and_go(self):
        node = self.start(3)['n1']

        def churn(name):
            with node.pika() as connection:
                channel = connection.channel()
                for _ in range(60):
                    channel.queue_declare(name, durable=True)
                    channel.queue_delete(name)

        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            churning = [pool.submit(churn, f'q{n}') for n in range(16)]
            while not all(c.done() for c in churning):
                status, text = node.http('/api/queues')
                self.assertEqual(status, 200, text)
        for c in churning:
            c.result()

    def test_the_admin_process_returns_to_its_own_gateway(self):
        cluster = self.start(3, tls=True)
        node = cluster['n1']
        harness.until(lambda: node.http('/api/v1/cluster')[0] == 200, 'the API')
        node.signal(signal.SIGKILL, 'gateway')
        harness.until(lambda: node.http('/api/v1/cluster?again')[0] == 200, 'the API')
        for other in cluster.nodes:
            self.assertNotIn("of user 'node'", other.log())


if __name__ == '__main__':
    harness.main()
