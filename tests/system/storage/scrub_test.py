# SPDX-License-Identifier: Apache-2.0
"""Damage and deleted files are found while nobody reads the messages."""
import shutil
import time

import harness
import faulty_storage
from harness import until

TEXTS = [f'message {number:03d} ' + 'x' * 20000 for number in range(40)]
TOURS, NO_TOURS = {'rate': '64MiB', 'rest': '1s'}, {'rate': 0}


class Scrub(harness.Case):
    def filled(self, count, scrub):
        cluster = self.start(count, {'limits': {'segment': '256KiB'}, 'scrub': scrub}, start=False)
        self.storage = faulty_storage.Storage(cluster['n1'])
        cluster.start()
        cluster.cli('mailbox create q')
        for text in TEXTS:
            cluster.cli('publish q', text)
        return cluster

    def expect_all(self, cluster):
        self.assertEqual(harness.bodies(cluster.consume('q', len(TEXTS))), TEXTS)

    def await_repair(self, node, files):
        until(lambda: node.metric('mailroom_damaged_files_repaired_total') >= files, f'the repair of {node}')
        until(lambda: node.metric('mailroom_damaged_files') + node.metric('mailroom_damaged_entries') == 0)

    def await_gone(self, node):
        until(lambda: node.metric('mailroom_data_folder_gone') == 2, f'both journals of {node} to notice')
        status, text = node.http('/readyz')
        self.assertEqual(status, 503)
        self.assertIn('data folder is gone', text)

    def test_each_node_repairs_other_damage(self):
        harness.allow('n. q/0 unreadable')
        cluster = self.filled(3, TOURS)
        (path, _), *_ = faulty_storage.places(cluster['n2'], b'message 020')
        self.storage.bad_sector(b'message 005')
        faulty_storage.flip(cluster['n2'], b'message 020')
        faulty_storage.flip(cluster['n3'], b'message 039')
        for node in cluster.nodes:
            self.await_repair(node, 1)
            self.assertGreater(node.metric('mailroom_damaged_entries_repaired_total'), 0)
        self.assertIn(f'{path}: the file has wrong bytes', cluster['n2'].log())
        cluster.restart()
        self.expect_all(cluster)

    def test_the_age_grows_until_a_tour_is_complete(self):
        began = time.monotonic()
        node = self.filled(1, TOURS)['n1']

        def age(role):
            return node.metric('mailroom_scrub_age_seconds', role=role)
        self.storage.set(reads=faulty_storage.FAIL)
        for role in 'shard', 'controller':
            until(lambda: age(role) > 3, f'an overdue tour of the {role}')
            self.assertLess(age(role), time.monotonic() - began)
        self.storage.set()
        for role in 'shard', 'controller':
            until(lambda: age(role) < 3, f'a complete tour of the {role}')

    def test_single_node_repairs_its_metadata_from_memory(self):
        harness.allow('n1 metadata unreadable')
        cluster = self.filled(1, TOURS)
        cluster.cli('mailbox create remarkable')
        for round_ in (1, 2):  # the name is in an entry at first, and then in a checkpoint
            until(lambda: len(list(cluster['n1'].data.glob('controller/*.seg'))) == 1, 'a single file')
            faulty_storage.flip(cluster['n1'], b'remarkable', 'controller/*.seg')
            self.await_repair(cluster['n1'], round_)
        cluster.restart()
        cluster.cli('mailbox show remarkable')

    def test_deleted_and_replaced_files_are_written_again(self):
        cluster = self.filled(1, NO_TOURS)
        node = cluster['n1']
        with faulty_storage.held_still(node):
            files = sorted(node.data.glob('*/*.seg'))
            outdated = files[-1].read_bytes()
            for path in files + list(node.data.glob('*/spare')):
                path.unlink()
            files[-1].write_bytes(outdated)
        self.await_repair(node, len(files))
        self.assertEqual(node.metric('mailroom_scrub_read_bytes_total'), 0)
        self.assertEqual(node.metric('mailroom_scrub_age_seconds'), 0)
        cluster.restart()
        self.expect_all(cluster)

    def test_emptied_nodes_confirm_nothing_and_a_backup_saves_them(self):
        cluster = self.filled(3, NO_TOURS)
        until(lambda: all(node.http('/readyz')[0] == 200 for node in cluster.nodes), 'all nodes to be ready')
        with faulty_storage.held_still(*cluster.nodes):
            for node in cluster.nodes:
                shutil.rmtree(node.data)
                node.data.mkdir()
        for node in cluster.nodes:
            self.await_gone(node)
        self.assertNotEqual(cluster.cli('--timeout 2s publish q late', check=False).returncode, 0)
        cluster.cli('backup', cluster.folder / 'backup')
        other = self.start(1)
        other.cli('restore', cluster.folder / 'backup')
        self.expect_all(other)

    def test_a_node_without_its_folder_says_so_and_keeps_its_processes(self):
        advice = 'Put the folder back, or make a backup before the node stops'
        cluster = self.start(1)
        node = cluster['n1']
        self.cluster = cluster
        self.do('mailbox create q', 'publish q kept')
        before = node.pids()

        def expect_refusal(command):
            result = cluster.cli(f'node {command} n1', check=False)
            self.assertEqual(result.returncode, 1)
            self.assertIn(advice, result.stderr)
            until(lambda: node.pids() == before, 'the same processes, once the check of the next start has ended')

        (node.data / 'controller').rename(node.folder / 'controller')
        expect_refusal('upgrade')  # even before the node has noticed
        until(lambda: "'controller' of node n1 is gone" in cluster.cli('cluster status').stdout, 'the warning')
        (node.data / 'shard-0').rename(node.folder / 'shard-0')
        until(lambda: 'partition 0: the data folder of node n1 is gone' in cluster.cli('explain q', check=False).stdout)
        for line in 'explain q', 'cluster status':
            self.assertIn(advice, cluster.cli(line, check=False).stdout)
        cluster.cli('node reload n1')  # replaces no process
        node.configure({'limits': {'segment': '2MiB'}})
        expect_refusal('reload')

        for name in 'controller', 'shard-0':
            (node.folder / name).rename(node.data / name)
        cluster.cli('node upgrade n1')
        self.assertEqual(harness.bodies(cluster.consume('q', 1)), ['kept'])

    def test_folders_go_and_come_back(self):
        cluster = self.filled(3, TOURS)
        first = cluster.controller()
        others = [node for node in cluster.nodes if node is not first]
        first.data.rename(first.folder / 'away')
        self.await_gone(first)
        until(lambda: f'node {first} has lost its data folder' in others[0].cli('cluster status').stdout, 'the status')
        status = others[0].json('cluster status')
        self.assertEqual(status['partitions']['under_replicated'], 1)
        self.assertIn('folder-gone', [warning['kind'] for warning in status['warnings']])
        self.assertFalse(any(node['may_go'] for node in status['nodes'] if node['name'] != first.name))
        others[0].cli('mailbox create meanwhile')
        others[0].cli('publish q meanwhile')

        for node in others:
            node.data.rename(node.folder / 'away')
        publisher = cluster.background('bench publish q --size 20000 --count 40 --window 1')  # needs new files
        for node in others:
            self.await_gone(node)
        for node in cluster.nodes:
            (node.folder / 'away').rename(node.data)
        self.assertEqual(publisher.wait(harness.PATIENCE), 0)
        for node in cluster.nodes:
            until(lambda: node.http('/readyz')[0] == 200, f'{node} to be ready')
            self.assertEqual(node.metric('mailroom_damaged_files_found_total'), 0)
        cluster.restart()
        self.expect_all(cluster)


if __name__ == '__main__':
    harness.main()
