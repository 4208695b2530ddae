# SPDX-License-Identifier: Apache-2.0
"""One node of three with full memory is no worse than a dead one, while the others have clear room."""
import harness
import small_disks
from harness import until


class FullMemory(harness.Case):
    def start_small(self, *small):
        # On a busy machine, a long turn would otherwise count as a second failure, which does stop publishers.
        return self.start(3, lambda node: {'limits': {'memory': '64MiB' if node.name in small else '1GiB'},
                                           'failure': {'timeout': '5s'}})

    def part(self, node):
        return node.metric('mailroom_backlog_memory_bytes') / node.metric('mailroom_backlog_memory_limit_bytes')

    def publish_ids(self, name, **options):
        """These take a quarter of a small node's backlog."""
        self.cluster.cli(f'mailbox create {name} --dedup-window 24h')
        return self.cluster.cli(f'publish {name} x --id a --count 100000', **options)

    def fill_with_own_messages(self, node):
        """Returns the name of the mailbox, which only this node stores."""
        for i in range(9):
            self.do(f'mailbox create local{i} --durability none')
            if self.cluster.leader(f'local{i}') is node:
                break
        command = f'--timeout 5s bench publish local{i} --size 65536 --count 32 --window 32'
        until(lambda: 'limits.memory' in self.cluster.cli(command, check=False).stderr, 'a refusal')
        return f'local{i}'

    def await_wait(self, mailbox, node):
        text = f'node {node} waits for room, and lacks memory'
        until(lambda: text in str(self.cluster.json('explain', mailbox, check=False)), 'the finding')
        until(lambda: 'lacks memory' in (small_disks.warning(self.cluster, node) or ''), 'the warning')

    def test_the_others_go_on_and_it_catches_up_later(self):
        self.cluster = self.start_small('n3')
        full = self.cluster['n3']
        self.do('mailbox create q --partitions 3')
        local = self.fill_with_own_messages(full)
        full.cli('bench publish q --count 300')
        until(lambda: full not in [self.cluster.leader('q', i) for i in range(3)], 'the leaders to move')
        self.await_wait('q', full)
        self.assertEqual([n['name'] for n in self.cluster.json('cluster status')['nodes'] if n['may_go']], ['n3'])
        self.assertIn('node n3 waits for memory', self.cluster.cli('cluster status').stdout)
        self.assertIn('node n3 waits for room', self.cluster.cli('node drain n2', check=False).stderr)
        self.do(f'mailbox delete {local}')
        small_disks.await_caught_up(self.cluster, 'q', full)
        self.cluster.leader('q').kill()
        full.cli('bench consume q --count 300')

    def test_its_memory_stays_bounded_until_a_copy_frees_it(self):
        self.cluster = self.start_small('n3')
        full = self.cluster['n3']
        self.do('mailbox create q --partitions 8 --dedup-window 24h')
        rounds = 0
        while self.cluster['n1'].metric('mailroom_backlog_memory_bytes') < 60 * small_disks.MIB:
            self.do(f'publish q x --id {rounds} --count 100000')
            rounds += 1
        self.await_wait('q', full)
        full.restart()
        self.await_wait('q', full)
        until(lambda: full.http('/readyz/serving')[0] == 200, 'the node to serve')
        # The others hold three times its limit. Its eight tables of ids fill evenly, so all can double in one step.
        self.assertLess(self.part(full), 2.5)
        self.do('mailbox update q --dedup-window 1s', 'mailbox purge q')
        small_disks.await_caught_up(self.cluster, 'q', full)
        until(lambda: self.part(full) < 0.5, 'free memory')

    def test_it_catches_up_if_the_majority_needs_it(self):
        self.cluster = self.start_small('n3')
        full = self.cluster['n3']
        self.do('mailbox create q')
        local = self.fill_with_own_messages(full)
        self.do('publish q first')
        self.await_wait('q', full)
        self.cluster.leader('q').kill()
        self.assertEqual(self.cluster.consume('q', 1)[0]['body'], 'first')
        self.assertIn('limits.memory', self.cluster.cli('--timeout 5s publish q x', check=False).stderr)
        self.do(f'mailbox delete {local}')
        until(lambda: self.do('publish q x'), 'room')

    def test_equal_nodes_fill_together(self):
        self.cluster = self.start_small('n1', 'n2', 'n3')
        names = (f'q{i}' for i in range(20))
        refusal = next(r for r in (self.publish_ids(name, check=False) for name in names) if r.returncode)
        self.assertIn('limits.memory', refusal.stderr)
        for node in self.cluster.nodes:
            self.assertLess(self.part(node), 1.25)


if __name__ == '__main__':
    harness.main()
