# SPDX-License-Identifier: Apache-2.0
"""Runs the rows, and works out their figures."""

import argparse
import contextlib
import re
import subprocess
from collections.abc import Iterator

import harness

from features import amqp, commands, copies, crowds, files, library
from features.labs import Server, mailroom_at, rabbitmq_node
from features.rows import NOISE, RATIO_MAX, Place, Row, Work

ROWS = [*commands.ROWS, *library.ROWS, *files.ROWS, *amqp.ROWS, *crowds.ROWS, *copies.ROWS]
Figures = dict[str, float]


class Round:
    """Runs each chosen row once. The servers of a place start when a row needs them."""

    def __init__(self, options: argparse.Namespace, failures: list[str]) -> None:
        self.options, self.failures = options, failures
        self.servers: dict[bool, Server] = {}  # by whether it is RabbitMQ
        self.running = contextlib.ExitStack()

    def stop_servers(self) -> None:
        self.servers.clear()
        self.running.close()

    def sizes(self, row: Row) -> tuple[int, int]:
        small = max(1, round(row.size * self.options.population / 10))
        return small, 10 * small

    def milliseconds(self, row: Row, work: Work, size: int, on_rabbitmq: bool = False) -> float:
        if on_rabbitmq not in self.servers:
            self.servers[on_rabbitmq] = self.running.enter_context(
                rabbitmq_node(self.options) if on_rabbitmq else mailroom_at(row.place, self.options))
        server = self.servers[on_rabbitmq]
        if row.place.is_crowded:
            server.grow_crowd(size)
        with server.leftovers:
            cost = work(server, size)
        if row.place.is_private:
            self.stop_servers()
        return 1000 * float(getattr(cost, row.clock))

    def figures(self, row: Row, small_ms: float) -> Figures:
        """A goal of 0 means none."""
        size, reference = self.sizes(row)[1], row.reference
        large_ms = self.milliseconds(row, row.work, size)
        figures = {'size': size, 'small': small_ms, 'large': large_ms, 'growth': large_ms / small_ms,
                   'growth_max': row.growth_max or 10 * NOISE}
        if reference and (not reference.is_rabbitmq or 'RabbitMQ' in self.options.brokers):
            reference_ms = self.milliseconds(row, reference.work, size, reference.is_rabbitmq)
            figures |= {'reference': reference_ms, 'ratio': large_ms / reference_ms,
                        'ratio_max': 0 if row.is_slow_on_purpose else row.ratio_max or RATIO_MAX}
        return figures

    @contextlib.contextmanager
    def noting_failure(self, row: Row) -> Iterator[None]:
        """After a failure, the next row gets new servers."""
        try:
            yield
        except (harness.Failed, subprocess.SubprocessError, OSError) as failure:
            self.failures.append(f'{row.title}: {failure}')
            self.stop_servers()

    def at_one_place(self, rows: list[Row]) -> Iterator[tuple[Row, Figures]]:
        small_ms = {}
        for row in rows:
            with self.noting_failure(row):
                small_ms[row] = self.milliseconds(row, row.work, self.sizes(row)[0])
        for row, milliseconds in small_ms.items():
            with self.noting_failure(row):
                yield row, self.figures(row, milliseconds)

    def run(self) -> Iterator[tuple[Row, Figures]]:
        places: dict[Place, list[Row]] = {}
        for row in ROWS:
            if re.search(self.options.match, row.title):
                places.setdefault(row.place, []).append(row)
        for rows in places.values():
            try:
                yield from self.at_one_place(rows)
            finally:
                self.stop_servers()
