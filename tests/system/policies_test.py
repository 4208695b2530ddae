# SPDX-License-Identifier: Apache-2.0
"""`definitions apply` gives RabbitMQ's policies the effect that they have in RabbitMQ 4.2, or says what differs."""

import json

import harness
import yaml


def policy(name, pattern, definition, priority=0, to='all'):
    return {'name': name, 'pattern': pattern, 'definition': definition, 'priority': priority, 'apply-to': to}


def queue(name, kind='classic', **arguments):
    return {'name': name, 'arguments': {'x-queue-type': kind,
                                        **{'x-' + key.replace('_', '-'): v for key, v in arguments.items()}}}


class Policies(harness.Case):
    shared = dict(count=1)

    def apply(self, policies, queues, operator=(), dump=json.dumps, **more):
        """In a virtual host of this test's own. Returns the command's JSON."""
        parameters = [{'component': 'operator_policy', 'name': p['name'], 'value': p} for p in operator]
        file = {'original_vhost_name': self.name, 'policies': policies, 'parameters': parameters, 'queues': queues}
        return self.cluster.json('definitions apply -', input=dump({**file, **more}), check=False)

    def settings(self, key):
        """Of this test's mailboxes, by queue."""
        mailboxes = self.cluster.json('definitions export').get('mailboxes', {})
        return {name.rsplit('.', 1)[1]: s.get(key) for name, s in mailboxes.items()
                if self.name in name.replace('_5f', '_')}

    def expect_note(self, result, *words):
        notes = result['not_carried_over']
        self.assertTrue(any(all(word in note for word in words) for note in notes), notes)

    def test_unfit(self):
        result = self.apply([policy('jobs', '', {'delivery-limit': 3, 'max-length': 1}, 3),
                             policy('lazy', '^l', {'queue-mode': 'lazy', 'max-length': 2}, 4),
                             policy('rest', '', {'max-length': 3})],
                            [queue('c'), queue('lc'), queue('lq', 'quorum')])
        self.assertEqual(self.settings('max-messages'), {'c': 3, 'lc': 2, 'lq': 1})
        self.expect_note(result, 'queue c ', 'policy jobs', 'delivery-limit')
        self.expect_note(result, 'queue lq ', 'policy lazy', 'queue-mode')

    def test_limits(self):
        for dump in json.dumps, yaml.dump:
            self.apply([policy('three', '^[ab]', {'delivery-limit': 3}),
                        policy('none', '^[cd]', {'delivery-limit': -1})],
                       [queue('a', 'quorum', delivery_limit=-1), queue('b', 'quorum', delivery_limit=7),
                        queue('c', 'quorum', delivery_limit=5), queue('d', 'quorum'), queue('e', 'quorum')],
                       [policy('cap', '^d', {'delivery-limit': 9})], dump)
            self.assertEqual(self.settings('max-deliveries'), {'a': 4, 'b': 4, 'c': 6, 'd': 10, 'e': None})

    def test_overflow(self):
        drops = dict(max_length=5, overflow='drop-head')
        self.apply([policy('p', '^[cq]', {'overflow': 'reject-publish'}), policy('d', '^o', {'overflow': 'drop-head'}),
                    policy('x', '^x', {'overflow': 'reject-publish-dlx'})],
                   [queue('c', **drops), queue('q', 'quorum', **drops), queue('o', max_length=5),
                    queue('x', 'quorum', max_length=5)], [policy('op', '^o', {'overflow': 'reject-publish'})])
        self.assertEqual(self.settings('overflow'), {'c': 'drop-oldest', 'q': None, 'o': None, 'x': 'drop-oldest'})

    def test_idle(self):
        result = self.apply([policy('p', '', {'dead-letter-routing-key': 'k', 'max-priority': 5})], [queue('q')])
        self.assertEqual(self.settings('dead-letter-key'), {'q': None})
        self.assertEqual(self.settings('priorities'), {'q': None})
        self.expect_note(result, 'queue q ', 'max-priority')

    def test_patterns(self):
        result = self.apply([policy('all', '.*', {'max-length': 1}), policy('keep', '(?i)^audit', {'max-length': 2}, 9),
                             policy('ends', r'(?<!no)end\b', {'max-length': 3}, 9)],
                            [queue('Audit'), queue('noend'), queue('end'), queue('auditend')])
        self.assertEqual(self.settings('max-messages'), {'Audit': 2, 'noend': 1, 'end': 3, 'auditend': 2})
        self.expect_note(result, 'queue auditend', 'same priority')

    def test_errors(self):
        for wrong, cause in [(policy('p', '(open', {}), 'missing closing parenthesis'),
                             (policy('p', '^(a+)+$', {}), 'match limit'), (policy('p', None, {}), 'pattern'),
                             (policy('p', '', {}, to='queue'), 'apply-to'), (policy('p', '', 5), 'definition')]:
            self.assertIn(cause, self.apply([wrong], [queue('a' * 40 + 'b')])['error']['text'])
        self.assertEqual(self.settings('ttl'), {})

    def test_notes(self):
        result = self.apply([policy('p', r'^(amq\.topic|in|rest)$', {'alternate-exchange': 'rest'}, to='exchanges')],
                            [queue('work', 'quorum')], rabbit_version='4.2.5',
                            exchanges=[{'name': name, 'type': 'fanout'} for name in ('in', 'rest')])
        self.assertNotIn('error', result)
        self.expect_note(result, 'amq.topic', 'alternate-exchange')
        self.expect_note(result, 'queue work', 'delivery-limit of 20')


if __name__ == '__main__':
    harness.main()
