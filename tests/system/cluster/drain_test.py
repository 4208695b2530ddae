# SPDX-License-Identifier: Apache-2.0
"""Operations beside a dead node do what is safe, and name the node and the remedy for the rest."""

import harness

REMEDY = "node n4 is down, and what needs it waits: start it, or run 'mailroom node remove n4'"


class BesideDeadNode(harness.Case):
    def form(self, count):
        """The last node is dead, and the others have all replicas of q that they can take."""
        self.cluster = self.start(count, {'failure': {'rebuild_grace': '1s', 'replace_after': '1s'}})
        self.do('cluster balance pause', 'mailbox create q --partitions 6', 'publish q kept')
        self.cluster.nodes[-1].kill()
        for node in self.cluster.running():
            harness.until(lambda: 'dead' in [n['state'] for n in node.json('cluster status')['nodes']], 'the death')
        harness.until(lambda: self.replicas() == {'n1', 'n2', 'n3'}, 'the rebuild')

    def replicas(self):
        return {node for p in self.cluster.json('mailbox show q')['partitions'] for node in p['replicas']}

    def await_status(self, text):
        harness.until(lambda: text in self.do('cluster status').stdout, f'"{text}" in the status')

    def expect_end(self, command):
        output = command.communicate(timeout=harness.PATIENCE)[0]
        self.assertEqual(command.returncode, 0)
        self.assertIn(REMEDY, output)
        self.assertNotIn('is down', output.splitlines()[-1])
        self.assertEqual(self.cluster.consume('q', 1)[0]['body'], 'kept')

    def test_drain_moves_the_leaders_and_ends_when_the_node_is_removed(self):
        self.form(4)
        drain = self.cluster.background('node drain', self.cluster.leader('q').name)
        self.await_status(f'it still has 6 replicas and leads 0 partitions; {REMEDY}')
        self.do('node remove n4')
        self.expect_end(drain)

    def test_removal_moves_the_leaders_and_ends_when_the_node_returns(self):
        self.form(4)
        leaving = self.cluster.leader('q')
        other = next(node for node in self.cluster.running() if node is not leaving)
        removal = other.background('node remove', leaving.name)
        self.await_status(f'it still has 6 replicas and leads 0 partitions; {REMEDY}')
        self.cluster['n4'].start()
        harness.until(lambda: removal.poll() is not None, 'the removal')
        leaving.kill()
        self.expect_end(removal)

    def test_more_replicas(self):
        self.form(4)
        self.cluster.background('mailbox update q --replicas 5')
        self.await_status(f'0 of 6 partitions have 4 replicas; {REMEDY}')

    def test_refusal_names_the_node(self):
        self.form(3)
        self.assertIn('nodes that are down first (n3)', self.do('node drain n2', check=False).stderr)


if __name__ == '__main__':
    harness.main()
