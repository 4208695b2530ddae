# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""Nodes get addresses that other nodes had before, as containers do, while nodes are down and names are stale."""

import itertools
import shutil
import time

import harness
import earlier
import network
from harness import bodies

PORTS = {'client': 7400, 'cluster': 7410, 'admin': 7480, 'amqp': 5672}
POOL = [f'127.0.0.{10 + i}' for i in range(1, 9)]
REDIAL_S = 3  # each process dials an absent node several times in this time


class Case(harness.Case):
    def form(self, count, advertises_names=False, tls=False, **options):
        network.require()
        cluster = self.cluster = self.start(count, start=False, config={'failure': {'timeout': '2s'}}, **options)
        self.advertises_names, self.names, self.published = advertises_names, {}, []
        self.hosts = cluster.folder / 'hosts'
        self.hosts.touch()
        network.sh(f'mount --bind {self.hosts} /etc/hosts')
        self.addCleanup(network.sh, 'umount /etc/hosts')
        if tls:
            cluster.cli('certificate create secure --cluster test',
                        *(f'--node={n.name}={n.name}.test,{",".join(POOL)}' for n in cluster.nodes))
            cluster.tls, cluster.admin = True, harness.User('admin', cluster.secure / 'admin.credentials')
        for node, address in zip(cluster.nodes, POOL):
            node.configure({'tls': {'folder': cluster.secure / node.name}} if tls else {'insecure': True})
            node.configure({'cluster': {'initial': {n.name: f'{n.name}.test:7410' for n in cluster.nodes}}})
            self.place(node, address)
        self.update_names(*cluster.nodes)
        cluster.start()
        cluster.cli(f'mailbox create q --partitions 3 --replicas {count}')
        self.expect_service()
        return cluster.nodes

    def place(self, node, address):
        node.address, node.server = address, f'{address}:7400'
        for kind, port in PORTS.items():
            setattr(node, kind + '_port', port)
        node.configure({'listen': {kind: f'{address}:{port}' for kind, port in PORTS.items()},
                        'advertise': {'cluster': f'{node.name}.test:7410' if self.advertises_names else
                                      f'{address}:7410'}})

    def update_names(self, *nodes):
        self.names.update({node.name: node.address for node in nodes})
        self.hosts.write_text(''.join(f'{address} {name}.test\n' for name, address in self.names.items()))

    def take_address(self, mover, absent):
        left = mover.address
        absent.stop()
        mover.stop()
        self.place(mover, absent.address)
        self.place(absent, left)
        mover.start()
        self.update_names(mover)

    def expect_service(self):
        for node in self.cluster.running():
            texts = [str(len(self.published) + i) for i in range(3)]
            node.cli('publish q', *texts)
            self.published += texts
        for node in self.cluster.running():
            harness.until(lambda: node.http('/readyz')[0] == 200, f'{node.name} to catch up')

    def expect_whole(self):
        self.update_names(*self.cluster.nodes)
        self.cluster.start()
        self.expect_service()
        self.assertCountEqual(bodies(self.cluster.consume('q', len(self.published))), self.published)
        self.published = []

    def expect_steady_links(self):
        """Each process keeps its links. The attempts to reach an absent node come and go beside them."""
        def links():
            lines = network.sh('ss -Htn state established dport = :7410 or dport = :7411').splitlines()
            return {tuple(line.split()[2:4]) for line in lines}

        def lasting():
            before = links()
            time.sleep(REDIAL_S)
            return len(before & links())
        pairs = len(list(itertools.combinations(self.cluster.running(), 2)))
        # Two between the controllers, four from controllers and gateways to shards, and one between the shards.
        harness.until(lambda: lasting() == 7 * pairs, 'links that last')


class AbsentNode(Case):
    def try_pairs(self, pairs):
        for mover, absent in pairs:
            self.take_address(mover, absent)
            self.expect_service()
            self.expect_steady_links()
            self.expect_whole()
        self.assertNotRegex(''.join(node.log() for node in self.cluster.nodes), 'cannot connect here|own socket only')

    def test_each_node_takes_the_address_of_each_other(self):
        """The random identities of two shards decide which one dials."""
        self.try_pairs(itertools.permutations(self.form(3), 2))

    def test_with_names_and_tls(self):
        self.try_pairs(itertools.combinations(self.form(3, advertises_names=True, tls=True), 2))
        self.take_address(self.cluster['n2'], self.cluster['n3'])
        self.cluster.cli('--server n3.test mailbox show q')

    def test_a_node_of_the_last_release_takes_the_address(self):
        earlier.LAST.build()
        old, *others = self.form(3, program=earlier.LAST.mailroomd)
        for node in others:
            node.program = harness.MAILROOMD
            node.restart()
            self.cluster.wait()
        for absent in others:
            self.take_address(old, absent)
            self.expect_service()
            self.expect_steady_links()
            self.expect_whole()

    def test_a_new_disk_at_the_same_address_keeps_its_links(self):
        for node in self.form(3)[1:]:
            node.stop()
            shutil.rmtree(node.data)
            self.expect_whole()
            self.expect_steady_links()


class StaleNames(Case):
    def test_two_nodes_swap_their_addresses(self):
        _, one, other = self.form(3, advertises_names=True)
        for node, address in (one, other.address), (other, one.address):
            node.kill()
            self.place(node, address)
        one.start()
        other.start()
        self.expect_service()
        self.expect_whole()
        self.expect_steady_links()

    def test_a_node_that_no_name_leads_to_completes_the_majority(self):
        absent, mover, _ = self.form(3, advertises_names=True)
        mover.kill()
        absent.kill()
        self.place(mover, POOL[-1])
        mover.start()
        self.expect_service()
        self.expect_whole()

    def test_a_node_that_listens_on_all_addresses_is_found_by_its_connections(self):
        absent, mover, _ = self.form(3, advertises_names=True)
        mover.kill()
        absent.kill()
        mover.configure({'listen': {'cluster': '0.0.0.0:7510'}, 'advertise': {'cluster': 'n2.test:7510'}})
        self.names[mover.name] = '::1'
        self.update_names()
        mover.start()
        self.expect_service()


class AllRestart(Case):
    def restart_with_join(self, addresses):
        """As the manual configures added pods."""
        self.cluster.kill()
        for node in self.cluster.nodes:
            node.configure({'cluster': {'initial': None, 'join': [f'n{i}.test:7410' for i in (1, 2, 3)]}})
        for node, address in addresses.items():
            self.place(node, address)
            node.start()

    def test_nodes_find_each_other_although_no_name_follows(self):
        nodes = self.form(5)
        for order in (1, 0, 3, 2, 5), (4, 5, 0, 1, 2):
            self.restart_with_join({node: POOL[i] for node, i in zip(nodes, order)})
            self.expect_service()
            self.expect_steady_links()
        self.expect_whole()

    def test_advertised_names_follow_late(self):
        nodes = self.form(5, advertises_names=True)
        self.restart_with_join(dict(zip(nodes, POOL[1:])))
        self.cluster.controller()
        self.expect_whole()
        self.expect_steady_links()

    def test_a_majority_meets_at_its_only_seed_which_is_behind(self):
        seed, _, _, *added = self.form(5)
        seed.stop()
        self.cluster.cli('mailbox create missed')
        for node in added:
            node.cli('mailbox show missed')
        self.restart_with_join(dict(zip([seed, *added], POOL[5:])))
        self.update_names(seed)
        self.expect_service()


if __name__ == '__main__':
    network.main()
