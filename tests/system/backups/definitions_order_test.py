# SPDX-License-Identifier: Apache-2.0
"""The changes of a definitions file are in flight together, but keep their order and are reported truthfully."""

import json

import harness

MANY = 600  # more than a window


class Order(harness.Case):
    shared = dict(count=1, tls=True)

    def apply(self, document, *words, **options):
        return self.cluster.cli('definitions apply -', *words, input=json.dumps(document), **options)

    def exported(self, kind):
        return self.cluster.json('definitions export')[kind]

    def test_all_kinds_are_made_in_the_order_of_a_dry_run(self):
        names = [f'all{i}' for i in range(MANY)]
        subscriptions = {'early': {'from': 'first'}, 'late': {'paused': True}}
        document = {
            'vhosts': {name: {'tags': [name]} for name in names[:50]},
            'policies': [{'name': name, 'pattern': f'^{name}$', 'max-messages': 9} for name in names[:50]],
            'mailboxes': {name: {'ttl': '1h', 'subscriptions': subscriptions} for name in names},
            'exchanges': {name: {'type': 'headers', 'bindings': [{'mailbox': name, 'arguments': {'to': name}}]}
                          for name in names},
            'users': {name: {'rules': [{'pattern': name, 'rights': ['publish']}]} for name in names[:50]}}
        planned = json.loads(self.apply(document, '--dry-run', '--json').stdout)['changes']
        self.assertEqual(len(planned), 6 * MANY + 150)
        self.assertEqual(self.apply(document).stdout.splitlines(), planned)
        self.assertEqual(self.apply(document).stdout, 'nothing to change\n')

    def test_the_first_failure_is_named_and_later_changes_are_reported(self):
        user = self.cluster.user('tenant', '--manage "own*"')
        names = [f'own{i}' for i in range(2 * MANY)]
        names[300], names[302] = 'foreign1', 'foreign2'
        document = {'mailboxes': {name: {'subscriptions': ['second']} for name in names},
                    'exchanges': {'own': {'type': 'fanout'}}}
        result = self.apply(document, user=user, check=False)
        self.assertNotEqual(result.returncode, 0)
        self.assertRegex(result.stderr, r'^mailroom definitions apply: mailbox foreign1: .*foreign1.*\n.*stopped.*\n$')
        self.assertIn('the listed changes stay, and some may come after the failed entry', result.stderr)
        made = {name: entry for name, entry in self.exported('mailboxes').items() if name in names}
        self.assertLessEqual(set(names[:300]), set(made))
        self.assertLess(len(made), 300 + 256)
        lines = []
        for name in filter(made.__contains__, names):
            lines.append(f'create mailbox {name}')
            lines += [f'create subscription {name}/{one}' for one in made[name].get('subscriptions', ())]
        self.assertEqual(result.stdout.splitlines(), lines)
        self.assertEqual(lines[599], 'create subscription own299/second')
        self.assertNotIn('own', self.exported('exchanges'))

    def test_policies_of_equal_priority_keep_their_order(self):
        patterns = ['^rival', '^rivals?', '^rival.*', 'val', '^other|^rival', '^rival$']
        policies = [{'name': f'rival{i}', 'pattern': patterns[i % len(patterns)], 'max-messages': 1000 - i}
                    for i in range(60)]
        self.apply({'policies': policies})
        self.assertEqual([p for p in self.exported('policies') if p['name'].startswith('rival')], policies)

    def test_an_administrator_who_gives_up_its_rights_stops_only_later_users(self):
        user = self.cluster.user('leaving', '--admin')
        users = {**{f'before{i}': {} for i in range(100)}, 'leaving': {'admin': False}, 'after': {}}
        result = self.apply({'users': users}, user=user, check=False)
        self.assertEqual(result.stdout.splitlines(),
                         [f'create user before{i}' for i in range(100)] + ['update user leaving: admin'])
        self.assertIn('user after: ', result.stderr)
        self.assertNotIn('after', self.exported('users'))


if __name__ == '__main__':
    harness.main()
