# SPDX-License-Identifier: Apache-2.0
"""The leader says why messages wait, and `explain` passes that on."""

import json

import harness
from harness import until


class Waits(harness.Case):
    shared = dict(count=3)

    def setUp(self):
        super().setUp()
        self.connection = self.enterContext(self.cluster['n1'].pika())

    def consume(self, prefetch, **options):
        """Returns the channel, the consumer's tag, and the growing list of its delivery tags."""
        channel, got = self.connection.channel(), []
        channel.basic_qos(prefetch_count=prefetch)
        tag = channel.basic_consume(self.name, lambda _, method, *__: got.append(method.delivery_tag), **options)
        return channel, tag, got

    def await_deliveries(self, got, count):
        until(lambda: self.connection.process_data_events(0.02) or len(got) == count, f'{count} deliveries')

    def hold_one_of_six(self, single_active=True, **options):
        arguments = {'x-single-active-consumer': single_active}
        self.connection.channel().queue_declare(self.name, durable=True, arguments=arguments)
        self.do('publish @ a b c d e f')
        channel, tag, got = self.consume(1, **options)
        self.await_deliveries(got, 1)
        return channel, tag, got

    def await_wait(self, wait, reason):
        def shown():
            return self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions']
        until(lambda: [(s['wait'], s['reason']) for s in shown()] == [(wait, reason)], wait)

    def explanation(self, **verdict):
        def matching():
            text = self.cluster.cli('--json explain', self.name, check=False).stdout
            return verdict.items() <= json.loads(text)['verdict'].items() and text
        return until(matching, f'the verdict {verdict}')

    def test_a_standby_cannot_help_the_active_consumer(self):
        self.hold_one_of_six()
        self.consume(10)
        self.await_wait('active-busy', 'no-credit')
        text = self.explanation(state='no-credit', level='attention')
        self.assertIn('only the single active consumer', text)
        self.assertNotRegex(text, 'no consumer has credit|start more consumers')

    def test_the_successor_waits_for_a_consumer_that_has_cancelled(self):
        channel, tag, held = self.hold_one_of_six()
        _, _, got = self.consume(10)
        channel.basic_cancel(tag)
        self.await_wait('handover', '')
        text = self.explanation(state='handover')
        self.assertIn('5 messages wait; the previous active consumer still holds', text)
        self.assertNotRegex(text, 'no consumer has credit|start more consumers')
        self.assertIn('wait: handover', self.do('mailbox show @').stdout)
        channel.basic_ack(held[0])
        self.await_deliveries(got, 5)
        self.await_wait('', '')

    def test_another_consumer_replaces_a_hung_active_one(self):
        self.do('mailbox create @ --dispatch exclusive --ack-timeout 1s', 'publish @ a b c')
        self.consume(1)
        self.await_wait('no-credit', 'no-credit')
        self.do('mailbox update @ --ack-timeout 1m')
        self.assertEqual(harness.bodies(self.cluster.consume(self.name, 3)), list('abc'))

    def test_nobody_can_join_an_exclusive_consumer(self):
        self.hold_one_of_six(single_active=False, exclusive=True)
        self.await_wait('active-busy', 'no-credit')

    def test_an_ordinary_queue_lacks_credit(self):
        self.hold_one_of_six(single_active=False)
        self.await_wait('no-credit', 'no-credit')
        self.assertIn('no consumer has credit', self.explanation(state='no-credit'))

    def test_the_dashboard_has_the_labels(self):
        self.assertIn('"handover": "Waits for the previous consumer"', self.cluster['n1'].http('/states.js')[1])


if __name__ == '__main__':
    harness.main()
