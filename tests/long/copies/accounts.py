# SPDX-License-Identifier: Apache-2.0
"""Mailboxes that account for their messages: each one with a receipt is read back, with the right bytes."""

import contextlib
import itertools

import harness
from harness import Failed, until

NUMBERED = harness.BUILD / 'tests/long/copies/numbered'
if not NUMBERED.exists():  # the nodes are of an earlier release
    NUMBERED = harness.ROOT / 'build/tests/long/copies/numbered'
LARGE, SMALL = 128 << 10, 256  # bytes of a message
RUN_MAX = 10 ** 9  # messages of one publisher
_runs = itertools.count(RUN_MAX, RUN_MAX)


def expect(condition, fault):
    if not condition:
        raise Failed(fault)


class Mailbox:
    """All its messages have one size, and each is a batch of its own."""

    def __init__(self, cluster, name, size, options):
        self.cluster, self.name, self.size = cluster, name, size
        self.receipted, self.failures, self.waits = set(), {}, []
        self.offsets = {}  # of the messages that were read, by their number
        cluster.cli(f'mailbox create {name} {options}')

    def partition(self):
        def answered():
            shown = self.cluster.json('--timeout 5s mailbox show', self.name)['partitions'][0]
            return shown['state'] == 'ok' and not shown['no_reply'] and shown
        return until(answered, f'a leader of {self.name}')

    @contextlib.contextmanager
    def _publisher(self, count, rate, through):
        first = next(_runs)
        path = self.cluster.folder / f'{first}.receipts'
        with path.open('w') as output:
            process = through.spawn([NUMBERED, 'publish', self.name, self.size, count, first, rate], stdout=output)
        yield process, path
        expect(process.wait(5 * harness.PATIENCE) == 0, f'a publisher of {self.name} has failed')
        for line in path.read_text().splitlines():
            number, seconds, result = line.split(' ', 2)
            self.waits.append(float(seconds))
            if result == 'stored':
                self.receipted.add(int(number))
            else:
                self.failures[int(number)] = result

    @contextlib.contextmanager
    def publishing(self, rate, through=None):
        """So many bytes a second, for the time of the block."""
        with self._publisher(RUN_MAX, rate, through or self.cluster) as (process, path):
            until(lambda: path.stat().st_size, 'the first receipt')
            yield
            process.terminate()

    def publish(self, amount):
        """So many bytes. Many messages come from several publishers, which share the disks' syncs."""
        count = amount // self.size
        publishers = min(32, 1 + count // 200)
        with contextlib.ExitStack() as running:
            for i in range(publishers):
                running.enter_context(self._publisher((count + i) // publishers, 0, self.cluster))
        self.expect_no_failure()

    def expect_no_failure(self):
        expect(not self.failures, f'{len(self.failures)} publishes to {self.name} have failed: '
                                  f'{", ".join(set(self.failures.values()))}')

    def _fetch(self, how, count, *start):
        """Returns the numbers of the messages."""
        lines = harness.run([NUMBERED, how, self.name, self.size, count, *start], env=self.cluster.environment()).stdout
        numbers = set()
        for line in lines.splitlines():
            number, offset, verdict = line.split()
            number, offset = int(number), int(offset)
            expect(verdict == 'right', f'{self.name} has wrong bytes at offset {offset}')
            expect(number in self.receipted, f'{self.name} has a foreign message at offset {offset}')
            expect(self.offsets.setdefault(number, offset) == offset, f'{self.name} has message {number} twice')
            numbers.add(number)
        return numbers

    def check(self):
        """Reads all that the leader has. Returns the number of messages that are accounted for."""
        self.expect_no_failure()
        self._check_stored()
        unread = self.receipted - self.offsets.keys()
        expect(not unread, f'{len(unread)} messages of {self.name} were never read')
        return len(self.receipted)


class Stream(Mailbox):
    def __init__(self, cluster, name, size=LARGE):
        super().__init__(cluster, name, size, '--stream')
        self.kept = None  # retention must keep so many messages; None: all

    def stored_size(self):
        """Of one message, with the header of its batch."""
        shown = self.partition()
        return shown['disk_bytes'] // shown['retained']

    def _read_new(self):
        self._fetch('read', len(self.receipted) - len(self.offsets), len(self.offsets))

    def keep(self, amount):
        """Sets the retention to so many bytes of bodies."""
        self._read_new()
        self.kept = amount // self.size
        self.cluster.cli(f'mailbox update {self.name} --yes --retain {self.kept * self.stored_size()}B')

    def replace(self, amount):
        """New messages push out old ones. `amount` must be within the retention."""
        self.publish(amount)
        self._read_new()

    def _check_stored(self):
        count = self.kept or len(self.receipted)
        first = len(self.receipted) - count
        offsets = {self.offsets[number] for number in self._fetch('read', count, first)}
        expect(offsets == set(range(first, first + count)), f'{self.name} lacks retained messages')
        until(lambda: self.partition()['retained'] == count, f'exactly {count} messages in {self.name}')


class Queue(Mailbox):
    def __init__(self, cluster, name, size=LARGE):
        super().__init__(cluster, name, size, '--ack-timeout 10m')
        self.acked = set()

    def replace(self, amount):
        """Consumes as much as is published, so the backlog keeps its size."""
        self.acked |= self._fetch('take', amount // self.size)
        self.publish(amount)

    def _check_stored(self):
        stored, expected = self._fetch('look', self.partition()['messages']), self.receipted - self.acked
        expect(stored == expected,
               f'{self.name} lacks {len(expected - stored)} messages, and has {len(stored - expected)} acked ones')
