# SPDX-License-Identifier: Apache-2.0
"""The cases that nobody can promise. Each follows from logged events and times, so a slow machine widens them only
where it was seen to stand still.
"""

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


def heard_at(run):
    """By this time, the leader had the run's settlement. Over AMQP, a delivery for the returned credit shows that."""
    if run.result:
        return run.answered
    return min((later.begin for later in run.worker.runs if not later.attempt and later.asked >= run.end),
               default=NEVER)


def may_be_outlier(history, run):
    """The leader may have taken this run's worker for a broken one. Then the run's failure costs the job nothing.

    Each partition counts the failures since the last ack. Threads settle in any order, and a new connection is a new
    consumer.
    """
    worker, partition = run.worker, history.partition_of(run.job)
    if run.action in ('ack', '') or history.plan.max_deliveries == 1:
        return False
    if len(history.workers) == 1 and not worker.losses:
        return False
    runs = [other for other in worker.runs if history.partition_of(other.job) == partition]
    acks = [other for other in runs if other.action == 'ack' and other.end < run.end]
    row_began = next((ack.end for ack in reversed(acks)
                      if heard_at(ack) < run.end and not may_lose_lease(history, ack, run.end)), 0)
    heard = heard_at(run)
    row = [other for other in runs if other.action != 'ack' and other.end <= heard and heard_at(other) > row_began]
    leavers = sum(loss.start < heard for other in history.workers for loss in other.losses)
    leavers += sum(other.deployed_at < heard for other in history.workers)
    is_newcomer = not row_began or meet(worker.losses, row_began, heard)
    return len(row) >= FAILING_FROM or (is_newcomer and leavers >= LEAVERS_FOR_DISTRUST)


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
