#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The table of exchanges counts in limits.memory."""

import json

import harness
from many_bindings import bind_all

MIB = 1 << 20


def long_key(number):
    return f'{number:0250}'


class TableLimit(harness.Case):
    def test_it_grows_until_its_part_of_the_memory_is_used(self):
        node = self.start(1, {'limits': {'memory': '64MiB'}})['n1']
        node.cli('mailbox create q')
        for_messages = harness.until(lambda: node.metric('mailroom_backlog_memory_limit_bytes'))
        count = bind_all(node, 'amq.topic', 'q', map(long_key, range(30000)))
        self.assertTrue(4 * MIB < 250 * count < 6 * MIB, count)
        refused = node.cli('exchange bind amq.topic q --key new', check=False)
        self.assertIn(f'node n1 has no memory for more than {count + 1}', refused.stderr)
        harness.until(lambda: node.metric('mailroom_backlog_memory_limit_bytes') < for_messages / 2)

        node.restart()
        node.cli('exchange bind amq.topic q --key', long_key(0))
        node.cli('publish --exchange amq.topic', long_key(7), 'hello')
        listed = node.json('exchange list')['exchanges'][0]['bindings']
        self.assertEqual(len(listed), count)
        self.assertTrue(json.loads(node.http('/api/v1/exchanges')[1])['exchanges'][0]['bindings'] == listed)

        node.cli('mailbox delete q')
        harness.until(lambda: node.metric('mailroom_backlog_memory_limit_bytes') == for_messages)


if __name__ == '__main__':
    harness.main()
