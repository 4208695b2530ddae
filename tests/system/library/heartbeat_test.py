#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A client with a heartbeat timeout: its silence and its node's are noticed soon, and nothing else counts as silence.

The bounds here lie below the default times. tests/unit/wire/silence_test.c checks the exact ones.
"""

import signal
import subprocess
import time

import harness
import earlier
import network

TIMEOUT_S = 3
WATCHED = f'--heartbeat-timeout {TIMEOUT_S}s'


class Heartbeats(harness.Case):
    def worker(self, loop='own', timeout_ms=TIMEOUT_S * 1000, client=None, prefix=()):
        program, library = self.cluster.folder / 'watched', earlier.with_new_library()
        if not program.exists():
            harness.run(['cc', '-I', harness.ROOT / 'client/include', '-o', program, *library['LD_PRELOAD'].split(),
                         harness.ROOT / 'tests/system/library/abi/watched.c', '-L', earlier.NEW_LIBRARY, '-lmailroom'])
        return (client or self.cluster).spawn([*prefix, program, self.name, timeout_ms, loop], env=library,
                                              stdin=subprocess.PIPE)

    def busy_worker(self, *arguments, **options):
        self.cluster.cli('publish', self.name, 'job')
        worker = self.worker(*arguments, **options)
        self.assertEqual(sorted(next(worker.stdout).split()[0] for _ in range(2)), ['busy', 'connected'])
        return worker

    def finish(self, worker):
        """Returns how often the worker has connected again."""
        worker.stdin.close()
        *connections, result = worker.stdout.read().splitlines()
        self.assertEqual((result, worker.wait()), ('settled OK', 0))
        return len(connections)

    def subscription(self, client=None):
        return (client or self.cluster).json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]


class OneNode(Heartbeats):
    shared = dict(config={'failure': {'timeout': '10s'}})

    def setUp(self):
        super().setUp()
        self.do('mailbox create @ --ack-timeout 30m --max-deliveries 1')

    def test_a_busy_handler_is_no_silence(self):
        workers = [self.busy_worker(loop) for loop in ('own', 'borrowed')]
        time.sleep(2.5 * TIMEOUT_S)
        self.assertEqual([self.finish(worker) for worker in workers], [0, 0])

    def test_a_long_command_is_no_silence(self):
        self.do('publish @ job', f'consume @ {WATCHED} --count 1 --exec "sleep {2 * TIMEOUT_S}"')
        self.assertEqual(self.subscription()['acked'], 1)

    def test_a_busy_handler_outlasts_the_end_of_its_gateway(self):
        worker = self.busy_worker('borrowed')
        harness.allow('n1 gateway.* SIGKILL')
        self.cluster['n1'].kill('gateway')
        harness.until(lambda: any(c['name'].endswith(f'-{worker.pid}')
                                  for c in self.cluster.json('connection list')['connections']), 'a new connection')
        worker.stdin.close()
        self.assertEqual((next(worker.stdout).split()[0], worker.wait()), ('connected', 0))

    def test_a_pause_of_the_whole_machine_ends_nothing(self):
        worker, node = self.busy_worker(), self.cluster['n1']
        harness.freeze(worker)
        node.signal(signal.SIGSTOP, 'gateway')
        time.sleep(2 * TIMEOUT_S)
        worker.send_signal(signal.SIGCONT)
        node.signal(signal.SIGCONT, 'gateway')
        self.assertEqual(self.finish(worker), 0)

    def test_a_paused_gateway_costs_no_job(self):
        worker, node = self.busy_worker(), self.cluster['n1']
        node.signal(signal.SIGSTOP, 'gateway')
        time.sleep(2 * TIMEOUT_S)
        node.signal(signal.SIGCONT, 'gateway')
        self.finish(worker)

    def test_a_starved_gateway_ends_no_session(self):
        worker, node = self.busy_worker(), self.cluster['n1']
        for _ in range(3 * TIMEOUT_S):
            node.signal(signal.SIGSTOP, 'gateway')
            time.sleep(0.8)
            node.signal(signal.SIGCONT, 'gateway')
            time.sleep(0.1)
        self.assertEqual(self.finish(worker), 0)

    def test_only_the_watched_worker_loses_its_job_in_a_pause(self):
        workers = [self.busy_worker(timeout_ms=ms) for ms in (0, TIMEOUT_S * 1000)]
        for worker in workers:
            harness.freeze(worker)
        harness.until(lambda: self.subscription()['leased'] == 1, 'the end of one lease', timeout=20)
        workers[0].send_signal(signal.SIGCONT)
        self.assertEqual(self.finish(workers[0]), 0)

    def test_a_wrong_timeout_is_refused(self):
        for ms in -1, 999, 3600001, 2 ** 63 - 1:
            self.assertEqual(next(self.worker(timeout_ms=ms).stdout),
                             f'INVALID heartbeat_timeout_ms is {ms}, expected 0, or 1000 to 3600000\n')
        for value in '0', '3', '999ms', '61m', '-3s', 'soon':
            result = self.cluster.cli('mailbox list --heartbeat-timeout', value, check=False)
            self.assertEqual(result.returncode, 2, value)
            self.assertIn(f"--heartbeat-timeout: '{value}' is not valid, expected a duration from 1s", result.stderr)
        self.assertEqual(self.do('--heartbeat-timeout 1h mailbox list').stderr, '')


class PowerCuts(Heartbeats):
    def setUp(self):
        super().setUp()
        self.net = self.enterContext(network.Network())

    def test_the_jobs_of_a_lost_host_return(self):
        self.cluster, host = self.start(network=self.net), self.net.host()
        self.do('mailbox create @ --ack-timeout 30m', 'publish @ first')
        self.cluster.background(f'{WATCHED} consume {self.name} --exec "sleep 600"', prefix=host.prefix)
        harness.until(lambda: self.subscription()['leased'] == 1)
        host.unplug()
        self.assertEqual(self.do('consume @ --count 1 --wait 15s').stdout, 'first\n')

    def test_an_idle_worker_leaves_a_lost_node(self):
        self.cluster = self.start(3, network=self.net)
        self.do('mailbox create @')
        worker = self.worker(timeout_ms=2000, client=self.cluster['n1'], prefix=self.net.host().prefix)
        self.assertIn(self.cluster['n1'].server, next(worker.stdout))
        harness.until(lambda: self.subscription(self.cluster['n2'])['consumers'])
        began = time.monotonic()
        self.net.power_off(self.cluster['n1'])
        self.assertNotIn(self.cluster['n1'].server, next(worker.stdout))
        self.assertLess(time.monotonic() - began, 5)


if __name__ == '__main__':
    network.main()
