# SPDX-License-Identifier: Apache-2.0
"""An export and a backup read a backlog from disk that has one batch for each message."""

import json
import re
from pathlib import Path

import pika

import harness

COUNT = 2000


def sleeps(node):
    """Of the shards' threads. A thread that reads the disk sleeps after each of its jobs."""
    threads = [file for pid in node.pids('shard') for file in Path(f'/proc/{pid}/task').glob('*/status')]
    return sum(int(re.search(r'^voluntary_ctxt_switches:\s+(\d+)', file.read_text(), re.M)[1]) for file in threads)


class Singles(harness.Case):
    def test_small_batches_are_read_together(self):
        cluster = self.start(config={'shards': 1})
        node, folder = cluster.nodes[0], cluster.folder / 'backup'
        cluster.cli('mailbox create q --durability written')
        stored, scheduled = [f'stored {i}' for i in range(COUNT)], [f'scheduled {i}' for i in range(COUNT)]
        with node.pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for body in stored:
                channel.basic_publish('', 'q', body)
            for body in scheduled:
                channel.basic_publish('', 'q', body, pika.BasicProperties(headers={'x-delay': 3600000}))
        cluster.consume('q', 10)
        node.stop()  # empties the caches
        node.start()
        cluster.cli('mailbox peek q')

        before = sleeps(node)
        export = cluster.cli('mailbox export q').stdout
        cluster.cli('backup', folder)
        self.assertLess(sleeps(node) - before, COUNT)
        for text in export, next(folder.rglob('*.jsonl')).read_text():
            self.assertEqual([json.loads(line)['body'] for line in text.splitlines()], stored[10:] + scheduled)


if __name__ == '__main__':
    harness.main()
