# SPDX-License-Identifier: Apache-2.0
"""Clients go on while the path between two nodes stays broken, and stay where they are if a leader is dead."""

import concurrent.futures
import subprocess
import time
from collections.abc import Callable

import harness
import network

REDIRECT = 'sending clients to other nodes'


class Library:
    """A publisher and a worker, which are given the address of one node."""

    def __init__(self, node: harness.Node, queue: str) -> None:
        self.publisher = node.background('publish --lines', queue, stdin=subprocess.PIPE, bufsize=1)
        self.worker = node.background('consume', queue)

    def do_job(self, body: str) -> None:
        print(body, file=self.publisher.stdin)
        assert f'{body}\n' in self.worker.stdout, 'the worker has ended'


class Amqp:
    """A publisher and a worker, which never connect again."""

    def __init__(self, node: harness.Node, queue: str) -> None:
        self.queue = queue
        self.publisher = node.pika().channel()
        self.publisher.confirm_delivery()
        self.worker = node.pika().channel()

    def do_job(self, body: str) -> None:
        self.publisher.basic_publish('', self.queue, body)
        for delivery, _, received in self.worker.consume(self.queue):
            self.worker.basic_ack(delivery.delivery_tag)
            if received.decode() == body:
                return
        raise harness.Failed('the worker was cancelled')


class Case(harness.Case):
    def setUp(self) -> None:
        super().setUp()
        self.net = self.enterContext(network.Network())
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(8))
        self.applications: dict[str, Library | Amqp] = {}

    def form(self, count: int) -> list[harness.Node]:
        """Returns the nodes, with the controller first."""
        self.cluster = self.start(count, network=self.net)
        controller = self.cluster.controller()
        return sorted(self.cluster.nodes, key=lambda node: node is not controller)

    def create_queue(self, prefix: str, leader: harness.Node, replicas: int) -> str:
        for number in range(50):
            queue = f'{prefix}.{number}'
            self.cluster.cli(f'mailbox create {queue} --replicas {replicas}')
            if self.cluster.leader(queue) is leader:
                return queue
        raise harness.Failed(f'{leader} leads no new queue')

    def add_applications(self, node: harness.Node, leader: harness.Node, replicas: int) -> None:
        for kind in Library, Amqp:
            queue = self.create_queue(f'{kind.__name__}-at-{node}-with-{replicas}', leader, replicas)
            self.applications[queue] = kind(node, queue)

    def expect_jobs(self, body: str) -> None:
        jobs = {self.threads.submit(one.do_job, body): queue for queue, one in self.applications.items()}
        done, waiting = concurrent.futures.wait(jobs, harness.PATIENCE / 2)
        self.assertEqual([jobs[job] for job in waiting], [], 'these applications stand still')
        for job in done:
            job.result()

    def expect_work_after_cut(self, one: harness.Node, *others: harness.Node) -> None:
        self.expect_jobs('before')
        self.net.cut(one, *others)
        for number in range(3):
            self.expect_jobs(f'after {number}')

    def expect_clients_to_stay(self, victim: harness.Node, fail: Callable[[], None], witness: harness.Node) -> None:
        """The only replica of a partition fails with the victim."""
        queue = self.create_queue('single', victim, replicas=1)
        fail()
        harness.until(lambda: witness.metric('mailroom_nodes_alive') == 2, 'the verdict')

        def stays() -> bool:
            """On a slow machine, the third node may notice the failure late, which costs one redirect."""
            before = witness.log().count(REDIRECT)
            witness.background('consume', queue)
            time.sleep(3 if before == 0 else 7)  # longer than the next redirect would take
            return witness.log().count(REDIRECT) == before
        harness.until(stays, 'clients that stay', harness.PATIENCE / 3)


class Cut(Case):
    def test_between_two_of_three_nodes(self):
        _, one, other = self.form(3)
        self.add_applications(one, leader=other, replicas=3)
        self.add_applications(other, leader=one, replicas=1)
        self.expect_work_after_cut(one, other)

    def test_between_the_controller_and_a_single_replica(self):
        controller, other, _ = self.form(3)
        for replicas in 1, 3:
            self.add_applications(controller, leader=other, replicas=replicas)
            self.add_applications(other, leader=controller, replicas=replicas)
        self.expect_work_after_cut(controller, other)

    def test_between_one_and_two_of_five_nodes(self):
        _, one, second, third, _ = self.form(5)
        self.add_applications(one, leader=second, replicas=3)
        self.add_applications(second, leader=one, replicas=1)
        self.add_applications(third, leader=one, replicas=5)
        self.expect_work_after_cut(one, second, third)


class Dead(Case):
    def test_a_leader_without_power_sends_no_clients_away(self):
        _, witness, victim = self.form(3)
        self.expect_clients_to_stay(victim, lambda: self.net.power_off(victim), witness)


if __name__ == '__main__':
    network.main()
