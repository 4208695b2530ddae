# SPDX-License-Identifier: Apache-2.0
"""An AMQP 0-9-1 client on one descriptor and without a thread, so that a process can have 10,000.

pika codes the frames.
"""

import contextlib
import socket
import struct

import harness
from pika import frame, spec

FRAME_BYTES = 131072


class Connection:
    """It has opened channel 1. `tls` is an ssl.SSLContext."""

    def __init__(self, address, user=None, tls=None, vhost='/', timeout=2 * harness.PATIENCE, capabilities=None):
        self.socket = socket.create_connection(address, timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=address[0])
        self.input = self.socket.makefile('rb')
        self.published = self.confirmed = 0
        self.socket.sendall(frame.ProtocolHeader().marshal())
        self.reply()
        login = f'\0{user.name}\0{user.secret}' if user else '\0guest\0guest'
        self.call(spec.Connection.StartOk({'capabilities': capabilities or {}}, response=login), 0)
        self.send(spec.Connection.TuneOk(2047, FRAME_BYTES, 0), 0)
        self.call(spec.Connection.Open(vhost), 0)
        self.call(spec.Channel.Open())

    def drop(self):
        """Without a goodbye. A thread that waits for a reply fails."""
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.input.close()
        self.socket.close()

    def send(self, method, channel=1):
        self.socket.sendall(frame.Method(channel, method).marshal())

    def _bytes(self, count):
        data = self.input.read(count)
        if len(data) < count:
            raise harness.Failed('the connection was closed')
        return data

    def _frame(self):
        while (head := self._bytes(7))[0] == spec.FRAME_HEARTBEAT:  # a blocked connection gets them unasked
            self._bytes(1)
        return head + self._bytes(int.from_bytes(head[3:], 'big') + 1)

    def reply(self):
        """The next method. A delivery gets the attribute `body`."""
        method = frame.decode_frame(self._frame())[1].method
        if isinstance(method, (spec.Connection.Close, spec.Channel.Close, spec.Basic.Nack)):
            raise harness.Failed(str(method))
        if isinstance(method, spec.Basic.Deliver):
            size, = struct.unpack_from('>Q', self._frame(), 11)
            method.body = bytearray()
            while len(method.body) < size:
                method.body += self._frame()[7:-1]
        return method

    def call(self, method, channel=1):
        self.send(method, channel)
        return self.reply()

    def publish(self, exchange, key, count=1, body=bytes(256), **properties):
        step = FRAME_BYTES - 8
        parts = [frame.Method(1, spec.Basic.Publish(exchange=exchange, routing_key=key)),
                 frame.Header(1, len(body), spec.BasicProperties(**properties)),
                 *(frame.Body(1, body[at:at + step]) for at in range(0, len(body), step))]
        self.socket.sendall(count * b''.join(part.marshal() for part in parts))
        self.published += count

    def await_confirms(self):
        """Of all messages so far. For a connection in confirm mode and without consumers."""
        waiting = set(range(self.confirmed + 1, self.published + 1))
        while waiting:
            ack = self.reply()
            waiting -= set(range(self.confirmed + 1 if ack.multiple else ack.delivery_tag, ack.delivery_tag + 1))
        self.confirmed = self.published


def together(connections, methods):
    """Spreads the calls over the connections; returns the replies."""
    methods, replies = iter(methods), []
    while pairs := list(zip(connections, methods)):
        for connection, method in pairs:
            connection.send(method)
        replies += [connection.reply() for connection, _ in pairs]
    return replies
