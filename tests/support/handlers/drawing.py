# SPDX-License-Identifier: Apache-2.0
"""Turns a seed into plans. The same seed gives the same plans, but not the same timing."""

import random
from dataclasses import dataclass, field
from typing import NamedTuple

MAILBOXES = 8
SHORT_TIMEOUT_S, LONG_TIMEOUT_S, DEFAULT_TIMEOUT_S = 2, 30, 1800
WORK_S = 6  # what the jobs of a mailbox take, without failures
MOST_JOBS = 600
QUICK_JOBS = 1500  # before a slowdown; they let the default credit grow
ALWAYS = 10**6
DEFAULT_BACKOFF_S = 0.1
NACK_DELAY_S = 0.3  # of the action "postpone", as in program.c
AMQP_STYLES = ('pika', 'proton')


class Job(NamedTuple):
    """The first `times` runs in each worker take `ms`, and end with `action`. Further runs ack at once."""
    key: str
    ms: int = 0
    action: str = 'ack'  # or nack, postpone, release, reject, crash
    times: int = ALWAYS
    delay_ms: int = 0

    @property
    def is_good(self):
        return self.action == 'ack'


class Failure(NamedTuple):
    at_s: float
    kind: str


@dataclass
class Plan:
    """One mailbox, with its publisher and its workers."""
    name: str = 'jobs'
    is_plain: bool = False  # the mailbox is created without any setting
    dispatch: str = 'round-robin'
    ordered_keys: bool = False
    key_limit: int = 0
    partitions: int = 1
    ack_timeout_s: int = SHORT_TIMEOUT_S
    max_deliveries: int = 0
    backoff_ms: int = 0
    ttl_ms: int = 0
    repeats_ids: bool = False  # the publisher sends each message twice
    style: str = 'callback'  # or next, loop, reader, pika, proton
    threads: int = 0  # the library's option; it renews the leases of running jobs
    credit: int = 0
    workers: int = 1
    pace: str = 'backlog'  # or steady, slowdown
    is_troubled: bool = False  # drawn by troubles.py
    broken_workers: list[str] = field(default_factory=list)  # further ones, which nack, reject, crash or hang
    failures: list[Failure] = field(default_factory=list)
    jobs: list[Job] = field(default_factory=list, repr=False)

    @property
    def is_amqp(self):
        return self.style in AMQP_STYLES

    @property
    def dispatches_in_order(self):
        return self.dispatch in ('key', 'exclusive')

    def is_endless(self, job):
        """No worker finishes this job, and the mailbox never gives it up."""
        is_given_up = self.max_deliveries and job.action != 'release'
        return job.times == ALWAYS and job.action in ('nack', 'release', 'crash') and not is_given_up


class Seed(NamedTuple):
    plans: list[Plan]
    node: int
    node_failure: Failure | None


def draw_settings(chance, plan):
    if chance.random() < 0.2:
        plan.is_plain, plan.ack_timeout_s = True, DEFAULT_TIMEOUT_S
        return
    plan.ordered_keys = chance.random() < 0.4
    in_order = [] if plan.ordered_keys else ['key', 'exclusive']
    plan.dispatch = chance.choice(['round-robin', 'least-loaded', *in_order])
    plan.partitions = chance.choice([1, 1, 3])
    plan.ack_timeout_s = chance.choice([SHORT_TIMEOUT_S] * 4 + [LONG_TIMEOUT_S])
    plan.max_deliveries = chance.choice([0, 0, 0, 1, 3, 3])
    plan.backoff_ms = chance.choice([0, 0, 200])
    plan.ttl_ms = chance.choice([0] * 5 + [1500])
    plan.repeats_ids = chance.random() < 0.2
    dice = random.Random(str(chance.getstate()))  # the other draws of a seed do not depend on this one
    if not plan.dispatches_in_order:
        plan.key_limit = dice.choice([0, 1] if plan.ordered_keys else [0, 0, 1, 3])


def draw_programs(chance, plan):
    plan.style = chance.choice(['callback'] * 4 + ['next', 'next', 'loop', *AMQP_STYLES])
    plan.threads = chance.choice({'callback': [0, 1, 1, 4, 8], 'next': [0, 0, 4]}.get(plan.style, [0]))
    plan.credit = chance.choice([1, 20, 100] if plan.is_amqp else [0, 0, 0, 1, 50, 200])
    plan.workers = chance.choice([1, 1, 2, 3])
    plan.pace = chance.choice(['steady', 'backlog', 'backlog', 'slowdown' if plan.credit == 0 else 'backlog'])


def draw_failures(chance, plan):
    kinds = ['deploy', 'kill', 'short cut', 'long cut', 'long cut', 'pause']
    if plan.ack_timeout_s == SHORT_TIMEOUT_S:
        kinds += ['freeze', 'freeze for good']
    if plan.pace == 'slowdown':
        kinds += ['pause'] * 6
    count = chance.choice([0, 1, 1, 1, 2])
    plan.failures = sorted(Failure(round(chance.uniform(0.5, 3), 1), chance.choice(kinds)) for _ in range(count))


def jobs_at_once(plan, keys):
    workers = 1 if plan.dispatches_in_order else plan.workers
    threads = workers * max(plan.threads, 1)
    places = 1 if plan.ordered_keys else plan.key_limit
    return min(threads, keys * places) if places else threads


def special_jobs(chance, plan):
    """Returns the changes that make some ordinary jobs slow or failing."""
    changes = []
    if plan.is_plain:
        changes += [dict(action='reject'), dict(action='nack', times=3)]
    if chance.random() < 0.4:
        actions = ['nack', 'release', 'reject'] + ([] if plan.is_amqp else ['postpone'])
        usable = [action for action in actions if (plan.style, action) != ('pika', 'release')]
        changes += [dict(action=chance.choice(usable), times=chance.choice([1, 1, 2])) for _ in range(4)]
    if plan.max_deliveries and chance.random() < 0.5:
        changes.append(dict(action='nack'))  # poison
    if plan.ack_timeout_s == SHORT_TIMEOUT_S:
        slow, overlong = dict(ms=SHORT_TIMEOUT_S * 600, times=1), dict(ms=SHORT_TIMEOUT_S * 1250, times=1)
        changes += chance.choice([[], [], [], [slow, slow], [overlong]])
    return changes


def draw_jobs(chance, plan):
    keys = chance.choice([50] if plan.pace == 'slowdown' else [1, 5, 50])
    work_ms = WORK_S * 1000 * jobs_at_once(plan, keys)
    count = min(MOST_JOBS, work_ms // 25)
    mean_ms = work_ms // count // (3 if plan.pace == 'steady' else 1)
    delays = chance.choice([[0]] * 4 + [[0, 0, 0, 700]])
    jobs = [Job(f'k{chance.randrange(keys)}', chance.randint(mean_ms // 2, mean_ms * 3 // 2),
                delay_ms=chance.choice(delays)) for _ in range(count)]
    for change in special_jobs(chance, plan):
        place = chance.randrange(count)
        jobs[place] = jobs[place]._replace(**change)
    quick = QUICK_JOBS if plan.pace == 'slowdown' else 0
    plan.jobs = [Job(f'k{i % keys}') for i in range(quick)] + jobs


def draw_stream(chance, name):
    plan = Plan(name, style='reader', credit=chance.choice([0, 1, 50]), workers=2,
                pace=chance.choice(['steady', 'backlog']))
    plan.failures = [Failure(round(chance.uniform(0.5, 3), 1), chance.choice(['short cut', 'long cut', 'freeze']))]
    plan.jobs = [Job('k', chance.randint(0, 20)) for _ in range(MOST_JOBS // 2)]
    return plan


def draw_plan(chance, name):
    if chance.random() < 0.08:
        return draw_stream(chance, name)
    plan = Plan(name)
    for step in draw_settings, draw_programs, draw_failures, draw_jobs:
        step(chance, plan)
    return plan


def draw(seed):
    chance = random.Random(seed)
    plans = [draw_plan(random.Random(chance.random()), f'm{i}') for i in range(MAILBOXES)]
    kind = chance.choice([None, None, 'kill', 'stop', 'restart'])
    return Seed(plans, chance.randrange(3), kind and Failure(round(chance.uniform(1, 4), 1), kind))
