# SPDX-License-Identifier: Apache-2.0
# tests/run: alone
"""The sandbox lets a busy loop keep its timer. A refusal would only make the node slower, without an error."""

import contextlib
import os
import re
from pathlib import Path

from pika import spec

import harness
import lean


def has_running_timer(pid):
    texts = []
    for file in Path(f'/proc/{pid}/fdinfo').iterdir():
        with contextlib.suppress(FileNotFoundError):
            texts.append(file.read_text())
    return any(re.search(r'^it_value: \((?!0, 0\))', text, re.M) for text in texts)


class BusyLoops(harness.Case):
    def test_each_loop_of_a_message_sets_its_timer(self):
        if os.geteuid():
            self.skipTest('only root can read the descriptors of a sandboxed process')
        node = self.start(1)['n1']
        client = lean.Connection((node.address, node.amqp_port))
        self.addCleanup(client.drop)
        client.call(spec.Queue.Declare(queue='q', exclusive=True))
        client.call(spec.Basic.Consume(queue='q', no_ack=True))

        def has_timer_after_traffic(pids):
            for _ in range(200):
                client.publish('', 'q')
                client.reply()
            return any(map(has_running_timer, pids))

        for role in 'amqp', 'gateway', 'shard':
            pids = node.pids(role)
            harness.until(lambda pids=pids: has_timer_after_traffic(pids), f'the timer of the {role} process')


if __name__ == '__main__':
    harness.main()
