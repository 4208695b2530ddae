# SPDX-License-Identifier: Apache-2.0
"""Judges the promises of mailroom.h and the manual by what handlers have logged.

    promise                                                     rule
    a message with a receipt is delivered at least once         at_least_once
    a repeated publish, or a known id, is stored once           stored_once
    one client's messages are stored in order                   stored_in_order
    one publisher's messages arrive in order                    lone_consumer_in_order
    dispatch key and exclusive keep the order                   dispatched_in_order
    ordered keys: one at a time, in order, through retries      keys_in_order
    a key has at most its limit of jobs under way               key_limit_holds
    keys take turns                                             keys_take_turns
    one worker at a time                                        one_worker_at_a_time
    a confirmed ack is final                                    confirmed_ack_is_final
    a job may last for the ack timeout; leases are renewed      job_keeps_its_lease
    mr_message_lease_ms is a lower bound                        lease_is_lower_bound
    only failures count as attempts; max-deliveries ends them   attempts_count_failures
    a retry waits for its back-off or delay                     retry_waits
    a message that may have been seen is flagged redelivered    repetition_is_flagged
    a scheduled message does not come early                     not_before_its_time
    a time to live reaches a worker with default credit         expiry_reaches_worker
    a pause stops deliveries, and reaches such a worker         pause_stops_jobs
    a close lets jobs finish, and confirms their acks           close_confirms; its attempts as above
    a reader gets each message once and in order                reader_in_order
    publishes and closes succeed, and all jobs end              no_errors

Beside bad jobs and broken workers, which troubles.py draws, also:

    a good job finishes promptly while a healthy worker exists  good_jobs_finish_in_time
    only a broken worker's first failures cost good jobs        good_jobs_are_not_given_up

Not judged:

    acks are sent within 5 ms           no busy machine keeps that time; acks that cost a lease by waiting are found
    later messages wait for a retry     without ordered keys, prefetched messages overtake it
    the highest priority goes first     prefetched messages are exempt, and a handler cannot tell which those were
    a purge removes held messages       only the leader knows which it has removed
    a request gets its own reply        a promise to the caller: system/library/requests_test.py
    AMQP behaves as RabbitMQ does       needs RabbitMQ: long/differential. AMQP workers meet the rules above, except
                                        those that need a confirmation, the attempt's number or the lease

excuses.py has the jobs that are exempt. Without ordered keys, no order is asked of threads, of retries, or between
partitions. Each rule yields its evidence.
"""

from collections import Counter, defaultdict
from itertools import combinations, pairwise

from .drawing import DEFAULT_BACKOFF_S, NACK_DELAY_S
from .excuses import (FAILING_FROM, LEAVERS_FOR_DISTRUST, ends_job, first_risk_to_attempts, is_last_copy, is_retry,
                      lost_contact, may_be_outlier, may_lose_lease, meet, times_without_healthy_worker, uses_attempt)
from .history import NEVER
from .troubles import time_limit_s

AHEAD_FROM = 8  # further failures, while all workers fail
SHOWN = 3  # pieces of evidence for each rule
TURN_S = 0.05  # a leader counts a delay from the start of the turn that reads the request


def no_errors(history):
    yield from history.errors


# ---- storing ----

def at_least_once(history):
    """A message without an ack is a dead letter, for a reason that the logs bear out."""
    plan, risk = history.plan, first_risk_to_attempts(history)
    for job in history.receipts:
        runs = history.runs_of[job]
        used_up = sum(run.has_failed for run in runs) >= plan.max_deliveries
        reasons = {'rejected': any(run.action == 'reject' for run in runs),
                   'expired': plan.ttl_ms,
                   'max-deliveries': plan.max_deliveries and (used_up or risk < history.died_at.get(job, 0))}
        if job in history.dead and not reasons.get(history.dead[job]):
            yield f'job {job} is a dead letter: {history.dead[job]}', *runs
        has_ended = job in history.dead or any(run.action == 'ack' for run in runs)
        if not has_ended and not plan.is_endless(plan.jobs[job]):
            yield f'job {job} is lost', *runs


def stored_once(history):
    for job, receipts in history.receipts.items():
        places = {f'{receipt.partition}/{receipt.offset}' for receipt in receipts if receipt.offset >= 0}
        places |= {run.place for run in history.runs_of[job] if run.place}
        if len(places) > 1:
            yield f'job {job} is at {sorted(places)}'


def stored_in_order(history):
    last = {}
    for job, (receipt, *_) in sorted(history.receipts.items()):
        if receipt.offset < 0:
            continue
        if receipt.offset <= last.get(receipt.partition, -1):
            yield f'job {job} has offset {receipt.offset}, after {last[receipt.partition]}'
        last[receipt.partition] = receipt.offset


# ---- order ----

def grouped(history, group_of):
    """The runs of each group, by their beginnings. A scheduled message has no place in the publisher's order."""
    groups = defaultdict(list)
    for run in history.runs:
        if not history.plan.jobs[run.job].delay_ms:
            groups[group_of(run.job)].append(run)
    return groups.values()


def by_key(history):
    return grouped(history, lambda job: history.plan.jobs[job].key)


def by_partition(history):
    return grouped(history, history.partition_of)


def overtaken(groups, is_excused):
    """Yields each run that had not ended when a later message of its group began, with one run of such a message."""
    for runs in groups:
        by_job = sorted(runs, key=lambda run: run.job)
        for place, late in enumerate(by_job):
            ahead = (run for run in by_job[place:] if run.begin < late.end and run.job > late.job)
            if early := next((run for run in ahead if not is_excused(late, run)), None):
                yield late, early


def keys_in_order(history):
    if history.plan.ordered_keys or history.plan.key_limit == 1:
        yield from overtaken(by_key(history), lambda late, early: may_lose_lease(history, late, early.begin))


def key_limit_holds(history):
    limit = history.plan.key_limit
    for runs in by_key(history) if limit else ():
        for run in runs:
            under_way = [other for other in runs if other.begin <= run.begin < other.end and
                         not may_lose_lease(history, other, run.begin)]
            if len(under_way) > limit:
                yield under_way


def keys_take_turns(history):
    """Judged for one worker and one partition. A worker may have fetched a key's limit of jobs before a turn."""
    plan = history.plan
    if not plan.key_limit or plan.partitions > 1 or plan.ttl_ms or len(history.workers) > 1:
        return
    if any(job.delay_ms for job in plan.jobs) or first_risk_to_attempts(history) < NEVER:
        return
    for runs in by_key(history):
        for done, waiting in pairwise(runs):
            was_free = all(run.action == 'ack' and run.answered <= done.answered for run in runs
                           if run.begin < waiting.begin)
            since = max([done.answered] + [receipt.time for receipt in history.receipts[waiting.job]])
            passed = Counter(plan.jobs[run.job].key for run in history.runs
                             if since < run.begin < waiting.asked and not is_retry(history, run))
            if was_free and max(passed.values(), default=0) > 3 * plan.key_limit + 1:
                yield f'{passed.most_common(1)} went first', waiting


def is_beyond_dispatch(history, late, early):
    moment = max(late.begin, early.begin)
    return is_retry(history, late) or any(may_lose_lease(history, run, moment) for run in (late, early))


def dispatched_in_order(history):
    plan = history.plan
    if plan.dispatches_in_order and plan.threads <= 1:
        groups = by_key(history) if plan.dispatch == 'key' else by_partition(history)
        yield from overtaken(groups, lambda late, early: is_beyond_dispatch(history, late, early))


def lone_consumer_in_order(history):
    """With ordered keys, a message also waits for its key, so other keys pass it."""
    def is_excused(late, early):
        return late.redelivered or late.attempt > 1 or is_beyond_dispatch(history, late, early)
    plan = history.plan
    is_alone = len(history.workers) == 1 and plan.threads <= 1
    if is_alone and not plan.ordered_keys and not plan.key_limit and not plan.dispatches_in_order:
        yield from overtaken(by_partition(history), is_excused)


def reader_in_order(history):
    for worker in history.workers:
        jobs = [run.job for run in worker.runs]
        if jobs != sorted(history.receipts):
            wrong = next((place for place, job in enumerate(jobs) if job != place), len(jobs))
            yield f'reader {worker.number} got {jobs[wrong:wrong + SHOWN]} in place of job {wrong}'


# ---- leases ----

def repetitions(history):
    return (pair for runs in history.runs_of.values() for pair in pairwise(runs))


def one_worker_at_a_time(history):
    """Nor does a job run again after its ack."""
    for first, second in repetitions(history):
        is_wrong = ends_job(history, first) or second.begin < first.end
        if is_wrong and not any(may_lose_lease(history, run, second.begin) for run in (first, second)):
            yield first, second


def confirmed_ack_is_final(history):
    for runs in history.runs_of.values():
        for first, second in combinations(runs, 2):
            is_confirmed = first.is_final and first.result == 'done'
            if is_confirmed and second.attempt > first.attempt and not may_be_outlier(history, first):
                yield first, second


def job_keeps_its_lease(history):
    for run in history.runs:
        if run.was_refused and not may_lose_lease(history, run) and not is_last_copy(history, run):
            yield run


def lease_is_lower_bound(history):
    """Unlike the rule above, this one also binds a worker that has stood still."""
    for run in history.runs:
        ended_early = run.was_refused and run.answered < run.begin + run.lease_s
        was_over = run.lease_s and any(other.attempt > run.attempt and other.begin < run.begin
                                       for other in history.runs_of[run.job])
        if (ended_early or was_over) and not lost_contact(history, run):
            yield run


def close_confirms(history):
    for run in history.runs:
        if run.worker.has_closed and not history.plan.is_amqp and run.result in ('', 'unknown'):
            yield run


# ---- retries ----

def attempts_count_failures(history):
    most, risk = history.plan.max_deliveries, first_risk_to_attempts(history)
    for runs in history.runs_of.values():
        charged = [run for run in runs[:-1] if uses_attempt(history, run)]
        for place, run in enumerate(runs):
            failed = [other for other in runs[:place] if other.has_failed]
            counted = sum(not may_lose_lease(history, other, run.begin) for other in failed if other in charged)
            is_current = not may_lose_lease(history, run, run.begin)
            too_high = run.begin < risk and run.attempt > len(failed) + 1
            too_low = is_current and 0 < run.attempt <= counted
            too_many = most and (run.attempt > most or (is_current and counted >= most))
            if too_high or too_low or too_many:
                yield runs[:place + 1]


def repetition_is_flagged(history):
    for first, second in repetitions(history):
        if not second.redelivered and not may_lose_lease(history, second, second.begin):
            yield first, second


# ---- times. A new leader may shift them a little, because it measures the clocks of the others. ----

def backoff_s(history, run):
    """The shortest wait after this run, if the run fails."""
    if not uses_attempt(history, run):
        return 0
    if history.plan.backoff_ms:
        return history.plan.backoff_ms / 1000
    earlier = [other for other in history.runs_of[run.job] if other.answered < run.begin and other.result == 'done']
    fails_again = any(uses_attempt(history, other) for other in earlier)
    return DEFAULT_BACKOFF_S if fails_again else 0


def retry_waits(history):
    for first, second in repetitions(history):
        wait_s = NACK_DELAY_S if first.action == 'postpone' else backoff_s(history, first)
        if not first.has_failed or second.begin >= first.end + wait_s - TURN_S:
            continue
        is_excused = any(may_lose_lease(history, run, second.begin) for run in (first, second))
        if not is_excused and not meet(history.leader_changes, first.end, second.begin):
            yield first, second


def not_before_its_time(history):
    for run in history.runs:
        sent = history.sent[run.job]
        is_early = run.begin < sent + history.plan.jobs[run.job].delay_ms / 1000 - TURN_S
        if is_early and not meet(history.leader_changes, sent, run.begin):
            yield f'sent at {sent:.3f}', run


def waited_too_long(history, run, since):
    """With default credit, the library returns a message after about half an ack timeout. The rule allows a whole one.

    A credit that the program has set is its wish to hold messages.
    """
    plan, worker = history.plan, run.worker
    if plan.credit or run.asked <= since + plan.ack_timeout_s:
        return False
    return not meet(history.standstills + worker.standstills + worker.losses, since, run.asked)


def expiry_reaches_worker(history):
    for job, (receipt, *_) in history.receipts.items() if history.plan.ttl_ms else ():
        expiry = receipt.time + (history.plan.jobs[job].delay_ms + history.plan.ttl_ms) / 1000
        for run in history.runs_of[job]:
            if waited_too_long(history, run, expiry):
                yield f'expired by {expiry:.3f}', run


def pause_stops_jobs(history):
    for pause in history.pauses:
        for run in history.runs:
            is_new = history.sent[run.job] > pause.start
            if run.begin < pause.end and (is_new or waited_too_long(history, run, pause.start)):
                yield f'paused from {pause.start:.3f} to {pause.end:.3f}', run


# ---- bad jobs and broken workers ----

def good_jobs(history):
    return [job for job in history.receipts if history.plan.jobs[job].is_good]


def good_jobs_finish_in_time(history):
    """The clock stops while the cluster stands still."""
    limit_s = time_limit_s(history.plan)
    for job in good_jobs(history):
        stored, runs = history.receipts[job][0].time, history.runs_of[job]
        finished = min((run.end for run in runs if run.action == 'ack'), default=history.died_at.get(job, NEVER))
        stood_s = sum(span.end - span.start for span in history.standstills if span.meets(stored, finished))
        if finished - stored - stood_s > limit_s:
            yield f'job {job} took {finished - stored:.1f} s; the limit is {limit_s:.1f} s', *runs[-SHOWN:]


def good_jobs_are_not_given_up(history):
    """Each partition must first see a worker reject a few jobs, or a few workers crash.

    Where bad jobs make the healthy workers fail too, a broken one stands out later.
    """
    broken, unstaffed = history.plan.broken_workers, times_without_healthy_worker(history)
    first_rejects = FAILING_FROM + (0 if all(job.is_good for job in history.plan.jobs) else AHEAD_FROM)
    allowed = {'rejected': first_rejects * broken.count('reject'),
               'max-deliveries': LEAVERS_FOR_DISTRUST * broken.count('crash')}
    given_up = defaultdict(list)
    for job in history.dead.keys() & good_jobs(history):
        last_seen = max((run.begin for run in history.runs_of[job]), default=history.died_at[job])
        if not meet(unstaffed, last_seen, history.died_at[job]):
            given_up[history.partition_of(job), history.dead[job]].append(job)
    for (partition, reason), jobs in given_up.items():
        if len(jobs) > allowed.get(reason, 0):
            yield f'partition {partition}, {reason}: jobs {sorted(jobs)}', *history.runs_of[max(jobs)]


STORING_RULES = [no_errors, stored_once, stored_in_order]
READER_RULES = [*STORING_RULES, reader_in_order]
WORKER_RULES = [*STORING_RULES, at_least_once, keys_in_order, dispatched_in_order, lone_consumer_in_order,
                one_worker_at_a_time, confirmed_ack_is_final, job_keeps_its_lease, lease_is_lower_bound, close_confirms,
                attempts_count_failures, repetition_is_flagged, retry_waits, not_before_its_time, expiry_reaches_worker,
                pause_stops_jobs, key_limit_holds, keys_take_turns]
TROUBLE_RULES = [*WORKER_RULES, good_jobs_finish_in_time, good_jobs_are_not_given_up]


def judge(history):
    """Returns the evidence against each broken rule, by the rule's name."""
    rules = READER_RULES if history.plan.style == 'reader' else WORKER_RULES
    if history.plan.is_troubled:
        rules = TROUBLE_RULES
    return {rule.__name__: evidence for rule in rules if (evidence := list(rule(history)))}


def describe(history):
    """Returns a text about the broken rules, which is empty if there are none."""
    lines = []
    for name, evidence in judge(history).items():
        lines.append(f'  {name}, {len(evidence)} times:')
        for piece in evidence[:SHOWN]:
            parts = piece if isinstance(piece, (tuple, list)) else [piece]
            lines.append('    ' + '\n      '.join(map(str, parts)))
    if not lines:
        return ''
    events = [f'  worker {worker.number}: losses {worker.losses}, standstills {worker.standstills}'
              for worker in history.workers if worker.losses or worker.standstills]
    return '\n'.join([str(history.plan), *events, *lines, ''])
