# SPDX-License-Identifier: Apache-2.0
"""A worker with one thread that logs and breaks as program.c does. It reconnects by itself, and closes at SIGTERM.

usage: amqp_worker.py pika|proton MAILBOX PREFETCH HOST:PORT...
"""

import collections
import itertools
import os
import signal
import sys
import threading
import time

PULSE_S = 0.05
PATIENCE_S = 60
CRASHED = 3  # exit code


def say(*words):
    os.write(sys.stdout.fileno(), f'{time.monotonic():.6f} {" ".join(map(str, words))}\n'.encode())


def break_down(crashes):
    say('doomed')
    say('gone')
    if crashes:
        os._exit(CRASHED)
    threading.Event().wait()


class Pika:
    def __init__(self):
        import pika
        self.pika, self.losses = pika, (pika.exceptions.AMQPConnectionError, OSError)

    def open(self, address, mailbox, prefetch):
        self.connection = self.pika.BlockingConnection(self.pika.URLParameters(f'amqp://{address}'))
        self.channel = self.connection.channel()
        self.channel.basic_qos(prefetch_count=prefetch)
        self.arrived = collections.deque()
        self.channel.basic_consume(mailbox, lambda _, method, _properties, body: self.arrived.append((method, body)))

    def take(self):
        """Returns the body and the flag `redelivered`, or None after a short wait."""
        self.connection.process_data_events(0 if self.arrived else PULSE_S)
        if not self.arrived:
            return None
        self.method, body = self.arrived.popleft()
        return body, self.method.redelivered

    def settle(self, action):
        if action == 'ack':
            self.channel.basic_ack(self.method.delivery_tag)
        else:
            self.channel.basic_reject(self.method.delivery_tag, requeue=action == 'nack')


class Proton:
    def __init__(self):
        import proton.utils
        self.proton, self.losses = proton, (proton.ConnectionException, OSError)

    def open(self, address, mailbox, prefetch):
        self.connection = self.proton.utils.BlockingConnection(f'amqp://{address}', timeout=PATIENCE_S)
        self.receiver = self.connection.create_receiver(f'/queues/{mailbox}', credit=prefetch,
                                                        handler=self.proton.Handler())

    def take(self):
        link, message = self.receiver.link, self.proton.Message()
        try:
            self.connection.wait(lambda: link.queued and not link.current.partial, PULSE_S)
        except self.proton.Timeout:
            return None
        self.delivery = link.current
        message.decode(link.recv(self.delivery.pending))
        link.advance()
        return bytes(message.body), not message.first_acquirer

    def settle(self, action):
        delivery, transport = self.delivery, self.connection.conn.transport
        outcomes = dict(ack=delivery.ACCEPTED, nack=delivery.MODIFIED, release=delivery.RELEASED,
                        reject=delivery.REJECTED)
        delivery.local.failed = action == 'nack'
        delivery.update(outcomes[action])
        delivery.settle()
        self.receiver.link.flow(1)
        self.connection.wait(lambda: transport.pending() <= 0)


class Worker:
    def __init__(self, client, mailbox, prefetch):
        self.client, self.mailbox, self.prefetch = client, mailbox, prefetch
        self.runs, self.runs_of, self.is_stopped = itertools.count(1), collections.Counter(), False

    def stop(self, *_):
        self.is_stopped = True

    def handle(self, body, redelivered, asked):
        job, ms, action, times = body.decode().split()
        self.runs_of[job] += 1
        if self.runs_of[job] > int(times):
            ms, action = 0, 'ack'
        if 'BROKEN' in os.environ:
            ms, action = 0, os.environ['BROKEN']
        run = next(self.runs)
        say('begin', run, job, f'{asked:.6f}', int(redelivered))
        time.sleep(int(ms) / 1000)
        if action in ('crash', 'hang'):
            break_down(action == 'crash')
        say('end', run, action)
        return action

    def serve(self, address):
        """Each delivery uses the oldest credit, so it was sent after that credit was given."""
        credit_times = collections.deque([time.monotonic()] * self.prefetch)
        try:
            self.client.open(address, self.mailbox, self.prefetch)
        except self.client.losses:
            time.sleep(PULSE_S)
            return
        say('open')
        try:
            while not self.is_stopped:
                if delivery := self.client.take():
                    action = self.handle(*delivery, credit_times.popleft())
                    credit_times.append(time.monotonic())
                    self.client.settle(action)
            self.client.connection.close()
        except self.client.losses as error:
            say('disconnected', type(error).__name__)


def pulse():
    while True:
        say('pulse')
        time.sleep(PULSE_S)


def main(style, mailbox, prefetch, *addresses):
    worker = Worker(Pika() if style == 'pika' else Proton(), mailbox, int(prefetch))
    signal.signal(signal.SIGTERM, worker.stop)
    threading.Thread(target=pulse, daemon=True).start()
    in_turn = itertools.cycle(addresses)
    while not worker.is_stopped:
        worker.serve(next(in_turn))
    say('closed')


if __name__ == '__main__':
    main(*sys.argv[1:])
