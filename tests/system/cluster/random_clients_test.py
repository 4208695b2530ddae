# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""Random clients and commands crash no process, and the nodes serve afterwards. Best with sanitized programs.

TEST_SEED chooses what the clients do, but not how they interleave. TEST_SECONDS is the time for each test.
"""
import concurrent.futures
import os
import random
import threading
from pathlib import Path

import harness
from random_clients import Amqp091, Amqp10, Backups, Commands, Http

SEED = os.environ.get('TEST_SEED') or '1'
SECONDS = float(os.environ.get('TEST_SECONDS', 5))
KINDS = [Amqp091, Amqp091, Amqp091, Amqp10, Amqp10, Http, Commands, Commands, Backups]
CONFIG = {'limits': {'memory': '256MiB', 'segment': '8MiB', 'message': '2MiB'}, 'failure': {'timeout': '5s'}}
if b'__asan_init' in Path(harness.MAILROOMD).read_bytes():
    # A node counts the sanitizer's memory as its own. In the sandbox, the sanitizer finds no symbols and no leaks.
    CONFIG = harness.merged(CONFIG, {'limits': {'memory': '4GiB'}, 'sandbox': False})
    os.environ['ASAN_OPTIONS'] += ':quarantine_size_mb=64'


def act(actor, over):
    try:
        while not over.wait(0.005):
            actor.step()
    finally:
        over.set()
        actor.close()


class RandomClients(harness.Case):
    def shortDescription(self):
        return f'TEST_SEED={SEED}'

    def stir(self, cluster):
        actors = [kind(cluster, random.Random(f'{SEED} {self.name} {i}')) for i, kind in enumerate(KINDS)]
        over = threading.Event()

        def all_got_through():
            harness.witness.judge()
            lacking = {need for kind in KINDS for need in kind.NEEDS if not any(actor.done[need] for actor in actors)}
            if lacking and not over.is_set():
                raise harness.Failed(f'no success yet: {lacking}')
            return True

        with concurrent.futures.ThreadPoolExecutor(len(actors)) as pool:
            results = [pool.submit(act, actor, over) for actor in actors]
            try:
                over.wait(SECONDS)
                harness.until(all_got_through, 'every client', 3 * harness.PATIENCE)
            finally:
                over.set()
        for actor, result in zip(actors, results):
            print(type(actor).__name__, dict(actor.done))
            result.result()

    def expect_service(self, cluster):
        cluster.wait()
        cluster.cli('mailbox create afterwards')
        for node in cluster.nodes:
            with node.pika() as connection:
                connection.channel().basic_publish('', 'afterwards', node.name)
            self.assertEqual(harness.bodies(node.consume('afterwards', 1)), [node.name])
        cluster.cli('backup afterwards')
        for node in cluster.nodes:
            self.assertEqual(node.stop(), 0)

    def test_one_node_with_several_processes(self):
        cluster = self.start(1, {**CONFIG, 'shards': 2, 'processes': {'gateway': 2, 'amqp': 2}}, tls=True)
        self.stir(cluster)
        self.expect_service(cluster)

    def test_three_nodes(self):
        cluster = self.start(3, CONFIG, tls=True)
        self.stir(cluster)
        self.expect_service(cluster)


if __name__ == '__main__':
    harness.main()
