# SPDX-License-Identifier: Apache-2.0
"""The rows that copy a mailbox to other nodes. Their sizes count messages of 10 kB."""

import os
from functools import partial

import harness
import two_sites

from features.labs import BINARY, Lab, require
from features.rows import PRIVATE, Cost, Place, Reference, Row

BODY = BINARY.ljust(10_000, b'x')
SIZE = 50_000
SEPARATE_THREE = Place(3, is_private=True)


def disk(lab: Lab, count: int, copies: int = 1) -> Cost:
    def write() -> None:
        with (lab.cluster.folder / 'bytes').open('wb', buffering=1 << 20) as file:
            for _ in range(copies * count):
                file.write(BODY)
            file.flush()
            os.fdatasync(file)
    return lab.timed(write)


def new_replicas(lab: Lab, count: int) -> Cost:
    name = lab.filled(count, '--replicas 1', body=BODY)
    cost = lab.timed(lab.command(f'mailbox update {name} --replicas 3'))
    require([copy['lag'] for copy in lab.show(name)['partitions'][0]['copies']] == [0, 0, 0], 'a copy is behind')
    return cost


def drain(lab: Lab, count: int) -> Cost:
    name = lab.filled(count, '--replicas 1', body=BODY)
    node = lab.cluster.leader(name)
    harness.allow(f'{node} .* erased')
    cost = lab.timed(lab.command(f'node drain {node}'))
    require(node.name not in lab.show(name)['partitions'][0]['replicas'], 'the mailbox has not moved')
    lab.expect(name, ready=count)
    return cost


def catch_up(idle: Lab, count: int) -> Cost:
    """A safe point covers all messages that were confirmed before it."""
    with two_sites.Sites(config={'limits': None}) as sites:
        lab = Lab(idle.options, sites)
        lab.cli('mailbox create q')
        two_sites.await_safe_point(sites.west)
        sites.west.kill()
        lab.load('publish', 'q', count, body=BODY)()
        return lab.timed(sites.west.start, partial(two_sites.await_safe_point, sites.west))


ROWS = [
    Row('two new replicas', new_replicas, Reference('the disk', partial(disk, copies=2)), SIZE, SEPARATE_THREE,
        'elapsed'),
    Row('drain', drain, Reference('the disk', disk), SIZE, SEPARATE_THREE, 'elapsed'),
    Row("a standby's catch-up", catch_up, Reference('the disk', disk), SIZE, PRIVATE, 'elapsed'),
]
