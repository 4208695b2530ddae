# SPDX-License-Identifier: Apache-2.0
"""After this build has migrated the data of any release, the last release can still take them over."""

import harness
import earlier
import frozen
import opening
from trials import run_as, run_with_checkpoint


class Rollback(opening.Case):
    def check(self, version):
        earlier.LAST.build()
        cluster = self.cluster = self.enterContext(frozen.Cluster())
        self.load(version, cluster.thaw(version, 'killed'))
        cluster.start()
        run_with_checkpoint(cluster['n1'], harness.MAILROOMD)
        frozen.force_checkpoints(cluster['n1'])  # an idle partition gets one in the format of its own level
        run_as(cluster['n1'], earlier.LAST.mailroomd)
        self.expect_answers(self.recorded)
        self.use_folder()


if __name__ == '__main__':
    harness.main()
