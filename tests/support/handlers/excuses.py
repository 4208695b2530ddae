# SPDX-License-Identifier: Apache-2.0
"""The cases that nobody can promise. Each follows from logged events and times, so a slow machine widens them only
where it was seen to stand still.
"""

import functools

from .history import NEVER, Span

FAILING_FROM = 3  # failures in a row
LEAVERS_FOR_DISTRUST = 2  # after so many consumers have left without an ack, a new one begins as failing


def meet(spans, start, end):
    return any(span.meets(start, end) for span in spans)


def aftermaths(history):
    """A message that a standstill of the cluster has held up arrives with less of its lease than the worker thinks."""
    return [Span(start, end + history.plan.ack_timeout_s) for start, end in history.standstills]


def overlong_jobs(history, worker):
    """While an AMQP worker does one, the leases of its prefetched messages end too."""
    return [Span(run.begin, run.end) for run in worker.runs if run.end - run.begin >= history.plan.ack_timeout_s]


def has_outlasted_lease(history, run):
    return not history.plan.threads and run.answered - run.asked >= history.plan.ack_timeout_s


def is_last_copy(history, run):
    """The library runs a last attempt also after a lost connection, because the message cannot come again."""
    plan = history.plan
    is_last = plan.max_deliveries and run.attempt == plan.max_deliveries
    return is_last and not plan.ordered_keys and meet(run.worker.losses, 0, run.begin)


def lost_contact(history, run, by=NEVER):
    """The connection or the cluster failed while the worker had the job, and not later than `by`."""
    return meet(run.worker.losses + aftermaths(history), run.asked, min(run.answered, by))


def may_lose_lease(history, run, by=NEVER):
    """The lease of this run may have ended before `by` through nobody's fault.

    In C, that takes a job which the handler had, or whose settlement was unanswered, when something failed. A job that
    only waited in the library has no excuse. An AMQP worker also has its prefetched jobs, and gets no answers.
    """
    if lost_contact(history, run, by) or meet(run.worker.standstills, run.asked, min(run.answered, by)):
        return True
    if history.plan.is_amqp:
        return meet(overlong_jobs(history, run.worker), run.asked, by)
    return run.answered < NEVER and has_outlasted_lease(history, run)


def first_risk_to_attempts(history):
    """From this time on, a message may have used up an attempt that no handler saw fail."""
    spans = list(history.standstills)
    for worker in history.workers:
        spans += worker.losses + worker.standstills
        if history.plan.is_amqp:  # its close returns the prefetched messages as a loss does
            spans += overlong_jobs(history, worker) + [Span(worker.deployed_at, NEVER)]
    refused = [run.begin for run in history.runs if run.result == 'late']
    return min([span.start for span in spans] + refused, default=NEVER)


@functools.lru_cache(maxsize=256)
def times_of_failing(history, worker, partition):
    """When the partition's leader may have counted the worker as failing. Only an ack that has arrived ends that.

    Threads settle in any order. After a loss, and for a new leader, the worker may be a new consumer.
    """
    runs = sorted((run for run in worker.runs if history.partition_of(run.job) == partition), key=lambda run: run.end)
    acks = [run for run in runs if run.action == 'ack' and not may_lose_lease(history, run, run.heard)]
    failures = [run for run in runs if run.action not in ('ack', '')]

    def until_next_ack(start, end):
        return Span(start, next((ack.heard for ack in acks if ack.end > end), NEVER))

    def may_end_row(last):
        began = max((ack.end for ack in acks if ack.heard < last.end), default=0)
        return sum(run.end <= last.heard and run.heard > began for run in failures) >= FAILING_FROM

    leaves = [loss.start for other in history.workers for loss in other.losses]
    leaves += [other.deployed_at for other in history.workers]
    arrivals = [until_next_ack(*span) for span in [Span(0, 0), *worker.losses, *history.leader_changes]]
    distrusted = [span for span in arrivals if sum(leave < span.end for leave in leaves) >= LEAVERS_FOR_DISTRUST]
    return distrusted + [until_next_ack(run.end, run.heard) for run in failures if may_end_row(run)]


def may_be_outlier(history, run):
    """The leader may have taken the worker for a broken one, at the delivery or later. Then a failure costs nothing."""
    if run.action in ('ack', '') or history.plan.max_deliveries == 1:
        return False
    if len(history.workers) == 1 and not run.worker.losses:
        return False
    returned = [other.end for other in history.runs_of[run.job] if other.end < run.begin]
    ready_at = max(returned, default=history.sent[run.job])
    return meet(times_of_failing(history, run.worker, history.partition_of(run.job)), ready_at, run.heard)


def ends_job(history, run):
    return run.is_final and not may_be_outlier(history, run)


def uses_attempt(history, run):
    return run.has_failed and not may_be_outlier(history, run)


def is_retry(history, run):
    """An earlier run has returned the message, or may have lost it."""
    earlier = [other for other in history.runs_of[run.job] if other.begin < run.begin]
    return any(not ends_job(history, other) or may_lose_lease(history, other, run.begin) for other in earlier)


def times_without_healthy_worker(history):
    """A crashing job ends healthy workers too, and their successors take time to start."""
    spans, until = [], 0
    for opened_at, doomed_at in sorted((one.opened_at, one.doomed_at) for one in history.workers if not one.broken):
        if opened_at > until:
            spans.append(Span(until, opened_at))
        until = max(until, doomed_at)
    return spans + [Span(until, NEVER)]
