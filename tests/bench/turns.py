# SPDX-License-Identifier: Apache-2.0
"""The shard's longest turn, in processor time, while a backlog of single messages grows, changes and goes."""
import importlib
import re
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import singles

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
harness: Any = importlib.import_module('harness')

KINDS = ('native', 'amqp', 'ttl', 'priorities')
ENDINGS = {'purge': 'mailbox purge q', 'delete': 'mailbox delete q', 'unsubscribe': 'subscription delete q default',
           'expire': 'mailbox update q --yes --ttl 1s'}
PRIORITIES = 4
HOUR_MS = 3_600_000
PATIENCE_S = 900
CONFIG = {'limits': {'memory': '4GiB', 'segment': None}, 'failure': None}


def so_far_ms(cluster: Any) -> float:
    """The longest turn of any shard since its start."""
    pages = ''.join(node.http('/metrics')[1] for node in cluster.running())
    return 1000 * max(map(float, re.findall(r'^mailroom_longest_turn_seconds{role="shard".* (\S+)$', pages, re.M)))


def fill(cluster: Any, messages: int, kind: str) -> None:
    if kind == 'native':
        cluster.cli('mailbox create q --durability written')
    else:
        arguments = {'x-max-priority': PRIORITIES - 1} if kind == 'priorities' else {}
        with cluster['n1'].pika() as connection:
            connection.channel().queue_declare('q', durable=True, arguments=arguments)
    singles.publish(cluster['n1'], 'q', messages, 32, priorities=PRIORITIES if kind == 'priorities' else 1,
                    ttl_ms=HOUR_MS if kind == 'ttl' else 0)


def segments(cluster: Any) -> int:
    """The files of the longest journal."""
    return max(Counter(path.parent for node in cluster.running() for path in node.folder.rglob('*.seg')).values())


def phases(messages: int, kind: str = 'native', ending: str = 'purge',
           copy: bool = False) -> Iterator[tuple[str, float]]:
    """The name of each phase, and the longest turn up to its end in milliseconds."""
    with harness.Cluster(1, CONFIG) as cluster:
        fill(cluster, messages, kind)
        yield 'publish', so_far_ms(cluster)
        for line in ('mailbox update q --max-bytes 100GiB', f'consume q --count {messages // 50} --credit 1000'):
            cluster.cli(line, binary=True, timeout=PATIENCE_S)
            yield line, so_far_ms(cluster)
        if copy:
            cluster.add()
            cluster.add()
            harness.until(lambda: len(cluster.json('mailbox show q')['partitions'][0]['replicas']) > 2,
                          'the copies', PATIENCE_S)
            yield 'copy to two new nodes', so_far_ms(cluster)
            cluster.leader('q').kill()
            cluster.cli('consume q --count 1', binary=True, timeout=PATIENCE_S)
            yield 'kill the leader', so_far_ms(cluster)
        cluster.cli(ENDINGS[ending], timeout=PATIENCE_S)
        harness.until(lambda: segments(cluster) <= 2, 'the journal to shrink', PATIENCE_S)
        yield ENDINGS[ending], so_far_ms(cluster)


def longest_turn_ms(messages: int = 10_000_000) -> float:
    return max(ms for _, ms in phases(messages))
