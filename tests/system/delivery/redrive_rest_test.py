#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A redrive moves or reports every letter that was there at its start."""

import json
import signal

import harness


class Rest(harness.Case):
    shared = dict(count=1)

    def setUp(self):
        super().setUp()
        self.dead, self.work = f'{self.name}.dead', f'vh.{self.name}.work'
        self.do('mailbox create @.dead', 'vhost create @', f'mailbox create {self.work}')
        self.command = f'mailbox redrive {self.dead} --to {self.work}'

    def counts(self):
        return self.cluster.json('mailbox show', self.dead)['partitions'][0]['subscriptions'][0]

    def fill(self, count):
        letters = [str(i) for i in range(count)]
        self.cluster.cli(f'publish {self.dead} --lines', input='\n'.join(letters) + '\n')
        return letters

    def moved(self):
        return self.cluster.cli('mailbox peek --count 10000', self.work).stdout.split()

    def blocked_redrive(self):
        """Starts a redrive that waits in the middle of a step, until unblock()."""
        self.do('vhost update @ --max-messages 1', f'mailbox update {self.work} --max-messages 9999')
        process = self.cluster.background('--json ' + self.command)
        harness.until(lambda: self.counts()['leased'] > 5, 'letters in the hands of the redrive')
        return process

    def unblock(self):
        self.do('vhost update @ --max-messages none')

    def holder(self, count):
        connection = self.cluster['n1'].pika()
        channel = connection.channel()
        for _ in range(count):
            self.assertTrue(channel.basic_get(self.dead)[0])
        return connection

    def test_the_letters_of_a_killed_redrive_come_first(self):
        letters = self.fill(5000)
        process = self.blocked_redrive()
        harness.freeze(process)
        self.unblock()
        harness.end(process)
        self.assertEqual(list(self.cluster.json(self.command)), ['moved'])
        self.assertEqual(list(dict.fromkeys(self.moved())), letters)

    def test_an_interrupt_leaves_no_duplicates(self):
        letters = self.fill(9000)
        process = self.blocked_redrive()
        process.send_signal(signal.SIGINT)
        self.unblock()
        result = json.loads(process.communicate(timeout=harness.PATIENCE)[0])
        self.assertEqual(process.returncode, -signal.SIGINT)
        self.assertEqual(result['moved'] + result['stayed'][0]['messages'], 9000)
        self.cluster.cli(self.command)
        self.assertEqual(self.moved(), letters)

    def test_a_restart_of_the_node_leaves_no_letter(self):
        letters = self.fill(5000)
        with self.holder(10):
            process = self.blocked_redrive()
            harness.freeze(process)
        self.unblock()
        self.cluster.restart()
        process.send_signal(signal.SIGCONT)
        self.assertEqual(list(json.loads(process.communicate(timeout=harness.PATIENCE)[0])), ['moved'])
        self.assertEqual(set(self.moved()), set(letters))

    def test_letters_that_are_not_ready_are_reported_and_no_failure(self):
        self.assertEqual(self.cluster.json(self.command), {'moved': 0})
        self.do('publish @.dead later --count 2 --delay 1h')
        self.fill(10)
        with self.holder(3):
            self.assertEqual(self.cluster.json(self.command, '--count', '2'), {'moved': 2})
            result = self.cluster.json(self.command)
        self.assertEqual((result['moved'], [(s['messages'], s['error']['text']) for s in result['stayed']]),
                         (5, [(3, 'another consumer holds them'), (2, 'they are delayed')]))

    def test_later_letters_stay(self):
        self.fill(20)
        process = self.blocked_redrive()
        self.fill(7)
        self.unblock()
        self.assertEqual(json.loads(process.communicate(timeout=harness.PATIENCE)[0]), {'moved': 20})


if __name__ == '__main__':
    harness.main()
