# SPDX-License-Identifier: Apache-2.0
"""amqp.close_when_cut_off closes no client that its node can still serve, or that no other node could."""

import signal
import time

import harness  # noqa: F401 (makes tests/support importable)
import network
from cut_offs import CLOSING, EVENT, Case

LIMIT = 4  # seconds
CONFIG = {'amqp': {'close_when_cut_off': f'{LIMIT}s'}}


class Spared(Case):
    def test_an_election_restarts_and_an_upgrade(self):
        cluster = self.start(3, CONFIG)
        connections = [node.pika() for node in cluster.nodes]
        node = cluster.controller()
        for role in 'controller', 'gateway':
            node.kill(role)
            cluster.wait()
        cluster.cli('node upgrade', node.name)
        cluster.wait()
        for connection in connections:
            connection.channel().queue_declare('served')
        for node in cluster.nodes:
            self.assertNotIn(EVENT, node.log())

    def test_a_pause_of_the_process_does_not_count(self):
        node, *_ = self.start(3, CONFIG, network=self.net).nodes
        self.net.cut(node)
        self.await_contact(node, False)
        time.sleep(1.2)  # the amqp process has begun to count
        node.signal(signal.SIGSTOP, 'amqp')
        time.sleep(LIMIT)
        node.signal(signal.SIGCONT, 'amqp')
        self.expect_close(node.pika())

    def test_clients_stay_while_the_gateway_of_another_node_serves_them(self):
        cluster = self.start(3, CONFIG, network=self.net)
        *others, lost = cluster.nodes
        connection = lost.pika()
        channel = connection.channel()
        channel.confirm_delivery()
        for number in range(3):  # so that other nodes lead some
            cluster.cli(f'mailbox create q{number}')
        for other in others:
            self.net.cut_except_port(lost, other, other.client_port)
        self.await_contact(lost, False)
        connection.sleep(LIMIT + 2)
        channel.basic_publish('', 'q0', 'served')
        lost.pika().close()
        others[0].kill()
        self.expect_close(connection)

    def test_a_total_outage_and_a_start_without_a_majority(self):
        cluster = self.start(3, CLOSING, tls=True)
        last = cluster.controller()
        others = [node for node in cluster.nodes if node is not last]
        connection = last.pika()
        channel = connection.channel()
        channel.queue_declare('jobs', durable=True)
        for node in others:
            node.kill()
        self.await_contact(last, False)
        channel.basic_publish('', 'jobs', 'held')
        connection.sleep(4)  # twice the limit
        others[0].start()
        self.await_contact(last)
        self.assertEqual(last.consume('jobs', 1)[0]['body'], 'held')
        others[0].kill()
        last.kill()
        last.start()
        self.await_contact(last, False)
        time.sleep(4)
        others[0].start()
        self.await_contact(last)
        self.assertNotIn(EVENT, last.log())

    def test_one_of_two_nodes_is_no_majority(self):
        cluster = self.start(2, CLOSING, network=self.net)
        node = cluster.controller()
        connection = node.pika()
        self.net.cut(node)
        connection.sleep(5)  # the loss of contact, and the limit
        self.net.heal()
        connection.channel().queue_declare('served')


if __name__ == '__main__':
    network.main()
