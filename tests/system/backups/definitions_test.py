# SPDX-License-Identifier: Apache-2.0
"""Two properties of random definitions: every way in gives the same state, and a copy equals its original.

SEEDS=FIRST-LAST runs other seeds."""

import json
import os
import re

import harness
from declaring import WAYS, api, apply, by_amqp, by_file, path
from random_definitions import ODD, PATTERNS, Site

FIRST, LAST = map(int, os.environ.get('SEEDS', '5-6').split('-'))
SEEDS = range(FIRST, LAST + 1)
DECLARED = 'name', 'type', 'durable', 'auto_delete', 'internal', 'arguments', 'policy', 'effective_policy_definition'


def type_policy(node, host, policy):
    options = {'max-length': '--max-messages={}', 'max-length-bytes': '--max-bytes={}B', 'message-ttl': '--ttl={}ms',
               'expires': '--expires={}ms', 'dead-letter-exchange': '--dead-letter-exchange={}',
               'dead-letter-routing-key': '--dead-letter-key={}', 'alternate-exchange': '--alternate={}',
               'overflow': '--overflow={}'}
    words = {'drop-head': 'drop-oldest', 'reject-publish': 'reject', '': '""'}
    node.cli(f'policy set --priority {policy["priority"]} --apply-to {policy["apply-to"].split("_")[0]} --vhost', host,
             *(options[key].format(words.get(value, value)) for key, value in policy['definition'].items()),
             '--', policy['name'], policy['pattern'])


def state(node, host, fields=DECLARED):
    """What tools see, what routes, and the settings in force."""
    def listed(kind):
        return harness.until(lambda: [api(node, 'GET', kind, host)], kind)[0]
    seen = {kind: [{key: item.get(key) for key in fields} for item in listed(kind)] for kind in ('queues', 'exchanges')}
    return {**seen, 'bindings': listed('bindings'), 'routes': node.json('exchange list', '--vhost=' + host),
            'settings': {m['name']: m for m in node.json('mailbox list', '--vhost=' + host)['mailboxes']}}


class Properties(harness.Case):
    def assert_same(self, first, second, place=''):
        """Unlike ==, it tells 1 from true, and names the place."""
        if isinstance(first, dict) and isinstance(second, dict) and first.keys() == second.keys():
            for key in first:
                self.assert_same(first[key], second[key], f'{place}/{key}')
        elif isinstance(first, list) and isinstance(second, list) and len(first) == len(second):
            for i, pair in enumerate(zip(first, second, strict=True)):
                self.assert_same(*pair, f'{place}/{i}')
        elif repr(first) != repr(second):
            self.fail(f'{place}:\n{first!r}\n{second!r}')

    def assert_as_declared(self, site, seen):
        for kind in 'exchanges', 'bindings', 'queues':
            for item in getattr(site, kind):
                if '\\u0000' not in json.dumps(item):  # such a value is listed encoded
                    listed = [{key: other[key] for key in item} for other in seen[kind]]
                    for other in listed:
                        if 'x-queue-type' not in item['arguments']:
                            other['arguments'] = dict(other['arguments'])
                            other['arguments'].pop('x-queue-type', None)
                    self.assertIn(item, listed)

    def test_every_way_in_gives_the_same_state(self):
        node = self.start(1, tls=True).nodes[0]
        for seed in SEEDS:
            site, states = Site(seed), []
            options = site.host_options()
            for number, way in enumerate(WAYS):
                host = f'host-{seed}-{number}'
                with self.subTest(seed=seed, way=way.__name__):
                    node.cli('vhost create', host, *options)
                    if number % 2 == 0:
                        apply(node, host, policies=site.policies)
                    way(node, host, site)
                    for policy in site.policies * (number % 2):
                        type_policy(node, host, policy)
                    text = json.dumps(state(node, host, DECLARED[:-1]))
                    states.append(json.loads(re.sub(host + '|_7f-[0-9a-f]{24}', '', text)))  # hashes cover the host
                    self.assert_as_declared(site, states[-1])
                    self.assert_same(states[0], states[-1])
                    self.assertEqual(by_file(node, host, site), [])
                    exported = json.dumps(api(node, 'GET', 'definitions', host))
                    self.assertEqual(node.json('definitions apply -', input=exported)['changes'], [])

    def fill(self, node, seed):
        site = Site(seed, binary=True)
        host, user = f'{site.choice(ODD)}{seed}', f'{site.choice(["", "a@b", "1e", "x."])}{seed}'
        node.cli('vhost create', *site.host_options(), '--', host)
        apply(node, host, policies=site.policies[:1])
        by_amqp(node, host, site)
        node.cli('policy set', '--vhost=' + host, *site.options({'operator': [None], 'priority': [-1, 5]}),
                 *site.setting_options(), '--', site.policies[1]['name'], site.choice(PATTERNS))
        for mailbox in site.sample(node.json('mailbox list', '--vhost=' + host)['mailboxes'], 2):
            node.cli('mailbox update', mailbox['name'], *site.setting_options())
        node.cli(f'user create {user} --credentials {seed}.credentials', *site.user_options())
        node.cli('user permit', '--vhost=' + host, '--', user, *site.choices(PATTERNS, k=3))
        return host, harness.User(user, node.cluster.folder / f'{seed}.credentials')

    def whole_state(self, node, host, user):
        shown = node.json('user show', user.name)
        status, text = node.http('/api' + path('queues', host), user)
        vhost = node.json('vhost show --', host)
        return {**state(node, host), 'policies': node.json('policy list', '--vhost=' + host), 'user': shown,
                'sees': [q['name'] for q in json.loads(text)] if status == 200 else status,
                'host': {key: vhost[key] for key in ('name', 'description', 'tags', 'default_queue_type', 'limits')}}

    def test_a_copy_equals_its_original(self):
        original, applied, restored = nodes = [self.start(1, tls=True).nodes[0] for _ in range(3)]
        tenants = {seed: self.fill(original, seed) for seed in SEEDS}
        exported = original.cli('definitions export').stdout
        applied.cli('definitions apply -', input=exported)
        original.cli('backup saved')
        restored.cli('restore', original.cluster.folder / 'saved')
        for node in nodes:
            self.assertEqual(node.json('definitions apply -', input=exported)['changes'], [])
        later = dict(name='later', pattern='', priority=9, definition={'max-length': 2, 'consumer-timeout': 77000})
        for seed, (host, user) in tenants.items():
            for policies in [], [later]:  # a new policy shows which settings were chosen
                with self.subTest(seed=seed, later=bool(policies)):
                    for node in nodes * len(policies):
                        apply(node, host, policies=policies)
                    expected = self.whole_state(original, host, user)
                    self.assert_same(expected, self.whole_state(applied, host, user), 'applied')
                    self.assert_same(expected, self.whole_state(restored, host, user), 'restored')


if __name__ == '__main__':
    harness.main()
