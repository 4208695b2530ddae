# SPDX-License-Identifier: Apache-2.0
"""Processes wait for storage that is away, but not for a bad sector."""
import shutil
import subprocess
import time
from pathlib import Path

import harness
import network
import passing_faults
import small_disks
from faulty_storage import FAIL, SECTOR, STALL, Storage
from harness import until

WATCHDOG = 3
ORPHANED = 10  # seconds without a controller, after which a gateway of a cluster sends its waiting clients away


def sockets_of(process):
    return {file.stat().st_ino for file in Path(f'/proc/{process.pid}/fd').iterdir() if file.is_socket()}


class Waits(harness.Case):
    def test_work_leaves_a_shard_that_waits_for_its_log_file(self):
        cluster = self.start(3, {'failure': {'watchdog': f'{WATCHDOG}s'}}, start=False)
        node, other = cluster['n1'], cluster['n2']
        storage, logs = Storage(node), node.folder / 'logs'
        small_disks.mount_image(node, folder=logs)
        node.log_file = logs / 'log'
        cluster.start()
        name = next(q for q in 'abcdefghi' if cluster.cli('mailbox create', q) and cluster.leader(q) is node)
        pids = node.pids()
        with small_disks.frozen(node, logs):
            storage.set(syncs=STALL)  # the shard logs a warning
            other.cli('publish', name, 'first')
            until(lambda: other.json('mailbox show', name)['partitions'][0]['leader'] in ('n2', 'n3'), 'a failover')
            storage.set()
            other.cli('publish', name, 'second')
            time.sleep(WATCHDOG + 1)
        cluster.wait()
        self.assertEqual(node.pids(), pids)
        self.assertEqual(harness.bodies(node.consume(name, 2)), ['first', 'second'])

    def test_only_clients_that_need_the_controller_leave_a_node_without_one(self):
        cluster = self.start(3, start=False)
        storage = {node: Storage(node, 'controller') for node in cluster.nodes}
        cluster.start()
        node, *others = cluster.nodes
        cluster.cli('mailbox create jobs')
        worker = node.background('consume jobs --wait 100s')
        node.cli('publish jobs first')
        self.assertEqual(worker.stdout.readline(), 'first\n')
        connection = sockets_of(worker)
        for victim in cluster.nodes:
            storage[victim].set(reads=FAIL)
            victim.kill('controller')
        operator = node.background('mailbox create later --timeout 100s')
        until(lambda: 'controller of this node does not run' in node.log(), 'the guard')
        node.cli('publish jobs second')
        self.assertEqual(worker.stdout.readline(), 'second\n')
        for other in others:
            storage[other].set()
        self.assertEqual(operator.wait(harness.PATIENCE), 0)
        self.assertEqual(sockets_of(worker), connection)

    def test_clients_leave_a_node_without_a_controller_whose_map_is_outdated(self):
        cluster = self.start(3, start=False)
        node, other, _ = cluster.nodes
        storage = Storage(node, 'controller')
        cluster.start()
        mailboxes = {'log': '--stream', 'jobs': '', 'results': ''}
        for name, options in mailboxes.items():
            node.cli(f'mailbox create {name} {options}')
            node.cli('publish', name, 'old')
        storage.set(reads=FAIL)
        node.kill('controller')
        for name, options in mailboxes.items():
            other.cli('mailbox delete', name)
            other.cli(f'mailbox create {name} {options}')
        other.cli('publish log new')
        reader = node.background('consume log --from first --count 1 --wait 50s --timeout 50s')
        publisher = node.background('publish results new --timeout 50s')
        worker = node.background('consume jobs --count 1 --wait 50s', stderr=subprocess.STDOUT)
        self.assertEqual([client.wait(harness.PATIENCE) for client in (reader, publisher, worker)], [0, 0, 1])
        self.assertEqual(reader.stdout.read(), 'new\n')
        self.assertIn('deleted', worker.stdout.read())  # the node had subscribed the worker to the old mailbox
        self.assertEqual(harness.bodies(other.consume('results', 1)), ['new'])

    def test_clients_leave_an_empty_node_whose_controller_fails_before_it_knows_the_cluster(self):
        cluster = self.start(3, start=False)
        node, *others = cluster.nodes
        storage = Storage(node, 'controller')
        cluster.start()
        cluster.cli('mailbox create jobs')
        for stopped in cluster.nodes:
            stopped.stop()
        shutil.rmtree(node.data)
        node.start()
        self.assertEqual(node.json('cluster status')['nodes'], [])  # the gateway answers only when it has a map
        until(lambda: node.metric('mailroom_sessions') == 1, 'no session but that of the HTTP process')
        servers = ','.join(each.server for each in cluster.nodes)
        publisher = cluster.background('publish jobs first --timeout 100s --server', servers)
        until(lambda: node.metric('mailroom_sessions') == 2, 'the publisher at the empty node')
        storage.set(reads=FAIL)
        node.kill('controller')
        for other in others:
            other.start()
        self.assertEqual(publisher.wait(harness.PATIENCE), 0)
        self.assertEqual(harness.bodies(others[0].consume('jobs', 1)), ['first'])

    def lone_node(self):
        self.cluster = self.start(1, start=False)
        node = self.cluster['n1']
        storage = Storage(node)
        self.cluster.start()
        self.do('mailbox create orders', 'publish orders kept')
        return node, storage

    def check_lone_node_keeps_its_waiting_client(self, *victims):
        node, storage = self.lone_node()
        storage.set(reads=FAIL)
        for victim in victims:
            node.kill(victim)
        until(lambda: 'fail: waiting to start' in node.log(), 'the controller to wait')
        operator = node.background('mailbox create later --timeout 100s')
        time.sleep(ORPHANED + 4)
        self.assertIsNone(operator.poll())
        self.assertNotIn('sending clients to other nodes', node.log())
        storage.set()
        self.assertEqual(operator.wait(harness.PATIENCE), 0)

    def test_lone_node_without_its_controller_sends_no_client_away(self):
        self.check_lone_node_keeps_its_waiting_client('controller')

    def test_lone_node_without_a_controller_or_a_map_sends_no_client_away(self):
        self.check_lone_node_keeps_its_waiting_client('controller', 'gateway')

    def test_lone_node_waits_at_its_start_and_keeps_its_metadata(self):
        node, storage = self.lone_node()
        storage.set(reads=FAIL)
        node.kill('controller')
        node.kill('shard')
        until(lambda: node.log().count('fail: waiting to start') == 2, 'both processes to wait')
        storage.set()
        self.assertEqual(harness.bodies(node.consume('orders', 1)), ['kept'])
        self.assertEqual(list(node.data.glob('**/aside-*')), [])

    def test_one_read_that_fails_slowly_earns_the_disk_no_long_rest(self):
        node, storage = self.lone_node()
        node.stop()
        self.cluster.start()
        self.do('publish orders later')
        storage.set(reads=FAIL)
        worker = node.background('consume orders --count 1 --wait 100s')
        until(lambda: 'no running replica has supplied' in node.log(), 'the node to try again and again')
        storage.set(reads=STALL)
        time.sleep(5)
        hits = storage.hits()
        storage.set(reads=FAIL)
        until(lambda: storage.hits() > hits, 'another read', timeout=20)
        storage.set()
        self.assertEqual(worker.communicate(timeout=25)[0], 'kept\n')  # a rest would take 50 s

    def test_lone_node_starts_with_bad_sectors_in_a_message_and_its_metadata(self):
        harness.allow('n1 metadata (damaged|unreadable)', 'n1 hit/0 unreadable')
        node, storage = self.lone_node()
        self.do('mailbox create hit', f'publish hit {"bad-sector".center(3 * SECTOR, "x")}', 'publish orders later')
        storage.bad_sector(b'bad-sector')
        storage.bad_sector(b'orders', 'controller/*.seg')
        node.kill('controller')
        node.kill('shard')
        self.assertEqual(harness.bodies(node.consume('orders', 2)), ['kept', 'later'])
        self.assertIn('repaired it from the spare copy', node.log())


passing_faults.add_tests(Waits, passing_faults.IN_EACH_RUN)

if __name__ == '__main__':
    network.main()
