# SPDX-License-Identifier: Apache-2.0
"""A binding does not wait for a node that was stopped, unless a publisher may still route by that node's table."""

import signal
import subprocess
import time

import harness

LEASE_S = 2 * 5 + 1.5


class Stops(harness.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.start(3, {'failure': {'timeout': '5s'}, 'shards': 2, 'processes': {'gateway': 2}})
        self.do('mailbox create first', 'exchange create news --type fanout', 'exchange bind news first')

    def publish(self, publisher, mailbox):
        print('to', mailbox, file=publisher.stdin, flush=True)
        harness.until(lambda: harness.bodies(self.cluster.consume(mailbox, 1)) == [f'to {mailbox}'])

    def publisher_at(self, node):
        publisher = node.background('publish key --lines --exchange news', stdin=subprocess.PIPE)
        self.publish(publisher, 'first')
        return publisher

    def seconds_to_bind(self, mailbox):
        began = time.monotonic()
        self.do(f'mailbox create {mailbox}', f'exchange bind news {mailbox}')
        took = time.monotonic() - began
        print(f'{took:.2f} s', end=' ', flush=True)
        return took

    def test_a_rolling_restart_delays_no_binding(self):
        controller = self.cluster.controller()
        for node in sorted(self.cluster.nodes, key=lambda node: node is controller):
            publisher = self.publisher_at(node)
            channel = node.pika().channel()
            channel.confirm_delivery()
            channel.basic_publish('news', '', 'with AMQP')
            node.stop()
            self.assertLess(self.seconds_to_bind(node.name), LEASE_S / 3)
            self.publish(publisher, node.name)
            harness.end(publisher)
            self.cluster.start()

    def test_a_frozen_publisher_keeps_the_lease(self):
        publisher = self.publisher_at(self.cluster['n2'])
        harness.freeze(publisher)
        began = time.monotonic()
        self.cluster['n2'].stop()
        self.seconds_to_bind('second')
        self.assertGreater(time.monotonic() - began, LEASE_S / 2)
        publisher.send_signal(signal.SIGCONT)
        self.publish(publisher, 'second')


if __name__ == '__main__':
    harness.main()
