# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The backup of each release is restored into a new cluster."""

import harness
import answers
import frozen
import opening

NEW_AFTER_A_RESTORE = answers.OF_THE_MOMENT + '|/messages/[^/]*/\\d+/(offset|time)|/messages/mail/4/due'  # has passed


class Backups(opening.Case):
    first = '0.3.0'

    def check(self, version):
        cluster = self.cluster = self.enterContext(frozen.Cluster())
        files = frozen.unpack(version, 'backup', cluster.folder)
        self.load(version, files)
        cluster.set_date(frozen.MADE + frozen.DAY)
        cluster.start()
        cluster.cli('restore', files / 'backup')
        cluster.restart()
        then = {'replies': {line: self.recorded['replies'][line] for line in ('definitions export', 'policy list')},
                'messages': self.recorded['messages'], 'mailboxes': {}}
        self.expect_answers(then, NEW_AFTER_A_RESTORE)
        self.step('check')


if __name__ == '__main__':
    harness.main()
