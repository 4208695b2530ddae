# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The data folder of each release's stopped node opens. It has checkpoints, and entries after them."""

import harness
import opening
from harness import bodies


class Stopped(opening.Case):
    def check(self, version):
        self.open_folder(version, 'stopped')
        self.assertEqual(bodies(self.cluster.consume('travelled', 1)), ['there'])
        self.use_folder()


class Upgraded(opening.Case):
    """This folder has been through every release."""
    first = '0.7.0'

    def check(self, version):
        self.open_folder(version, 'upgraded')
        self.use_folder()


if __name__ == '__main__':
    harness.main()
