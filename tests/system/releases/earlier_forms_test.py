# SPDX-License-Identifier: Apache-2.0
"""Exports and keys of bindings that users have kept from releases 0.3 and 0.4 are valid input in both their forms."""

import json

import harness
import earlier
from declaring import api

ARGUMENTS = (
    {'a': 'text'},
    {'a': 'text', 'x-match': 'all'},
    {'b': 7, 'a': True, 'x-match': 'any'},
    {'a': 1.5, 'b': None, 'c': ''},
    {'a': [1], 'b': {'c': 2}},
    {'x-own': 'text'},
    {'x-own': 'text', 'x-match': 'any-with-x'},
    {'x-match': 'all'},
)
BINDINGS = [
    (('bindings', '/', 'e', source, *target), dict(routing_key=key, arguments=arguments))
    for source in ('amq.headers', 'amq.topic')
    for target, key in ((('q', 'q'), 'a b~c'), (('e', 'amq.fanout'), ''))
    for arguments in ARGUMENTS
]


class Forms(harness.Case):
    def node_of(self, release=None):
        if release:
            release.build()
        node = self.start(1, tls=True, program=release.mailroomd if release else harness.MAILROOMD).nodes[0]
        api(node, 'PUT', 'queues', '/', 'q', body=dict(durable=True))
        return node

    def test_properties_keys(self):
        node, old_nodes = self.node_of(), [self.node_of(earlier.V0_3), self.node_of(earlier.V0_4)]
        differing = 0
        for path, body in BINDINGS:
            keys = set()
            for old in old_nodes:
                api(old, 'POST', *path, body=body)
                key = api(old, 'GET', *path)[0]['properties_key']
                api(old, 'DELETE', *path, key)
                keys.add(key)
            differing += len(keys) > 1
            for key in keys:
                api(node, 'POST', *path, body=body)
                self.assertEqual(api(node, 'GET', *path, key)['arguments'], body['arguments'])
                self.assertRaisesRegex(harness.Failed, '404', api, node, 'DELETE', *path, key + '0')
                api(node, 'DELETE', *path, key)
                self.assertEqual(api(node, 'GET', *path), [])
        self.assertGreater(differing, 0)

    def test_dead_letter_targets(self):
        node, old = self.node_of(), self.node_of(earlier.V0_3)
        earlier.V0_4.build()
        old.cli('mailbox create x')
        old.cli('policy set p ^q$ --dead-letter x')
        for release, form in (earlier.V0_3, 'x'), (earlier.V0_4, ['x']):
            policies = old.json('definitions export', program=release.mailroom)['policies']
            self.assertEqual(policies[0]['dead-letter'], form)
            document = json.dumps(dict(policies=policies))
            node.cli('definitions apply -', input=document)
            self.assertEqual(node.json('mailbox show q')['dead_letter'], 'x')
            self.assertEqual(node.json('definitions export')['policies'], policies)
            node.cli('policy delete p')


if __name__ == '__main__':
    harness.main()
