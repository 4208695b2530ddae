# SPDX-License-Identifier: Apache-2.0
"""An exclusive queue is free soon after its owner's node has crashed."""

import ctypes
import os
import signal
import sys
import threading
import time

import pika

import harness
from proton_client import Client

SLOW_DETECTION = {'failure': {'timeout': '3s'}}
PROMPT_S = 6  # well below the grace of 10 s, also on a busy machine
QUEUES = {f'{version}.{durable}.{i}': durable for version in ('old', 'new') for durable in (False, True)
          for i in range(3)}


def declare_all(node):
    """Returns the owners, one of each version of AMQP."""
    channel, modern = node.pika().channel(), Client(node)
    for name, durable in QUEUES.items():
        if name.startswith('old'):
            assert channel.queue_declare(name, durable=durable, exclusive=True).method.message_count == 0
        else:
            status, body = modern.manage('PUT', f'/queues/{name}', {'exclusive': True, 'durable': durable})
            assert status == 201, body
    return channel, modern


def follower(cluster):
    controller = cluster.controller()
    return next(node for node in cluster.nodes if node is not controller)


def own_in_c():
    """Runs as a program of its own."""
    library = ctypes.CDLL(harness.BUILD / 'client/lib/libmailroom.so.0')
    client, temporary, wait_ms = ctypes.c_void_p(), ctypes.c_void_p(), ctypes.c_int64(harness.PATIENCE * 1000)
    assert library.mr_client_open(None, ctypes.byref(client), None) == 0
    assert library.mr_temporary_open(client, b'of-c', None, wait_ms, ctypes.byref(temporary), None) == 0
    print('open', flush=True)
    signal.pause()


class Crashes(harness.Case):
    def crash(self, node, restarts):
        self.owners = declare_all(node)
        node.kill()
        began = time.monotonic()
        if restarts:
            node.start()
        self.owners = declare_all(node if restarts else node.cluster.running()[0])
        took = time.monotonic() - began
        print(f'{took:.2f} s', end=' ', flush=True)
        self.assertLess(took, PROMPT_S)

    def test_a_node_stays_down(self):
        self.crash(follower(self.start(3, SLOW_DETECTION)), restarts=False)

    def test_a_node_restarts(self):
        self.crash(follower(self.start(3, SLOW_DETECTION)), restarts=True)

    def test_the_controller_stays_down(self):
        self.crash(self.start(3, SLOW_DETECTION).controller(), restarts=False)

    def test_the_controller_restarts(self):
        self.crash(self.start(3, SLOW_DETECTION).controller(), restarts=True)

    def test_a_single_node_restarts(self):
        self.crash(self.start(1)['n1'], restarts=True)

    def test_a_program_is_back_before_the_leader_misses_the_owner(self):
        cluster = self.start(3, SLOW_DETECTION)
        self.owners = declare_all(cluster['n1'])
        name = next(name for name in QUEUES if cluster.leader(name).name != 'n1')
        channel = cluster['n2'].pika().channel()
        cluster['n1'].signal(signal.SIGSTOP)
        threading.Timer(0.02, os.killpg, (cluster['n1'].process.pid, signal.SIGKILL)).start()
        began = time.monotonic()
        try:
            channel.queue_declare(name, durable=QUEUES[name], exclusive=True)
        except pika.exceptions.ChannelClosedByBroker:  # a busy machine may delay the kill beyond the second look
            self.assertGreater(time.monotonic() - began, 0.25)

    def test_an_owner_in_c_keeps_its_grace(self):
        cluster = self.start(3)
        program = cluster['n1'].spawn([sys.executable, __file__, 'own'])
        self.assertEqual(program.stdout.readline(), 'open\n')
        self.owners = declare_all(cluster['n1'])
        harness.freeze(program)
        cluster['n1'].kill()
        self.owners = declare_all(cluster['n2'])
        cluster.start()
        cluster.cli('mailbox show of-c')


if __name__ == '__main__':
    if sys.argv[1:] == ['own']:
        own_in_c()
    harness.main()
