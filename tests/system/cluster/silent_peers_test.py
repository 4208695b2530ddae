# SPDX-License-Identifier: Apache-2.0
"""Nodes and connections that fall silent and stay so, and healthy ones that must not be taken for silent."""

import itertools
import signal
import time

import harness
import network
import two_sites
from harness import until
from two_sites import await_safe_point

PATIENT = {'failure': {'timeout': '2s'}}  # the accepting end of a link then waits for 6 s
SILENT = 'nothing received for too long'


class Case(harness.Case):
    def setUp(self):
        super().setUp()
        self.net = self.enterContext(network.Network())
        self.numbers = itertools.count()

    def mailbox_elsewhere(self, node, options=''):
        """A new mailbox whose leader is not on this node, so that no failover cleans up after the node."""
        self.cluster.cli('cluster balance pause')
        for number in itertools.islice(self.numbers, 10):
            self.cluster.cli(f'mailbox create q{number} --ack-timeout 1h {options}')
            if self.cluster.leader(f'q{number}') is not node:
                return f'q{number}'
        self.fail(f'{node} leads all mailboxes')

    def subscription(self, name):
        return self.cluster['n1'].json('mailbox show', name)['partitions'][0]['subscriptions'][0]


class Silent(Case):
    def expect_release(self, fault):
        self.cluster = self.start(3, network=self.net)
        lost, other = self.cluster['n3'], self.cluster['n1']
        names = [self.mailbox_elsewhere(lost, options) for options in ('', '', '--dispatch exclusive')]
        for name in names:
            other.cli('publish', name, 'held')
        channel = lost.pika().channel()
        next(channel.consume(names[0], exclusive=True))
        receiver = lost.proton().create_receiver(names[1], credit=10)
        receiver.receive()
        worker = lost.background(f'consume {names[2]} --exec "sleep 600"')
        until(lambda: all(self.subscription(name)['leased'] for name in names), 'the deliveries')
        harness.freeze(worker)  # otherwise the library would move to another node
        fault(lost)
        for name in names:
            until(lambda: not self.subscription(name)['consumers'], f'the end of the consumer of {name}')
            other.cli('publish', name, 'new')
            self.assertCountEqual([message['body'] for message in other.consume(name, 2)], ['held', 'new'])

    def test_the_consumers_of_a_node_without_power_are_released(self):
        self.expect_release(self.net.power_off)

    def test_the_consumers_of_a_frozen_node_are_released(self):
        self.expect_release(lambda node: node.signal(signal.SIGSTOP))

    def test_the_library_leaves_a_cut_off_node_that_led_every_partition(self):
        cluster = self.cluster = self.start(3, network=self.net)
        cluster.cli('mailbox create q')
        lost = cluster.leader('q')
        other = next(node for node in cluster.nodes if node is not lost)
        worker = lost.background(f'consume q --count 1 --wait {harness.PATIENCE}s')
        until(lambda: self.subscription('q')['consumers'], 'the consumer')
        self.net.cut(lost)
        other.cli('publish q job')
        self.assertEqual(worker.stdout.readline(), 'job\n')

    def test_a_total_outage_costs_no_queue_and_no_attempt(self):
        """Silent peers look like a broken network, so by default the node would close its AMQP client."""
        self.cluster = self.start(3, {'amqp': {'close_when_cut_off': '0s'}}, network=self.net)
        node, cluster = self.cluster['n3'], self.cluster
        names = [self.mailbox_elsewhere(node, options) for options in ('--max-deliveries 1', '--auto-delete', '')]
        channel = node.pika().channel()
        for name in names:
            node.cli('publish', name, 'held')
            channel.basic_consume(name, lambda *_: None)
            until(lambda: self.subscription(name)['leased'], 'the delivery')
        node.cli('mailbox update --yes --expires 5s', names[2])

        def epoch(name):
            return cluster.json('mailbox show', name)['partitions'][0]['epoch']
        first_epoch = epoch(names[0])
        self.net.cut(node)
        self.net.cut(cluster['n1'], cluster['n2'])
        time.sleep(14)  # the fault outlasts a link's deadline and the grace of an auto-delete queue
        self.net.heal()
        cluster.wait()
        for name in names:
            node.cli('publish', name, 'new')
            until(lambda: (now := self.subscription(name))['leased'] + now['dropped'] == 2, f'the consumer of {name}')
        if epoch(names[0]) == first_epoch:  # a new leader waits only a second for the holders of messages
            self.assertEqual(self.subscription(names[0])['dropped'], 0)

    def test_forgotten_connections_are_replaced(self):
        cluster = self.start(3, network=self.net)
        self.assertGreater(self.net.forget_connections(), 0)
        for node in cluster.nodes:
            node.cli(f'mailbox create {node}')
            node.cli(f'exchange bind amq.direct {node} --key {node}')
            node.cli(f'publish {node} routed --exchange amq.direct')
            self.assertEqual(node.consume(node.name, 1)[0]['body'], 'routed')

    def test_forgotten_connections_between_sites_are_replaced(self):
        sites = self.enterContext(two_sites.Sites(network=self.net))
        await_safe_point(sites.west)
        self.assertGreater(self.net.forget_connections(), 0)
        sites.east.cli('mailbox create later')
        sites.east.cli('publish later x')
        await_safe_point(sites.west)


class Healthy(Case):
    def test_a_large_frame_on_a_slow_link(self):
        """The gateway of n3 only receives, for longer than any deadline."""
        self.cluster = self.start(3, PATIENT, network=self.net)
        receiver, size = self.cluster['n3'], 5 << 20
        name = self.mailbox_elsewhere(receiver, '--replicas 1')
        self.cluster['n1'].cli('publish', name, input='x' * size)
        self.net.rate(self.cluster.leader(name), '4mbit')
        message, = receiver.consume(name, 1)
        self.assertEqual((len(message['body']), message['attempt']), (size, 1))
        for node in self.cluster.nodes:
            self.assertNotRegex(node.log(), f'{SILENT}|unexpected frame')


if __name__ == '__main__':
    network.main()
