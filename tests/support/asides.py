# SPDX-License-Identifier: Apache-2.0
"""Steps for tests that give jobs up on self.cluster, and look for them in an aside."""

import json

import harness
from harness import until

DAYS_14 = 14 * 86400 * 1000


class Steps(harness.Case):
    @property
    def aside(self):
        return f'{self.name}.aside'

    def names(self):
        return [mailbox['name'] for mailbox in self.cluster.json('mailbox list')['mailboxes']]

    def define(self, name, user=None, **settings):
        """Returns the errors of a file with this one mailbox."""
        text = json.dumps({'mailboxes': {name: settings}})
        return self.cluster.cli('definitions apply -', input=text, user=user, check=False).stderr

    def reject(self, name, count=1):
        self.cluster.cli('consume', name, f'--count={count}', '--exec=exit 65', check=False)

    def give_up(self, name, *bodies):
        self.cluster.cli('publish', name, *bodies)
        self.reject(name, len(bodies))

    def bodies(self, name):
        return self.cluster.cli('mailbox peek', name, '--count=1000').stdout.split()

    def expect(self, name, bodies):
        until(lambda: self.bodies(name) == bodies, f'{bodies} in {name}')

    def subscription(self, name):
        return self.cluster.json('mailbox show', name)['partitions'][0]['subscriptions'][0]

    def count(self, name, counter):
        return self.subscription(name)[counter]

    def await_refusal(self, name):
        """Until the leader has found that its one dying message cannot leave."""
        until(lambda: self.subscription(name)['dying_reason'], 'a reason to wait')
        self.assertEqual(self.count(name, 'dying'), 1)

    def expect_settings(self, name, **expected):
        shown = next(box for box in self.cluster.json('mailbox list')['mailboxes'] if box['name'] == name)
        self.assertEqual({key: shown.get(key) or type(value)() for key, value in expected.items()}, expected)
