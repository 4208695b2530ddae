# SPDX-License-Identifier: Apache-2.0
"""The back-off and the long ack timeout begin when the upgrade is finished, and a named value wins on every way in."""

import harness
import earlier
import upgrading
from harness import until
from trials import amqp091, apply, cli, http
from upgrading import finish, switch

MINUTES_30 = 1800000
QUORUM = {'x-queue-type': 'quorum'}
QUORUM_PROMPT_RETRIES = 20


def backs_off(cluster, mailbox):
    """Fails a job until it is not there at once, or until a back-off would last for seconds."""
    cluster.cli('publish', mailbox, 'job')
    with cluster['n1'].pika() as connection:
        channel = connection.channel()
        for _ in range(QUORUM_PROMPT_RETRIES + 7):
            method = channel.basic_get(mailbox)[0]
            if not method:
                break
            channel.basic_nack(method.delivery_tag)
    cluster.cli('mailbox purge', mailbox)
    return not method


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


class Upgrade(upgrading.Case):
    def old_cli(self, line):
        return harness.run([earlier.LAST.mailroom, *line.split()], env=self.cluster.environment())

    def test_the_defaults_wait_for_the_end_of_the_upgrade(self):
        self.cluster = self.old_cluster(earlier.LAST)
        for line in 'mailbox create old', 'mailbox create old-off', 'mailbox update old-off --retry-backoff 0s':
            self.old_cli(line)
        switch(self.cluster['n1'], 'next')
        self.do('mailbox create trial', 'mailbox create trial-off --retry-backoff 0')
        self.assertEqual([backs_off(self.cluster, name) for name in ('old', 'trial')], [False, False])
        finish(self.cluster)
        self.do('mailbox create new')
        for name in 'new', 'by-old', 'by-old-30s':
            self.old_cli(f'mailbox create {name}')
        self.old_cli('mailbox update by-old-30s --ack-timeout 30s')
        expected = {'old': (True, 30000), 'old-off': (False, 30000), 'trial': (True, 30000),
                    'trial-off': (False, 30000), 'new': (True, MINUTES_30), 'by-old': (True, MINUTES_30),
                    'by-old-30s': (True, 30000)}
        for _ in 'before', 'after':
            self.assertEqual({name: (backs_off(self.cluster, name),
                                     self.cluster.json('mailbox show', name)['ack_timeout_ms'])
                              for name in expected}, expected)
            self.cluster.restart()


if __name__ == '__main__':
    harness.main()
