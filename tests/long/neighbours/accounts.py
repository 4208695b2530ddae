# SPDX-License-Identifier: Apache-2.0
"""Finds memory that no budget knows: compares each process's live heap with what it has counted.

A load runs at two sizes. Fixed costs are the same in both, so only memory that grows with the load is a fault.
"""

import collections
import random
import re
import time

import harness
import loads
import programs
import quiet
import tenant
from watch import ROLES

MIB = 1 << 20
MEMORY_MIB, MESSAGE_MIB = 256, 8
# Processes export their sums four times in each period of the watchdog.
FAILURE = {'timeout': '5s', 'watchdog': '4s'}
EXPORT_PERIOD = 1.2  # seconds
SETTLING = 15  # seconds; a difference that ends within this time is no fault
UNCOUNTED_BYTES = 4 * MIB  # and a tenth of what is counted
LEFT_BYTES = 64 << 10  # counted after the load has gone
GATEWAY_LEFT_BYTES = 256 << 10  # amqp and admin keep a user's session for a while
SERIES = re.compile(r'^mailroom_memory_(heap|counted)_bytes{role="(\w+)".* (\S+)$', re.M)


class Use(collections.namedtuple('Use', 'heap counted')):
    @property
    def uncounted(self):
        return self.heap - self.counted

    def is_near(self, other):
        return abs(self.heap - other.heap) < MIB and abs(self.counted - other.counted) < MIB

    def __str__(self):
        return f'{self.heap / MIB:.1f}/{self.counted / MIB:.1f}'


def measure(cluster):
    """The Use of each process, by its name."""
    def of(node):
        values = {(role, kind): float(value) for kind, role, value in SERIES.findall(node.http('/metrics')[1])}
        if all((role, 'heap') in values for role in ROLES):
            return {f'{node.name} {role}': Use(values[role, 'heap'], values[role, 'counted']) for role in ROLES}

    return {name: use for node in cluster.nodes for name, use in harness.until(lambda: of(node), 'the heaps').items()}


def settled(cluster, judge=lambda _: ()):
    """Measures until the figures stand still and `judge` yields no fault, or until the time is over."""
    now, deadline = measure(cluster), time.monotonic() + SETTLING
    while time.monotonic() < deadline:
        time.sleep(EXPORT_PERIOD)
        before, now = now, measure(cluster)
        if all(use.is_near(before[name]) for name, use in now.items()) and not any(judge(now)):
            return now
    return {name: min(use, before[name], key=lambda use: use.uncounted) for name, use in now.items()}


class Round:
    def __init__(self, name, seed):
        self.name, self.load, self.seed, self.rng = name, loads.LOADS[name], seed, random.Random(seed)
        self.logins = self.rng.random() >= 0.5 or self.load.needs_logins
        self.nodes = 1 if self.rng.random() >= 0.5 else 3
        self.start, self.smaller = {}, {}  # the measurements before the load, and in each state of the smaller size

    def __str__(self):
        return ', '.join([f'memory of {self.name}', *['three nodes'] * (self.nodes > 1), *['logins'] * self.logins])

    def replay(self):
        return f'tests/long/neighbours/run --seed {self.seed} --memory {self.name}'

    def judge(self, state, now):
        for name, use in now.items():
            start, smaller = self.start[name], self.smaller.get(state, now)[name]
            grown = use.uncounted - max(start.uncounted, smaller.uncounted)
            if name.endswith('gateway') and state == 'stalled':
                grown -= 3 * self.load.count * self.load.frame_bytes
            if grown > UNCOUNTED_BYTES + use.counted / 10:
                yield f'{state}: {name} has {grown / MIB:.1f} MiB more uncounted than at a quarter of the load'
            may_stay = GATEWAY_LEFT_BYTES if name.endswith('gateway') else LEFT_BYTES
            if state == 'disconnected' and use.counted > start.counted + may_stay:
                yield f'{state}: {name} counts {use.counted - start.counted:,.0f} bytes more than at the start'

    def faults(self, cluster, watch, user):
        """`user` creates the user of a virtual host."""
        node, load = cluster.nodes[0], self.load
        cluster.cli(f'vhost create {tenant.VHOST}')
        loud_user, quiet_user = user(tenant.VHOST), user(quiet.VHOST)
        quiet.start_application(node, quiet_user, MESSAGE_MIB * MIB)
        self.start = settled(cluster)
        for count in load.count, 4 * load.count:
            crowd = programs.Crowd(node, loud_user, load, count, self.rng)
            for reach in crowd.stalled, crowd.drained, crowd.disconnected:
                state = reach.__name__
                reach()
                watch.connections = crowd.connections
                now = settled(cluster, lambda now: self.judge(state, now))
                changed = [f'{name} {use}' for name, use in now.items() if not use.is_near(self.start[name])]
                print(f'  {count} {state}, heap/counted MiB: {", ".join(changed) or "as at the start"}')
                yield from self.judge(state, now)
                self.smaller.setdefault(state, now)
                if state == 'stalled':
                    try:
                        quiet.start_application(node, quiet_user, MESSAGE_MIB * MIB)
                    except harness.Failed as error:
                        yield f'beside {count} stalled programs, {error}'
            if crowd.errors:
                print(f'  {len(crowd.errors)} of {count} ended early, the first with {crowd.errors[0][:240]}')
            yield from crowd.faults()


def draw(seed):
    """Rounds without end. Every load has its turn before one is chosen again."""
    rng = random.Random(seed)
    while True:
        for name in rng.sample(list(loads.LOADS), len(loads.LOADS)):
            yield Round(name, rng.randrange(10**6))
