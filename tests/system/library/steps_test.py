#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A C worker goes on, and keeps its order, when a job is released, collects others or hangs, or its mailbox is new."""

import subprocess

import harness
import earlier

STEPS = [str(step) for step in range(30)]


class Steps(harness.Case):
    shared = dict(count=1)

    def worker(self, threads=4, credit=0, renew_ms=0, subscription='default'):
        program, library = self.cluster.folder / 'steps', earlier.with_new_library()
        if not program.exists():
            harness.run(['cc', '-I', harness.ROOT / 'client/include', '-o', program, *library['LD_PRELOAD'].split(),
                         harness.ROOT / 'tests/system/library/abi/steps.c', '-L', earlier.NEW_LIBRARY, '-lmailroom'])
        with self.log().open('w') as log:
            worker = self.cluster.spawn([program, self.name, subscription, threads, credit, renew_ms], env=library,
                                        stdin=subprocess.PIPE, stdout=log)
        self.addCleanup(harness.end, worker)
        harness.until(lambda: self.log().read_text().startswith('ready'), 'the worker')
        return worker

    def log(self):
        return self.cluster.folder / f'{self.name}.log'

    def publish(self, jobs):
        self.cluster.cli('publish --key ada', self.name, *jobs)

    def expect(self, jobs):
        harness.until(lambda: self.log().read_text().count('\n') > len(jobs), f'{len(jobs)} jobs')
        self.assertEqual(self.log().read_text().splitlines(), ['ready', *jobs])

    def check_order(self, settings, jobs, **options):
        self.do(f'mailbox create @ {settings}')
        self.publish(jobs)
        self.worker(**options)
        self.expect(jobs)

    def test_a_released_job_stays_first_of_its_key(self):
        self.check_order('--dispatch key', ['release', *STEPS], credit=50)

    def test_a_released_job_stays_first_of_an_exclusive_consumer(self):
        self.check_order('--dispatch exclusive', ['release', *STEPS], threads=1, credit=50)

    def test_a_callback_collects_batches(self):
        self.check_order('--dispatch key', 3 * ['collect', *STEPS[:9]])

    def test_a_callback_collects_all_its_credit(self):
        self.check_order('--dispatch key', 3 * ['collect', *STEPS[:9]], credit=10)

    def check_hung_job(self, **options):
        """With such a short lease, a slow machine may run a step twice."""
        self.do('mailbox create @ --dispatch key --ack-timeout 2s')
        self.publish(['hang', *STEPS])
        self.worker(renew_ms=500, **options)
        harness.until(lambda: STEPS[-1] in self.log().read_text().splitlines(), 'the last step')
        self.assertEqual(list(dict.fromkeys(self.log().read_text().splitlines())), ['ready', 'hang', *STEPS])

    def test_a_hung_job_is_retried_before_its_successors(self):
        self.check_hung_job()

    def test_a_hung_job_is_retried_before_prefetched_successors(self):
        self.check_hung_job(credit=50)

    def test_a_hung_job_that_is_given_up_frees_its_key(self):
        self.do('mailbox create @ --dispatch key --ack-timeout 2s --max-deliveries 1')
        self.publish(['hang'])
        self.worker(renew_ms=500)
        harness.until(lambda: self.cluster.cli('mailbox peek', f'{self.name}.aside').stdout.count('hang'), 'the aside')

        def runs_another_job():
            self.publish(['next'])
            return 'next' in self.log().read_text()
        harness.until(runs_another_job, 'a later job of the key')

    def test_a_worker_joins_a_mailbox_that_is_created_again(self):
        self.check_order('', ['old'])
        self.do('mailbox delete @', 'mailbox create @ --dispatch key --partitions 3')
        self.publish(STEPS)
        self.expect(['old', *STEPS])

    def test_a_worker_joins_a_subscription_that_is_created_again(self):
        self.do('mailbox create @', 'subscription create @ audit')
        self.worker(subscription='audit')
        self.do('subscription delete @ audit', 'subscription create @ audit')
        self.publish(['new'])
        self.expect(['new'])

    def test_a_worker_without_its_mailbox_closes_cleanly(self):
        self.do('mailbox create @')
        worker = self.worker()
        self.do('mailbox delete @')
        worker.stdin.close()
        self.assertEqual(worker.wait(harness.PATIENCE), 0)


if __name__ == '__main__':
    harness.main()
