# SPDX-License-Identifier: Apache-2.0
"""The age of the scrub's last tour outlasts restarts, and raises no false alert."""
import contextlib
import shutil

import harness
import clocks
import earlier
from harness import until

TOURS, NO_TOURS, ENDLESS_TOUR = {'rate': '64MiB', 'rest': '1s'}, {'rate': 0}, {'rate': 1, 'rest': '24h'}
DAY = 86400


class AgeAcrossRestarts(harness.Case):
    def setUp(self):
        self.node = self.start(1, {'scrub': ENDLESS_TOUR}, start=False)['n1']
        self.clock = clocks.Clock(self.node)
        self.stamps = [self.node.data / journal / 'scrubbed' for journal in ('controller', 'shard-0')]
        self.expect_after_restart(day=0, age=0)

    @contextlib.contextmanager
    def new_stamps(self):
        before = {path: path.exists() and path.read_bytes() for path in self.stamps}
        yield
        for path, old in before.items():
            until(lambda: any(new := path.read_bytes()) and new != old, f'a new {path}')

    def ages(self):
        """In days."""
        return {until(lambda: self.node.metric('mailroom_scrub_age_seconds', role=role), 'an age') // DAY
                for role in ('controller', 'shard')}

    def restart(self, day, scrub=ENDLESS_TOUR, program=harness.MAILROOMD):
        self.node.kill()
        self.clock.set(day * DAY)
        self.node.program = program
        self.node.configure({'scrub': scrub})
        self.node.cluster.start()

    def expect_after_restart(self, day, age):
        self.node.kill()
        with self.new_stamps():
            self.restart(day)
        self.assertEqual(self.ages(), {age})

    def test_only_a_whole_tour_resets_the_age(self):
        self.expect_after_restart(day=8, age=8)
        self.expect_after_restart(day=16, age=16)
        with self.new_stamps():
            self.node.cli('node upgrade n1')
        self.assertEqual(self.ages(), {16})
        self.restart(16, TOURS)
        until(lambda: self.ages() == {0}, 'a tour')
        with self.new_stamps():
            pass
        self.expect_after_restart(day=19, age=3)

    def test_a_corrected_clock_adds_nothing(self):
        self.expect_after_restart(day=-100, age=0)
        with self.new_stamps():
            self.clock.set(0)
        self.expect_after_restart(day=1, age=1)

    def test_the_age_begins_when_the_scrub_is_turned_on(self):
        self.restart(1, NO_TOURS)
        self.expect_after_restart(day=30, age=0)

    def test_a_wrong_stamp_is_replaced(self):
        self.node.kill()
        self.stamps[0].write_bytes(b'')
        self.stamps[1].write_bytes(self.stamps[1].read_bytes()[:8] + b'wrong' * 9)
        self.expect_after_restart(day=30, age=0)
        self.expect_after_restart(day=32, age=2)

    def test_the_age_begins_with_the_upgrade_from_0_6(self):
        earlier.V0_6.build()
        self.node.kill()
        shutil.rmtree(self.node.data)
        self.restart(0, program=earlier.V0_6.mailroomd)
        self.expect_after_restart(day=30, age=0)


if __name__ == '__main__':
    harness.main()
