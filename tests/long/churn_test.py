#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""More short-lived queues and publishers than any table holds at a time.

    tests/long/churn_test.py [-k queues | -k publishers]
"""

import ctypes
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))

import harness  # noqa: E402

THREADS = 8
WAIT_MS = ctypes.c_int64(60000)


class Start(ctypes.Structure):
    """The first two fields of mr_client_options and of mr_publication."""
    _fields_ = [('struct_size', ctypes.c_size_t), ('text', ctypes.c_char_p)]


def in_threads(work, count):
    with ThreadPoolExecutor(THREADS) as threads:
        list(threads.map(work, (range(first, count, THREADS) for first in range(THREADS))))


class Churn(harness.Case):
    def test_queues(self):
        node = self.start(1)['n1']

        def work(numbers):
            with node.pika() as connection:
                channel = connection.channel()
                channel.confirm_delivery()
                for name in (f'reply:{number}' for number in numbers):
                    channel.queue_declare(name, exclusive=True)
                    channel.basic_publish('', name, b'', mandatory=True)
                    self.assertEqual(channel.queue_delete(name).method.message_count, 1)
        in_threads(work, 17000)
        self.assertEqual(node.json('mailbox list')['mailboxes'], [])

    def test_publishers(self):
        node = self.start(1)['n1']
        node.cli('mailbox create q --durability written')
        library = ctypes.CDLL(str(harness.BUILD / 'client/lib/libmailroom.so.0'))
        options, empty = (ctypes.byref(Start(ctypes.sizeof(Start), text)) for text in (node.server.encode(), b''))

        def work(numbers):
            client = ctypes.c_void_p()
            for number in numbers:
                self.assertEqual(library.mr_client_open(options, ctypes.byref(client), None), 0)
                self.assertEqual(library.mr_publish(client, b'q', empty, WAIT_MS, None, None), 0, number)
                library.mr_client_close(client, WAIT_MS, None)
        in_threads(work, 67000)
        self.assertEqual(node.json('mailbox show q')['partitions'][0]['messages'], 67000)


if __name__ == '__main__':
    harness.main()
