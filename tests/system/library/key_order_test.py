#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""With dispatch by key or exclusive, `consume --exec` does each key's jobs in order, also when some fail."""

import subprocess

import harness
import earlier

STEPS = 20
# Each fifth step fails once. A folder exists while a job of its key runs.
JOB = '''step=$(cat); mkdir "$PLACE.$MAILROOM_KEY" || echo overlap >> "$PLACE.log"
echo $MAILROOM_KEY $step $MAILROOM_ATTEMPT >> "$PLACE.log"; rmdir "$PLACE.$MAILROOM_KEY"
test $((step % 5)) != 2 -o $MAILROOM_ATTEMPT = 2'''


class KeyOrder(harness.Case):
    shared = dict(count=1)

    def work(self, cluster, job, jobs, options=''):
        return cluster.background(f'consume {options} --jobs {jobs} --exec', job, self.name, program=harness.MAILROOM,
                                  env={'PLACE': self.name}, stderr=subprocess.DEVNULL)

    def lines(self, cluster, count):
        log = cluster.folder / f'{self.name}.log'
        harness.until(lambda: log.read_text().count('\n') >= count, f'{count} runs')
        return log.read_text().splitlines()

    def check_order(self, cluster):
        cluster.cli('mailbox create --dispatch key', self.name)
        for key in 'abc':
            cluster.cli(f'publish --key {key}', self.name, *map(str, range(STEPS)))
        self.work(cluster, JOB, 6)
        runs = [f'{step} {attempt}' for step in range(STEPS) for attempt in ((1, 2) if step % 5 == 2 else (1,))]
        lines = self.lines(cluster, 3 * len(runs))
        self.assertNotIn('overlap', lines)
        for key in 'abc':
            self.assertEqual([line[2:] for line in lines if line[0] == key], runs)

    def test_retries_come_first_and_cost_no_other_attempt(self):
        self.check_order(self.cluster)

    def test_the_same_with_a_node_of_the_last_release(self):
        earlier.LAST.build()
        self.check_order(self.start(count=1, program=earlier.LAST.mailroomd))

    def check_flood(self, mailbox='', consume=''):
        """A crash would cost each leased job an attempt, so only the one that runs is leased."""
        self.cluster.cli(f'mailbox create --dispatch key {mailbox}', self.name)
        self.cluster.cli('publish --key slow --count 3000', self.name, 'x')
        self.work(self.cluster, 'echo $MAILROOM_KEY >> "$PLACE.log"; test $MAILROOM_KEY != slow || sleep 600', 4,
                  consume)
        self.lines(self.cluster, 1)
        for key in 'abcdef':
            self.cluster.cli('publish --key', key, self.name, 'x')
        self.assertCountEqual(self.lines(self.cluster, 7), ['slow', *'abcdef'])

        def leased():
            partitions = self.cluster.json('mailbox show', self.name)['partitions']
            return sum(partition['subscriptions'][0]['leased'] for partition in partitions)
        harness.until(lambda: leased() == 1, 'a single leased job')
        self.assertRegex(self.cluster.cli('mailbox show', self.name).stdout,
                         "key 'slow' in 'default': 2999 waiting")

    def test_a_slow_key_leaves_the_other_commands_free(self):
        self.check_flood()

    def test_the_same_with_a_count(self):
        self.check_flood(consume='--count 100000')

    def test_the_same_with_partitions(self):
        self.check_flood(mailbox='--partitions 4')


if __name__ == '__main__':
    harness.main()
