# SPDX-License-Identifier: Apache-2.0
"""A stream with a subscription that nobody reads: an operator policy's size holds, and the subscription is named."""

import json

import proton
from pika import spec

import harness
import earlier
import lean
from harness import until

BODY, CAP = 'x' * 10_000, 25_000
FIT = 3  # the last of these messages passes the cap
SET_CAP = f'policy set @ ^@$ --operator --apply-to streams --yes --retain {CAP}B'


class Case(harness.Case):
    def create(self, options=''):
        self.do(f'mailbox create @ --stream {options}', 'subscription create @ old')

    def publish(self, count, options=''):
        """Each message is a batch of its own."""
        for _ in range(count):
            self.do(f'publish @ {BODY} {options}')

    def fill(self):
        self.create()
        self.do(SET_CAP)
        self.publish(FIT)
        self.await_full()

    def partition(self):
        return self.cluster.json('mailbox show', self.name)['partitions'][0]

    def await_full(self):
        until(lambda: self.partition()['reason'] == 'mailbox-full', 'a full stream')

    def assert_waits(self, options=''):
        def refused():
            result = self.do(f'--timeout 500ms publish @ late {options}', check=False)
            self.assertNotEqual(result.returncode, 0)
            return 'operator policy' in result.stderr
        self.await_full()
        until(refused, 'an error that names the policy')

    def read(self, count, subscription='old'):
        return [m['body'] for m in self.cluster.consume(self.name, count, '--subscription', subscription)]

    def findings(self, code):
        return [f for f in self.cluster.json('explain', self.name, check=False)['findings'] if f['code'] == code]

    def waiting_publisher(self, exchange='', node=None):
        """An AMQP 0-9-1 connection that is blocked with one message."""
        node = node or self.cluster.nodes[0]
        connection = lean.Connection((node.address, node.amqp_port), capabilities={'connection.blocked': True})
        self.addCleanup(connection.drop)
        connection.call(spec.Confirm.Select())
        connection.publish(exchange, self.name, body=b'waited')
        self.assertIsInstance(connection.reply(), spec.Connection.Blocked)
        return connection

    def await_confirm(self, connection):
        while not isinstance(reply := connection.reply(), spec.Basic.Ack):
            self.assertNotIsInstance(reply, spec.Basic.Nack)


class Cap(Case):
    shared = dict(count=3)

    def assert_named(self, *subscriptions):
        until(lambda: {f['subscription'] for f in self.findings('exceeds-retention')} == set(subscriptions),
              f'findings about {subscriptions}')

    def metric(self, subscription):
        return self.cluster.controller().metric('mailroom_mailbox_exceeds_retention', mailbox=self.name,
                                                subscription=subscription)

    def test_every_way_in_waits_and_loses_nothing(self):
        self.fill()
        self.do('exchange create @ --type fanout', 'exchange bind @ @',
                'mailbox create @.source --ttl 1ms --dead-letter @ --dead-letter-on expired', 'publish @.source dead')
        library = self.cluster.background(f'publish {self.name} library')
        publishers = self.waiting_publisher(), self.waiting_publisher(self.name)
        amqp10 = self.cluster.nodes[1].proton()
        self.addCleanup(amqp10.close)
        sender = amqp10.create_sender(self.name)
        delivery = sender.link.send(proton.Message(body=b'amqp10', inferred=True))
        self.assertRaises(proton.Timeout, amqp10.wait, lambda: delivery.settled, timeout=0.3)
        self.assert_waits('--delay 1h')
        until(lambda: f"'mailroom explain {self.name}'" in self.do('explain @.source', check=False).stdout)
        self.assertEqual(self.partition()['messages'], FIT)

        self.assertCountEqual(self.read(FIT + 5), [BODY] * FIT + ['dead', 'library', 'waited', 'waited', 'amqp10'])
        self.assertEqual(library.wait(harness.PATIENCE), 0)
        for publisher in publishers:
            self.await_confirm(publisher)
        amqp10.wait(lambda: delivery.remote_state == delivery.ACCEPTED)

    def test_only_the_slowest_subscription_counts(self):
        self.create('--retain 1000B')
        self.assertNotIn('no effect', self.do('subscription create @ current', SET_CAP).stderr)
        self.publish(FIT)
        self.read(FIT, 'current')
        self.assert_waits()
        self.assert_named('old')
        self.assertIn(f"operator policy '{self.name}'", self.findings('mailbox-full')[0]['advice'])
        publisher = self.waiting_publisher()
        self.do('subscription delete @ old')
        self.await_confirm(publisher)
        until(lambda: self.partition()['retained'] == 0, 'retention')

    def test_settled_messages_hold_up_nobody(self):
        self.do('mailbox create @ --stream', SET_CAP, f'publish @ {BODY} --count 50', 'subscription create @ old')
        for _ in range(2 * FIT):
            self.publish(1)
            self.read(1)
        until(lambda: self.partition()['retained'] == FIT - 1, 'retention')
        self.assert_named()

    def test_a_policy_is_set_changed_and_deleted(self):
        self.create('--retain 1000B')
        self.publish(FIT + 1)
        policy = dict(component='operator_policy', vhost='/', name=self.name,
                      value={'pattern': f'^{self.name}$', 'definition': {'max-length-bytes': CAP}})
        self.do('definitions apply -', input=json.dumps(dict(rabbit_version='4.2.5', parameters=[policy])))
        for change in f'{SET_CAP[:-1]}0B', 'policy delete @ --operator':
            self.do('mailbox update @ --retain 1GiB')
            self.await_full()
            publisher = self.waiting_publisher()
            self.do(change)
            self.await_confirm(publisher)
            self.do(SET_CAP)
        self.assertEqual(self.read(FIT + 3), [BODY] * (FIT + 1) + ['waited'] * 2)

    def test_scheduled_messages_hold_up_only_their_kind(self):
        self.create()
        self.do(SET_CAP)
        self.publish(FIT, '--delay 1h')
        self.assert_waits('--delay 1h')
        self.publish(1)

    def test_other_sizes_only_name_the_subscriptions(self):
        self.create(f'--retain {CAP}B')
        self.do(SET_CAP.replace('--operator', ''), 'policy set @ ^@$ --operator --retain 1d')
        for subscription, count in ('later', 1), ('current', FIT):
            self.publish(count)
            self.do(f'subscription create @ {subscription}')
        self.publish(1)
        self.assert_named('old', 'later')
        until(lambda: (self.metric('old'), self.metric('current')) == (1, 0), 'the metric of the alert')

    def test_an_age_names_the_subscription(self):
        self.create('--retain 10ms')
        self.publish(1)
        self.assert_named('old')

    def test_a_mailbox_that_is_no_stream_has_no_cap(self):
        self.do('mailbox create @ --partitions 2', 'policy set @ ^@$ --operator --retain 1000B')
        self.publish(2 * FIT)
        self.assert_named()

    def test_the_cap_survives_failures(self):
        self.fill()
        self.cluster.restart()
        leader = self.cluster.leader(self.name)
        publisher = self.waiting_publisher(node=next(node for node in self.cluster.nodes if node is not leader))
        leader.kill()
        self.assert_waits()
        self.assertEqual(self.read(FIT), [BODY] * FIT)
        self.await_confirm(publisher)


class Upgrade(Case):
    def test_a_policy_of_release_0_4_holds(self):
        earlier.V0_4.build()
        self.cluster = self.start(1, program=earlier.V0_4.mailroomd)
        node, = self.cluster.nodes
        self.create()
        self.do(SET_CAP)
        self.publish(3 * FIT)
        node.program = harness.MAILROOMD
        self.cluster.restart()
        self.assert_waits()
        self.assertIn('mailbox-full', self.do('--json explain @', check=False).stdout)
        self.assertEqual(self.read(3 * FIT), [BODY] * 3 * FIT)
        self.publish(1)


if __name__ == '__main__':
    harness.main()
