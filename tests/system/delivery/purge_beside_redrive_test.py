# SPDX-License-Identifier: Apache-2.0
"""A purge or a search by id or key misses no job that a redrive is moving."""

import json
import subprocess

import harness
from asides import Steps
from harness import until


class HeldLetters(Steps):
    """The target's virtual host is full, so a redrive holds its letter until the test lifts the limit."""
    shared = dict(count=1)

    def begin_redrive(self):
        self.jobs = f'vh.{self.host}.jobs'
        self.do(f'vhost create {self.host}', f'mailbox create {self.jobs}', f'publish {self.jobs} job --key k --id 7')
        self.reject(self.jobs)
        until(lambda: self.bodies(f'{self.jobs}.aside') == ['job'], 'the letter')
        self.do(f'vhost update {self.host} --max-messages 1', f'mailbox create vh.{self.host}.filler')
        until(lambda: self.do(f'--timeout 1s publish vh.{self.host}.filler x', check=False).returncode, 'the limit')
        redrive = self.cluster.background(f'--timeout 60s mailbox redrive {self.jobs}.aside')
        until(lambda: self.count(f'{self.jobs}.aside', 'leased'), 'the redrive')
        return redrive

    @property
    def host(self):
        return self.name.replace('_', '')[:20]

    def test_a_purge_waits_for_the_copy(self):
        redrive = self.begin_redrive()
        purge = self.cluster.background(f'--json --timeout 60s mailbox purge {self.jobs} --key k')
        until(lambda: not self.do(f'mailbox peek {self.jobs} --key k').stdout, 'the removal of the letter')
        self.do(f'vhost update {self.host} --max-messages 100')
        self.assertEqual(redrive.wait(harness.PATIENCE), 0)
        self.assertEqual(json.loads(purge.communicate(timeout=harness.PATIENCE)[0])['stored'], 1)
        self.do(f'publish {self.jobs} later --key k')
        self.assertEqual(self.bodies(self.jobs), ['later'])

    def test_a_purge_of_the_redriven_mailbox_fails_if_a_copy_has_left(self):
        self.begin_redrive()
        purge = self.cluster.background(f'--timeout 60s mailbox purge {self.jobs}.aside --key k',
                                        stderr=subprocess.PIPE)
        until(lambda: not self.do(f'mailbox peek {self.jobs} --key k').stdout, 'the removal of the letter')
        self.do(f'vhost update {self.host} --max-messages 100')
        self.assertIn('purge their new mailbox too', purge.communicate(timeout=harness.PATIENCE)[1])
        self.assertNotEqual(purge.returncode, 0)

    def test_each_purge_fails_while_the_copy_may_arrive(self):
        redrive = self.begin_redrive()
        for mailbox in self.jobs, self.jobs, f'{self.jobs}.aside':
            refused = self.do(f'--timeout 1s mailbox purge {mailbox} --id 7', check=False)
            self.assertNotEqual(refused.returncode, 0)
            self.assertIn('a redrive holds', refused.stderr)
        self.do(f'vhost update {self.host} --max-messages 100')
        self.assertEqual(redrive.wait(harness.PATIENCE), 0)
        self.do(f'mailbox purge {self.jobs} --id 7')
        self.assertEqual(self.bodies(self.jobs), [])

    def test_an_ordinary_consumer_of_the_aside_holds_up_no_purge(self):
        self.do('mailbox create @', 'publish @ job --key k')
        self.reject(self.name)
        self.expect(self.aside, ['job'])
        reader = self.cluster.background(f'consume {self.aside} --no-ack --count 2', stderr=subprocess.DEVNULL)
        self.assertEqual(reader.stdout.readline(), 'job\n')
        self.assertEqual(self.cluster.json('mailbox purge', self.name, '--key=k')['aside'], 1)


class Failover(Steps):
    def test_a_purge_that_waits_for_a_new_leader_blames_no_redrive(self):
        self.cluster = self.start(3)
        self.do('mailbox create jobs', 'publish jobs held --key k', 'publish jobs other')
        leader = self.cluster.leader('jobs')
        worker = leader.background('consume jobs --no-ack --count 3', stderr=subprocess.DEVNULL)
        self.assertEqual(worker.stdout.readline(), 'held\n')
        harness.freeze(worker)  # the new leader waits for this worker's claims
        self.assertEqual(self.cluster.json('mailbox purge jobs --key k')['running'], 1)
        leader.kill()
        self.assertEqual(self.cluster.json('mailbox purge jobs --key k')['stored'], 0)
        self.assertEqual(self.bodies('jobs'), ['other'])


class FastRedrive(Steps):
    LETTERS, KEYS = 20_000, 20

    def test_searches_find_every_job(self):
        self.cluster = self.start()
        self.do('mailbox create dead', 'mailbox create jobs --partitions 4 --dead-letter dead')
        lines = (json.dumps({'body': str(n), 'key': f'k{n % self.KEYS}', 'headers': {'mailroom-dead-mailbox': 'jobs'}})
                 for n in range(self.LETTERS))
        self.do('mailbox import dead', input='\n'.join(lines))
        redrive = self.cluster.background('mailbox redrive dead --to jobs')
        while redrive.poll() is None:
            found = self.do('mailbox peek jobs --key k1 --count 10000 --format json').stdout.splitlines()
            self.assertEqual(len({json.loads(line)['body'] for line in found}), self.LETTERS // self.KEYS)
        self.assertEqual(redrive.returncode, 0)


if __name__ == '__main__':
    harness.main()
