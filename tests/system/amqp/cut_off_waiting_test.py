# SPDX-License-Identifier: Apache-2.0
"""With amqp.close_when_cut_off 0s, AMQP clients stay with a node that is cut off, and go on after the repair."""

import pika
import proton.utils

import harness  # noqa: F401 (makes tests/support importable)
import network
from cut_offs import Case
from harness import until


class Worker:
    """A consumer with a prefetch limit of 1, on its own channel."""

    def __init__(self, connection: pika.BlockingConnection, queue: str, sole: bool = False, **declared):
        self.connection, self.channel, self.queue = connection, connection.channel(), queue
        self.sole, self.declared, self.inbox, self.cancels = sole, declared, [], []
        self.channel.basic_qos(prefetch_count=1)
        self.channel.confirm_delivery()
        self.channel.add_on_cancel_callback(self.cancels.append)
        self.subscribe()

    def subscribe(self) -> None:
        self.channel.queue_declare(self.queue, **self.declared)
        self.channel.basic_consume(self.queue, lambda _, method, __, body: self.inbox.append((method, body)),
                                   exclusive=self.sole)

    def publish(self, text: str) -> None:
        self.channel.basic_publish('', self.queue, text)

    def receive(self) -> str:
        until(lambda: self.connection.process_data_events() or self.inbox, f'a message of {self.queue}')
        self.delivery, body = self.inbox.pop(0)
        return body.decode()

    def ack(self) -> None:
        self.channel.basic_ack(self.delivery.delivery_tag)

    def await_cancel(self) -> None:
        until(lambda: self.connection.process_data_events() or self.cancels, f'the cancel of {self.queue}')


class Waiting(Case):
    def test_consumers_go_on_or_are_cancelled(self):
        cluster = self.start(3, {'amqp': {'close_when_cut_off': '0s'}}, network=self.net)
        lost, other = cluster['n3'], cluster['n1']
        connection, one = lost.pika(), self.proton(lost)
        single = {'arguments': {'x-single-active-consumer': True}}
        overtaken = [Worker(connection, f'overtaken{number}') for number in range(3)]
        overtaken.append(Worker(connection, 'single', **single))
        alone = [Worker(connection, f'alone{number}', sole=number > 1) for number in range(4)]
        replaced = Worker(connection, 'replaced', sole=True)
        ended = [Worker(connection, 'ended-own', exclusive=True), Worker(connection, 'ended-auto', auto_delete=True)]
        reader = Worker(connection, 'stream', durable=True, arguments={'x-queue-type': 'stream'})
        workers = [*overtaken, *alone, replaced, *ended, reader]
        for worker in workers:
            worker.publish('before')
            self.assertEqual(worker.receive(), 'before')
        connection.channel().queue_declare('one')
        other.cli('publish one before')
        receiver, replies = one.create_receiver('one'), self.proton(lost).create_receiver(None, dynamic=True)
        receiver.receive()

        self.net.cut(lost)
        for worker in workers[::2]:
            worker.ack()
        until(lambda: not any(word in other.cli('mailbox list').stdout for word in ('ended-', 'reply.')),
              'the end of the temporary queues')
        for queue in 'one', *(worker.queue for worker in overtaken):
            self.assertEqual(other.consume(queue, 1)[0]['body'], 'before')
        successor = Worker(other.pika(), 'replaced', sole=True)
        self.assertEqual(successor.receive(), 'before')
        successor.ack()
        lost.pika().close()

        self.net.heal()
        for worker in replaced, *ended:
            worker.await_cancel()
        for worker in workers[1::2]:
            worker.ack()
        for worker in ended:
            worker.subscribe()
        for worker in *overtaken, *alone, *ended, reader, successor:
            worker.publish('after')
            text = worker.receive()
            if worker in alone and text == 'before':
                self.assertTrue(worker.delivery.redelivered)
                worker.ack()
                text = worker.receive()
            self.assertEqual(text, 'after', worker.queue)
            worker.ack()
        for worker in *overtaken, *alone:
            until(lambda queue=worker.queue: not other.json('mailbox show', queue)['partitions'][0]['messages'],
                  f'the acks of {worker.queue}')
        receiver.accept()
        other.cli('publish one after')
        self.assertIn(receiver.receive().body, ('after', b'after'))
        self.assertRaises(proton.utils.LinkDetached, replies.receive)


if __name__ == '__main__':
    network.main()
