# SPDX-License-Identifier: Apache-2.0
"""What must hold while a fault lasts. Workers may wait at the faulty node, so these checks have their own clients."""

import contextlib
import itertools
import time

import harness
from workers import BROKEN

LIMIT_S = 5 + 15  # that of the manual, and an allowance for a slow machine
_numbers = itertools.count()


def expect_routing(nodes):
    """A new binding carries a message through each of these nodes."""
    for node in nodes:
        name = f'watched{next(_numbers)}'
        for line in (f'mailbox create {name}', f'exchange bind amq.direct {name} --key {name}',
                     f'publish {name} x --exchange amq.direct', f'consume {name} --count 1 --wait {LIMIT_S}s',
                     f'mailbox delete {name}'):
            node.cli(f'--timeout {LIMIT_S}s {line}')


@contextlib.contextmanager
def job_held_through(node, other):
    """An AMQP consumer on `node` holds a job, and stays. After the block, a consumer on `other` must get the job."""
    name = f'watched{next(_numbers)}'
    node.cluster.wait()

    def hold():
        with contextlib.suppress(*BROKEN), other.pika() as connection:
            connection.channel().queue_declare(name, durable=True, arguments={'x-queue-leader-locator': 'client-local'})
            other.cli('publish', name, 'job')
            holder = node.pika(heartbeat=0).channel()
            method, _, _ = next(holder.consume(name, inactivity_timeout=harness.PATIENCE))
            return method and holder

    def replicated():
        return not other.json('cluster status')['partitions']['under_replicated']

    holder = harness.until(hold, f'a job for a consumer on {node}')
    harness.until(replicated, 'all replicas')
    yield
    began = time.monotonic()
    if other.cli(f'consume {name} --count 1 --wait {LIMIT_S}s', check=False).returncode:
        raise harness.Failed(f'a consumer on the silent {node} has kept its job for {time.monotonic() - began:.0f} s')
    other.cli('mailbox delete', name)
    holder.connection._impl._transport._sock.close()  # a clean close would wait for the silent node
