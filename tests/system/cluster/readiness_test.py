# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""Ready means that the next node may go: /readyz, systemd's READY, and what `cluster status` says of each node."""

import contextlib
import shutil
import signal
import socket
import time

import harness
import network
import pika
from harness import until


def wait_ready(node):
    until(lambda: node.http('/readyz')[0] == 200, f'{node} to be ready')


def wait_unready(node, reason):
    until(lambda: (reply := node.http('/readyz'))[0] == 503 and reason in reply[1], reason)


def replace_disk(node):
    node.stop()
    shutil.rmtree(node.data)
    node.start()


def shard_callers(node):
    """The connections to the port of its shard, also those that have just ended."""
    port = node.cluster_port + 1
    lines = harness.run(['ss', '-Htan', f'sport = :{port} or dport = :{port}']).stdout.splitlines()
    return [(words[0], frozenset(words[3:5])) for words in map(str.split, lines)]


def nodes_of(client):
    return {node['name']: node for node in client.json('cluster status')['nodes']}


def may_go(client):
    return {name for name, node in nodes_of(client).items() if node['may_go']}


def warnings(client):
    return {warning['kind']: warning['text'] for warning in client.json('cluster status')['warnings']}


class Readiness(harness.Case):
    def ready_cluster(self, *arguments, **options):
        cluster = self.start(*arguments, **options)
        for node in cluster.nodes:
            wait_ready(node)
        return cluster

    def start_as_service(self, node, is_busy=False):
        """Returns a function that waits for the node's next notification."""
        path = node.folder / 'notify'
        systemd = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        systemd.bind(str(path))
        systemd.settimeout(harness.PATIENCE)
        with contextlib.suppress(BlockingIOError):
            while is_busy:
                with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as other:
                    other.sendto(b'', socket.MSG_DONTWAIT, str(path))
        node.env['NOTIFY_SOCKET'] = str(path)
        node.start()
        return lambda: systemd.recv(1000).decode()

    def test_disks_are_replaced_in_turn(self):
        cluster = self.ready_cluster(3)
        cluster.cli('bench publish orders --count 300 --size 50000 --partitions 6')
        cluster.cli('mailbox create events --durability none')
        cluster.cli('mailbox create only --durability none --replicas 1')
        for node in cluster.nodes:
            cluster.cli('publish events waiting')
            replace_disk(node)
            wait_ready(node)
            self.assertEqual(node.json('cluster status')['partitions']['under_replicated'], 0)
        self.assertEqual(len(cluster.consume('orders', 300)), 300)
        cluster.cli('publish events again')
        cluster.cli('publish only again')

    def test_a_replaced_disk_is_not_dialled_again(self):
        cluster = self.ready_cluster(3)
        cluster.cli('bench publish orders --count 30 --partitions 3')
        node = max(cluster.nodes, key=lambda n: sum(state == 'ESTAB' for state, _ in shard_callers(n)))  # both dial it
        replace_disk(node)
        wait_ready(node)
        first_seen = {}

        def quiet():
            for _, ends in shard_callers(node):
                first_seen.setdefault(ends, time.monotonic())
            return time.monotonic() - max(first_seen.values()) > 3
        until(quiet, 'three seconds without a new connection')

    def test_disk_is_replaced_while_another_node_is_down(self):
        cluster = self.ready_cluster(5, {'failure': {'rebuild_grace': '1s'}})
        cluster.cli('mailbox create q --replicas 5')
        cluster.cli('publish q x --count 10')
        cluster['n5'].kill()
        until(lambda: may_go(cluster['n2']) == {'n1', 'n2', 'n3', 'n4', 'n5'}, 'room for one more')
        replace_disk(cluster['n1'])
        wait_ready(cluster['n1'])
        cluster['n2'].kill()
        self.assertEqual(len(cluster.consume('q', 10)), 10)

    def test_status_says_who_may_go(self):
        cluster = self.ready_cluster(3)
        n1, n2, n3 = cluster.nodes
        cluster.cli('mailbox create q')
        until(lambda: may_go(n1) == {'n1', 'n2', 'n3'}, 'all')
        n3.kill()
        until(lambda: may_go(n1) == {'n3'}, 'only the dead node')
        self.assertRegex(n1.cli('cluster status').stdout, 'may not go: .*q/0: node n3 is down')
        n2.restart()
        wait_ready(n2)
        n3.start()
        cluster.cli('node drain n3')
        until(lambda: nodes_of(n1)['n3']['state'] == 'drained' and may_go(n1) == {'n3'}, 'only the drained node')
        self.assertIn('q/0', warnings(n1)['no-margin'])
        n3.restart()
        wait_ready(n3)
        cluster.cli('node resume n3')
        until(lambda: may_go(n1) == {'n1', 'n2', 'n3'} and not warnings(n1), 'all again')

    def test_node_waits_until_it_is_reached(self):
        cluster = self.ready_cluster(3, network=self.enterContext(network.Network()))
        node = cluster['n3']
        node.stop()
        node.host.sh('nft add table inet wall; nft add chain inet wall in "{ type filter hook input priority 0; }"\n'
                     f'nft add rule inet wall in iifname eth0 tcp dport {node.cluster_port + 1} drop')
        node.start()
        wait_unready(node, 'does not reach the shards')
        self.assertEqual(node.http('/readyz/started')[0], 503)
        until(lambda: may_go(cluster['n1']) == {'n3'}, 'the others to be needed')
        node.host.sh('nft delete table inet wall')
        wait_ready(node)

    def test_systemd_waits_for_a_silent_cluster(self):
        n1, *others = self.ready_cluster(3).nodes
        n1.stop()
        for node in others:
            node.signal(signal.SIGSTOP)
        notification = self.start_as_service(n1)
        self.assertRegex(notification(), '^STATUS=not ready')
        for node in others:
            node.signal(signal.SIGCONT)
        until(lambda: notification() == 'READY=1', 'READY')
        wait_ready(n1)

    def test_a_busy_systemd_gets_its_notification(self):
        [node] = self.start(1, start=False).nodes
        notification = self.start_as_service(node, is_busy=True)
        until(lambda: 'caught up with the cluster' in node.log(), 'the first try')
        while notification() != 'READY=1':
            pass

    def start_one_by_one(self, cluster):
        cluster.kill()
        for node in reversed(cluster.nodes):
            notification = self.start_as_service(node)
            until(lambda: notification() == 'READY=1', f'READY of {node}')
        for node in cluster.nodes:
            wait_ready(node)

    def test_cold_start_one_by_one(self):
        cluster = self.ready_cluster(3)
        cluster.cli('mailbox create pairs --partitions 3 --replicas 2')
        self.start_one_by_one(cluster)

    def test_two_nodes_have_one_voter(self):
        cluster = self.ready_cluster(2)
        self.start_one_by_one(cluster)
        self.assertEqual(may_go(cluster['n2']), {'n2'})


class SecondCluster(harness.Case):
    def test_founder_with_a_new_disk_gives_way(self):
        cluster = self.start(1)
        n1, *others = cluster['n1'], cluster.add(), cluster.add()
        cluster.cli('mailbox create q')
        cluster.cli('publish q old')
        until(lambda: 'join' in warnings(others[0]).get('may-found', '') and len(may_go(n1)) == 3, 'the warning')
        n1.kill()
        for node in others:
            node.signal(signal.SIGSTOP)
        shutil.rmtree(n1.data)
        n1.start()
        n1.cli('mailbox create q')
        n1.cli('publish q stray')
        channel = n1.pika().channel()
        channel.confirm_delivery()
        for node in others:
            node.signal(signal.SIGCONT)
        until(lambda: 'join' in warnings(n1).get('second-cluster', ''), 'the advice')
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, 'second cluster'):
            channel.basic_publish('', 'only.in.the.first', 'lost')
        channel.connection.close()
        others[0].cli('publish q new')

        for node in others:  # it remembers without them
            node.signal(signal.SIGSTOP)
        n1.restart()
        for line in 'publish q lost', 'mailbox create other':
            self.assertIn('second cluster', n1.cli(line, check=False).stderr)
        self.assertEqual(n1.http('/readyz/serving')[0], 503)
        exported = n1.cli('mailbox export q').stdout
        for node in others:
            node.signal(signal.SIGCONT)

        n1.configure({'cluster': {'initial': None, 'join': [others[0].peer]}})
        replace_disk(n1)
        wait_ready(n1)
        n1.cli('mailbox import q -', input=exported)
        self.assertEqual([message['body'] for message in n1.consume('q', 3)], ['old', 'new', 'stray'])
        self.assertEqual(warnings(n1), {})

    def test_single_node_does_not_give_way_to_one_that_wants_to_join(self):
        first = self.start(1)['n1']
        late = first.cluster.add(start=False)
        late.configure({'cluster': {'join': None, 'initial': {late.name: late.peer}}})
        late.start()
        late.cli('mailbox create q')
        late.configure({'cluster': {'initial': None, 'join': [first.peer]}})
        late.restart()
        until(lambda: 'second-cluster' in warnings(late), 'the warning')
        first.cli('mailbox create q')
        first.cli('publish q x')


if __name__ == '__main__':
    network.main()
