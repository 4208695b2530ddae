#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A full table of exchanges, with the default memory and watchdog: snapshots, restarts, lists and deletion.

    tests/long/bindings_test.py
"""

import json
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))

import harness  # noqa: E402
from many_bindings import bind_all, uuid_key  # noqa: E402

BINDINGS = 299999  # and their exchange


class Bindings(harness.Case):
    def done(self, step):
        largest = max(node.memory() for node in self.nodes if node.running())
        print(f'{time.monotonic() - self.began:6.1f} s {largest >> 20:5} MiB  {step}', flush=True)
        for node in self.nodes:
            self.assertNotIn('watchdog', node.log())

    def publish(self, node):
        node.cli('publish --exchange amq.topic', uuid_key(BINDINGS - 1), node.name)
        self.assertIn(node.name, node.cli('consume q --count 1').stdout)
        self.done(f'published through {node.name}')

    def test_a_full_table(self):
        cluster = self.start(3, {'shards': 2, 'failure': {'watchdog': '2s'}})
        first, second, late = self.nodes = cluster.nodes
        self.began = time.monotonic()
        first.cli('mailbox create q')
        late.stop()
        self.assertEqual(bind_all(first, 'amq.topic', 'q', map(uuid_key, range(BINDINGS))), BINDINGS)
        self.done('bound')
        self.assertIn('at most 300000', first.cli('exchange bind amq.topic q --key new', check=False).stderr)
        first.cli('exchange bind amq.topic q --key', uuid_key(0))
        self.publish(second)
        late.start()
        self.publish(late)

        self.assertEqual(len(late.json('exchange list')['exchanges'][0]['bindings']), BINDINGS)
        self.assertEqual(len(json.loads(first.http('/api/v1/exchanges')[1])['exchanges'][0]['bindings']), BINDINGS)
        self.assertEqual(second.cli('definitions export').stdout.count('key:'), BINDINGS)
        self.done('listed')

        cluster.kill()
        cluster.start()
        self.publish(first)
        first.cli('mailbox delete q')
        self.assertEqual(late.json('exchange list')['exchanges'], [])
        self.done('deleted')


if __name__ == '__main__':
    harness.main()
