# SPDX-License-Identifier: Apache-2.0
"""A node that has not met its cluster keeps only those clients that have no better node."""

import harness
from harness import until

ADVICE = 'this node has not met its cluster'


def await_clients(node, count):
    """The node's HTTP process has a session too."""
    until(lambda: node.metric('mailroom_sessions') == 1 + count, f'{count} clients at {node}')


class UnjoinedNode(harness.Case):
    def test_clients_leave_a_node_that_cannot_join(self):
        cluster = self.start(1)
        member = cluster['n1']
        member.cli('mailbox create jobs')
        member.cli('publish jobs first')
        wrong_address = f'127.0.0.1:{cluster.free_ports()[0]}'
        newcomer = cluster.add({'cluster': {'join': [wrong_address]}}, start=False)
        member.stop()  # so that all clients begin at the newcomer
        newcomer.start()
        self.assertEqual(newcomer.json('cluster status')['nodes'], [])
        await_clients(newcomer, 0)
        commands = ('mailbox create later', 'mailbox list', 'publish jobs second', 'consume jobs --count 1 --wait 100s')
        servers = f'{newcomer.server},{member.server}'
        clients = [cluster.background(command, '--timeout', '100s', '--server', servers) for command in commands]
        await_clients(newcomer, len(clients))
        member.start()
        self.assertEqual(clients[-1].communicate(timeout=harness.PATIENCE)[0], 'first\n')
        self.assertEqual([client.wait(harness.PATIENCE) for client in clients], [0] * len(clients))
        self.assertEqual(harness.bodies(member.consume('jobs', 1)), ['second'])

    def test_clients_wait_while_no_node_has_a_cluster(self):
        cluster = self.start(3, start=False)
        *early, late = cluster.nodes
        for node in early:
            node.start()
        servers = ','.join(node.server for node in early)
        patient = cluster.background('mailbox create jobs --timeout 100s --server', servers)
        until(lambda: any(ADVICE in node.log() for node in early), 'the advice to leave')
        hasty = cluster.cli('mailbox create other --timeout 4s --server', servers, check=False)
        self.assertIn('the cluster is not ready yet, waiting for n3', hasty.stderr)
        self.assertIsNone(patient.poll())
        late.start()
        self.assertEqual(patient.wait(harness.PATIENCE), 0)


if __name__ == '__main__':
    harness.main()
