# SPDX-License-Identifier: Apache-2.0
"""What the tenant does in one round: most dimensions are small, and two or three are large."""

import itertools
import random

# The small value, and the large ones to draw from.
DIMENSIONS = {
    'queues': (20, [3000, 10_000]),
    'consumers': (3, [3000, 10_000]),
    'bindings': (20, [10_000, 50_000]),
    'fanout': (2, [1500, 5000]),
    'size': (100, [1_000_000, 16_000_000]),
    'names': (16, [120, 240]),
    'policies': (1, [200, 500]),
    'patterns': (0, [1, 2]),  # policies that backtrack; filters and topic patterns become costly too
    'unacked': (10, [50_000, 200_000]),
    'delayed': (10, [50_000, 200_000]),
    'dead': (10, [50_000, 200_000]),
    'churn': (3, [500, 2000]),
    'requests': (2, [100, 200]),
    'readers': (3, [2000, 10_000]),
    'history': (10, [50_000, 150_000]),  # single messages in a stream
    'replayed': (10_000, [300_000_000, 800_000_000]),  # bytes
}
NOT_SCALED = 'names', 'patterns'
# What one activity may store. Tenants have no limits, so the tenant itself keeps within those of the nodes.
STORED_BYTES = 800_000_000
STORED_COPIES = 200_000


class Mix:
    """Has an attribute for each dimension."""

    def __init__(self, seed, large, scale):
        self.seed, self.large, self.scale, self.rng = seed, large, scale, random.Random(seed)
        self.logins = self.rng.random() < 0.5
        for name, (small, values) in DIMENSIONS.items():
            value = int(self.rng.choice(values) * (1 if name in NOT_SCALED else scale))
            setattr(self, name, max(small, value) if name in large else small)
        if 'queues' in large and 'fanout' in large:
            self.fanout = self.queues
        self.fanout = self.fitting(self.fanout)
        self.queues = max(self.queues, self.fanout)

    def fitting(self, count, copies=1):
        """As many of `count` messages as may be stored, if each has so many copies."""
        room = min(STORED_BYTES // self.size, STORED_COPIES) * self.scale
        return max(1, min(count, int(room) // copies))

    def __str__(self):
        return ', '.join([*(f'{name} {getattr(self, name):,}' for name in self.large), *['logins'] * self.logins])

    def replay(self):
        return f'tests/long/neighbours/run --seed {self.seed} --mix {" ".join(self.large)} --scale {self.scale:g}'


def draw(seed, scale):
    """Mixes without end. Every pair of dimensions has its turn before one is chosen again."""
    rng, pairs = random.Random(seed), []
    while True:
        pairs = pairs or list(itertools.combinations(DIMENSIONS, 2))
        large = list(rng.choice(pairs))
        if rng.random() < 0.8:
            large.append(rng.choice([name for name in DIMENSIONS if name not in large]))
        pairs = [pair for pair in pairs if not set(pair) <= set(large)]
        yield Mix(rng.randrange(10**6), large, scale)
