# SPDX-License-Identifier: Apache-2.0
"""A bad frame ends only its connection, and what frames leave in memory is bounded."""

import contextlib
import struct

import pika
from proton import symbol, uint, ushort

import harness
from lean import guest, closing
from lean10 import (ACCEPTED, ATTACH, BEGIN, CLOSE, DETACH, DISPOSITION, END, ERROR, FLOW, HEADER, MANY, MIB, OPEN,
                    OPENING, REJECTED, SASL_HEADER, SASL_INIT, ZERO, Peer, attach, begin, credit, described, flags,
                    frame, transfer)


class Amqp10(harness.Case):
    shared = dict(count=1, config={'limits': {'memory': '128MiB'}})

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.other = self.enterContext(self.node.pika()).channel()
        self.other.confirm_delivery()
        self.other.queue_declare(self.name)
        self.addCleanup(self.other.queue_delete, self.name)

    def peer(self):
        return self.enterContext(contextlib.closing(Peer(self.node)))

    def expect(self, reason, *frames, opened=True):
        with self.subTest(reason):
            peer = self.peer()
            if opened:
                peer.ask(BEGIN, OPENING)
            self.assertIn(reason, str(peer.ask(CLOSE, *frames, frame(CLOSE))))

    def test_frames_in_wrong_states(self):
        self.expect('next delivery-id', attach(), transfer(None, more=True))
        self.expect('next delivery-id', attach(), transfer(0, more=True), transfer(0), transfer(0))
        self.expect('another delivery-id', attach(), transfer(0, more=True), transfer(1))
        self.expect('the client receives', attach(self.name, receives=True), transfer(0))
        self.expect('handle-in-use', attach(), attach(self.name, receives=True))
        self.expect('unattached-handle', attach(), frame(DETACH, ZERO), frame(DETACH, ZERO))
        self.expect('has a session', begin())
        self.expect('remote-channel', frame(BEGIN, ushort(0), ZERO, MANY, MANY, channel=1))
        self.expect('expected begin', frame(END), attach())
        self.expect('second open', frame(OPEN, 'test'))
        self.expect('expected open', HEADER, begin(), opened=False)

    def test_a_login_without_a_mechanism(self):
        self.assertIsNone(self.peer().ask(BEGIN, SASL_HEADER, frame(SASL_INIT)))

    def test_costly_frames(self):
        nested = []
        for _ in range(40):
            nested = [nested]
        self.expect('idle-time-out', HEADER, frame(OPEN, 'test', None, None, None, uint(1)), opened=False)
        self.expect('too many values', attach(properties=flags(2000)))
        self.expect('too deeply', attach(properties={symbol('lists'): nested}))

    def test_a_foreign_message_format_is_rejected(self):
        peer = self.peer()
        peer.ask(FLOW, OPENING, attach(self.name))
        batch = transfer(0, more=True, message_format=0x80013700), transfer(None, payload=b'')
        self.assertIn('message-format', str(peer.ask(DISPOSITION, *batch)))
        self.assertEqual(peer.ask(DISPOSITION, transfer(1))[4].descriptor, ACCEPTED)
        self.assertEqual(self.other.queue_declare(self.name).method.message_count, 1)

    def test_a_body_of_countless_sections_is_rejected(self):
        peer = self.peer()
        peer.ask(FLOW, OPENING, attach(self.name))
        parts = (transfer(0, more=n < 6, payload=b'\0Su\xa0\0' * 10000) for n in range(7))
        self.assertIn('too many sections', str(peer.ask(DISPOSITION, *parts)))

    def test_a_receiver_gets_nothing_above_its_size_limit(self):
        self.other.basic_publish('', self.name, bytes(5000))
        detach = self.peer().ask(DETACH, OPENING, attach(self.name, receives=True, largest=1000), credit(1))
        self.assertIn('message-size-exceeded', str(detach))
        self.assertEqual(next(self.other.consume(self.name))[2], bytes(5000))

    def test_sent_messages_do_not_stay_in_memory(self):
        count, body, peer = 80, bytes(range(251)) * 4000, self.peer()
        peer.ask(ATTACH, OPENING, *(attach(self.name, True, handle) + credit(count, handle) for handle in (0, 1)))
        before = self.node.memory('amqp')
        for _ in range(count // 4):
            for _ in range(4):
                self.other.basic_publish('', self.name, body)
            self.assertTrue(all(peer.message().endswith(body) for _ in range(4)))
        self.assertLess(self.node.memory('amqp') - before, 40 * MIB)

    def test_an_error_is_not_kept_for_each_delivery_of_a_range(self):
        count, peer = 1000, self.peer()
        self.cluster.cli('publish --lines', self.name, input='x\n' * count)
        peer.ask(ATTACH, OPENING, attach(self.name, receives=True), credit(count))
        for _ in range(count):
            peer.message()
        before = self.node.memory('amqp')
        outcome = described(REJECTED, described(ERROR, symbol('app:failed'), 'x' * 60000))
        self.assertTrue(peer.ask(BEGIN, frame(DISPOSITION, True, ZERO, uint(count - 1), True, outcome), begin(1)))
        self.assertLess(self.node.memory('amqp') - before, 20 * MIB)


class Amqp091(harness.Case):
    shared = dict(count=1)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def test_tables_that_consumers_could_not_read(self):
        def sized(data):
            return struct.pack('>I', len(data)) + data

        deep = sized(b'')
        for _ in range(100):
            deep = sized(b'\1kF' + deep)
        overrun = struct.pack('>I', 3) + b'\1kS' + sized(b'value')
        publish = pika.frame.Method(1, pika.spec.Basic.Publish(routing_key='q')).marshal()
        for table in (overrun, sized(b'\1kF' + overrun), deep):
            header = publish + b'\2\0\1' + sized(struct.pack('>HHQH', 60, 0, 0, 0x2000) + table)
            declare = b'\1\0\1' + sized(struct.pack('>HHH', 50, 10, 0) + b'\1q\0' + table)
            for frames in (header, declare):
                with contextlib.closing(guest(self.node)) as wire:
                    wire.socket.sendall(frames + b'\xce')
                    wire.send_on(1, pika.spec.Channel.Open())
                    self.assertIn('fit into them', closing(wire))


if __name__ == '__main__':
    harness.main()
