# SPDX-License-Identifier: Apache-2.0
"""One message for many queues arrives everywhere, in order and within the node's memory."""

import contextlib
import json
import pathlib
import re
import signal

import pika
import proton
from pika import spec

import harness
from amqp091_test import Wire
from harness import until
from holding_test import frames, stored

MIB = 1 << 20
MEMORY = 128 * MIB
CONFIG = {'limits': {'memory': f'{MEMORY // MIB}MiB', 'message': '1MiB'}, 'failure': {'timeout': '3s'}}
LARGE = bytes(range(250)) * 4000


def peak(node):
    """The sum of the most memory that each process has had, without files."""
    total = 0
    for pid in node.pids():
        kib = dict(re.findall(r'(\w+):\s+(\d+) kB', pathlib.Path(f'/proc/{pid}/status').read_text()))
        total += (int(kib['VmHWM']) - int(kib['RssFile']) - int(kib['RssShmem'])) << 10
    return total


class Broadcasts(harness.Case):
    def fan_out(self, count, name='q{:05}', nodes=1, config=CONFIG):
        """Starts a cluster in which so many queues are bound to amq.fanout."""
        self.node = self.start(nodes, config)['n1']
        self.queues = [name.format(n) for n in range(count)]
        path = self.node.data.parent / 'definitions.json'
        path.write_text(json.dumps({
            'rabbit_version': '4.2.0',
            'queues': [dict(vhost='/', name=q, durable=True, auto_delete=False, arguments={}) for q in self.queues],
            'bindings': [dict(vhost='/', source='amq.fanout', destination=q, destination_type='queue', routing_key='',
                              arguments={}) for q in self.queues]}))
        self.node.cli('--timeout 5m definitions apply', str(path), timeout=600)
        self.channel = self.node.pika().channel()
        self.channel.confirm_delivery()

    def wire(self, *methods):
        wire = self.enterContext(contextlib.closing(Wire(self.node)))
        wire.send(1, *methods)
        wire.methods(len(methods))
        return wire

    def expect_everywhere(self, count):
        for queue in self.queues:
            until(lambda: self.channel.queue_declare(queue, passive=True).method.message_count == count, queue)

    def take(self, queue, count):
        return [self.channel.basic_get(queue, auto_ack=True)[2] for _ in range(count)]


class Large(Broadcasts):
    """The copies together are larger than the node's memory."""

    def setUp(self):
        self.fan_out(140)

    def expect_arrival(self):
        self.expect_everywhere(1)
        self.assertTrue(self.take(self.queues[-1], 1) == [LARGE])
        self.assertLess(peak(self.node), MEMORY)

    def test_a_publisher_that_leaves_at_once(self):
        wire = self.wire()
        wire.socket.sendall(frames('', LARGE, exchange='amq.fanout'))
        wire.close()
        self.expect_arrival()

    def test_further_keys_in_a_transaction(self):
        channel = self.node.pika().channel()
        channel.tx_select()
        channel.basic_publish('', 'none', LARGE, pika.BasicProperties(headers={'CC': self.queues}), mandatory=True)
        channel.tx_commit()
        self.expect_arrival()

    def test_amqp_10(self):
        with contextlib.closing(self.node.proton()) as connection:
            connection.create_sender('/exchanges/amq.fanout').send(proton.Message(LARGE, inferred=True))
        self.expect_arrival()

    def test_a_delayed_exchange(self):
        self.channel.exchange_declare('later', 'x-delayed-message', arguments={'x-delayed-type': 'fanout'})
        self.channel.exchange_bind('amq.fanout', 'later')
        self.channel.basic_publish('later', '', LARGE, pika.BasicProperties(headers={'x-delay': 1500}))
        self.expect_arrival()

    def test_a_dead_letter(self):
        self.channel.queue_declare('source', arguments={'x-message-ttl': 0, 'x-dead-letter-exchange': 'amq.fanout'})
        self.channel.basic_publish('', 'source', LARGE)
        self.expect_arrival()

    def test_consumers_that_read_late(self):
        connection, got = self.node.pika(), []
        channel = connection.channel()
        for queue in self.queues:
            channel.basic_consume(queue, lambda *delivery: got.append(delivery[3] == LARGE))
        self.channel.basic_publish('amq.fanout', '', LARGE)
        until(lambda: connection.sleep(0.2) or len(got) == len(self.queues), 'all deliveries')
        self.assertTrue(all(got))
        self.assertLess(peak(self.node), MEMORY)

    def test_a_full_queue_refuses_only_its_copy(self):
        self.channel.queue_declare('full', arguments={'x-max-length-bytes': 9, 'x-overflow': 'reject-publish'})
        self.channel.queue_bind('full', 'amq.fanout')
        self.assertRaises(pika.exceptions.NackError, self.channel.basic_publish, 'amq.fanout', '', LARGE)
        self.expect_arrival()


class Order(Broadcasts):
    def expect_order(self):
        wire, last = self.wire(spec.Tx.Select()), self.queues[-1]
        bodies = [b'%d' % n * (9000 if n % 4 == 0 else 1) for n in range(6)]
        for n, body in enumerate(bodies):
            wire.socket.sendall(frames(last, body, exchange='' if n % 3 == 2 else 'amq.fanout'))
        wire.send(1, spec.Tx.Commit())
        self.assertEqual(wire.methods(1), ['Tx.CommitOk'])
        self.assertEqual(self.take(self.queues.pop(), 6), bodies)
        self.expect_everywhere(4)

    def test_direct_messages_between_broadcasts(self):
        self.fan_out(1100)
        self.expect_order()

    def test_queues_whose_mailboxes_have_other_names(self):
        self.fan_out(300, 'queue {:05}')
        self.expect_order()

    def test_a_broadcast_follows_the_first_message_to_a_queue_with_another_name(self):
        self.fan_out(300, 'queue {:05}')
        self.channel.basic_publish('amq.fanout', '', 'known')
        wire, first = self.wire(spec.Tx.Select()), self.queues[0]
        wire.socket.sendall(frames(first, b'direct', exchange='') + frames('', b'to all', exchange='amq.fanout'))
        wire.send(1, spec.Tx.Commit())
        self.assertEqual(wire.methods(1), ['Tx.CommitOk'])
        self.assertEqual(self.take(first, 3), [b'known', b'direct', b'to all'])

    def test_the_library(self):
        self.fan_out(300)
        self.node.cli('mailbox create split --partitions 3 --route key')
        self.node.cli('exchange bind amq.fanout split')
        texts = ['a' * 9000, 'b', 'c', 'd' * 9000, 'e']
        self.node.cli('--timeout 60s publish any --exchange amq.fanout --key k', *texts)
        self.expect_everywhere(len(texts))
        for mailbox in ('split', self.queues[-1]):
            self.assertEqual([m['body'] for m in self.node.consume(mailbox, len(texts))], texts)

    def test_the_library_gives_up_at_its_deadline(self):
        self.fan_out(1100)
        self.node.signal(signal.SIGSTOP, 'shard')
        late = self.node.cli('--timeout 1s publish any --exchange amq.fanout', 'a' * 8000, 'b', check=False)
        self.node.signal(signal.SIGCONT, 'shard')
        self.assertGreater(late.returncode, 0)
        self.assertRegex(late.stderr, 'timed out|may have been stored')


class Stuck(Broadcasts):
    def test_targets_without_a_leader_stop_no_others(self):
        cluster = self.start(3, CONFIG)
        self.node, lost, names = cluster['n1'], cluster['n3'], [f'm{n}' for n in range(18)]
        for name in names:
            cluster.cli(f'mailbox create {name} --replicas 1')
            cluster.cli(f'exchange bind amq.fanout {name}')
        healthy = [name for name in names if cluster.leader(name) is not lost]
        lost.stop()
        wire = self.wire(spec.Confirm.Select())
        wire.socket.sendall(frames('', LARGE, exchange='amq.fanout') * 5)
        until(lambda: all(stored(self.node, name) == 5 for name in healthy), 'the copies that can be stored')
        lost.start()
        wire.send(1, spec.Channel.Close(200, '', 0, 0))
        self.assertEqual(set(iter(lambda: wire.methods(1)[0], 'Channel.CloseOk')), {'Basic.Ack'})
        self.assertEqual({stored(self.node, name) for name in names}, {5})


if __name__ == '__main__':
    harness.main()
