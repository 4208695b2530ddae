# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""AMQP 1.0 messages pass beside libqpid-proton's buffers, and what a connection keeps is charged to its host."""

import contextlib
import os
import socket
import struct
import threading

from proton import Message, ubyte, uint

import harness
from held_publishers import blocked, stored
from lean10 import (ACCEPTED, ATTACH, BEGIN, CLOSE, DETACH, DISPOSITION, END, FLOW, HEADER, MANY, MIB, OPEN, OPENING,
                    SOURCE, TRANSFER, ZERO, Peer, attach, begin, credit, described, flags, frame, transfer)

SETTLED, MORE, ABORTED = 4, 5, 9  # fields of a transfer
SESSION_FRAMES = 256 * 4096  # the incoming window of the broker


def section(body):
    return b'\0Su\xb0' + struct.pack('>I', len(body)) + body


def receiver(address, presettled=False, handle=0):
    return frame(ATTACH, f'link{handle}', uint(handle), True, ubyte(presettled), None, described(SOURCE, address))


def attach_sender(peer, address):
    peer.ask(ATTACH, attach(address))
    while peer.ask(FLOW)[6] is None:  # version 0.40 first sends a flow of the session
        pass


def window(received, size, *link):
    """link: handle, delivery count and credit."""
    return frame(FLOW, uint(received), uint(size), ZERO, MANY, *map(uint, link))


def accept(first, last):
    return frame(DISPOSITION, True, uint(first), uint(last), True, described(ACCEPTED))


def presettled_transfers(number, size, to=None):
    message, piece = Message(bytes(size), address=to).encode(), 60000
    return b''.join(frame(TRANSFER, ZERO, uint(number), b'tag', ZERO, True, at + piece < len(message),
                          payload=message[at:at + piece]) for at in range(0, len(message), piece))


class WithQueue(harness.Case):
    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']
        self.other = self.enterContext(self.node.pika()).channel()
        self.other.confirm_delivery()
        self.other.queue_declare(self.name)
        self.addCleanup(self.other.queue_delete, self.name)

    def peer(self, opening=OPENING):
        peer = self.enterContext(contextlib.closing(Peer(self.node)))
        self.assertTrue(peer.ask(BEGIN, opening))
        return peer

    def tenant(self, host):
        return self.peer(HEADER + frame(OPEN, 'test', f'vhost:{host}') + begin())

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
            attach_sender(peer, self.name)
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
            peer, (body,) = self.peer(), self.fill(size)
            peer.ask(TRANSFER, receiver(self.name, True), window(0, 1, 0, 0, 1))
            peer.ask(ATTACH, frame(DETACH, ZERO, True), receiver(self.name, True, 1), credit(1, 1))
            self.assertTrue(peer.message().endswith(body))

    def test_a_presettled_message_that_was_not_sent_loses_no_attempt(self):
        peer, _ = self.peer(), self.fill(300000)
        peer.ask(TRANSFER, receiver(self.name, True), window(0, 1, 0, 0, 1))
        peer.ask(DETACH, frame(DETACH, ZERO, True))
        self.assertEqual(self.cluster.consume(self.name, 1)[0]['attempt'], 1)

    def test_a_presettled_message_keeps_its_lease_while_the_window_is_closed(self):
        slow, clock = self.name + '-slow', self.name + '-clock'
        for queue, timeout in (slow, '2s'), (clock, '3s'):
            self.node.cli('mailbox create --ack-timeout', timeout, queue)
            self.other.basic_publish('', queue, bytes(100000))
        self.peer().ask(TRANSFER, receiver(slow, True), window(0, 1, 0, 0, 1))
        self.peer().ask(TRANSFER, receiver(clock), credit(1))
        harness.until(lambda: self.other.basic_get(clock)[0], 'the end of a longer lease')
        self.assertIsNone(self.other.basic_get(slow)[0])

    def test_a_part_never_looks_like_a_whole_message(self):
        peer = self.peer()
        self.fill(4 * MIB)
        peer.ask(TRANSFER, receiver(self.name), window(0, 1, 0, 0, 1))
        size, fields = len(peer.payload), peer.ask(TRANSFER, window(1, 1000), frame(DETACH, ZERO, True))
        while fields[MORE]:
            size, fields = size + len(peer.payload), peer.ask(TRANSFER)
        self.assertEqual(bool(fields[ABORTED]), size + len(peer.payload) < 4 * MIB)

    def test_an_aborted_message_leaves_nothing(self):
        peer, body = self.peer(), os.urandom(6000)
        attach_sender(peer, self.name)
        aborted = frame(TRANSFER, ZERO, *[None] * 8, True, payload=b'rest')
        parts = [transfer(1, True, payload=bytes([byte])) for byte in section(body)]
        rest_of_window = transfer(1, True, payload=b'') * (SESSION_FRAMES - 4096)
        renewal = peer.ask(FLOW, transfer(0, True, payload=bytes(9000)), aborted, *parts[:4094], rest_of_window)
        self.assertEqual(renewal[1], SESSION_FRAMES)
        outcome = peer.ask(DISPOSITION, *parts[4094:], transfer(1, payload=b''))
        self.assertEqual((outcome[1], outcome[4].descriptor), (1, ACCEPTED))
        self.assertEqual(self.other.basic_get(self.name)[2], body)


class Accounts(WithQueue):
    shared = dict(count=1, config={'limits': {'memory': '64MiB'}})

    def await_counted(self, least, most):
        harness.until(lambda: least <= self.node.metric('mailroom_memory_counted_bytes') < most, 'the counted bytes')

    def leak_links(self, peer):
        """Returns the handle of the first link that is refused."""
        return next(n for n in range(200) if peer.ask(ATTACH, attach(handle=n, properties=flags(1000)))[6] is None)

    def test_a_host_without_room_loses_only_its_new_link(self):
        greedy = self.tenant('leaky')
        refused = self.leak_links(greedy)
        self.assertGreater(refused, 5)
        self.assertRegex(str(greedy.ask(DETACH)), "resource-limit-exceeded.*vhost 'leaky'")
        neighbour = self.peer()
        self.assertTrue(all(neighbour.ask(ATTACH, attach(self.name, handle=n))[6] for n in range(100)))
        detaches = (frame(DETACH, uint(n), True) for n in range(refused + 1))
        self.assertTrue(greedy.ask(ATTACH, *detaches, attach(properties=flags(1000)))[6])

    def test_a_host_without_room_loses_only_its_new_session(self):
        greedy = self.tenant('leaky')
        self.leak_links(greedy)
        self.assertRegex(str(greedy.ask(END, *map(begin, range(1, 64)))), "vhost 'leaky'.*another session")
        self.assertIsNone(greedy.ask(CLOSE, frame(CLOSE))[0])

    def test_refused_links_that_stay_attached_are_bounded(self):
        links = (attach(handle=n, properties=flags(1000)) for n in range(200))
        self.assertIn('refused links', str(self.tenant('leaky').ask(CLOSE, *links, frame(CLOSE))))

    def test_pooled_deliveries_are_charged_once_and_until_the_end(self):
        count, peer = 1000, self.peer()
        for first in range(0, 4 * count, count):
            self.cluster.cli('publish --lines', self.name, input='x\n' * count)
            peer.ask(ATTACH, receiver(self.name), credit(count))
            for _ in range(count):
                peer.message()
            peer.ask(DETACH, accept(first, first + count - 1), frame(DETACH, ZERO, True))
        self.await_counted(MIB, 2 * MIB)
        peer.close()
        self.await_counted(0, MIB / 2)

    def test_presettled_messages_need_few_deliveries(self):
        count, peer = 2000, self.peer()
        attach_sender(peer, self.name)
        peer.ask(ATTACH, *(presettled_transfers(n, n % 1000) for n in range(count)),
                 receiver(self.name, True, 1), credit(count, 1))
        for _ in range(count):
            peer.message()
        self.await_counted(0, MIB / 2)

    def test_a_message_behind_a_closed_window_is_charged(self):
        peer = self.peer()
        self.fill(2 * MIB)
        peer.ask(TRANSFER, receiver(self.name, True), window(0, 1, 0, 0, 1))
        self.await_counted(2 * MIB, 3 * MIB)
        peer.ask(TRANSFER, window(1, 100))
        peer.message()
        self.await_counted(0, MIB / 2)


class FullHost(WithQueue):
    """The virtual host is at its storage limit, with one message in the queue `job`."""

    def setUp(self):
        super().setUp()
        self.host = os.urandom(4).hex()
        self.node.cli('vhost create --max-messages 1', self.host)
        for queue in 'q', 'job':
            self.node.cli(f'mailbox create vh.{self.host}.{queue}')
        self.node.cli(f'publish vh.{self.host}.job x')
        harness.until(lambda: 'vhost-full' in str(self.node.json(f'explain vh.{self.host}.q', check=False)), 'a limit')

    def publisher(self, address='/queues/q'):
        peer = self.tenant(self.host)
        attach_sender(peer, address)
        return peer

    def await_blocked(self, count):
        harness.until(lambda: len(blocked(self.node)) == count, 'blocked connections')

    def lift_limit_and_expect(self, count):
        self.node.cli('vhost update --max-messages none', self.host)
        harness.until(lambda: stored(self.node, f'vh.{self.host}.q') == count, f'{count} messages')


class HeldPublishers(FullHost):
    shared = Accounts.shared

    def test_large_messages_wait_between_their_frames(self):
        message = presettled_transfers(0, 3 * MIB, '/queues/q')
        for address in ['/queues/q', None] * 12:
            threading.Thread(target=self.publisher(address).socket.sendall, args=[message], daemon=True).start()
        self.await_blocked(24)
        self.assertLess(self.node.metric('mailroom_memory_counted_bytes'), 56 * MIB)
        self.fill(3 * MIB)
        self.lift_limit_and_expect(24)

    def test_each_message_of_a_client_that_has_gone_is_stored_or_counted(self):
        messages = b''.join(presettled_transfers(n, 20000) for n in range(4))
        for _ in range(700):
            peer = self.publisher()
            peer.socket.sendall(messages)
            peer.socket.shutdown(socket.SHUT_WR)
        harness.until(lambda: self.node.metric('mailroom_amqp_connections') == 1, 'the end of the connections')
        dropped = self.node.metric('mailroom_amqp_dropped_total')
        self.assertGreater(dropped, 0)
        self.lift_limit_and_expect(2800 - dropped)


class HeldWorker(FullHost):
    shared = dict(count=1, config={'limits': {'memory': '1GiB', 'message': '8MiB'}})

    def test_an_outcome_is_read_while_no_further_message_would_be(self):
        worker = self.publisher()
        worker.ask(TRANSFER, receiver('/queues/job', handle=1), credit(1, 1))
        for number, size in enumerate((8 * MIB - 10000, 8 * MIB - 10000, 40000)):  # the last one passes 16 MiB
            worker.socket.sendall(presettled_transfers(number, size))
        self.await_blocked(1)
        worker.socket.sendall(accept(0, 0))
        harness.until(lambda: stored(self.node, f'vh.{self.host}.job') == 0, 'the ack')


if __name__ == '__main__':
    harness.main()
