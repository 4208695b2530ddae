# SPDX-License-Identifier: Apache-2.0
"""The quiet client. It has a process of its own, so that the tenant's threads do not add to its waits."""

import concurrent.futures
import contextlib
import itertools
import multiprocessing
import os
import time

import frames10
import harness
import lean
import polls
from pika import spec

VHOST = 'quiet'
PAUSE = 0.1  # seconds between the steps of one kind on one node
START_PATIENCE = 20  # seconds; less than a node waits before it closes a stalled neighbour
PROPERTIES_BYTES = 256  # count for the size of a message


def connect(node, user):
    return lean.Connection((node.address, node.amqp_port), user, node.cluster.ssl_context(), VHOST, harness.PATIENCE)


def message(node, user):
    publisher, consumer, numbers = connect(node, user), connect(node, user), itertools.count()
    publisher.call(spec.Confirm.Select())
    consumer.call(spec.Queue.Declare(queue=node.name, durable=True))
    consumer.call(spec.Queue.Bind(queue=node.name, exchange='amq.direct', routing_key=node.name))
    consumer.call(spec.Basic.Consume(queue=node.name))

    def step():
        body = b'%d' % next(numbers)
        publisher.publish('amq.direct', node.name, body=body, delivery_mode=2)
        publisher.await_confirms()
        delivery = consumer.reply()
        if delivery.body != body:
            raise harness.Failed(f'got {delivery.body!r} instead of {body!r}')
        consumer.send(spec.Basic.Ack(delivery.delivery_tag))
    return step


def declaration(node, user):
    def step():
        connection, queue = connect(node, user), f'{node.name}.brief'
        connection.call(spec.Queue.Declare(queue=queue, durable=True))
        connection.call(spec.Queue.Bind(queue=queue, exchange='amq.topic', routing_key='#'))
        connection.call(spec.Queue.Delete(queue=queue))
        connection.drop()
    return step


def request(node, user):
    return lambda: polls.get(node, f'/api/queues/{VHOST}/{node.name}', user)


def start_application(node, user, largest):
    """Declares, attaches, and sends a message of the largest size from each version of AMQP to the other."""
    name, body = os.urandom(8).hex(), os.urandom(largest - PROPERTIES_BYTES)
    login = (node.address, node.amqp_port), user, node.cluster.ssl_context(), VHOST, START_PATIENCE

    @contextlib.contextmanager
    def step(what):
        try:
            yield
        except (harness.Failed, OSError) as error:
            raise harness.Failed(f'the quiet client cannot {what}: {error!r}') from None

    with contextlib.ExitStack() as cleanup:
        with step('declare'):
            cleanup.callback((old := lean.Connection(*login)).drop)
            old.call(spec.Exchange.Declare(exchange=name, type='fanout', auto_delete=True))
            old.call(spec.Queue.Declare(queue=name, durable=True))
            old.call(spec.Queue.Bind(queue=name, exchange=name))
        with step('attach'):
            cleanup.callback((new := frames10.Connection(*login)).drop)
            senders, receiver = [new.sender(name) for _ in range(20)], new.receiver(name)
        with step('publish with AMQP 0-9-1'):
            old.call(spec.Confirm.Select())
            old.publish(name, '', body=body)
            old.await_confirms()
        with step('consume with AMQP 1.0'):
            new.grant(receiver, 1)
            number, encoded = new.receive()
            new.accept(number, number)
            new.detach(receiver)
        with step('publish with AMQP 1.0'):
            new.publish(senders[0], body)
            new.await_outcomes()
        with step('consume with AMQP 0-9-1'):
            old.call(spec.Basic.Consume(queue=name, no_ack=True))
            if old.reply().body != body or not encoded.endswith(body):
                raise harness.Failed('a message has changed')
            old.call(spec.Queue.Delete(queue=name))


KINDS = message, declaration, request


class Quiet:
    """Repeats each kind of step on each node."""

    def __init__(self, cluster, user):
        context = multiprocessing.get_context('fork')
        self.stop = context.Event()
        self.pipe, other_end = context.Pipe()
        self.process = context.Process(target=self._run, args=(cluster, user, other_end), daemon=True)
        self.process.start()
        other_end.close()
        cluster.cleanup.callback(self.process.kill)
        self.pipe.recv()

    def _run(self, cluster, user, pipe):
        def repeat(kind, node, step):
            try:
                while not self.stop.wait(PAUSE):
                    began = time.monotonic()
                    step()
                    waits[kind].append(time.monotonic() - began)
            except Exception as error:
                errors.append(f"the quiet client's {kind} on {node.name}: {error!r}")

        waits, errors = {kind.__name__: [] for kind in KINDS}, []
        steps = [(kind.__name__, node, kind(node, user)) for kind in KINDS for node in cluster.nodes]
        with concurrent.futures.ThreadPoolExecutor(len(steps)) as pool:
            for step in steps:
                pool.submit(repeat, *step)
            pipe.send('ready')
        pipe.send((waits, errors))

    def end(self):
        """The waits in seconds for each kind, and the errors."""
        self.stop.set()
        return self.pipe.recv()
