# SPDX-License-Identifier: Apache-2.0
"""For `compare`: the goals for many keys in one mailbox, on three nodes."""

import contextlib
import functools
import math
import re
import statistics
import time
from collections.abc import Iterator
from pathlib import Path

import brokers
import harness
import turns
from goals import PATIENCE_S, Cases, Figure, Goals, longest_turn

PROBES = 20
SHARED_HASHES = 10  # of 100,000 keys, at most so many wait behind another one


def read_bytes(node: harness.Node) -> int:
    return sum(int(Path(f'/proc/{pid}/io').read_text().split()[1]) for pid in node.pids('shard'))


class KeyGoals(Goals):
    def probe(self, cluster: harness.Cluster, log: Path, prefix: str, count: int) -> list[tuple[float, float]]:
        """When the job of each new key was sent, and when it began. A failover may repeat jobs of earlier probes."""
        began = time.monotonic()
        self.client(cluster, 'probe', 'q', prefix, count)

        def jobs() -> list[tuple[float, float]]:
            times = [(float(sent), float(ran)) for sent, ran in re.findall(r'(\S+) (\S+)\n', log.read_text())]
            return [job for job in times if job[0] > began]
        harness.until(lambda: len(jobs()) >= count, 'the jobs of new keys')
        return jobs()

    def new_keys(self, title: str, keys: int, each: int) -> Iterator[Figure]:
        """The first job of each old key waits for a retry."""
        with contextlib.ExitStack() as cleanup:
            cluster = brokers.Mailroom(3, cleanup).cluster
            cluster.cli('mailbox create q --ordered-keys')
            self.client(cluster, 'rotate', 'q', 'down', keys, each, 16)
            log = cluster.folder / 'worker.log'
            cluster.spawn([self.program, 'work', 'q'], stdout=cleanup.enter_context(log.open('w')))

            def delayed() -> int:
                return int(cluster.json('mailbox show q')['partitions'][0]['subscriptions'][0]['delayed'])
            harness.until(lambda: delayed() >= max(1, keys - SHARED_HASHES), 'the failures', PATIENCE_S)
            self.probe(cluster, log, 'new-first', 1)  # so the leader has looked at the whole backlog
            waits = [ran - sent for sent, ran in self.probe(cluster, log, 'new', PROBES)]
            yield Figure(f'{title}: median wait, ms', 1000 * statistics.median(waits), 'most', 10)
            yield longest_turn(title, turns.so_far_ms(cluster))
            leader, killed = cluster.leader('q'), time.monotonic()
            leader.kill()
            _, ran = self.probe(cluster, log, 'new-after', 1)[0]
            yield Figure(f'{title}: after `kill -9` of the leader, s', ran - killed, 'most', 1)
            cluster.cli('mailbox purge q', timeout=PATIENCE_S)
            self.probe(cluster, log, 'new-last', 1)  # so the leader has swept the keys
            yield longest_turn(f'{title}, on the other nodes, up to the end of a purge', turns.so_far_ms(cluster))

    def rate(self, title: str, words: str, goal: float) -> Iterator[Figure]:
        backlog = max(self.size(math.ceil(200_000 * self.options.seconds)), 20_000)
        words += f' keys=10000 consume=1 workers=8 size=16 window=20000 replay={backlog}'
        with contextlib.ExitStack() as cleanup:
            broker = brokers.Mailroom(3, cleanup)
            ordered = self.run_driver(broker, 'native', f'{words} ordered_keys=1')
            yield longest_turn(title, turns.so_far_ms(broker.cluster))
            plain = self.run_driver(broker, 'native', f'{words} ordered_keys=0')
        if not ordered or not plain:
            raise harness.Failed('a driver failed')
        yield Figure(f'{title}: times the rate of round-robin', ordered['rate'] / plain['rate'], 'least', goal)

    def reads(self, title: str, tenants: int) -> Iterator[Figure]:
        """Each tenant has about one batch. The memory limit, and so the cache, shrinks with their number.

        A node has at most 16 shards by default, and then the smallest caches.
        """
        each, memory = 250, max(self.size(1024), 128)
        config = {'shards': 16, 'limits': {'memory': f'{memory}MiB', 'segment': None}, 'failure': None,
                  'sandbox': False}  # only root can read the counters of a sandboxed process
        with harness.Cluster(3, config) as cluster:
            cluster.cli('mailbox create q --key-limit 4')
            self.client(cluster, 'bulk', 'q', 'tenant', tenants, each, 1000)
            leader = cluster.leader('q')
            before = read_bytes(leader)
            self.client(cluster, 'work', 'q', tenants * each)
            read = read_bytes(leader) - before
            yield longest_turn(title, turns.so_far_ms(cluster))
        yield Figure(f'{title}: kB read for each', read / (tenants * each) / 1000, 'most', 16)

    def cases(self) -> Cases:
        flood, failing, tenants = self.size(10_000_000), self.size(100_000), self.size(1000)
        return {
            f'a new key behind {flood:,} jobs of one key': functools.partial(self.new_keys, keys=1, each=flood),
            f'a new key behind {failing:,} failing keys with 100 jobs each':
                functools.partial(self.new_keys, keys=failing, each=100),
            '10,000 ordered keys, empty jobs': functools.partial(self.rate, words='', goal=0.4),
            '10,000 random ordered keys, empty jobs, credit 1,000':
                functools.partial(self.rate, words='random_keys=1 credit=1000', goal=0.12),
            f'jobs of 1 kB, which {tenants:,} tenants have published in bulk':
                functools.partial(self.reads, tenants=tenants),
        }
