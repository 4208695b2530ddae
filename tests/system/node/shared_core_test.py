# SPDX-License-Identifier: Apache-2.0
# tests/run: alone
"""Lightly loaded loops share a core, and every thread gets its cores back."""

import os
import time

from pika import spec

import harness
import lean

ALL = os.sched_getaffinity(0)
ROLES = 'gateway', 'shard', 'amqp'


class SharedCore(harness.Case):
    def setUp(self):
        super().setUp()
        self.node = self.start(1)['n1']
        self.client = lean.Connection((self.node.address, self.node.amqp_port))
        self.addCleanup(self.client.drop)
        self.client.call(spec.Queue.Declare(queue='q', exclusive=True))
        self.client.call(spec.Basic.Consume(queue='q', no_ack=True))

    def traffic_pins(self, seconds):
        gateway, end = self.node.pids('gateway')[0], time.monotonic() + seconds
        while time.monotonic() < end:
            self.client.publish('', 'q')
            self.client.reply()
            if os.sched_getaffinity(gateway) != ALL:
                return True
        return False

    def await_sharing(self):
        if not self.traffic_pins(2):
            self.skipTest('the machine has no idle cores')

    def await_release(self, roles=ROLES):
        def released():
            pids = [pid for role in roles for pid in self.node.pids(role)]
            threads = [int(thread) for pid in pids for thread in os.listdir(f'/proc/{pid}/task')]
            return all(os.sched_getaffinity(thread) == ALL for thread in threads)
        harness.until(released, 'all cores for all threads')

    def test_rest_releases_the_loops_but_keeps_an_operators_choice(self):
        self.await_release()
        shard = self.node.pids('shard')[0]
        os.sched_setaffinity(shard, {max(ALL)})
        self.await_sharing()
        self.await_release(['gateway', 'amqp'])
        self.assertEqual(os.sched_getaffinity(shard), {max(ALL)})

    def test_a_reload_turns_it_off(self):
        self.await_sharing()
        self.node.configure({'processes': {'share_core': False}})
        self.node.cli('node reload n1')
        self.await_release()
        self.assertFalse(self.traffic_pins(1))


if __name__ == '__main__':
    harness.main()
