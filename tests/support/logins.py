# SPDX-License-Identifier: Apache-2.0
"""Users in the form of RabbitMQ's definitions, and their logins."""

import base64
import hashlib
import json
import os
import socket
import struct
import types

import harness

ALL = '.*', '.*', '.*'


def login(name, password='secret'):
    return types.SimpleNamespace(name=name, secret=password)


def hashed(name, password='secret', method='sha256', tags=''):
    salt = os.urandom(4)
    text = base64.b64encode(salt + hashlib.new(method, salt + password.encode()).digest()).decode()
    return dict(name=name, password_hash=text, hashing_algorithm=f'rabbit_password_hashing_{method}', tags=tags)


def definitions(users, permissions, **more):
    return json.dumps(dict(more, rabbit_version='4.2.5', users=users, permissions=[
        dict(zip(('user', 'vhost', 'configure', 'write', 'read'), p)) for p in permissions]))


SASL_OK, SASL_AUTH, SASL_TEMP = 0, 1, 4


def sasl_outcome(node, user):
    """The code with which an AMQP 1.0 login ends."""
    response = f'\0{user.name}\0{user.secret}'.encode()
    fields = b'\xa3\x05PLAIN\xa0' + bytes([len(response)]) + response
    init = b'\0\x53\x41\xc0' + bytes([len(fields) + 1, 2]) + fields
    with socket.create_connection((node.address, node.amqp_port), harness.PATIENCE) as plain:
        with node.cluster.ssl_context().wrap_socket(plain, server_hostname=node.address) as secured:
            secured.sendall(b'AMQP\3\1\0\0' + struct.pack('>IBBH', len(init) + 8, 2, 1, 0) + init)
            replies = secured.makefile('rb')
            replies.read(8)
            for _ in ('mechanisms', 'outcome'):
                frame = replies.read(int.from_bytes(replies.read(4), 'big') - 4)
            return frame[frame.rindex(b'\x50') + 1]
