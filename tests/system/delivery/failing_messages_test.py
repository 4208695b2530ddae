# SPDX-License-Identifier: Apache-2.0
"""A message that fails again and again is named, and setting it aside never destroys it."""

import re

import pika

import harness
from harness import until


class Failing(harness.Case):
    shared = dict(count=3, tls=True)

    def verdict(self, *name):
        return self.cluster.json('explain', *name)['verdict']

    def bodies(self, *name):
        return self.cluster.cli('mailbox peek', *name).stdout.split()

    def test_the_advice_frees_the_queue(self):
        queue, host = 'für a/b', ('--vhost', 'shop')
        channel = self.enterContext(self.cluster['n1'].pika(virtual_host='shop')).channel()
        channel.confirm_delivery()
        channel.queue_declare(queue, durable=True,
                              arguments={'x-queue-type': 'quorum', 'x-dead-letter-exchange': 'amq.direct'})
        channel.queue_bind(queue, 'amq.topic', '#')
        for body in 'bad', 'good':
            channel.basic_publish('amq.topic', 'the.key', body, pika.BasicProperties(headers={'n': 1}))
        channel.basic_qos(prefetch_count=1)
        deliveries = channel.consume(queue)
        held = next(deliveries)
        for failures in range(10):
            if failures == 9:
                self.assertNotEqual(self.verdict(queue, *host)['state'], 'failing')
            channel.basic_nack(held[0].delivery_tag)
            held = next(deliveries)
        verdict = self.verdict(queue, *host)
        self.assertEqual((verdict['state'], verdict['level'], held[2]), ('failing', 'attention', b'bad'))
        command = re.search("'mailroom (.*?)'", verdict['advice'])[1]
        target = self.cluster.json(command)['target']
        channel.basic_nack(held[0].delivery_tag)
        held = next(deliveries)
        self.assertEqual(held[2], b'good')
        until(lambda: self.cluster.cli(command, check=False).returncode, 'the end of the move')
        channel.basic_ack(held[0].delivery_tag)
        self.assertEqual(self.verdict(queue + '.aside', *host)['state'], 'dead-letters')
        self.assertEqual(self.cluster.json('mailbox redrive', target)['moved'], 1)
        method, properties, body = next(deliveries)
        self.assertEqual((method.routing_key, properties.headers['n'], body), ('the.key', 1, b'bad'))

    def test_the_advice_finds_a_poison_message_among_good_jobs(self):
        def crash(prefetch):
            """The worker acks the jobs before the bad one only if it holds one at a time."""
            with connection.channel() as channel:
                channel.basic_qos(prefetch_count=prefetch)
                for count, (method, _, body) in enumerate(channel.consume(self.name), 1):
                    if prefetch == 1 and body != b'bad':
                        channel.basic_ack(method.delivery_tag)
                    elif count >= prefetch:
                        break
            until(lambda: not self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]
                  ['leased'], 'the return of the jobs')
        connection = self.enterContext(self.cluster['n1'].pika())
        self.do('mailbox create @', 'publish @ first second bad last')
        for _ in range(10):
            crash(4)
        self.assertIn('may be a good job', self.verdict(self.name)['advice'])
        until(lambda: crash(1) or self.verdict(self.name)['state'] == 'failing', 'the next verdict')
        command = re.search("'mailroom (.*?)'", self.verdict(self.name)['advice'])[1]
        self.cluster.cli(command)
        self.assertEqual(harness.bodies(self.cluster.consume(f'{self.name}.aside', 1)), ['bad'])

    def test_workers_that_leave(self):
        def work_once(acks):
            with connection.channel() as channel:
                taken = []
                channel.basic_consume('short', lambda _, method, *__: taken.append(method.delivery_tag))
                until(lambda: connection.process_data_events(0.01) or taken, 'a delivery')
                if acks:
                    channel.basic_ack(taken[0])
        connection = self.enterContext(self.cluster['n1'].pika())
        self.cluster.cli('mailbox create short')
        self.cluster.cli('publish short job --count 40')
        for acks in True, False:
            for _ in range(14):
                work_once(acks)
            self.assertEqual(self.verdict('short')['state'] == 'failing', not acks)

    def test_it_waits_for_room_through_a_failover_and_new_settings(self):
        for line in ('mailbox create jobs', 'mailbox create jobs.aside --max-messages 1 --overflow reject',
                     'publish jobs.aside old', 'subscription create jobs audit', 'publish jobs a b c',
                     'mailbox set-aside jobs --offset 1', 'mailbox update jobs --dead-letter-exchange amq.fanout'):
            self.cluster.cli(line)
        self.cluster.leader('jobs').kill('shard')
        self.assertEqual([m['body'] for m in self.cluster.consume('jobs', 2)], ['a', 'c'])
        self.assertEqual([m['body'] for m in self.cluster.consume('jobs.aside', 2)], ['old', 'b'])
        self.assertEqual(self.bodies('jobs', '--subscription', 'audit'), ['a', 'b', 'c'])

    def test_a_policy_does_not_drop_what_was_set_aside(self):
        self.cluster.cli('policy set cap ^capped --max-messages 2 --overflow drop-oldest')
        self.cluster.cli('mailbox create capped')
        for offset in range(3):
            self.cluster.cli(f'publish capped {offset}')
            self.cluster.cli(f'mailbox set-aside capped --offset {offset}')
        self.assertEqual([m['body'] for m in self.cluster.consume('capped.aside', 3)], ['0', '1', '2'])
        self.cluster.cli('policy set cap ^capped.aside --ttl 1m --operator')
        self.cluster.cli('publish capped 3')
        self.assertIn('ttl', self.cluster.cli('mailbox set-aside capped --offset 3', check=False).stderr)

    def test_mistakes_change_nothing(self):
        self.cluster.cli('mailbox create kept')
        self.cluster.cli('publish kept one')
        reader = self.cluster.user('reader', '--observe --consume kept*')
        narrow = self.cluster.user('narrow', '--observe --manage kept.*')
        for options, user, error in (('--offset 1', None, 'no such message'), ('', None, '--offset'),
                                     ('--offset 0 --partition 1', None, 'no such partition'),
                                     ('--offset 0 --subscription x', None, 'subscription'),
                                     ('--offset 0', reader, 'may not'), ('--offset 0', narrow, 'may not')):
            self.assertIn(error, self.cluster.cli(f'mailbox set-aside kept {options}', user=user, check=False).stderr)
        self.assertEqual(self.bodies('kept'), ['one'])
        self.assertNotIn('kept.aside', self.cluster.cli('mailbox list').stdout)


if __name__ == '__main__':
    harness.main()
