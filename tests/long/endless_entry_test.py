#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""An entry that shows progress for ever gets a minute in each try, and then its partition is quarantined.

    tests/long/endless_entry_test.py
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))

import harness  # noqa: E402

THREE_TRIES_S = 300


class Endless(harness.Case):
    def test_the_partition_is_quarantined_and_its_neighbour_goes_on(self):
        harness.allow('n. shard/0 watchdog', 'n. q/0 quarantined')
        self.cluster = self.start(3, {'shards': 1, 'failure': {'watchdog': '2s'}}, start=False)
        for node in self.cluster.nodes:
            node.env = {'MAILROOM_FAULT': 'slow:q', 'MAILROOM_FAULT_FILE': str(node.data / 'faulty')}
        self.cluster.start()
        self.do('mailbox create q', 'publish q first', 'mailbox create other', 'publish other before')
        for node in self.cluster.nodes:
            (node.data / 'faulty').touch()
        self.cluster.cli('subscription create q late --timeout 1s', check=False)

        def logs():
            return ''.join(node.log() for node in self.cluster.nodes)
        harness.until(lambda: 'q/0: quarantined' in logs(), 'the quarantine', THREE_TRIES_S)
        self.assertIn('last error: q/0: a log entry or checkpoint is not finished after', logs())
        self.do('publish other after --timeout 90s')  # a node may be in its last try
        self.assertEqual(harness.bodies(self.cluster.consume('other', 2)), ['before', 'after'])
        self.assertEqual(self.cluster.running(), self.cluster.nodes)


if __name__ == '__main__':
    harness.main()
