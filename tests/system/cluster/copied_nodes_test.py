# SPDX-License-Identifier: Apache-2.0
"""Copies of data folders run at other addresses, with the same certificates, and never touch their original."""

import subprocess

import harness
import earlier
import two_sites
from harness import bodies
from moving import copy_of, ports_of, readdress

NAMES = [f'q{i}' for i in range(3)]


class Case(harness.Case):
    def original(self, **options):
        cluster = self.start(3, **options)
        for name in NAMES:
            cluster.cli('mailbox create', name)
            cluster.cli('publish', name, 'old')
        return cluster

    def copy_stopped(self, original, names=None):
        """Afterwards, the original runs again and has a message that the copy lacks."""
        for node in original.nodes:
            node.stop()
        copy = self.enterContext(copy_of(original, names))
        original.start()
        for name in NAMES:
            original.cli('publish', name, 'new')
        return copy

    def await_apart(self, node, other):
        harness.until(lambda: f'stays apart from node {other.name} at {other.peer}' in node.log(),
                      f'{node.name} to stay apart from {other.name}')

    def empty(self, client):
        for name in NAMES:
            client.cli('publish', name, 'tried')
            self.assertEqual(bodies(client.consume(name, 2)), ['old', 'tried'])

    def expect_untouched(self, original, expected=('old', 'new')):
        original.start()
        for name in NAMES:
            original.cli('publish', name, 'last')
            self.assertEqual(bodies(original.consume(name, len(expected) + 1)), [*expected, 'last'])
        status = original.json('cluster status')
        self.assertEqual({n['address'] for n in status['nodes']}, {node.server for node in original.nodes})
        self.assertNotRegex(''.join(node.log() for node in original.nodes), 'set back|superseded')


class Copies(Case):
    def test_a_whole_copy_works_by_itself(self):
        original = self.original(tls=True)
        copy = self.copy_stopped(original)
        original['n1'].stop()
        copy.start()
        self.empty(copy)
        self.assertIn('this node has a new address', copy['n1'].log())
        self.expect_untouched(original)

    def test_a_majority_stays_apart_from_the_node_that_it_lacks_also_after_a_restart(self):
        original = self.original()
        copy = self.copy_stopped(original, ('n1', 'n2'))
        original['n1'].kill()  # n1 of the copy gets an answer, n2 a refusal
        for step in range(2):
            for node in copy.nodes[:2]:
                node.start()
            for node in copy.nodes[:2]:
                self.await_apart(node, original['n3'])
            copy.wait()
            if step == 0:
                self.empty(copy)
            copy.kill()
            for node in copy.nodes[:2]:
                node.clear_log()
        self.expect_untouched(original)

    def test_a_client_of_the_copy_is_not_sent_to_the_original(self):
        original = self.original()
        copy = self.copy_stopped(original, ('n1', 'n2'))
        for node in copy.nodes[:2]:
            node.start()
        consumer = copy['n1'].background('consume q0 --wait 60s --timeout 3s', stderr=subprocess.PIPE)
        self.assertEqual(consumer.stdout.readline(), 'old\n')
        copy.kill()
        harness.until(lambda: consumer.stderr.readline() or consumer.poll() is not None, 'the consumer to complain')
        self.expect_untouched(original)

    def test_a_lone_copy_exits_and_casts_no_doubt(self):
        harness.allow('n1 (supervisor|controller) exit 78')
        original = self.original()
        copy = self.copy_stopped(original, ('n1',))
        for seeds in copy['n1'].config['cluster']['initial'], {'n2': original['n2'].peer, 'n3': original['n3'].peer}:
            copy['n1'].configure({'cluster': {'initial': seeds}})
            copy['n1'].start(wait=False)
            self.assertEqual(copy['n1'].process.wait(harness.PATIENCE), 78)
        self.assertIn("runs on a copy of another node's data", copy['n1'].log())
        self.expect_untouched(original)

    def test_a_snapshot_of_an_idle_node_takes_no_name_while_its_original_reboots(self):
        original = self.original()
        copy = self.enterContext(copy_of(original, ('n2',)))
        original['n2'].stop()
        copy['n2'].start()
        for name in 'n1', 'n3':
            self.await_apart(copy['n2'], original[name])
        self.expect_untouched(original, ['old'])

    def move(self, original, node):
        """Returns the ports that the node has left."""
        left = ports_of(node)
        node.stop()
        readdress(node)
        original.start()
        return left

    def test_a_copy_at_the_address_that_its_original_has_left_is_careful_too(self):
        original = self.original()
        self.move(original, original['n3'])  # the copy inherits proofs
        copy = self.copy_stopped(original, ('n3',))
        readdress(copy['n3'], ports={'n3': self.move(original, original['n3'])})
        original['n3'].stop()
        copy['n3'].start()
        for name in 'n1', 'n2':
            self.await_apart(copy['n3'], original[name])
        copy['n3'].stop()
        self.expect_untouched(original)

    def test_an_outdated_seed_that_leads_to_a_copy_does_not_stop_the_original(self):
        original = self.original()
        node = original['n1']
        self.move(original, node)  # it proves the addresses that the others are about to leave
        left = {name: self.move(original, original[name]) for name in ('n2', 'n3')}
        copy = self.copy_stopped(original)
        readdress(*copy.nodes, ports=left)
        copy.start()
        for other in original.nodes:
            other.stop()
        node.start()
        for name in left:
            harness.until(lambda name=name: f'stays apart from node {name} at {copy[name].peer}' in node.log(),
                          f'n1 to stay apart from the copy of {name}')
        self.expect_untouched(original)
        self.empty(copy)

    def test_a_copy_of_the_last_release_stays_apart_from_it(self):
        earlier.LAST.build()
        original = self.original(program=earlier.LAST.mailroomd)
        copy = self.copy_stopped(original, ('n1', 'n2'))
        original['n1'].stop()
        for node in copy.nodes[:2]:
            node.start()
        for node in copy.nodes[:2]:
            self.await_apart(node, original['n3'])
        self.empty(copy)
        self.expect_untouched(original)


class Sites(Case):
    def test_the_promoted_copy_of_a_standby_supersedes_nothing(self):
        sites = self.enterContext(two_sites.Sites())
        east, west = sites.east.nodes[0], sites.west.nodes[0]
        sites.cli('mailbox create q')
        sites.cli('publish q old')
        two_sites.await_safe_point(sites.west)
        copy = self.enterContext(copy_of(sites, [west.name]))
        west.stop()
        twin = copy[west.name]
        twin.start()
        self.await_apart(twin, east)
        two_sites.promote(two_sites.Site(copy, 'west', [twin]))
        twin.stop()
        twin.clear_log()
        twin.start()  # it seeks the old site
        self.await_apart(twin, east)
        self.assertEqual(bodies(twin.consume('q', 1)), ['old'])
        sites.west.start()
        east.cli('publish q new')
        two_sites.await_safe_point(sites.west)
        self.assertEqual(bodies(east.consume('q', 2)), ['old', 'new'])


if __name__ == '__main__':
    harness.main()
