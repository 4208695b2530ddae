# SPDX-License-Identifier: Apache-2.0
"""Crashes of one machine stop only its replica. A quarantine needs a second node, or a sole replica."""

import signal

import harness
import two_sites

STOPPED = 'the replica on this node is stopped'
RETRIED = 'starting the stopped replica'


class Case(harness.Case):
    def form(self, count, replicas, options='', fault='message:q'):
        """Returns the nodes that have the mailbox q, with its leader first."""
        harness.allow('n. shard/0 SIGABRT')
        self.cluster = self.start(count, start=False)
        for node in self.cluster.nodes:
            node.env = {'MAILROOM_FAULT': fault, 'MAILROOM_FAULT_FILE': str(node.data / 'faulty')}
        self.cluster.start()
        self.do(f'mailbox create q --replicas {replicas} {options}', 'publish q first')
        leader = self.cluster.leader('q')
        return sorted(map(self.cluster.__getitem__, self.copies()), key=lambda node: node is not leader)

    def partition(self):
        return self.cluster.json('mailbox show q')['partitions'][0]

    def copies(self):
        return {copy['node']: copy['state'] for copy in self.partition()['copies']}

    def warned_of(self, asked=None):
        warnings = (asked or self.cluster).json('cluster status')['warnings']
        return [w['subject'] for w in warnings if w['kind'] == 'replica-stopped']

    def explain(self):
        return self.cluster.cli('explain q', check=False).stdout

    def await_advice(self, *nodes):
        """Each node learns of a crash in its own time, and a command may ask any of them."""
        harness.until(lambda: any(f'node deaths {node}' in self.explain() for node in nodes), 'the advice')

    def publish_until(self, check, what):
        def step():
            self.cluster.cli('publish q job --timeout 1s', check=False)
            return check()
        harness.until(step, what)

    def stop_replica(self, node):
        (node.data / 'faulty').touch()
        self.publish_until(lambda: self.warned_of() == [node.name], 'the warning')

    def repair(self, node):
        (node.data / 'faulty').unlink()

    def await_all_replicas(self):
        harness.until(lambda: not self.warned_of() and set(self.copies().values()) <= {'leader', 'follower'},
                      'all replicas')
        self.do('publish q whole')

    def poison(self, *nodes):
        harness.allow('n. q/0 quarantined')
        for node in nodes:
            (node.data / 'faulty').touch()
        self.publish_until(lambda: self.partition()['state'] == 'quarantined', 'the quarantine')


class Machine(Case):
    def test_a_follower_is_stopped_named_and_tried_again(self):
        leader, sick, other = self.form(3, 3)
        self.stop_replica(sick)
        self.do('publish q beside')
        harness.until(lambda: self.copies()[sick.name] == 'stopped', 'the state of the replica')
        self.await_advice(sick)
        harness.until(lambda: self.cluster.json('cluster status')['partitions']['under_replicated'] == 1, 'the count')
        warning = f'node {sick} has stopped its replica after crashes'
        harness.until(lambda: warning in self.cluster.cli('cluster status').stdout, 'the text of the warning')

        self.cluster.controller().kill('controller')
        harness.until(lambda: f'{STOPPED} after 4 crashes' in sick.log(), 'a retry that crashes')
        harness.until(lambda: self.warned_of(other) == [sick.name], 'the warning')
        self.do('publish q still')
        self.repair(sick)
        harness.until(lambda: sick.log().count(RETRIED) > 1, 'the next retry')  # before it, the state may be outdated
        self.await_all_replicas()
        self.assertEqual(sick.log().count(RETRIED), 2)
        leader.kill()
        self.do('publish q last')  # needs the replica that was stopped

    def test_a_leader_is_replaced(self):
        sick, *_ = self.form(3, 3)
        self.stop_replica(sick)
        self.do('publish q beside')
        self.assertIsNot(self.cluster.leader('q'), sick)
        sick.kill()
        self.do('publish q without')

    def test_durability_none_goes_on(self):
        sick, *_ = self.form(3, 3, '--durability none')
        self.stop_replica(sick)
        self.do('publish q beside')
        self.assertIsNot(self.cluster.leader('q'), sick)

    def test_one_of_two_replicas_returns_by_itself(self):
        _, sick = self.form(3, 2)
        self.stop_replica(sick)
        harness.until(lambda: f'replica on node {sick} is stopped' in self.explain(), 'the explanation')
        self.assertNotIn('recover', self.explain())
        self.repair(sick)
        self.await_all_replicas()

    def test_a_release_starts_the_replica_at_once(self):
        _, sick, other = self.form(3, 3)
        self.stop_replica(sick)
        self.repair(sick)
        self.do('mailbox release q')
        self.await_all_replicas()
        self.stop_replica(other)  # the released crashes do not make this a second node

    def test_a_restart_of_the_node_starts_the_replica(self):
        _, sick, _ = self.form(3, 3)
        self.stop_replica(sick)
        self.repair(sick)
        sick.restart()
        self.await_all_replicas()

    def test_the_replica_returns_after_the_others_were_down(self):
        leader, sick, other = self.form(3, 3)
        self.stop_replica(sick)
        leader.kill()
        other.kill()
        self.repair(sick)
        other.start()
        self.do('publish q with-two')

    def test_a_drain_moves_a_stopped_replica_away(self):
        _, sick, _ = self.form(4, 3)
        self.stop_replica(sick)
        self.do(f'node drain {sick}')
        harness.until(lambda: sick.name not in self.copies(), 'the move')
        self.await_all_replicas()


class Standby(Case):
    def test_a_copy_is_stopped_named_and_tried_again(self):
        harness.allow('n2 shard/0 SIGABRT')
        self.cluster = self.enterContext(two_sites.Sites(start=False))
        sick = self.cluster['n2']
        sick.env = {'MAILROOM_FAULT': 'message:q', 'MAILROOM_FAULT_FILE': str(sick.data / 'faulty')}
        self.cluster.start()
        self.do('mailbox create q')
        self.cluster.await_state('following')
        self.stop_replica(sick)
        self.do('publish q beside')
        self.repair(sick)
        self.await_all_replicas()
        two_sites.await_safe_point(self.cluster.west)


class Data(Case):
    def expect_release(self, *nodes):
        for node in nodes:
            self.repair(node)
        self.do('mailbox release q')
        self.await_all_replicas()
        self.assertEqual(self.cluster.running(), self.cluster.nodes)

    def test_a_sole_replica_is_quarantined(self):
        [node] = self.form(3, 1)
        self.poison(node)
        self.await_advice(node)
        harness.until(lambda: not self.warned_of(), 'the end of the warning')
        self.expect_release(node)

    def test_a_second_node_brings_the_quarantine_also_under_a_new_controller(self):
        _, first, second = self.form(3, 3)
        self.stop_replica(first)
        self.cluster.controller().kill('controller')
        self.cluster.wait()
        self.poison(second)
        self.await_advice(first, second)
        self.expect_release(first, second)

    def test_two_replicas_that_crash_as_leaders_are_quarantined(self):
        nodes = self.form(3, 2, fault='publish:q')
        self.poison(*nodes)
        self.expect_release(*nodes)


class Admin(harness.Case):
    def test_its_crashes_never_stop_the_node(self):
        harness.allow('n1 admin SIGABRT')
        [node] = self.start(1).nodes
        crashed = set()

        def crash_next():
            self.assertTrue(node.running())
            return set(node.signal(signal.SIGABRT, 'admin')) - crashed
        while len(crashed) < 30:  # the limit is 14 in 14 s
            crashed.update(harness.until(crash_next, 'the next admin process'))
        harness.until(lambda: node.metric('mailroom_nodes_alive') == 1, 'the admin port')


if __name__ == '__main__':
    harness.main()
