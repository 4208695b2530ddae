# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""A rebuild leaves publishers working room. A drain, and a node that returns or replaces another, fill the node."""
import re
import shutil

import harness
import network
import small_disks
from harness import until

DISK_MIB = 64
CONFIG = {'failure': {'rebuild_grace': '1s'}, 'limits': {'memory': '64MiB'}}


class Stories:
    """Each story runs for disks and for memory."""

    def cluster_at(self, nodes, part):
        """Its nodes store about this part of what they can."""
        self.cluster = small_disks.start(self, *[DISK_MIB] * nodes, config=CONFIG)
        self.do('mailbox create orders')
        self.fill(part)
        return self.cluster

    def fill(self, part):
        """A round of mailboxes adds the same to each node."""
        for i in range(100):
            lacks = part - max(self.part(node) for node in self.cluster.running())
            if lacks <= 0:
                return
            for k in range(len(self.cluster.nodes)):
                self.store(f'q{i}.{k}', lacks > 0.25)
        self.fail('the nodes do not fill')

    def add_node(self, mib=DISK_MIB):
        node = self.cluster.add(start=False)
        small_disks.mount(node, mib)
        node.start()
        return node

    def replace_disk(self, node):
        node.kill()
        for path in node.data.iterdir():
            if path.is_dir():
                shutil.rmtree(path)
            else:
                path.unlink()

    def missing(self):
        partitions = self.cluster.json('cluster status', check=False)['partitions']
        return partitions['under_replicated'] + partitions['rebuilding']

    def await_whole(self):
        until(lambda: not self.missing(), 'all replicas')

    def lose(self, node):
        node.kill()
        until(self.missing, 'the loss')

    def await_waits(self, nodes):
        """Until copies wait on all these nodes, and no other copy is under way."""
        def all_wait():
            waiting = [node.metric('mailroom_copies_waiting') for node in nodes]
            partitions = self.cluster.json('cluster status', check=False)['partitions']
            return all(waiting) and sum(waiting) == partitions['under_replicated']
        until(all_wait, 'the rebuild to wait')

    def test_a_rebuild_waits_and_ends_when_the_node_returns(self):
        *others, absent = self.cluster_at(4, 0.7).nodes
        self.lose(absent)
        self.await_waits(others)
        self.expect_working_room(others)
        for node in others:
            text = until(lambda: small_disks.warning(self.cluster, node), 'the warning')
            self.assertRegex(text, f'lacks {self.LACKS} for its copy .* to leave room for publishers')
            until(lambda: node.http('/readyz')[0] == 200, f'{node} to be ready')
        waiting = small_disks.warning(self.cluster, others[0]).split('copy of ')[1].split('/')[0]
        until(lambda: re.search(f'waits for room, and lacks {self.LACKS}',
                                str(self.cluster.json('explain', waiting, check=False))), 'the finding')
        absent.start()
        self.await_whole()
        until(lambda: not any(small_disks.warning(self.cluster, node) for node in others), 'no warning')

    def test_a_rebuild_goes_on_when_there_is_room(self):
        *others, absent = self.cluster_at(4, 0.7).nodes
        self.lose(absent)
        self.await_waits(others)
        for name in [m['name'] for m in self.cluster.json('mailbox list')['mailboxes']]:
            if name.startswith(('q0.', 'q1.', 'q2.')):
                self.do(f'mailbox delete {name}')
        self.await_whole()

    def test_a_drain_fills_the_other_nodes(self):
        *others, drained = self.cluster_at(4, self.DRAINED_PART).nodes
        self.do(f'node drain {drained}')
        until(lambda: max(self.part(node) for node in others) > self.WORKING_PART, 'a full node')

    def test_a_removal_ends_the_wait(self):
        *others, absent = self.cluster_at(4, self.DRAINED_PART).nodes
        self.lose(absent)
        until(lambda: any(node.metric('mailroom_copies_waiting') for node in others), 'a copy to wait')
        self.do(f'node remove {absent}')
        self.await_whole()

    def test_a_new_node_takes_the_place_of_a_dead_one(self):
        *others, absent = self.cluster_at(4, self.CROWDED_PART).nodes
        share = min(self.part(absent), self.WORKING_PART)  # the nodes do not fill evenly
        self.lose(absent)
        self.await_waits(others)
        successor = self.add_node()
        self.await_whole()
        until(lambda: self.part(successor) > share - 0.04, 'its share')

    def test_a_new_disk_takes_the_place_of_the_old_one(self):
        node = self.cluster_at(3, 0.85)['n3']
        self.replace_disk(node)
        until(self.missing, 'the loss')
        node.start()
        until(lambda: node.http('/readyz')[0] == 200, 'the node to be ready')
        self.await_whole()

    def test_a_node_that_returns_catches_up(self):
        node = self.cluster_at(3, 0)['n3']
        self.lose(node)
        self.fill(0.85)
        node.start()
        until(lambda: node.http('/readyz')[0] == 200, 'the node to be ready')
        until(lambda: self.part(node) > 0.8, 'all messages')

    def test_more_replicas_fill_a_node(self):
        self.cluster = small_disks.start(self, DISK_MIB, DISK_MIB, DISK_MIB, config=CONFIG)
        names = []
        while sum(self.part(node) for node in self.cluster.nodes) < self.SUM_OF_SINGLES:
            names.append(f'q{len(names)}')
            self.store(names[-1], True, '--replicas 1')
        for name in names:
            self.do(f'mailbox update {name} --replicas 3')
        self.await_whole()
        until(lambda: self.part(self.cluster['n1']) > self.WORKING_PART, 'a full node')


class Disks(Stories, harness.Case):
    LACKS = r'\d+ MiB of disk space'
    WORKING_PART, CROWDED_PART, DRAINED_PART, SUM_OF_SINGLES = 0.78, 0.82, 0.63, 0.9

    def part(self, node):
        return 1 - small_disks.free(node) / (DISK_MIB * small_disks.MIB)

    def store(self, name, is_large, options=''):
        self.do(f'mailbox create {name} {options}',
                f'bench publish {name} --size 65536 --count {32 if is_large else 8} --window 8')

    def expect_working_room(self, nodes):
        small_disks.publish(self.cluster, 'orders', 6)

    def test_other_files_on_the_disk_need_no_working_room(self):
        self.cluster = small_disks.start(self, *[400] * 4, config=CONFIG)
        for node in self.cluster.nodes:
            small_disks.fill(node, 70 * small_disks.MIB)
        for i in range(4):
            self.store(f'q{i}', True)
        self.lose(self.cluster['n4'])
        self.await_whole()


class Memory(Stories, harness.Case):
    LACKS = 'memory'
    WORKING_PART, CROWDED_PART, DRAINED_PART, SUM_OF_SINGLES = 0.83, 0.85, 0.66, 0.86

    def part(self, node):
        return node.metric('mailroom_backlog_memory_bytes') / (node.metric('mailroom_backlog_memory_limit_bytes') or 1)

    def store(self, name, is_large, options=''):
        """Ids are a quick way to take this memory."""
        self.do(f'mailbox create {name} --dedup-window 24h {options}',
                f'publish {name} x --id a --count {15000 if is_large else 3500}')

    def expect_working_room(self, nodes):
        self.store('later', True)
        self.assertLess(max(self.part(node) for node in nodes), 0.9)


if __name__ == '__main__':
    network.main()
