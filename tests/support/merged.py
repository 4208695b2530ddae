# SPDX-License-Identifier: Apache-2.0
"""Backlogs of single messages, and the scarce memory that makes a leader merge them at once.

    cluster = self.start(3, merged.SCARCE)
    cluster.cli('mailbox create q')
    merged.publish(cluster, 'q')        # memory is ample, so nothing merges yet
    merged.merge(cluster, 'q')
"""

import contextlib
import itertools
import re
import struct

from pika import spec

import harness
import lean
from harness import until

SCARCE = {'limits': {'memory': '64MiB', 'message': '1MiB'}, 'failure': {'timeout': '3s'}}
BATCH = 520  # a merged batch has at most so many messages
COUNT = 3 * BATCH + 40
BALLAST_BYTES = 64 << 10
MERGED_HEADER = re.compile(rb'(?s)BM\x03.(...\0)')  # magic, version, flags and count: see the layout in batch.h
MAGIC_AT = 32

_ballasts = itertools.count()


def body(number):
    """Neighbours differ in size."""
    return f'job-{number:05}-' + 'x' * (number * 7 % 30)


def bodies(first=0, end=COUNT):
    return [body(number) for number in range(first, end)]


def publish(cluster, queue, first=0, end=COUNT, properties=lambda number: {}):
    """Over AMQP. Each message waits for its confirm, and so is a batch of its own."""
    node = cluster.leader(queue)
    address = node.address, node.amqp_port
    with contextlib.closing(lean.Connection(address, cluster.admin, cluster.ssl_context())) as connection:
        connection.call(spec.Confirm.Select())
        for number in range(first, end):
            connection.publish('', queue, body=body(number).encode(), **properties(number))
            connection.await_confirms()


def ballast_on(node):
    """Returns a new mailbox whose bodies stay in this node's memory."""
    for _ in range(30):
        name = f'ballast-{next(_ballasts)}'
        node.cli(f'mailbox create {name} --durability none')
        if node.cluster.leader(name) is node:
            return name
    raise harness.Failed(f'{node} leads none of the new mailboxes')


def press(node):
    """Takes more than half of the backlog's memory. From there on, batches merge at any age."""
    count = int(0.6 * node.metric('mailroom_backlog_memory_limit_bytes') / BALLAST_BYTES)
    node.cli(f'publish {ballast_on(node)} --count {count}', 'x' * BALLAST_BYTES)


def on_disk(node):
    """How many messages the node's journal has in merged batches. For a node with one such mailbox."""
    counts = {}
    for path in node.data.glob('shard*/**/*.seg'):
        content = path.read_bytes()
        for match in MERGED_HEADER.finditer(content):
            first, = struct.unpack_from('<Q', content, match.start() - MAGIC_AT)
            if first < 1 << 32:  # other bytes may look like the header
                counts[first] = int.from_bytes(match[1], 'little')
    return sum(counts.values())


def await_on_disk(*nodes, count=COUNT):
    """The last batch does not merge, nor does a remainder."""
    for node in nodes:
        until(lambda: on_disk(node) >= count - BATCH, f'the merged batches of {node}')


def merge(cluster, queue, count=COUNT):
    """Returns when the leader has applied the merges, and all running nodes have them."""
    cluster.cli('cluster balance pause')
    leader = cluster.leader(queue)
    press(leader)
    await_on_disk(*cluster.running(), count=count)
    leader.cli('mailbox peek --count 1', queue)
