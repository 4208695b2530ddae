# SPDX-License-Identifier: Apache-2.0
"""Until the upgrade is finished, a mailbox without a subscription confirms messages and drops them."""

import harness
import earlier
import upgrading
from trials import run_as


class UnboundTargets(upgrading.Case):
    def test_no_tool_sends_messages_there(self):
        cluster = self.cluster = self.old_cluster(earlier.LAST)
        run_as(cluster['n1'], harness.MAILROOMD)
        passes_on = '--ttl 1ms --dead-letter unbound --dead-letter-on expired'
        self.do('mailbox create unbound --no-default', 'mailbox create q', 'mailbox create source',
                'publish source job', 'publish q job', 'mailbox export source --file jobs', 'backup saved',
                'mailbox purge q', f'mailbox update q {passes_on}')
        tools = 'mailbox import q jobs', 'restore saved --mailbox q', 'mailbox redrive source --to q'
        self.do('policy set short ^q$ ' + passes_on)  # a restore brings back the mailbox's own settings
        for line in *tools, 'mailbox import unbound jobs', 'mailbox redrive source --to unbound':
            self.assertEqual(self.do(line, check=False).returncode, 1, line)
        self.assertEqual(self.do('mailbox peek source').stdout, 'job\n')

        upgrading.finish(cluster)
        self.do(*tools, 'subscription create unbound late')
        self.assertEqual(len(cluster.consume('unbound', 3, '--subscription', 'late')), 3)


if __name__ == '__main__':
    harness.main()
