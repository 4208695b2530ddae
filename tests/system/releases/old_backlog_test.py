# SPDX-License-Identifier: Apache-2.0
"""The waiting batches that release 0.6.0 has stored merge when memory is short, also in an idle mailbox."""

import harness
import earlier
import merged
from harness import until
from trials import run_as

COUNT = 40_000  # their records take a tenth of the backlog's memory


class Backlog(harness.Case):
    def test_an_idle_backlog_merges(self):
        earlier.V0_6.build()
        cluster = self.start(1, merged.SCARCE, program=earlier.V0_6.mailroomd)
        node = cluster['n1']
        cluster.cli(f'bench publish q --durability written --size 32 --window 1 --publishers 16 --count {COUNT}')
        self.assertEqual(merged.on_disk(node), 0)
        run_as(node, harness.MAILROOMD)
        merged.press(node)
        until(lambda: merged.on_disk(node) > COUNT * 0.9, 'the merges')
        node.cli('publish q accepted')
        offsets = [message['offset'] for message in cluster.consume('q', COUNT + 1)]
        self.assertEqual(offsets, list(range(COUNT + 1)))


if __name__ == '__main__':
    harness.main()
