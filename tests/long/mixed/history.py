# SPDX-License-Identifier: Apache-2.0
"""What the clients have sent and seen, and the violations that were found. All threads write here."""

import collections
import contextlib
import itertools
import time
import zlib

Delivery = collections.namedtuple('Delivery', 'time redelivered copy place')
now = time.time
EARLY = 0.025  # seconds by which the clocks of a node and of this program may disagree about a duration
RECOVERY_S = 3
CALL_S = 10 - RECOVERY_S  # a cut of this length can use up the deadline of a call


def clock(at):
    return time.strftime('%H:%M:%S', time.gmtime(at)) + f'{at % 1:.3f}'[1:]


def log(text):
    print(clock(now()), text, flush=True)


class Message:
    """`facts` become attributes, for the checks of its flow."""

    def __init__(self, id, size, facts):
        self.id, self.size, self.began, self.confirmed, self.copies, self.delay = id, size, now(), None, 0, 0
        self.__dict__.update(facts)

    def body(self):
        """Each publish has another body, so that a message that is stored twice differs from a redelivery."""
        self.copies += 1
        text = f'{self.id} {self.copies} {"x" * self.size}'
        return f'{text} {zlib.crc32(text.encode())}'


class History:
    def __init__(self):
        self.counts = collections.Counter()
        self.violations = collections.defaultdict(list)  # by kind
        self.sent = collections.defaultdict(dict)  # flow -> id -> Message
        self.seen = collections.defaultdict(lambda: collections.defaultdict(list))  # queue -> id -> [Delivery]
        self.serial = itertools.count()
        self.restored_until = 0
        self.timeouts_from = self.timeouts_until = 0

    @contextlib.contextmanager
    def cutting(self):
        """At a node that is cut off for long, calls such as basic.get and basic.consume reach their deadline."""
        self.timeouts_from, self.timeouts_until = now() + CALL_S, float('inf')
        yield
        self.timeouts_until = now() + RECOVERY_S if now() > self.timeouts_from else 0

    def calls_may_time_out(self):
        return self.timeouts_from < now() < self.timeouts_until

    @contextlib.contextmanager
    def restoring(self):
        self.restored_until = float('inf')
        yield
        self.restored_until = now()

    def violate(self, kind, text):
        log(f'VIOLATION {kind}: {text}')
        self.violations[kind].append(text)

    def message(self, flow, rng, size=None, **facts):
        if size is None:
            size = 20000 if rng.random() < 0.02 else rng.choice([0, 10, 100, 100, 1000])
        message = Message(f'{flow}-{next(self.serial)}', size, facts)
        self.sent[flow][message.id] = message
        return message

    def confirm(self, message):
        message.confirmed = message.confirmed or now()
        self.counts['confirmed publishes'] += 1

    def confirmed(self, flow):
        return [message for message in list(self.sent[flow].values()) if message.confirmed]

    def parse(self, body):
        """The id of a body, and the number of its publish."""
        text, _, crc = (body.decode() if isinstance(body, bytes) else body).rpartition(' ')
        if str(zlib.crc32(text.encode())) != crc:
            self.violate('corrupt', repr(body[:60]))
        return text.split(' ')[:2]

    def ids(self, lines):
        """How often each id is among these JSON lines."""
        return collections.Counter(self.parse(line['body'])[0] for line in lines)

    def record(self, queue, body, redelivered=None, place=None):
        id, copy = self.parse(body)
        self.seen[queue][id].append(Delivery(now(), redelivered, copy, place))
        self.counts['deliveries'] += 1
        return id
