# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""Fan-outs stay shared in bulk, and on the link to a standby site."""

import os

import harness
import two_sites
from fan_outs import CONFIG, SIZE, Case, bind, confirming, publish, received
from harness import until

BEYOND_CACHE = 5 << 20  # of a replica


class Bytes(Case):
    def test_messages_in_bulk_are_shared_and_keep_their_order(self):
        node = self.start()['n1']
        channel = node.pika().channel()
        queues = [bind(channel, f'q{n}') for n in range(20)]
        first = publish(confirming(node))
        bodies = [os.urandom(9000 if n % 25 < 20 else 3000) for n in range(100)]
        channel.tx_select()
        for body in bodies:
            channel.basic_publish('amq.fanout', '', body)
        channel.tx_commit()
        self.expect(node, queues, first + bodies)
        once = sum(map(len, first + bodies))
        until(lambda: received(node) >= once, 'the count of bytes')
        self.assertLess(received(node), 3 * once)

    def test_a_standby_gets_a_body_once(self):
        sites = self.enterContext(two_sites.Sites(config=CONFIG))
        channel, standby = confirming(sites['n1']), sites['n2']
        queues = [bind(channel, f'q{n}') for n in range(12)]
        sites.await_state('following')
        bodies = publish(channel)
        until(lambda: received(standby) >= SIZE, 'the first message')
        bodies += publish(channel, size=BEYOND_CACHE)
        sites.cli('site switch west')
        self.expect(standby, queues[-1:], bodies)
        until(lambda: received(standby) >= BEYOND_CACHE, 'the count of bytes')
        self.assertLess(received(standby), 6 * BEYOND_CACHE)


if __name__ == '__main__':
    harness.main()
