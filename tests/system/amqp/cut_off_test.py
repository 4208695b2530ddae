# SPDX-License-Identifier: Apache-2.0
"""After amqp.close_when_cut_off, AMQP clients leave a node that is cut off."""

import contextlib
import signal

import pika
import proton
import proton.handlers
import proton.reactor
import proton.utils

import harness
import network
from cut_offs import CLOSING, EVENT, REASON, Case
from harness import until
from held_publishers import MIB
from lean import guest, frames


class Mover(proton.handlers.MessagingHandler):
    """An AMQP 1.0 client that notes the first of its addresses that admits it."""

    def __init__(self, urls: list[str]):
        super().__init__()
        self.urls, self.reached = urls, ''

    def on_start(self, event: proton.Event) -> None:
        event.container.connect(urls=self.urls, reconnect=[0, 0.1])

    def on_connection_opened(self, event: proton.Event) -> None:
        self.reached = event.connection.connected_address
        event.connection.close()


class Leaving(Case):
    def test_clients_move_and_held_messages_stay(self):
        cluster = self.start(3, {**CLOSING, 'processes': {'amqp': 2}}, network=self.net)
        lost, other = cluster['n3'], cluster['n1']
        bystander, connections, one = other.pika(), [lost.pika() for _ in range(4)], self.proton(lost)
        channel = connections[0].channel()
        channel.queue_declare('jobs', durable=True)
        channel.queue_bind('jobs', 'amq.fanout')
        sender, declarer = one.create_sender(channel.queue_declare('one').method.queue), lost.pika().channel()
        self.net.cut(lost)
        sender.link.send(proton.Message(b'held', inferred=True))
        one.wait(lambda: not sender.link.queued and not one.conn.transport.pending())
        texts = [str(number) for number in range(20)]
        for text in texts:
            channel.basic_publish('amq.fanout', '', text)
        self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, REASON, declarer.queue_declare, 'waits')
        for connection in connections:
            self.expect_close(connection)
        with self.assertRaisesRegex(proton.utils.ConnectionClosed, 'amqp:connection:forced.*cut off'):
            one.wait(lambda: False)
        self.expect_refusal(lost)
        addresses = [pika.ConnectionParameters(node.address, node.amqp_port) for node in (lost, other)]
        with pika.BlockingConnection(addresses) as moved:
            moved.channel().queue_declare('moved')
        mover = Mover([lost.amqp_url(), other.amqp_url()])
        proton.reactor.Container(mover).run()
        self.assertIn(other.address, mover.reached)
        self.net.heal()
        self.await_contact(lost)
        lost.pika().channel().queue_declare('back')
        self.assertEqual([message['body'] for message in other.consume('jobs', len(texts))], texts)
        self.assertEqual(other.consume('one', 1)[0]['body'], 'held')
        bystander.channel().queue_declare('undisturbed')
        self.assertRegex(lost.cli('--json events').stdout, f'"cut-off".*{EVENT}')

    def test_a_reload_reaches_old_processes_and_unread_connections_in_a_one_way_cut(self):
        cluster = self.start(3, {'amqp': {'close_when_cut_off': '0s'}}, network=self.net)
        lost = cluster['n3']
        old = lost.pika()
        old.channel().queue_declare('jobs', durable=True)
        lost.configure({'amqp': {'heartbeat': '50s'}})
        reload = [lost.program, '--config', lost.config_file, '--reload']
        harness.run(reload)
        self.assertEqual(len(lost.pids('amqp')), 2)
        unread = self.enterContext(contextlib.closing(guest(lost)))
        self.net.cut(lost, both_ways=False)
        unread.socket.settimeout(1)
        with self.assertRaises(TimeoutError):
            for _ in range(200):
                unread.socket.sendall(frames('jobs', bytes(MIB // 2)))
        unread.socket.settimeout(harness.PATIENCE)
        lost.configure(CLOSING)
        harness.run(reload)
        self.expect_close(old)
        received = b''
        while REASON.encode() not in received:
            more = unread.socket.recv(MIB)
            self.assertTrue(more)
            received += more
        self.expect_refusal(lost)
        lost.configure({'amqp': {'close_when_cut_off': '0s'}})
        harness.run(reload)
        until(lambda: lost.log().count('accepts AMQP connections again'), 'the end of the refusal')
        lost.pika().channel()

    def test_the_default_closes_the_clients_of_a_node_whose_peers_are_silent(self):
        last, *others = self.start(3).nodes
        connection = last.pika()
        for node in others:
            node.signal(signal.SIGSTOP)
        self.expect_close(connection)
        until(lambda: f'{EVENT} 10.' in last.log(), 'the event')
        others[0].kill()  # the other one is no majority
        until(lambda: 'accepts AMQP connections again' in last.log(), 'the end of the refusal')
        last.pika()
        others[1].kill()


if __name__ == '__main__':
    network.main()
