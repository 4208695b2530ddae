# SPDX-License-Identifier: Apache-2.0
"""Programs and clusters that are too old for this build get a refusal with advice, and nothing changes.

The last release, started on the frozen data of the one before, is a cluster whose upgrade is not finished.
"""

import signal
import subprocess

import harness
import earlier
import frozen
import upgrading
from harness import bodies, until
from upgrading import FINISH, LAST_LEVEL, await_level, await_may_go, finish, level

LAST, BEFORE = earlier.LAST, earlier.ALL[-2]
ADVICE = f"upgrade all nodes to {LAST.version} and run its 'mailroom {FINISH}', or stop all nodes"
EXIT_TIMEOUT, EXIT_CONFIG = 3, 78


class Unfinished(frozen.Cluster):
    """Three nodes of the last release, which could still go back."""

    def __init__(self):
        LAST.build()
        super().__init__(program=LAST.mailroomd)

    def command_line(self):
        return LAST.mailroom

    def grow(self):
        self.thaw(BEFORE.version, 'killed')
        for _ in range(2):
            self.add(start=False)
        upgrading.offer_binaries(self, LAST)
        self.start()
        for only_one_copy in 'spread', 'memory':
            self.cli('mailbox delete', only_one_copy)
        await_may_go(self)
        return self


def ends_with_advice(node):
    """Starts the node with this build."""
    harness.allow(f'{node} (supervisor|controller) exit {EXIT_CONFIG}')
    logged = len(node.log())
    node.program = harness.MAILROOMD
    node.start(wait=False)
    return node.process.wait(harness.PATIENCE) == EXIT_CONFIG and ADVICE in node.log()[logged:]


class Refusals(harness.Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Unfinished()).grow()

    def setUp(self):
        super().setUp()
        self.do('mailbox create @', 'publish @ before')
        self.definitions = self.do('definitions export').stdout

    def expect_no_change(self):
        cluster = self.cluster
        status = cluster.json('cluster status')
        self.assertCountEqual([node['name'] for node in status['nodes']], ['n1', 'n2', 'n3'])
        self.assertTrue(status['trial'])
        self.assertEqual([level(node) for node in cluster.nodes], [LAST_LEVEL - 1] * 3)
        self.assertEqual(self.do('definitions export').stdout, self.definitions)
        for node in cluster.nodes:
            node.cli('publish', self.name, node.name)
        self.assertEqual(bodies(cluster.consume(self.name, 4)), ['before', 'n1', 'n2', 'n3'])
        self.assertEqual(self.do('mailbox peek capped').stdout, '3\n4\n5\n')
        await_may_go(cluster)

    def test_a_node_that_restarts_with_this_build(self):
        leader = self.cluster.controller()
        for node in leader, next(node for node in self.cluster.nodes if node is not leader):
            await_may_go(self.cluster)
            node.stop()
            self.assertTrue(ends_with_advice(node))
            node.program = LAST.mailroomd
            self.cluster.start()
        self.expect_no_change()

    def test_a_hot_upgrade(self):
        node = self.cluster['n2']
        pids = node.pids()
        refusal = node.cli('node upgrade n2 --binary next', check=False)
        self.assertEqual(refusal.returncode, 1)
        self.assertIn('nothing has changed', refusal.stderr)
        self.assertIn(ADVICE, refusal.stderr)
        until(lambda: node.pids() == pids, 'the end of the process that has checked the binary')
        self.expect_no_change()

    def test_an_empty_node_that_joins(self):
        node = self.cluster.add(start=False)
        try:
            self.assertTrue(ends_with_advice(node))
        finally:
            node.kill()
            self.cluster.nodes.remove(node)
        self.expect_no_change()

    def test_this_library(self):
        for line in 'publish @ refused', 'consume @ --count 1', 'mailbox delete @', 'cluster status', FINISH:
            refusal = self.do('--json ' + line, program=harness.MAILROOM, check=False)
            self.assertEqual(refusal.returncode, 1, line)
            self.assertIn(ADVICE, refusal.stderr, line)
        self.expect_no_change()


class Innocent(harness.Case):
    def setUp(self):
        self.cluster = self.enterContext(Unfinished()).grow()

    def expect_service(self, through, *earlier_bodies):
        through.cli('publish held new', program=harness.MAILROOM)
        expected = ['unacked', *earlier_bodies, 'new']
        self.assertEqual(bodies(through.consume('held', len(expected), program=harness.MAILROOM)), expected)

    def test_a_full_stop_works_and_a_client_waits_for_the_migration(self):
        cluster, first = self.cluster, self.cluster['n1']
        for node in cluster.nodes:
            node.stop()
            node.program = harness.MAILROOMD
        first.start()  # without a majority, the data keep their level
        client = first.background('publish held waited', program=harness.MAILROOM, stderr=subprocess.PIPE)
        impatient = first.cli('--timeout 2s mailbox list', program=harness.MAILROOM, check=False)
        self.assertEqual(impatient.returncode, EXIT_TIMEOUT, impatient.stderr)
        self.assertEqual((client.poll(), level(first)), (None, LAST_LEVEL - 1))
        cluster['n2'].start()
        self.assertEqual(client.wait(harness.PATIENCE), 0, client.stderr.read())
        cluster.start()
        await_level(cluster, LAST_LEVEL)
        with first.pika() as connection:  # the node's own processes have waited too
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish('', 'held', 'by AMQP')
        self.assertEqual(first.http('/api/queues/%2F/held')[0], 200)
        self.expect_service(cluster['n3'], 'waited', 'by AMQP')
        finish(cluster)

    def test_a_node_that_has_missed_the_end_of_the_upgrade_catches_up(self):
        cluster = self.cluster
        late = next(node for node in cluster.nodes if node is not cluster.controller())
        until(lambda: FINISH in cluster.cli('cluster status').stdout, 'the trial of all nodes')
        late.signal(signal.SIGSTOP)  # still counts as up
        other = next(node for node in cluster.nodes if node is not late)
        other.cli(FINISH)
        late.kill()
        self.assertEqual(level(late), LAST_LEVEL - 1)
        late.program = harness.MAILROOMD
        cluster.start()
        await_level(cluster, LAST_LEVEL)
        await_may_go(cluster)
        self.expect_service(late)


class OldPrograms(harness.Case):
    shared = dict(count=1)

    @classmethod
    def setUpClass(cls):
        BEFORE.build()
        super().setUpClass()

    def test_an_old_client_is_told_to_upgrade_itself(self):
        self.do('mailbox create @')
        refusal = self.do('--timeout 3s publish @ refused', program=BEFORE.mailroom, check=False)
        self.assertNotEqual(refusal.returncode, 0)
        self.assertIn('this client is too old for the cluster: upgrade its library or command line', refusal.stderr)
        self.assertEqual(self.do('mailbox peek @').stdout, '')

    def test_an_old_node_cannot_join(self):
        node = self.cluster.add(start=False)
        self.addCleanup(self.cluster.nodes.remove, node)
        self.addCleanup(node.kill)
        node.program = BEFORE.mailroomd
        node.start(wait=False)
        until(lambda: 'too old for this cluster: stop that node, and start it with the release' in node.log(), 'advice')
        self.assertEqual([each['name'] for each in self.cluster['n1'].json('cluster status')['nodes']], ['n1'])

    def test_a_forgotten_node_ends_no_node_whose_data_have_risen(self):
        cluster = self.start(3, program=BEFORE.mailroomd)
        first, second, forgotten = cluster.nodes
        cluster.cli('mailbox create q')
        for node in cluster.nodes:
            node.stop()
        for node in first, second:
            node.program = harness.MAILROOMD
            node.start(wait=False)
        first.cli('publish q one', program=harness.MAILROOM)
        until(lambda: level(second) == LAST_LEVEL, 'the migration')
        forgotten.start(wait=False)
        until(lambda: 'too old for this cluster' in forgotten.log(), 'its refusal')
        for node in first, second:
            node.stop()
        logged = len(first.log())
        first.start(wait=False)  # without a majority, it cannot replay the end of its log
        impatient = first.cli('--timeout 6s mailbox list', program=harness.MAILROOM, check=False)
        self.assertEqual((impatient.returncode, first.process.poll()), (EXIT_TIMEOUT, None), first.log()[logged:])
        second.start(wait=False)
        self.assertEqual(bodies(first.consume('q', 1, program=harness.MAILROOM)), ['one'])

    def test_this_library_tells_to_upgrade_an_old_cluster(self):
        old = self.start(program=BEFORE.mailroomd)
        refusal = old.cli('mailbox create q', program=harness.MAILROOM, check=False)
        self.assertEqual(refusal.returncode, 1)
        self.assertIn('upgrade the cluster first: ' + ADVICE, refusal.stderr)
        self.assertEqual(old.json('mailbox list')['mailboxes'], [])


if __name__ == '__main__':
    harness.main()
