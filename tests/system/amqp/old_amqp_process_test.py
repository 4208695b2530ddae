# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""After an upgrade, the old amqp process serves its connections beside the new one."""

import itertools
import os
import shutil
import signal
import socket

import pika
import proton

import harness
from harness import until

CLOSED = pika.exceptions.ConnectionClosedByBroker


def old_processes(node):
    status = next(n for n in node.json('cluster status')['nodes'] if n['name'] == node.name)
    return [p for p in status['processes'] if p['role'].startswith('amqp-old/')]


def listen(channel, queue, **options):
    """The list to which deliveries are added, as (tag, redelivered, body)."""
    got = []
    channel.basic_consume(queue, lambda _, m, __, body: got.append((m.delivery_tag, m.redelivered, body)), **options)
    return got


def wait_for(channel, got, count):
    until(lambda: channel.connection.process_data_events(0.05) or len(got) >= count, f'{count} deliveries')


def confirming(node, **options):
    channel = node.pika(**options).channel()
    channel.confirm_delivery()
    return channel


class Generations(harness.Case):
    def assert_closed(self, channel):
        with self.assertRaisesRegex(CLOSED, '320'):
            channel.connection.sleep(harness.PATIENCE)

    def test_connections_keep_what_they_hold_through_two_upgrades(self):
        cluster = self.start(3, tls=True)
        node = cluster['n1']
        channel, modern = confirming(node), node.proton()
        for queue in 'jobs', 'links':
            channel.queue_declare(queue, durable=True)
            channel.basic_publish('', queue, 'held')
        own = channel.queue_declare('', exclusive=True).method.queue
        jobs, mine = listen(channel, 'jobs'), listen(channel, own, auto_ack=True)
        replies = listen(channel, 'amq.rabbitmq.reply-to', auto_ack=True)
        channel.queue_declare('questions')
        channel.basic_publish('', 'questions', 'why', pika.BasicProperties(reply_to='amq.rabbitmq.reply-to'))
        link = modern.create_receiver('links')
        link.receive()
        wait_for(channel, jobs, 1)
        for each in cluster.nodes * 2:
            cluster.cli('node upgrade', each.name)
        self.assertEqual([p['connections'] for p in old_processes(node)], [2])

        new = confirming(node)
        new.basic_publish('', own, 'still mine')
        new.basic_publish('', new.basic_get('questions', auto_ack=True)[1].reply_to, 'because')
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '405'):
            new.connection.channel().basic_get(own)
        wait_for(channel, mine, 1)
        wait_for(channel, replies, 1)
        channel.basic_ack(jobs[0][0])
        link.accept()
        modern.create_sender('jobs').send(proton.Message(b'next', inferred=True))
        wait_for(channel, jobs, 2)
        self.assertEqual([job[1:] for job in jobs], [(False, b'held'), (False, b'next')])
        until(lambda: {c['node'] for c in node.json('connection list')['connections'] if c['name'] == 'amqp'} == {'n1'},
              "the return to the node's own gateway")
        channel.connection.close()
        modern.close()
        until(lambda: not old_processes(node), 'the end of the old process')
        self.assertIsNone(new.basic_get('links')[0])
        self.assertEqual(node.json('node deaths n1')['deaths'], [])

    def test_messages_flow_once_through_two_upgrades(self):
        def old_style():
            sender, receiver = confirming(cluster['n1']), cluster['n2'].pika().channel()
            sender.queue_declare('old', durable=True)
            deliveries = receiver.consume('old', inactivity_timeout=harness.PATIENCE)
            while True:
                body = yield
                sender.basic_publish('', 'old', body)
                method, _, got = next(deliveries)
                self.assertEqual((got, method.redelivered), (body, False))
                receiver.basic_ack(method.delivery_tag)

        def modern():
            cluster.cli('mailbox create modern')
            sender = cluster['n2'].proton().create_sender('modern')
            receiver = cluster['n3'].proton().create_receiver('modern', credit=10)
            while True:
                body = yield
                sender.send(proton.Message(body, inferred=True))
                got = receiver.receive()
                self.assertEqual((bytes(got.body), got.delivery_count), (body, 0))
                receiver.accept()

        cluster = self.start(3, tls=True)
        flows, numbers = [old_style(), modern()], itertools.count()
        for flow in flows:
            next(flow)
        for node in cluster.nodes * 2:
            upgrade = cluster.background('node upgrade', node.name)
            while upgrade.poll() is None:
                for flow in flows:
                    flow.send(b'%d' % next(numbers))
            self.assertEqual(upgrade.returncode, 0)

    def test_operators_see_the_node_as_a_whole(self):
        cluster = self.start(tls=True)
        node, user = cluster['n1'], cluster.user('app', '--publish q')
        node.cli('mailbox create q')
        first, limited = confirming(node), confirming(node, user=user)
        node.cli('node upgrade n1')
        second = confirming(node)
        listed = [c['id'] for c in node.json('connection list')['connections'] if c['protocol'] != 'native']
        self.assertEqual(len(set(listed)), 3)
        self.assertEqual(node.metric('mailroom_amqp_connections'), 3)
        self.assertRegex(node.cli('cluster status').stdout, r'amqp-old/0 .* ready .*, connections 2')
        self.assertEqual(node.http('/readyz/serving')[0], 200)
        node.cli(f'connection close {listed[0]}')
        self.assert_closed(first)
        node.cli(f'connection close {listed[2]}')
        self.assert_closed(second)
        limited.basic_publish('', 'q', 'allowed')
        node.cli('user update app --publish other')
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '403'):
            limited.basic_publish('', 'q', 'no longer')

    def test_three_old_ones_run_and_an_option_ends_them(self):
        node, channels = self.start()['n1'], []
        for _ in range(4):
            channels.append(confirming(node))
            node.cli('node upgrade n1')
        self.assert_closed(channels.pop(0))
        self.assertEqual(len(old_processes(node)), 3)
        channels.append(confirming(node))
        for channel in channels:
            channel.queue_declare('q')
        node.cli('node upgrade n1 --close-connections')
        self.assertEqual(len(node.pids('amqp')), 1)
        for channel in channels:
            self.assert_closed(channel)

    def test_after_the_grace_a_connection_is_closed_when_it_holds_nothing(self):
        node = self.start()['n1']
        busy, idle = confirming(node), confirming(node)
        busy.queue_declare('q', durable=True)
        busy.basic_qos(prefetch_count=1)
        for body in 'first', 'second':
            busy.basic_publish('', 'q', body)
        got = listen(busy, 'q')
        wait_for(busy, got, 1)
        node.cli('node upgrade n1')
        node.configure({'upgrade_grace': '0s'})
        node.cli('node reload n1')
        self.assert_closed(idle)
        busy.queue_declare('q', passive=True)
        busy.basic_ack(got[0][0])
        self.assert_closed(busy)
        self.assertEqual(len(got), 1)
        until(lambda: not old_processes(node), 'the end of the old process')
        self.assertEqual([(m['body'], m['attempt']) for m in node.consume('q', 1)], [('second', 1)])

    def test_after_the_grace_amqp_1_0_may_still_settle(self):
        node = self.start()['n1']
        node.cli('mailbox create q')
        node.cli('publish q held')
        idle, busy = confirming(node), node.proton()
        link = busy.create_receiver('q')
        link.receive()
        node.cli('node upgrade n1')
        node.configure({'upgrade_grace': '0s'})
        node.cli('node reload n1')
        self.assert_closed(idle)
        link.accept()
        with self.assertRaises((proton.ConnectionException, proton.LinkException)):
            busy.wait(lambda: False)
        until(lambda: node.json('mailbox show q')['partitions'][0]['messages'] == 0, 'the acknowledgement')

    def test_a_crash_ends_only_the_connections_of_its_process(self):
        node = self.start()['n1']
        old = confirming(node)
        node.cli('node upgrade n1')
        pid, = set(node.pids('amqp')) - {old_processes(node)[0]['pid']}
        os.kill(pid, signal.SIGSTOP)
        with socket.create_connection((node.address, node.amqp_port), harness.PATIENCE) as waiting:
            waiting.sendall(b'AMQP\0\0\x09\x01')
            os.kill(pid, signal.SIGKILL)
            self.assertEqual(waiting.recv(1), b'\x01', 'the successor serves the accept queue')
        old.queue_declare('q')
        new = confirming(node)
        os.kill(old_processes(node)[0]['pid'], signal.SIGKILL)
        until(lambda: len(node.json('node deaths n1')['deaths']) == 2, 'both obituaries')
        new.queue_declare('q')
        self.assertEqual(len(node.pids('amqp')), 1)

    def test_several_processes_share_the_port_and_change_their_number(self):
        def counts(role):
            processes = node.json('cluster status')['nodes'][0]['processes']
            return [p['connections'] for p in processes if p['role'].split('/')[0] == role]

        node = self.start(config={'processes': {'amqp': 4}})['n1']
        channels = []
        while not all(counts('amqp')):
            channels.append(confirming(node))
        self.assertEqual(len(counts('amqp')), 4)
        own = channels[0].queue_declare('', exclusive=True).method.queue
        for channel in channels[1:]:
            channel.basic_publish('', own, 'reply')
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '405'):
                channel.connection.channel().basic_get(own)
        for number, listen_at in (2, 'localhost'), (3, node.address):  # other addresses of the same port
            node.configure({'processes': {'amqp': number}, 'listen': {'amqp': f'{listen_at}:{node.amqp_port}'}})
            node.cli('node reload n1')
            until(lambda: (len(counts('amqp')), sum(counts('amqp-old'))) == (number, len(channels)), 'the new ones')
            channels.append(confirming(node))
        listed = [c['id'] for c in node.json('connection list')['connections'] if c['protocol'] != 'native']
        self.assertEqual(len(set(listed)), len(channels))
        for channel in channels:
            channel.basic_publish('', own, 'after the reloads')
        self.assertEqual(node.json('node deaths n1')['deaths'], [])

    def test_new_features_wait_for_an_old_process_of_an_earlier_release(self):
        cluster = self.start(program=harness.BUILD / 'tests/cluster/mailroomd_earlier', start=False)
        node = cluster['n1']
        shutil.copy(harness.MAILROOMD, cluster.folder / 'next')
        node.configure({'upgrade_from': cluster.folder})
        cluster.start()
        channel = confirming(node)
        node.cli('node upgrade n1 --binary next')
        self.assertEqual([p['version'] for p in old_processes(node)], ['0.0.9'])
        node.cli('mailbox create plain')
        self.assertEqual((node.data / 'level').read_text().split()[0], '10')
        channel.connection.close()
        until(lambda: node.cli('cluster finish-upgrade', check=False).returncode == 0, 'the end of the trial')
        until(lambda: (node.data / 'level').read_text().split()[0] == '11', 'the new release level')


if __name__ == '__main__':
    harness.main()
