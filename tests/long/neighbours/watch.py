# SPDX-License-Identifier: Apache-2.0
"""What must not happen to the nodes: a death, a failover, too much memory, a long turn."""

import contextlib
import re
import threading

MEMORY_MIB, MESSAGE_MIB = 512, 17
HOSTS, FRAME_MIB = 2, 1 / 8
TURN_MS = 100
ROLES = 'controller', 'gateway', 'shard', 'admin', 'amqp'
# The metric of failovers does not count these seals.
HEALTHY_LEADER_SEALED = re.compile(r'.* controller info .*\(leader \S+, epoch \d+, took .*')
INTERRUPTED_MOVE = 'a replica has promised a newer epoch'  # by a change of the partition's record; nobody was slow


class Watch:
    def __init__(self, cluster, memory_mib, message_mib):
        self.memory_mib, self.message_mib, self.connections = memory_mib, message_mib, 0
        self.cluster, self.stop = cluster, threading.Event()
        self.peak_mib, self.at_peak, self.turn = 0, '', (0, 'not exported')
        self.pids, self.counts = self._pids(), self._counts()
        cluster.cleanup.callback(self.stop.set)
        threading.Thread(target=self._sample, daemon=True).start()

    def _pids(self):
        return {f'{node.name} {role}': node.pids(role) for node in self.cluster.nodes for role in ROLES}

    def _counts(self):
        return {what: sum(node.metric(f'mailroom_{name}') or 0 for node in self.cluster.nodes)
                for what, name in (('failovers', 'failover_seconds_count'), ('elections', 'elections_total'))}

    def _sample(self):
        while not self.stop.wait(0.05):
            for node in self.cluster.nodes:
                with contextlib.suppress(OSError, IndexError):  # a process has just died
                    if (mib := node.memory() >> 20) > self.peak_mib:
                        self.peak_mib = mib
                        self.at_peak = ', '.join(f'{role} {node.memory(role) >> 20}' for role in ROLES)

    def faults(self):
        self.stop.set()
        yield from (f'{name} has died' for name, pids in self._pids().items() if pids != self.pids[name])
        overshoot = 2 * HOSTS * self.message_mib + self.connections * FRAME_MIB
        if self.peak_mib > self.memory_mib + overshoot:
            yield f'a node took {self.peak_mib} MiB of {self.memory_mib}: {self.at_peak}'
        for node in self.cluster.nodes:
            if count := node.metric('mailroom_memory_backstops_total'):
                yield f'the backstop of {node.name} fired {count:.0f} times; MiB at the peak: {self.at_peak}'
        for what, count in self._counts().items():
            if count > self.counts[what]:
                reasons = [line for node in self.cluster.nodes
                           for line in re.findall(r'.* controller warn .*', node.log())[:5]]
                yield '\n    '.join([f'{count - self.counts[what]:.0f} {what}', *reasons])

    def delays(self):
        for node in self.cluster.nodes:
            series = re.findall(r'^mailroom_longest_turn_seconds{role="(\w+)".* (\S+)$', node.http('/metrics')[1], re.M)
            self.turn = max([self.turn, *((1000 * float(seconds), role) for role, seconds in series)])
        for node in self.cluster.nodes:
            yield from [line for line in HEALTHY_LEADER_SEALED.findall(node.log()) if INTERRUPTED_MOVE not in line][:3]
        if self.turn[0] > TURN_MS:
            lines = [line for node in self.cluster.nodes for line in re.findall(r'.*long turn.*', node.log())[:3]]
            yield '\n    '.join([f'a turn of {self.turn[0]:.0f} ms', *lines])
