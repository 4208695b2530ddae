# SPDX-License-Identifier: Apache-2.0
"""Times in the output of a node, for tests that compare an earlier output with a later one.

A node shows the times of stored messages by its present wall clock (docs/reference/delivery.md), and some machines
step their clock while a test runs. Two times are equal if they differ by no more than those steps. Without a step,
they must be the same text.
"""

import datetime
import json
import re
import time

TIME = re.compile(r'\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z')
NOISE_S = 0.005  # between the readings of two clocks
ROUNDING_S = 0.12  # a node ignores a step of 20 ms, and a new leader one of 100 ms

_offsets = set()


def watch_clock():
    """Notes the wall clock's distance from the clock that is never stepped."""
    before, wall, after = time.clock_gettime(time.CLOCK_BOOTTIME), time.time(), time.clock_gettime(time.CLOCK_BOOTTIME)
    if after - before < NOISE_S / 5:
        _offsets.add(round(wall - before, 3))


def stepped_s():
    """By how much the machine has stepped its wall clock since this program began."""
    watch_clock()
    span = max(_offsets, default=0) - min(_offsets, default=0)
    return span if span > NOISE_S else 0


class Time(str):
    def __eq__(self, other):
        if str.__eq__(self, other) is True:
            return True
        if not isinstance(other, Time) or not stepped_s():
            return False
        distance = datetime.datetime.fromisoformat(self) - datetime.datetime.fromisoformat(other)
        return abs(distance.total_seconds()) <= stepped_s() + ROUNDING_S

    def __ne__(self, other):
        return not self == other

    __hash__ = str.__hash__


def loads(text):
    """json.loads, with a Time for each field that holds one."""
    def with_times(fields):
        return {key: Time(value) if isinstance(value, str) and TIME.fullmatch(value) else value
                for key, value in fields.items()}
    return json.loads(text, object_hook=with_times)


watch_clock()
