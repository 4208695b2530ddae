# SPDX-License-Identifier: Apache-2.0
"""For `compare`: the goals for cancelling, finding and replaying messages, on three nodes."""

import contextlib
import functools
import time
from collections.abc import Iterator
from pathlib import Path

import brokers
import harness
import singles
import turns
from goals import PATIENCE_S, Cases, Figure, Goals, longest_turn

CALLERS = 32
BODY = 'x' * 100


@contextlib.contextmanager
def three_nodes() -> Iterator[harness.Cluster]:
    with contextlib.ExitStack() as cleanup:
        yield brokers.Mailroom(3, cleanup).cluster


def patiently(cluster: harness.Cluster, line: str) -> str:
    return str(cluster.cli(f'--timeout {PATIENCE_S}s {line}', timeout=PATIENCE_S).stdout)


def shard_seconds(node: harness.Node) -> float:
    return sum(int(Path(f'/proc/{pid}/schedstat').read_text().split()[0]) for pid in node.pids('shard')) / 1e9


class MessageGoals(Goals):
    def cancels(self, title: str, jobs: int) -> Iterator[Figure]:
        """Both loads use the same mailbox, and so the same leader."""
        program, calls = self.build('cancel_load'), max(1, jobs // 10)
        with three_nodes() as cluster:
            def rate(mode: str, *words: object) -> float:
                done = harness.run([program, mode, 'q', *words], env=cluster.environment(), timeout=PATIENCE_S)
                return float(done.stdout)
            cluster.cli('mailbox create q')
            rate('schedule', 1, 1, jobs)
            rate('cancel', 1, 0, 1, jobs)
            yield longest_turn(f'{title}, up to the first cancel', turns.so_far_ms(cluster))
            cancels = rate('cancel', CALLERS, 1, calls, jobs)
            yield longest_turn(title, turns.so_far_ms(cluster))
            publishes = rate('publish', CALLERS, 0, calls)
        yield Figure(f'{title}: a second', cancels, 'least', 1000)
        yield Figure(f'{title}: times the rate of `mr_publish`', cancels / publishes, 'least', 1 / 3)

    def search(self, title: str, messages: int, singly: bool, goal_s: float) -> Iterator[Figure]:
        """The only match is the last message."""
        with three_nodes() as cluster:
            cluster.cli('mailbox create q')
            if singly:
                singles.publish(cluster['n1'], 'q', messages, len(BODY))
            else:
                patiently(cluster, f'publish q {BODY} --count {messages} --id job')
            cluster.cli('publish q needle --id wanted')
            began = time.monotonic()
            found = patiently(cluster, 'mailbox peek q --id wanted')
            seconds = time.monotonic() - began
            if 'needle' not in found:
                raise harness.Failed(f'the search has found {found!r}')
            yield Figure(f'{title}: s', seconds, 'most', goal_s)
            yield longest_turn(title, turns.so_far_ms(cluster))

    def drain(self, cluster: harness.Cluster, messages: int, rewinds: bool) -> tuple[float, float]:
        """Seconds on the clock, and seconds of CPU in the leader's shards."""
        leader = cluster.leader('q')
        began, used = time.monotonic(), shard_seconds(leader)
        if rewinds:
            patiently(cluster, 'subscription rewind q default --from first')
        self.client(cluster, 'work', 'q', messages)
        return time.monotonic() - began, shard_seconds(leader) - used

    def replay(self, title: str, messages: int) -> Iterator[Figure]:
        with three_nodes() as cluster:
            cluster.cli('mailbox create q --retain 1d')
            patiently(cluster, f'publish q {BODY} --count {messages}')
            first_s, first_cpu_s = self.drain(cluster, messages, rewinds=False)
            again_s, again_cpu_s = self.drain(cluster, messages, rewinds=True)
            yield Figure(f'{title}: times the rate of the first delivery', first_s / again_s, 'least', 0.8)
            yield Figure(f"{title}: the same by the leader's shard CPU", first_cpu_s / again_cpu_s, 'least', 0.8)
            yield longest_turn(title, turns.so_far_ms(cluster))

    def cases(self) -> Cases:
        n = self.size(1_000_000)
        return {
            f'cancels among {n:,} scheduled jobs, {CALLERS} callers': functools.partial(self.cancels, jobs=n),
            f'a search through {n:,} messages, published in bulk':
                functools.partial(self.search, messages=n, singly=False, goal_s=0.5),
            f'a search through {n:,} messages, published singly':
                functools.partial(self.search, messages=n, singly=True, goal_s=5),
            f'a replay of {n:,} messages': functools.partial(self.replay, messages=n),
        }
