# SPDX-License-Identifier: Apache-2.0
"""Replication with disks that stall or fill up, over slow and long links, and with little processor time."""
import contextlib
import os
import unittest
from concurrent.futures import ThreadPoolExecutor

import harness
import lean
import network
from harness import until
from pika import spec

MIB = 1 << 20


class Disks(harness.Case):
    def mount(self, node, script):
        node.data.mkdir()
        try:
            network.sh(f'cd {node.folder}; {script}')
        except harness.Failed as error:
            raise unittest.SkipTest(f'cannot mount a file system: {error}')
        node.cluster.cleanup.callback(network.sh, f'umount -l {node.data}')

    def test_leader_with_a_stalled_disk_hands_over(self):
        cluster = self.start(3, {'limits': {'memory': '64MiB'}}, start=False)
        stalled, other = cluster['n1'], cluster['n2']
        self.mount(stalled, 'truncate -s 512M image; mkfs.ext4 -q image; mount -o loop image data; rmdir data/lost*')
        cluster.start()
        name = next(q for q in 'abcdefghi' if cluster.cli('mailbox create', q) and cluster.leader(q) is stalled)
        network.sh(f'fsfreeze -f {stalled.data}')
        try:
            other.cli(f'bench publish {name} --size 65536 --count 1000 --window 16')
            until(lambda: cluster.leader(name) is not stalled, 'another leader')
            until(lambda: stalled.metric('mailroom_disk_stalled'), 'the metric')
            self.assertLess(stalled.metric('mailroom_unwritten_bytes'), 20 * MIB)
            until(lambda: f'the disk of {stalled.data} has not completed a write' in stalled.log(), 'the warning')
            until(lambda: 'the disk of node n1 has stalled' in other.cli('events').stdout, 'the event')
        finally:
            network.sh(f'fsfreeze -u {stalled.data}')
        until(lambda: all(c['lag'] == 0 for c in other.json('mailbox show', name)['partitions'][0]['copies']),
              'the disk to catch up')
        until(lambda: not stalled.metric('mailroom_disk_stalled'), 'the end of the stall')

    def test_start_on_a_completely_full_disk(self):
        cluster = self.start(1, start=False)
        node = cluster['n1']
        self.mount(node, 'mount -t tmpfs -o size=48m,mode=700 none data')
        cluster.start()
        cluster.cli('mailbox create q')
        cluster.cli('publish q x --count 100')
        for _ in range(2):
            until(lambda: len(list(node.data.glob('*/spare'))) == 2, 'the spare files')
            node.stop()
            with contextlib.suppress(OSError), open(node.data / 'filler', 'ab', buffering=0) as filler:
                while filler.write(bytes(MIB)):
                    pass
            cluster.start()
            self.assertIn('disk', cluster.cli('publish q y', check=False).stderr)
            self.assertEqual(len(cluster.consume('q', 50)), 50)
        (node.data / 'filler').unlink()
        until(lambda: cluster.cli('publish q z'), 'space')
        self.assertEqual(cluster.consume('q', 1)[0]['body'], 'z')
        self.assertNotIn('cannot start', node.log())

    def test_consuming_goes_on_without_inodes(self):
        cluster = self.start(1, {'limits': {'segment': '1MiB', 'message': '128KiB'}}, start=False)
        self.mount(cluster['n1'], 'mount -t tmpfs -o size=400m,nr_inodes=40,mode=700 none data')
        cluster.start()
        self.assertIn('disk', cluster.cli('bench publish q --size 50000 --count 1000 --window 2', check=False).stderr)
        cluster.cli('bench consume q --count', str(cluster.json('mailbox show q')['partitions'][0]['messages']))
        until(lambda: cluster.cli('publish q x'), 'room')


class Links(harness.Case):
    def setUp(self):
        self.net = self.enterContext(network.Network())
        self.cluster = self.start(3, {'failure': {'heartbeat': '500ms', 'timeout': '3s'}}, network=self.net)
        self.cluster.cli('mailbox create q')
        self.cluster.cli('publish q first')

    def test_slow_entry_is_sent_once(self):
        leader, size = self.cluster.leader('q'), 3 * MIB
        (self.cluster.folder / 'large').write_bytes(os.urandom(size))
        before = leader.host.sent_bytes()
        self.net.rate(leader, '12mbit')
        leader.cli('publish q --file large')
        leader.cli('publish q small')
        until(lambda: all(c['lag'] == 0 for c in leader.json('mailbox show q')['partitions'][0]['copies']), 'copies')
        self.assertLess(leader.host.sent_bytes() - before, 2.9 * size)

    def test_slow_publish_through_another_node_is_sent_once(self):
        leader, size = self.cluster.leader('q'), 2 * MIB
        entry = next(node for node in self.cluster.nodes if node is not leader)
        self.cluster.cli('cluster balance pause')
        (self.cluster.folder / 'large').write_bytes(os.urandom(size))
        publisher = lean.Connection((entry.address, entry.amqp_port), timeout=harness.PATIENCE)
        self.addCleanup(publisher.drop)
        publisher.call(spec.Confirm.Select())
        for node in entry, leader:
            self.net.rate(node, '12mbit')

        before = entry.host.sent_bytes()
        publisher.publish('', 'q', body=os.urandom(size), delivery_mode=2)
        publisher.await_confirms()
        entry.cli('publish q --file large')  # waits behind any further copy of the first message
        self.assertLess(entry.host.sent_bytes() - before, 2.9 * size)
        until(lambda: leader.json('mailbox show q')['partitions'][0]['messages'] == 3, 'each message once')

    def test_lease_follows_the_failure_timeout(self):
        self.net.delay(350)
        self.cluster.cli('publish q x --count 9')
        self.assertEqual(len(self.cluster.consume('q', 10)), 10)


class BusyFollowers(harness.Case):
    def test_replies_that_wait_behind_large_frames_cause_no_failover(self):
        net = self.enterContext(network.Network())
        cluster = self.start(3, {'failure': {'heartbeat': '300ms', 'timeout': '2s'}}, network=net)
        led = {cluster.leader(name): name for name in 'abcdefghi' if cluster.cli('mailbox create', name)}
        quiet, *loud = cluster.nodes
        (cluster.folder / 'large').write_bytes(os.urandom(6 * MIB))
        for node in loud:
            net.rate(node, '12mbit')
        with ThreadPoolExecutor() as pool:
            large = [pool.submit(node.cli, f'--timeout 60s publish {led[node]} --file large') for node in loud]
            while not all(publish.done() for publish in large):
                quiet.cli(f'--timeout 60s publish {led[quiet]} small')
        self.assertEqual([publish.result().returncode for publish in large], [0, 0])
        self.assertFalse([node.name for node in cluster.nodes if 'no timely reply' in node.log()])


class SlowLeader(harness.Case):
    """Each reply takes longer than the gateway waits for a leader that is stuck."""

    def setUp(self):
        self.net = self.enterContext(network.Network())
        self.cluster = self.start(3, {'failure': {'heartbeat': '500ms', 'timeout': '15s'}}, network=self.net)
        self.node = self.cluster.controller()  # so that only the queue's leader is far away
        self.queue = next(name for name in 'abcdefghi'
                          if self.cluster.cli('mailbox create', name) and self.cluster.leader(name) is not self.node)
        self.cluster.cli(f'publish {self.queue} first')

    def test_amqp_gets_confirms(self):
        publisher = lean.Connection((self.node.address, self.node.amqp_port), timeout=harness.PATIENCE)
        self.addCleanup(publisher.drop)
        publisher.call(spec.Confirm.Select())
        self.net.delay(800)
        for _ in range(3):
            publisher.publish('', self.queue, delivery_mode=2)
            publisher.await_confirms()
        self.net.heal()
        until(lambda: self.cluster.json('mailbox show', self.queue)['partitions'][0]['messages'] == 4,
              'each message once')

    def test_http_gets_counts(self):
        self.net.delay(1300)
        for path in f'/api/queues/%2F/{self.queue}', '/api/overview':
            until(lambda path=path: '"messages":1,' in self.node.http(path)[1], f'the count in {path}')


class Processor(harness.Case):
    def test_all_threads_of_the_admin_process_give_way(self):
        node = self.start(1)['n1']
        until(lambda: node.metric('mailroom_sandboxed') is not None, 'the admin port')
        shard = os.getpriority(os.PRIO_PROCESS, node.pids('shard')[0])
        threads = os.listdir(f'/proc/{node.pids("admin")[0]}/task')
        self.assertEqual({os.getpriority(os.PRIO_PROCESS, int(thread)) for thread in threads}, {min(shard + 5, 19)})


if __name__ == '__main__':
    network.main()
