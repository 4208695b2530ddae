#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Wall clocks are set while nodes run, and while they are down."""

import datetime
import json
import time

import harness
import clocks

HOUR = 3600


def seconds(text):
    return datetime.datetime.fromisoformat(text.replace('Z', '+00:00')).timestamp()


class Case(harness.Case):
    def begin(self, count, ahead):
        self.cluster = self.start(count, start=False)
        self.clocks = {node: clocks.Clock(node, ahead) for node in self.cluster.nodes}
        self.cluster.start()
        return self.cluster

    def set_all(self, ahead):
        for clock in self.clocks.values():
            clock.set(ahead)

    def partition(self, name='q'):
        def shown():
            partition = self.cluster.json('mailbox show', name)['partitions'][0]
            return partition['subscriptions'] and partition
        return harness.until(shown, f'the leader of {name}')

    def fill(self):
        """A message that lives for half an hour, with an id, and one that waits as long."""
        self.cluster.cli('mailbox create q --ttl 30m --dedup-window 30m')
        self.before = time.time()
        self.cluster.cli('publish q now --id a')
        self.cluster.cli('publish q later --delay 30m')
        self.after = time.time()

    def expect_unchanged(self):
        """Times are compared generously, but not by half an hour."""
        self.assertEqual(self.cluster.json('publish q again --id a')['duplicates'], 1)
        partition = self.partition()
        subscription = partition['subscriptions'][0]
        self.assertEqual((subscription['published'], subscription['expired'], partition['scheduled']), (1, 0, 1))
        for shown in seconds(subscription['oldest']), seconds(partition['next_due']) - HOUR / 2:
            self.assertTrue(self.before - 120 < shown < time.time() + 120, partition)


class OneNode(Case):
    def test_steps_count_only_while_it_is_down(self):
        cluster = self.begin(1, -2 * HOUR)
        self.fill()
        for ahead in 0, 24 * HOUR, -24 * HOUR, 0:
            self.set_all(ahead)
            self.expect_unchanged()
            self.assertLess(cluster['n1'].metric('mailroom_mailbox_oldest_message_age_seconds') or 0, 600)
            cluster.restart()
            self.expect_unchanged()
        cluster['n1'].stop()
        self.set_all(HOUR)
        cluster.start()
        self.assertEqual(cluster.consume('q', 1)[0]['body'], 'later')
        self.assertEqual(self.partition()['subscriptions'][0]['expired'], 1)

    def test_times_mean_the_corrected_clock(self):
        cluster = self.begin(1, -2 * HOUR)
        began = time.time()
        cluster.cli('mailbox create q --retain 1h')
        cluster.cli('publish q first')
        cluster.cli('publish q at --at', datetime.datetime.utcfromtimestamp(began).strftime('%FT%TZ'))
        self.assertEqual(self.partition()['scheduled'], 1)
        self.set_all(0)
        cluster.cli('publish q delayed --delay 1ms')
        messages = cluster.consume('q', 3)
        self.assertCountEqual([m['body'] for m in messages], ['first', 'at', 'delayed'])
        for message in messages + [json.loads(line) for line in cluster.cli('mailbox export q').stdout.splitlines()]:
            for field in message.keys() & {'time', 'due'}:
                self.assertTrue(not message[field] or began - 2 < seconds(message[field]) < time.time() + 2, message)
        cluster.cli('subscription create q recent --from 30m')
        self.assertEqual(len(cluster.consume('q', 3, '--subscription', 'recent')), 3)

        for hours in 1, 3:
            cluster.cli(f'publish q {hours} --delay {hours}h')
        cluster.cli('publish q 2 --at', datetime.datetime.utcfromtimestamp(began + 2 * HOUR).strftime('%FT%TZ'))
        waiting = map(json.loads, cluster.cli('--json mailbox peek q --scheduled').stdout.splitlines())
        self.assertEqual([(m['body'], round((seconds(m['due']) - began) / HOUR)) for m in waiting],
                         [('1', 1), ('2', 2), ('3', 3)])


class ThreeNodes(Case):
    def test_failovers_and_restarts(self):
        cluster = self.begin(3, -HOUR)
        self.fill()
        self.set_all(0)
        first = cluster.leader('q')
        first.kill()
        self.expect_unchanged()

        self.clocks[first].set(5 * HOUR)  # while it is down: it must learn the time from the others
        cluster.start()
        for node in cluster.nodes:
            if node is not first:
                self.clocks[node].set(2 * HOUR)
                node.restart()
                cluster.wait()
                self.expect_unchanged()

        cluster.restart()
        self.expect_unchanged()

    def test_a_new_replica_with_a_wrong_clock(self):
        cluster = self.begin(1, 0)
        self.fill()
        new = cluster.add(start=False)
        clocks.Clock(new, 5 * HOUR)
        cluster.start()
        cluster.cli('node drain n1')
        self.assertIs(cluster.leader('q'), new)
        self.expect_unchanged()
        new.restart()
        self.expect_unchanged()


if __name__ == '__main__':
    harness.main()
