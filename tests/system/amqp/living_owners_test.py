# SPDX-License-Identifier: Apache-2.0
"""Faults that resemble the end of a node cost no AMQP connection its exclusive queue."""

import signal
import time

import harness
import network

FAULT_S = 3  # well above the time in which a proof ends a queue


class Innocents(harness.Case):
    def own(self, **options):
        """Each node leads some of the queues."""
        self.cluster = self.start(3, **options)
        controller = self.cluster.controller()
        self.home = next(node for node in self.cluster.nodes if node is not controller)
        self.others = [node for node in self.cluster.nodes if node is not self.home]
        self.channel = self.home.pika().channel()
        self.channel.confirm_delivery()
        for i in range(6):
            self.channel.queue_declare(f'q{i}', durable=True, exclusive=True)
            self.channel.basic_publish('', f'q{i}', 'kept')

    def assert_kept(self, *repairs):
        time.sleep(FAULT_S)
        names = {mailbox['name'] for mailbox in self.others[0].json('mailbox list')['mailboxes']}
        self.assertEqual(names, {f'q{i}' for i in range(6)})
        for repair in repairs:
            repair()
        for name in names:
            self.assertEqual(harness.until(lambda: self.channel.basic_get(name, auto_ack=True)[2]), b'kept')

    def keep_down(self, *roles):
        self.home.signal(signal.SIGSTOP, 'supervisor')
        for role in roles:
            self.home.kill(role)

    def resume(self):
        self.home.signal(signal.SIGCONT)

    def reject(self, *nodes):
        """The home's host answers their packets as if nothing ran there."""
        addresses = ', '.join(node.address for node in nodes)
        self.home.host.sh("nft 'table ip wall { chain in { type filter hook input priority 0; "
                          f"ip saddr {{ {addresses} }} ip protocol tcp reject with tcp reset; }}; }}'")
        self.cluster.network.faults.callback(self.home.host.sh, 'nft delete table ip wall')

    def test_a_frozen_node(self):
        self.own()
        self.home.signal(signal.SIGSTOP)
        self.assert_kept(self.resume)

    def test_a_cut_cable(self):
        self.own(network=self.enterContext(network.Network()))
        self.cluster.network.cut(self.home)
        self.assert_kept(self.cluster.network.heal)

    def test_a_rejected_link_to_the_controller(self):
        self.own(network=self.enterContext(network.Network()))
        self.reject(self.cluster.controller())
        self.assert_kept(self.cluster.network.heal)

    def test_an_address_that_refuses_after_a_silence(self):
        self.own(network=self.enterContext(network.Network()))
        self.home.signal(signal.SIGSTOP)
        for node in self.others:
            harness.until(lambda: any(n['state'] == 'dead' for n in node.json('cluster status')['nodes']))
        self.reject(*self.others)
        self.assert_kept(self.cluster.network.heal, self.resume)

    def test_a_crashed_controller(self):
        self.own()
        self.keep_down('controller')
        self.assert_kept(self.resume)

    def test_a_crashed_controller_and_shard(self):
        self.own()
        self.keep_down('controller', 'shard')
        self.assert_kept(self.resume)

    def test_only_the_amqp_process_is_left(self):
        self.own()
        self.keep_down('controller', 'shard', 'gateway')
        self.assert_kept(self.resume)

    def test_a_crashed_gateway_and_then_the_node_that_stands_in(self):
        self.own()
        self.keep_down('gateway')
        for node in self.others:
            self.channel.queue_declare('q0', passive=True)
            node.kill()
            time.sleep(FAULT_S)
            node.start()
            node.cli('cluster status --wait')
        self.assert_kept()

    def test_a_hot_upgrade(self):
        self.own()
        self.cluster.cli('node upgrade', self.home.name)
        self.assert_kept()


if __name__ == '__main__':
    network.main()
