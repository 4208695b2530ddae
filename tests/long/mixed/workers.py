# SPDX-License-Identifier: Apache-2.0
"""Threads that repeat one step, with AMQP connections and the command line, through any node."""

import contextlib
import json
import socket
import threading
import traceback

import pika

from history import now

BROKEN = (pika.exceptions.AMQPError, pika.adapters.utils.connection_workflow.AMQPConnectorException, OSError)
CLOSED_BY_NODE, RESOURCE_ERROR = 320, 506


def command(cluster, line, *words, **options):
    """The command line with its usual deadline. It knows all nodes, also those that are down."""
    servers = ','.join(node.server for node in cluster.nodes)
    return cluster.cli(f'--server {servers} --timeout 10s --json {line}', *words, check=False, **options)


def messages_of(result):
    return [line for line in map(json.loads, result.stdout.splitlines()) if 'body' in line]


def export(cluster, mailbox):
    """The lines with messages; None if the export failed."""
    result = command(cluster, 'mailbox export', mailbox)
    return None if result.returncode else messages_of(result)


class Worker(threading.Thread):
    """Calls step(worker) until `stop` is set, with random pauses of `pause` seconds on average.

    Its connections go to random nodes, and end cleanly or not after some seconds. A step may leave state for the next
    one in `memory`.
    """

    def __init__(self, cluster, history, rng, step, stop, pause=0.0):
        super().__init__(daemon=True, name=step.__name__)
        self.cluster, self.history, self.rng, self.step = cluster, history, rng, step
        self.stop, self.pause, self.channels, self.memory = stop, pause, {}, None

    def message(self, flow, **facts):
        return self.history.message(flow, self.rng, **facts)

    def command(self, line, *words, **options):
        result = command(self.cluster, line, *words, **options)
        self.history.counts['failed or unknown calls'] += result.returncode != 0
        return result

    def channel(self, name='main', prepare=lambda channel: channel.confirm_delivery()):
        if name not in self.channels:
            try:
                connection = self.rng.choice(self.cluster.nodes).pika(socket_timeout=2, stack_timeout=3, heartbeat=10)
            except ValueError as error:  # pika's way to report a reset just after the connect
                raise OSError(error)
            self.channels[name] = connection.channel()
            self.history.counts['connections'] += 1
            prepare(self.channels[name])
        return self.channels[name]

    def publish(self, message, exchange, key, channel='main', **properties):
        self.channel(channel).basic_publish(exchange, key, message.body(), pika.BasicProperties(**properties))
        self.history.confirm(message)

    def publish_with_id(self, message, exchange, key, headers=None, **properties):
        """Until it is confirmed, and sometimes once more through another connection."""
        headers = {'x-deduplication-header': message.id, **(headers or {})}
        while not message.confirmed or self.rng.random() < 0.3:
            with self.surviving():
                self.publish(message, exchange, key, self.rng.choice(['main', 'other']), headers=headers, **properties)

    def disconnect(self, clean=True):
        while self.channels:
            connection = self.channels.popitem()[1].connection
            with contextlib.suppress(*BROKEN):
                if not clean and connection.is_open:
                    socket.socket.shutdown(connection._impl._transport._sock, socket.SHUT_RDWR)
                connection.close()

    @contextlib.contextmanager
    def surviving(self):
        """A fault may end a connection, and a long cut a call. Neither is a reason for a nack or another error."""
        try:
            yield
        except BROKEN as error:
            self.history.counts['failed or unknown calls'] += 1
            refused = (pika.exceptions.NackError, pika.exceptions.ChannelClosedByBroker,
                       pika.exceptions.ConnectionClosedByBroker)
            code = getattr(error, 'reply_code', 0)
            timed_out = code == RESOURCE_ERROR and self.history.calls_may_time_out()
            if isinstance(error, refused) and code != CLOSED_BY_NODE and not timed_out:
                self.history.violate('refused', f'{self.name}: {error!r}')
            self.disconnect()
            threading.Event().wait(0.1)  # a node that is down refuses at once

    def run(self):
        renew_at = now() + self.rng.uniform(2, 12)
        try:
            while not self.stop.wait(self.rng.uniform(0, 2 * self.pause)):
                with self.surviving():
                    self.step(self)
                if now() > renew_at:
                    self.disconnect(clean=self.rng.random() < 0.6)
                    renew_at = now() + self.rng.uniform(2, 12)
            self.disconnect()
        except Exception:
            self.history.violate('checker', traceback.format_exc())
