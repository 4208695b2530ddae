# SPDX-License-Identifier: Apache-2.0
"""For `compare`: the base of the parts that measure figures against their goals."""

import argparse
import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import brokers
import harness

PATIENCE_S = 900
Driver = Callable[[brokers.Broker, str, str], dict[str, float]]  # Comparison.run_driver


class Figure(NamedTuple):
    title: str
    measured: float
    bound: str  # the column of the goal: 'most' or 'least'
    goal: float

    def is_met(self) -> bool:
        return self.measured <= self.goal if self.bound == 'most' else self.measured >= self.goal


Cases = dict[str, Callable[[str], Iterator[Figure]]]  # by title; each gets its title


def longest_turn(title: str, ms: float) -> Figure:
    return Figure(f"{title}: the shard's longest turn, ms of CPU", ms, 'most', 25)


def build(name: str, folder: Path, link: list[str]) -> Path:
    harness.run(['cc', '-O2', '-pthread', f'-I{harness.ROOT}/client/include', Path(__file__).parent / f'{name}.c',
                 *link, '-o', folder / name])
    return folder / name


class Goals:
    def __init__(self, options: argparse.Namespace, link: list[str], run_driver: Driver) -> None:
        self.options, self.link, self.run_driver = options, link, run_driver
        self.program = self.build('keys_load')

    def build(self, name: str) -> Path:
        return build(name, self.options.out, self.link)

    def size(self, full: int) -> int:
        return max(1, round(full * float(self.options.population)))

    def client(self, cluster: harness.Cluster, *words: object) -> None:
        harness.run([self.program, *words], env=cluster.environment(), timeout=PATIENCE_S)

    def cases(self) -> Cases:
        raise NotImplementedError

    def figures(self, failures: list[str]) -> Iterator[Figure]:
        for title, case in self.cases().items():
            try:
                yield from case(title) if re.search(self.options.match, title) else ()
            except (harness.Failed, subprocess.TimeoutExpired) as failure:
                failures.append(f'{title}: {failure}')
