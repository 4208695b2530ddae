# SPDX-License-Identifier: Apache-2.0
"""An AMQP 0-9-1 client on one descriptor and without a thread, so that a process can have 10,000.

A test can also choose every frame. pika codes the frames.
"""

import contextlib
import socket
import struct

from pika import frame, spec

import harness

FRAME_BYTES = 131072


class Connection:
    """With `opens`, the connection logs in and opens channel 1. `tls` is an ssl.SSLContext."""

    def __init__(self, address, user=None, tls=None, vhost='/', timeout=2 * harness.PATIENCE, capabilities=None,
                 opens=True):
        self.socket = socket.create_connection(address, timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=address[0])
        self.input = self.socket.makefile('rb')
        self.published = self.confirmed = 0
        self.socket.sendall(frame.ProtocolHeader().marshal())
        if not opens:
            return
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
        self.close()

    def close(self):
        self.input.close()
        self.socket.close()

    def send(self, method, channel=1):
        self.send_on(channel, method)

    def send_on(self, channel, *methods):
        self.socket.sendall(b''.join(frame.Method(channel, method).marshal() for method in methods))

    def _bytes(self, count):
        data = self.input.read(count)
        if len(data) < count:
            raise harness.Failed('the connection was closed')
        return data

    def frame(self):
        """The bytes of the next frame."""
        head = self._bytes(7)
        return head + self._bytes(int.from_bytes(head[3:], 'big') + 1)

    def _frame(self):
        """Skips heartbeats, which a blocked connection gets unasked."""
        return next(data for data in iter(self.frame, None) if data[0] != spec.FRAME_HEARTBEAT)

    def methods(self, count):
        """The names of the next methods, whatever they are."""
        found = (data for data in iter(self.frame, None) if data[0] == spec.FRAME_METHOD)
        return [frame.decode_frame(next(found))[1].method.NAME for _ in range(count)]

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
        self.socket.sendall(count * frames(key, body, exchange=exchange, **properties))
        self.published += count

    def publish_texts(self, queue, *texts):
        self.socket.sendall(b''.join(frames(queue, text.encode()) for text in texts))
        self.published += len(texts)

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


def stranger(node):
    """A connection that has only sent the protocol's header."""
    return Connection((node.address, node.amqp_port), tls=node.cluster.ssl_context(), timeout=harness.PATIENCE,
                      opens=False)


def guest(node, heartbeat=0):
    """A connection to a node without TLS. The handshake goes out in one piece, and leaves the limits to the node."""
    wire = stranger(node)
    wire.send_on(0, spec.Connection.StartOk({}, 'PLAIN', '\0guest\0guest'), spec.Connection.TuneOk(0, 0, heartbeat),
                 spec.Connection.Open())
    wire.send(spec.Channel.Open())
    assert wire.methods(4)[-1] == 'Channel.OpenOk'
    return wire


def frames(key, body, channel=1, exchange='', **properties):
    """The bytes of one publish."""
    step = FRAME_BYTES - 8
    parts = [frame.Method(channel, spec.Basic.Publish(exchange=exchange, routing_key=key)),
             frame.Header(channel, len(body), spec.BasicProperties(**properties)),
             *(frame.Body(channel, body[at:at + step]) for at in range(0, len(body), step))]
    return b''.join(part.marshal() for part in parts)


def reply(wire, *names):
    """The next method with one of these names."""
    while True:
        method = getattr(frame.decode_frame(wire.frame())[1], 'method', None)
        if method and method.NAME in names:
            return method


def closing(wire):
    method = reply(wire, 'Channel.Close', 'Connection.Close')
    return f'{method.NAME} {method.reply_code} {method.reply_text}'
