# SPDX-License-Identifier: Apache-2.0
"""Harmless programs: none is closed, starved or refused, and nothing is dropped.

A new guard of the broker needs a row in PROGRAMS: the innocent program that looks most like the guilty one.
support/harmless.py explains the columns. The rows run side by side; `Harmless.test_NAME` runs one alone.
"""
import concurrent.futures
import time

import harness
from harmless import LONG, SKIPPED, Program, Run
from puppets import Amqp091, Amqp10, Amqp10Once, C, body_of

MB = 10 ** 6
SILENCE_S = 32  # longer than any default deadline for a connection that makes no progress
PATIENT = {'failure': {'timeout': '20s'}}  # a failover would repeat deliveries


# ---- stories: what is published, and when

def one_batch(run):
    run.flood(run.program.batch)
    run.await_deliveries()


def bursts(run):
    for _ in range(3):
        run.flood(600)
        run.publish(5)
        run.await_deliveries()
        time.sleep(2)


def long_silence(run):
    run.publish(1)
    time.sleep(SILENCE_S)
    run.publish(1)


def lull_within_a_batch(run):
    run.publish(3 * run.program.workers)
    run.lull()
    for _ in range(run.program.batch * run.program.workers):
        run.publish(1)
        time.sleep(0.1)
    run.expect_shared(run.flood(60 * run.program.workers))


def two_bad_jobs(run):
    run.publish(2, SKIPPED)
    run.lull()
    run.expect_shared([label for _ in range(90) for label in run.publish(1)])


def one_long_job(run):
    """One job may wait behind the long one: the node's try whether that worker is free."""
    for number in range(200):
        run.publish(1, LONG) if number == 30 else run.publish(1)
        time.sleep(0.1)
        run.await_deliveries(but=1)


def long_jobs_for_all(run):
    end = time.monotonic() + SILENCE_S
    run.publish(3 * run.program.workers, LONG)
    run.beside('pictures', Program(Amqp091, one_batch, prefetch=1, size=300000))
    time.sleep(max(0, end - time.monotonic()))


def workers_come_in_turn(run):
    for _ in range(14):
        run.add_worker()
        one_batch(run)
    run.beside('rows', Program(Amqp091, one_batch, prefetch=2000, batch=2000))


def five_open_transactions(run):
    channels = [run.cluster['n1'].pika().channel() for _ in range(5)]
    for channel in channels:
        channel.tx_select()
        for label in run.labels(100):
            channel.basic_publish('', run.name, body_of(label, run.program.size))
        channel.basic_qos()  # the node has read all
    for channel in channels:
        channel.tx_commit()
        channel.connection.close()


ONE_ATTEMPT = dict(mailbox='--max-deliveries 1', ack_timeout=10)
POOL = dict(workers=4, prefetch=40, batch=20, head_start=10, seconds=1, ack_timeout=10)
DOCUMENTS = dict(size=7 * MB, memory='128MiB')

PROGRAMS = {
    'batching_pool_091': Program(Amqp091, lull_within_a_batch, **POOL),
    'batching_pool_c': Program(C, lull_within_a_batch, **POOL),
    'batching_alone_10': Program(Amqp10, lull_within_a_batch, prefetch=100, batch=10, forfeits=3, **ONE_ATTEMPT),
    'batching_in_order_091': Program(Amqp091, lull_within_a_batch, prefetch=100, batch=10, ack_timeout=10,
                                     mailbox='--max-deliveries 2 --dispatch exclusive'),
    'skipping_091': Program(Amqp091, two_bad_jobs, workers=3, prefetch=10, seconds=0.1, forfeits=2, **ONE_ATTEMPT),
    'skipping_c': Program(C, two_bad_jobs, workers=3, prefetch=10, seconds=0.1, forfeits=2, **ONE_ATTEMPT),
    'one_long_job_091': Program(Amqp091, one_long_job, workers=4, prefetch=4, seconds=0.02,
                                mailbox='--dispatch least-loaded'),
    'bursts_c': Program(C, bursts, workers=3, mailbox='--partitions 3'),
    'bursts_without_acks_10': Program(Amqp10, bursts, workers=2, acks=False),
    'idle_c': Program(C, long_silence),
    'idle_091': Program(Amqp091, long_silence),
    'idle_after_a_batch_10': Program(Amqp10Once, workers_come_in_turn, workers=0, prefetch=1000, batch=1000,
                                     memory='64MiB'),
    'slow_and_large_091': Program(Amqp091, long_jobs_for_all, workers=8, prefetch=3, **DOCUMENTS),
    'slow_and_large_without_acks_091': Program(Amqp091, long_jobs_for_all, workers=8, acks=False, **DOCUMENTS),
    'slow_and_large_10': Program(Amqp10, long_jobs_for_all, workers=2, prefetch=3, size=4 * MB),
    'slow_and_large_c': Program(C, long_jobs_for_all, workers=2, prefetch=3, size=MB),
    'transactions_091': Program(Amqp091, five_open_transactions, prefetch=10, size=100000, memory='128MiB'),
}


class Harmless(harness.Case):
    shared = dict(count=3, config=PATIENT)
    chosen = []

    def __init__(self, method):
        super().__init__(method)
        self.row = method.removeprefix('test_')
        self.chosen.append(self.row)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        C.build(cls.cluster.folder)
        with concurrent.futures.ThreadPoolExecutor(len(cls.chosen)) as pool:
            cls.verdicts = {row: pool.submit(cls.run_row, row) for row in cls.chosen}

    @classmethod
    def run_row(cls, row):
        program = PROGRAMS[row]
        if not program.memory:
            return Run(row, program, cls.cluster).judge()
        with harness.Cluster(1, {**PATIENT, 'limits': {'memory': program.memory}}) as cluster:
            return Run(row, program, cluster).judge()


for name in PROGRAMS:
    setattr(Harmless, f'test_{name}', lambda self: self.verdicts[self.row].result())

if __name__ == '__main__':
    harness.main()
