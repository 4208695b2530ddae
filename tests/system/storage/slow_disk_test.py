# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""`cluster status` warns of a disk whose syncs take long."""
import re

import harness
import faulty_storage
from harness import until

METRIC = 'mailroom_disk_slow_sync_seconds'


class SlowDisk(harness.Case):
    def test_the_warning_has_the_figure_and_ends_by_itself(self):
        cluster = self.start(3, {'failure': {'timeout': '3s'}}, start=False)
        asked, slow = cluster['n1'], cluster['n3']
        storage = faulty_storage.Storage(slow)
        cluster.start()
        cluster.cli('mailbox create q')

        def warning():
            asked.cli('publish q x')
            warnings = asked.json('cluster status')['warnings']
            return next((w['text'] for w in warnings if (w['kind'], w['subject']) == ('disk-slow', 'n3')), None)

        storage.set(syncs=faulty_storage.SLOW)
        text = until(warning, 'the warning')
        self.assertGreaterEqual(int(re.fullmatch(r'the disk of node n3 is slow: a sync takes (\d+) ms', text)[1]), 100)
        until(lambda: warning() and slow.metric(METRIC) >= 0.3, 'the metric')
        self.assertEqual(slow.http('/readyz/serving')[0], 200)
        self.assertEqual(asked.cli('cluster status --wait').returncode, 0)
        storage.set()
        until(lambda: not warning() and not slow.metric(METRIC), 'the end of the warning')


if __name__ == '__main__':
    harness.main()
