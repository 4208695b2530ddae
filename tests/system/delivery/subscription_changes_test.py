# SPDX-License-Identifier: Apache-2.0
"""A request that follows a change of subscriptions sees that change, also if the partition commits it late."""

import concurrent.futures
import json
import signal

import pika

import harness

MISSING = 'missing'
LATE = 0.3  # seconds for which the followers stay frozen after the requests have started


class SubscriptionChanges(harness.Case):
    shared = dict(count=3, config={'failure': {'timeout': '30s', 'watchdog': '10m'}})

    def setUp(self):
        super().setUp()
        self.stream = self._testMethodName
        self.cluster.cli(f'mailbox create {self.stream} --stream')
        self.cluster.cli(f'publish {self.stream} x')
        self.node = self.cluster.leader(self.stream)

    def change(self, verb, options=''):
        self.node.cli(f'subscription {verb} {self.stream} billing {options}')

    def signal_followers(self, number):
        for node in self.cluster.running():
            if node is not self.node:
                node.signal(number, 'shard')

    def answers_after(self, changes, *requests):
        self.signal_followers(signal.SIGSTOP)
        with concurrent.futures.ThreadPoolExecutor(len(requests)) as pool:
            try:
                for change in changes:
                    self.change(*change)
                asked = {request.__name__: pool.submit(request) for request in requests}
                concurrent.futures.wait(asked.values(), timeout=LATE)
            finally:
                self.signal_followers(signal.SIGCONT)
        return {name: answer.result() for name, answer in asked.items()}

    def amqp_count(self, call):
        with self.node.pika() as connection:
            try:
                return call(connection.channel(), f'{self.stream}/billing').method.message_count
            except pika.exceptions.ChannelClosedByBroker as error:
                return MISSING if error.reply_code == 404 else error

    def passive(self):
        return self.amqp_count(lambda channel, queue: channel.queue_declare(queue, passive=True))

    def purge(self):
        return self.amqp_count(lambda channel, queue: channel.queue_purge(queue))

    def http(self):
        status, text = self.node.http(f'/api/queues/%2F/{self.stream}%2Fbilling')
        return MISSING if status == 404 else json.loads(text)['messages']

    def show(self):
        def replied():
            partition, = self.node.json(f'mailbox show {self.stream}')['partitions']
            return not partition.get('no_reply') and partition

        subscriptions = harness.until(replied, 'a reply of the leader')['subscriptions']
        return subscriptions[0]['ready'] if subscriptions else MISSING

    def peek(self):
        done = self.node.cli(f'mailbox peek {self.stream} --subscription billing --json', check=False)
        return MISSING if done.returncode else done.stdout.count('"offset"')

    def check_counts(self, changes, expected):
        answers = self.answers_after(changes, self.passive, self.http, self.show, self.peek)
        self.assertEqual(answers, dict.fromkeys(answers, expected))

    def subscribe_to_new_messages(self):
        self.change('create')
        harness.until(lambda: self.show() == 0, 'the subscription')

    def test_created(self):
        self.check_counts([('create', '--from first')], 1)

    def test_deleted(self):
        self.subscribe_to_new_messages()
        self.check_counts([('delete',)], MISSING)

    def test_replaced(self):
        self.subscribe_to_new_messages()
        self.check_counts([('delete',), ('create', '--from first')], 1)

    def test_created_and_purged(self):
        self.assertEqual(self.answers_after([('create', '--from first')], self.purge), dict(purge=1))


if __name__ == '__main__':
    harness.main()
