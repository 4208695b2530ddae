# SPDX-License-Identifier: Apache-2.0
# tests/run: file-systems
"""A node whose disk has no free byte starts, stops, and recovers when room is made."""
import unittest

import harness
import earlier
import file_systems
import network
import small_disks
from harness import until
from small_disks import BLOCK, MIB

punches_holes = unittest.skipIf(file_systems.CHOSEN == 'btrfs', 'btrfs frees no part of an extent')


class FullNode(harness.Case):
    def node_with_backlog(self, options=''):
        node = small_disks.start(self, 64, config={'shards': 2})['n1']
        node.cli(f'mailbox create large {options}')
        node.cli('mailbox create small')
        node.cli('publish small x --count 20')
        small_disks.publish(node, 'large', 30)
        return node

    def start_full(self, node):
        for spare in node.data.glob('*/spare'):  # a journal that has run out of space has none
            spare.unlink()
        small_disks.fill(node)
        node.cluster.start()
        self.assertIn('disk', node.cli('publish small y --timeout 1s', check=False).stderr)

    def expect_recovery(self, node, left=20, had_consumer=False):
        """For a second after a crash, a new message may pass those that an earlier consumer could still hold."""
        until(lambda: node.cli('publish small z'), 'room')
        bodies = [m['body'] for m in node.consume('small', left + 1)]
        self.assertEqual(sorted(bodies) if had_consumer else bodies, ['x'] * left + ['z'])
        self.assertNotIn('damage', node.log())

    @punches_holes
    def test_restarts_and_then_a_deletion(self):
        node = self.node_with_backlog()
        for _ in range(3):
            self.assertEqual(node.stop(), 0)
            self.start_full(node)
            node.consume('small', 1)
            node.kill()
            self.start_full(node)
        node.cli('mailbox delete large')
        self.expect_recovery(node, 17, had_consumer=True)

    @punches_holes
    def test_purge(self):
        node = self.node_with_backlog()
        node.kill()
        self.start_full(node)
        node.cli('mailbox purge large')
        self.expect_recovery(node)

    def test_lower_retention_while_running(self):
        node = self.node_with_backlog('--stream --retain 40MiB')
        small_disks.fill(node)
        until(lambda: node.metric('mailroom_disk_full') == 2, 'both shards to notice')
        node.cli('mailbox update large --yes --retain 2MiB')
        self.expect_recovery(node)

    @punches_holes
    @unittest.skipIf(file_systems.CHOSEN == 'xfs', 'on XFS, 0.4.0 has no room for the first copy')
    def test_a_folder_that_0_4_has_filled_with_a_second_copy(self):
        earlier.V0_4.build()
        cluster = small_disks.start(self, 100, 100, 100, program=earlier.V0_4.mailroomd)
        node = cluster['n3']
        cluster.cli('mailbox create events --stream --retain 55MiB')
        small_disks.publish(cluster, 'events', 55)
        small_disks.await_caught_up(cluster, 'events', node)
        node.stop()
        small_disks.publish(cluster, 'events', 15)
        until(lambda: all(small_disks.free(n) > 28 * MIB for n in cluster.running()), 'checkpoints')
        node.start()
        until(lambda: small_disks.free(node) < 2 * MIB, 'the copy to fill the disk')
        node.kill()
        small_disks.fill(node)
        harness.allow('n3 events/0 erased')  # n3 may need the room of its outdated copy
        for one in cluster.nodes:
            one.program = harness.MAILROOMD
        cluster.restart()
        small_disks.await_caught_up(cluster, 'events', node)
        until(lambda: cluster.cli('publish events x'), 'room')

    @punches_holes
    def test_a_start_that_waits_can_be_stopped_and_continued(self):
        node = small_disks.start(self, 64)['n1']
        node.cli('mailbox create small')
        node.cli('publish small x --count 20')
        for journal in 'shard-0', 'controller':
            node.stop()
            self.start_waiting(node, journal)
            self.assertEqual(node.stop(), 0)
            self.start_waiting(node, journal)
            small_disks.remove_filler(node)
            node.cluster.wait()
        self.assertNotIn('did not stop in time', node.log())
        self.expect_recovery(node)

    def start_waiting(self, node, journal):
        """Takes the journals' unused space away. The controller starts first, and needs two blocks."""
        for spare in node.data.glob('*/spare'):
            spare.unlink()
        for segment in [*node.data.glob('controller/*.seg'), *node.data.glob('shard-0/*.seg')]:
            content = segment.read_bytes()
            with segment.open('wb') as sparse:
                for at in range(0, len(content), BLOCK):
                    if any(content[at:at + BLOCK]):
                        sparse.seek(at)
                        sparse.write(content[at:at + BLOCK])
                sparse.truncate(len(content))
        small_disks.fill(node, leave=0 if journal == 'controller' else 2 * BLOCK)
        before = node.log().count('waiting to start')
        node.start(wait=False)
        until(lambda: node.log().count('waiting to start') > before, 'the wait')


if __name__ == '__main__':
    network.main()
