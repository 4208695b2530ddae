#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""A client knows the current nodes of its cluster. Only an address from its program leads it into another cluster."""

import subprocess

import harness
from harness import bodies, until


class Members(harness.Case):
    def publisher(self, node):
        """A program that knows only this node, and stays connected."""
        program = node.background('--timeout 100s publish orders --lines', stdin=subprocess.PIPE)
        self.send(program, 'first')
        self.assertEqual(bodies(node.consume('orders', 1)), ['first'])
        return program

    def send(self, program, line):
        program.stdin.write(f'{line}\n')
        program.stdin.flush()

    def stranger_at(self, node):
        """Another cluster, at the address that clients know from this node."""
        other = self.start(1, {'cluster': {'name': 'staging'}}, start=False)
        stranger = other['n1']
        stranger.server, stranger.client_port = node.server, node.client_port
        stranger.configure({'listen': {'client': node.server}})
        other.start()
        stranger.cli('mailbox create orders')
        return stranger

    def test_a_client_outlives_all_nodes_that_it_has_met(self):
        cluster = self.start(1)
        first = cluster['n1']
        first.cli('mailbox create orders')
        program = self.publisher(first)
        second, _ = cluster.add(), cluster.add()
        until(lambda: second.json('cluster status')['nodes'][0]['may_go'], 'copies on the new nodes')
        first.kill()
        self.send(program, 'second')
        self.assertEqual(bodies(second.consume('orders', 1)), ['second'])

    def test_a_learned_address_leads_into_no_other_cluster(self):
        cluster = self.start(3)
        home, reused, _ = cluster.nodes
        home.cli('mailbox create orders')
        program = self.publisher(home)
        reused.kill()
        stranger = self.stranger_at(reused)
        greeted = stranger.metric('mailroom_sessions_opened_total')
        cluster.kill()
        self.send(program, 'second')
        until(lambda: stranger.metric('mailroom_sessions_opened_total') >= greeted + 3, 'the client to try again')
        self.assertEqual(stranger.cli('mailbox peek orders').stdout, '')
        for node in home, cluster['n3']:
            node.start()
        self.assertEqual(bodies(home.consume('orders', 1)), ['second'])

    def test_a_configured_address_does(self):
        home = self.start(1)['n1']
        home.cli('mailbox create orders')
        program = self.publisher(home)
        home.kill()
        stranger = self.stranger_at(home)
        self.send(program, 'second')
        self.assertEqual(bodies(stranger.consume('orders', 1)), ['second'])


if __name__ == '__main__':
    harness.main()
