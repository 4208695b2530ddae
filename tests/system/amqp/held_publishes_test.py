# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""AMQP publishers are held back while the cluster cannot store their messages."""

import concurrent.futures
import contextlib
import os
import signal
import socket

import pika
from pika import spec
from proton import Message
from proton.reactor import AtMostOnce

import harness
import network
import small_disks
from harness import until
from held_publishers import BEYOND_BUFFERS, MIB, Publishers, blocked, stored
from lean import frames

SMALL = {'limits': {'memory': '128MiB', 'message': '1MiB'}, 'failure': {'timeout': '3s'}}


class Shortages(Publishers):
    def test_full_disk(self):
        cluster = self.start(start=False)
        node = cluster['n1']
        small_disks.mount(node, 400)
        cluster.start()
        node.cli('mailbox create probe')

        def fill():
            space = os.statvfs(node.data)
            with open(node.data / 'filler', 'wb') as filler:
                os.posix_fallocate(filler.fileno(), 0, space.f_bavail * space.f_frsize - 8 * MIB)
            until(lambda: 'disk' in node.cli('publish probe x', check=False).stderr, 'a full disk')
        self.expect_held(node, fill, (node.data / 'filler').unlink, 'low on disk')

    def test_full_memory(self):
        node = self.start(config={'limits': {'memory': '64MiB', 'message': '1MiB'}})['n1']
        node.cli('mailbox create ballast --durability none')

        def fill():
            until(lambda: 'memory' in node.cli('publish ballast --count 200', 'x' * 100000, check=False).stderr)

        def purge():
            fill()  # the library gives up meanwhile
            node.cli('mailbox purge ballast')
        self.expect_held(node, fill, purge, 'low on memory')

    def test_missing_majority(self):
        node, *others = self.start(3, SMALL).nodes
        self.expect_held(node, lambda: [other.signal(signal.SIGSTOP) for other in others],
                         lambda: [other.signal(signal.SIGCONT) for other in others], 'waiting for the cluster')

    def test_a_declaration_waits_for_the_majority(self):
        node, *others = self.start(3).nodes
        for other in others:
            other.kill()
        wire = self.wire(node, heartbeat=2)
        wire.send_on(1, spec.Exchange.Declare(exchange='x', type='direct'))
        for _ in range(11):  # a second each; the client library gives up after 10
            self.assertEqual(wire.frame()[0], spec.FRAME_HEARTBEAT)
        others[0].start()
        self.assertEqual(wire.methods(1), ['Exchange.DeclareOk'])

    def test_frozen_gateway(self):
        node = self.start()['n1']
        self.expect_held(node, lambda: node.signal(signal.SIGSTOP, 'gateway'), lambda: node.kill('gateway'),
                         'waiting for the cluster')

    def test_a_full_queue_drops_only_what_does_not_fit(self):
        node = self.start()['n1']
        node.pika().channel().queue_declare('q', arguments={'x-max-length-bytes': 9, 'x-overflow': 'reject-publish'})
        wire = self.wire(node)
        wire.publish_texts('q', 'a', 'far too long', 'b', 'also too long', 'c')
        wire.send_on(1, spec.Queue.Declare(queue='q', passive=True))
        self.assertEqual(wire.methods(1), ['Queue.DeclareOk'])
        one = self.proton(node)
        sender = one.create_sender('q', options=AtMostOnce())
        for body in (b'this is long too', b'd'):
            sender.send(Message(body, inferred=True))
        one.create_sender('q', name='flushes')
        until(lambda: node.metric('mailroom_amqp_dropped_total') == 3, 'the count')
        self.assertEqual([m['body'] for m in node.consume('q', 4)], list('abcd'))
        until(lambda: 'message-dropped' in node.cli('--json events').stdout, 'the event')
        self.assertIn('without confirms: q: the mailbox is full', node.log())


class WithoutLeader(Publishers):
    """The only replica of the mailboxes in self.stuck is on a node that is down."""

    def setUp(self):
        self.cluster = self.start(3, SMALL)
        for i in range(12):
            self.cluster.cli(f'mailbox create stuck{i} --replicas 1')
        leaders = {f'stuck{i}': self.cluster.leader(f'stuck{i}') for i in range(12)}
        self.lost = max(self.cluster.nodes, key=list(leaders.values()).count)
        self.stuck = [name for name, leader in leaders.items() if leader is self.lost]
        self.node = next(node for node in self.cluster.nodes if node is not self.lost)
        self.lost.stop()
        self.node.cli('mailbox create healthy')
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(64))

    def flood(self, wire, queue, count, then=b''):
        def send():  # joining the messages first can take longer than a heartbeat's timeout
            for piece in [frames(queue, bytes(MIB - 1000))] * count + [then]:
                wire.socket.sendall(piece)

        self.addCleanup(self.hang_up, wire)
        return self.threads.submit(send)

    @staticmethod
    def hang_up(wire):
        with contextlib.suppress(OSError):
            wire.socket.shutdown(socket.SHUT_WR)

    def test_the_connection_goes_on_and_a_deletion_ends_the_wait(self):
        self.node.cli('publish healthy job')
        wire = self.wire(self.node, spec.Confirm.Select(), spec.Basic.Get(queue='healthy'))
        for channel, mode in ((2, spec.Tx.Select()), (3, spec.Basic.Qos())):
            wire.send_on(channel, spec.Channel.Open(), mode)
            wire.methods(2)
        for channel in (1, 2, 3):
            wire.socket.sendall(frames(self.stuck[0], b'held', channel))
        wire.send_on(2, spec.Tx.Commit())
        wire.send_on(3, spec.Channel.Close(200, '', 0, 0))
        until(lambda: blocked(self.node), 'a blocked connection')
        wire.send_on(1, spec.Basic.Ack(1))
        until(lambda: stored(self.node, 'healthy') == 0, 'the ack')
        wire.publish_texts('healthy', 'more')
        self.assertEqual(wire.methods(1), ['Basic.Ack'])
        wire.send_on(1, spec.Queue.Delete(queue=self.stuck[0]))
        self.assertCountEqual(wire.methods(4), ['Queue.DeleteOk', 'Basic.Ack', 'Tx.CommitOk', 'Channel.CloseOk'])
        until(lambda: not blocked(self.node), 'the end of the wait')

    def test_an_unread_connection_keeps_its_life_and_its_leases(self):
        self.node.cli('mailbox create jobs --ack-timeout 4s')
        wire = self.wire(self.node, heartbeat=2)
        wire.publish_texts(self.stuck[0], 'first')
        until(lambda: wire.socket.sendall(pika.frame.Heartbeat().marshal()) or blocked(self.node))
        wire.publish_texts('jobs', 'job')
        wire.send_on(1, spec.Basic.Get(queue='jobs'))
        until(lambda: wire.methods(1) == ['Basic.GetOk'] or wire.send_on(1, spec.Basic.Get(queue='jobs')))
        sent = self.flood(wire, self.stuck[0], BEYOND_BUFFERS, pika.frame.Method(1, spec.Basic.Ack(1)).marshal())
        for _ in range(8):  # at least a second each
            until(lambda: wire.frame()[0] == spec.FRAME_HEARTBEAT)
        self.assertFalse(sent.done())
        self.assertIsNone(self.node.pika().channel().basic_get('jobs')[0])
        self.lost.start()
        sent.result(harness.PATIENCE)
        until(lambda: stored(self.node, self.stuck[0]) == BEYOND_BUFFERS + 1 and stored(self.node, 'jobs') == 0,
              'all messages')

    def test_a_peer_that_has_gone_is_noticed(self):
        self.node.cli('publish healthy a b')
        wire = self.wire(self.node, spec.Basic.Get(queue='healthy'))
        wire.frame(), wire.frame()
        sent = self.flood(wire, self.stuck[0], BEYOND_BUFFERS)
        script = ('import sys, proton, proton.utils\n'
                  'c = proton.utils.BlockingConnection(sys.argv[1], timeout=None)\n'
                  'r = c.create_receiver("healthy")\n'
                  'r.receive()\n'
                  's = c.create_sender(sys.argv[2])\n'
                  'for _ in range(30): s.link.send(proton.Message(bytes(1000000)))\n'
                  'c.wait(lambda: False)')
        one = self.node.spawn(['/usr/bin/python3', '-c', script, self.node.amqp_url(), self.stuck[1]])
        until(lambda: len(blocked(self.node)) == 2, 'two blocked connections')
        self.hang_up(wire)
        self.assertIsInstance(sent.exception(), OSError)
        wire.close()
        harness.end(one)
        until(lambda: not blocked(self.node), 'the end of both')
        self.assertCountEqual([m['body'] for m in self.node.consume('healthy', 2)], 'ab')

    def test_held_messages_leave_room_for_others(self):
        before = self.node.memory('amqp')
        for i in range(48):
            self.flood(self.wire(self.node), self.stuck[i % len(self.stuck)], 10)
            until(lambda: i > 3 or len(blocked(self.node)) > i, 'a blocked connection')
        until(lambda: len(blocked(self.node)) == 48, 'all to be blocked')
        channel = self.node.pika().channel()
        channel.confirm_delivery()
        channel.queue_bind('healthy', 'amq.fanout')
        channel.queue_bind(channel.queue_declare('copy', durable=True).method.queue, 'amq.fanout')
        for _ in range(20):
            channel.basic_publish('amq.fanout', '', bytes(MIB - 1000))
        self.assertLess(self.node.memory('amqp') - before, 80 * MIB)  # of 480 MiB that were offered


if __name__ == '__main__':
    network.main()
