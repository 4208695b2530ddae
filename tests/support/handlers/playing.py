# SPDX-License-Identifier: Apache-2.0
"""Carries out the plans of a seed, side by side on three new nodes.

A cut, a freeze and a pause last as long as drawn. A node that is killed or stopped, and a worker that is killed or
frozen for good, stay so until the verdict. A worker that crashes is started again.
"""

import random
import time
from concurrent.futures import ThreadPoolExecutor

import harness

from . import drawing, history, judging, programs

SHORT_CUT_S, LONG_CUT_S = 0.2, 2.5  # the cluster keeps the messages of a lost consumer for a second
RESTART_S = 1  # of a broken worker, after its crash
FREEZE_S = PAUSE_S = drawing.SHORT_TIMEOUT_S * 1.5


def without_detours(node):
    """A client tries the addresses that nodes advertise. A reserved, closed port keeps it behind its relay."""
    return {'advertise': {'client': f'{node.address}:{node.cluster_port + 1}'}}


def sleep_until(moment):
    time.sleep(max(0, moment - time.monotonic()))


def options_of(plan):
    if plan.style == 'reader':
        return '--stream'
    if plan.is_plain:
        return ''
    optional = {
        '--ordered-keys': plan.ordered_keys,
        f'--key-limit {plan.key_limit}': plan.key_limit,
        '--dedup-window 1h': plan.repeats_ids,
        f'--retry-backoff {plan.backoff_ms}ms..{2 * plan.backoff_ms}ms': plan.backoff_ms}
    return (f'--dispatch {plan.dispatch} --route key --partitions {plan.partitions} '
            f'--ack-timeout {plan.ack_timeout_s}s --max-deliveries {plan.max_deliveries} --ttl {plan.ttl_ms}ms '
            f'--dead-letter {plan.name}-dead --dead-letter-on expired ' +
            ' '.join(option for option, is_wanted in optional.items() if is_wanted))


class Play:
    """The course of one plan."""

    def __init__(self, cluster, program, plan, seed):
        self.cluster, self.program, self.plan = cluster, program, plan
        self.chance = random.Random(f'{seed} {plan.name}')
        self.workers, self.working = [], []
        self.letters_set_aside = ''

    def prepare(self):
        self.cluster.cli(f'mailbox create {self.plan.name}-dead')
        self.cluster.cli(f'mailbox create {self.plan.name} {options_of(self.plan)}')
        self.watcher = programs.start_watcher(self.cluster, self.program, self.plan, f'{self.plan.name}-dead')
        self.watcher.await_open()
        kinds = [None] * self.plan.workers + self.plan.broken_workers
        if self.plan.broken_workers:
            self.chance.shuffle(kinds)
        for broken in kinds:
            self.add_worker(broken).await_open()

    def add_worker(self, broken=None):
        first_node = self.chance.randrange(len(self.cluster.nodes))
        worker = programs.Worker(self.cluster, self.program, self.plan, len(self.workers), first_node, broken)
        self.workers.append(worker)
        self.working.append(worker)
        return worker

    def pause(self):
        self.cluster.cli(f'subscription pause {self.plan.name} default')
        self.watcher.note('paused')
        time.sleep(PAUSE_S)
        self.watcher.note('resuming')
        self.cluster.cli(f'subscription resume {self.plan.name} default')

    def cause(self, kind):
        worker = self.chance.choice(self.working)
        endings = {'deploy': worker.deploy, 'kill': worker.kill, 'freeze for good': worker.freeze_for_good}
        if kind in endings:
            self.add_worker().await_open()
            self.working.remove(worker)
            endings[kind]()
        elif kind == 'freeze':
            worker.freeze(FREEZE_S)
        elif kind == 'pause':
            self.pause()
        else:
            worker.cut(SHORT_CUT_S if kind == 'short cut' else LONG_CUT_S)

    def is_empty(self, mailbox):
        def holds_nothing(partition):
            counts = [state[kind] for state in partition['subscriptions']
                      for kind in ('ready', 'leased', 'delayed', 'dying')]
            return partition['state'] == 'ok' and counts and not any(counts) and not partition['scheduled']
        return all(map(holds_nothing, self.cluster.json('mailbox show', mailbox)['partitions']))

    def is_finished(self):
        if self.plan.style == 'reader':
            return all(worker.log().count(' end ') >= len(self.plan.jobs) for worker in self.working)
        return self.is_empty(self.plan.name) and self.is_empty(f'{self.plan.name}-dead')

    def read_aside(self):
        """The aside exists only from the first death on, so its watcher starts when the jobs have ended."""
        aside = f'{self.plan.name}.aside'
        if self.cluster.cli('mailbox show', aside, check=False).returncode:
            return
        watcher = programs.start_watcher(self.cluster, self.program, self.plan, aside)
        harness.until(lambda: self.is_empty(aside), 'the last letter')
        watcher.close()
        self.letters_set_aside = ''.join(line for line in watcher.log().splitlines(True) if ' dead ' in line)

    def await_last_job(self):
        try:
            harness.until(self.is_finished, 'the last job')
        except harness.Failed:
            explanation = self.cluster.cli('explain', self.plan.name, check=False).stdout
            self.watcher.note('error the jobs do not end: ' + ' '.join(explanation.split()))

    def perform(self, began):
        self.publisher = programs.start_publisher(self.cluster, self.program, self.plan)
        for failure in self.plan.failures:
            sleep_until(began + failure.at_s)
            self.cause(failure.kind)
        self.publisher.await_end()
        self.await_last_job()
        for program in *self.working, self.watcher:
            program.close()
        if self.plan.is_plain:
            self.read_aside()

    def history(self, node_failed_at):
        return history.read(self.plan, self.publisher.log(), self.watcher.log() + self.letters_set_aside,
                            [worker.log() for worker in self.workers], node_failed_at)


class TroubledPlay(Play):
    """Endless jobs stay in the mailbox, so the logs tell when the others have ended."""

    def restart_crashed_workers(self):
        for worker in [worker for worker in self.working if worker.has_crashed()]:
            if not worker.broken or time.monotonic() > worker.started_at + RESTART_S:
                self.working.remove(worker)
                self.add_worker(worker.broken)

    def is_finished(self):
        self.restart_crashed_workers()
        seen = self.history(None)
        ended = {run.job for run in seen.runs if run.action == 'ack'} | seen.dead.keys()
        return all(number in ended or self.plan.is_endless(job) for number, job in enumerate(self.plan.jobs))

    def perform(self, began):
        self.publisher = programs.start_publisher(self.cluster, self.program, self.plan)
        self.await_last_job()
        self.publisher.await_end()
        self.watcher.close()
        for worker in self.working:  # a close might meet a job that crashes or hangs
            worker.kill()


def fail_node(node, failure, began):
    """Returns when the failure began."""
    sleep_until(began + failure.at_s)
    failed_at = time.monotonic()
    {'kill': node.kill, 'stop': node.stop, 'restart': node.restart}[failure.kind]()
    return failed_at


def play(seed, draw=drawing.draw):
    """Returns the history of each mailbox."""
    drawn = draw(seed)
    with harness.Cluster(3, without_detours) as cluster, ThreadPoolExecutor(len(drawn.plans)) as threads:
        program = programs.build(cluster.folder)
        plays = [(TroubledPlay if plan.is_troubled else Play)(cluster, program, plan, seed) for plan in drawn.plans]
        list(threads.map(Play.prepare, plays))
        began = time.monotonic()
        performances = [threads.submit(one.perform, began) for one in plays]
        failed_at = drawn.node_failure and fail_node(cluster.nodes[drawn.node], drawn.node_failure, began)
        for performance in performances:
            performance.result()
        return [one.history(failed_at) for one in plays]


def how_to_repeat(seed):
    return f'to repeat it, and keep the logs: KEEP=1 tests/long/handlers/run --first {seed} --seeds 1\n'


def report(seed, histories, draw=drawing.draw):
    """Returns a text about the broken promises, which is empty if all were kept."""
    text = ''.join(map(judging.describe, histories))
    return text and f'{text}failure of a node: {draw(seed).node_failure}\n{how_to_repeat(seed)}'
