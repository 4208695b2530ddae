# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""A start reads little of what is stored, and a replica that is still reading has not caught up."""
from pathlib import Path

import harness
import faulty_storage
from harness import until

MIB = 1 << 20


def may_go(node):
    return {each['name'] for each in node.json('cluster status')['nodes'] if each['may_go']}


def read_bytes(node):
    """The node needs `sandbox: false`, because only root can read the counters of a sandboxed process."""
    return int(Path(f'/proc/{node.pids("shard")[0]}/io').read_text().split()[1])


class Restart(harness.Case):
    def test_a_start_does_not_read_the_bodies_of_a_backlog(self):
        node = self.start(1, {'shards': 1, 'limits': {'memory': '128MiB'}, 'sandbox': False})['n1']
        node.cli('mailbox create q --partitions 8')
        node.cli('bench publish q --size 65536 --count 4800 --window 64 --accept-loss')
        node.kill()
        node.start()
        until(lambda: node.http('/readyz/started')[0] == 200, 'the node to be ready')
        self.assertLess(read_bytes(node), 200 * MIB)

    def test_a_replica_that_reads_holds_up_a_rolling_restart_and_gets_no_leadership(self):
        cluster = self.start(3, {'shards': 1, 'failure': {'timeout': '3s'}})
        cluster.cli('mailbox create q')
        cluster.cli('bench publish q --size 500000 --count 100 --window 1 --accept-loss')
        leader = cluster.leader('q')
        reader, other = (node for node in cluster.nodes if node is not leader)
        cluster.kill()
        storage = faulty_storage.Storage(reader, 'shard-0')
        reader.start()
        until(lambda: reader.http('/metrics')[0] == 200 and reader.metric('mailroom_journal_bytes'), 'the journal')
        storage.set(reads=faulty_storage.SLOW)
        leader.start()
        other.start()
        cluster.cli('publish q x')
        until(lambda: storage.hits() >= 10, 'the replica to read for some seconds')
        until(lambda: may_go(other) == {reader.name}, 'the others to be needed')
        status, text = reader.http('/readyz/started')[:2]
        self.assertEqual(status, 503)
        self.assertIn('catching up, first q/0', text)

        leader = cluster.leader('q')
        self.assertIsNot(leader, reader)
        leader.stop()
        cluster.cli('publish q needs-the-reader')
        self.assertIsNot(cluster.leader('q'), reader)
        leader.start()
        storage.set()
        until(lambda: len(may_go(other)) == 3, 'the replica to catch up')


if __name__ == '__main__':
    harness.main()
