# SPDX-License-Identifier: Apache-2.0
"""Nodes on hosts of their own, for the tests of the verdict on a sick node.

The questions to a node are asked on its own host, because its cable may lose them.
"""

import json
import re
import time

import ailments
import harness
import network
import puppets
from harness import until

WATCH_S = 20  # with the default timeout, a sick node is named sooner
PATIENCE = 3 * harness.PATIENCE


def ask(node, line, **options):
    return node.cli(line, prefix=node.host.prefix, **options).stdout


def status(node):
    return json.loads(ask(node, '--json cluster status'))


def get(node, path):
    """(status, text) from the admin port."""
    url = f'http://{node.address}:{node.admin_port}{path}'
    reply = harness.run([*node.host.prefix, 'curl', '-sS', '--noproxy', '*', '-w', '%{http_code}', url]).stdout
    return int(reply[-3:]), reply[:-3]


def serves(node):
    return get(node, '/readyz/serving')[0] == 200


def gauge(node, name):
    found = re.search(rf'^{name}(?:{{.*}})? (\S+)$', get(node, '/metrics')[1], re.M)
    return found and float(found[1])


def named_by(node):
    """The nodes that its status calls sick."""
    return [warning['subject'] for warning in status(node)['warnings'] if warning['kind'] == 'sick']


def verdict_events(node):
    events = map(json.loads, ask(node, '--json events --count 1000').splitlines())
    return [event for event in events if event['kind'] == 'node-sick']


def leaders(node, mailboxes):
    """The names of the nodes that lead their partitions."""
    return {partition['leader'] for mailbox in mailboxes
            for partition in json.loads(ask(node, f'--json mailbox show {mailbox}'))['partitions']}


def nodes_of(process, cluster):
    """The nodes to which a program on the library has a connection."""
    sockets = harness.run(['nsenter', f'--net=/proc/{process.pid}/ns/net', 'ss', '-Htnp']).stdout.splitlines()
    peers = {line.split()[4] for line in sockets if line.startswith('ESTAB') and f'pid={process.pid},' in line}
    return {node for node in cluster.nodes if node.server in peers}


def throughout(seconds, check):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        check()
        time.sleep(1)
    check()


class Case(harness.Case):
    def form(self, count=3, config=None):
        """Returns the nodes, with the controller first."""
        self.net = self.enterContext(network.Network())
        self.cluster = self.start(count, config, network=self.net)
        self.addCleanup(self.net.heal)
        puppets.C.build(self.cluster.folder)
        self.queues, self.applications = [], []
        controller = self.cluster.controller()
        return sorted(self.cluster.nodes, key=lambda node: node is not controller)

    def add_application(self, client, node, size=ailments.SMALL):
        """Each node leads one of its queues."""
        queues = ailments.declare_queues(self.cluster.nodes, f'jobs{len(self.applications)}')
        application = self.enterContext(ailments.Application(client, node, queues, size))
        application.await_jobs()
        self.queues += queues
        self.applications.append(application)
        return application

    def expect_jobs(self):
        for application in self.applications:
            application.await_jobs()

    def await_verdict(self, sick):
        for node in self.cluster.running():
            until(lambda: named_by(node) == [sick.name], f'{node} to name {sick}', PATIENCE)

    def await_no_verdict(self):
        for node in self.cluster.running():
            until(lambda: not named_by(node), f'{node} to name no node', PATIENCE)
            until(lambda: serves(node), f'{node} to serve')

    def await_hand_over(self, sick, witness):
        others = {node.name for node in self.cluster.nodes if node is not sick}
        until(lambda: leaders(witness, self.queues) <= others, f'the leaders to leave {sick}')
        until(lambda: status(witness)['controller'] in others, f'the controller to leave {sick}')

    def await_move(self, sick, *processes):
        for process in processes:
            until(lambda: (nodes := nodes_of(process, self.cluster)) and sick not in nodes,
                  f'a client to leave {sick}', PATIENCE)

    def expect_nobody_named(self, seconds=WATCH_S):
        """The events would also show a verdict that began and ended between two looks."""
        def check():
            for node in self.cluster.running():
                self.assertEqual(named_by(node), [], f'in the status of {node}')
        throughout(seconds, check)
        self.assertEqual(verdict_events(self.cluster.running()[0]), [])

    def expect_reactions(self, fault, sick, size=ailments.SMALL):
        """All that the verdict does. The fault lasts after this."""
        healthy = [node for node in self.cluster.nodes if node is not sick]
        witness = healthy[0]
        library = self.add_application(puppets.C, sick, size)
        self.add_application(puppets.Amqp091, sick)
        self.add_application(puppets.Amqp091, witness, size)
        self.assertIn(sick.name, leaders(witness, self.queues))
        fault(sick)

        self.await_verdict(sick)
        until(lambda: sick.name in {event['subject'] for event in verdict_events(witness)}, 'the event')
        until(lambda: {node['state'] for node in status(witness)['nodes']} == {'alive'}, 'all nodes to be alive')
        until(lambda: re.search(rf'\b{sick}\b.*\bsick\b|\bsick\b.*\b{sick}\b',
                                ask(witness, f'explain {self.queues[0]}', check=False)), f'explain to name {sick}')
        for node in self.cluster.nodes:
            until(lambda: gauge(node, 'mailroom_nodes_sick') == 1, f'the count of {node}')
            until(lambda: gauge(node, 'mailroom_node_sick') == (node is sick), f'the gauge of {node}')
            until(lambda: get(node, '/readyz/serving')[0] == (503 if node is sick else 200), f'the check of {node}')
        self.await_hand_over(sick, witness)
        self.await_move(sick, *(client.process for client in library.publishers + library.workers))
        self.expect_jobs()  # also through the AMQP connections of the sick node
        self.assertEqual({event['subject'] for event in verdict_events(witness)}, {sick.name})
