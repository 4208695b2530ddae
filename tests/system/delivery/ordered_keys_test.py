# SPDX-License-Identifier: Apache-2.0
"""Ordered keys: the order outlasts a leader and a worker, and `explain` names what holds a key up."""

import json
import re

import harness
from harness import until


class Worker:
    """An AMQP consumer with room for many messages. A body is its key and a number, such as a0."""

    def __init__(self, connection, mailbox):
        self.connection, self.channel = connection, connection.channel()
        self.got, self.held = [], {}
        self.channel.basic_qos(prefetch_count=100)
        self.channel.basic_consume(mailbox, self.on_message)

    def on_message(self, _, method, __, body):
        self.got.append(body.decode())
        self.held[body.decode()] = method.delivery_tag

    def await_messages(self, *bodies):
        until(lambda: self.connection.process_data_events(0.02) or self.held.keys() >= set(bodies), f'{bodies}')

    def ack(self, *bodies):
        self.await_messages(*bodies)
        for body in bodies:
            self.channel.basic_ack(self.held.pop(body))

    def got_of(self, key):
        return [body for body in self.got if body.startswith(key)]


class OrderedKeys(harness.Case):
    shared = dict(count=3)

    def worker(self, node=None):
        return Worker(self.enterContext((node or self.cluster['n1']).pika()), self.name)

    def explanation(self, state):
        def matching():
            result = json.loads(self.cluster.cli('--json explain', self.name, check=False).stdout)
            return result['verdict']['state'] == state and result
        return until(matching, f'the state {state}')

    def test_the_order_outlasts_the_leader(self):
        self.do('mailbox create @ --ordered-keys', 'publish @ --key a a0 a1 a2', 'publish @ --key b b0 b1 b2')
        leader = self.cluster.leader(self.name)
        worker = self.worker(next(node for node in self.cluster.nodes if node is not leader))
        worker.ack('a0')
        worker.await_messages('a1', 'b0')
        leader.kill()
        self.cluster.leader(self.name)
        self.do('publish @ --key c c0')
        worker.await_messages('c0')  # so the new leader has looked at all earlier messages
        self.assertEqual(set(worker.got), {'a0', 'a1', 'b0', 'c0'})
        for body in 'a1', 'b0', 'a2', 'b1', 'b2':
            worker.ack(body)
        for key in 'ab':
            self.assertEqual(worker.got_of(key), sorted(worker.got_of(key)))

    def test_the_job_of_a_killed_worker_comes_first_again(self):
        self.do('mailbox create @ --ordered-keys --partitions 2', 'publish @ --key a a0 a1')
        stuck = self.cluster.background('consume --jobs 4 --exec "cat; echo; exec sleep 600"', self.name)
        self.assertEqual(stuck.stdout.readline(), 'a0\n')
        worker = self.worker()
        harness.end(stuck)
        worker.await_messages('a0')
        self.do('publish @ --key b b0')
        worker.ack('b0')
        self.assertEqual(worker.got, ['a0', 'b0'])
        worker.ack('a0')
        worker.ack('a1')

    def test_explain_names_the_message_that_holds_a_key_up(self):
        self.do('mailbox create @ --ordered-keys --partitions 4 --retry-backoff 1h..1h',
                'publish @ --key b b0 b1 b2 b3')
        partitions = self.cluster.json('mailbox show', self.name)['partitions']
        partition = next(p['partition'] for p in partitions if p['messages'])
        self.assertNotEqual(partition, 0, 'a missing number would pass too')
        named = f'message {partition}/1 holds up 2 messages with the same key'
        worker = self.worker()
        worker.ack('b0')
        worker.await_messages('b1')
        self.assertIn(named, self.explanation('key-blocked')['findings'][0]['text'])
        worker.channel.basic_nack(worker.held.pop('b1'))
        explanation = self.explanation('delayed')
        self.assertEqual(explanation['verdict']['key_holder'],
                         dict(partition=partition, offset=1, returns=1, waiting=2))
        finding = explanation['findings'][0]
        self.assertIn(named + ', and has come back 1 time', finding['text'])
        self.cluster.cli(re.search("'mailroom (.*?)'", finding['advice'])[1])
        worker.ack('b2')
        until(lambda: self.do('mailbox peek @.aside').stdout == 'b1\n', 'the message that was set aside')

    def test_a_long_line_holds_up_no_other_key(self):
        self.do('mailbox create @ --ordered-keys', 'publish @ --key hot --count 200000 hot',
                'publish @ --key other other')
        self.worker().await_messages('hot', 'other')


if __name__ == '__main__':
    harness.main()
