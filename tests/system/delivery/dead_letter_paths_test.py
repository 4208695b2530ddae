# SPDX-License-Identifier: Apache-2.0
"""Retries and dead letters pass a broken path between two nodes, and no leader moves for that."""

import harness
import network

JOBS = [f'job {number}' for number in range(10)]


class Case(harness.Case):
    def form(self, count: int) -> list[harness.Node]:
        """Returns the nodes, with the controller first."""
        self.net = self.enterContext(network.Network())
        self.cluster = self.start(count, network=self.net)
        self.do('cluster balance pause')
        controller = self.cluster.controller()
        return sorted(self.cluster.nodes, key=lambda node: node is not controller)

    def create(self, name: str, leader: harness.Node, options: str) -> str:
        for number in range(50):
            self.do(f'mailbox create {name}.{number} {options}')
            if self.cluster.leader(f'{name}.{number}') is leader:
                return f'{name}.{number}'
        raise harness.Failed(f'{leader} leads no new mailbox')

    def create_pair(self, source: harness.Node, target: harness.Node, options: str) -> tuple[str, str]:
        work = self.create(f'work-{source}-{target}', target, options)
        expiry = f'--ttl 100ms --dead-letter {work} --dead-letter-on expired'
        return self.create(f'retry-{source}-{target}', source, f'{options} {expiry}'), work

    def epoch(self, client: harness.Node, mailbox: str) -> int:
        return client.json('mailbox show', mailbox)['partitions'][0]['epoch']

    def expect_retries(self, client: harness.Node, retry: str, work: str) -> None:
        for job in JOBS:
            client.cli('publish', retry, job)
        self.assertEqual(harness.bodies(client.consume(work, len(JOBS))), JOBS)


class Cut(Case):
    def expect_both_directions(self, client, one, other, options, **cut):
        pairs = [self.create_pair(one, other, options), self.create_pair(other, one, options)]
        self.net.cut(one, other, **cut)
        for pair in pairs:
            self.expect_retries(client, *pair)

    def test_between_two_of_three_nodes(self):
        self.expect_both_directions(*self.form(3), '--replicas 3')

    def test_one_way_between_single_replicas_with_durability_none(self):
        self.expect_both_directions(*self.form(3), '--replicas 1 --durability none', both_ways=False)

    def test_between_single_replicas_and_the_controller(self):
        controller, other, client = self.form(3)
        self.expect_both_directions(client, controller, other, '--replicas 1')

    def test_where_only_one_of_five_nodes_reaches_both(self):
        controller, source, target, *others = self.form(5)
        pair = self.create_pair(source, target, '--replicas 1')
        self.net.cut(target, source, *others)
        self.expect_retries(controller, *pair)

    def test_through_an_exchange(self):
        client, source, target = self.form(3)
        work = self.create('work', target, '')
        self.do('exchange create back --type fanout', f'exchange bind back {work}')
        retry = self.create('retry', source, '--ttl 100ms --dead-letter-exchange back --dead-letter-on expired')
        self.net.cut(source, target)
        self.expect_retries(client, retry, work)


class Innocent(Case):
    def test_a_target_that_nobody_reaches_is_explained_and_costs_no_message(self):
        client, source, target = self.form(3)
        work = self.create('work', target, '--replicas 1')
        retry = self.create('retry', source, f'--durability none --ttl 100ms --dead-letter {work} '
                                             '--dead-letter-on expired')
        epoch = self.epoch(client, retry)
        self.net.cut(target)
        for job in JOBS:
            client.cli('publish', retry, job)
        harness.until(lambda: 'cannot be moved' in client.cli('explain', retry, check=False).stdout, 'the finding')
        self.net.heal()
        self.assertEqual(harness.bodies(client.consume(work, len(JOBS))), JOBS)
        self.assertEqual(self.epoch(client, retry), epoch)


if __name__ == '__main__':
    network.main()
