# SPDX-License-Identifier: Apache-2.0
"""The scenarios of tests/long/copies with small sizes, and without the goals for time."""

import sys

import harness
import network
from small_disks import MIB

sys.path.insert(0, str(harness.ROOT / 'tests/long/copies'))
import scenarios  # noqa: E402
from accounts import Stream  # noqa: E402
from lab import Lab  # noqa: E402

RATIO_MAX = 1.5  # heartbeats add more on a slow machine; a copy that starts again takes at least 1.6


class Copies(harness.Case):
    def setUp(self):
        self.lab = self.enterContext(Lab({'limits': {'segment': '1MiB', 'message': '256KiB'}}))

    def test_a_replica_gets_what_it_lacks_although_it_is_killed_in_the_copy(self):
        self.assertLess(scenarios.absence(self.lab, 12 * MIB, 4 * MIB, interrupt=scenarios.kill_receiver), RATIO_MAX)

    def test_a_new_leader_continues_the_copy(self):
        self.assertLess(scenarios.absence(self.lab, 12 * MIB, 4 * MIB, interrupt=scenarios.kill_leader), RATIO_MAX)

    def test_nodes_with_little_room_return_after_retention_has_replaced_everything(self):
        self.assertTrue(scenarios.rolling_restart(self.lab, 48 * MIB, Stream, (1.1, 0.5, 0), checked=1, patient=True))

    def test_a_standby_that_was_full_gets_only_what_is_retained(self):
        self.assertLess(scenarios.full_standby(self.lab, 32 * MIB, 4 * MIB), RATIO_MAX * 4 * MIB)


if __name__ == '__main__':
    network.main()
