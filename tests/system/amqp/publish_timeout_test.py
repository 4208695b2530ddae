# SPDX-License-Identifier: Apache-2.0
"""With amqp.publish_timeout, a held publish gets its nack."""

import pika
from pika import spec
from proton import Delivery, Message

import harness
from harness import until
from held_publishers import BEYOND_BUFFERS, MIB, Publishers, stored
from lean import frames

CONFIG = {'amqp': {'publish_timeout': '1s'}, 'limits': {'memory': '64MiB', 'message': '1MiB'}}


def reply(wire):
    while (frame := wire.frame())[0] != spec.FRAME_METHOD:
        pass
    return pika.frame.decode_frame(frame)[1].method


class Timeout(Publishers):
    def expect_nacks(self, node, begin, end):
        channel = node.pika().channel()
        for queue in ('q', 'other'):
            channel.queue_declare(queue, durable=True)
            channel.queue_bind(queue, 'amq.fanout')
        confirmed, committed = self.wire(node, spec.Confirm.Select()), self.wire(node, spec.Tx.Select())
        plain, one = self.wire(node), self.proton(node)
        sender = one.create_sender('q')
        begin()
        for wire in (plain, confirmed, committed):
            wire.publish_texts('q', 'held')
        committed.send_on(1, spec.Tx.Commit())
        confirmed.socket.sendall(frames('', b'held', exchange='amq.fanout'))
        outcome = sender.send(Message('held'), error_states=[]).remote_state
        self.assertIn(outcome, (Delivery.RELEASED, Delivery.MODIFIED))
        self.assertEqual((reply(plain).reply_code, reply(committed).reply_code), (506, 406))
        confirmed.socket.sendall(frames('q', bytes(MIB // 2)) * BEYOND_BUFFERS)
        self.assertEqual(set(confirmed.methods(2 + BEYOND_BUFFERS)), {'Basic.Nack'})
        end()
        sent = []
        until(lambda: sent.append(confirmed.publish_texts('q', 'later')) or confirmed.methods(1) == ['Basic.Ack'],
              'an ack')
        return len(sent)

    def test_full_memory(self):
        node = self.start(config=CONFIG)['n1']
        node.cli('mailbox create ballast --durability none')

        def fill():
            until(lambda: 'memory' in node.cli('publish ballast --count 200', 'x' * 100000, check=False).stderr)
        later = self.expect_nacks(node, fill, lambda: node.cli('mailbox purge ballast'))
        self.assertLessEqual(stored(node, 'q') + stored(node, 'other'), later)

    def test_missing_majority(self):
        cluster = self.start(3, CONFIG)
        node, *others = cluster.nodes
        self.expect_nacks(node, lambda: [other.kill() for other in others], cluster.start)


if __name__ == '__main__':
    harness.main()
