# SPDX-License-Identifier: Apache-2.0
"""The copies of a fan-out share their bytes on the way, and each is a whole message for whatever reads it."""

import os
import signal

import harness
import earlier
from fan_outs import CONFIG, SIZE, Case, bind, confirming, publish, received
from harness import until


class FanOut(Case):
    def test_a_body_crosses_each_link_once_and_survives(self):
        cluster = self.start(3, CONFIG)
        channel = confirming(cluster['n1'])
        queues = [bind(channel, f'q{n}') for n in range(30)]
        bodies = publish(channel, 10)
        once = len(bodies) * SIZE
        until(lambda: min(map(received, cluster.nodes)) >= 3 * once, 'the bytes from the gateway and from two leaders')
        self.assertLess(max(map(received, cluster.nodes)), 8 * once)
        cluster['n3'].kill()
        bodies += publish(channel, 2)
        cluster.kill()
        cluster.start()
        cluster['n1'].stop()
        self.expect(cluster['n3'], queues, bodies)

    def test_publishers_whose_bytes_a_gateway_has_evicted(self):
        node = self.start(1, {'limits': {'memory': '128MiB', 'message': '1MiB'}, 'failure': {'timeout': '30s'}})['n1']
        channel = confirming(node)
        queues = [bind(channel, f'q{n}') for n in range(8)]
        bodies = [b'%d' % n * 1000000 for n in range(8)]
        node.signal(signal.SIGSTOP, 'shard')  # each publisher sends its first copy, and the others later
        publishers = []
        for n, body in enumerate(bodies):
            (node.folder / f'{n}.txt').write_bytes(body)
            with open(node.folder / f'{n}.txt') as text:
                publishers.append(node.background('--timeout 2m publish any --exchange amq.fanout', stdin=text))
        until(lambda: node.metric('mailroom_buffered_bytes') >= 6000000, 'more bytes than the tables may keep')
        node.signal(signal.SIGCONT, 'shard')
        self.assertEqual({publisher.wait() for publisher in publishers}, {0})
        for queue in queues[0], queues[-1]:
            self.assertTrue(sorted(channel.basic_get(queue)[2] for _ in bodies) == bodies)

    def test_all_kinds_of_mailboxes(self):
        node = self.start()['n1']
        channel = confirming(node)
        channel.queue_declare('dead', durable=True)
        bind(channel, 'expiring', {'x-message-ttl': 0, 'x-dead-letter-exchange': '',
                                   'x-dead-letter-routing-key': 'dead'})
        bind(channel, 'stream', {'x-queue-type': 'stream'})
        bind(channel, 'limited', {'x-max-length-bytes': SIZE})
        queues = ['dead', bind(channel, 'urgent', {'x-max-priority': 5})]
        for name, settings in ('memory', '--durability none'), ('once', '--dedup-window 1h'):
            node.cli(f'mailbox create {name} --partitions 1 {settings}')
            node.cli(f'exchange bind amq.fanout {name}')
        bodies = publish(channel, 2, priority=3, headers={'x-deduplication-header': 'same'})
        self.assertIn(bodies[0][:20].decode(), node.cli('mailbox peek urgent').stdout)
        for restarts in False, True:
            if restarts:
                node.restart()
            self.expect(node, [*queues, 'memory'], bodies)
            self.expect(node, ['once'], bodies[:1])
            self.expect(node, ['limited'], bodies[1:])
            self.expect(node, ['stream'], bodies, {'x-stream-offset': 'first'})

    def test_beside_the_previous_release_and_back(self):
        earlier.LAST.build()
        cluster = self.start(3, CONFIG, program=earlier.LAST.mailroomd)

        def run_two_as(program):
            for node in cluster.nodes[:2]:
                node.program = program
                node.restart()
            cluster.wait()

        run_two_as(harness.MAILROOMD)
        new, old = confirming(cluster['n1']), confirming(cluster['n3'])
        queues = [bind(new, f'q{n}') for n in range(9)]
        bodies = publish(new, 2) + publish(old, 2)
        for node, program in (cluster['n3'], harness.MAILROOM), (cluster['n1'], earlier.LAST.mailroom):
            bodies.append(node.name.encode() * 5000)
            node.cli('publish any --exchange amq.fanout', bodies[-1].decode(), program=program)
        self.expect(cluster['n1'], queues, bodies)
        self.expect(cluster['n3'], queues, bodies)
        run_two_as(earlier.LAST.mailroomd)
        self.expect(cluster['n1'], queues, bodies)

    def test_an_amqp_process_of_the_previous_release(self):
        earlier.LAST.build()
        cluster = self.start(1, {'upgrade_from': os.path.dirname(harness.MAILROOMD)}, program=earlier.LAST.mailroomd)
        node = cluster['n1']
        old = confirming(node)
        queues = [bind(old, f'q{n}') for n in range(9)]
        node.cli('node upgrade n1 --binary', harness.MAILROOMD)
        bodies = publish(old) + publish(confirming(node))
        for queue in queues:
            self.assertTrue([old.basic_get(queue)[2] for _ in bodies] == bodies)


if __name__ == '__main__':
    harness.main()
