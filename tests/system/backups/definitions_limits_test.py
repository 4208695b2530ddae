# SPDX-License-Identifier: Apache-2.0
"""A definitions file that is beyond a limit is refused with that limit, before anything changes."""

import json

import harness


class Limits(harness.Case):
    shared = dict(count=1, tls=True)

    def refusal(self, text, *words, memory=1_000_000_000):
        text = text if isinstance(text, str) else json.dumps(text)
        result = self.cluster.cli('definitions apply -', *words, input=text, check=False,
                                  prefix=['prlimit', f'--as={memory}'], env={'MALLOC_ARENA_MAX': '1'})
        self.assertEqual(result.returncode, 1, result.stderr)
        return result.stderr

    def test_too_many_values(self):
        self.assertIn('more than 8000000 keys and values', self.refusal('[' + '0,' * 29_000_000 + '0]'))
        self.assertIn('more than 8000000 keys and values', self.refusal('-\n' * 8_000_001))

    def test_too_little_memory(self):
        for text in '[' + '{},' * 3_000_000 + '{}]', '- a\n' * 1_900_000:
            self.assertIn('not enough memory', self.refusal(text, memory=300_000_000))

    def test_too_many_mailboxes_and_partitions(self):
        self.cluster.cli('mailbox create there --partitions 2')
        many = {'mailboxes': ['there', *(f'm{i}' for i in range(200_000))]}
        self.assertIn('200001 mailboxes, but a cluster has at most 200000', self.refusal(many, '--dry-run'))
        wide = {'mailboxes': {f'm{i}': {'partitions': 1000} for i in range(400)}}
        self.assertIn('400002 partitions, but a cluster has at most 400000', self.refusal(wide))
        self.assertNotIn('m0', self.cluster.cli('mailbox list').stdout)

    def test_too_many_users(self):
        many = {'users': [f'u{i}' for i in range(10_001)]}
        self.assertIn('users, but a cluster has at most 10000', self.refusal(many, '--dry-run'))

    def test_too_many_policies(self):
        policies = [{'name': f'p{i}', 'pattern': 'x'} for i in range(4097)]
        self.cluster.cli('definitions apply -', input=json.dumps({'policies': policies[:1]}))
        self.assertIn('4097 policies, but a cluster has at most 4096',
                      self.refusal({'policies': policies[1:]}, '--dry-run'))


if __name__ == '__main__':
    harness.main()
