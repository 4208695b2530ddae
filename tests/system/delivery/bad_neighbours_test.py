# SPDX-License-Identifier: Apache-2.0
"""A broken worker or a bad job hurts no good job. The test moves each AMQP worker on, so no speed matters."""

import contextlib
import socket
import subprocess
import time

import harness
from handlers.amqp_worker import Pika, Proton
from harness import bodies, until

GOOD = [f'good{number}' for number in range(20)]
FAILING_FROM = 3  # failures in a row
PROMPT_RETURNS = 20
SLOW_FAILURE_S = 0.05


class Worker:
    """`handler` gets the body of a job, and returns ack, nack, release, reject or crash."""

    def __init__(self, client, handler):
        self.client, self.handler, self.seen, self.has_crashed = client, handler, [], False

    def work(self, most=10):
        """Does the jobs that have come."""
        for _ in range(most):
            if self.has_crashed or not (delivery := self.client.take()):
                return
            self.seen.append(delivery[0].decode())
            action = self.handler(self.seen[-1])
            if action == 'crash':
                self.crash()
            else:
                self.client.settle(action)

    def crash(self):
        self.client.channel.basic_qos()  # the node has read the earlier settlements
        self.client.connection._impl._transport._sock.shutdown(socket.SHUT_RDWR)
        self.has_crashed = True

    def close(self):
        with contextlib.suppress(*self.client.losses):
            self.client.connection.close()


def fails_bad_jobs(action, seconds=0):
    def handler(body):
        if body in GOOD:
            return 'ack'
        time.sleep(seconds)
        return action
    return handler


class Neighbours(harness.Case):
    shared = {}

    def state(self):
        return self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]

    def publish(self, *jobs):
        self.cluster.cli('publish', self.name, *jobs)

    def worker(self, handler, style=Pika, prefetch=1):
        worker, node = Worker(style(), handler), self.cluster['n1']
        worker.client.open(f'{node.address}:{node.amqp_port}', self.name, prefetch)
        self.addCleanup(worker.close)
        return worker

    def work_until(self, check, what, *workers):
        """Returns the state that has passed the check."""
        def after_a_round():
            for worker in workers:
                worker.work()
            return check(state := self.state()) and state
        return until(after_a_round, what)

    def publish_beside_a_healthy_worker(self, *broken):
        """Returns the healthy worker."""
        healthy = self.worker(lambda _: 'ack')
        self.work_until(lambda state: [one['credit'] > 0 for one in state['consumers']] == [True, True],
                        'the credit of both workers', *broken)
        self.publish(*GOOD)
        return healthy

    def expect_few_victims(self, *broken):
        healthy = self.publish_beside_a_healthy_worker(*broken)
        state = self.work_until(lambda state: state['acked'] + state['delayed'] + state['dead'] == len(GOOD),
                                'the last job', *broken, healthy)
        self.assertLessEqual(state['delayed'] + state['dead'], FAILING_FROM)

    def test_a_command_that_always_fails(self):
        self.do('mailbox create @ --retry-backoff 1h..1h')
        self.cluster.background('consume --jobs 8 --exec false', self.name, stderr=subprocess.DEVNULL)
        self.expect_few_victims()

    def test_a_worker_that_always_nacks(self):
        self.do('mailbox create @ --retry-backoff 1h..1h')
        self.expect_few_victims(self.worker(lambda _: 'nack', prefetch=10))

    def test_a_worker_that_always_rejects(self):
        self.do('mailbox create @')
        self.expect_few_victims(self.worker(lambda _: 'reject', prefetch=10))

    def test_a_worker_that_always_releases(self):
        self.do('mailbox create @ --max-deliveries 2')
        broken = self.worker(lambda _: 'release', Proton, prefetch=10)
        healthy = self.publish_beside_a_healthy_worker(broken)
        self.work_until(lambda state: state['failing_consumers'] == 1, 'the verdict on the worker', broken)
        self.work_until(lambda state: state['acked'] == len(GOOD), 'all jobs', broken, healthy)

    def test_jobs_that_fail_everywhere_are_given_up(self):
        self.do('mailbox create @ --max-deliveries 3')
        bad = [f'bad{number}' for number in range(3 * FAILING_FROM)]
        workers = [self.worker(fails_bad_jobs('nack'), style) for style in (Pika, Proton)]
        self.publish(*GOOD[:10], *bad, *GOOD[10:])
        self.work_until(lambda state: (state['acked'], state['dead']) == (len(GOOD), len(bad)), 'all jobs', *workers)
        self.assertCountEqual(bodies(self.cluster.consume(f'{self.name}.aside', len(bad))), bad)

    def test_new_jobs_pass_slow_retries(self):
        self.do('mailbox create @ --retry-backoff 1ms..1ms', 'publish @ bad --count 5')
        worker = self.worker(fails_bad_jobs('nack', SLOW_FAILURE_S))
        self.work_until(lambda _: len(worker.seen) > 5, 'a retry', worker)
        self.publish(*GOOD)
        self.work_until(lambda state: state['acked'] == len(GOOD), 'the good jobs', worker)

    def test_a_released_job_lets_others_run_and_backs_off(self):
        self.do('mailbox create @ --max-deliveries 2')
        self.publish('bad', *GOOD)
        worker = self.worker(fails_bad_jobs('release'), Proton)
        self.work_until(lambda state: (state['acked'], state['delayed']) == (len(GOOD), 1), 'the back-off', worker)
        self.assertGreaterEqual(worker.seen.count('bad'), PROMPT_RETURNS)

    def test_a_quorum_queue_with_a_limit_keeps_the_place_of_a_requeued_job(self):
        with self.cluster['n1'].pika() as connection:
            connection.channel().queue_declare(self.name, durable=True,
                                               arguments={'x-queue-type': 'quorum', 'x-delivery-limit': 100})
        self.publish(*GOOD)
        failures = PROMPT_RETURNS + 5
        worker = self.worker(lambda _: 'nack' if len(worker.seen) <= failures else 'ack')
        self.work_until(lambda state: state['acked'] == len(GOOD), 'all jobs', worker)
        self.assertEqual(worker.seen, GOOD[:1] * failures + GOOD)

    def test_a_crash_spares_the_last_attempts_of_its_neighbours(self):
        self.do('mailbox create @ --max-deliveries 2')
        jobs = [*GOOD[:5], 'bad', *GOOD[5:]]
        self.publish(*jobs)
        worker = self.worker(fails_bad_jobs('crash'), prefetch=len(jobs))
        for _ in jobs:
            until(worker.client.take, 'a first attempt')
        worker.client.channel.basic_nack(0, multiple=True)
        until(lambda: worker.client.connection.sleep(0.01) or len(worker.client.arrived) == len(jobs), 'the retries')

        def is_over():
            nonlocal worker
            if worker.has_crashed and not self.state()['consumers']:
                worker = self.worker(fails_bad_jobs('crash'), prefetch=len(jobs))
            worker.work(len(jobs))
            state = self.state()
            return state['acked'] + state['dead'] == len(jobs) and state
        dead = until(is_over, 'all jobs')['dead']
        self.assertEqual(bodies(self.cluster.consume(f'{self.name}.aside', dead)), ['bad'])


if __name__ == '__main__':
    harness.main()
