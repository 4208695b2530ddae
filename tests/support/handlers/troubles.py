# SPDX-License-Identifier: Apache-2.0
"""Turns a seed into plans in which bad jobs and broken workers meet good jobs and healthy workers.

A bad job fails in every worker: at once, slowly, with a crash, or with a release. A broken worker fails every job.
A worker that crashes is started again. The good jobs have a time limit, so these plans are not for a busy machine.
"""

import random
from collections import Counter

from .drawing import AMQP_STYLES, DEFAULT_BACKOFF_S, DEFAULT_TIMEOUT_S, SHORT_TIMEOUT_S, Job, Plan, Seed, jobs_at_once

MODES = [dict(), dict(dispatch='least-loaded'), dict(dispatch='key'), dict(dispatch='exclusive'),
         dict(ordered_keys=True), dict(key_limit=1), dict(key_limit=3)]
GOOD_JOBS, GOOD_KEYS, GOOD_MS = 150, 20, 10
SLOW_FAILURE_MS = 400
SLOW_JOBS_PER_THREAD = 10
SLACK_S, ROUND_TRIP_MS = 5, 20
CRASHING_JOB_S = 6  # three crashes isolate a job; each costs a restart, and the second that a lost consumer is awaited


def draw_workers(chance, plan):
    plan.style = chance.choice(['callback', 'callback', 'next', 'loop', *AMQP_STYLES])
    plan.threads = chance.choice({'callback': [0, 1, 4], 'next': [0, 4]}.get(plan.style, [0]))
    plan.credit = chance.choice([1, 20] if plan.is_amqp else [0, 0, 1, 20])
    plan.workers = chance.choice([1, 2, 2, 3])
    plan.broken_workers = chance.choices(['nack', 'reject', 'crash', 'hang'], k=chance.choice([0, 1, 1, 1, 2]))


def draw_bad_jobs(chance, plan):
    """Under exclusive dispatch, all later jobs wait for a bad one. So it gets only a few, which are given up."""
    keeps_order = plan.dispatch == 'exclusive'
    slow_jobs = 1 if keeps_order else SLOW_JOBS_PER_THREAD * jobs_at_once(plan, GOOD_KEYS)
    kinds = [[dict(action='nack')] * chance.choice([1, 2, 3] if keeps_order else [1, 5, 20]),
             [dict(action='nack', ms=SLOW_FAILURE_MS)] * slow_jobs,
             [dict(action='crash')] * chance.choice([1, 1, 2])]
    if plan.style != 'pika' and not keeps_order:
        kinds.append([dict(action='release')] * chance.choice([1, 5]))
    chosen = chance.sample(kinds, chance.choice([0, 1, 1, 2] if plan.broken_workers else [1, 2, 3]))
    changes = [change for kind in chosen for change in kind]
    return [Job(f'bad{number}', **change) for number, change in enumerate(changes)]


def draw_plan(chance, name, mode):
    """Each bad job has a key of its own, because a key's order may hold good jobs back."""
    plan = Plan(name, is_troubled=True, **mode)
    draw_workers(chance, plan)
    plan.partitions = chance.choice([1, 1, 3])
    plan.max_deliveries = chance.choice([3, 3, 5] if plan.dispatch == 'exclusive' else [0, 3, 5])
    plan.ack_timeout_s = SHORT_TIMEOUT_S if 'hang' in plan.broken_workers else DEFAULT_TIMEOUT_S
    plan.pace = chance.choice(['backlog', 'backlog', 'steady'])
    plan.jobs = [Job(f'k{chance.randrange(GOOD_KEYS)}', chance.randint(0, 2 * GOOD_MS)) for _ in range(GOOD_JOBS)]
    first_jobs = chance.choice([0, GOOD_JOBS // 2])
    for job in draw_bad_jobs(chance, plan):
        plan.jobs.insert(chance.randint(0, first_jobs), job)
    return plan


def draw(seed):
    """One mailbox for each mode."""
    chance = random.Random(f'troubles {seed}')
    return Seed([draw_plan(random.Random(chance.random()), f't{i}', mode) for i, mode in enumerate(MODES)], 0, None)


def time_limit_s(plan):
    """For a good job, from its receipt. Each job runs once, and retries take as long again.

    Where the jobs of a key wait for each other, each may find a prefetch full of slow jobs.
    """
    first_runs_s = sum(job.ms + ROUND_TRIP_MS for job in plan.jobs) / 1000 / jobs_at_once(plan, GOOD_KEYS)
    crashes_s = CRASHING_JOB_S * sum(job.action == 'crash' for job in plan.jobs)
    hangs_s = plan.ack_timeout_s * plan.broken_workers.count('hang')
    places = 1 if plan.ordered_keys else plan.key_limit
    longest_line = max(Counter(job.key for job in plan.jobs).values())
    prefetched = max(2, plan.credit / max(plan.threads, 1))
    lines_s = longest_line / places * prefetched * max(job.ms for job in plan.jobs) / 1000 if places else 0
    if plan.dispatch == 'exclusive':  # each attempt of a bad job, and each back-off, holds up the whole line
        backoffs_s = DEFAULT_BACKOFF_S * 2 ** (plan.max_deliveries - 2)
        lines_s = sum(plan.max_deliveries * job.ms / 1000 + backoffs_s for job in plan.jobs if not job.is_good)
    return 2 * first_runs_s + lines_s + crashes_s + hangs_s + SLACK_S
