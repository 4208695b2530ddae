# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""A hung worker gets no retries, and a worker that works gets work: in each dispatch mode, over all partitions."""

import itertools
import json

import proton

import harness
from harness import until


class Worker:
    """A consumer of AMQP 0-9-1, which hangs until `works` is set."""

    def __init__(self, connection, queue, prefetch=250):
        self.works, self.tags = False, []
        self.channel = connection.channel()
        self.channel.basic_qos(prefetch_count=prefetch)
        self.channel.basic_consume(queue, self.on_message)

    def on_message(self, channel, method, *_):
        self.tags.append(method.delivery_tag)
        if self.works:
            channel.basic_ack(method.delivery_tag)


class Case(harness.Case):
    keys = itertools.count()

    def create(self, options, node='n1'):
        self.cluster.cli(f'mailbox create {self.name} --ack-timeout 1s --route key {options}')
        self.node = self.cluster[node]
        self.connection = self.node.pika()
        self.addCleanup(self.connection.close)

    def hung_worker(self, **options):
        return Worker(self.connection, self.name, **options)

    def healthy_worker(self):
        self.connection.channel().basic_consume(self.name, lambda *_: None, auto_ack=True)

    def publish(self, keys, each=1):
        for key in itertools.islice(self.keys, keys):
            self.cluster.cli(f'publish {self.name} job --key k{key} --count {each}')

    def states(self):
        return [s for p in self.cluster.json('mailbox show', self.name)['partitions'] for s in p['subscriptions']]

    def total(self, counter):
        return sum(s[counter] for s in self.states())

    def wait(self, check, what):
        until(lambda: self.connection.process_data_events(0.02) or check(), what)

    def wait_for_hung(self, count):
        self.wait(lambda: {sum(c['hung'] for c in s['consumers']) for s in self.states()} == {count},
                  f'{count} hung consumers in all partitions')

    def expect_all_done(self):
        self.wait(lambda: all(s['acked'] + s['dropped'] == s['published'] for s in self.states()), 'the last job')
        self.assertEqual(self.total('dropped'), 0)


class HungWorkers(Case):
    shared = {}

    def check_mode(self, mode, hung=1):
        self.create(f'--dispatch {mode} --partitions 3 --max-deliveries {hung + 1}')
        for _ in range(hung):
            self.hung_worker()
        self.healthy_worker()
        self.publish(6, each=20)
        self.expect_all_done()
        self.assertGreater(self.total('timed_out'), 0)

    def test_round_robin(self):
        self.check_mode('round-robin')

    def test_least_loaded(self):
        self.check_mode('least-loaded')

    def test_key(self):
        self.check_mode('key')

    def test_exclusive(self):
        self.check_mode('exclusive', hung=2)

    def test_one_healthy_worker_is_found_among_many(self):
        self.check_mode('round-robin', hung=12)

    def hang_for_long(self, options):
        """Returns a worker that is hung, and whose further leases do not run out."""
        self.create(f'--partitions 3 --max-deliveries 1 {options}')
        worker = self.hung_worker()
        self.publish(1)
        self.wait_for_hung(1)
        self.do('mailbox update @ --ack-timeout 1h')
        return worker

    def expect_batch(self, worker):
        self.wait(lambda: len(worker.tags) > 20, 'a batch')
        worker.channel.basic_ack(worker.tags[-1], multiple=True)
        self.wait_for_hung(0)

    def test_a_lone_worker_fills_its_batch(self):
        worker = self.hang_for_long('--dispatch exclusive')
        self.publish(4, each=5)
        self.expect_batch(worker)

    def check_batch_beside_full_workers(self, mode):
        worker = self.hang_for_long(f'--dispatch {mode}')
        for _ in range(9):  # too many for a leader to ask them all
            Worker(self.connection, self.name, prefetch=1)
        self.publish(13, each=5)
        self.expect_batch(worker)

    def test_a_batch_fills_beside_full_workers(self):
        self.check_batch_beside_full_workers('round-robin')

    def test_a_batch_fills_beside_full_workers_by_key(self):
        self.check_batch_beside_full_workers('key')

    def test_a_worker_that_retries_by_timeout_gets_jobs_again(self):
        self.create('--partitions 3')
        worker = self.hung_worker()
        self.publish(1)
        self.wait_for_hung(1)
        self.healthy_worker()
        self.expect_all_done()
        worker.works, worker.tags = True, []
        self.wait(lambda: self.publish(1) or len(worker.tags) >= 3, 'new jobs')
        self.wait_for_hung(0)

    def test_it_is_named_until_a_late_ack(self):
        self.create('--partitions 3')
        worker = self.hung_worker(prefetch=1)
        self.publish(1)
        self.wait_for_hung(1)
        findings = json.loads(self.node.cli('--json explain', self.name, check=False).stdout)['findings']
        host = self.states()[0]['consumers'][0]['host']
        self.assertIn(host, {f['code']: f['text'] for f in findings}['hung-consumer'])
        self.assertIn('; hung', self.node.cli('mailbox show', self.name).stdout)
        until(lambda: self.node.metric('mailroom_mailbox_hung_consumers', mailbox=self.name) == 1, 'the metric')
        self.node.cli('mailbox purge', self.name)
        worker.channel.basic_ack(worker.tags[0])
        self.wait_for_hung(0)

    def test_a_link_of_amqp_1_0_loses_its_role_and_recovers(self):
        self.create('--dispatch exclusive')
        connection = self.node.proton()
        receiver = connection.create_receiver(self.name, credit=50)
        self.publish(1, each=10)
        receiver.receive()
        self.wait_for_hung(1)
        self.healthy_worker()
        self.expect_all_done()
        receiver.settle(proton.Delivery.ACCEPTED)
        connection.create_sender(self.name)  # sends the outcome
        self.wait_for_hung(0)

    def test_the_state_outlasts_the_leader_and_the_gateway(self):
        self.create('')
        worker = self.hung_worker(prefetch=1)
        self.publish(1)
        self.wait_for_hung(1)
        for roles in (['shard'], ['gateway'], ['shard', 'gateway']):
            for role in roles:
                self.node.kill(role)
            self.wait_for_hung(1)
        self.assertEqual(len(worker.tags), 1)


if __name__ == '__main__':
    harness.main()
