# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The event of a change names user, action and object."""

import harness


class Audit(harness.Case):
    def test_changes_are_described(self):
        cluster = self.start(1, tls=True)
        cluster.user('ann', '--publish a.*')
        changes = {'mailbox create q': 'mailbox create q',
                   'mailbox update q --ttl 1h': 'mailbox update q, ttl',
                   'subscription resume q default': 'subscription resume q default',
                   'exchange bind amq.direct q --key k': "exchange bind amq.direct, mailbox q, key 'k'",
                   'user delete ann': 'user delete ann'}
        for command in changes:
            cluster.cli(command)
        for text in 'user create ann: keys 1, publish a.*', *changes.values():
            harness.until(lambda: f'user admin: {text}' in cluster.cli('events').stdout, text)


if __name__ == '__main__':
    harness.main()
