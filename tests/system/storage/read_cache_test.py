# SPDX-License-Identifier: Apache-2.0
"""Keys and subscriptions that take turns do not make the shard read a batch for each job."""

from pathlib import Path

import harness
import merged
from harness import bodies

# Only root can read the counters of a sandboxed process. The cache for reads has 4 MiB.
CONFIG = {**merged.SCARCE, 'sandbox': False}
JOB_BYTES, JOBS = 1000, 200


def read_bytes(node):
    return int(Path(f'/proc/{node.pids("shard")[0]}/io').read_text().split()[1])


def jobs_of(key):
    return [f'{key} {number} '.ljust(JOB_BYTES, 'x') for number in range(JOBS)]


class Turns(harness.Case):
    def read_for_each_job(self, tenants):
        """Each tenant has published its jobs together."""
        self.cluster = self.start(1, CONFIG)
        node = self.cluster['n1']
        keys = [f'tenant{number}' for number in range(tenants)]
        node.cli('mailbox create q --ordered-keys --durability written')
        for key in keys:
            node.cli('publish q --lines --key', key, input='\n'.join(jobs_of(key)))
        node.restart()
        self.cluster.leader('q')
        before = read_bytes(node)
        messages = node.consume('q', tenants * JOBS, '--credit', '1000')
        read = read_bytes(node) - before
        for key in keys:
            self.assertEqual(bodies(m for m in messages if m['key'] == key), jobs_of(key))
        self.assertGreater(len({m['key'] for m in messages[:2 * tenants]}), tenants / 2, 'the keys took turns')
        return read / len(messages)

    def test_batches_that_fit_into_the_cache_are_read_once(self):
        self.assertLess(self.read_for_each_job(tenants=12), 2.5 * JOB_BYTES)

    def test_batches_that_do_not_fit_are_read_a_few_times(self):
        self.assertLess(self.read_for_each_job(tenants=60), 16 * JOB_BYTES)

    def test_subscriptions_at_different_places_of_a_merged_backlog(self):
        places = {f's{number}': number * merged.BATCH + 100 for number in range(6)}
        count = 7 * merged.BATCH
        self.cluster = self.start(1, CONFIG)
        node = self.cluster['n1']
        node.cli('mailbox create q --durability written')
        for name in places:
            node.cli('subscription create q', name)
        merged.publish(self.cluster, 'q', end=count)
        merged.merge(self.cluster, 'q', count)
        node.restart()
        for name, place in places.items():
            node.consume('q', place, '--subscription', name)
        read = []
        for turn in range(4):
            for name, place in places.items():
                self.assertEqual(bodies(node.consume('q', 1, '--subscription', name)), [merged.body(place + turn)])
            read.append(read_bytes(node))
        backlog_bytes = sum(map(len, merged.bodies(end=count)))
        self.assertLess(read[-1] - read[0], backlog_bytes)


if __name__ == '__main__':
    harness.main()
