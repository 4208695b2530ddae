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


class LargeHost(harness.Case):
    """The cluster needs 12 commits to bring a policy to all mailboxes. The requests go through a follower."""

    def test_only_the_last_policy_waits_for_all_mailboxes(self):
        def apply(document):
            return follower.cli('definitions apply -', input=json.dumps(document))

        def commits(at_least):
            harness.until(lambda: leader.metric('mailroom_metadata_commits_total') >= at_least, 'new figures')
            return leader.metric('mailroom_metadata_commits_total')

        def limit_of_last():
            return json.loads(follower.cli('--json mailbox show q2999').stdout)['max_messages']

        cluster = self.start(3)
        leader = cluster[cluster.json('cluster status')['controller']]
        follower = next(node for node in cluster.nodes if node is not leader)
        apply({'mailboxes': {f'q{i}': {'replicas': 1} for i in range(3000)}})
        policies = [{'name': f'p{i}', 'pattern': f'rival{i}', 'max-messages': 7} for i in range(40)]
        policies[-2]['pattern'] = '2999'
        before = commits(3000)
        apply({'policies': policies})
        self.assertEqual(limit_of_last(), 7)
        self.assertLess(commits(before + len(policies)) - before, 8 * len(policies))
        for policy in policies[:-1]:  # the file's last policy is no change
            policy['max-messages'] = 9
        apply({'policies': policies})
        self.assertEqual(limit_of_last(), 9)


if __name__ == '__main__':
    harness.main()
