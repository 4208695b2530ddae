#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Dead letters arrive after a recovery, and one that does not fit stops no other."""

import harness


def counts(cluster, name):
    return harness.until(lambda: cluster.json('mailbox show', name)['partitions'][0]['subscriptions'])[0]


def reject(cluster, *bodies):
    for body in bodies:
        cluster.cli('publish work', input=body)
        cluster.cli('consume work --count 1 --exec "cat > /dev/null; exit 65"')


class DeadLetters(harness.Case):
    def test_the_source_starts_empty_after_a_recovery(self):
        cluster = self.start(3)
        cluster.cli('mailbox create failed')
        cluster.cli('mailbox create work --replicas 1 --dead-letter failed')
        reject(cluster, *'abcde')
        harness.until(lambda: counts(cluster, 'work')['dead'] == 5, 'the dead letters')
        survivor = next(node for node in cluster.nodes if node is not cluster.leader('work'))
        cluster.kill()
        harness.run([harness.MAILROOMD, '--config', survivor.config_file, '--recover-cluster', '--accept-loss'])
        survivor.start()
        cluster.wait()
        before = counts(cluster, 'failed')['published']
        reject(cluster, *'fg')
        harness.until(lambda: counts(cluster, 'work')['dead'] == 2, 'the new dead letters')
        self.assertEqual(counts(cluster, 'failed')['published'], before + 2)

    def test_a_large_one_waits_for_a_higher_limit(self):
        cluster = self.start()
        cluster.cli('mailbox create failed --max-bytes 64KiB')
        cluster.cli('mailbox create work --dead-letter failed')
        reject(cluster, 'x' * 65536, 'a', 'b')
        self.assertEqual([m['body'] for m in cluster.consume('failed', 2)], ['a', 'b'])
        cluster.restart()
        harness.until(lambda: '--max-bytes' in cluster.cli('explain work', check=False).stdout, 'the advice')
        cluster.cli('mailbox update failed --max-bytes 1MiB')
        harness.until(lambda: counts(cluster, 'work')['dead'] == 3, 'the large dead letter')
        self.assertEqual(counts(cluster, 'failed')['published'], 3)


if __name__ == '__main__':
    harness.main()
