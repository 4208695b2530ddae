# SPDX-License-Identifier: Apache-2.0
"""Requests that count a queue's messages while its leader is slow or missing."""

import concurrent.futures
import json
import signal
import time

import harness

DEADLINE = 2  # seconds; no request may give up earlier


class SlowCounts(harness.Case):
    def test_a_leader_that_is_silent_for_a_second(self):
        cluster = self.start(1, {'failure': {'timeout': '30s'}})
        node = cluster['n1']
        channel = self.enterContext(node.pika()).channel()
        channel.queue_declare('jobs', durable=True)
        cluster.cli('publish jobs x')

        def get(path, pick):
            status, text = node.http(path)
            return pick(json.loads(text))['messages'] if status == 200 else text

        def timed(count):
            began = time.monotonic()
            return count(), time.monotonic() - began

        counts = dict(declare=lambda: channel.queue_declare('jobs', passive=True).method.message_count,
                      queue=lambda: get('/api/queues/%2F/jobs', lambda queue: queue),
                      queues=lambda: get('/api/queues', lambda queues: queues[0]))
        for name, count in counts.items():
            with self.subTest(name), concurrent.futures.ThreadPoolExecutor() as pool:
                harness.until(lambda: count() == 1, 'the message')
                node.signal(signal.SIGSTOP, 'shard')
                asked = pool.submit(timed, count)
                concurrent.futures.wait([asked], timeout=1.3)
                node.signal(signal.SIGCONT, 'shard')
                result, seconds = asked.result()
                self.assertTrue(result == 1 or seconds >= DEADLINE, f'{result} after {seconds:.1f} s')

    def test_a_silent_leader_of_another_virtual_host(self):
        cluster = self.start(3, {'failure': {'timeout': '30s', 'watchdog': '10m'}})
        hosts = {}
        for host in 'abcd':
            cluster.cli(f'vhost create {host}')
            cluster.cli(f'--vhost {host} mailbox create q --replicas 1')
            cluster.cli(f'--vhost {host} publish q x')
            hosts[cluster.leader(f'vh.{host}.q')] = host
        (silent, affected), (node, other), *_ = hosts.items()
        silent.signal(signal.SIGSTOP, 'shard')
        self.addCleanup(silent.signal, signal.SIGCONT, 'shard')
        harness.until(lambda: '"messages":1' in node.http(f'/api/queues/{other}')[1], 'the list', timeout=20)
        self.assertNotIn('"messages"', node.http(f'/api/queues/{affected}')[1])

    def test_a_deletion_says_that_it_could_not_count(self):
        cluster = self.start(3)
        cluster.cli('mailbox create jobs --replicas 1')
        cluster.cli('publish jobs x')
        cluster.leader('jobs').kill()
        self.assertIn('could not count', cluster.cli('subscription delete jobs default').stderr)


if __name__ == '__main__':
    harness.main()
