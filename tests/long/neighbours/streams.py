# SPDX-License-Identifier: Apache-2.0
"""The tenant's activities with streams."""

import subprocess

import harness
import lean
from pika import spec

REPLAYS = 3  # at once, one through each node
PUBLISHERS = 32


def declaration(name):
    return spec.Queue.Declare(queue=name, durable=True, arguments={'x-queue-type': 'stream'})


def fill_and_replay(tenant, name, count, words):
    """The library checks that each delivery follows the previous one."""
    options = {'user': tenant.user, 'stdout': subprocess.DEVNULL, 'stderr': subprocess.PIPE}
    tenant.connect(0).call(declaration(name))
    mailbox = f'vh.{tenant.vhost}.{name}'
    for nodes, line in ((1, f'bench publish {mailbox} --count {count} {words}'),
                        (REPLAYS, f'consume {mailbox} --from first --count {count} --wait {harness.PATIENCE}s')):
        for process in [node.background(line, **options) for node in tenant.cluster.nodes[:nodes]]:
            errors = process.communicate()[1]
            if process.returncode:
                raise harness.Failed(f'{line}: {errors}')
    tenant.connect(0).call(spec.Queue.Delete(queue=name))


def history(tenant):
    """Single messages, which the leader merges."""
    publishers = min(PUBLISHERS, 1 + tenant.mix.history // 1000)
    fill_and_replay(tenant, 'history', tenant.mix.history, f'--size 100 --window 1 --publishers {publishers}')


def replay(tenant):
    """More bytes than a shard keeps in memory."""
    size = max(1000, tenant.mix.size)
    fill_and_replay(tenant, 'replay', max(1, tenant.mix.replayed // size), f'--size {size}')


def readers(tenant):
    """Readers wait at the end of a stream, and each message wakes them all."""
    count, publisher = tenant.mix.fitting(tenant.mix.readers), tenant.connect(0, confirms=True)
    name = publisher.call(declaration(tenant.name('news', 0))).queue
    connections = [tenant.connect(i) for i in range(min(count, 12))]
    lean.together(connections, (spec.Basic.Consume(queue=name, consumer_tag=str(i), no_ack=True) for i in range(count)))
    for _ in range(3):
        tenant.publish(publisher, '', name, 1)
        deliveries = (connections[i % len(connections)].reply() for i in range(count))
        served = {delivery.consumer_tag for delivery in deliveries if delivery.body == tenant.body}
        if len(served) != count:
            raise harness.Failed(f'{len(served)} of {count} readers got the message')
    publisher.call(spec.Queue.Delete(queue=name))
