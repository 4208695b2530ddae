# SPDX-License-Identifier: Apache-2.0
"""`consume` into a pipe or a socket acks only the messages that its reader has taken."""

import fcntl
import json
import os
import select
import shlex
import signal
import socket
import subprocess
import time

import harness

JOBS = [str(number) for number in range(300)]


class Pipes(harness.Case):
    shared = {}

    def fill(self, bodies=JOBS, options=''):
        self.cluster.cli(f'mailbox create {options}', self.name)
        self.cluster.cli('publish --lines', self.name, input='\n'.join(bodies))

    def left(self):
        """The bodies in the mailbox. None of these messages may have lost an attempt."""
        count = self.counters()['published'] - self.counters()['acked']
        messages = self.cluster.consume(self.name, count, '--no-ack')
        self.assertEqual({message['attempt'] for message in messages}, {1})
        return sorted((message['body'] for message in messages), key=JOBS.index)

    def counters(self):
        return self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]

    def shell(self, line):
        consume = shlex.join([harness.MAILROOM, 'consume', self.name])
        return harness.run(['bash', '-c', line.replace('CONSUME', consume)], env=self.cluster.environment(),
                           cwd=self.cluster.folder)

    def start_into(self, ends, options=''):
        """Returns the command, and the reader's end once a message waits in it."""
        ours, theirs = ends
        consumer = self.cluster.background(f'consume {self.name} {options}', stdout=theirs, stderr=subprocess.PIPE)
        os.close(theirs)
        reader = self.enterContext(open(ours, 'rb', 0))
        self.await_message(reader)
        return consumer, reader

    def await_message(self, reader):
        self.assertTrue(select.select([reader], [], [], harness.PATIENCE)[0])

    def test_head_takes_only_its_lines(self):
        self.fill()
        self.assertEqual(self.shell('CONSUME | head -3').stdout.split(), JOBS[:3])
        self.assertEqual(json.loads(self.shell('CONSUME --format json | head -1').stdout)['body'], JOBS[3])
        self.assertEqual(self.left(), JOBS[4:])

    def test_a_loop_that_ends_leaves_the_rest_and_the_count_is_missed(self):
        self.fill()
        result = self.shell('mkfifo fifo; CONSUME --count 50 > fifo & '
                            'while read job; do [ $job = 4 ] && break; done < fifo; wait $!; echo $?')
        self.assertEqual(result.stdout, '1\n')
        self.assertIn('5 of 50 messages: the output was closed', result.stderr)
        self.assertEqual(self.left(), JOBS[5:])

    def test_a_socket_whose_reader_leaves_with_an_unread_message(self):
        self.fill()
        consumer, reader = self.start_into([end.detach() for end in socket.socketpair()])
        self.assertEqual([reader.read(4096) for _ in range(2)], [b'0\n', b'1\n'])
        self.await_message(reader)
        reader.close()
        self.assertEqual(consumer.wait(harness.PATIENCE), 0)
        self.assertEqual(self.left(), JOBS[2:])

    def test_an_interrupt_returns_the_unread_message(self):
        self.fill()
        consumer, reader = self.start_into(os.pipe())
        self.assertEqual(reader.read(4096), b'0\n')
        self.await_message(reader)
        consumer.send_signal(signal.SIGINT)
        self.assertEqual(consumer.wait(harness.PATIENCE), 0)
        self.assertEqual(self.left(), JOBS[1:])

    def test_a_large_message_counts_only_when_all_of_it_is_read(self):
        self.fill(['x' * 300000])
        for size in 10, 299990:
            self.shell(f'CONSUME | head -c {size}')
            self.assertEqual(self.counters()['acked'], 0)
        self.assertEqual(self.shell('CONSUME --count 1 | wc -c').stdout, '300001\n')
        self.assertEqual(self.counters()['acked'], 1)

    def test_a_slow_reader_costs_no_lease_and_is_no_silence(self):
        self.fill(JOBS[:5], '--ack-timeout 1s')
        consumer, reader = self.start_into(os.pipe(), '--count 5 --wait 2s --format json')
        time.sleep(2.5)  # the reader's job
        messages = [json.loads(line) for line in reader.readall().splitlines()]
        self.assertEqual([(m['body'], m['attempt'], m['redelivered']) for m in messages],
                         [(job, 1, False) for job in JOBS[:5]])
        self.assertEqual((consumer.wait(harness.PATIENCE), self.counters()['acked']), (0, 5))

    def test_jobs_behind_a_long_one_go_to_others_long_before_the_ack_timeout(self):
        self.fill(JOBS[:4])
        self.start_into(os.pipe(), '--credit 4')
        others = self.cluster.consume(self.name, 1)
        self.assertEqual([(m['attempt'], m['redelivered']) for m in others], [(1, False)])

    def test_the_pipe_gets_its_size_back(self):
        self.fill()
        ends = os.pipe()
        size = fcntl.fcntl(ends[0], fcntl.F_GETPIPE_SZ)
        _, reader = self.start_into(ends, f'--count {len(JOBS)}')
        fcntl.fcntl(reader, fcntl.F_SETPIPE_SZ, 4 * size)  # as some readers do
        self.assertEqual(reader.readall().decode().split(), JOBS)
        self.assertEqual(fcntl.fcntl(reader, fcntl.F_GETPIPE_SZ), size)

    def test_a_command_that_removes_nothing_does_not_wait_for_its_reader(self):
        self.fill(JOBS[:3], '--retain 1h')
        for options in '--no-ack', '--from first':
            consumer = self.cluster.background(f'consume --count 3 {options}', self.name)
            self.assertEqual(consumer.wait(harness.PATIENCE), 0)
            self.assertEqual(consumer.stdout.read().split(), JOBS[:3])


if __name__ == '__main__':
    harness.main()
