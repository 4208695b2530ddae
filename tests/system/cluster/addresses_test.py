# SPDX-License-Identifier: Apache-2.0
"""Names, address families, load balancers and slow links."""

import re
import socket
import struct
import subprocess
import threading
import time
import types
from pathlib import Path

import harness
import network


def by_name(node):
    return {'advertise': {'cluster': f'{node.name}.test:{node.cluster_port}'},
            'cluster': {'initial': {n.name: f'{n.name}.test:{n.cluster_port}' for n in node.cluster.nodes}}}


def serve_names(server, addresses):
    while True:
        query, sender = server.recvfrom(512)
        end = query.index(0, 12) + 5
        address = addresses.get(query[13:13 + query[12]].decode()) if query[end - 3] == 1 else None
        answer = struct.pack('>HHHIH', 0xc00c, 1, 1, 0, 4) + socket.inet_aton(address) if address else b''
        server.sendto(query[:2] + struct.pack('>5H', 0x8180, 1, bool(answer), 0, 0) + query[12:end] + answer, sender)


class Addresses(harness.Case):
    def setUp(self):
        self.net = self.enterContext(network.Network())

    def replace(self, cluster, path, text):
        file = cluster.folder / Path(path).name
        file.write_text(text)
        network.sh(f'mount --bind {file} {path}')
        self.addCleanup(network.sh, f'umount {path}')

    def expect_service(self, cluster, mailbox, *words, **options):
        cluster.cli('mailbox create', mailbox, *words, **options)
        cluster.cli('publish', mailbox, 'hello', *words, **options)
        self.assertEqual(cluster.consume(mailbox, 1)[0]['body'], 'hello')

    def need_ipv6(self):
        if '::1' not in network.sh('ip addr show lo'):
            self.skipTest('the kernel has no IPv6')

    def test_every_address_of_a_name_is_tried_and_failures_are_logged(self):
        cluster = self.start(2, config=by_name, network=self.net, start=False)
        one = cluster['n1']
        self.replace(cluster, '/etc/hosts', '')
        self.replace(cluster, '/etc/host.conf', 'multi on\n')
        one.start()
        harness.until(lambda: re.search(r'node at n2.test:\d+: .*name', one.log()), 'the cause: no such name')
        Path('/etc/hosts').write_text(''.join(f'{address} {n.name}.test\n' for n in cluster.nodes
                                              for address in ('::1', '127.0.0.1', n.address)))
        cluster.start()
        self.expect_service(cluster, 'q')
        cluster['n2'].kill()
        harness.until(lambda: re.search(r'node at n2.test:\d+: .*Connection refused', one.log()), 'the cause: refused')

    def test_slow_and_then_silent_name_servers(self):
        cluster = self.start(2, config=by_name, network=self.net, start=False)
        silent, working = (node.host.router for node in cluster.nodes)
        self.enterContext(socket.socket(type=socket.SOCK_DGRAM)).bind((silent, 53))
        server = socket.socket(type=socket.SOCK_DGRAM)
        server.bind((working, 53))
        threading.Thread(target=serve_names, args=(server, {n.name: n.address for n in cluster.nodes}),
                         daemon=True).start()
        self.replace(cluster, '/etc/resolv.conf', f'options timeout:4\nnameserver {silent}\nnameserver {working}\n')
        cluster.start()
        cluster.cli(f'--server n1.test:{cluster["n1"].client_port} mailbox create q --replicas 2')
        Path('/etc/resolv.conf').write_text(f'nameserver {silent}\n')
        for node in cluster.nodes:
            node.kill('shard')
        self.expect_service(cluster, 'later')

    def test_a_missing_name_is_looked_up_once_a_second(self):
        cluster = self.start(2, config=by_name, network=self.net, start=False)
        node, server = cluster['n1'], self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        server.bind((node.host.router, 53))
        server.settimeout(harness.PATIENCE)
        self.replace(cluster, '/etc/resolv.conf', f'nameserver {node.host.router}\n')
        node.start(wait=False)
        times = []
        while len(times) < 3:
            query, sender = server.recvfrom(512)
            if query[12:].startswith(b'\2n2\4test\0\0\1'):  # for its IPv4 address
                times.append(time.monotonic())
            server.sendto(query[:2] + struct.pack('>H', 0x8183) + query[4:], sender)
        self.assertGreater(times[2] - times[0], 1.9)

    def test_ipv6_wildcard_on_a_host_without_ipv6(self):
        self.need_ipv6()
        cluster = self.start(1, network=self.net, start=False)
        node = cluster['n1']
        node.host.sh('echo 1 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6')
        own = {kind: address for kind, address in node.config['listen'].items() if kind != 'amqp'}
        node.configure({'advertise': own, 'listen': {kind: address.replace(node.address, '[::]')
                                                     for kind, address in node.config['listen'].items()}})
        cluster.start()
        self.expect_service(cluster, 'q', '--server', f'[::]:{node.client_port}', prefix=node.host.prefix)
        with node.pika() as connection:
            connection.channel().queue_declare('q', passive=True)
        harness.until(lambda: node.http('/readyz')[0] == 200, 'the admin port')

    def test_host_with_only_ipv6(self):
        self.need_ipv6()
        cluster = self.start(1, network=self.net, start=False)
        node = cluster['n1']
        node.host.sh('ip -4 addr flush dev eth0; ip addr add fd00::2/64 dev eth0 nodad')
        node.configure({'listen': {'client': '[::]:7400', 'cluster': '[fd00::2]:7410', 'admin': None, 'amqp': None},
                        'advertise': {'client': '[fd00::2]:7400'}, 'cluster': None})
        node.start(wait=False)
        node.cli('--server [fd00::2] mailbox create q', prefix=node.host.prefix)
        node.cli('--server 127.0.0.1 publish q hello', prefix=node.host.prefix)
        self.assertEqual(node.consume('q', 1, '--server', '[::1]', prefix=node.host.prefix)[0]['body'], 'hello')

    def test_ipv6_on_a_host_without_it_names_the_cause(self):
        self.need_ipv6()
        host = self.net.host()
        host.sh('echo 1 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6')
        cluster = self.start(0, start=False)
        harness.until(lambda: 'no IPv6 address' in cluster.cli('--server [::1] --timeout 1s mailbox list', check=False,
                                                               prefix=host.prefix).stderr, 'the cause')

    def test_own_name_that_means_loopback_gets_a_warning(self):
        cluster = self.start(1, config={'listen': {'amqp': 'own.test:5672'}}, network=self.net, start=False)
        self.replace(cluster, '/etc/hosts', '127.0.1.1 own.test\n')
        cluster['n1'].start(wait=False)
        harness.until(lambda: 'own.test is the loopback address 127.0.1.1' in cluster['n1'].log(), 'the warning')

    def test_the_guest_of_rabbitmq_logs_in_only_from_the_own_machine(self):
        cluster = self.start(1, tls=True, network=self.net, start=False)
        node, guest = cluster['n1'], types.SimpleNamespace(name='guest', secret='guest')
        node.configure({'listen': {'client': f'0.0.0.0:{node.client_port}', 'admin': f'0.0.0.0:{node.admin_port}'},
                        'advertise': {'client': node.server, 'admin': f'{node.address}:{node.admin_port}'}})
        cluster.start()
        cluster.cli('definitions apply -',
                    input='{"users": [{"name": "guest", "password": "guest", "tags": "monitoring"}]}')
        fetch = f'curl -skf -u guest:guest https://127.0.0.1:{node.admin_port}/metrics'.split()
        harness.run([*node.host.prefix, *fetch])
        self.assertEqual(node.http('/metrics', guest)[0], 401)
        cluster.cli('user update guest --no-local')
        harness.until(lambda: node.http('/metrics', guest)[0] == 200, 'the login from another machine')

    def test_client_behind_a_balancer_returns_to_it_first(self):
        advertised = self.enterContext(socket.create_server((self.net.host().router, 7400)))
        cluster = self.start(1, config={'advertise': {'client': '%s:%d' % advertised.getsockname()}}, network=self.net)
        node, balancer = cluster['n1'], self.enterContext(socket.create_server(('127.0.0.1', 0)))
        balancer.settimeout(harness.PATIENCE)
        cluster.cli('mailbox create q')
        cluster.cli('publish q hello')
        consumer = cluster.background('consume q --server %s:%d' % balancer.getsockname())
        with balancer.accept()[0] as front, socket.create_connection((node.address, node.client_port)) as back:
            pumps = [cluster.spawn(['cat'], stdin=a, stdout=b, stderr=subprocess.DEVNULL)
                     for a, b in ((front, back), (back, front))]
        self.assertEqual(consumer.stdout.readline(), 'hello\n')
        for pump in pumps:
            harness.end(pump)
        self.enterContext(balancer.accept()[0])
        advertised.setblocking(False)
        self.assertRaises(BlockingIOError, advertised.accept)

    def test_slow_links_of_client_and_gateway_carry_a_message_once(self):
        cluster, client, size = self.start(2, tls=True, network=self.net), self.net.host(), 4 << 20
        cluster.cli('mailbox create q --replicas 1')
        gateway = next(node for node in cluster.nodes if node is not cluster.leader('q'))
        (cluster.folder / 'message').write_bytes(bytes(size))
        for sender in client, gateway:
            self.net.rate(sender, '10mbit')
        gateway.cli('publish q --file message', prefix=client.prefix)
        for sender in client, gateway:
            self.assertLess(sender.host.sent_bytes(), 1.5 * size)

    def test_many_slow_clients_send_their_messages_once(self):
        cluster = self.start(1, {'limits': {'memory': '64MiB', 'message': '2MiB'}}, tls=True, network=self.net)
        client, size, count = self.net.host(), 2000000, 6
        cluster.cli('mailbox create q')
        (cluster.folder / 'message').write_bytes(bytes(size))
        self.net.rate(client, '24mbit')
        runs = [cluster.background('publish q --file message', prefix=client.prefix) for _ in range(count)]
        self.assertEqual([run.wait(harness.PATIENCE) for run in runs], [0] * count)
        self.assertNotIn('incomplete frames', cluster['n1'].log())


if __name__ == '__main__':
    network.main()
