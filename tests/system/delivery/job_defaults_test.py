# SPDX-License-Identifier: Apache-2.0
"""A named back-off or ack timeout goes before the default, on every way in."""

import harness
from defaults import backs_off
from harness import until
from trials import amqp091, apply, cli, http

MINUTES_30 = 1800000
QUORUM = {'x-queue-type': 'quorum'}


class Named(harness.Case):
    shared = dict(tls=True)

    def timeout(self, mailbox):
        return self.cluster.json('mailbox show', mailbox)['ack_timeout_ms']

    def test_a_named_zero_turns_the_back_off_off_also_in_a_copy(self):
        ways = {
            'plain': (True, cli('mailbox create @')),
            'classic': (False, amqp091('queue_declare', queue='@', durable=True)),
            'quorum': (True, amqp091('queue_declare', queue='@', durable=True, arguments=QUORUM)),
            'created': (False, cli('mailbox create @ --retry-backoff 0')),
            'updated': (False, cli('mailbox create @'), cli('mailbox update @ --retry-backoff 0s')),
            'applied': (False, apply(mailboxes={'@': {'retry-backoff': 0}})),
            'ruled': (False, cli('policy set @ ^@$ --retry-backoff 0'), cli('mailbox create @')),
            'disabled': (False, amqp091('queue_declare', queue='@', durable=True,
                                        arguments=QUORUM | {'x-delayed-retry-type': 'disabled'})),
            'undone': (True, cli('mailbox create @ --retry-backoff 0'),
                       http('PUT', '/api/queues/%2F/@/settings', settings={'retry-min': '', 'retry-max': ''}))}
        for name, (_, *steps) in ways.items():
            for step in steps:
                step(self.cluster['n1'], name)
        copy = self.start()
        copy.cli('definitions apply -', input=self.cluster.cli('definitions export').stdout)
        for cluster in self.cluster, copy:
            self.assertEqual({name: backs_off(cluster, name) for name in ways},
                             {name: way[0] for name, way in ways.items()})
            self.assertRegex(cluster.cli('mailbox show created').stdout, 'retry-backoff +off')

    def test_the_ack_timeout_is_30_minutes_unless_it_is_named_or_ruled(self):
        self.do('mailbox create t.plain', 'mailbox create t.named --ack-timeout 30s', 'mailbox create t.ruled')
        for policy, expected in ('2h', 7200000), ('30s', 30000):
            self.do(f'policy set timeout ^t.ruled$ --ack-timeout {policy}')
            until(lambda: self.timeout('t.ruled') == expected, 'the policy')
        self.do('policy delete timeout')
        until(lambda: self.timeout('t.ruled') == MINUTES_30, 'the default')
        copy = self.start()
        copy.cli('definitions apply -', input=self.cluster.cli('definitions export').stdout)
        for cluster in self.cluster, copy:
            self.assertEqual([cluster.json('mailbox show', name)['ack_timeout_ms'] for name in ('t.plain', 't.named')],
                             [MINUTES_30, 30000])
        self.do('mailbox create t.plain', 'mailbox create t.plain --ack-timeout 30m',
                'mailbox update t.plain --ack-timeout 30s')
        self.assertEqual(self.timeout('t.plain'), 30000)


if __name__ == '__main__':
    harness.main()
