#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Which of a worker's prefetched jobs begin after it has lost its connection, or was frozen."""

import signal

import harness
from handlers import playing, programs

JOBS = 8
FIRST_MS, OTHERS_MS = 1500, 200


class LostConnection(harness.Case):
    shared = dict(count=1, config=playing.without_detours)

    def start_worker(self, style='callback'):
        self.relay = programs.Relay([self.cluster.nodes[0].client_port])
        self.addCleanup(self.relay.close)
        command = [*programs.build(self.cluster.folder), style, self.name, int(style == 'callback'), JOBS]
        self.worker = programs.Program(self.cluster, self.name, command,
                                       env={'MAILROOM_SERVER': f'127.0.0.1:{self.relay.ports[0]}'})
        self.addCleanup(self.worker.close)
        self.worker.await_open()

    def publish(self, *numbers):
        self.cluster.cli('publish', self.name, *(f'{n} {OTHERS_MS if n else FIRST_MS} ack 9' for n in numbers))

    def lines(self, word):
        return [words for words in map(str.split, self.worker.log().splitlines()) if words[1:2] == [word]]

    def begun(self):
        return [int(words[3]) for words in self.lines('begin')]

    def subscription(self):
        return self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]

    def cut_in_first_job(self, options='', style='callback'):
        self.do(f'mailbox create @ --ack-timeout 1h {options}')
        self.start_worker(style)
        self.publish(*range(JOBS))
        harness.until(self.begun, 'the first job')
        self.relay.begin_cut()
        harness.until(lambda: self.lines('disconnected'), 'the loss')
        self.before_the_loss = self.begun()

    def begun_since(self):
        """Lets the worker come back. A new job marks the end of those that it has kept."""
        self.relay.is_cut = False
        self.publish(JOBS)
        harness.until(lambda: JOBS in self.begun(), 'the new job')
        return self.begun()[len(self.before_the_loss):-1]

    def the_rest(self):
        return list(range(len(self.before_the_loss), JOBS))

    def test_none_that_another_worker_has_finished(self):
        self.cut_in_first_job()
        self.cluster.consume(self.name, JOBS)
        self.assertEqual(self.begun_since(), [])

    def test_none_in_an_event_loop(self):
        self.cut_in_first_job(style='loop')
        self.cluster.consume(self.name, JOBS)
        self.assertEqual(self.begun_since(), [])

    def test_all_last_attempts(self):
        self.cut_in_first_job('--max-deliveries 1')
        harness.until(lambda: not self.subscription()['leased'], 'the end of the leases')
        self.assertEqual(self.begun_since(), self.the_rest())

    def test_all_last_attempts_after_a_freeze(self):
        self.do('mailbox create @ --ack-timeout 4s --max-deliveries 1')
        self.start_worker()
        self.publish(*range(3))
        harness.until(self.begun, 'the first job')
        harness.freeze(self.worker.process)
        harness.until(lambda: not self.subscription()['leased'], 'the end of the leases')
        self.worker.process.send_signal(signal.SIGCONT)
        harness.until(lambda: self.begun() == [0, 1, 2], 'the other jobs')

    def test_all_that_a_restart_has_lost(self):
        self.cut_in_first_job('--durability none')
        self.cluster.nodes[0].kill()
        self.cluster.nodes[0].start()
        self.cluster.wait()
        self.assertEqual(self.begun_since(), self.the_rest())

    def test_none_whose_lease_has_ended_in_the_socket(self):
        self.do('mailbox create @ --ack-timeout 2s')
        self.start_worker()
        harness.freeze(self.worker.process)
        self.publish(1)
        harness.until(lambda: self.subscription()['timed_out'], 'the end of the lease')
        self.do('subscription pause @ default')
        harness.until(lambda: not self.subscription()['leased'], 'the end of all leases')
        self.worker.process.send_signal(signal.SIGCONT)
        self.do('subscription resume @ default')
        harness.until(self.begun, 'the job')
        self.assertEqual(self.lines('begin')[0][5], '1', 'the flag redelivered')


if __name__ == '__main__':
    harness.main()
