# SPDX-License-Identifier: Apache-2.0
"""Nodes notice that they are cut off, even if they still reach the former controller."""

import harness
import earlier
import network
from cut_offs import CLOSING, EVENT, Case
from harness import until
from verdicts import serves

LEADERLESS = 'the cluster has no controller'


class Minority(Case):
    def split_off(self, cluster, former, companion):
        connection, reports = companion.pika(), companion.log().count(LEADERLESS)
        majority = [node for node in cluster.nodes if node not in (former, companion)]
        for node in former, companion:
            self.net.cut(node, *majority)
        self.expect_close(connection)
        self.assertFalse(serves(companion))
        self.assertEqual(companion.metric('mailroom_reaches_cluster'), 0)
        self.assertFalse(until(lambda: companion.json('cluster status', check=False), 'a status')['controller'])
        until(lambda: companion.log().count(LEADERLESS) > reports, 'the event')
        majority[0].cli('mailbox create jobs')
        self.net.heal()
        until(lambda: serves(companion), 'the return to service')

    def test_two_of_five_voters(self):
        cluster = self.start(5, CLOSING, network=self.net)
        former = cluster.controller()
        self.split_off(cluster, former, next(node for node in cluster.nodes if node is not former))

    def test_a_node_without_a_vote_beside_a_controller_of_the_previous_release(self):
        earlier.LAST.build()
        cluster = self.start(3, CLOSING, network=self.net, program=earlier.LAST.mailroomd)
        fourth = cluster.add(start=False)
        fourth.program = harness.MAILROOMD
        cluster.start()
        until(lambda: serves(fourth), 'the new node')
        self.split_off(cluster, cluster.controller(), fourth)

    def test_clients_leave_a_node_that_starts_behind_a_cut_and_has_no_proven_address(self):
        cluster = self.start(3, network=self.net)
        other, _, lost = cluster.nodes
        cluster.cli('mailbox create jobs')
        lost.stop()
        self.net.cut(lost)
        lost.configure({'listen': {'cluster': f'{lost.address}:7510'}})
        lost.start()
        other.stop()  # so that the client begins at the lost node
        client = cluster.background('publish jobs moved --timeout 100s --server', f'{lost.server},{other.server}')
        until(lambda: 'advising clients to try other nodes' in lost.log(), 'the advice to leave')
        other.start()
        self.assertEqual(client.wait(harness.PATIENCE), 0)

    def test_a_hand_over_interrupts_no_service(self):
        cluster = self.start(3, {**CLOSING, 'failure': {'timeout': '3s'}}, network=self.net)
        until(lambda: all(serves(node) for node in cluster.nodes), 'all nodes')
        former = cluster.controller()
        connections = [node.pika() for node in cluster.nodes]
        cluster.background('node drain', former.name)
        bystanders = [node for node in cluster.nodes if node is not former]

        def is_handed_over():
            self.assertTrue(any(serves(node) for node in bystanders))  # the successor first commits an entry
            return cluster.controller() is not former
        until(is_handed_over, 'the hand-over')
        until(lambda: all(serves(node) for node in cluster.nodes), 'the successor')
        for _ in range(14):  # for longer than the former controller is relied on
            self.assertTrue(all(serves(node) for node in cluster.nodes))
            connections[0].sleep(0.5)
        for node, connection in zip(cluster.nodes, connections):
            connection.channel().queue_declare('served')
            self.assertNotIn(EVENT, node.log())


if __name__ == '__main__':
    network.main()
