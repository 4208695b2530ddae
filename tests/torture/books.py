# SPDX-License-Identifier: Apache-2.0
"""Compares confirmations with deliveries: reads the logs of workload.c (which describes
their lines) and reports every violation.

There is one Books for each mailbox, and one Reader for each subscription. The faults of
the run explain exceptions: a message that was delivered twice, a lease that went to
another consumer, a receipt with durability `written` that was lost in a blackout."""

import bisect
import collections
import os
from typing import NamedTuple

from accounting import Account

GAP_US = 1_000_000  # a longer time between two receipts counts as unavailable, since the load is constant
ACK, NACK, REJECT, RELEASE, FREED, DONE = 0, 1, 2, 4, 9, 0
OFFSET_UNKNOWN = (1 << 64) - 1
SHOWN_MAX = 20
BEFORE_US, AFTER_US = 1_000_000, 4_000_000  # a fault explains events so long before and after it
LEASE_US = 5_000_000 - 1_000_000  # the ack timeout, minus the time until the application gets a message
FLUSH_US = 500_000  # after a delay has ended, until its last packets have reached the consumer
NACK_DELAY_US = 300_000  # the longest that workload.c asks for
FAILING_FROM = 3  # failures in a row
WRITTEN_US = 3_000_000  # with `written`, a blackout may undo receipts of this time before it
WORDS = {NACK: 'nack', RELEASE: 'release', REJECT: 'reject', FREED: 'freed', ACK: 'ack'}


class Slow(NamedTuple):
    """One direction between two nodes was slow. Nodes are named by their address."""
    begin: int
    end: int
    source: str
    target: str
    largest: int  # delay, in us
    leaders: dict[tuple[str, int], str]  # of the partitions that had one leader all the time

    def delays(self, mailbox: str, d: 'Delivery', leader: str) -> bool:
        """Both directions count, because TCP sends no faster than its acknowledgements return."""
        return (self.begin <= d.time <= self.end + FLUSH_US and
                self.leaders.get((mailbox, d.partition), leader) == leader and
                any({self.source, self.target} == {leader, gateway} for gateway in d.gateways))


class Faults:
    """The times of all faults: [(begin us, end us)]; of blackouts; the slow paths: [Slow]; and the nodes whose
    gateways were frozen or unplugged: [(begin us, end us, address)]."""

    def __init__(self, spans=(), blackouts=(), slow=(), stalled=()):
        self.slow, self.stalled = slow, stalled
        self.spans = sorted((a - BEFORE_US, b + AFTER_US) for a, b in spans)
        self.latest = []
        for _, b in self.spans:
            self.latest.append(max(b, self.latest[-1]) if self.latest else b)
        self.blackouts = sorted(blackouts)

    def between(self, a, b):
        i = bisect.bisect_right(self.spans, (b, float('inf')))
        return i > 0 and self.latest[i - 1] >= a

    def lease_ended(self, mailbox: str, d: 'Delivery', now: int) -> bool:
        """A lease begins at the leader, so a slow path from there to the consumer's gateway uses up a part of it."""
        sent = d.time
        for leader in {node for line in self.slow for node in (line.source, line.target)}:
            lines = [line for line in self.slow if line.delays(mailbox, d, leader)]
            if lines:
                begin = min(line.begin for line in lines)
                sent = min(sent, max(begin, d.time - sum(line.largest for line in lines)))
        return now - sent >= LEASE_US

    def blackout_after(self, t, within=WRITTEN_US):
        i = bisect.bisect_left(self.blackouts, t - BEFORE_US)
        return i < len(self.blackouts) and self.blackouts[i] <= t + within


class Delivery:
    __slots__ = ('time', 'partition', 'offset', 'attempt', 'consumer', 'key', 'gateways', 'kind', 'until',
                 'redelivered', 'peers')

    def __init__(self, time, partition, offset, attempt, consumer, key, gateways):
        self.gateways, self.redelivered = gateways, False
        self.peers = []  # all that its consumer has settled in this partition, in that order
        self.time, self.partition, self.offset, self.attempt = time, partition, offset, attempt
        self.consumer, self.key, self.kind, self.until = consumer, key, None, None

    def __repr__(self):
        end = f', {WORDS.get(self.kind, "held")} until {self.until}' if self.until else ', held'
        return f'{self.partition}/{self.offset} attempt {self.attempt} to {self.consumer} at {self.time}{end}'


class Reader:
    """One subscription's deliveries."""

    def __init__(self, books, name):
        self.books, self.name = books, name
        self.deliveries = collections.defaultdict(list)  # (publisher, seq) -> [Delivery], by time
        self.done = collections.defaultdict(list)  # (publisher, seq) -> [(time of the reply, delivered)] acked
        self.rejected = {}
        self.answers = collections.Counter()
        self.duplicates = collections.Counter()  # reason -> count
        self.shared = collections.Counter()  # two consumers held a message or an exclusive group: reason -> count
        self.counts = collections.Counter()  # of `mailbox show`

    def error(self, text):
        self.books.error(f'{self.name}: {text}')

    def read(self, path):
        name = os.path.basename(path)
        mine, ended, last = {}, [], 0
        settled = collections.defaultdict(list)  # by partition
        for words in lines_of(path):
            kind = words[0]
            if kind == 'D':
                d = Delivery(int(words[6]), int(words[3]), int(words[4]), int(words[5]), name,
                             words[7] if len(words) > 7 else '-', words[8:])
                mine[(words[1], words[2], words[6])] = d
                last = max(last, d.time)
                self.deliveries[(int(words[1]), int(words[2]))].append(d)
            elif kind == 'M':
                mine[(words[1], words[2], words[3])].redelivered = True
            elif kind == 'S':
                d = mine[(words[1], words[2], words[4])]
                d.kind, d.until = int(words[3]), int(words[5])
                d.peers = settled[d.partition]
                d.peers.append(d)
            elif kind == 'A':
                self.answered(words)
            elif kind == 'B':
                self.error(f'{name}: bytes that were never published: {" ".join(words[1:])}')
            elif kind == 'X':
                ended.append(int(words[2]))
                settled.clear()
            elif kind == 'K':
                ended.append(int(words[1]))
            elif kind == 'H':
                self.books.late.append(f'{name}: {" ".join(words[1:])} ms')
        for d in mine.values():
            if d.until is None:
                d.until = next((t for t in ended if t >= d.time), None)

    def answered(self, words):
        key = (int(words[1]), int(words[2]))
        kind, result = int(words[5]), int(words[6])
        self.answers[(kind, result)] += 1
        if result != DONE:
            return
        answer = (int(words[7]), int(words[8]) if len(words) > 8 else 0)
        if kind == ACK:
            self.done[key].append(answer)
        elif kind == REJECT:
            self.rejected[key] = max(answer, self.rejected.get(key, answer))

    def check(self):
        for got in self.deliveries.values():
            got.sort(key=lambda d: d.time)
        self.drop_overtaken()
        self.check_settled()
        self.check_again()
        if self.books.ordered:
            self.check_first_in_order()
            self.check_alone()

    def taken_back(self, key):
        """True with durability `written` after all machines lost power."""
        return self.books.written and any(self.books.faults.blackout_after(t) for t, _ in self.done.get(key, []))

    def repeated_in_vain(self, key: tuple[int, int], answered: int, delivered: int) -> bool:
        """An ack or reject that was resent after a fault found the message acked by its next consumer.

        The library cannot tell that from the success of its own first copy."""
        acked = {at for _, at in self.done[key]}
        mine = next((d for d in self.deliveries[key] if d.time == delivered), None)
        return (mine is not None and mine.until is not None and self.books.faults.between(mine.until, answered) and
                any(d.time > delivered and d.time in acked and d.until is not None and d.until <= answered
                    for d in self.deliveries[key]))

    def was_under_way(self, key: tuple[int, int], late: Delivery) -> bool:
        """An earlier delivery, which waited at a frozen or unplugged gateway while another consumer got the message.

        The logs lack the time of sending. A lower attempt shows that the delivery was earlier, and so does the lack of
        the flag `redelivered`. If both are the same, the message must have come back just as the gateway stalled."""
        acked = next((d for d in self.deliveries[key] if d.time == min(self.done[key])[1]), None)
        if acked is None or acked.consumer == late.consumer or late.time <= acked.time:
            return False
        stalls = [begin for begin, end, address in self.books.faults.stalled
                  if address in late.gateways and begin <= acked.time <= end and late.time <= end + AFTER_US]
        late_turn, acked_turn = (late.attempt, late.redelivered), (acked.attempt, acked.redelivered)
        if late_turn != acked_turn:
            return late_turn < acked_turn and bool(stalls)
        returns = [d.until for d in self.deliveries[key] if d.kind in (NACK, RELEASE, FREED)]
        return any(abs(begin - returned) <= NACK_DELAY_US for begin in stalls for returned in returns)

    def drop_overtaken(self) -> None:
        """The checks take the order of arrival for the order of sending, so they must not see an overtaken delivery.

        The answer to its ack stays in the books."""
        for key in self.done:
            overtaken = next((d for d in self.deliveries[key] if self.was_under_way(key, d)), None)
            if overtaken:
                self.deliveries[key].remove(overtaken)
                self.books.excused['arrived late from a stalled gateway'] += 1

    def check_settled(self):
        for key, answers in self.done.items():
            for answer in [a for a in answers if len(answers) > 1 and self.repeated_in_vain(key, *a)]:
                answers.remove(answer)
                self.books.excused['resent acks that found the message acked'] += 1
            if key in self.rejected and self.repeated_in_vain(key, *self.rejected[key]):
                del self.rejected[key]
                self.books.excused['resent rejects that found the message acked'] += 1
            times = [t for t, _ in answers]
            if len(times) > 1 and not self.taken_back(key):
                self.error(f'{key} was acked {len(times)} times')
            after = [d for d in self.deliveries[key] if d.time > min(times)]
            if after and self.taken_back(key):
                self.books.excused['came again after an ack that a blackout took'] += 1
            elif after:
                self.error(f'{key} was delivered again after its ack was confirmed at {min(times)}: {after[0]}')

    def may_be_outlier(self, d: Delivery) -> bool:
        """A reject returns the message if its consumer was failing, at the delivery or later. A new one may be.

        An ack ends a row of failures, unless the ack came too late or a fault kept it from the leader."""
        faults, row = self.books.faults, FAILING_FROM
        for one in d.peers[:d.peers.index(d) + 1]:
            if one.kind != ACK or faults.between(one.time, one.until) or one.until - one.time >= LEASE_US:
                row += 1
            elif row < FAILING_FROM or one.until < d.time - LEASE_US:
                row = 0
        return row >= FAILING_FROM

    def was_spared(self, key: tuple[int, int]) -> bool:
        """The message came again after its last confirmed reject, and an outlier may have sent that reject."""
        delivered = self.rejected[key][1]
        got = self.deliveries[key]
        return any(d.time == delivered and d.until <= got[-1].time and self.may_be_outlier(d) for d in got)

    def why(self, a, b):
        """The reason for delivery b after delivery a, or None."""
        if a.kind in (NACK, RELEASE, FREED) and a.until <= b.time:
            return WORDS[a.kind]
        if a.kind == REJECT and a.until <= b.time and self.may_be_outlier(a):
            return 'reject of an outlier'
        if self.books.faults.lease_ended(self.books.mailbox, a, b.time):
            return 'timeout'
        if a.kind is None and a.until is not None and a.until <= b.time:
            return 'consumer gone'
        return 'fault' if self.books.faults.between(a.time, b.time) else None

    def check_again(self):
        for key, got in self.deliveries.items():
            for a, b in zip(got, got[1:]):
                why = self.why(a, b)
                self.duplicates[why or 'unexplained'] += 1
                if why is None:
                    self.error(f'{key} was delivered twice without a reason: {a}, {b}')
                held = a.until is None or a.until > b.time
                if held and a.consumer != b.consumer:
                    self.shared[why] += 1
                # acked after another consumer had the message: the older token must be refused
                if held and a.kind is not None and any(at == a.time for _, at in self.done.get(key, [])):
                    self.error(f'{key}: acked by a consumer whose lease had ended: {a}, {b}')

    def groups(self):
        """Check groups that must be consumed in order, by one consumer at a time."""
        found = collections.defaultdict(list)
        for key, got in self.deliveries.items():
            for d in got:
                found[(d.partition, d.key if self.books.ordered == 'key' else '')].append((d, key))
        return found

    def check_first_in_order(self):
        for group, all_of in self.groups().items():
            first = {}
            for d, key in all_of:
                first[d.offset] = min(first.get(d.offset, (d.time, None)), (d.time, key), key=lambda x: x[0])
            before = (0, None)
            for offset in sorted(first):
                if first[offset][0] < before[0]:
                    self.error(f'{group}: {first[offset][1]} at {offset} was delivered before {before[1]}')
                before = max(before, first[offset], key=lambda x: x[0])

    def check_alone(self):
        for group, all_of in self.groups().items():
            holder = None
            for d, key in sorted(all_of, key=lambda x: x[0].time):
                if holder and holder.consumer != d.consumer and (holder.until is None or holder.until > d.time):
                    why = ('timeout' if self.books.faults.lease_ended(self.books.mailbox, holder, d.time) else
                           'fault' if self.books.faults.between(holder.time, d.time) else None)
                    self.shared[why or 'unexplained'] += 1
                    if why is None:
                        self.error(f'{group}: two consumers hold messages of an exclusive group: {holder}, {d} ({key})')
                if not holder or holder.until and (not d.until or d.until > holder.until):
                    holder = d

    def check_shown(self, shown):
        """Check the counters of `mailbox show --json` after all messages were consumed."""
        for p in shown['partitions']:
            for s in p['subscriptions']:
                if s['name'] != self.name:
                    continue
                parts = {k: s[k] for k in ('ready', 'leased', 'delayed', 'dying', 'acked', 'dead', 'expired',
                                           'dropped', 'purged')}
                if s['published'] != sum(parts.values()):
                    self.error(f'partition {p["partition"]} is not conserved: {s["published"]} of {parts}')
                if any(parts[k] for k in parts if k not in ('acked', 'dead')):
                    self.error(f'partition {p["partition"]} is not drained: {parts} {s["reason"]}')
                self.counts.update({'published': s['published'], 'acked': parts['acked'], 'dead': parts['dead']})


class Books:
    def __init__(self, mailbox, faults=None, written=False, ordered=''):
        self.mailbox, self.faults, self.written = mailbox, faults or Faults(), written
        self.ordered = ordered  # '', 'partition' (exclusive) or 'key'
        self.receipts = {}  # (publisher, seq) -> (partition, offset, time)
        self.unknown, self.failed = {}, {}
        self.readers = {}
        self.letters = None  # the Reader of the dead-letter mailbox
        self.excused = collections.Counter()
        self.wrong = []
        self.late = []
        self.slowest = (0, None, 0)  # (us from submission to receipt, key, submitted)
        self.published = 0

    def reader(self, subscription='default'):
        return self.readers.setdefault(subscription, Reader(self, subscription))

    def error(self, text):
        self.wrong.append(f'{self.mailbox}: {text}')

    def read_publisher(self, path, publisher):
        ended = None
        for words in lines_of(path):
            kind = words[0]
            if kind == 'R':
                key = (publisher, int(words[1]))
                if key in self.receipts or key in self.unknown or key in self.failed:
                    self.error(f'two answers for {key}')
                self.receipts[key] = (int(words[2]), int(words[3]), int(words[6]))
                self.slowest = max(self.slowest, (int(words[6]) - int(words[5]), key, int(words[5])))
            elif kind in 'UF':
                key = (publisher, int(words[1]))
                (self.unknown if kind == 'U' else self.failed)[key] = (words[2], int(words[3]), int(words[4]))
            elif kind == 'E':
                ended = words
            elif kind == 'H':
                self.late.append(f'{os.path.basename(path)}: {" ".join(words[1:])} ms')
        if ended is None:
            self.error(f'publisher {publisher} did not end')
        elif ended[1] != ended[2]:
            self.error(f'publisher {publisher}: {ended[1]} submitted, {ended[2]} answered')

    def check(self):
        """Returns the number of messages with a receipt that were never delivered."""
        self.published = len(self.receipts) + len(self.unknown) + len(self.failed)
        lost = sorted({key for came in self.came() for key in self.account(came).lost()})
        if self.written:
            excused = [k for k in lost if self.faults.blackout_after(self.receipts[k][2])]
            self.excused['receipts that a blackout took'] += len(excused)
            for key in excused:
                del self.receipts[key]
            lost = [k for k in lost if k in self.receipts]
        for key in lost[:SHOWN_MAX]:
            self.error(f'lost: {key}, receipted as {self.receipts[key]}')
        self.check_honest()
        self.check_once()
        self.check_order()
        for reader in self.readers.values():
            reader.check()
        self.check_letters()
        return len(lost)

    def came(self):
        """For each subscription, the messages that were delivered or became dead letters."""
        letters = self.letters.deliveries if self.letters else {}
        return [{*r.deliveries, *letters} if letters else r.deliveries for r in self.readers.values()]

    def account(self, arrived=()):
        account = Account(self.unknown, self.receipts)
        for key in arrived:
            account.arrived(key)
        return account

    def every(self):
        for reader in self.readers.values():
            yield from reader.deliveries.items()

    def check_honest(self):
        letters = list(self.letters.deliveries.items()) if self.letters else []
        got = dict([*self.every(), *letters])
        for key in self.account(got).invented():
            outcome = f'reported as not stored ({self.failed[key]})' if key in self.failed else 'never published,'
            self.error(f'{key} was {outcome} but delivered: {got[key][0]}')

    def check_once(self):
        if self.written and self.faults.blackouts:
            return
        account = self.account()
        for key, got in self.every():
            for d in got:
                account.stored(key, (d.partition, d.offset))
            if key in self.receipts and self.receipts[key][1] != OFFSET_UNKNOWN:
                account.stored(key, self.receipts[key][:2])
        for key, places in account.stored_twice().items():
            self.error(f'{key} is stored more than once: {sorted(places)}')
        for place, keys in account.shared_places().items():
            self.error(f'{place} is both {" and ".join(map(str, sorted(keys)))}')

    def check_order(self):
        last = {}
        for key in sorted(self.receipts):
            partition, offset, at = self.receipts[key]
            if offset == OFFSET_UNKNOWN:
                continue
            before = last.get((key[0], partition))
            if before and before[1] >= offset and not (self.written and self.faults.blackouts):
                self.error(f'partition {partition}: {key} at {offset}, but {before[0]} at {before[1]}')
            last[(key[0], partition)] = (key, offset)

    def check_letters(self):
        if not self.letters:
            return
        letters = self.letters.deliveries
        for reader in self.readers.values():
            for key in set(reader.rejected) - set(letters):
                if not reader.was_spared(key):
                    self.error(f'{key} was rejected, and is not among the dead letters')
            for key in set(reader.done) & set(letters):
                self.error(f'{key} was acked, and is among the dead letters: {letters[key][0]}')
        for key, got in letters.items():
            if len({(d.partition, d.offset) for d in got}) > 1:
                self.error(f'{key} is more than once among the dead letters: {got}')

    def check_shown(self, shown):
        for p in shown['partitions']:
            if p['state'] != 'ok':
                self.error(f'partition {p["partition"]} is {p["state"]} at the end')
        for reader in self.readers.values():
            reader.check_shown(shown)
            came = len({*reader.deliveries, *self.letters.deliveries} if self.letters else reader.deliveries)
            published, dead = reader.counts['published'], reader.counts['dead']
            if self.written and self.faults.blackouts and published <= came:
                self.excused['stored messages that a blackout took'] += came - published
            elif published != came:
                self.error(f'{reader.name}: {published} are counted as published, {came} were delivered')
            if dead != (len(self.letters.deliveries) if self.letters else 0):
                self.error(f'{reader.name}: {dead} are counted as dead')

    def duplicates(self):
        total = collections.Counter()
        for reader in self.readers.values():
            total.update(reader.duplicates)
        return total

    def gaps(self):
        """[(start, end)] without a receipt."""
        times = sorted(t for _, _, t in self.receipts.values())
        return [(a, b) for a, b in zip(times, times[1:]) if b - a > GAP_US]


def lines_of(path):
    with open(path, encoding='utf-8', errors='replace') as f:
        for line in f:
            words = line.split()
            if words:
                yield words
