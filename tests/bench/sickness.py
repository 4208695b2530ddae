# SPDX-License-Identifier: Apache-2.0
"""For `compare`: what one sick node costs the clients of the other two. All timeouts are the defaults."""

import contextlib
import re
import time
from collections.abc import Callable
from pathlib import Path

import ailments
import compare_report as report
import harness
import puppets
import silence

# title: the fault, and the bytes of a job
FAULTS: dict[str, tuple[Callable[[harness.Node], None], int]] = {
    'one node loses 20 % of its packets': (ailments.lose_packets, ailments.SMALL),
    'one node runs a tenth of the time': (ailments.starve, ailments.SMALL),
    'one node has 10 Mbit/s, jobs of 64 KiB': (ailments.slow_link, ailments.LARGE)}
SICK_S, DEAD_S = 20, 10  # first for the cluster to react, and then as long for the measurement
SCORE_MIN = 0.001  # ratios divide by the score


class Contender:
    """A cluster with an application on each node that stays healthy."""

    def __init__(self, cluster: harness.Cluster, victim: harness.Node, client: type, size: int) -> None:
        self.cluster, self.victim = cluster, victim
        self.applications = [
            ailments.Application(client, node, ailments.declare_queues(cluster.nodes, f'jobs-of-{node}'), size)
            for node in cluster.nodes if node is not victim]
        for application in self.applications:
            cluster.cleanup.enter_context(application).await_jobs()

    def jobs(self) -> float:
        """For each application."""
        return sum(len(application.finished) for application in self.applications) / len(self.applications)

    def errors(self) -> list[Exception]:
        return [error for application in self.applications for error in application.errors]


def start(builds: dict[str, Path | None], beside_rabbitmq: bool, size: int,
          cleanup: contextlib.ExitStack) -> dict[str, Contender]:
    """RabbitMQ starts first, because its start would starve the other clusters."""
    rabbitmq = silence.start_rabbitmq(cleanup) if beside_rabbitmq else None
    contenders = {}
    for name, build in builds.items():
        for suffix, client in ('', puppets.C), (report.OVER_AMQP, puppets.Amqp091):
            cluster = silence.three_hosts(cleanup, str(build / 'broker/mailroomd') if build else harness.MAILROOMD)
            cluster.start()
            if client is puppets.C:
                puppets.C.build(cluster.folder)
            controller = cluster.controller()
            victim = next(node for node in cluster.nodes if node is not controller)
            contenders[name + suffix] = Contender(cluster, victim, client, size)
    if rabbitmq:
        contenders['RabbitMQ'] = Contender(rabbitmq, rabbitmq.nodes[-1], puppets.Amqp091, size)
    return contenders


def rates(contenders: dict[str, Contender], seconds: float) -> dict[str, float]:
    time.sleep(seconds)
    before, began = {name: contender.jobs() for name, contender in contenders.items()}, time.monotonic()
    time.sleep(seconds)
    return {name: (contender.jobs() - before[name]) / (time.monotonic() - began)
            for name, contender in contenders.items()}


def measure(builds: dict[str, Path | None], beside_rabbitmq: bool, match: str, note: Callable[..., None],
            failures: list[str]) -> None:
    """The clusters mostly wait, so those of one fault run side by side."""
    for title, (fault, size) in FAULTS.items():
        if not re.search(match, title):
            continue
        with contextlib.ExitStack() as cleanup:
            contenders = start(builds, beside_rabbitmq, size, cleanup)
            for contender in contenders.values():
                fault(contender.victim)
            sick = rates(contenders, SICK_S)
            for contender in contenders.values():
                contender.cluster.network.heal()
                contender.victim.kill()
            dead = rates(contenders, DEAD_S)
            for name, contender in contenders.items():
                if contender.errors() or not dead[name]:
                    failures.append(f'{title}: {name}: {contender.errors() or "no jobs beside the dead node"}')
                    continue
                share = sick[name] / dead[name]
                note('A sick node', title, name, sick=sick[name], dead=dead[name], share=share,
                     score=max(share, SCORE_MIN))
