# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""A message without key or id goes to a partition that has room and a leader, however it is published."""

import json

import pika
import proton

import harness
from harness import until

ROUTES = ('round-robin', 'least-loaded')


def lines(numbers, width=1):
    return ''.join(f'{n:0{width}}\n' for n in numbers)


def counts(node, name):
    return [p['messages'] for p in node.json('mailbox show', name)['partitions']]


class Publishing(harness.Case):
    def publishers(self, node, name):
        """One function for each way to publish. Each returns when a message is stored, or raises."""
        connection, newer = node.pika(), node.proton()
        self.addCleanup(connection.close)
        self.addCleanup(newer.close)
        confirmed, transacted = connection.channel(), connection.channel()
        confirmed.confirm_delivery()
        confirmed.queue_bind(name, 'amq.direct', name)
        transacted.tx_select()
        direct, routed = newer.create_sender(f'/queues/{name}'), newer.create_sender(f'/exchanges/amq.direct/{name}')

        def commit():
            transacted.basic_publish('', name, b'x')
            transacted.tx_commit()

        def post():
            body = {'routing_key': name, 'properties': {}, 'payload': 'x', 'payload_encoding': 'string'}
            status, text = node.http('/api/exchanges/%2F/amq.default/publish', None,
                                     {'Content-Type': 'application/json'}, data=json.dumps(body).encode())
            self.assertEqual(status, 200, text)

        return [lambda: confirmed.basic_publish('', name, b'x'),
                lambda: confirmed.basic_publish('amq.direct', name, b'x'),
                lambda: direct.send(proton.Message(body='x')), lambda: routed.send(proton.Message(body='x')),
                lambda: node.cli('publish', name, 'x'), commit, post]


class Full(Publishing):
    shared = dict(count=1, tls=True)

    def fill_one_partition(self, name, share):
        node = self.cluster['n1']
        for _ in range(share):
            node.cli('publish --id same', name, 'x')
        self.assertEqual(max(counts(node, name)), share)

    def test_every_publisher_finds_the_last_room(self):
        node = self.cluster['n1']
        for name in ROUTES:
            node.cli(f'mailbox create {name} --partitions 4 --max-messages 28 --dedup-window 0s --route {name}')
            self.fill_one_partition(name, 7)
            self.assertIn('go to others if they can', ' '.join(node.cli('explain', name, check=False).stdout.split()))
            publishers = self.publishers(node, name)
            for publish in publishers * 3:
                publish()
            self.assertEqual(counts(node, name), [7] * 4)
            self.assertIn('reached its limit', ' '.join(node.cli('explain', name, check=False).stdout.split()))
            self.assertRaises(pika.exceptions.NackError, publishers[0])
            for publish in publishers:
                node.consume(name, 1)
                publish()

    def test_bursts_fill_the_mailbox_in_order(self):
        for route in ROUTES:
            for limit in ('max-messages 6000', 'max-bytes 6200000'):
                name = f'{route}.{limit.split()[0]}'
                self.do(f'mailbox create {name} --partitions 8 --{limit} --route {route}')
                for first in (0, 3000):
                    self.do(f'publish {name} --lines', input=lines(range(first, first + 3000), 1000))
                stored = sorted((m['partition'], m['offset'], int(m['body']))
                                for m in map(json.loads, self.do(f'mailbox export {name}').stdout.splitlines()))
                self.assertTrue(sorted(m[2] for m in stored) == list(range(6000)), 'each is stored once')
                self.assertTrue(stored == sorted(stored, key=lambda m: (m[0], m[2])), 'each partition is in order')
                refused = self.do(f'publish {name} --lines', input=lines(range(3000), 1000), check=False)
                self.assertIn('full', refused.stderr)

    def test_a_redrive_uses_all_partitions(self):
        self.do('mailbox create @ --partitions 4 --max-messages 40 --dedup-window 0s', 'mailbox create @.dead')
        self.fill_one_partition(self.name, 10)
        self.do('publish @.dead --lines', input=lines(range(35)))
        self.assertIn('full', self.do('mailbox redrive @.dead --to @', check=False).stderr)
        self.assertEqual(counts(self.cluster, self.name), [10] * 4)
        self.assertEqual(counts(self.cluster, self.name + '.dead'), [5])


class Down(Publishing):
    def test_a_dead_partition_is_skipped_until_it_is_back(self):
        cluster = self.start(3, tls=True)
        for name in ROUTES:
            cluster.cli(f'mailbox create {name} --partitions 3 --replicas 1 --route {name}')
        cluster.wait()
        node = cluster.controller()
        victim = next(n for n in cluster.nodes if n is not node)
        lost = {name: [cluster.leader(name, i) for i in range(3)].index(victim) for name in ROUTES}
        publishers = {name: self.publishers(node, name) for name in ROUTES}
        for name in ROUTES:
            for publish in publishers[name]:
                publish()
        victim.kill()
        for name in ROUTES:
            until(lambda name=name: node.json('mailbox show', name)['partitions'][lost[name]]['state'] != 'ok')
            node.cli('publish --lines', name, input=lines(range(2000), 1000))
            for publish in publishers[name] * 5:
                publish()
        cluster.start()
        for name in ROUTES:
            until(lambda name=name: sum(counts(node, name)) == 2000 + 6 * len(publishers[name]), 'each message once')
            for publish in publishers[name]:
                self.publish_until_used(node, name, lost[name], publish)

    def publish_until_used(self, node, name, partition, publish):
        before = counts(node, name)[partition]

        def is_used():
            publish()
            return counts(node, name)[partition] > before
        until(is_used, 'a message in the partition that is back')


if __name__ == '__main__':
    harness.main()
