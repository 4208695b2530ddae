# SPDX-License-Identifier: Apache-2.0
"""Limits of connections and channels, for users and virtual hosts, in a cluster of three nodes."""

import concurrent.futures
import contextlib

import pika
import proton

import harness
from logins import definitions, hashed


def close(connection):
    with contextlib.suppress(pika.exceptions.AMQPError):
        connection.close()


class Limits(harness.Case):
    shared = dict(count=3, tls=True)

    def user(self, limits=''):
        return self.cluster.user(self.name, f'--manage * --consume * {limits}')

    def connect(self, node, user, **parameters):
        """None if a limit refuses it."""
        try:
            connection = self.cluster.nodes[node].pika(user, **parameters)
        except pika.exceptions.AMQPConnectionError as error:
            self.assertRegex(repr(error), r'530.*connection limit \(\d+\) is reached')
            return None
        self.addCleanup(close, connection)
        return connection

    def test_all_protocols_count_also_from_before_the_limit(self):
        user, (_, n2, n3) = self.user(), self.cluster.nodes
        self.cluster.cli('mailbox create q')
        held, other = self.connect(0, user), n2.proton(user)
        native = n3.background('consume q', user=user)
        harness.until(lambda: self.cluster.json('user show', user.name)['connections'] == 3, 'three connections')
        self.cluster.cli('user update --max-connections 3', user.name)
        self.assertRegex(n2.cli('mailbox list', user=user, check=False).stderr, r'user connection limit \(3\)')
        with self.assertRaisesRegex(proton.ConnectionException, 'resource-limit-exceeded'):
            n3.proton(user).create_sender('q')
        for i in range(1, 7):
            self.assertIsNone(self.connect(i % 3, user))
            held.close()
            held = self.connect(i % 3, user)
        self.assertIn('connections: 3 of at most 3', self.cluster.cli('user show', user.name).stdout)
        harness.until(lambda: [self.cluster.controller().metric(f'mailroom_user_connections{end}', user=user.name)
                               for end in ('', '_limit')] == [3, 3], 'the metrics')
        other.close()
        self.assertTrue(self.connect(0, user))
        harness.end(native)
        harness.until(lambda: self.connect(0, user), 'the place of the killed client')
        self.cluster.cli('user update --max-connections none', user.name)
        self.assertTrue(self.connect(1, user))

    def test_a_crowd_gets_exactly_the_limit(self):
        user = self.user('--max-connections 7')
        with concurrent.futures.ThreadPoolExecutor(18) as pool:
            self.assertEqual(sum(map(bool, pool.map(lambda i: self.connect(i % 3, user), range(18)))), 7)

    def test_channels_and_sessions(self):
        user = self.user('--max-channels 2')
        first, second = self.connect(0, user), self.connect(1, user)
        channels = [first.channel(), first.channel()]
        with self.assertRaisesRegex(proton.ConnectionException, r'user limit of \(2\)'):
            self.cluster['n3'].proton(user).create_sender(None)
        channels[0].close()
        second.channel()
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, r'530.*user limit of \(2\)'):
            second.channel()
        first.channel()

    def test_a_virtual_host(self):
        self.cluster.cli('vhost create small --max-connections 2')
        users = self.user(), None, None
        admitted = [bool(self.connect(i, user, virtual_host='small')) for i, user in enumerate(users)]
        self.assertEqual(admitted, [True, True, False])
        self.assertTrue(self.connect(2, None))
        self.assertEqual(self.cluster.json('vhost show small', user=users[0])['usage']['connections'], 2)

    def test_limits_are_imported_and_exported(self):
        limited = dict(hashed('imported'), limits={'max-connections': 0, 'max-channels': -1})
        applied = self.cluster.json('definitions apply -', input=definitions([limited], []))
        self.assertEqual(applied['not_carried_over'], [])
        exported = self.cluster.cli('definitions export').stdout
        self.cluster.cli('user delete imported')
        self.cluster.cli('definitions apply -', input=exported)
        shown = self.cluster.json('user show imported')
        self.assertEqual((shown['max_connections'], shown['max_channels']), (0, None))

    def test_places_outlive_the_controller_but_not_their_process_or_node(self):
        user, victim = self.user('--max-connections 1'), self.cluster.controller()
        there = self.cluster.nodes.index(victim)
        self.assertTrue(self.connect(there, user))
        victim.kill('controller')
        self.assertIsNone(self.connect(there - 1, user))
        victim.kill('amqp')
        self.connect(there - 1, user).close()
        harness.until(victim.listening, 'the new amqp process')
        self.assertTrue(self.connect(there, user))
        victim.kill()
        self.assertTrue(self.connect(there - 1, user))
        self.cluster.start()


if __name__ == '__main__':
    harness.main()
