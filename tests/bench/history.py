# SPDX-License-Identifier: Apache-2.0
"""The cost of a history of single messages on three nodes: tests/bench/backlog --history."""
import importlib
import statistics
import sys
import time
from pathlib import Path
from typing import Any

import singles

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
harness: Any = importlib.import_module('harness')

MIB = 1 << 20
FAILOVERS = 5
KINDS = {'stream': '--stream', 'retain': '--no-default --retain 7d', 'consumed': '--retain 7d'}
CONSUMED_AT_ONCE = 200_000


def fill(cluster: Any, kind: str, count: int, size: int) -> None:
    step = CONSUMED_AT_ONCE if kind == 'consumed' else count
    for done in range(0, count, step):
        singles.publish(cluster.leader('q'), 'q', min(step, count - done), size)
        if kind == 'consumed':
            cluster.cli(f'consume q --count {min(step, count - done)}', binary=True)


def fail_over(cluster: Any) -> tuple[float, float]:
    """Seconds from the leader's death to the next receipt, and from its start until it has caught up."""
    leader = cluster.leader('q')
    other = next(node for node in cluster.running() if node is not leader)
    began = time.monotonic()
    leader.kill()
    other.cli('publish q probe')
    served = time.monotonic()
    leader.start()
    cluster.wait()
    harness.until(lambda: all(node['may_go'] for node in cluster.json('cluster status')['nodes']), 'all replicas')
    return served - began, time.monotonic() - served


def most_memory(cluster: Any) -> int:
    return max(int(node.memory()) for node in cluster.running()) // MIB


def report(kind: str, goals: list[int], size: int, config: dict[str, Any]) -> None:
    print('| messages | memory of a node | after restarts | its disk | stall of a failover | restart |')
    print('| --- | --- | --- | --- | --- | --- |')
    with harness.Cluster(3, config) as cluster:
        cluster.cli(f'mailbox create q --durability written {KINDS[kind]}')
        for stored, goal in zip([0, *goals], goals):
            fill(cluster, kind, goal - stored, size)
            memory = most_memory(cluster)
            disk = sum(path.stat().st_size for path in cluster['n1'].data.glob('shard*/**/*.seg')) // MIB
            failovers = [fail_over(cluster) for _ in range(FAILOVERS)]
            stall = statistics.median(seconds for seconds, _ in failovers)
            start = statistics.median(seconds for _, seconds in failovers)
            print(f'| {goal:,} | {memory} MiB | {most_memory(cluster)} MiB | {disk} MiB | {stall * 1000:.0f} ms '
                  f'| {start:.1f} s |', flush=True)
