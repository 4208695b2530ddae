# SPDX-License-Identifier: Apache-2.0
# tests/run: file-systems
"""A node takes the space that it reports, as the file system counts it. The default here is XFS."""
import os
import shutil

import harness
import earlier
import file_systems
import network
import small_disks
from harness import until
from small_disks import MIB

KIND = file_systems.CHOSEN or 'xfs'
CONFIG = {'limits': {'segment': '2MiB'}, 'scrub': {'rate': '64MiB', 'rest': '1s'}}
SLACK = 2 * MIB  # for the file system's own tables


class OccupiedSpace(harness.Case):
    def begin(self, program=harness.MAILROOMD, mib=2048, kind=KIND):
        self.cluster = self.start(1, CONFIG, program=program, start=False)
        self.node = self.cluster['n1']
        self.volume = small_disks.mount_image(self.node, mib, kind=kind)
        self.empty = self.volume.used()
        self.cluster.start()
        self.do('mailbox create q')

    def unreported(self):
        """The metric is about the shard. The other files count with their sizes."""
        others = sum(path.stat().st_size for path in self.node.data.rglob('*') if path.parent.name != 'shard-0')
        return self.volume.used() - self.empty - others - (self.node.metric('mailroom_journal_bytes') or 0)

    def expect_true_report(self):
        def agrees():
            if abs(difference := self.unreported()) > SLACK:
                raise harness.Failed(f'{difference / MIB:.1f} MiB are not reported')
            return True
        until(agrees, 'a true report')

    def publish_singly(self, count):
        """Each sync ends within a block, which the next one writes again."""
        self.do(f'bench publish q --size 10000 --count {count} --window 1')

    def expect_messages(self, count):
        self.do(f'consume q --count {count} --wait {harness.PATIENCE}s')
        self.assertNotIn('damage', self.node.log())

    def switch_to(self, program):
        self.node.kill()
        self.node.program = program
        self.cluster.start()

    def cut_power(self):
        self.node.kill()
        self.volume.lose_power()
        self.volume.remount()

    def test_new_and_reused_files(self):
        self.begin()
        for _ in range(2):
            self.publish_singly(1000)
            self.expect_true_report()
            self.expect_messages(1000)
            until(lambda: self.node.metric('mailroom_journal_bytes') < 7 * MIB, 'reclaiming')
            self.expect_true_report()

    def test_files_that_a_start_seals(self):
        self.begin()
        for end in self.node.stop, self.node.kill, self.cut_power:
            self.publish_singly(150)
            end()
            harness.run(['cp', '-al', 'shard-0', 'linked'], cwd=self.node.data)
            self.cluster.start()
            shutil.rmtree(self.node.data / 'linked')
            self.expect_true_report()
        self.expect_messages(450)

    def begin_with_surplus(self, **disk):
        earlier.V0_6.build()
        self.begin(earlier.V0_6.mailroomd, **disk)
        self.publish_singly(2000)
        self.node.stop()
        self.volume.remount()

    def test_files_of_0_6_give_their_surplus_back_and_keep_their_bytes(self):
        self.begin_with_surplus()
        sealed = sorted(self.node.data.glob('shard-0/*.seg'))[2:-2]
        linked = {path.with_suffix('.link'): path.read_bytes() for path in sealed[::2]}
        for link in linked:
            os.link(link.with_suffix('.seg'), link)
        for _ in range(2):
            self.switch_to(harness.MAILROOMD)
            if KIND != 'btrfs':  # there, only reclaiming frees the surplus
                self.expect_true_report()
            self.cut_power()
        self.assertTrue(all(link.read_bytes() == content for link, content in linked.items()))
        self.cluster.start()
        self.expect_messages(2000)

    def test_files_of_0_6_leave_no_surplus_after_reclaiming(self):
        self.begin_with_surplus()
        self.switch_to(harness.MAILROOMD)
        self.expect_messages(2000)
        self.publish_singly(2000)
        self.expect_true_report()

    def test_an_xfs_that_0_6_has_filled_takes_messages_again(self):
        self.begin_with_surplus(mib=256, kind='xfs')
        small_disks.fill(self.node)
        self.switch_to(harness.MAILROOMD)
        self.assertGreater(shutil.disk_usage(self.node.data).free, 25 * MIB)
        self.do('publish q more')
        self.expect_messages(2001)


if __name__ == '__main__':
    network.main()
