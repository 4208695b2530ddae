#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A virtual host with many queues is deleted without a long turn. QUEUES sets their number."""

import concurrent.futures
import os
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
import harness  # noqa: E402

QUEUES = int(os.environ.get('QUEUES', 50000))
PER_CONNECTION = 1000
ROLES = 'controller', 'gateway', 'shard'


class LargeHost(harness.Case):
    def test_deletion(self):
        cluster = self.start(config={'limits': {'memory': '4GiB'}})
        node = cluster['n1']

        def declare(first):
            with node.pika(virtual_host='large', heartbeat=0) as connection:
                channel = connection.channel()
                for n in range(first, min(first + PER_CONNECTION, QUEUES)):
                    channel.queue_declare(f'q{n}', durable=True)

        def turns(name):
            return {role: node.metric(f'mailroom_{name}', role=role) for role in ROLES}
        with concurrent.futures.ThreadPoolExecutor(25) as pool:
            list(pool.map(declare, range(0, QUEUES, PER_CONNECTION)))
        print('longest turns before:', turns('longest_turn_seconds'), flush=True)
        before, start = turns('long_turns_total'), time.monotonic()
        cluster.cli('vhost delete large')
        print(f'deleted in {time.monotonic() - start:.1f} s; longest turns:', turns('longest_turn_seconds'), flush=True)
        self.assertEqual(cluster.json('mailbox list')['mailboxes'], [])
        for line in ('mailbox create vh.large.q0', 'publish vh.large.q0 again'):
            cluster.cli(line)
        self.assertEqual(turns('long_turns_total'), before, node.log()[-3000:])


if __name__ == '__main__':
    harness.main()
