# SPDX-License-Identifier: Apache-2.0
"""An AMQP 1.0 client that reads only when asked, and can stop in the middle of a message. Proton codes the values."""

import collections
import contextlib
import select
import socket
import struct
import uuid

from proton import Data, Described, symbol, ubyte, uint, ulong

import harness
from lean10 import (ACCEPTED, ATTACH, BEGIN, DETACH, DISPOSITION, ERROR, FLOW, OPEN, SASL_INIT, SASL_OUTCOME, SOURCE,
                    TARGET, TRANSFER, described, frame)

PAYLOAD_BYTES = 65_000  # of a frame
WINDOW = uint(1 << 30)


def pieces(body):
    """The payloads of the frames of a message."""
    message = b'\0\x53\x75\xb0' + struct.pack('>I', len(body)) + body
    return [message[at:at + PAYLOAD_BYTES] for at in range(0, len(message), PAYLOAD_BYTES)]


class Connection:
    """It has one session. A link is known by its handle."""

    def __init__(self, address, user, tls, vhost, timeout):
        self.socket = socket.create_connection(address, timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=address[0])
        self.input = bytearray()
        self.links = self.frames_sent = self.frames_received = self.published = self.accepted = 0
        self.handles = {}  # ours, by the node's
        self.sent, self.credit_until = collections.Counter(), collections.Counter()
        self.socket.sendall(b'AMQP\3\1\0\0')
        login = f'\0{user.name}\0{user.secret}' if user else '\0guest\0guest'
        self.send(SASL_INIT, symbol('PLAIN'), login.encode())
        self.expect(SASL_OUTCOME)
        self.socket.sendall(b'AMQP\0\1\0\0')
        self.send(OPEN, uuid.uuid4().hex, f'vhost:{vhost}')
        self.send(BEGIN, None, uint(0), WINDOW, WINDOW)
        self.frames_received, self.window_until = map(int, self.expect(BEGIN)[0][1:3])

    def drop(self):
        """Without a goodbye. A thread that waits for a frame fails."""
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()

    def send(self, code, *fields, payload=b''):
        self.socket.sendall(frame(code, *fields, payload=payload))

    def _bytes(self, count):
        while len(self.input) < count:
            if not (more := self.socket.recv(1 << 16)):  # more than a record of TLS, so none stays half read
                raise harness.Failed('the connection was closed')
            self.input += more
        data = bytes(self.input[:count])
        del self.input[:count]
        return data

    def _has_input(self, within_ms):
        poll = select.poll()
        poll.register(self.socket, select.POLLIN)
        return bool(self.input or poll.poll(within_ms))

    def _frame(self):
        """Reads a frame and notes its credit and outcomes. Returns its code, fields and payload."""
        body, data = b'', Data()
        while not body:
            if not (head := self._bytes(8)).startswith(b'AMQP'):
                body = self._bytes(int.from_bytes(head[:4], 'big') - 8)
        payload = body[data.decode(body):]
        received = data.get_object()
        code, fields = received.descriptor, received.value + [None] * 12
        if any(isinstance(field, Described) and field.descriptor == ERROR for field in fields):
            raise harness.Failed(str(received.value[-1].value))
        if code == FLOW:
            self.window_until = (fields[0] or 0) + fields[1]
            if fields[4] is not None:
                self.credit_until[self.handles[fields[4]]] = (fields[5] or 0) + fields[6]
        elif code == DISPOSITION and fields[0]:  # from the receiving side
            if fields[4].descriptor != ACCEPTED:
                raise harness.Failed(str(fields[4]))
            self.accepted += 1 + (fields[2] or fields[1]) - fields[1]
        self.frames_received += code == TRANSFER
        return code, fields, payload

    def expect(self, code):
        """The fields and payload of the next such frame."""
        while (received := self._frame())[0] != code:
            pass
        return received[1:]

    def _attach(self, source, target, presettled=False):
        link, self.links = uint(self.links), self.links + 1
        self.send(ATTACH, f'link{link:d}', link, target is None, ubyte(presettled), None, described(SOURCE, *source),
                  described(TARGET, target), None, None, uint(0))
        fields = self.expect(ATTACH)[0]
        if fields[6 if target else 5] is None:
            self.expect(DETACH)  # with the reason
        self.handles[fields[1]] = link
        return link

    def sender(self, queue):
        return self._attach([], f'/queues/{queue}')

    def receiver(self, queue, presettled=False, offset=None):
        name = symbol('rabbitmq:stream-offset-spec')
        filters = None if offset is None else {name: Described(name, ulong(offset))}
        return self._attach([f'/queues/{queue}', *[None] * 6, filters], None, presettled)

    def grant(self, link, credit):
        """The first credit of a receiver."""
        self.send(FLOW, uint(self.frames_received), WINDOW, uint(self.frames_sent), WINDOW, link, uint(0), uint(credit))

    def detach(self, link):
        self.send(DETACH, link, True)
        self.expect(DETACH)

    def transfer(self, link, payload, more):
        while self.frames_sent >= self.window_until or self.sent[link] >= self.credit_until[link]:
            self._frame()
        self.send(TRANSFER, link, uint(self.published), b'%d' % self.published, uint(0), False, more, payload=payload)
        self.frames_sent += 1
        self.sent[link] += not more
        self.published += not more

    def publish(self, link, body, before_last_frame=lambda: None):
        *first, last = pieces(body)
        for payload in first:
            self.transfer(link, payload, True)
        before_last_frame()
        self.transfer(link, last, False)

    def await_outcomes(self):
        while self.accepted < self.published:
            self._frame()

    def receive(self, within_ms=None):
        """The id and the encoded message of the next delivery, or None if none begins in time.

        Deliveries of several links must not interleave.
        """
        frames = []
        while not frames:
            if within_ms and not self._has_input(within_ms):
                return None
            if (received := self._frame())[0] == TRANSFER:
                frames.append(received[1:])
        while frames[-1][0][5]:
            frames.append(self.expect(TRANSFER))
        return frames[0][0][1], b''.join(payload for _, payload in frames)

    def accept(self, first, last):
        self.send(DISPOSITION, True, first, last, True, described(ACCEPTED))
