# SPDX-License-Identifier: Apache-2.0
"""Many partitions get their replicas back."""
import shutil

import harness
import network
from harness import until

COPIES_MAX = 8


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


if __name__ == '__main__':
    network.main()
