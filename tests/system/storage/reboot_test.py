# SPDX-License-Identifier: Apache-2.0
"""Durability written across reboots. Each node sees a boot id of its own; kill -9 before a new one is a power cut."""

import shutil
import socket
import uuid

import harness
import earlier
import faulty_storage
import file_systems
import network
import small_disks

SUSPECT = 'q/0: the replica on this node may lack its latest messages'
PARTITIONS = 3


def new_boot(node):
    """Gives the node's next starts another boot id, and an empty log."""
    boot = node.folder / 'boot'
    boot.write_text(f'{uuid.uuid4()}\n')
    script = 'mount --bind "$0" /proc/sys/kernel/random/boot_id; exec "$@"'
    node.prefix = ['unshare', '--mount', 'sh', '-ec', script, boot]
    node.clear_log()


def boot(node):
    new_boot(node)
    node.start()


class Machines(harness.Case):
    def form(self, count, **options):
        network.require()
        self.cluster = self.start(count, start=False, **options)
        return self.cluster.nodes

    def fill(self):
        self.cluster.start()
        self.do(f'mailbox create q --durability written --partitions {PARTITIONS}', 'publish q one two')

    def reclaim(self):
        """Passes traffic, and waits until each node has removed a segment that its journal's head still lists."""
        self.do('mailbox create traffic', 'bench both traffic --size 65536 --count 800')
        harness.until(lambda: all(len(list(node.data.glob('shard-0/*.seg'))) == 1 for node in self.cluster.nodes),
                      'the removal of the segments')

    def expect_messages(self, *more):
        wanted = ['one', 'two', *more]
        self.cluster.wait()
        self.assertCountEqual([m['body'] for m in self.cluster.consume('q', len(wanted))], wanted)

    def expect_no_alarm(self, node):
        self.assertNotRegex(node.log(), 'damaged|may be lost|may lack')

    def expect_suspect(self, node):
        harness.until(lambda: SUSPECT in node.log(), 'the warning')
        self.assertNotIn('damaged', node.log())


class Single(Machines):
    def test_clean_reboots_and_then_a_power_cut(self):
        node, = self.form(1)
        self.fill()
        for body in 'three', 'four':
            node.stop()
            boot(node)
            node.cli('publish q', body)
            self.expect_no_alarm(node)
        node.kill()
        boot(node)
        self.expect_suspect(node)
        self.expect_messages('three', 'four')

    def test_clean_reboot_and_move_after_reclaiming_and_then_a_power_cut(self):
        node, = self.form(1)
        self.fill()
        self.reclaim()
        node.stop()
        boot(node)
        node.cli('publish q three')
        node.stop()
        harness.run(['cp', '-a', node.data.rename(node.folder / 'original'), node.data])
        node.start()
        node.cli('publish q four')
        self.expect_no_alarm(node)
        node.kill()
        boot(node)
        self.expect_suspect(node)
        self.expect_messages('three', 'four')

    def test_clean_stop_of_release_0_7_after_reclaiming(self):
        earlier.V0_7.build()
        node, = self.form(1, program=earlier.V0_7.mailroomd)
        self.fill()
        self.reclaim()
        node.stop()
        node.program = harness.MAILROOMD
        boot(node)
        self.expect_messages()
        self.expect_no_alarm(node)

    def test_power_cut_after_a_restart_in_the_same_boot(self):
        node, = self.form(1)
        self.fill()
        node.restart()
        node.cli('publish q three')
        node.kill()
        boot(node)
        self.expect_suspect(node)

    def test_failed_start_after_a_clean_reboot(self):
        harness.allow('n1 supervisor exit 1')
        node, = self.form(1)
        self.fill()
        node.stop()
        new_boot(node)
        with socket.create_server((node.address, node.cluster_port + 1)):  # the shard's port
            node.start(wait=False)
            harness.until(lambda: not node.running(), 'the failure')
        node.start()
        self.expect_messages()
        self.expect_no_alarm(node)

    def test_stop_with_a_full_disk(self):
        node, = self.form(1)
        small_disks.mount(node, 200)
        self.fill()
        network.sh(f'! cat /dev/zero >{node.data}/filler')
        self.assertEqual(node.stop(), 0)
        (node.data / 'filler').unlink()
        boot(node)
        self.expect_messages()
        self.expect_no_alarm(node)

    def test_only_a_dropped_volume_counts_as_a_power_cut(self):
        harness.allow(r'n1 \S+ exit \d+')
        for kind in file_systems.KINDS:
            with self.subTest(kind):
                node, = self.form(1)
                volume = small_disks.mount_image(node, kind=kind)
                node.prefix = ['unshare', '--mount']  # as in a container, each start has new mounts
                self.fill()
                node.stop()
                volume.remount()
                node.start()
                node.kill()
                node.start()
                self.expect_messages()
                self.expect_no_alarm(node)
                volume.lose_power()
                node.kill()
                volume.remount()
                node.start()
                self.expect_suspect(node)
                node.cli('publish q three')
                node.stop()

    def test_failed_sync_counts_as_a_power_cut_also_for_the_next_supervisor(self):
        harness.allow(r'n1 shard/0 exit \d+')
        node, = self.form(1)
        storage = faulty_storage.Storage(node, 'shard-0')
        self.fill()
        storage.set(syncs=faulty_storage.FAIL)
        node.cli('publish q three --timeout 1s', check=False)
        harness.until(lambda: 'cannot sync' in node.log(), 'the failure')
        node.kill()
        storage.set()
        node.start()
        self.expect_suspect(node)

    def test_kills_between_releases_are_no_power_cuts(self):
        earlier.LAST.build()
        node, = self.form(1, program=earlier.LAST.mailroomd)
        self.fill()
        for program, body in (harness.MAILROOMD, 'three'), (earlier.LAST.mailroomd, 'four'):
            node.kill()
            node.program = program
            node.start()
            node.cli('publish q', body)
        self.expect_messages('three', 'four')
        self.expect_no_alarm(node)

    def test_power_cut_after_going_back_to_the_last_release(self):
        release = earlier.LAST
        release.build()
        node, = self.form(1, program=release.mailroomd)
        self.fill()
        for program, body in (harness.MAILROOMD, 'three'), (release.mailroomd, 'four'):
            node.stop()
            node.program = program
            node.start()
            node.cli('publish q', body)
        self.expect_no_alarm(node)
        node.kill()
        node.program = harness.MAILROOMD
        boot(node)
        self.expect_suspect(node)
        self.expect_messages('three', 'four')


class Three(Machines):
    def setUp(self):
        super().setUp()
        self.form(3)
        self.fill()
        harness.until(self.is_replicated, 'all replicas to have the messages')

    def partitions(self):
        return self.cluster.json('mailbox show q')['partitions']

    def is_replicated(self):
        lags = [copy['lag'] for p in self.partitions() for copy in p['copies']]
        return lags == [0] * 3 * PARTITIONS

    def test_majority_serves_after_a_clean_reboot(self):
        _, n2, n3 = self.cluster.nodes
        n2.stop()
        n3.kill()
        boot(n2)
        harness.until(lambda: 'caught up with the cluster' in n2.log(), 'the readiness of n2')
        self.expect_messages()
        self.expect_no_alarm(n2)

    def test_majority_serves_after_reclaiming_and_a_clean_reboot(self):
        n1, n2, _ = self.cluster.nodes
        self.reclaim()
        for node in self.cluster.nodes:
            node.stop()
        n2.start()
        boot(n1)
        self.expect_messages()
        self.expect_no_alarm(n1)

    def test_majority_serves_after_all_were_killed(self):
        n1, n2, _ = self.cluster.nodes
        self.cluster.kill()
        n1.start()
        n2.start()
        self.expect_messages()
        n2.kill()
        n2.start()
        n1.cli('publish q three')
        self.expect_no_alarm(n1)
        self.expect_no_alarm(n2)

    def test_wait_after_a_power_cut_is_explained_and_outlasts_a_clean_reboot(self):
        n1, n2, n3 = self.cluster.nodes

        def is_explained():
            findings = n1.json('explain q')['findings']
            waiting = [f for f in findings if 'waits for node n3' in f['text'] and 'Start node n3' in f['advice']]
            return sum(f['partitions'] for f in waiting) == PARTITIONS

        self.cluster.kill()
        n1.start()
        boot(n2)
        self.expect_suspect(n2)
        n2.stop()
        boot(n2)
        self.expect_suspect(n2)
        harness.until(is_explained, 'the explanation')
        n3.start()
        self.expect_messages()

    def test_partitions_that_wait_after_a_power_cut_count_as_without_leader(self):
        n1, n2, n3 = self.cluster.nodes

        def counts():
            metric = sum(node.metric('mailroom_partitions_without_leader') or 0 for node in (n1, n2))
            return {metric, *(node.json('cluster status')['partitions']['without_leader'] for node in (n1, n2))}

        self.cluster.kill()
        n1.start()
        boot(n2)
        harness.until(lambda: counts() == {PARTITIONS}, 'the status and the metric to show the wait')
        n3.start()
        self.expect_messages()
        harness.until(lambda: counts() == {0}, 'the status and the metric to show the leaders')

    def test_moved_folder_beside_a_power_cut_waits_for_the_third_node(self):
        n1, n2, n3 = self.cluster.nodes
        original = n3.folder / 'original'
        self.cluster.kill()
        n3.data.rename(original)
        harness.run(['cp', '-a', original, n3.data])
        n3.start()
        boot(n2)
        self.expect_suspect(n2)
        self.expect_suspect(n3)
        # After two power cuts, the partitions would go on within 3 s.
        early = n3.cli('consume q --count 1 --wait 8s', check=False)
        self.assertEqual(early.stdout, '')
        n1.start()
        self.expect_messages()

    def test_power_cut_beside_a_replaced_disk_needs_no_operator(self):
        n1, n2, _ = self.cluster.nodes
        self.cluster.kill()
        shutil.rmtree(n1.data)
        boot(n2)
        self.cluster.start()
        self.expect_messages()

    def test_copy_from_a_clean_stop_is_still_found_to_be_set_back(self):
        _, n2, n3 = self.cluster.nodes
        copy = n2.folder / 'copy'
        self.reclaim()
        n2.stop()
        harness.run(['cp', '-a', n2.data, copy])
        self.cluster.start()
        n3.stop()
        self.do('publish q three')
        n2.stop()
        shutil.rmtree(n2.data)
        copy.rename(n2.data)
        boot(n2)
        harness.until(lambda: 'set back' in n2.log(), 'the discovery')
        n3.start()
        self.expect_messages('three')


if __name__ == '__main__':
    network.main()
