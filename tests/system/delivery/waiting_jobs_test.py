# SPDX-License-Identifier: Apache-2.0
"""A job waits only for a worker that has it, and only that worker can commit it."""

import contextlib
import signal
import subprocess

import amqp
import pika
from pika.spec import Basic, Tx

import harness
from lean import guest, reply

TASK = pika.BasicProperties(headers={'task': 'tasks.add', 'id': '1', 'lang': 'py', 'root_id': '1'})


class Case(harness.Case):
    shared = dict(count=3, config={'failure': {'watchdog': '60s'}})

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def wire(self, *methods, node=None):
        wire = self.enterContext(contextlib.closing(guest(node or self.node)))
        wire.send_on(1, *methods)
        wire.methods(len(methods))
        return wire

    def state(self, mailbox):
        return self.cluster.json('mailbox show', mailbox)['partitions'][0]['subscriptions'][0]


class Prefetch(Case):
    def setUp(self):
        super().setUp()
        self.channel = self.enterContext(self.node.pika()).channel()
        self.channel.confirm_delivery()
        self.channel.exchange_declare(self.name, 'fanout')
        self.queues = [f'{self.name}.{n}' for n in range(6)]
        for queue in self.queues:
            self.channel.queue_declare(queue, durable=True)
            self.channel.queue_bind(queue, self.name)

    def broadcast(self, properties=None):
        self.channel.basic_publish(self.name, '', 'job', properties)

    def worker(self, shared):
        return self.wire(Basic.Qos(0, 1, shared), *(Basic.Consume(queue=q, consumer_tag=q) for q in self.queues))

    def await_ready(self, count):
        def ready():
            return sum(self.channel.queue_declare(q, passive=True).method.message_count for q in self.queues)
        harness.until(lambda: ready() == count, f'{count} ready jobs')

    def python_worker(self, jobs, properties=None, pidbox=False):
        """Uses basic.qos as Celery does, and receives so many jobs of a broadcast."""
        connection = self.enterContext(amqp.Connection(f'{self.node.address}:{self.node.amqp_port}'))
        channel, got = connection.channel(), []
        if pidbox:
            connection.channel().basic_consume(channel.queue_declare('w@host.celery.pidbox').queue, no_ack=True)
        channel.basic_qos(0, 1, False)
        for queue in self.queues:
            channel.basic_consume(queue, callback=got.append)
        self.broadcast(properties)
        while len(got) < jobs:
            connection.drain_events(harness.PATIENCE)
        self.await_ready(len(self.queues) - jobs)

    def test_celery_is_known_by_its_tasks(self):
        self.python_worker(1, TASK)

    def test_celery_is_known_by_its_remote_control(self):
        self.python_worker(1, pidbox=True)

    def test_other_programs_with_its_library_have_a_limit_per_consumer(self):
        self.python_worker(len(self.queues), pika.BasicProperties(headers={'task': 'mine', 'id': '1'}))

    def test_other_libraries_have_a_limit_per_consumer(self):
        worker = self.worker(shared=False)
        self.broadcast(TASK)
        self.assertCountEqual([reply(worker, 'Basic.Deliver').consumer_tag for _ in self.queues], self.queues)

    def test_jobs_without_a_place_are_ready_for_others(self):
        worker = self.worker(shared=True)
        self.broadcast()
        for left in reversed(range(len(self.queues))):
            job = reply(worker, 'Basic.Deliver')
            self.assertFalse(job.redelivered)
            self.await_ready(left)
            worker.send_on(1, Basic.Ack(job.delivery_tag))

    def test_a_client_that_does_not_read_keeps_what_is_within_its_prefetch(self):
        large, clock, count = self.queues[0], self.queues[1], 20
        self.channel.queue_declare(self.name, durable=True, arguments={'x-max-length': 1})
        busy = self.wire(Basic.Qos(0, count), Basic.Consume(queue=large), Basic.Consume(queue=self.name))
        self.channel.basic_publish('', large, bytes(8_000_000))
        harness.until(lambda: self.state(large)['leased'], 'the delivery that fills the connection')
        for sent in range(1, count + 1):
            self.channel.basic_publish('', self.name, 'job')
            harness.until(lambda sent=sent: self.state(self.name)['leased'] == sent, 'the lease')
        self.cluster.cli('publish --delay 2s', clock, 'tick')
        self.cluster.consume(clock, 1)
        self.assertEqual(self.state(self.name)['leased'], count)
        self.assertFalse(any(reply(busy, 'Basic.Deliver').redelivered for _ in range(count + 1)))


class Memory(Case):
    shared = dict(config={'limits': {'memory': '64MiB'}})

    def fill(self, consume):
        """Gives each of many consumers a large message, and checks that most stay in their queues."""
        channel = self.enterContext(self.node.pika()).channel()
        channel.confirm_delivery()
        queues = [channel.queue_declare(f'{self.name}.{n}', durable=True).method.queue for n in range(30)]
        consumers = consume(queues)
        for queue in queues:
            channel.basic_publish('', queue, bytes(2 << 20))
        self.assertLess(sum(self.state(queue)['leased'] for queue in queues), 20)
        reader = self.wire(Basic.Consume(queue=queues[-1]))
        self.assertFalse(reply(reader, 'Basic.Deliver').redelivered)
        return consumers

    def test_a_client_that_does_not_read_gets_the_rest_later(self):
        busy = self.fill(lambda queues: self.wire(*(Basic.Consume(queue=queue) for queue in queues)))
        self.assertFalse(any(reply(busy, 'Basic.Deliver').redelivered for _ in range(29)))

    def test_so_does_a_client_of_amqp_1_0(self):
        busy = self.enterContext(contextlib.closing(self.node.proton()))
        receivers = self.fill(lambda queues: [busy.create_receiver(queue, credit=1) for queue in queues])
        for receiver in receivers[:-1]:
            self.assertEqual(receiver.receive().delivery_count, 0)


class Leases(Case):
    def create(self, timeout):
        self.cluster.cli('mailbox create --ack-timeout', timeout, self.name)
        self.cluster.cli('publish', self.name, 'job')
        self.leader = self.cluster.leader(self.name)
        self.node, self.other = (node for node in self.cluster.nodes if node is not self.leader)

    def take(self, node=None):
        worker = self.wire(Tx.Select(), node=node)

        def got():
            worker.send_on(1, Basic.Get(queue=self.name))
            return worker.methods(1) == ['Basic.GetOk']
        harness.until(got, 'the job')
        return worker

    def commit(self, worker):
        worker.send_on(1, Basic.Ack(1), Tx.Commit())
        return worker.methods(1) == ['Tx.CommitOk']

    def test_a_commit_after_the_timeout_fails(self):
        self.create('1s')
        late = self.take()
        self.cluster.cli('mailbox update --ack-timeout 10m', self.name)
        self.assertTrue(self.commit(self.take()))
        self.assertFalse(self.commit(late))

    def test_a_commit_after_an_absence_fails_also_at_a_new_leader(self):
        self.create('10m')
        late = self.take()
        self.node.signal(signal.SIGSTOP, 'amqp')
        self.node.kill('gateway')
        self.assertTrue(self.commit(self.take(self.other)))
        self.leader.kill('shard')
        self.node.signal(signal.SIGCONT, 'amqp')
        self.assertFalse(self.commit(late))

    def test_a_commit_that_is_sent_again_succeeds(self):
        self.create('10m')
        self.take().close()
        worker = self.take()
        self.leader.signal(signal.SIGSTOP, 'shard')
        worker.send_on(1, Basic.Ack(1), Tx.Commit())
        self.leader.kill('shard')
        self.assertEqual(worker.methods(1), ['Tx.CommitOk'])

    def test_a_commit_of_a_purged_job_succeeds(self):
        self.create('10m')
        worker = self.take()
        self.cluster.cli('mailbox purge', self.name)
        self.assertTrue(self.commit(worker))

    def test_a_worker_renews_by_a_lowered_timeout(self):
        self.create('10m')
        worker = self.node.background('consume --jobs 1 --exec', 'sleep 600', self.name, stderr=subprocess.DEVNULL)
        self.addCleanup(harness.end, worker)
        harness.until(lambda: self.state(self.name)['leased'], 'the start of the job')
        self.cluster.cli('mailbox update --ack-timeout 4s', self.name)
        self.leader.kill('shard')
        self.cluster.cli('publish', self.name, 'clock')
        self.take()  # its lease begins after the job's, and runs out
        self.assertEqual(self.cluster.consume(self.name, 1)[0]['offset'], 1)
        self.assertEqual(self.state(self.name)['redelivered'], 1)


if __name__ == '__main__':
    harness.main()
