#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The management API lists 10,000 connections with their channels and consumers, each once."""

import http.client
import json
import resource
import socket
import sys
import time
from pathlib import Path

from pika import frame, spec

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
import harness  # noqa: E402
from raw_http import send  # noqa: E402

COUNT, QUEUES, WIDE = 10_000, 20, 2047


def connect(node, queue, channels):
    methods = [(0, spec.Connection.StartOk({'product': 'x' * 300}, 'PLAIN', '\0a\0b')),
               (0, spec.Connection.TuneOk()), (0, spec.Connection.Open()),
               *((number + 1, spec.Channel.Open()) for number in range(channels)),
               (1, spec.Basic.Consume(queue=queue, consumer_tag='the-last-reply'))]
    client, replies = socket.create_connection((node.address, node.amqp_port), harness.PATIENCE), b''
    client.sendall(frame.ProtocolHeader().marshal() + b''.join(frame.Method(*m).marshal() for m in methods))
    while b'the-last-reply' not in replies:
        piece = client.recv(65536)
        assert piece, replies
        replies += piece
    return client


class ManyConnections(harness.Case):
    def test_lists(self):
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        node = self.start()['n1']
        for i in range(QUEUES):
            node.cli(f'mailbox create q{i}')
        for i in range(COUNT):
            self.enterContext(connect(node, f'q{i % QUEUES}', 1 if i else WIDE))
        for path, count in ('connections', COUNT), ('channels', COUNT - 1 + WIDE), ('consumers', COUNT):
            start = time.monotonic()
            status, text = node.http('/api/' + path)
            print(f'{path}: {len(text)} bytes in {time.monotonic() - start:.2f} s')
            self.assertEqual(status, 200, text)
            names = [item.get('channel_details', item)['name'] for item in json.loads(text)]
            self.assertEqual((len(names), len(set(names))), (count, count))
        print(*(line for line in node.http('/metrics')[1].splitlines() if 'longest_turn' in line), sep='\n')

    def test_a_list_beyond_the_memory_limit_is_refused(self):
        node = self.start(1, {'limits': {'memory': '128MiB'}})['n1']
        node.cli('mailbox create q')
        for _ in range(7):
            self.enterContext(connect(node, 'q', WIDE))
        unread = []
        for _ in range(40):
            link = self.enterContext(send(node, '/api/channels'))
            response = self.enterContext(http.client.HTTPResponse(link))
            response.begin()
            self.assertLess(node.memory(), 128 << 20)
            if response.status != 200:
                break
            unread.append(response)
            for earlier in unread:  # an idle connection would be closed
                earlier.read(65536)
        self.assertEqual((bool(unread), response.status), (True, 503))
        self.assertIn(b'limits.memory', response.read())
        for earlier in unread:
            earlier.read()
        harness.until(lambda: node.http('/api/channels')[0] == 200, 'room for the list')


if __name__ == '__main__':
    harness.main()
