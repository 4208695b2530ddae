# SPDX-License-Identifier: Apache-2.0
"""The default dedup window catches retries, and neither a job's next run nor what follows a purge."""

import json
import subprocess

import pika
import proton

import harness
import earlier
from harness import until

WITH_ID = pika.BasicProperties(headers={'x-deduplication-header': 'a'})
PLUGIN = {'x-message-deduplication': True}


class Case(harness.Case):
    def is_stored(self, options='--id a'):
        return not self.cluster.json(f'publish {self.name} x {options}')['duplicates']

    def published(self, name=None):
        partitions = self.cluster.json('mailbox show', name or self.name)['partitions']
        return sum(p['subscriptions'][0]['published'] + p['scheduled'] for p in partitions)

    def run_jobs(self, count, command, options=''):
        command = command.replace('@', self.name)
        return self.cluster.cli(f'consume {self.name} --count {count} --wait 10s {options} --exec', command)

    def worker(self):
        """Starts a C program, and returns a function that gives it orders."""
        library, program = earlier.with_new_library(), self.cluster.folder / 'recurs'
        if not program.exists():
            harness.run(['cc', '-I', harness.ROOT / 'client/include', '-o', program, *library['LD_PRELOAD'].split(),
                         harness.ROOT / 'tests/system/library/abi/recurs.c', '-L', harness.BUILD / 'client/lib',
                         '-lmailroom', '-pthread'])
        process = self.cluster.spawn([program, self.name], env=library, stdin=subprocess.PIPE)

        def ask(*orders):
            print(*orders, sep='\n', file=process.stdin, flush=True)
            return [process.stdout.readline().strip() for _ in orders]
        return ask


class Commands(Case):
    shared = {}

    def test_a_command_publishes_its_job_again(self):
        self.do('mailbox create @ --partitions 3')
        for job, options in enumerate(('', '--delay 50ms', '--at 2020-01-01T00:00Z')):
            self.do('mailbox purge @', f'publish @ x --id job{job} {options}')
            self.run_jobs(3, f'mailroom publish @ x --id "$MAILROOM_ID" {options}')

    def test_a_job_that_runs_twice_has_one_successor(self):
        self.do('mailbox create @ --priorities 2', 'publish @ x --id a --priority 1')
        for name, options in ('ready', ''), ('scheduled', '--delay 1h'):
            with self.subTest(name):
                before = self.published()
                self.run_jobs(1, f'for run in 1 2; do mailroom publish @ x --id a {options}; done')
                self.assertEqual(self.published(), before + 1)

    def test_each_subscription_gets_one_successor(self):
        self.do('mailbox create @', 'subscription create @ second', 'publish @ x --id a')
        for subscription in 'default', 'second':
            self.run_jobs(1, 'mailroom publish @ x --id a', f'--subscription {subscription}')
        self.assertEqual(self.published(), 2)

    def test_every_mailbox_of_an_exchange_gets_the_next_run(self):
        self.do('mailbox create @', 'mailbox create @.audit', 'mailbox create @.results',
                'exchange create @ --type direct', 'exchange bind @ @ --key job', 'exchange bind @ @.audit --key job',
                'exchange bind @ @.results --key result', *['publish job x --id a --exchange @'] * 2)
        self.run_jobs(3, 'for key in job result; do mailroom publish $key x --id a --exchange @; done')
        self.assertEqual([self.published(self.name + suffix) for suffix in ('', '.audit', '.results')], [4, 4, 1])

    def test_a_purge_ends_the_window_and_publish_reports_repeats(self):
        batch = 'publish @ x --count 20 --id a'
        self.do('mailbox create @ --partitions 3')
        self.assertEqual(self.do(batch).stderr, '')
        self.assertEqual(self.do('publish @ x --count 21 --id a').stderr,
                         'mailroom publish: left out 20 of 21 messages as repeats\n')
        self.assertEqual(self.do('mailbox purge @', batch).stderr, '')
        with self.cluster['n1'].pika() as connection:
            self.assertEqual(connection.channel().queue_purge(self.name).method.message_count, 20)
        self.assertEqual(self.do(batch).stderr, '')
        self.assertIn('20 of 20', self.do(batch).stderr)


class Programs(Case):
    shared = {}

    def test_a_c_program_publishes_before_and_after_its_ack(self):
        self.do('mailbox create @ --partitions 3')
        self.assertEqual(self.worker()('publish a', 'publish a', 'take 1', 'publish a', 'publish a', 'ack',
                                       'take 1', 'ack', 'publish a', 'take 1', 'nack', 'publish a'),
                         ['stored', 'repeat', 'a', 'stored', 'repeat', 'done',
                          'a', 'done', 'stored', 'a', 'done', 'repeat'])

    def test_a_worker_repeats_a_job_that_another_one_has_done(self):
        self.do('mailbox create @', 'publish @ x --id a')
        self.cluster.consume(self.name, 1)
        self.assertEqual(self.worker()('publish b', 'take 1', 'publish a'), ['stored', 'b', 'repeat'])

    def test_a_worker_that_has_forgotten_a_job_does_not_lose_its_next_run(self):
        self.do('mailbox create @', 'publish @ x --id a', 'publish @ x --id b --count 70000')
        worker = self.worker()
        self.assertEqual(worker('take 70001', 'publish a'), ['b.70000', 'stored'])
        self.assertEqual(self.published(), 70002)
        # If a slow shard makes the gateway send the batch again, the receipt no longer says that the id was known.
        self.assertIn(worker('publish a'), (['repeat'], ['stored']))
        self.assertEqual(self.published(), 70002)

    def test_only_the_amqp_connection_that_got_the_job_is_its_worker(self):
        self.do('mailbox create @')
        with self.cluster['n1'].pika() as worker, self.cluster['n1'].pika() as other:
            taking, own, foreign = worker.channel(), worker.channel(), other.channel()

            def publish(channel):
                channel.basic_publish('', self.name, 'x', WITH_ID)
                return self.published()

            own.confirm_delivery()
            foreign.confirm_delivery()
            foreign.basic_get(self.name)
            self.assertEqual(publish(foreign), 1)
            taking.basic_get(self.name, auto_ack=True)
            self.assertEqual([publish(foreign), publish(own), publish(own)], [1, 2, 2])
            taking.basic_qos(prefetch_count=1)
            next(taking.consume(self.name))
            self.assertEqual([publish(foreign), publish(own), publish(own)], [2, 3, 3])

    def test_an_amqp_10_connection_publishes_its_job_again(self):
        self.do('mailbox create @')
        connection = self.cluster['n1'].proton()
        self.addCleanup(connection.close)
        sender = connection.create_sender(f'/queues/{self.name}')
        job = proton.Message(body='x', properties={'x-deduplication-header': 'a'})
        sender.send(job)
        sender.send(job)
        receiver = connection.create_receiver(f'/queues/{self.name}', credit=1)
        for run in 1, 2, 3:
            receiver.receive()
            self.assertEqual(self.published(), run)
            receiver.accept()
            sender.send(job)


class Failures(Case):
    def test_the_rule_outlasts_a_failover_and_a_restart(self):
        self.cluster = self.start(3)
        self.do('mailbox create @', 'publish @ x --id purged', 'mailbox purge @', 'publish @ x --id a')
        ask = self.worker()
        self.assertEqual(ask('take 1', 'ack'), ['a', 'done'])
        self.cluster.leader(self.name).kill()
        self.assertFalse(self.is_stored())
        self.assertEqual(ask('publish a', 'take 1', 'ack'), ['stored', 'a', 'done'])
        self.cluster.restart()
        self.assertFalse(self.is_stored())
        self.assertEqual(ask('publish a', 'publish a'), ['stored', 'repeat'])
        self.assertTrue(self.is_stored('--id purged'))


class PluginQueues(harness.Case):
    shared = {}

    def declare(self, name, arguments):
        with self.cluster['n1'].pika() as connection:
            connection.channel().queue_declare(name, durable=True, arguments=arguments)

    def test_a_new_queue_needs_a_window(self):
        for arguments in PLUGIN, {'x-message-deduplication': 'true'}, {**PLUGIN, 'x-cache-ttl': 0}:
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '406.*add x-cache-ttl'):
                self.declare(self.name, arguments)
        self.declare(self.name, {**PLUGIN, 'x-cache-ttl': 1000})
        self.declare(self.name + '-off', {'x-message-deduplication': False})

    def test_an_export_and_an_existing_queue_only_warn(self):
        export = {'rabbit_version': '4.2.0', 'queues': [
            {'name': self.name, 'vhost': '/', 'durable': True, 'auto_delete': False, 'arguments': PLUGIN}]}
        self.assertIn('x-message-deduplication', self.do('definitions apply -', input=json.dumps(export)).stdout)
        self.declare(self.name, PLUGIN)
        until(lambda: 'x-message-deduplication that has no effect' in self.cluster['n1'].log())


class Returns(harness.Case):
    shared = dict(count=1)

    def test_a_redriven_job_has_its_successor_in_any_partition(self):
        self.do('mailbox create @ --partitions 4', 'publish @ tick --id job --count 12')
        self.do('consume @ --count 12 --exec "exit 65"', check=False)
        until(lambda: len(self.do('mailbox peek @.aside --count 20').stdout.split()) == 12, 'the letters')
        self.do('mailbox redrive @.aside')
        again = f'{harness.MAILROOM} publish {self.name} tick --id $MAILROOM_ID'
        result = self.cluster.cli('consume', self.name, '--count=12', '--exec', again)
        self.assertNotIn('left out', result.stderr)
        self.assertEqual(len(self.cluster.consume(self.name, 12)), 12)


if __name__ == '__main__':
    harness.main()
