# SPDX-License-Identifier: Apache-2.0
"""Nodes return at other addresses, also from snapshots, and nobody has to do more than correct their configuration."""

import shutil
import signal

import harness
import earlier
import two_sites
from harness import bodies
from moving import copy_data, ports_of, readdress


class Case(harness.Case):
    spare = None

    def grown(self, **options):
        """Three nodes, of which the first names no other one."""
        cluster = self.start(1, **options)
        for _ in range(2):
            cluster.add({'cluster': {'join': [cluster['n1'].peer]}})
        return cluster

    def fill(self, cluster):
        cluster.cli('mailbox create q --replicas 3 --partitions 3')
        cluster.cli('publish q a b c')

    def move(self, *nodes):
        """Each node gets the address that the one before has left, so there is only one more than there are nodes."""
        ports = {}
        for node in nodes:
            node.stop()
            ports[node.name], self.spare = self.spare, ports_of(node)
        readdress(*nodes, ports=ports)

    def expect_whole(self, cluster, more=()):
        cluster.start()
        for node in cluster.nodes:
            node.cli('publish q', node.name)
        expected = ['a', 'b', 'c', *more, *(node.name for node in cluster.nodes)]
        self.assertCountEqual(bodies(cluster.nodes[0].consume('q', len(expected))), expected)
        self.assertEqual({n['address'] for n in cluster.json('cluster status')['nodes']},
                         {node.server for node in cluster.nodes})


class Moves(Case):
    def test_one_node_and_then_all(self):
        cluster = self.start(3)
        self.fill(cluster)
        self.move(cluster['n2'])
        cluster.start()
        self.move(*cluster.nodes)
        self.expect_whole(cluster)

    def test_each_node_of_a_grown_cluster_and_then_all(self):
        cluster = self.grown()
        self.fill(cluster)
        for node in cluster.nodes:  # the `join` of the others is outdated from the first move on
            self.move(node)
            cluster.start()
        for node in cluster.nodes[1:]:
            node.configure({'cluster': {'join': [cluster['n1'].peer]}})
        self.move(*cluster.nodes)
        self.expect_whole(cluster)

    def test_seeds_that_spell_the_addresses_differently_keep_nobody_apart(self):
        cluster = self.grown()
        self.fill(cluster)
        for node in cluster.nodes[1:]:
            node.configure({'cluster': {'join': [f'localhost:{cluster["n1"].cluster_port}']}})
        for _ in range(2):
            cluster.kill()
            cluster.start()
        self.expect_whole(cluster)
        self.assertNotRegex(''.join(node.log() for node in cluster.nodes), 'stays apart')

    def test_two_nodes_move_while_the_third_is_down(self):
        cluster = self.start(3)
        self.fill(cluster)
        cluster['n3'].kill()
        self.move(*cluster.nodes[:2])
        for node in cluster.nodes[:2]:
            node.start()
        cluster.wait()
        cluster.cli('publish q d')
        self.expect_whole(cluster, 'd')

    def test_a_moved_node_reaches_the_leaders_without_a_majority_of_controllers(self):
        cluster = self.start(3, tls=True, config={'failure': {'watchdog': '10m'}})
        self.move(*cluster.nodes)
        cluster.start()
        cluster.cli('mailbox create one')
        cluster.cli('cluster balance pause')
        leader = cluster.leader('one')
        node = next(node for node in cluster.nodes if node is not leader)
        cluster.user('watcher', '--observe')  # for such a user, each node writes a checkpoint of the metadata
        node.cli('publish one first')
        for other in cluster.nodes:
            if other is not node:
                other.signal(signal.SIGSTOP, 'controller')
        node.restart()
        self.assertEqual(node.json('publish one second')['published'], 1)


class Snapshots(Case):
    def restore_elsewhere(self, cluster, node):
        self.fill(cluster)
        copy_data(node, cluster.folder / 'snapshot')
        node.restart()
        cluster.wait()
        cluster.cli('publish q d')
        node.kill()
        shutil.rmtree(node.data)
        (cluster.folder / 'snapshot').rename(node.data)
        readdress(node)
        self.expect_whole(cluster, 'd')
        self.assertIn('set back', node.log())

    def test_a_node_of_initial(self):
        cluster = self.start(3)
        self.restore_elsewhere(cluster, cluster['n2'])

    def test_a_node_that_has_joined(self):
        cluster = self.grown()
        self.restore_elsewhere(cluster, cluster['n3'])

    def test_a_first_node_that_names_no_other(self):
        cluster = self.grown(config={'failure': {'rebuild_grace': '2s'}})
        self.restore_elsewhere(cluster, cluster['n1'])

    def test_a_node_whose_join_is_outdated(self):
        cluster = self.grown(config={'failure': {'rebuild_grace': '2s'}})
        self.move(cluster['n1'])
        cluster.start()
        self.restore_elsewhere(cluster, cluster['n3'])

    def test_all_nodes_from_different_times(self):
        cluster = self.grown()
        self.fill(cluster)
        for node in cluster.nodes:
            copy_data(node, node.folder / 'snapshot')
            node.restart()
            cluster.wait()
            cluster.cli('mailbox create', node.name)
        cluster.kill()
        for node in cluster.nodes:
            shutil.rmtree(node.data)
            (node.folder / 'snapshot').rename(node.data)
        for node in cluster.nodes[1:]:
            node.configure({'cluster': {'join': [other.peer for other in cluster.nodes]}})
        readdress(*cluster.nodes)
        self.expect_whole(cluster)


class Sites(Case):
    def test_each_site_moves_and_the_promoted_one_still_supersedes_the_other(self):
        sites = self.enterContext(two_sites.Sites())
        sites.cli('mailbox create q')
        for site in sites.west, sites.east:
            self.move(*site.nodes)
            site.start()
            sites.cli('publish q', site.name)
            two_sites.await_safe_point(sites.west)
        sites.east.kill()
        two_sites.promote(sites.west)
        self.move(*sites.west.nodes)
        # Neither configuration names the other site any more.
        sites.west.nodes[0].configure({'cluster': {'join': [f'127.0.0.1:{sites.free_ports()[0]}']}})
        sites.west.start()
        sites.east.start()
        harness.until(lambda: 'is superseded' in sites.east.nodes[0].log(), 'the old site to learn of the promotion')
        self.assertEqual(bodies(sites.west.consume('q', 2)), ['west', 'east'])


class Releases(Case):
    def test_a_node_moves_beside_the_last_release_and_goes_back_to_it(self):
        release = earlier.LAST
        release.build()
        cluster = self.grown(program=release.mailroomd)
        self.fill(cluster)
        node = cluster['n1']
        self.move(node)
        node.program = harness.MAILROOMD
        cluster.start()
        node.cli('publish q d')
        self.assertNotIn('stays apart from node', node.log())
        node.stop()
        node.program = release.mailroomd
        self.expect_whole(cluster, 'd')


if __name__ == '__main__':
    harness.main()
