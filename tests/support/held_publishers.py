# SPDX-License-Identifier: Apache-2.0
"""AMQP publishers whose messages a node has to hold."""

import contextlib

from pika import spec
from proton import Delivery, Message
from proton.reactor import AtMostOnce

import harness
from harness import until
from lean import guest

MIB = 1 << 20
BEYOND_BUFFERS = 60  # MiB: a node reads 16 of a blocked connection, and the kernel's buffers can grow to 36
TEXTS = [str(i) for i in range(20)]


def blocked(node):
    """The reasons of the node's blocked connections."""
    return [c['blocked'] for c in node.json('connection list')['connections'] if c['blocked']]


def stored(node, mailbox):
    return node.json('mailbox show', mailbox)['partitions'][0]['messages']


class Publishers(harness.Case):
    def wire(self, node, *methods, **options):
        wire = self.enterContext(contextlib.closing(guest(node, **options)))
        wire.send_on(1, *methods)
        wire.methods(len(methods))
        return wire

    def proton(self, node):
        connection = node.proton()
        self.addCleanup(lambda: connection.conn and connection.conn.transport.close_tail())
        return connection

    def expect_held(self, node, begin, end, reason):
        """Publishes in every way between begin() and end(). All messages arrive once and in order."""
        queues = ['plain', 'confirmed', 'committed', 'left', 'right', 'one', 'settled']
        connection, notices = node.pika(), []
        connection.add_on_connection_blocked_callback(lambda _, frame: notices.append(frame.method.reason))
        connection.add_on_connection_unblocked_callback(lambda *_: notices.append('unblocked'))
        channel = connection.channel()
        for queue in queues:
            channel.queue_declare(queue, durable=True)
        for queue in ('left', 'right'):
            channel.queue_bind(queue, 'amq.fanout')
        confirmed, committed = self.wire(node, spec.Confirm.Select()), self.wire(node, spec.Tx.Select())
        one = self.proton(node)
        sender, settled = one.create_sender('one'), one.create_sender('settled', options=AtMostOnce())
        begin()
        deliveries = []
        for text in TEXTS:
            channel.basic_publish('', 'plain', text)
            channel.basic_publish('amq.fanout', '', text)
            confirmed.publish_texts('confirmed', text)
            committed.publish_texts('committed', text)
            deliveries.append(sender.link.send(Message(text.encode(), inferred=True)))
            settled.send(Message(text.encode(), inferred=True))
        committed.send_on(1, spec.Tx.Commit())
        one.wait(lambda: not sender.link.queued and not settled.link.queued and not one.conn.transport.pending())
        until(lambda: connection.process_data_events() or notices, 'connection.blocked')
        self.assertEqual(notices, [reason])
        end()
        until(lambda: connection.process_data_events() or notices[-1] == 'unblocked', 'connection.unblocked')
        self.assertEqual(committed.methods(1), ['Tx.CommitOk'])
        confirmed.send_on(1, spec.Channel.Close(200, '', 0, 0))
        self.assertEqual(set(iter(lambda: confirmed.methods(1)[0], 'Channel.CloseOk')), {'Basic.Ack'})
        one.wait(lambda: all(d.remote_state for d in deliveries))
        self.assertEqual({d.remote_state for d in deliveries}, {Delivery.ACCEPTED})
        for queue in queues:
            until(lambda: stored(node, queue) >= len(TEXTS), f'the messages of {queue}')
            channel.basic_publish('', queue, 'end')
            self.assertEqual([m['body'] for m in node.consume(queue, len(TEXTS) + 1)], [*TEXTS, 'end'], queue)
