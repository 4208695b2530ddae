#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The library's worker, as client/examples/pool.c uses it, with real nodes."""

import os
import signal
import subprocess

import harness

POOL = os.environ.get('POOL', harness.BUILD / 'client/examples/example-pool')  # another build has sanitizers
LEASE_MS = 4000


class Worker(harness.Case):
    shared = dict(count=3)

    def subscription(self):
        return self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]

    def pool(self, client=None):
        return (client or self.cluster).spawn([POOL, self.name], stderr=subprocess.PIPE)

    def ended(self, pool, code):
        lines, errors = pool.stdout.read().splitlines(), pool.stderr.read()
        self.assertEqual(pool.wait(), code, errors)
        self.assertNotIn('Sanitizer', errors)
        return lines, errors

    def node_of(self, pool):
        def find():
            connections = self.cluster.json('connection list')['connections']
            return next((self.cluster[c['node']] for c in connections if c['name'].endswith(f'-{pool.pid}')), None)
        return harness.until(find, "the pool's node")

    def test_long_jobs_run_once_through_failovers_and_sigterm(self):
        self.cluster.cli(f'mailbox create --ack-timeout {LEASE_MS}ms --max-deliveries 1', self.name)
        jobs = [f'{3 * LEASE_MS} job {i}' for i in range(20)]
        self.cluster.cli('publish', self.name, *jobs)
        pool = self.pool()

        def lines_until_began(count):
            while sum(line.startswith('began') for line in lines) < count:
                lines.append(pool.stdout.readline().strip())
                self.assertTrue(lines[-1], lines)

        lines = []
        lines_until_began(8)
        for victim in (lambda: self.cluster.leader(self.name), lambda: self.node_of(pool)):
            node = victim()
            node.kill()
            self.cluster.leader(self.name)
            node.start()
            self.cluster.wait()
        lines_until_began(16)
        pool.send_signal(signal.SIGTERM)
        lines += self.ended(pool, 0)[0]
        began = sorted(line.removeprefix('began ') for line in lines if line.startswith('began'))
        self.assertEqual(sorted(lines), [f'{word} {job}' for word in ('began', 'finished') for job in began])
        state = self.subscription()
        self.assertEqual((state['acked'], state['dropped']), (len(began), 0))
        rest = self.cluster.consume(self.name, len(jobs) - len(began)) if len(began) < len(jobs) else []
        self.assertEqual(sorted(began + [m['body'] for m in rest]), sorted(jobs))

    def test_a_job_is_told_that_it_has_lost_its_lease(self):
        self.cluster.cli('mailbox create --ack-timeout 3s', self.name)
        self.cluster.cli('publish', self.name, '600000')
        pool = self.pool()
        self.assertEqual(pool.stdout.readline(), 'began 600000\n')
        harness.freeze(pool)
        self.assertEqual(self.cluster.consume(self.name, 1)[0]['attempt'], 2)
        pool.send_signal(signal.SIGCONT)
        self.assertEqual(pool.stdout.readline(), 'lost the lease of 600000\n')
        self.cluster.cli('mailbox delete', self.name)
        self.assertIn('deleted', self.ended(pool, 1)[1])

    def test_renewals_follow_a_changed_ack_timeout(self):
        self.cluster.cli('mailbox create --ack-timeout 1h --max-deliveries 1', self.name)
        pool = self.pool()
        harness.until(lambda: self.subscription()['consumers'], 'the consumer')
        self.cluster.cli('mailbox update --ack-timeout 3s', self.name)
        self.cluster.cli('publish', self.name, '4000')
        self.assertEqual(pool.stdout.readline(), 'began 4000\n')
        pool.terminate()
        self.assertEqual(self.ended(pool, 0)[0], ['finished 4000'])
        self.assertEqual(self.subscription()['acked'], 1)


if __name__ == '__main__':
    harness.main()
