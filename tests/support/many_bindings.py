# SPDX-License-Identifier: Apache-2.0
"""Makes many bindings at once, through the C library."""

import ctypes
import hashlib
import threading
import uuid

import harness

WINDOW = 200
WAIT_MS = ctypes.c_int64(60000)
DONE = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_void_p)


class ClientOptions(ctypes.Structure):
    _fields_ = [('struct_size', ctypes.c_size_t), ('servers', ctypes.c_char_p)]


class BindingOptions(ctypes.Structure):
    _fields_ = [('struct_size', ctypes.c_size_t), ('exchange', ctypes.c_char_p), ('target', ctypes.c_char_p),
                ('to_exchange', ctypes.c_int), ('match_any', ctypes.c_int), ('key', ctypes.c_char_p)]


def uuid_key(number):
    return str(uuid.UUID(bytes=hashlib.sha256(str(number).encode()).digest()[:16]))


def bind_all(node, exchange, mailbox, keys):
    """Stops after the first error; returns the number of bindings that succeeded."""
    library = ctypes.CDLL(str(harness.BUILD / 'client/lib/libmailroom.so.0'))
    client, room, errors, sent = ctypes.c_void_p(), threading.Semaphore(WINDOW), [], 0

    @DONE
    def done(_, error):
        if error:
            errors.append(error)
        room.release()

    options = ClientOptions(ctypes.sizeof(ClientOptions), node.server.encode())
    assert library.mr_client_open(ctypes.byref(options), ctypes.byref(client), None) == 0
    for key in keys:
        room.acquire()
        binding = BindingOptions(ctypes.sizeof(BindingOptions), exchange.encode(), mailbox.encode(), key=key.encode())
        assert library.mr_binding_add_async(client, ctypes.byref(binding), WAIT_MS, done, None, None) == 0
        sent += 1
        if errors:
            break
    for _ in range(WINDOW):
        room.acquire()
    library.mr_client_close(client, WAIT_MS, None)
    return sent - len(errors)
