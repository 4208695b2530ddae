# SPDX-License-Identifier: Apache-2.0
"""Asides begin when the upgrade is finished. Only a mailbox that `set-aside` has made then becomes one."""

import harness
import earlier
import upgrading
from asides import Steps
from harness import until
from trials import run_as


class OldAsides(upgrading.Case, Steps):
    def expect_kinds(self):
        self.expect_settings('made.aside', aside=True, ttl_ms=0, max_bytes=1 << 20, overflow='reject')
        self.expect_settings('taken.aside', aside=False, ttl_ms=0, max_bytes=0)
        self.give_up('made', 'new')
        self.expect('made.aside', ['old', 'new'])
        self.give_up('taken', 'private')
        self.await_refusal('taken')
        self.assertEqual(self.bodies('taken.aside'), ['own'])

    def test_upgrade_and_restore(self):
        release = earlier.LAST
        cluster = self.cluster = self.old_cluster(release, tls=True)
        node = cluster['n1']
        self.do('mailbox create made', 'publish made old', 'mailbox set-aside made --offset 0',
                'mailbox update made.aside --max-bytes 1MiB', 'mailbox create taken', 'mailbox create taken.aside',
                'publish taken.aside own', 'mailbox create plain', program=release.mailroom)
        self.expect('made.aside', ['old'])
        self.do('backup saved', program=release.mailroom)
        other = cluster.user('other', '--consume made.* --consume taken.*')

        run_as(node, harness.MAILROOMD)
        self.give_up('plain', 'dropped')
        until(lambda: self.count('plain', 'dropped') == 1, 'the drop')
        self.do('mailbox create trial', 'publish trial job', 'mailbox set-aside trial --offset 0')
        run_as(node, release.mailroomd)
        run_as(node, harness.MAILROOMD)
        reader = cluster.spawn([harness.MAILROOM, 'consume', 'trial.aside', '--no-ack'],
                               user=cluster.user('reader', '--consume trial.*'))
        self.assertEqual(reader.stdout.readline(), 'job\n')

        upgrading.finish(cluster)
        self.assertNotEqual(reader.wait(harness.PATIENCE), 0)
        node.restart()
        cluster.wait()
        self.assertNotIn('plain.aside', self.names())
        self.give_up('plain', 'kept')
        self.expect('plain.aside', ['kept'])
        self.expect_kinds()
        self.assertIn('may not', self.do('mailbox peek made.aside', user=other, check=False).stderr)
        self.assertEqual(self.do('mailbox peek taken.aside', user=other).stdout, 'own\n')

        self.cluster = self.start()
        self.do(f'restore {cluster.folder}/saved')
        self.expect_kinds()


if __name__ == '__main__':
    harness.main()
