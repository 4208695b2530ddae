# SPDX-License-Identifier: Apache-2.0
"""The management API shows network partitions."""

import json

import harness
import network


class NetworkPartitions(harness.Case):
    def expect(self, node, **wanted):
        def shown():
            status, text = node.http('/api/nodes')
            return status == 200 and {n['name']: sorted(n['partitions']) for n in json.loads(text)}
        harness.until(lambda: shown() == wanted, f'{wanted} on {node}')

    def test_both_sides_report_a_cut_until_it_heals(self):
        net = self.enterContext(network.Network())
        n1, _, n3 = self.start(3, network=net).nodes
        self.expect(n1, n1=[], n2=[], n3=[])
        net.cut(n3)
        self.expect(n1, n1=['n3'], n2=[], n3=['n1'])
        self.expect(n3, n1=['n3'], n2=['n3'], n3=['n1', 'n2'])
        self.assertIn('n3', json.loads(n1.http('/api/nodes/rabbit@n1')[1])['partitions'])
        net.heal()
        for node in n1, n3:
            self.expect(node, n1=[], n2=[], n3=[])


if __name__ == '__main__':
    network.main()
