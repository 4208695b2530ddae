# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The data folder of each release's killed node opens. Its state is in the logs, so the old entries are replayed."""

import harness
import opening


class Killed(opening.Case):
    def check(self, version):
        self.open_folder(version, 'killed')
        self.use_folder()


if __name__ == '__main__':
    harness.main()
