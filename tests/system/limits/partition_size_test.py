# SPDX-License-Identifier: Apache-2.0
"""A partition stays small enough to be copied. These nodes have a small limit, and ids make the state large."""

import itertools

import harness
from harness import until

SMALL_STATE = {'MAILROOM_FAULT_STATE_BYTES': '2000000'}
FITTING_IDS = 100000


class PartitionSize(harness.Case):
    def begin(self, env):
        self.cluster = self.start(1, start=False)
        self.node = self.cluster['n1']
        self.node.env = env
        self.cluster.start()
        self.do('mailbox create q --partitions 1 --dedup-window 24h', f'publish q x --id a --count {FITTING_IDS}')

    def codes(self, mailbox):
        return [finding['code'] for finding in self.cluster.json('explain', mailbox, check=False)['findings']]

    def await_warning(self, words):
        until(lambda: [w for w in self.cluster.json('cluster status')['warnings']
                       if w['kind'] == 'partition-filling' and words in w['text']], f'a warning with "{words}"')

    def await_copies(self):
        def lags():
            partition = self.cluster.json('mailbox show q')['partitions'][0]
            return len(partition['replicas']) == 3 and [copy['lag'] for copy in partition['copies']]
        until(lambda: lags() == [0, 0, 0], 'three replicas')

    def test_publishes_stop_while_the_partition_can_be_copied(self):
        self.begin(SMALL_STATE)
        self.await_warning('partition q/0 on node n1 is 9')
        results = (self.do(f'--timeout 2s publish q x --id b{i}- --count 2000', check=False) for i in range(20))
        refusal = next(itertools.dropwhile(lambda result: not result.returncode, results))
        self.assertIn('as many messages and ids as can be copied', refusal.stderr)
        self.await_warning('partition q/0 on node n1 is full')
        self.assertIn('partition-full', self.codes('q'))

        self.do('mailbox create source --dead-letter q', 'publish source letter',
                'consume source --count 1 --exec "cat > /dev/null; exit 65"')
        until(lambda: 'dead-letter' in self.codes('source'), 'the dead letter to wait')
        self.cluster.consume('q', 10)
        for _ in range(2):
            self.cluster.add()
        self.await_copies()

        self.do('mailbox purge q', 'mailbox update q --dedup-window 1s')
        until(lambda: self.do('publish q again'), 'room')
        until(lambda: 'letter' in self.do('mailbox peek q').stdout, 'the dead letter')

    def test_a_larger_partition_opens_and_says_why_it_is_not_copied(self):
        self.begin({})
        self.do(f'publish q x --id b --count {FITTING_IDS}')
        self.node.stop()
        self.node.env = SMALL_STATE
        self.cluster.start()
        for _ in range(2):
            self.cluster.add()
        until(lambda: 'too-large-to-copy' in self.codes('q'), 'the finding')
        self.cluster.consume('q', 10)
        self.do('mailbox update q --dedup-window 1s', 'mailbox purge q')
        self.await_copies()
        self.assertNotIn('too-large-to-copy', self.codes('q'))
        self.assertEqual(self.node.log().count('too many messages to be copied'), 1)


if __name__ == '__main__':
    harness.main()
