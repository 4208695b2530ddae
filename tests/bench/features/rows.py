# SPDX-License-Identifier: Apache-2.0
"""The description of a row. Its work runs at its size and at a tenth of it, and its reference at its size."""

from collections.abc import Callable
from typing import Any, NamedTuple

MESSAGES, MAILBOXES = 200_000, 5000  # the usual sizes
RATIO_MAX = 5
NOISE = 1.5  # a cost may grow so much faster than its input


class Cost(NamedTuple):
    """In seconds."""
    elapsed: float = 0
    server: float = 0  # CPU time of the nodes
    cpu: float = 0  # of the nodes and of the client programs

    def plus(self, other: 'Cost') -> 'Cost':
        return Cost(*(ours + theirs for ours, theirs in zip(self, other)))

    def times(self, factor: float) -> 'Cost':
        return Cost(*(seconds * factor for seconds in self))


# Gets a lab and a size. Prepares the work, times it, and raises harness.Failed unless it was done.
Work = Callable[[Any, int], Cost]


class Place(NamedTuple):
    """Rows with the same place share a cluster, first at their small sizes and then at their large ones."""
    nodes: int = 1
    tls: bool = False
    is_crowded: bool = False  # has as many queues as the size says
    is_private: bool = False  # each work gets a new cluster


CROWDED, PRIVATE = Place(is_crowded=True), Place(is_private=True)
THREE, TLS, THREE_WITH_TLS = Place(3), Place(tls=True), Place(3, tls=True)


class Reference(NamedTuple):
    name: str
    work: Work
    is_rabbitmq: bool = False


def rabbitmq(work: Work) -> Reference:
    return Reference('RabbitMQ', work, is_rabbitmq=True)


class Row(NamedTuple):
    name: str
    work: Work
    reference: Reference | None
    size: int = MESSAGES
    place: Place = Place()
    clock: str = 'cpu'  # a field of Cost
    # A row with one of these two goals is in the manual. Of those whose names agree up to a colon, only the worst is.
    ratio_max: float = 0
    growth_max: float = 0
    is_slow_on_purpose: bool = False  # its ratio has no goal

    @property
    def title(self) -> str:
        return (self.name + (f', beside {self.reference.name}' if self.reference else '') +
                (', elapsed' if self.clock == 'elapsed' else ''))
