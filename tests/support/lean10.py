# SPDX-License-Identifier: Apache-2.0
"""AMQP 1.0, frame by frame. Proton codes the values."""

import contextlib
import socket
import struct

from proton import UNDESCRIBED, Array, Data, Described, Message, symbol, uint, ulong

import harness

OPEN, BEGIN, ATTACH, FLOW, TRANSFER, DISPOSITION, DETACH, END, CLOSE = range(0x10, 0x19)
ERROR, ACCEPTED, REJECTED, SOURCE, TARGET, SASL_INIT, SASL_OUTCOME = 0x1d, 0x24, 0x25, 0x28, 0x29, 0x41, 0x44
ZERO, MANY, MIB = uint(0), uint(100000), 1 << 20
MESSAGE = Message('x').encode()


def described(code, *fields):
    return Described(ulong(code), list(fields))


def frame(code, *fields, payload=b'', channel=0):
    data = Data()
    data.put_object(described(code, *fields))
    body = data.encode() + payload
    return struct.pack('>IBBH', len(body) + 8, 2, code == SASL_INIT, channel) + body


def begin(channel=0):
    return frame(BEGIN, None, ZERO, MANY, MANY, channel=channel)


def attach(address=None, receives=False, handle=0, largest=0, properties=None):
    return frame(ATTACH, f'link{handle}', uint(handle), receives, None, None, described(SOURCE, address),
                 described(TARGET, address), None, None, ZERO, ulong(largest), None, None, properties)


def transfer(number, more=False, message_format=0, payload=MESSAGE):
    number = None if number is None else uint(number)
    return frame(TRANSFER, ZERO, number, b'tag', uint(message_format), False, more, payload=payload)


def credit(count, handle=0):
    return frame(FLOW, ZERO, MANY, ZERO, MANY, uint(handle), ZERO, uint(count))


def flags(count):
    return {symbol('flags'): Array(UNDESCRIBED, Data.BOOL, *[True] * count)}


HEADER, SASL_HEADER = b'AMQP\0\1\0\0', b'AMQP\3\1\0\0'
OPENING = HEADER + frame(OPEN, 'test') + begin()


class Peer:
    """An AMQP 1.0 connection on which the test chooses every frame."""

    def __init__(self, node):
        self.socket = socket.create_connection((node.address, node.amqp_port), harness.PATIENCE)
        self.input, self.payload, self.frame_size = self.socket.makefile('rb'), b'', 0

    def ask(self, code, *frames):
        """Sends the frames. Returns the fields of the next frame with this code; None if the connection ends."""
        with contextlib.suppress(ConnectionError):
            self.socket.sendall(b''.join(frames))
        while start := self.input.read(8):
            if start.startswith(b'AMQP') or not (body := self.input.read(int.from_bytes(start[:4]) - 8)):
                continue
            data = Data()
            self.payload, self.frame_size = body[data.decode(body):], len(start + body)
            if (got := data.get_object()).descriptor == code:
                return got.value + [None] * 10
        return None

    def message(self):
        parts, handles, more = [], set(), True
        while more:
            handle, _, _, _, _, more, *_ = self.ask(TRANSFER)
            parts.append(self.payload)
            handles.add(handle)
        assert len(handles) == 1, 'interleaved messages'
        return b''.join(parts)

    def close(self):
        self.input.close()
        self.socket.close()
