#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Bodies that are wrong or cannot be read. The harness fails each test in which a replica is cut or erased."""

import shutil

import harness
import earlier
import faulty_storage
import small_disks
from faulty_storage import FAIL, flip, held_still, places
from harness import bodies, until

SMALL = {'limits': {'segment': '1MiB'}}
STEADY = {**SMALL, 'failure': {'timeout': '3s'}}  # a leader that is slow or held still stays the leader
TEXTS = [f'message-{n:02}-' + 'x' * 9000 for n in range(12)]


def label(n):
    return TEXTS[n][:11].encode()


def spoil_header(node, text):
    (path, at), = places(node, text)
    with path.open('r+b') as file:
        file.seek(at - 110)
        file.write(bytes(20))


class Holes(harness.Case):
    def fill(self, count=3, settings='', config=SMALL, **options):
        """A cluster whose mailbox q has one batch for each of TEXTS, on every node."""
        harness.allow(r'n. q/0 unreadable')
        self.cluster = cluster = self.start(count, config=config, start=False, **options)
        self.storage = {node: faulty_storage.Storage(node) for node in cluster.nodes}
        cluster.start()
        cluster.cli('cluster balance pause')  # a fault that is meant for the leader must meet the leader
        cluster.cli(f'mailbox create q {settings}')
        cluster.cli('mailbox create other')
        for text in TEXTS:
            cluster.cli('publish q', text)
        for node in cluster.nodes:
            places(node, label(-1))
        return cluster

    def checkpoint(self):
        """Reclaiming moves the batches, which needs a checkpoint."""
        old = self.first_segments()

        def reclaimed():
            self.cluster.cli('bench both other --size 10000 --count 100')
            return not any(path.exists() for path in old)
        until(reclaimed, 'the reclaiming of the first segments')

    def only_checkpoint(self):
        """As checkpoint(), but later segments get too little garbage to be reclaimed, so no checkpoint follows."""
        old = self.first_segments()

        def filled():
            self.cluster.cli('bench both other --size 10000 --count 10')
            return all(not path.exists() or max(path.parent.glob('*.seg')) > path for path in old)
        until(filled, 'the end of the first segments')
        self.cluster.cli('bench publish other --size 10000 --count 100')
        until(lambda: not any(path.exists() for path in old), 'the reclaiming of the first segments')

    def first_segments(self):
        return [path for node in self.cluster.running() for path, _ in places(node, label(-1), '**/*.seg')]

    def cool(self):
        """Afterwards, the batches are only on disk, and nothing has read them."""
        self.checkpoint()
        self.cluster.restart()
        leader = self.cluster.leader('q')
        return [leader] + [node for node in self.cluster.nodes if node is not leader]

    def bad_sector(self, node, n):
        """The sector also holds the end of the record before, and reclaiming mixes the records of both mailboxes."""
        harness.allow(f'{node} other/0 unreadable')
        self.storage[node].bad_sector(label(n))

    def expect_all(self, *words):
        messages = self.cluster.consume('q', len(TEXTS), *words)
        self.assertEqual(bodies(messages), TEXTS)
        return messages

    def await_log(self, node, text):
        until(lambda: text in node.log(), f'"{text}" on {node}')

    def test_two_replicas_repair_each_other_while_the_third_is_gone(self):
        cluster = self.fill()
        cluster.restart()  # proves that the last batches were synced
        cluster.kill()
        first, second, _ = cluster.nodes
        for n in range(len(TEXTS)):
            flip((first, second)[n % 2], label(n))
        first.start()
        second.start()
        self.expect_all()
        cluster.cli('publish q more')

    def test_a_rebuild_meets_a_bad_bit_and_a_bad_sector(self):
        cluster = self.fill(config=STEADY)
        leader, replaced, _ = self.cool()
        with held_still(leader):
            flip(leader, label(3))
            self.bad_sector(leader, 7)
        replaced.kill()
        shutil.rmtree(replaced.data)
        cluster.start()
        for n in range(len(TEXTS)):
            places(replaced, label(n))
        self.await_log(leader, 'q/0: the replica on this node can read its log again')
        self.expect_all()

    def test_a_leader_that_reads_nothing_for_good(self):
        self.fill(settings='--retain 1h')
        leader, _, gone = self.cool()
        gone.kill()
        self.storage[leader].set(reads=FAIL)
        self.expect_all('--from', 'first')
        self.expect_all()

    def test_a_node_whose_reads_fail_hands_over_and_counts_as_no_copy(self):
        cluster = self.fill(config=STEADY)
        leader, *_ = self.cool()
        self.storage[leader].set(reads=FAIL)
        self.expect_all()
        until(lambda: cluster.leader('q') is not leader, 'the hand-over')
        until(lambda: f'node {leader} has a stalled disk' in cluster.cli('cluster status').stdout, '"may not go"')

    def test_waiting_for_the_storage_uses_no_attempt_and_stops_nobody_else(self):
        cluster = self.fill(1, '--max-deliveries 1 --ack-timeout 2s')
        node, = self.cool()
        self.bad_sector(node, 0)
        cluster.cli('subscription create q late --from new')
        self.assertEqual(cluster.cli('consume q --wait 4s').stdout, '')
        cluster.cli('publish q more')
        self.assertEqual(bodies(cluster.consume('q', 1, '--subscription', 'late')), ['more'])
        cluster.cli('mailbox update q --ack-timeout 1m')
        self.storage[node].mend_sectors()
        self.assertEqual({message['attempt'] for message in self.expect_all()}, {1})

    def test_the_only_good_copy_returns(self):
        cluster = self.fill()
        leader, follower, away = self.cool()
        away.stop()
        with held_still(leader, follower):
            flip(leader, label(0))
            flip(follower, label(0))
        consumer = cluster.background(f'consume q --count {len(TEXTS)} --wait 60s')
        until(lambda: 'no running replica has supplied' in leader.log() + follower.log(), 'the search for a copy')
        cluster.cli('publish q more')
        away.start()
        self.assertEqual(consumer.communicate(timeout=harness.PATIENCE)[0].split(), TEXTS)

    def test_a_second_read_of_a_bad_batch_hangs(self):
        cluster = self.fill()
        leader, follower, away = self.cool()
        away.stop()
        with held_still(leader, follower):
            flip(leader, label(0))
            flip(follower, label(0))
        consumer = cluster.background(f'consume q --count {len(TEXTS)} --wait 60s')
        self.await_log(leader, 'no running replica has supplied')
        self.storage[leader].set(reads=faulty_storage.STALL)
        until(self.storage[leader].hits, 'the read that hangs')
        away.start()
        self.assertEqual(consumer.communicate(timeout=harness.PATIENCE)[0].split(), TEXTS)

    def test_the_others_have_deleted_an_entry_that_a_replica_must_apply(self):
        cluster = self.fill()
        node, other, _ = cluster.nodes
        cluster.consume('q', 1)
        small_disks.await_caught_up(cluster, 'q', node)
        cluster.restart()
        node.kill()
        flip(node, label(0))
        self.checkpoint()
        cluster.kill()
        node.start()
        other.start()
        self.assertEqual(bodies(cluster.consume('q', len(TEXTS) - 1)), TEXTS[1:])
        self.await_log(node, 'q/0: the replica on this node can read its log again')
        cluster.cli('publish q more')

    def test_a_stopped_replica_finds_its_other_holes_before_a_recovery(self):
        cluster = self.fill()
        self.only_checkpoint()  # a start must apply the next message, which a later checkpoint would cover
        cluster.cli('publish q destroyed')
        cluster.cli('publish q last')
        cluster.cli('bench publish other --size 10000 --count 150')  # a start reads no body of a full segment
        cluster.cli('publish other end-of-log')
        for node in cluster.nodes:
            places(node, b'destroyed')
            places(node, b'end-of-log')
        cluster.kill()
        for n, node in enumerate(cluster.nodes):
            flip(node, b'destroyed')
            flip(node, label(n))
            node.configure({'scrub': {'rate': 0}})
            node.start()
        places(cluster['n1'], label(0))
        until(lambda: cluster.cli('mailbox recover q --from n1 --accept-loss'), 'the recovery')
        self.assertEqual(bodies(cluster.consume('q', len(TEXTS) + 1)), TEXTS + ['last'])

    def test_a_leader_of_the_last_release_repairs_a_follower(self):
        earlier.LAST.build()
        cluster = self.fill(program=earlier.LAST.mailroomd)
        cluster.restart()
        node = next(node for node in cluster.nodes if node is not cluster.leader('q'))
        node.stop()
        flip(node, label(3))
        node.program = harness.MAILROOMD
        node.start()
        self.await_log(node, 'q/0: the replica on this node can read its log again')
        places(node, label(3))
        self.expect_all()

    def test_a_replica_that_has_lost_a_record_keeps_the_rest(self):
        harness.allow('n1 .*/0 damaged')
        cluster = self.fill()
        node, *others = cluster.nodes
        cluster.kill()
        spoil_header(node, label(2))
        for other in others:
            shutil.rmtree(other.data / 'shard-0')
        for each in cluster.nodes:
            each.start()
        self.await_log(node, 'q/0: the replica on this node is damaged')
        node.restart()
        until(lambda: cluster.cli('mailbox recover q --from n1 --accept-loss'), 'the recovery')
        self.assertEqual(bodies(cluster.consume('q', len(TEXTS) - 1)), TEXTS[:2] + TEXTS[3:])

    def test_replicas_that_have_lost_different_records_complete_each_other(self):
        harness.allow('n. .*/0 damaged')
        cluster = self.fill()
        cluster.kill()
        for n, node in enumerate(cluster.nodes):
            spoil_header(node, label(2 + 2 * n))
            node.start()
        self.await_log(cluster['n1'], 'q/0: the replica on this node can read its log again')
        until(lambda: cluster.cli('mailbox recover q --from n1 --accept-loss'), 'the recovery')
        self.expect_all()

    def test_a_recovery_gives_up_nothing_that_the_disk_refuses_only_afterwards(self):
        cluster = self.fill(1)
        node, = self.cool()
        flip(node, label(0))
        cluster.background('mailbox peek q')
        self.await_log(node, 'no running replica has supplied')
        self.storage[node].set(reads=FAIL)
        cluster.cli('mailbox recover q --from n1 --accept-loss')
        self.await_log(node, 'cannot be read and are lost')
        until(lambda: cluster.json('mailbox show q')['partitions'][0].get('unreadable', {}).get('first_offset'))
        self.storage[node].set()
        self.assertEqual(bodies(cluster.consume('q', len(TEXTS) - 1)), TEXTS[1:])


if __name__ == '__main__':
    harness.main()
