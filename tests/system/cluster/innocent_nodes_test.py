# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""No node is called sick for being distant, busy or new, or for a trouble that passes or that all nodes share."""

import shutil
import signal
import time

import harness  # noqa: F401
import ailments
import network
import puppets
import verdicts
from harness import until


class Innocent(verdicts.Case):
    def setUp(self):
        super().setUp()
        self.controller, self.witness, self.suspect = self.form()
        self.others = [self.controller, self.witness]
        self.add_application(puppets.C, self.witness)

    def expect_innocence(self, seconds=verdicts.WATCH_S):
        self.expect_nobody_named(seconds)
        self.expect_jobs()

    def test_a_distant_node(self):
        self.net.delay_between([self.suspect], self.others, round_trip_ms=150)
        self.expect_innocence()

    def test_a_distant_controller_with_jitter(self):
        far, near = [self.controller], [self.witness, self.suspect]
        for senders, receivers in (far, near), (near, far):
            for sender in senders:
                self.net.slow_down(sender, receivers, delay_us=50_000, jitter_us=20_000, bytes_per_s=0)
        self.expect_innocence()

    def test_a_busy_node(self):
        loads = []
        for size in 256, 65536:
            queue, = ailments.declare_queues([self.suspect], f'load{size}')
            loads.append(self.suspect.background(
                f'bench both {queue} --size {size} --window 100 --publishers 2 --consumers 2 --count 1000000000'))
        self.expect_innocence()
        self.assertEqual([load.poll() for load in loads], [None, None], 'the load has ended early')

    def test_a_node_whose_rebuild_fills_its_link(self):
        for number in range(4):
            self.cluster.cli(f'bench publish large{number} --size 1000000 --count 5')  # 20 s on the link, in all
        self.suspect.stop()
        shutil.rmtree(self.suspect.data)
        self.net.rate_to(self.suspect, '8mbit')
        self.suspect.start()
        until(lambda: verdicts.get(self.suspect, '/readyz')[0] == 200, 'the rebuild', verdicts.PATIENCE)
        self.expect_innocence(seconds=5)

    def test_rolling_restarts(self):
        for node in self.cluster.nodes * 2:
            node.restart()
            until(lambda: verdicts.get(node, '/readyz')[0] == 200, f'{node} to be ready')
            self.expect_nobody_named(seconds=0)
        self.expect_innocence(seconds=10)

    def test_all_nodes_starve(self):
        for node in self.cluster.nodes:
            ailments.starve(node, stopped_s=0.3, running_s=0.9)
            time.sleep(0.4)  # they stop in turn, so each one sees the others' pauses
        self.expect_innocence()

    def test_all_nodes_lose_packets(self):
        for node in self.cluster.nodes:
            ailments.lose_packets(node, percent=10)
        self.expect_innocence()

    def test_a_single_pause(self):
        self.suspect.signal(signal.SIGSTOP)
        time.sleep(3)
        self.suspect.signal(signal.SIGCONT)
        self.expect_innocence()


if __name__ == '__main__':
    network.main()
