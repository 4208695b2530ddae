# SPDX-License-Identifier: Apache-2.0
"""AMQP 1.0 messages pass beside libqpid-proton's buffers, and what a connection keeps is charged to its host."""

import contextlib
import os
import struct

from proton import ubyte, uint

import harness
from bad_frames_test import (ACCEPTED, ATTACH, BEGIN, DETACH, DISPOSITION, END, FLOW, HEADER, MANY, MIB, OPEN, OPENING,
                             SOURCE, TRANSFER, ZERO, Peer, attach, begin, credit, described, frame, transfer)
from protocol_errors_test import Case

SETTLED, MORE = 4, 5  # fields of a transfer


def section(body):
    return b'\0Su\xb0' + struct.pack('>I', len(body)) + body


def receiver(address, presettled=False, handle=0):
    return frame(ATTACH, f'link{handle}', uint(handle), True, ubyte(presettled), None, described(SOURCE, address))


def window(received, size, *link):
    """link: handle, delivery count and credit."""
    return frame(FLOW, uint(received), uint(size), ZERO, MANY, *map(uint, link))


def accept(first, last):
    return frame(DISPOSITION, True, uint(first), uint(last), True, described(ACCEPTED))


class WithQueue(Case):
    def setUp(self):
        super().setUp()
        self.other = self.enterContext(self.node.pika()).channel()
        self.other.confirm_delivery()
        self.other.queue_declare(self.name)
        self.addCleanup(self.other.queue_delete, self.name)

    def peer(self, opening=OPENING):
        peer = self.enterContext(contextlib.closing(Peer(self.node)))
        self.assertTrue(peer.ask(BEGIN, opening))
        return peer

    def fill(self, *sizes):
        bodies = [os.urandom(size) for size in sizes]
        for body in bodies:
            self.other.basic_publish('', self.name, body)
        return bodies


class Payloads(WithQueue):
    shared = dict(count=1, config={'limits': {'memory': '256MiB'}})

    def test_idle_connections_keep_no_payloads(self):
        count, message, sizes = 200, section(bytes(50000)), []
        for _ in range(8):
            peer = self.peer()
            peer.ask(FLOW, attach(self.name))
            peer.ask(ATTACH, *(transfer(n, payload=message) for n in range(count)),
                     receiver(self.name, handle=1), credit(count, 1))
            self.assertTrue(all(peer.message().endswith(message) for _ in range(count)))
            peer.ask(DETACH, accept(0, count - 1), frame(DETACH, uint(1), True))
            sizes.append(self.node.memory('amqp'))
        self.assertLess(sizes[-1] - sizes[0], 40 * MIB)

    def test_small_frames_through_a_window_of_one(self):
        for presettled in False, True:
            bodies = self.fill(0, *range(400, 520, 7), 5000, 1, 70000, 1)
            peer, frames = self.peer(HEADER + frame(OPEN, 'test', None, uint(512)) + begin()), 0
            peer.ask(ATTACH, receiver(self.name, presettled), window(0, 0, 0, 0, len(bodies)))
            for body in bodies:
                message, more = b'', True
                while more:
                    fields = peer.ask(TRANSFER, window(frames, 1))
                    self.assertLessEqual(peer.frame_size, 512)
                    self.assertEqual(bool(fields[SETTLED]), presettled)
                    message, more, frames = message + peer.payload, fields[MORE], frames + 1
                self.assertTrue(message.endswith(body))
            peer.ask(END, accept(0, len(bodies) - 1), frame(END))
            self.assertIsNone(self.other.basic_get(self.name)[0])

    def test_links_share_a_narrow_window(self):
        second = self.other.queue_declare(self.name + '-2').method.queue
        peer = self.peer()
        for body in self.fill(*[1000] * 20):
            self.other.basic_publish('', second, body)
        for handle, queue in enumerate((self.name, second)):
            peer.ask(ATTACH, receiver(queue, handle=handle), window(0, 0, handle, 0, 20))
            harness.until(lambda: not self.other.queue_declare(queue).method.message_count, 'fetched messages')
        handles = [peer.ask(TRANSFER, window(n, 1))[0] for n in range(20)]
        self.assertIn(sum(handles), range(5, 16))

    def test_a_receiver_leaves_in_the_middle_of_a_message(self):
        for ending in frame(DETACH, ZERO, True), frame(END) + begin():
            for size in 100000, 300000:  # the last frame waits, or an earlier one
                peer, (body,) = self.peer(), self.fill(size)
                self.assertTrue(peer.ask(TRANSFER, receiver(self.name), window(0, 1, 0, 0, 1))[MORE])
                peer.ask(ATTACH, ending, receiver(self.name, handle=1), credit(1, 1))
                self.assertTrue(peer.message().endswith(body))
                peer.ask(END, accept(0, 1), frame(END))

    def test_a_presettled_receiver_leaves_in_the_middle_of_a_message(self):
        for size in 100000, 300000:
            peer, (_, body) = self.peer(), self.fill(size, size)
            peer.ask(TRANSFER, receiver(self.name, True), window(0, 1, 0, 0, 1))
            peer.ask(ATTACH, frame(DETACH, ZERO, True), receiver(self.name, True, 1), credit(1, 1))
            self.assertTrue(peer.message().endswith(body))

    def test_an_aborted_message_leaves_nothing(self):
        peer, body = self.peer(), os.urandom(6000)
        peer.ask(FLOW, attach(self.name))
        aborted = frame(TRANSFER, ZERO, *[None] * 8, True, payload=b'rest')
        parts = [transfer(1, True, payload=bytes([byte])) for byte in section(body)]
        renewal = peer.ask(FLOW, transfer(0, True, payload=bytes(9000)), aborted, *parts[:4094])  # a whole window
        self.assertEqual(renewal[1], 4096)
        outcome = peer.ask(DISPOSITION, *parts[4094:], transfer(1, payload=b''))
        self.assertEqual((outcome[1], outcome[4].descriptor), (1, ACCEPTED))
        self.assertEqual(self.other.basic_get(self.name)[2], body)


if __name__ == '__main__':
    harness.main()
