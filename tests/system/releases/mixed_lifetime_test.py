# SPDX-License-Identifier: Apache-2.0
"""Beside the last release, which answers no poll for scheduled messages, mailboxes with partitions still expire."""

import harness
import earlier
import upgrading
from harness import until


class Mixed(upgrading.Case):
    def test_a_mailbox_with_partitions_expires(self):
        cluster = self.old_cluster(earlier.V0_7, 3, config={'upgrade_trial': '1h'})
        new = cluster['n1']
        upgrading.switch(new, 'next')

        def create():
            cluster.cli('mailbox create q --partitions 3 --expires 2s')
            leader = cluster.leader('q')
            if leader is not new:
                cluster.cli('mailbox delete q')
            return leader is new
        until(create, 'a partition 0 on the upgraded node')
        until(lambda: not cluster.json('mailbox list')['mailboxes'], 'the end of the mailbox')


if __name__ == '__main__':
    harness.main()
