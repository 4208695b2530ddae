# SPDX-License-Identifier: Apache-2.0
"""What consumers of each protocol are told: redeliveries, their place in line, attempts, and late acks."""

import contextlib
import json
import socket
import subprocess
import threading

import pika
import proton
from proton import Message

import harness
from harness import until

SINGLE = {'x-single-active-consumer': True}


def channel_with(node, queue, count=0, **arguments):
    """A channel that has declared the queue and published the messages 0 .. count-1."""
    channel = node.pika().channel()
    channel.confirm_delivery()
    channel.queue_declare(queue, durable=True, arguments=arguments)
    for i in range(count):
        channel.basic_publish('', queue, str(i))
    return channel


def listen(channel, queue, **options):
    """Starts a consumer. Returns its tag, and the list of its messages: (number, redelivered)."""
    got = []
    tag = channel.basic_consume(queue, lambda _, method, __, body: got.append((int(body), method.redelivered)),
                                **options)
    return tag, got


def wait_for(channel, got, count):
    until(lambda: channel.connection.process_data_events(0.01) or len(got) >= count, f'{count} messages')
    return got


def get(channel, queue):
    return until(lambda: (result := channel.basic_get(queue))[0] and result, f'a message of {queue}')


def state(client, queue):
    return client.json('mailbox show', queue)['partitions'][0]['subscriptions'][0]


def told(client, queue, count):
    return [(m['redelivered'], m['attempt']) for m in client.consume(queue, count)]


def hold_natively(client, queue):
    """A worker of the command line that is busy with one message."""
    job = 'echo started >&2; while kill -0 $PPID; do sleep 0.1; done'
    worker = client.background('consume --exec', job, queue, stderr=subprocess.PIPE)
    while 'started' not in (line := worker.stderr.readline()):
        assert line, 'the worker has ended'
    return worker


class OneNode(harness.Case):
    shared = dict(count=1)

    def setUp(self):
        super().setUp()
        self.node = self.cluster.nodes[0]

    def test_each_protocol_shows_a_release(self):
        channel = channel_with(self.node, self.name)
        first = self.node.proton()
        first.create_sender(self.name).send(Message('0', first_acquirer=True))
        receiver = first.create_receiver(self.name, credit=0)
        for new in True, False:
            message = receiver.receive()
            self.assertEqual((message.first_acquirer, message.delivery_count), (new, 0))
            receiver.release(delivered=False)
        first.close()
        self.assertTrue(get(channel, self.name)[0].redelivered)
        channel.close()
        self.assertEqual(told(self.node, self.name, 1), [(True, 2)])

    def test_what_only_the_library_has_held_stays_new(self):
        channel_with(self.node, self.name, 20)
        self.node.consume(self.name, 1, '--credit', '10')
        self.assertEqual(told(self.node, self.name, 19), [(False, 1)] * 19)

    def test_the_standby_follows_a_cancel_in_order(self):
        active, standby = channel_with(self.node, self.name, 5, **SINGLE), self.node.pika().channel()
        active.basic_qos(prefetch_count=1)
        tag, held = listen(active, self.name)
        _, got = listen(standby, self.name)
        wait_for(active, held, 1)
        active.basic_cancel(tag)
        self.assertIn('cancelled', self.node.cli('explain', self.name, check=False).stdout)
        active.connection.close()
        self.assertEqual(wait_for(standby, got, 5), [(i, i == 0) for i in range(5)])

    def test_the_first_of_two_links_is_active(self):
        channel_with(self.node, self.name, **SINGLE)
        connection = self.node.proton()
        links = [connection.container.create_receiver(connection.conn, self.name, name=name) for name in 'ab']
        connection.wait(lambda: all(link.state & proton.Endpoint.REMOTE_ACTIVE for link in links))
        for link in links:
            link.flow(1)
        self.node.cli('publish', self.name, '0')
        connection.wait(lambda: any(link.unsettled for link in links))
        self.assertEqual([link.unsettled for link in links], [1, 0])

    def test_a_job_that_outlasts_its_lease_is_reported(self):
        channel = channel_with(self.node, self.name, 1, **{'x-consumer-timeout': 1000})
        tag, _ = listen(channel, self.name)
        until(lambda: self.node.metric('mailroom_mailbox_overdue_messages', mailbox=self.name), 'the metric')
        explained = self.node.cli('--json explain', self.name, check=False)
        self.assertIn('ack-timeout', [finding['code'] for finding in json.loads(explained.stdout)['findings']])
        self.assertRegex(self.node.cli('--json events').stdout, f'ack-timeout.*{self.name}')
        channel.connection.close()
        self.node.cli('mailbox purge', self.name)
        self.assertEqual(state(self.node, self.name)['overdue'], 0)

    def hold_with_amqp(self, queue):
        """Of four messages, three are held: by a consumer, by a get and by a link."""
        channel = channel_with(self.node, queue, 4)
        channel.basic_qos(prefetch_count=1)
        wait_for(channel, listen(channel, queue)[1], 1)
        get(channel, queue)
        link = self.node.proton().create_receiver(queue, credit=0)
        link.receive()
        return channel, link

    def test_a_planned_close_uses_up_no_attempt(self):
        def close_all():
            for connection in self.node.json('connection list')['connections']:
                if connection['protocol'].startswith('amqp'):
                    self.node.cli('connection close', str(connection['id']), check=False)

        def upgrade():
            self.node.cli('node upgrade n1 --close-connections')

        for close in close_all, upgrade, self.node.restart:
            with self.subTest(close.__name__):
                clients = self.hold_with_amqp(close.__name__)
                close()
                self.cluster.wait()
                until(lambda: state(self.node, close.__name__)['ready'] == 4, 'the return of the messages')
                self.assertEqual(told(self.node, close.__name__, 4), [(True, 1)] * 3 + [(False, 1)])
                del clients

    def test_an_operator_who_closes_a_hung_worker_uses_up_no_attempt(self):
        self.node.cli('mailbox create', self.name)
        self.node.cli('publish', self.name, '0')
        worker = hold_natively(self.node, self.name)
        harness.freeze(worker)
        host = state(self.node, self.name)['consumers'][0]['host']
        connections = self.node.json('connection list')['connections']
        self.node.cli('connection close', *[str(c['id']) for c in connections if c['address'] == host])
        self.assertEqual(told(self.node, self.name, 1), [(True, 1)])
        harness.end(worker)

    def test_a_crash_and_a_protocol_error_use_one_up(self):
        crashing, wrong = channel_with(self.node, self.name, 2), self.node.pika().channel()
        get(crashing, self.name)
        get(wrong, self.name)
        crashing.connection._impl._transport._sock.shutdown(socket.SHUT_RDWR)
        with self.assertRaises(pika.exceptions.ConnectionClosedByBroker):
            wrong.basic_qos(prefetch_size=1)
        self.assertEqual(told(self.node, self.name, 2), [(True, 2)] * 2)


class ThreeNodes(harness.Case):
    shared = dict(count=3)

    def other(self, node):
        return next(n for n in self.cluster.running() if n is not node)

    def test_messages_of_a_lost_node_come_as_redelivered(self):
        channel_with(self.cluster.nodes[0], self.name, 3).connection.close()
        leader = self.cluster.leader(self.name)
        channel = leader.pika().channel()
        self.assertEqual(wait_for(channel, listen(channel, self.name)[1], 3), [(i, False) for i in range(3)])
        leader.kill()
        channel = channel_with(self.other(leader), self.name)
        got = wait_for(channel, listen(channel, self.name)[1], 3)
        channel.basic_publish('', self.name, '3')
        self.assertEqual(wait_for(channel, got, 4), [(i, i < 3) for i in range(4)])

    def test_a_restart_of_all_nodes_keeps_seen_and_new_apart(self):
        channel = channel_with(self.cluster.nodes[0], 'seen', 1)
        channel_with(self.cluster.nodes[0], 'new', 3)
        get(channel, 'seen')
        self.cluster.restart()
        self.assertEqual(told(self.cluster, 'seen', 1), [(True, 1)])
        self.assertEqual(told(self.cluster, 'new', 3), [(False, 1)] * 3)

    def test_a_node_that_stops_costs_a_native_worker_no_attempt(self):
        channel_with(self.cluster.nodes[0], self.name, 1)
        gateway = self.other(self.cluster.leader(self.name))
        worker = hold_natively(gateway, self.name)
        harness.freeze(worker)  # or it would move to another node in time
        gateway.stop()
        self.assertEqual(told(self.cluster, self.name, 1), [(True, 1)])
        harness.end(worker)

    def test_the_first_consumer_of_a_new_queue_is_active(self):
        channels = [node.pika().channel() for node in self.cluster.nodes * 2]
        for i in range(150):
            queue, first, second = f'{self.name}{i}', channels[i % 3], channels[3 + i // 3 % 3]
            first.queue_declare(queue, durable=True, arguments=SINGLE)
            _, got = listen(first, queue, auto_ack=True)
            listen(second, queue)
            first.basic_publish('', queue, '0')
            wait_for(first, got, 1)

    def test_an_exclusive_consumer_keeps_its_queue(self):
        owner = channel_with(self.cluster.nodes[0], self.name)
        _, got = listen(owner, self.name, exclusive=True, auto_ack=True)
        done, admitted = threading.Event(), []

        def contend(node, exclusive):
            connection = node.pika()
            while not done.is_set():
                with contextlib.suppress(pika.exceptions.ChannelClosedByBroker):
                    listen(connection.channel(), self.name, exclusive=exclusive)
                    admitted.append(node)
                    return

        contenders = [threading.Thread(target=contend, args=(node, True), daemon=True) for node in self.cluster.nodes]
        self.addCleanup(done.set)
        for thread in contenders:
            thread.start()
        for i in range(3):
            self.cluster.leader(self.name).kill('shard')
            self.cluster.cli('publish', self.name, str(i))
            until(lambda: owner.connection.process_data_events(0.01) or admitted or i in dict(got), 'a message')
            self.assertEqual(admitted, [])
            self.cluster.wait()


if __name__ == '__main__':
    harness.main()
