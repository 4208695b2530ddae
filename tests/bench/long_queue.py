# SPDX-License-Identifier: Apache-2.0
"""One long queue of single messages on three nodes with default settings: tests/bench/backlog --goals."""
import importlib
import os
import statistics
import sys
import time
from pathlib import Path
from typing import Any

import singles

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
harness: Any = importlib.import_module('harness')

MESSAGES, MESSAGES_MIN, SIZE = 100_000_000, 10_000, 32
DEFAULTS = {'shards': None, 'limits': {'segment': None}, 'failure': None}
MIB = 1 << 20
FILL_STEP = 5_000_000  # between two lines of progress
FAILOVERS = 7
PATIENCE_S = 600
MERGING_AGE_S = 10
QUIET_S, QUIET_CPU = 0.5, 0.06  # a node is idle if it uses at most this part of a core for that long
TRAFFIC = '--size 16384 --count 65536 --rate 2000 --window 64'
TRICKLE_S = 0.25


def note(text: str) -> None:
    print(f'{time.strftime("%T")} {text}', file=sys.stderr, flush=True)


def cpu_seconds(node: Any) -> float:
    stats = (Path(f'/proc/{pid}/stat').read_text().rsplit(')', 1)[1].split() for pid in node.pids())
    return sum(int(stat[11]) + int(stat[12]) for stat in stats) / os.sysconf('SC_CLK_TCK')


def await_idle(node: Any) -> None:
    def is_idle() -> bool:
        before = cpu_seconds(node)
        time.sleep(QUIET_S)
        return cpu_seconds(node) - before <= QUIET_CPU * QUIET_S
    harness.until(is_idle, f'{node} to be idle', PATIENCE_S)


class Queue:
    """The mailbox q of a cluster. It holds the messages with the numbers from `head` up to `end`."""

    def __init__(self, cluster: Any) -> None:
        self.cluster, self.head, self.end, self.is_in_order = cluster, 0, 0, True
        cluster.cli('mailbox create q')

    def publish(self, count: int) -> None:
        singles.publish(self.cluster.leader('q'), 'q', count, SIZE, first=self.end)
        self.end += count

    def fill(self, waiting: int) -> float:
        """Returns the messages stored in a second."""
        began, first = time.monotonic(), self.end
        while missing := waiting - (self.end - self.head):
            self.publish(min(missing, FILL_STEP))
            note(f'{self.end - self.head:,} messages wait; a node takes {self.resident() // MIB} MiB')
        rate = (self.end - first) / (time.monotonic() - began)
        time.sleep(MERGING_AGE_S + 2)
        self.await_rest()
        return rate

    def drain(self) -> float:
        """Returns the messages consumed in a second."""
        began, count = time.monotonic(), self.end - self.head
        self.is_in_order &= singles.consume_in_order(self.cluster.leader('q'), 'q', self.head, count)
        rate, self.head = count / (time.monotonic() - began), self.end
        self.is_in_order &= not self.cluster.json('mailbox show q')['partitions'][0]['messages']
        return rate

    def await_rest(self) -> None:
        """Until all replicas have caught up, and no node has work."""
        harness.until(lambda: all(node['may_go'] and node['state'] == 'alive'
                                  for node in self.cluster.json('cluster status')['nodes']), 'all replicas', PATIENCE_S)
        for node in self.cluster.nodes:
            await_idle(node)

    def metrics(self, name: str) -> list[float]:
        return [node.metric(f'mailroom_{name}', role='shard') for node in self.cluster.nodes]

    def counted(self) -> int:
        return int(max(self.metrics('backlog_memory_bytes')))

    def resident(self) -> int:
        return max(int(node.memory()) for node in self.cluster.nodes)

    def start_again(self, node: Any) -> None:
        node.start()
        harness.until(lambda: node.http('/readyz/started')[0] == 200, f'the start of {node}', PATIENCE_S)
        self.await_rest()

    def start_cpu(self) -> float:
        seconds = []
        for node in self.cluster.nodes:
            node.kill()
            self.start_again(node)
            seconds.append(cpu_seconds(node))
        note('CPU of the starts: ' + ', '.join(f'{s:.2f} s' for s in seconds))
        return statistics.median(seconds)

    def written_beside(self) -> float:
        """The bytes that the nodes write while another mailbox has traffic, on each shard."""
        shards = len(self.cluster['n1'].pids('shard'))
        self.cluster.cli(f'mailbox create neighbour --partitions {shards}')
        before = sum(self.metrics('journal_written_bytes_total'))
        traffic = self.cluster.background(f'bench both neighbour {TRAFFIC}')
        while traffic.poll() is None:
            self.publish(1)
            time.sleep(TRICKLE_S)
        if traffic.returncode:
            raise harness.Failed(f'the traffic of the neighbour has ended with {traffic.returncode}')
        self.await_rest()
        written = sum(self.metrics('journal_written_bytes_total')) - before
        self.cluster.cli('mailbox delete neighbour')
        return written

    def leader_without_control(self) -> Any:
        """The election of another controller would add to a failover."""
        leader = self.cluster.leader('q')
        if leader is not self.cluster.controller():
            return leader
        leader.kill('controller')
        self.await_rest()
        return None

    def fail_over(self) -> tuple[float, float]:
        """Seconds from the leader's death to the next receipt, and to the next delivery."""
        leader = harness.until(self.leader_without_control, 'a leader that is not the controller', PATIENCE_S)
        other = self.cluster.controller()
        began = time.monotonic()
        leader.kill()
        other.cli('publish q', f'{self.end:012}'.ljust(SIZE))
        stored = time.monotonic()
        body = other.cli('consume q --count 1 --credit 1').stdout
        delivered = time.monotonic()
        self.is_in_order &= int(body[:12]) == self.head
        self.head, self.end = self.head + 1, self.end + 1
        self.start_again(leader)
        return stored - began, delivered - began


class Table:
    """Prints each row when it is known, because a run is long."""

    def __init__(self) -> None:
        self.all_met = True
        print('| | measured | goal |\n| --- | --- | --- |', flush=True)

    def row(self, what: str, measured: str, goal: str = '', is_met: bool = True) -> None:
        self.all_met &= is_met
        print(f'| {what} | {measured} | {goal}{"" if is_met else ": **missed**"} |', flush=True)


def compare_neighbours(table: Table, long: Queue, empty: Queue) -> None:
    waiting = long.end - long.head
    beside_none, beside_long = empty.written_beside(), long.written_beside()
    empty.drain()
    table.row(f"bytes that a neighbour's traffic writes, beside {waiting:,}",
              f'{beside_long / beside_none:.2f} times: {beside_long / MIB:,.0f} against {beside_none / MIB:,.0f} MiB',
              'at most 1.1 times', beside_long <= 1.1 * beside_none)


def compare_failovers(table: Table, long: Queue, empty: Queue) -> None:
    rounds = [(*long.fail_over(), *empty.fail_over()) for _ in range(FAILOVERS)]
    note('failovers to a receipt, long/empty: ' + ', '.join(f'{1000 * r[0]:.0f}/{1000 * r[2]:.0f} ms' for r in rounds))
    receipt, delivery, empty_receipt, empty_delivery = (1000 * statistics.median(column) for column in zip(*rounds))
    table.row('failover, to the next receipt', f'{receipt:.0f} ms; {empty_receipt:.0f} ms with an empty queue',
              'at most twice as long', receipt <= 2 * empty_receipt)
    table.row('failover, to the next delivery', f'{delivery:.0f} ms; {empty_delivery:.0f} ms with an empty queue')


def measure(messages: int, long: Queue, empty: Queue) -> bool:
    table, tenth = Table(), messages // 10
    long.fill(tenth)
    counted_tenth, resident_tenth = long.counted(), long.resident()
    compare_neighbours(table, long, empty)
    cpu_tenth = long.start_cpu()

    rate = long.fill(messages)
    disk = max(long.metrics('journal_bytes'))
    table.row('waiting messages in one queue',
              f'{messages:,}, stored at {rate:,.0f} a second, in {disk / MIB:,.0f} MiB of each disk', f'{MESSAGES:,}')
    for kind, few, all_ in ('backlog', counted_tenth, long.counted()), ('resident', resident_tenth, long.resident()):
        each = (all_ - few) / (messages - tenth)
        table.row(f'{kind} memory for each further one',
                  f'{each:.2f} bytes: from {few / MIB:.0f} to {all_ / MIB:.0f} MiB', 'under 1', each < 1)
    cpu = long.start_cpu()
    table.row(f'CPU of a start, at {messages:,} and at {tenth:,}', f'{cpu:.2f} and {cpu_tenth:.2f} s',
              'at most 3 times', cpu <= 3 * cpu_tenth)
    compare_failovers(table, long, empty)

    rate = long.drain()
    table.row('all come out once, in order', f'{"yes" if long.is_in_order else "no"}, at {rate:,.0f} a second', 'yes',
              long.is_in_order)
    return table.all_met


def report(messages: int) -> bool:
    """True: all goals that follow from this number of messages are met."""
    with harness.Cluster(3, DEFAULTS) as cluster, harness.Cluster(3, DEFAULTS) as other:
        return measure(messages, Queue(cluster), Queue(other))
