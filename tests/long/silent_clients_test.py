#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""AMQP clients that vanish or freeze lose their messages and queues; a slow one keeps them. Waits over two minutes."""

import socket
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))

import harness  # noqa: E402
import network  # noqa: E402

# Both programs consume from a queue, and then neither read nor send.
PIKA = '''
import pika, signal, sys
channel = pika.BlockingConnection(pika.URLParameters(sys.argv[1] + '?heartbeat=0')).channel()
channel.queue_declare(sys.argv[2], exclusive=True)
channel.basic_consume(sys.argv[2], print)
print('ready', flush=True)
signal.pause()
'''
PROTON = '''
import proton.utils, signal, sys
connection = proton.utils.BlockingConnection(sys.argv[1])
links = connection.create_receiver(sys.argv[2], credit=100), connection.create_sender(sys.argv[2])
print('ready', flush=True)
signal.pause()
'''


class Silent(harness.Case):
    def test_a_client_that_never_logs_in_is_closed(self):
        node = self.start()['n1']
        clients, address = [], (node.address, node.amqp_port)
        for greeting in b'', b'AMQP\0\0\x09\x01', b'AMQP\3\1\0\0':
            clients.append(self.enterContext(socket.create_connection(address, harness.PATIENCE)))
            clients[-1].sendall(greeting)
        for client in clients:
            while client.recv(4096):
                pass
        harness.until(lambda: 'no login within' in node.log(), 'the reason')

    def test_silent_clients(self):
        net = self.enterContext(network.Network())
        node, vanishing = self.start(network=net)['n1'], net.host()
        node.cli('mailbox create frozen --ack-timeout 1h')
        for queue, program, prefix in (('idle', PIKA, vanishing.prefix), ('sent-to', PIKA, vanishing.prefix),
                                       ('slow', PIKA, []), ('frozen', PROTON, [])):
            client = node.spawn([*prefix, sys.executable, '-c', program, node.amqp_url(), queue])
            self.assertEqual(client.stdout.readline(), 'ready\n')
        net.cut(vanishing)
        node.cli('publish sent-to x')
        for queue in ('slow', 'frozen'):
            node.cli('publish --lines', queue, input=('x' * 200000 + '\n') * 100)

        def mailboxes():
            return [m['name'] for m in node.json('mailbox list')['mailboxes']]

        def ready():
            return node.json('mailbox show frozen')['partitions'][0]['subscriptions'][0]['ready']
        harness.until(lambda: ready() < 100, 'deliveries')
        harness.until(lambda: mailboxes() == ['frozen', 'slow'], 'the end of the vanished clients', 150)
        harness.until(lambda: ready() == 100, 'the messages of the frozen client', 150)
        self.assertIn('slow', mailboxes())


if __name__ == '__main__':
    network.main()
