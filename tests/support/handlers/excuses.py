# SPDX-License-Identifier: Apache-2.0
"""The cases that nobody can promise. Each follows from logged events and times, so a slow machine widens them only
where it was seen to stand still.
"""

from .history import NEVER, Span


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


def is_retry(history, run):
    """An earlier run has returned the message, or may have lost it."""
    earlier = [other for other in history.runs_of[run.job] if other.begin < run.begin]
    return any(not other.is_final or may_lose_lease(history, other, run.begin) for other in earlier)
