# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Where a queue's leader starts and stays, which decides how many round trips a confirm takes."""

import collections
import json

import harness


class Locator(harness.Case):
    def setUp(self):
        self.cluster = self.start(3)

    def declare(self, node, names, arguments=None):
        with node.pika() as connection:
            channel = connection.channel()
            for name in names:
                channel.queue_declare(name, durable=True, arguments=arguments)

    def leaders(self, names):
        return collections.Counter(self.cluster.leader(name) for name in names)

    def test_by_default_the_declarer_leads_while_the_numbers_are_even(self):
        for name, number in zip('abcdefghi', [2, 0, 1, 1, 2, 0, 0, 2, 1]):
            self.declare(self.cluster.nodes[number], name)
            self.assertIs(self.cluster.leader(name), self.cluster.nodes[number])
        for names, locator in ('jkl', 'unknown'), ('mno', 'balanced'):
            self.declare(self.cluster['n2'], names, {'x-queue-leader-locator': locator})
            self.assertEqual(len(self.leaders(names)), 3)

    def test_balancing_moves_other_leaders_than_the_client_local_ones(self):
        node, local = self.cluster['n2'], {'x-queue-leader-locator': 'client-local'}
        self.cluster.cli('definitions apply -', input=json.dumps({'queues': [], 'policies': [
            {'name': 'near', 'pattern': '[de]', 'definition': {'queue-leader-locator': 'client-local'}},
            {'name': 'far', 'pattern': 'x', 'definition': {'queue-leader-locator': 'balanced'}}]}))
        self.declare(node, 'ab', local)
        self.declare(node, 'c', {'x-queue-master-locator': 'client-local'})
        self.declare(node, 'de')
        self.declare(node, 'x', local)
        self.assertEqual(self.leaders('abcdex')[node], 5)
        self.cluster.cli('policy delete near')
        harness.until(lambda: not self.leaders('de')[node], 'balancing')
        self.assertEqual(self.leaders('abc')[node], 3)
        node.restart()
        harness.until(lambda: self.leaders('abc')[node] == 3, 'the return of the leaders')


if __name__ == '__main__':
    harness.main()
