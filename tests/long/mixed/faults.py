# SPDX-License-Identifier: Apache-2.0
"""The faults. Each takes three nodes in random order and a duration, and returns when it is over."""

import contextlib
import os
import signal
import subprocess
import time

import clocks
import harness
import small_disks
import watch
from history import log, now
from workers import command

ROLES = ['gateway', 'shard', 'amqp', 'controller']
DISK_MIB, NEARLY_FULL_BYTES = 768, 12_000_000
# A clock is never set before the machine's, because the certificates would not be valid yet.
CLOCKS_AHEAD = [0, 0, 90, 3600, 3 * 3600]
WEIGHTS = {'kill_child': 5, 'freeze_child': 4, 'freeze': 2, 'hang': 2, 'kill': 2, 'kill_two': 0.5, 'kill_all': 0.5,
           'stop': 1, 'upgrade': 2, 'reload': 0.5, 'drain': 1, 'isolate': 2, 'cut_link': 2, 'one_way': 1,
           'clock': 2, 'all_clocks': 1, 'disk_full': 2, 'power': 1.5, 'forget': 1, 'strand': 1}
NEED_NAMESPACES = {'isolate', 'cut_link', 'one_way', 'disk_full', 'power', 'forget', 'strand'}
MAY_LAST = {'cut_link', 'one_way', 'power', 'strand'}
LONG_S = 35  # longer than every timer of a node


class Faults:
    """Create it before the nodes start. Without a network, the faults that need namespaces are left out."""

    def __init__(self, cluster, history, rng, wanted):
        self.history = history
        self.cluster, self.network, self.rng, self.injected = cluster, cluster.network, rng, []
        self.kinds = [kind for kind in wanted if self.network or kind not in NEED_NAMESPACES]
        self.clocks = {node: clocks.Clock(node) for node in cluster.nodes}
        for node in cluster.nodes if self.network else []:
            small_disks.mount(node, DISK_MIB)

    def inject(self, end):
        if not self.kinds:
            return
        kind, = self.rng.choices(self.kinds, [WEIGHTS[kind] for kind in self.kinds])
        nodes, seconds = self.rng.sample(self.cluster.nodes, 3), self.rng.uniform(0.3, 4)
        if kind in MAY_LAST and self.rng.random() < 0.15 and end - now() > 2 * LONG_S:
            seconds = LONG_S
        log(f'{kind} {nodes} {seconds:.1f} s')
        self.injected.append(kind)
        getattr(self, kind)(nodes, seconds)

    def roles(self, count):
        roles = self.rng.sample(ROLES, count)
        log(f'    {", ".join(roles)}')
        return roles

    # ---- processes ----

    def kill_child(self, nodes, seconds):
        pids = nodes[0].pids(*self.roles(1))
        for pid in pids if self.rng.random() < 0.5 else self.rng.sample(pids, min(1, len(pids))):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def _freeze(self, node, roles, seconds):
        for role in roles:
            node.signal(signal.SIGSTOP, role)
        time.sleep(seconds)
        node.signal(signal.SIGCONT)

    def freeze_child(self, nodes, seconds):
        self._freeze(nodes[0], self.roles(1), seconds)

    def freeze(self, nodes, seconds):
        self._freeze(nodes[0], [None], seconds)

    def hang(self, nodes, seconds):
        self._freeze(nodes[0], ['supervisor', *self.roles(2)], seconds)

    def _kill(self, nodes, seconds):
        for node in nodes:
            node.kill()
        time.sleep(seconds)
        for node in nodes:
            node.start(wait=False)

    def kill(self, nodes, seconds):
        self._kill(nodes[:1], seconds)

    def kill_two(self, nodes, seconds):
        self._kill(nodes[:2], seconds)

    def kill_all(self, nodes, seconds):
        self._kill(nodes, seconds / 4)

    # ---- planned changes, which may fail while an earlier fault still has effects ----

    def stop(self, nodes, seconds):
        nodes[0].stop()
        self._kill(nodes[:1], seconds)

    def _order(self, line, seconds):
        with contextlib.suppress(subprocess.TimeoutExpired):
            command(self.cluster, line, timeout=seconds)

    def upgrade(self, nodes, seconds):
        self._order(f'node upgrade {nodes[0]}', 20)

    def reload(self, nodes, seconds):
        self._order(f'node reload {nodes[0]}', 20)

    def drain(self, nodes, seconds):
        self._order(f'node drain {nodes[0]}', seconds)
        self.cluster.cli('node resume', nodes[0].name)

    # ---- network, clocks and disks ----

    def _cut(self, seconds, *nodes, both_ways=True):
        self.network.cut(*nodes, both_ways=both_ways)
        with self.history.cutting():
            time.sleep(1.5 * seconds)
        self.network.heal()

    def isolate(self, nodes, seconds):
        self._cut(seconds, *nodes)

    def cut_link(self, nodes, seconds):
        self._cut(seconds, *nodes[:2])

    def one_way(self, nodes, seconds):
        self._cut(seconds, *nodes, both_ways=False)

    def _silence(self, nodes, seconds, fault):
        with watch.job_held_through(*nodes[:2]):
            fault(nodes[0])
            end = now() + seconds
        time.sleep(max(0, end - now()))
        self.network.heal()

    def power(self, nodes, seconds):
        self._silence(nodes, seconds, self.network.power_off)
        nodes[0].start(wait=False)

    def strand(self, nodes, seconds):
        with self.history.cutting():
            self._silence(nodes, seconds, self.network.cut)

    def forget(self, nodes, seconds):
        self.cluster.wait()
        self.network.forget_connections()
        watch.expect_routing(nodes)
        self.network.heal()

    def _step(self, nodes):
        """It lasts until the next step."""
        ahead = self.rng.choice(CLOCKS_AHEAD)
        log(f'    {ahead} s ahead')
        for node in nodes:
            self.clocks[node].set(ahead)

    def clock(self, nodes, seconds):
        self._step(nodes[:1])

    def all_clocks(self, nodes, seconds):
        self._step(nodes)

    def disk_full(self, nodes, seconds):
        harness.allow(f'{nodes[0]} .* erased')  # a follower may make room in this way
        filler, space = nodes[0].data / 'filler', os.statvfs(nodes[0].data)
        with filler.open('wb') as file:
            os.posix_fallocate(file.fileno(), 0, space.f_bavail * space.f_frsize - NEARLY_FULL_BYTES)
        time.sleep(1 + seconds)
        filler.unlink()
