# SPDX-License-Identifier: Apache-2.0
"""Order, leases and retries hold at the handlers of real programs. support/handlers/judging.py has the rules.

Together, these seeds draw each style of program, each dispatch and most failures. tests/long/handlers/run runs more.
"""

import harness
from handlers import playing


class Handlers(harness.Case):
    def check(self, seed):
        if report := playing.report(seed, playing.play(seed)):
            self.fail(report)

    def test_seed_2(self):
        self.check(2)

    def test_seed_27(self):
        self.check(27)

    def test_seed_49(self):
        self.check(49)


if __name__ == '__main__':
    harness.main()
