# SPDX-License-Identifier: Apache-2.0
"""Learners and standby copies that wait for room: what operators see, and that the advice works."""
import os
import re

import harness
import network
import small_disks
import two_sites
from harness import until
from small_disks import MIB, await_no_room


class WaitingCopy(harness.Case):
    def drain_without_room(self, mailboxes):
        """Each of these mailboxes is too large for n2. The mailbox `small` fits."""
        cluster = self.start(1)
        for name in mailboxes:
            cluster.cli('mailbox create --replicas 1', name)
            small_disks.publish(cluster, name, 6)
        cluster.cli('mailbox create small --replicas 1')
        target = cluster.add(start=False)
        small_disks.mount(target, 100)
        cluster.start()
        small_disks.fill(target, 11 * MIB)
        until(lambda: 0 < target.metric('mailroom_disk_free_bytes') < 13 * MIB, 'n2 to notice')
        return cluster, cluster.background('node drain n1')

    def test_waiting_learners_let_other_changes_pass(self):
        cluster, drain = self.drain_without_room([f'large{i}' for i in range(9)])
        until(lambda: cluster.leader('small').name == 'n2', 'the small mailbox to move')
        until(lambda: re.search(r'node n2 lacks \d+ MiB', str(cluster.json('cluster status')['operations'])),
              'the progress to name n2')
        small_disks.remove_filler(cluster['n2'])
        self.assertEqual(drain.wait(harness.PATIENCE), 0)

    def test_the_named_space_is_enough(self):
        cluster, drain = self.drain_without_room(['large'])
        text = await_no_room(cluster, 'large', cluster['n2'])['text']
        filler = cluster['n2'].data / 'filler'
        os.truncate(filler, filler.stat().st_size - int(re.search(r'(\d+) MiB', text)[1]) * MIB)
        self.assertEqual(drain.wait(harness.PATIENCE), 0)

    def test_the_named_space_covers_all_waiting_copies(self):
        cluster, _ = self.drain_without_room(['a', 'b', 'c'])
        until(lambda: int(re.search(r'(\d+) MiB', await_no_room(cluster, 'a', cluster['n2'])['text'])[1]) > 12,
              'a figure that includes the two other copies')

    def test_a_switch_needs_no_room_for_copies_that_are_there(self):
        sites = self.enterContext(two_sites.Sites(start=False))
        small_disks.mount(sites['n2'], 200)
        sites.start()
        sites.east.cli('mailbox create events --stream')
        small_disks.fill(sites['n2'], 80 * MIB)
        small_disks.publish(sites.east, 'events', 44)
        until(lambda: 'disk-filling' in str(sites.east.json('cluster status')), 'the controller to know the disk')
        sites.await_state('following')
        sites.east.cli('site switch west')
        self.assertEqual(sites.west.json('mailbox show events')['partitions'][0]['leader'], 'n2')

    def test_a_drain_turns_to_a_new_node(self):
        cluster, drain = self.drain_without_room(['large'])
        await_no_room(cluster, 'large', cluster['n2'])
        cluster.add(start=False).start()
        self.assertEqual(drain.wait(harness.PATIENCE), 0)
        self.assertEqual(cluster.leader('large').name, 'n3')

    def test_both_sites_name_a_standby_without_room(self):
        sites = self.enterContext(two_sites.Sites(start=False))
        small_disks.mount(sites['n2'], 32)
        sites.start()
        sites.east.cli('mailbox create events --stream --retain 50MiB')
        small_disks.publish(sites.east, 'events', 40)
        await_no_room(sites.east, 'events', sites['n2'])
        for site in sites.east, sites.west:
            until(lambda: re.search(r'node n2 lacks \d+ MiB', site.cli('site status').stdout), 'the warning')
        harness.allow('n2 events/0 erased')  # the standby may need the room of its outdated copy
        sites.east.cli('mailbox update events --yes --retain 4MiB')
        sites.await_state('following')
        until(lambda: 'lacks' not in sites.east.cli('site status').stdout, 'no warning')


if __name__ == '__main__':
    network.main()
