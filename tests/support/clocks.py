# SPDX-License-Identifier: Apache-2.0
"""Gives a node a wall clock of its own, which a test can set while the node runs.

    cluster = harness.Cluster(3, start=False)
    clock = clocks.Clock(cluster['n1'], ahead=-3600)    # before the node starts
    cluster.start()
    clock.set(0)                                        # it is corrected
"""

import os
import struct

import harness

LIBRARY = harness.BUILD / 'tests/clock/clock.so'


class Clock:
    def __init__(self, node: harness.Node, ahead: int = 0) -> None:
        if not LIBRARY.exists():
            raise harness.Failed(f'{LIBRARY} is missing: build the tests')
        self.file = node.folder / 'clock'
        self.file.touch()
        self.set(ahead)
        node.env.update(CLOCK_FILE=str(self.file), LD_PRELOAD=f'{os.environ.get("LD_PRELOAD", "")} {LIBRARY}'.strip())

    def set(self, ahead: int) -> None:
        """The node's wall clock is this many seconds ahead of the machine's, also after a restart."""
        self.ahead = ahead
        with self.file.open('r+b', buffering=0) as file:
            file.write(struct.pack('q', ahead))
