#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Broadcasts at full size, each beside another connection of the same user.

    tests/long/wide_broadcasts_test.py
"""

import json
import select
import sys
from pathlib import Path

from pika import spec

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
import harness  # noqa: E402
from broadcasts import MIB, Broadcasts, peak  # noqa: E402
from lean import frames  # noqa: E402


class FullSize(Broadcasts):
    def with_one_message(self):
        return {q['name'] for q in json.loads(self.node.http('/api/queues')[1]) if q.get('messages') == 1}

    def broadcast(self, size, queues, nodes, mib):
        limits = {'memory': f'{mib}MiB', 'segment': '64MiB'}
        self.fan_out(queues, nodes=nodes, config={'limits': limits, 'failure': {'timeout': '3s'}})
        self.channel.queue_declare('other')
        wire, body, others = self.wire(spec.Tx.Select()), bytes(size), 0
        wire.socket.sendall(frames('', body, exchange='amq.fanout') + frames(self.queues[-1], b'later'))
        wire.send_on(1, spec.Tx.Commit())
        while not select.select([wire.socket], [], [], 0)[0]:
            self.channel.basic_publish('', 'other', 'x')
            others += 1
        self.assertEqual(wire.methods(1), ['Tx.CommitOk'])
        self.assertTrue(self.take(self.queues.pop(), 2) == [body, b'later'])
        harness.until(lambda: self.with_one_message() >= set(self.queues), 'all copies')
        most = max(map(peak, self.node.cluster.nodes))
        print(f'{most // MIB} MiB; {others} other messages meanwhile', flush=True)
        self.assertLess(most, mib * MIB)
        self.assertGreater(others, 10)

    def test_1_mb_to_1500(self):
        self.broadcast(1000000, 1500, nodes=3, mib=256)

    def test_16_mib_to_100(self):
        self.broadcast(16 * MIB - 1000, 100, nodes=3, mib=512)  # the transaction has room for one more

    def test_100_bytes_to_50000(self):
        self.broadcast(100, 50000, nodes=1, mib=2048)


if __name__ == '__main__':
    harness.main()
