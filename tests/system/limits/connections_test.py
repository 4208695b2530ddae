# SPDX-License-Identifier: Apache-2.0
"""Connections as an operator sees them, and AMQP connections when descriptors or memory run out."""

import contextlib
import ctypes
import resource
import socket
import types

import pika
import proton
import proton.utils

import harness


def ignore(*_):
    pass


class Listing(harness.Case):
    shared = dict(count=3)

    def listed(self, **wanted):
        """Through n1; the clients are on other nodes."""
        return [c for c in self.cluster['n1'].json('connection list')['connections'] if wanted.items() <= c.items()]

    def one(self, **wanted):
        """A client that moves to another node has two for a moment."""
        return harness.until(lambda: len(found := self.listed(**wanted)) == 1 and found[0],
                             f'one connection with {wanted}')

    def close(self, entry):
        self.cluster['n1'].cli('connection close', entry['id'])

    def test_a_client_of_0_9_1_is_named_and_closed(self):
        connection = self.cluster['n2'].pika(credentials=pika.PlainCredentials('ann', 'x'),
                                             client_properties={'connection_name': 'billing'})
        channel = connection.channel()
        channel.queue_declare(self.name)
        channel.basic_qos(prefetch_count=1)
        channel.basic_consume(self.name, ignore)
        self.cluster.cli(f'publish {self.name} x --count 2')
        entry = self.one(name='billing', user='ann', node='n2', protocol='amqp-0-9-1', consumers=1)
        self.assertIn(entry['address'], harness.run(['ss', '-Htn', f'dport = {self.cluster["n2"].amqp_port}']).stdout)
        for command in ('mailbox show', 'explain'):
            def names_it():
                text = self.cluster.cli(command, self.name, check=False).stdout
                return all(word in text for word in ('billing', 'ann', entry['address']))
            harness.until(names_it, f'the client in {command}')
        self.close(entry)
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320.*administrator'):
            connection.sleep(harness.PATIENCE)
        self.assertEqual(len(self.cluster.consume(self.name, 2)), 2)

    def test_only_the_own_connections_of_a_node_are_hidden(self):
        node = self.cluster['n1']
        with node.pika(client_properties={'connection_name': 'amqp'}) as connection:
            channel = connection.channel()
            channel.queue_declare(self.name)
            channel.basic_consume(self.name, ignore)
            self.one(name='amqp', protocol='amqp-0-9-1', consumers=1, internal=False)
            own = [self.one(name=name, node='n1', internal=True)['id'] for name in ('amqp', 'dashboard')]
            for option in '', '--all':
                rows = [line.split() for line in node.cli('connection list --node n1 ' + option).stdout.splitlines()]
                self.assertEqual([id for id in own if id in (row[0] for row in rows)], own if option else [])
                self.assertEqual(sum(row[5] == '1' for row in rows), 1, rows)

    def test_a_native_client_cannot_pass_for_the_node(self):
        class Options(ctypes.Structure):
            _fields_ = [('struct_size', ctypes.c_size_t), ('servers', ctypes.c_char_p), ('name', ctypes.c_char_p)]
        node, library = self.cluster['n1'], ctypes.CDLL(harness.BUILD / 'client/lib/libmailroom.so')
        for name in 'amqp', 'dashboard':
            client = ctypes.c_void_p()
            options = Options(ctypes.sizeof(Options), node.server.encode(), name.encode())
            self.assertEqual(library.mr_client_open(ctypes.byref(options), ctypes.byref(client), None), 0)
            self.addCleanup(library.mr_client_close, client, ctypes.c_int64(0), None)
            entry = self.one(name=name, protocol='native', internal=False)
            self.assertIn(entry['address'], node.cli('connection list').stdout)

    def test_a_long_name_is_cut_between_characters(self):
        for name in 'x' + 'ü' * 150, 'ü' * 150:
            with self.cluster['n1'].pika(client_properties={'connection_name': name}) as connection:
                channel = connection.channel()
                channel.queue_declare(self.name)
                channel.basic_qos(prefetch_count=1)
                channel.basic_consume(self.name, ignore)
                self.cluster.cli(f'publish {self.name} x --count 2')
                harness.until(lambda: name[:15] in self.cluster.json('explain', self.name)['findings'][0]['text'])
                for command in f'explain {self.name}', f'mailbox show {self.name}', 'connection list':
                    self.assertNotIn('\\x', self.cluster.cli(command).stdout)

    def test_a_client_of_1_0_is_closed_even_if_it_does_not_answer(self):
        self.cluster.cli('mailbox create', self.name)
        connection = self.cluster['n3'].proton(types.SimpleNamespace(name='bob', secret='x'))
        receiver = connection.create_receiver(self.name)
        entry = self.one(name=connection.container.container_id, user='bob', protocol='amqp-1.0', consumers=1)
        self.cluster['n3'].kill('controller')
        self.close(self.one(address=entry['address']))
        harness.until(lambda: not self.listed(address=entry['address']), 'its end')
        with self.assertRaisesRegex(proton.ProtonException, 'administrator'):
            receiver.receive()
        with self.assertRaisesRegex(harness.Failed, 'not found'):
            self.close(entry)

    def test_a_native_client_connects_again(self):
        self.cluster.cli('mailbox create', self.name)
        consumer = self.cluster['n2'].background('consume --count 1', self.name)
        entry = self.one(name=f'mailroom-{consumer.pid}', protocol='native', consumers=1)
        self.close(entry)
        self.assertNotEqual(self.one(name=entry['name'], consumers=1)['address'], entry['address'])
        self.cluster.cli('publish', self.name, 'still there')
        self.assertEqual(consumer.communicate(timeout=harness.PATIENCE)[0], 'still there\n')

    def test_long_lists_and_dead_nodes(self):
        node = self.cluster['n2']
        init = b'\x00SA\xc0\x0c\x01\xa3\x09ANONYMOUS'
        for _ in range(300):
            client = self.enterContext(socket.create_connection((node.address, node.amqp_port)))
            client.sendall(b'AMQP\3\1\0\0\0\0\0%c\2\1\0\0' % (8 + len(init)) + init +
                           b'AMQP\0\1\0\0\0\0\0\x14\2\0\0\0\0S\x10\xc0\x07\x01\xa1\x04many')
        self.cluster['n3'].kill()
        harness.until(lambda: len({c['id'] for c in self.listed(name='many')}) == 300, 'all connections')
        harness.until(lambda: node.metric('mailroom_amqp_connections') >= 300, 'the metric')
        self.assertFalse(node.json('connection list')['complete'])


class Limits(harness.Case):
    def test_listing_and_closing_need_rights(self):
        cluster = self.start(tls=True)
        plain, observer = cluster.user('plain', '--consume *'), cluster.user('observer', '--observe')
        self.assertIn('observe', cluster.cli('connection list', user=plain, check=False).stderr)
        self.assertIn('observer', cluster.cli('connection list', user=observer).stdout)
        self.assertIn('admin', cluster.cli('connection close n1/2', user=observer, check=False).stderr)

    def test_a_lack_of_descriptors_refuses_connections_but_no_consumers(self):
        node = self.start()['n1']
        first, other = node.pika(), node.proton()
        channel = first.channel()
        channel.queue_declare('q')
        channel.queue_declare('quiet')
        pid, = node.pids('amqp')
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (64, 64))
        with contextlib.ExitStack() as sockets:
            for _ in range(64):
                last = sockets.enter_context(socket.create_connection((node.address, node.amqp_port), harness.PATIENCE))
            self.assertEqual(last.recv(1), b'')
            receivers = [other.create_receiver('quiet' if i else 'q', name=str(i)) for i in range(64)]
            for _ in range(64):
                channel.basic_consume('quiet', ignore)
            channel.basic_publish('', 'q', 'served')
            self.assertEqual(bytes(receivers[0].receive().body), b'served')
        harness.until(lambda: node.metric('mailroom_amqp_connections') == 2, 'free descriptors')
        other.close()
        node.pika().close()
        self.assertEqual(node.pids('amqp'), [pid])
        self.assertEqual(node.log().count('warn refused an AMQP'), 1)

    def test_idle_connections_are_probed(self):
        node = self.start()['n1']
        with node.pika(heartbeat=0):
            harness.until(lambda: 'keepalive' in harness.run(['ss', '-Htno', f'sport = {node.amqp_port}']).stdout,
                          'a keep-alive timer')


if __name__ == '__main__':
    harness.main()
