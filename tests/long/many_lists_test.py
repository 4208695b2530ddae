#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""200 lists of many queues at once are all answered within limits.memory, and so is another user meanwhile.

QUEUES in the environment sets their number.
"""

import concurrent.futures
import json
import os
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
import harness  # noqa: E402
from raw_http import CROWD, at_once, send, status_of  # noqa: E402

QUEUES = int(os.environ.get('QUEUES', 10000))
MEMORY = max(256 << 20, QUEUES * (33 << 10))  # the queues are 80 % of those that the node admits
DECLARERS = 20
ROLES = 'admin', 'gateway', 'shard', 'controller'
LISTS = ('/api/queues', '/api/queues?page=1', '/api/bindings', '/api/exchanges', '/api/overview', '/api/vhosts',
         '/api/v1/mailboxes?limit=10000', '/api/v1/exchanges', '/metrics')


def declare(node, first):
    with node.pika(heartbeat=0) as connection:
        channel = connection.channel()
        for n in range(first, QUEUES, DECLARERS):
            channel.queue_declare(f'q{n}', durable=True, arguments={'x-dead-letter-exchange': 'amq.fanout'})
            channel.queue_bind(f'q{n}', 'amq.direct', f'key{n}')


class ManyLists(harness.Case):
    def test_all_are_answered(self):
        cluster = self.start(tls=True, config={'limits': {'memory': f'{MEMORY >> 20}MiB'}})
        node, quiet = cluster['n1'], cluster.user('quiet', '--consume q0')
        tenants = [cluster.user(f'tenant{n}', '--observe') for n in range(2)]
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(DECLARERS))
        list(pool.map(lambda first: declare(node, first), range(DECLARERS)))

        crowd = pool.submit(at_once, lambda n: status_of(send(node, LISTS[n % len(LISTS)], tenants[n % 2])))
        while not crowd.done():
            for path in '/api/queues/%2F/q0', '/api/queues', '/api/v1/mailboxes/q0':
                status, text = node.http(path, quiet)
                self.assertEqual(status, 200, text)
                self.assertLess(node.memory(), MEMORY, {role: node.memory(role) >> 20 for role in ROLES})
        self.assertEqual(crowd.result(), {200: CROWD})
        for path, count in ('/api/queues', QUEUES), ('/api/bindings', 2 * QUEUES):
            self.assertEqual(len(json.loads(node.http(path, tenants[0])[1])), count)


if __name__ == '__main__':
    harness.main()
