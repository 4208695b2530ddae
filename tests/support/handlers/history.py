# SPDX-License-Identifier: Apache-2.0
"""Reads the logs of one mailbox's programs. A line is "TIME WORD ...", in seconds of the machine's monotonic clock.

    publisher   sent JOB; stored JOB PARTITION OFFSET (-1: none)
    worker      begin RUN JOB ASKED REDELIVERED, and in C also ATTEMPT LEASE_MS PARTITION/OFFSET
                end RUN ACTION, before it settles; in C, settled RUN done|already|late|unknown
                disconnected; closed; pulse, 20 times a second while the program runs
                doomed and gone, around a crash, a hang, a kill or a freeze for good
                from the test: cut; deploy; broken nack|reject|crash|hang
    watcher     dead JOB REASON; pulse EPOCHS, 20 times a second while the mailbox's leaders answer
                from the test: paused; resuming
    all         error TEXT
"""

import math
from collections import defaultdict
from dataclasses import dataclass, field
from itertools import pairwise
from typing import NamedTuple

from .drawing import SHORT_TIMEOUT_S

NEVER = math.inf
# The library renews or returns a waiting message with half of its lease left, and a lost consumer has one second
# to come back. So a standstill of the worker and one of the cluster must be this long before a lease is in danger.
STANDSTILL_S = SHORT_TIMEOUT_S / 4


class Span(NamedTuple):
    start: float
    end: float

    def meets(self, start, end):
        return self.start <= end and start <= self.end


@dataclass(eq=False)
class Worker:
    number: int
    losses: list[Span] = field(default_factory=list)  # of the connection: from the cause until the worker knew
    standstills: list[Span] = field(default_factory=list)
    opened_at: float = NEVER
    deployed_at: float = NEVER
    doomed_at: float = NEVER
    broken: str = ''
    has_closed: bool = False
    runs: list['Run'] = field(default_factory=list)


@dataclass(eq=False)
class Run:
    """One call of a handler. A thread can stall before it logs, so it got the message between `asked` and `begin`.

    In C, `asked` is when the thread finished its previous job. Over AMQP, it is when the worker gave the credit.
    """
    worker: Worker
    job: int
    begin: float
    asked: float
    redelivered: bool
    attempt: int = 0  # 0: unknown
    lease_s: float = 0
    place: str = ''
    end: float = NEVER
    action: str = ''
    answered: float = NEVER
    result: str = ''
    heard: float = NEVER  # by then, the leader had the settlement

    @property
    def is_final(self):
        return self.action in ('ack', 'reject')

    @property
    def has_failed(self):
        return self.action in ('nack', 'postpone')

    @property
    def was_refused(self):
        """A nack or release is also "late" if the library has repeated it, because its first copy ended the lease."""
        return self.is_final and self.result == 'late'

    def __str__(self):
        return (f'[job {self.job}, worker {self.worker.number}, asked {self.asked:.3f}, ran {self.begin:.3f} to '
                f'{self.end:.3f}, attempt {self.attempt}, redelivered {self.redelivered:d}, lease {self.lease_s} s, '
                f'{self.action} {self.result} at {self.answered:.3f}]')


class Receipt(NamedTuple):
    time: float
    partition: int
    offset: int


class History:
    def __init__(self, plan):
        self.plan, self.workers, self.errors = plan, [], []
        self.sent, self.dead, self.died_at = {}, {}, {}  # by job
        self.receipts, self.runs_of = defaultdict(list), defaultdict(list)
        self.runs = []  # by their beginnings, as in runs_of
        self.pauses, self.standstills, self.leader_changes = [], [], []

    def partition_of(self, job):
        return next((receipt.partition for receipt in self.receipts.get(job, [])), None)


def lines_of(log):
    """A killed program may leave half a line."""
    split = (line.split() for line in log.split('\n')[:-1] if line.strip())
    return sorted(((float(time), word, rest) for time, word, *rest in split), key=lambda line: line[0])


def times_of(lines, *words):
    return [time for time, word, _ in lines if word in words]


def standstills_in(lines):
    signs = times_of(lines, 'open', 'pulse', 'closed')
    return [Span(*pair) for pair in pairwise(signs) if pair[1] - pair[0] > STANDSTILL_S]


def losses_in(lines, node_failed_at):
    """A loss began with the first failure since the previous loss. Without one, it may have begun at any time."""
    causes = times_of(lines, 'cut') + ([node_failed_at] if node_failed_at else [])
    losses = [Span(min((cause for cause in causes if previous < cause <= noticed), default=previous), noticed)
              for previous, noticed in pairwise([0, *times_of(lines, 'disconnected')])]
    return losses + [Span(doomed, NEVER) for doomed in times_of(lines, 'doomed')]


def run_of(worker, begin, job, asked, redelivered, attempt='0', lease_ms='0', place=''):
    return Run(worker, int(job), begin, float(asked), redelivered == '1', int(attempt), int(lease_ms) / 1000, place)


def note_heard(runs):
    """AMQP confirms no settlement, but a delivery for the returned credit shows that it has arrived."""
    for place, run in enumerate(runs):
        sent_later = (later.begin for later in runs[place:] if later.asked >= run.end)
        run.heard = run.answered if run.attempt else next(sent_later, NEVER)


def read_worker(number, lines, node_failed_at):
    worker, runs = Worker(number, losses_in(lines, node_failed_at), standstills_in(lines)), {}
    for time, word, rest in lines:
        if word == 'begin':
            runs[rest[0]] = run_of(worker, time, *rest[1:])
        elif word == 'end':
            runs[rest[0]].end, runs[rest[0]].action = time, rest[1]
        elif word == 'settled':
            runs[rest[0]].answered, runs[rest[0]].result = time, rest[1]
        elif word == 'closed':
            worker.has_closed = True
        elif word == 'deploy':
            worker.deployed_at = time
        elif word == 'open':
            worker.opened_at = min(worker.opened_at, time)
        elif word == 'doomed':
            worker.doomed_at = min(worker.doomed_at, time)
        elif word == 'broken':
            worker.broken = rest[0]
        elif word == 'gone':
            for run in runs.values():
                run.end = min(run.end, time)
    worker.runs = list(runs.values())
    for run in worker.runs:  # another thread may log a beginning while the process exits
        if run.end == NEVER and run.begin > worker.doomed_at:
            run.end = run.begin
    note_heard(worker.runs)
    return worker


def read_publisher(history, lines):
    for time, word, rest in lines:
        if word == 'sent':
            history.sent[int(rest[0])] = time
        elif word == 'stored':
            history.receipts[int(rest[0])].append(Receipt(time, int(rest[1]), int(rest[2])))


def read_watcher(history, lines):
    history.dead = {int(rest[0]): rest[1] for _, word, rest in lines if word == 'dead'}
    history.died_at = {int(rest[0]): time for time, word, rest in lines if word == 'dead'}
    history.pauses = list(map(Span, times_of(lines, 'paused'), times_of(lines, 'resuming')))
    history.standstills = standstills_in(lines)
    pulses = [(time, rest) for time, word, rest in lines if word == 'pulse']
    for (earlier, _), (_, old), (later, new) in zip(pulses[:1] + pulses, pulses, pulses[1:]):
        if old != new:  # the old answer may have been on its way since the pulse before it
            history.leader_changes.append(Span(earlier, later))


def read(plan, publisher_log, watcher_log, worker_logs, node_failed_at=None):
    history = History(plan)
    publisher, watcher, *workers = logs = list(map(lines_of, [publisher_log, watcher_log, *worker_logs]))
    read_publisher(history, publisher)
    read_watcher(history, watcher)
    history.workers = [read_worker(number, lines, node_failed_at) for number, lines in enumerate(workers)]
    history.errors = [' '.join(rest) for lines in logs for _, word, rest in lines if word == 'error']
    history.runs = sorted((run for worker in history.workers for run in worker.runs), key=lambda run: run.begin)
    for run in history.runs:
        history.runs_of[run.job].append(run)
    return history
