# SPDX-License-Identifier: Apache-2.0
"""Leaders that the controller can reach, but that get nothing committed."""

import time

import harness
import network


class HandOver(harness.Case):
    def publish(self, through, name):
        began = time.monotonic()
        through.cli(f'publish {name}', 'x' * 5000)
        print(f'stored after {time.monotonic() - began:.1f} s')
        self.assertEqual(len(through.consume(name, 1)[0]['body']), 5000)

    def test_leader_is_cut_from_its_followers(self):
        net = self.enterContext(network.Network())
        cluster = self.start(4, network=net)
        for name in (f'q{i}' for i in range(20)):
            cluster.cli('mailbox create', name)
            controller, leader = cluster.controller(), cluster.leader(name)
            if controller.name not in cluster.json('mailbox show', name)['partitions'][0]['replicas']:
                break
        net.cut(leader, *(node for node in cluster.nodes if node not in (controller, leader)))
        self.publish(controller, name)
        self.assertNotEqual(controller.json('mailbox show', name)['partitions'][0]['leader'], leader.name)

    def test_large_packets_of_the_leader_are_lost(self):
        net = self.enterContext(network.Network())
        cluster = self.start(3, network=net)
        for name in 'abc':
            cluster.cli('mailbox create', name)
        leader = cluster.controller()
        name = next((name for name in 'abc' if cluster.leader(name) is leader), 'a')
        leader = cluster.leader(name)
        net.lose_larger(leader, 1000)
        self.publish(next(node for node in cluster.nodes if node is not leader), name)

    def test_large_packets_are_lost_while_nothing_waits_for_a_commit(self):
        net = self.enterContext(network.Network())
        cluster = self.start(3, network=net)
        for name in 'in', 'out':
            cluster.cli('mailbox create', name)
        cluster.cli('publish out', 'x' * 5000)
        for name in 'in', 'out':
            leader = cluster.leader(name)
            other = next(node for node in cluster.nodes if node is not leader)
            net.lose_larger(leader, 1000, arriving=name == 'in')
            if name == 'in':
                with other.pika() as connection:  # unlike a native client, it cannot move to the leader's node
                    channel = connection.channel()
                    channel.confirm_delivery()
                    channel.basic_publish('', name, 'x' * 5000)
            self.assertEqual(len(other.consume(name, 1)[0]['body']), 5000)
            net.heal()
        harness.until(lambda: 'check the MTU' in cluster.cli('events').stdout, 'the event')


if __name__ == '__main__':
    network.main()
