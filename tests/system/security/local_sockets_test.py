# SPDX-License-Identifier: Apache-2.0
"""The local sockets of a node accept each process only in its own role. tests/cluster/intruder.c makes the calls from
inside the processes."""

import base64
import ctypes
import ctypes.util
import hashlib
import os
import shutil
import socket
import ssl
import struct

import harness
import earlier
from harness import until

HELLO, WELCOME, FAIL, CENSUS_ASK = 1, 2, 3, 115
ROLES = 'controller', 'gateway', 'shard', 'admin', 'amqp'
LOCAL = '127.0.0.1:0'


def field(number, value):
    """Protobuf, for small numbers and fewer than 128 bytes."""
    return bytes([number << 3, value]) if isinstance(value, int) else bytes([number << 3 | 2, len(value)]) + value


def receive(link):
    size, kind, _ = struct.unpack('<III', link.recv(12))
    return kind, link.recv(size - 8)


def ask(link, kind, header):
    link.sendall(struct.pack('<III', len(header) + 8, kind, len(header)) + header)
    return receive(link)


def hello(link, fields):
    frame_bytes_max = b'\x20\x80\x80\x40'
    return ask(link, HELLO, field(1, 9) + field(2, 10) + frame_bytes_max + fields)


def identity(role, node='n1'):
    member = b'\x39' + struct.pack('<Q', 77)
    return field(7, field(1, b'test') + field(3, node.encode()) + field(4, role.encode()) + field(5, 3) + member)


def login(user, challenge):
    sodium = ctypes.CDLL(ctypes.util.find_library('sodium'))
    public, private, signature = (ctypes.create_string_buffer(size) for size in (32, 64, 64))
    binding = hashlib.blake2b(challenge, digest_size=32, key=b'mailroom local login\0').digest()
    text = b'mailroom login 1\0' + binding + user.name.encode()
    sodium.crypto_sign_seed_keypair(public, private, base64.urlsafe_b64decode(user.secret[5:] + '='))
    sodium.crypto_sign_detached(signature, None, text, ctypes.c_ulonglong(len(text)), private)
    return field(8, field(1, user.name.encode()) + field(2, public.raw) + field(3, signature.raw))


def path_of(node, role):
    return next((node.folder / 'run').glob(f'{role}*.sock'))


def own_addresses(node):
    return {(c['name'], c['address']) for c in node.json('connection list')['connections'] if c['internal']}


def wait_until_local(node):
    until(lambda: own_addresses(node) == {('amqp', LOCAL), ('dashboard', LOCAL)}, 'local sockets')


def round_trip(channel):
    channel.queue_declare('q', durable=True)
    channel.basic_publish('', 'q', b'text')
    until(lambda: channel.basic_get('q', auto_ack=True)[0], 'the message')


class Intruders(harness.Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(harness.Cluster(
            tls=True, start=False, program=harness.BUILD / 'tests/cluster/mailroomd_intruder',
            config={'processes': {'gateway': 2, 'amqp': 1}}))
        cls.node, cls.intruders = cls.cluster['n1'], {}
        cls.node.env['INTRUDER_SOCKET'] = path = str(cls.cluster.folder / 'orders')
        cls.orders = cls.enterClassContext(socket.create_server(path, family=socket.AF_UNIX))
        cls.orders.settimeout(harness.PATIENCE)
        cls.cluster.start()
        until(lambda: 'is ready' in cls.node.log(), 'all processes')

    def do(self, role, verb, what):
        """Returns the descriptors that the process has opened, or raises its error."""
        pid = self.node.pids(role)[0]
        while pid not in self.intruders:
            link = self.enterClassContext(self.orders.accept()[0])
            link.settimeout(harness.PATIENCE)
            self.intruders[link.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED)] = link
        self.intruders[pid].sendall(struct.pack('16s240s', verb.encode(), str(what).encode()))
        reply, descriptors, _, _ = socket.recv_fds(self.intruders[pid], 8, 1)
        if error := struct.unpack('HHI', reply)[1]:
            raise OSError(error, os.strerror(error))
        return descriptors

    def connect(self, role, to):
        """role None: from this process, which the supervisor has not started."""
        path = str(path_of(self.node, to))
        link = socket.socket(socket.AF_UNIX, fileno=self.do(role, 'connect', path)[0] if role else None)
        link.settimeout(harness.PATIENCE)
        if not role:
            link.connect(path)
        return self.enterContext(link)

    def test_each_process_has_only_its_own_role(self):
        accepted = {(role, claimed, to) for role in (*ROLES, None) for claimed in (*ROLES, '')
                    for to in ('controller', 'shard') if not role == claimed == to == 'controller'
                    and hello(self.connect(role, to), identity(claimed))[0] == WELCOME}
        self.assertEqual(accepted, {('gateway', 'gateway', 'controller'), ('amqp', 'amqp', 'controller'),
                                    ('gateway', 'gateway', 'shard'), ('controller', 'controller', 'shard')})
        self.assertEqual([role for role in (*ROLES, None) if receive(self.connect(role, 'gateway'))[0] != FAIL],
                         ['admin', 'amqp'])
        self.assertEqual(hello(self.connect('gateway', 'shard'), identity('gateway', 'n2'))[0], FAIL)

    def test_the_controller_answers_nothing_before_hello(self):
        self.assertIn(b'expected HELLO', ask(self.connect('admin', 'controller'), CENSUS_ASK, b'')[1])

    def test_the_supervisor_takes_no_order_from_a_child(self):
        self.do('controller', 'reload', path_of(self.node, 'supervisor'))
        until(lambda: 'refused an order' in self.node.log(), 'the refusal')
        self.assertNotIn('reload of node', self.node.log())

    def test_a_login_is_needed_and_counts_once(self):
        first, second, third = links = [self.connect('amqp', 'gateway') for _ in range(3)]
        challenges = [receive(link)[1][-32:] for link in links]
        signed = login(self.cluster.admin, challenges[0])
        self.assertEqual(hello(first, signed)[0], WELCOME)
        self.assertIn(b'wrong credentials', hello(second, signed)[1])
        self.assertIn(b'login required', hello(third, identity('gateway'))[1])

    def test_amqp_cannot_take_the_place_of_a_gateway(self):
        for verb, what in (('unlink', path_of(self.node, 'gateway')), ('share', self.node.client_port),
                           ('bind', self.node.folder / 'run/gateway-0.99.sock'), ('write', '/proc/self/fd/5')):
            with self.subTest(verb), self.assertRaisesRegex(OSError, 'not permitted|not implemented'):
                self.do('amqp', verb, what)

    def test_amqp_has_no_key_of_a_gateway(self):
        keys = self.cluster.secure / 'n1'
        line = (keys / 'gateway.key').read_text().splitlines()[2]
        for owner, secret in ('gateway', line), ('admin', 'mrs1_'):
            self.do(owner, 'know', secret)
            self.assertRaises(OSError, self.do, 'amqp', 'know', secret)
        for path in (keys / 'gateway.key', f'/proc/{self.node.pids("gateway")[0]}/mem',
                     f'/proc/{self.node.process.pid}/fd/0'):
            self.assertRaises(PermissionError, self.do, 'amqp', 'read', path)
        context = self.cluster.ssl_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_alpn_protocols(['mailroom/1'])
        context.load_cert_chain(keys / 'admin.crt', keys / 'admin.key')
        shard = socket.create_connection((self.node.address, self.node.cluster_port + 1), harness.PATIENCE)
        with context.wrap_socket(shard) as link:
            self.assertIn(b'not valid for the gateway', hello(link, identity('gateway', 'n2'))[1])


class Changes(harness.Case):
    def test_a_false_socket_gets_no_byte(self):
        node = self.start(tls=True)['n1']
        path = path_of(node, 'gateway')
        real = path.rename(path.with_name('real'))
        with socket.create_server(str(path), family=socket.AF_UNIX) as false:
            channel = self.enterContext(node.pika()).channel()
            round_trip(channel)
            false.settimeout(harness.PATIENCE)
            with false.accept()[0] as link:
                self.assertEqual(link.recv(1), b'')
        self.assertIn(f'pid {os.getpid()} listens there', node.log())
        real.rename(path)
        wait_until_local(node)
        self.assertEqual(node.metric('mailroom_sessions_plain'), 0)

    def test_restarts_and_an_upgrade_from_the_last_release_and_back(self):
        earlier.LAST.build()
        cluster = self.start(tls=True, program=earlier.LAST.mailroomd, config=lambda node: {
            'upgrade_from': node.cluster.folder, 'processes': {'gateway': 1, 'amqp': 1}})
        node = cluster['n1']
        shutil.copy(harness.MAILROOMD, cluster.folder / 'next')
        shutil.copy(earlier.LAST.mailroomd, cluster.folder / 'previous')
        channels = []
        for binary in 'next', 'previous', 'next':
            channels.append(node.pika().channel())
            node.cli(f'node upgrade n1 --binary {binary}')
            for channel in channels:
                round_trip(channel)
            until(lambda: sum(c['protocol'] != 'native' for c in node.json('connection list')['connections'])
                  == len(channels), 'the controller to reach all old processes')
        for role in 'gateway', 'shard', 'controller', 'admin':
            node.kill(role)
            cluster.wait()
            wait_until_local(node)
            round_trip(channels[1])
        self.assertNotIn('refused the connection from pid', node.log())


if __name__ == '__main__':
    harness.main()
