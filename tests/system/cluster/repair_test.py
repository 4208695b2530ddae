# SPDX-License-Identifier: Apache-2.0
"""Many partitions get their replicas back, and `cluster status` says where they cannot."""
import shutil

import harness
import network
from harness import until

COPIES_MAX = 8


def one_copy(client):
    return [w['text'] for w in client.json('cluster status')['warnings'] if w['kind'] == 'one-copy']


def copies(client, mailbox, state):
    partitions = client.json('mailbox show', mailbox)['partitions']
    return sum(copy['state'] == state for partition in partitions for copy in partition['copies'])


class Repair(harness.Case):
    def test_empty_partitions_overtake_large_ones_of_which_few_are_copied_at_once(self):
        net = self.enterContext(network.Network())
        cluster = self.start(3, {'failure': {'timeout': '3s'}}, network=net)
        asked, replaced = cluster['n1'], cluster['n3']
        large = [f'large{i}' for i in range(COPIES_MAX + 4)]
        for name in large:
            cluster.cli('mailbox create', name)
            cluster.cli(f'bench publish {name} --size 65536 --count 128 --window 8')
        cluster.cli('mailbox create empty --partitions 100')
        cluster.restart()  # the controllers forget the sizes
        replaced.kill()
        shutil.rmtree(replaced.data)
        net.rate_to(replaced, '4mbit')  # the first large copies take over two minutes
        replaced.start()

        def only_large_ones_are_left():
            self.assertLessEqual(sum(copies(asked, name, 'learner') for name in large), COPIES_MAX)
            return asked.json('cluster status')['partitions']['under_replicated'] == len(large) \
                and copies(asked, 'empty', 'follower') == 200 and copies(asked, 'empty', 'unreachable') == 0
        until(only_large_ones_are_left, 'the empty partitions')
        self.assertEqual(sum(copies(asked, name, 'learner') for name in large), COPIES_MAX)
        net.heal()
        until(lambda: not asked.json('cluster status')['partitions']['under_replicated'], 'the large partitions')


class OneCopy(harness.Case):
    def test_two_nodes_warn_until_a_third_joins(self):
        cluster = self.start(1)
        cluster.cli('mailbox create q')
        self.assertEqual(one_copy(cluster), [])
        cluster.add()
        cluster.cli('mailbox create single --replicas 1')
        cluster.cli('mailbox create volatile --durability none')
        self.assertRegex(until(lambda: one_copy(cluster))[0], 'only one copy of 1 partition, first q/0')
        cluster.add()
        until(lambda: not one_copy(cluster), 'no warning')

    def test_after_a_removal_only_new_mailboxes_have_one_copy(self):
        cluster = self.start(3)
        asked = cluster['n1']
        cluster.cli('mailbox create old')
        cluster['n3'].kill()
        asked.cli('node remove n3')
        self.assertEqual(one_copy(asked), [])
        asked.cli('mailbox create new --partitions 2')
        self.assertRegex(one_copy(asked)[0], '2 partitions, first new/0')


if __name__ == '__main__':
    network.main()
