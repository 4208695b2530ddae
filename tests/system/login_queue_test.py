# SPDX-License-Identifier: Apache-2.0
"""Many logins at once wait for their checks. A login that cannot be checked does not look like a wrong one."""

import concurrent.futures
import signal
import socket
import struct

import pika

import harness

SASL_OK, SASL_AUTH, SASL_TEMP = 0, 1, 4
USERS = 40  # more than are checked at a time for one address


def sasl_outcome(node, user):
    """The code with which an AMQP 1.0 login ends."""
    response = f'\0{user.name}\0{user.secret}'.encode()
    fields = b'\xa3\x05PLAIN\xa0' + bytes([len(response)]) + response
    init = b'\0\x53\x41\xc0' + bytes([len(fields) + 1, 2]) + fields
    with socket.create_connection((node.address, node.amqp_port), harness.PATIENCE) as plain:
        with node.cluster.ssl_context().wrap_socket(plain, server_hostname=node.address) as secured:
            secured.sendall(b'AMQP\3\1\0\0' + struct.pack('>IBBH', len(init) + 8, 2, 1, 0) + init)
            replies = secured.makefile('rb')
            replies.read(8)
            for _ in ('mechanisms', 'outcome'):
                frame = replies.read(int.from_bytes(replies.read(4), 'big') - 4)
            return frame[frame.rindex(b'\x50') + 1]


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
