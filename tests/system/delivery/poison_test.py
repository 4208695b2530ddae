# SPDX-License-Identifier: Apache-2.0
"""A job that crashes its worker dies alone: for each protocol, and with isolate-retries through each way in."""

import json
import sys

import harness
import earlier
from harness import bodies, until
from trials import amqp091, amqp10, apply, http, rabbitmq, run_as, run_with_checkpoint

JOBS = [str(i) for i in range(5)] + ['bad'] + [str(i) for i in range(5, 20)]

# Each worker fetches all jobs ahead, and dies of the bad one.
PIKA = """
import os, sys, pika
channel = pika.BlockingConnection(pika.ConnectionParameters('127.0.0.1', int(sys.argv[1]))).channel()
channel.basic_qos(prefetch_count=50)
for method, _, body in channel.consume(sys.argv[2]):
    if body == b'bad':
        channel.queue_declare(sys.argv[2], passive=True)  # the earlier acks have arrived
        os._exit(1)
    channel.basic_ack(method.delivery_tag)
"""
PROTON = """
import os, sys, proton.utils
connection = proton.utils.BlockingConnection(f'amqp://127.0.0.1:{sys.argv[1]}')
receiver = connection.create_receiver(sys.argv[2], credit=50)
while bytes(receiver.receive(timeout=None).body) != b'bad':
    receiver.accept()
connection.create_sender(sys.argv[2])  # the earlier acks have arrived
os._exit(1)
"""
LIBRARY = """
#include <mailroom.h>
#include <unistd.h>
int main(int argc, char **argv) {
    mr_consumer_options options = {.struct_size = sizeof options, .credit = 50};
    mr_client *client;
    mr_consumer *jobs;
    mr_message *job;
    size_t size;
    if (mr_client_open(NULL, &client, NULL) || mr_consumer_open(client, argv[1], &options, 60000, &jobs, NULL))
        return 2;
    while (!mr_consumer_next(jobs, MR_TIMEOUT_NEVER, &job, NULL) && *(char *)mr_message_payload(job, &size) != 'b')
        mr_settle(job, MR_ACK, 0, 60000, NULL);
    _exit(1);
}
"""


class Crashes(harness.Case):
    shared = {}

    def create(self, options=''):
        self.cluster.cli(f'mailbox create {self.name}.dead')
        self.cluster.cli(f'mailbox create {self.name} --max-deliveries 3 --dead-letter {self.name}.dead '
                         f'--ack-timeout 1h {options}')
        self.cluster.cli('publish', self.name, *JOBS)

    def state(self):
        return self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]

    def supervise(self, start):
        """Restarts the worker until no job is left, and returns the dead letters."""
        worker = None

        def is_over():
            nonlocal worker
            state = self.state()
            if (not worker or worker.poll() is not None) and not state['consumers']:
                worker = start()
            return state['acked'] + state['dead'] == len(JOBS) and state
        dead = until(is_over, 'the end of all jobs', 2 * harness.PATIENCE)['dead']
        worker.kill()
        return bodies(self.cluster.consume(f'{self.name}.dead', dead))

    def python(self, program):
        port = self.cluster['n1'].amqp_port
        return lambda: self.cluster.spawn([sys.executable, '-c', program, port, self.name])

    def test_with_a_named_zero_neighbours_die_too(self):
        self.create('--isolate-retries 0')
        self.assertEqual(self.supervise(self.python(PIKA)), JOBS[JOBS.index('bad'):])

    def test_without_any_setting_the_good_jobs_get_done(self):
        self.cluster.cli('mailbox create', self.name)
        self.cluster.cli('publish', self.name, *JOBS)
        start, worker = self.python(PIKA), None

        def are_done():
            nonlocal worker
            if not worker or worker.poll() is not None:
                worker = start()
            return self.state()['acked'] == len(JOBS) - 1
        until(are_done, 'the good jobs')
        worker.kill()

    def test_orderly_closes_start_no_back_off_and_no_isolation(self):
        self.cluster.cli('mailbox create', self.name)
        self.cluster.cli('publish', self.name, *JOBS)
        for closes_channel in [True] * 12 + [False] * 12:
            with self.cluster['n1'].pika() as connection:
                channel, tags = self.hold(connection, 1)
                self.assertEqual(self.state()['leased'], len(JOBS))
                if closes_channel:
                    channel.close()
                else:  # pika would first close each channel
                    connection._impl._channels.clear()
                    channel._impl._set_state(channel._impl.CLOSED)
            self.assertEqual(self.state()['delayed'], 0)

    def test_amqp_0_9_1(self):
        self.create()
        self.assertEqual(self.supervise(self.python(PIKA)), ['bad'])

    def test_amqp_1_0(self):
        self.create()
        self.assertEqual(self.supervise(self.python(PROTON)), ['bad'])

    def test_library(self):
        self.create()
        program, library = self.cluster.folder / 'crashes', earlier.with_new_library()
        harness.run(['cc', '-I', harness.ROOT / 'client/include', '-o', program, *library['LD_PRELOAD'].split(), '-xc',
                     '-', '-L', harness.BUILD / 'client/lib', '-lmailroom'], input=LIBRARY)
        self.assertEqual(self.supervise(lambda: self.cluster.spawn([program, self.name], env=library)), ['bad'])

    def hold(self, connection, count):
        """A new consumer, once it has so many jobs. Returns its channel and their tags."""
        channel, tags = connection.channel(), []
        channel.basic_consume(self.name, lambda _, method, *rest: tags.append(method.delivery_tag))
        self.receive(connection, tags, count)
        return channel, tags

    def receive(self, connection, tags, count):
        until(lambda: connection.process_data_events(0.02) or len(tags) >= count, f'{count} deliveries')

    def test_nacks_begin_no_window(self):
        self.create('--isolate-retries 10m')
        with self.cluster['n1'].pika() as connection:
            channel, tags = self.hold(connection, len(JOBS))
            for attempt in 2, 3:
                channel.basic_nack(tags[-1], multiple=True)
                self.receive(connection, tags, attempt * len(JOBS))
            self.assertEqual(self.state()['leased'], len(JOBS))

    def test_explain_names_the_pause_and_a_batch_fills_after_it(self):
        self.create('--isolate-retries 10m')
        with self.cluster['n1'].pika() as connection:
            for _ in range(2):
                self.hold(connection, len(JOBS))[0].close()
                until(lambda: self.state()['ready'] == len(JOBS), 'the return of all jobs')
            channel, tags = self.hold(connection, 1)
            state = self.state()
            self.assertEqual((state['leased'], state['wait'], state['reason']), (1, 'isolating', 'no-credit'))
            self.assertIn('one at a time', self.cluster.cli('explain', self.name, check=False).stdout)
            self.cluster.cli('mailbox update --isolate-retries 100ms', self.name)
            self.receive(connection, tags, len(JOBS))
            channel.basic_ack(tags[-1], multiple=True)
        until(lambda: self.state()['acked'] == len(JOBS), 'the acks')


class Case(harness.Case):
    def use(self, way, name=''):
        return way(self.cluster.running()[0], name)

    def declare(self, name, window=None):
        arguments = {} if window is None else {'x-isolate-retries': window}
        self.use(amqp091('queue_declare', queue=name, durable=True, arguments=arguments))

    def check(self, **windows):
        shown = {name: self.cluster.json('mailbox show', name)['isolate_retries_ms'] for name in windows}
        self.assertEqual(shown, windows)

    def logged(self, text):
        until(lambda: text in self.cluster['n1'].log(), text)


class Setting(Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.start(tls=True)

    def test_argument_on_new_and_existing_queues(self):
        queue = dict(durable=True, arguments={'x-isolate-retries': 7000})
        for i, way in enumerate((amqp091('queue_declare', queue='@', **queue),
                                 amqp10('PUT', '/queues/@', arguments=queue['arguments']),
                                 http('PUT', '/api/queues/%2F/@', **queue),
                                 apply(**rabbitmq(queues=[dict(queue, name='@', vhost='/')])))):
            self.declare(f'old{i}')
            for name in f'old{i}', f'new{i}':
                self.use(way, name)
                self.declare(name)
                self.check(**{name: 7000})

    def test_wrong_values_are_only_logged(self):
        for i, value in enumerate(('soon', -1, True)):
            for _ in range(2):
                self.declare(f'odd{i}', value)
            self.check(**{f'odd{i}': 0})
            self.logged(f"'odd{i}' with an x-isolate-retries that has no effect: expected a number")

    def test_a_declaration_changes_no_chosen_value(self):
        self.declare('declared', 1000)
        self.declare('off', 1000)
        self.do('mailbox update off --isolate-retries 0s', 'mailbox create ruled', 'mailbox create updated',
                'mailbox update updated --isolate-retries 3s', 'mailbox create updated',
                'policy set p ^ --isolate-retries 2s')
        for name in 'declared', 'off', 'ruled', 'updated':
            self.declare(name, 9000)
            self.logged(f"'{name}' with an x-isolate-retries that has no effect: another value")
        self.check(declared=1000, off=0, ruled=2000, updated=3000)

    def test_an_update_is_audited(self):
        self.do('mailbox create jobs', 'mailbox update jobs --isolate-retries 1s')
        self.logged('jobs, isolate_retries')

    def test_exports_and_backups_keep_values_and_choices(self):
        first = self.cluster
        for name, window in ('p.off', 1000), ('p.declared', 1000), ('p.open', None), ('p.later', None):
            self.declare(name, window)
        self.declare('p.later', 4000)
        self.do('mailbox create own --isolate-retries 3s', 'mailbox update p.off --isolate-retries 0s')
        self.use(http('PUT', '/api/policies/%2F/p', pattern='^p', definition={'isolate-retries': 2000}))
        first.cli('backup', first.folder / 'saved')
        ours = first.json('definitions export')
        theirs = json.loads(first['n1'].http('/api/definitions/%2F')[1])
        for document in ours, theirs, None:
            self.cluster = self.start()
            if document:
                self.cluster.cli('definitions apply -', input=json.dumps(dict(document, users=[])))
            else:
                self.cluster.cli('restore', first.folder / 'saved')
            self.declare('p.off', 1000)
            self.check(**{'own': 3000, 'p.off': 0, 'p.declared': 1000, 'p.open': 2000, 'p.later': 4000})


class Upgrade(Case):
    def test_what_0_5_has_stored_without_effect(self):
        old = earlier.V0_5
        old.build()
        self.cluster = self.start(program=old.mailroomd)
        node = self.cluster['n1']
        policies = json.dumps({'policies': [dict(name=name, pattern=f'^{name}$', definition={'isolate-retries': value})
                                            for name, value in (('good', 2000), ('bad', 'soon'))]})

        def start_programs():
            self.declare('asks', 1000)
            self.declare('odd', 'soon')
            for name in 'good', 'bad', 'own':
                node.cli('mailbox create', name)
            node.cli('definitions apply -', input=policies)

        start_programs()
        run_as(node, harness.MAILROOMD)
        self.do('mailbox update own --isolate-retries 3s')
        self.check(asks=0, odd=0, good=0, bad=0)
        start_programs()
        run_with_checkpoint(node, harness.MAILROOMD)
        self.check(asks=1000, odd=0, good=2000, bad=0, own=3000)

        self.do('policy set odd ^odd --isolate-retries 4s')
        self.check(odd=4000)
        self.do('policy set odd ^odd --ttl 1h')
        self.check(odd=0)


if __name__ == '__main__':
    harness.main()
