# SPDX-License-Identifier: Apache-2.0
"""Many logins at once wait for their checks. A login that cannot be checked does not look like a wrong one."""

import concurrent.futures
import signal

import pika

import harness
from logins import SASL_AUTH, SASL_OK, SASL_TEMP, sasl_outcome

USERS = 40  # more than are checked at a time for one address


def outcome_091(node, user):
    try:
        node.pika(user).close()
        return 'open'
    except pika.exceptions.AMQPConnectionError as error:
        return repr(error)


class LoginQueue(harness.Case):
    shared = dict(tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(USERS))

    def create(self, name):
        self.cluster.cli(f'user create {name} --observe')
        return harness.User(name, self.cluster.folder / f'{name}.credentials')

    def test_all_of_a_storm_get_in(self):
        users = [self.create(f'service{n}') for n in range(USERS)]
        self.cluster.user('newest')  # the gateway knows them all
        self.node.signal(signal.SIGSTOP, 'amqp')  # so that they arrive together
        outcomes = [self.pool.submit(sasl_outcome if n % 2 else outcome_091, self.node, user)
                    for n, user in enumerate(users)]
        self.node.signal(signal.SIGCONT, 'amqp')
        self.assertEqual([o.result() for o in outcomes], ['open', SASL_OK] * (USERS // 2))

    def test_wrong_credentials_are_named(self):
        user = self.cluster.user('known')
        user.name = 'unknown'
        old, new = (self.pool.submit(login, self.node, user) for login in (outcome_091, sasl_outcome))
        self.assertRegex(old.result(), 'Authentication.*403')
        self.assertEqual(new.result(), SASL_AUTH)

    def test_a_passing_fault_is_no_wrong_password(self):
        user = self.cluster.user('patient', '--observe')
        self.node.signal(signal.SIGSTOP, 'gateway')
        try:
            old, new = (self.pool.submit(login, self.node, user) for login in (outcome_091, sasl_outcome))
            self.assertIn(self.node.http('/metrics', user)[0], (503, 504))
            self.assertRegex(old.result(), '320.*cannot be checked now')
            self.assertNotIn('Authentication', old.result())
            self.assertEqual(new.result(), SASL_TEMP)
        finally:
            self.node.signal(signal.SIGCONT, 'gateway')
        harness.until(lambda: outcome_091(self.node, user) == 'open', 'the login')


if __name__ == '__main__':
    harness.main()
