# SPDX-License-Identifier: Apache-2.0
"""The manual's Proton consumer moves to its next address after a forced close."""

import re
import sys
from collections.abc import Callable

import harness
import network
from cut_offs import CLOSING, Case
from harness import until

MOVE_SECONDS = 30  # left to itself, Proton waits at least a minute


class Moving(Case):
    def expect_move(self, lose: Callable[[harness.Node], object]) -> None:
        page = (harness.ROOT / 'docs/amqp-1.0.md').read_text()
        [program] = re.findall(r'(?s)## Move to another node.*?```python\n(.*?)```', page)
        cluster = self.start(3, CLOSING, network=self.net)
        lost, other = cluster['n3'], cluster['n2']
        channel = other.pika().channel()
        channel.queue_declare('jobs', durable=True)
        output = cluster.folder / 'received'
        with output.open('w') as file:
            other.spawn([sys.executable, '-c', program, lost.amqp_url(), other.amqp_url()], stdout=file)
        channel.basic_publish('', 'jobs', 'before')
        until(lambda: 'before' in output.read_text(), 'a delivery through the first node')
        lose(lost)
        until(lambda: 'closing the AMQP connection of' in lost.log(), 'the forced close')
        channel.basic_publish('', 'jobs', 'after')
        until(lambda: 'after' in output.read_text(), 'a delivery through the second node', MOVE_SECONDS)

    def test_from_a_node_that_is_cut_off(self):
        self.expect_move(self.net.cut)

    def test_from_a_node_that_stops(self):
        self.expect_move(harness.Node.stop)


if __name__ == '__main__':
    network.main()
