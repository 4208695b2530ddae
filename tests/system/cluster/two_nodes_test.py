# SPDX-License-Identifier: Apache-2.0
"""Two nodes keep two copies, and an operator can return to one."""
import shutil
import signal

import harness
from harness import bodies, until

TEXTS = [f'order {n}' for n in range(40)]


def holders(client, mailbox):
    """For each partition, the nodes of its replicas."""
    return [sorted(p['replicas']) for p in client.json('mailbox show', mailbox)['partitions']]


def await_holders(client, mailbox, *nodes):
    names = sorted(node.name for node in nodes)

    def settled():
        complete = all(found == names for found in holders(client, mailbox))
        return complete and not client.json('cluster status')['partitions']['under_replicated']
    until(settled, f'replicas on {names}')


class Case(harness.Case):
    def fill(self, count=2, **options):
        self.cluster = self.start(count, **options)
        self.cluster.cli('mailbox create q --partitions 4')
        self.cluster.cli('publish q --lines', input='\n'.join(TEXTS))

    def pair(self, **options):
        """Returns the node with the vote, and the other one."""
        self.fill(**options)
        voter = self.cluster.controller()
        return voter, next(node for node in self.cluster.nodes if node is not voter)

    def expect_all(self, client):
        client.cli('publish q last')
        self.assertCountEqual(bodies(client.consume('q', len(TEXTS) + 1)), TEXTS + ['last'])

    def refusal(self, client, line, naming):
        def refused():
            result = client.cli(line, check=False)
            self.assertEqual(result.returncode, 1, result)
            return naming in result.stderr and result.stderr
        return until(refused, f'a refusal that names {naming}')

    def await_advice(self, node):
        until(lambda: 'node remove' in node.cli('cluster status', check=False).stdout, 'the advice')

    def replace_disk(self, node):
        node.kill()
        shutil.rmtree(node.data)
        node.start()


class Copies(Case):
    def test_only_a_mailbox_that_asks_for_it_has_one_copy(self):
        voter, other = self.pair()
        voter.cli('mailbox create single --replicas 1')
        voter.cli('mailbox create volatile --durability none')
        self.assertEqual(holders(voter, 'q'), [['n1', 'n2']] * 4)
        self.assertEqual(len(holders(voter, 'single')[0]), 1)
        self.assertEqual(len(holders(voter, 'volatile')[0]), 1)
        self.assertEqual(voter.json('cluster status')['warnings'], [])

    def test_the_disk_without_the_vote_is_lost(self):
        voter, other = self.pair()
        self.replace_disk(other)
        self.expect_all(voter)
        await_holders(voter, 'q', voter, other)

    def test_the_disk_with_the_vote_is_lost(self):
        voter, other = self.pair()
        self.replace_disk(voter)
        self.await_advice(other)
        self.refusal(other, f'node remove {voter}', '--accept-loss')
        other.cli(f'node remove {voter} --accept-loss')
        self.expect_all(other)
        await_holders(other, 'q', voter, other)

    def test_a_repeated_removal_spares_the_node_that_has_joined_again(self):
        voter, other = self.pair()
        voter.kill()
        self.await_advice(other)
        other.signal(signal.SIGSTOP, 'shard')  # the promotion waits for the shard's list of logs
        removal = other.background(f'node remove {voter} --accept-loss')
        until(lambda: 'has promised generation' in other.log(), 'the promotion')
        harness.freeze(removal)
        other.signal(signal.SIGCONT, 'shard')
        shutil.rmtree(voter.data)
        voter.start()
        await_holders(other, 'q', voter, other)
        removal.send_signal(signal.SIGCONT)
        self.assertIn('is removed', removal.communicate(timeout=harness.PATIENCE)[0])
        self.assertEqual(holders(other, 'q'), [['n1', 'n2']] * 4)

    def test_publishing_pauses_while_either_is_down(self):
        for node in self.pair():
            node.stop()
            self.assertNotEqual(self.cluster.cli('--timeout 1s publish q unsure', check=False).returncode, 0)
            self.cluster.start()
            self.cluster.cli('publish q confirmed')

    def test_a_reload_and_a_hot_upgrade_need_no_third_node(self):
        for node in self.pair():
            node.configure({'limits': {'segment': '16MiB'}})
            node.cli(f'node reload {node}')
            node.cli(f'node upgrade {node}')
        self.expect_all(self.cluster)

    def test_growing_and_shrinking(self):
        self.fill(1)
        cluster = self.cluster
        cluster.add()
        await_holders(cluster, 'q', *cluster.nodes)
        cluster.add()
        await_holders(cluster, 'q', *cluster.nodes)
        first, second, third = cluster.nodes
        third.cli('node remove n1')
        first.stop()
        third.cli('mailbox create new')
        for mailbox in 'q', 'new':
            await_holders(third, mailbox, second, third)
        third.cli('node remove n2')
        second.stop()
        await_holders(third, 'q', third)
        self.expect_all(third)

    def test_a_drain_returns_to_one_copy_until_the_node_resumes(self):
        voter, other = self.pair()
        other.cli(f'node drain {voter}')
        self.assertIn('no-margin', [w['kind'] for w in other.json('cluster status')['warnings']])
        voter.stop()
        self.expect_all(other)
        voter.start()
        until(lambda: other.cli(f'node resume {voter}'))
        await_holders(other, 'q', voter, other)


class DeadNode(Case):
    def lose(self, node, voter):
        """A drain that comes before the voter has noticed the loss is accepted, and waits for the node."""
        node.kill()
        until(lambda: f'node {node} is down' in voter.cli('events').stdout, 'the loss')

    def test_a_drain_needs_consent(self):
        voter, other = self.pair()
        self.lose(other, voter)
        self.refusal(voter, f'node drain {other}', '--accept-loss')
        self.assertEqual(holders(voter, 'q'), [['n1', 'n2']] * 4)
        voter.cli(f'node drain {other} --accept-loss')
        self.expect_all(voter)
        other.start()
        voter.cli(f'node resume {other}')
        await_holders(voter, 'q', voter, other)

    def test_only_a_removal_gives_up_an_only_copy_and_says_so_first(self):
        voter, other = self.pair()
        voter.cli('mailbox create single --replicas 1 --partitions 2')
        self.lose(other, voter)
        self.assertIn('single/', self.refusal(voter, f'node remove {other}', 'lose all messages'))
        self.refusal(voter, f'node drain {other} --accept-loss', 'single/')
        self.assertEqual(holders(voter, 'q'), [['n1', 'n2']] * 4)
        voter.cli(f'node remove {other} --accept-loss')
        await_holders(voter, 'single', voter)
        voter.cli('publish single --lines', input='a\nb\nc\nd')
        self.expect_all(voter)

    def test_the_advice_names_what_only_the_voter_has(self):
        voter, other = self.pair()
        voter.cli(f'node drain {other}')
        until(lambda: holders(other, 'q') == [[voter.name]] * 4, 'the news of the drain')
        voter.kill()
        self.await_advice(other)
        self.refusal(other, f'node remove {voter}', 'lose all messages of 4 partitions')

    def test_consent_costs_a_running_node_nothing(self):
        voter, other = self.pair()
        voter.cli('mailbox create single --replicas 1 --partitions 2')
        voter.cli('publish single --lines', input='\n'.join(TEXTS))
        other.cli(f'node remove {voter} --accept-loss')
        self.assertCountEqual(bodies(other.consume('single', len(TEXTS))), TEXTS)

    def test_the_node_with_the_vote_is_removed_after_a_restart(self):
        voter, other = self.pair(tls=True)
        voter.kill()
        other.restart()
        self.await_advice(other)
        self.refusal(other, f'node drain {voter} --accept-loss', f'node remove {voter} --accept-loss')
        self.assertIn('is removed', other.cli(f'node remove {voter} --accept-loss').stdout)
        self.expect_all(other)

    def test_a_removed_voter_that_was_only_frozen_confirms_nothing(self):
        voter, other = self.pair()
        voter.signal(signal.SIGSTOP)
        self.await_advice(other)
        other.cli(f'node remove {voter} --accept-loss')
        voter.signal(signal.SIGCONT)
        until(lambda: 'superseded' in voter.log(), 'the fence')
        self.expect_all(other)


if __name__ == '__main__':
    harness.main()
