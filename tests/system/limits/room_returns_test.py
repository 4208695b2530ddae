# SPDX-License-Identifier: Apache-2.0
"""Publishers go on soon after there is room, however much they have waiting. Until then, they retry slowly."""

import contextlib
import time

from pika import spec
from proton import Delivery, Message

import harness
import lean
from harness import until

CONFIG = {'limits': {'memory': '256MiB', 'message': '1MiB'}}
QUEUES = 120
LARGE = bytes(900 << 10)
SOON_S = 20  # for a busy machine; retries at their own pace would reach the last queue after 50 s


class RoomReturns(harness.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.start(1, CONFIG)
        self.node = self.cluster['n1']

    def connect(self, vhost='/'):
        connection = lean.Connection((self.node.address, self.node.amqp_port), vhost=vhost,
                                     capabilities={'connection.blocked': True})
        self.addCleanup(connection.drop)
        connection.call(spec.Confirm.Select())
        return connection

    def fan_out(self, vhost='/'):
        connection = self.connect(vhost)
        for number in range(QUEUES):
            connection.call(spec.Queue.Declare(queue=f'q{number}', durable=True))
            connection.call(spec.Queue.Bind(queue=f'q{number}', exchange='amq.fanout'))
        connection.publish('amq.fanout', '')  # to known queues, all copies of the next message leave at once
        connection.await_confirms()
        return connection

    def block(self, connection):
        connection.publish('amq.fanout', '', body=LARGE)
        self.assertIsInstance(connection.reply(), spec.Connection.Blocked)
        until(lambda: self.refusals_in_a_second() <= 6, 'the retries to slow down')

    def refusals_in_a_second(self):
        before = self.node.metric('mailroom_refused_messages_total')
        time.sleep(1)
        return self.node.metric('mailroom_refused_messages_total') - before

    def fill_memory(self):
        self.do('mailbox create ballast --durability none')
        until(lambda: 'memory' in self.node.cli('publish ballast --count 500', 'x' * 100000, check=False).stderr)

    @contextlib.contextmanager
    def soon(self):
        began = time.monotonic()
        yield
        self.assertLess(time.monotonic() - began, SOON_S)

    def expect_going_on(self, connection):
        self.assertCountEqual(connection.methods(2), ['Basic.Ack', 'Connection.Unblocked'])

    def test_after_full_memory(self):
        broadcaster, one = self.fan_out(), self.node.proton()
        self.addCleanup(one.close)
        self.do('mailbox create orders')
        sender = one.create_sender('orders')
        self.fill_memory()
        self.block(broadcaster)
        order = sender.link.send(Message(b'order', inferred=True))
        one.wait(lambda: not sender.link.queued and not one.conn.transport.pending())
        until(lambda: sum(bool(c['blocked']) for c in self.node.json('connection list')['connections']) == 2)
        self.do('mailbox purge ballast')
        with self.soon():
            one.wait(lambda: order.remote_state == Delivery.ACCEPTED)
            self.expect_going_on(broadcaster)

    def test_after_the_limit_of_a_host(self):
        self.do('vhost create a --max-messages 1000')
        broadcaster = self.fan_out('a')
        self.do('vhost update a --max-messages 1')
        until(lambda: self.node.json('mailbox show vh.a.q0')['partitions'][0]['reason'] == 'vhost-full', 'the limit')
        self.block(broadcaster)
        self.do('vhost update a --max-messages 1000')
        with self.soon():
            self.expect_going_on(broadcaster)


if __name__ == '__main__':
    harness.main()
