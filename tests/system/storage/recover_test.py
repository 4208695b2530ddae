#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""What an operator sees of damage that no replica can repair, and what `mailbox recover` then loses."""

import json
import os
import time

import harness
import earlier
from faulty_storage import flip, held_still, places
from harness import bodies, until

SMALL = {'limits': {'segment': '1MiB'}}
TEXTS = [f'message-{n}-' + 'x' * 9000 for n in range(8)]


def label(n):
    return TEXTS[n][:10].encode()


def without(*numbers):
    return [text for n, text in enumerate(TEXTS) if n not in numbers]


def destroy_record(node, text):
    """Overwrites the header too, so the node cannot tell what it has lost."""
    for path, at in places(node, text):
        with path.open('r+b', buffering=0) as file:
            os.pwrite(file.fileno(), b'?' * 130, at - 120)


class Damage(harness.Case):
    def fill(self, count=3, settings='', publish='', config=None, **options):
        """Mailbox q gets one batch for each of TEXTS. Returns the nodes."""
        harness.allow('n. q/. unreadable')
        self.cluster = cluster = self.start(count, config=harness.merged(SMALL, config or {}), **options)
        self.do('cluster balance pause', f'mailbox create q {settings}', 'mailbox create other')
        for n, text in enumerate(TEXTS):
            cluster.cli(f'publish q {publish.format(n=n)}', text)
            for node in cluster.nodes:
                places(node, label(n))
        return cluster.nodes

    def checkpoint(self, text):
        """Reclaiming moves the batch with this text, which needs a checkpoint."""
        old = [path for node in self.cluster.running() for path, _ in places(node, text, '**/*.seg')]

        def reclaimed():
            self.do('bench both other --size 10000 --count 100')
            return not any(path.exists() for path in old)
        until(reclaimed, 'the reclaiming of the first segments')

    def cool(self):
        """Afterwards, the batches are applied, and only on disk."""
        self.checkpoint(label(-1))
        self.cluster.restart()

    def partition(self, number=0):
        return self.cluster.json('mailbox show q')['partitions'][number]

    def copies(self):
        return {copy['node']: copy['state'] for copy in self.partition()['copies']}

    def await_counts(self, **counts):
        for node in self.cluster.running():
            until(lambda: counts.items() <= node.json('cluster status')['partitions'].items(), f'{counts} on {node}')

    def await_output(self, line, text):
        until(lambda: text in self.do(line, check=False).stdout, f'"{text}" from {line}')

    def recover(self, node, options='--accept-loss', code=0, via=None, **more):
        result = (via or self.cluster).cli(f'mailbox recover q --from {node} {options}', check=False, **more)
        self.assertEqual(result.returncode, code, result.stderr)
        return result.stderr

    def expect(self, texts, *words):
        self.do('publish q end')
        self.assertEqual(sorted(bodies(self.cluster.consume('q', len(texts) + 1, *words))), ['end', *texts])


class StoppedPartitions(Damage):
    def damage(self, lost):
        """Restarts the nodes in `lost` without the records of these messages. The others stay down."""
        harness.allow(r'n. \S+/. (damaged|erased)')
        self.cluster.kill()
        for node, numbers in lost.items():
            for n in numbers:
                destroy_record(node, label(n))
            node.start()

    def fall_behind(self, node, options=''):
        """Damage alone makes no copy worse: damaged replicas fill each other's holes."""
        node.kill()
        self.cluster.running()[0].cli(f'publish q {options} late')

    def test_the_best_copy_is_advised_and_a_worse_one_is_refused(self):
        n1, n2, n3 = self.fill()
        self.assertIn('still has a majority', self.recover(n1, '--accept-loss --allow-worse', 1))
        self.fall_behind(n1)
        self.damage({n1: [1, 3], n2: [2], n3: []})
        self.await_counts(without_leader=1, under_replicated=1)
        until(lambda: self.copies() == {'n1': 'damaged', 'n2': 'damaged', 'n3': 'follower'}, 'the damaged copies')
        self.assertEqual(self.partition()['state'], 'damaged')
        self.await_output('cluster status', 'q/0: stopped by damaged data')
        until(lambda: sum(n.metric('mailroom_partitions_without_leader') or 0 for n in (n1, n2, n3)) == 1, 'the metric')
        self.await_output('explain q', 'The node to continue with is n3')
        until(lambda: 'continue with is n3' in n1.http('/api/v1/mailboxes/q/explain')[1], "the dashboard's advice")

        self.assertRegex(self.recover(n1, '', 2), r'(?s)n3 has the best.*n1: damaged[^\n]*lacks at least \d entr')
        for via in n1, n2, n3:
            self.assertIn('node n3 has a better copy', self.recover(n1, code=1, via=via))
        self.recover(n3)
        self.expect(['late', *TEXTS])
        self.await_counts(without_leader=0, under_replicated=0)

    def test_a_worse_copy_can_be_chosen(self):
        n1, n2, _ = self.fill()
        self.fall_behind(n1)
        self.damage({n1: [3], n2: [3]})
        self.await_output('explain q', 'Start node n3, which is down')
        self.recover(n1, code=1)
        self.recover(n1, '--accept-loss --allow-worse', via=n2 if self.cluster.controller() is n1 else n1)
        self.expect(without(3))

    def test_each_partition_continues_with_its_own_best_copy(self):
        nodes = self.fill(settings='--partitions 2 --route key', publish='--key k{n}')
        leaders = [self.partition(number)['leader'] for number in (0, 1)]
        behind, ahead, _ = sorted(nodes, key=lambda node: node.name in leaders)
        stored = map(json.loads, self.do('mailbox export q').stdout.splitlines())
        first = {m['partition']: TEXTS.index(m['body']) for m in reversed(list(stored)) if 'body' in m}
        self.fall_behind(behind, f'--key k{first[1]}')
        self.damage({behind: [first[1]], ahead: [first[0]]})
        for number in 0, 1:
            until(lambda: f'q/{number}: stopped' in self.cluster.controller().cli('cluster status').stdout, 'the stop')
        self.assertRegex(self.recover(behind, code=1),
                         f'partition 1: node {ahead.name} has a better copy.*recovered: 1, refused: 1')
        until(lambda: self.partition(0)['state'] == 'ok', 'partition 0')
        self.await_output('explain q', f'The node to continue with is {ahead.name}')
        self.recover(ahead)
        until(lambda: all(len(self.partition(n)['replicas']) == 2 for n in (0, 1)), 'the new replicas')
        self.assertEqual(sorted(bodies(self.cluster.consume('q', len(TEXTS) + 1))), ['late', *TEXTS])

    def test_an_entry_that_nobody_can_apply_is_lost_alone(self):
        nodes = self.fill()
        self.cluster.kill()
        for n, node in enumerate(nodes):
            flip(node, label(n))
            flip(node, label(4))
            node.start()
        until(lambda: set(self.copies().values()) == {'damaged'}, 'the end of the repairs')
        self.await_counts(without_leader=1)
        self.recover(next(node for node in nodes if node.name != self.partition()['leader']))  # an equal copy
        self.expect(without(4))
        self.await_counts(without_leader=0, under_replicated=0)

    def test_a_missing_consent_is_a_usage_error_even_without_a_cluster(self):
        result = self.start(start=False).cli('--json --timeout 200ms mailbox recover q --from n1', check=False)
        self.assertEqual(result.returncode, 2)
        self.assertRegex(json.loads(result.stdout)['error']['text'], '--accept-loss.*lost')


class UnreadableBatches(Damage):
    def lose(self, nodes, *numbers):
        with held_still(*nodes):
            for node in nodes:
                for n in numbers:
                    flip(node, label(n))

        def found():
            self.do('--timeout 1s mailbox export q', check=False)
            return self.partition().get('unreadable')
        return until(found, 'the unreadable batch')

    def give_up(self):
        before = self.partition()
        self.recover(self.cluster.running()[-1])
        until(lambda: self.partition()['state'] == 'ok', 'the end of the damage')
        self.assertEqual(self.partition()['replicas'], before['replicas'])

    def test_a_queue_gives_up_one_batch_and_keeps_its_replicas(self):
        nodes = self.fill()
        self.cool()
        with held_still(*nodes):
            for node in nodes[:2]:
                flip(node, label(5))
        self.assertEqual(self.lose(nodes, 3), {'messages': 1, 'first_offset': 3, 'last_offset': 3, 'scheduled': 0})
        self.do('publish q more', 'publish other x', 'consume other --count 1')
        for line in 'mailbox show q', 'explain q', 'cluster status':
            self.await_output(line, 'no running replica can read 1 message at offset 3')
        self.await_counts(without_leader=0, under_replicated=1)
        until(lambda: not any(node['may_go'] for node in self.cluster.json('cluster status')['nodes']), 'no "may go"')
        until(lambda: 'is damaged' in self.do('--timeout 2s mailbox export q', check=False).stderr, 'the true cause')
        self.assertIn('would lose 1 message at offset 3', self.recover(nodes[0], '', 2))
        self.give_up()
        self.expect([*without(3), 'more'])
        self.assertEqual(self.partition()['subscriptions'][0]['dropped'], 1)
        self.await_counts(under_replicated=0)

    def test_a_node_that_is_down_is_named_and_keeps_the_last_copy(self):
        n1, n2, n3 = self.fill()
        self.cool()
        n3.kill()
        self.lose([n1, n2], 3)
        self.await_output('explain q', 'Start node n3, which is down and may still have the data')
        self.await_output('cluster status', 'at offset 3; node n3 is down')
        shrinking = self.cluster.background('mailbox update q --replicas 1')
        self.await_output('cluster status', 'have 1 replicas; a replica is damaged')
        self.do('mailbox update other --replicas 1')
        self.assertEqual(len(self.partition()['replicas']), 3)
        n3.start()
        self.assertEqual(shrinking.wait(harness.PATIENCE), 0)
        self.expect(TEXTS)

    def test_a_rebuild_goes_on_and_ends_when_the_batch_is_given_up(self):
        n1, n2, n3 = self.fill(config={'failure': {'rebuild_grace': '1s'}})
        self.cool()
        n3.kill()
        self.lose([n1, n2], 3)
        self.cluster.add()
        until(lambda: self.copies().get('n4') == 'learner', 'the rebuild')
        self.recover(n1)
        until(lambda: sorted(self.partition()['replicas']) == ['n1', 'n2', 'n4'], 'the end of the rebuild')
        self.expect(without(3))

    def test_a_batch_without_which_no_majority_catches_up(self):
        n1, n2, n3 = self.fill()
        n3.kill()
        self.do('publish q missed-by-n3')
        self.checkpoint(b'missed-by-n3')
        self.cluster.kill()
        flip(n1, b'missed-by-n3')
        n1.start()
        n3.start()
        self.await_output('explain q', 'The node to continue with is n1')
        self.await_counts(without_leader=1)
        self.recover(n1)
        self.expect(TEXTS)

    def test_a_stream(self):
        nodes = self.fill(settings='--stream')
        self.cool()
        self.lose(nodes, 3)
        self.give_up()
        self.expect(without(3), '--from', 'first')
        self.await_counts(under_replicated=0)

    def test_scheduled_messages(self):
        nodes = self.fill(publish='--delay 1h')
        self.cool()
        self.assertEqual(self.lose(nodes, 3)['scheduled'], 1)
        self.give_up()
        self.assertEqual(self.partition()['scheduled'], len(TEXTS) - 1)
        self.await_counts(under_replicated=0)

    def test_explain_blames_neither_the_network_nor_the_dead_letter_mailbox(self):
        nodes = self.fill(1)
        self.cool()
        self.lose(nodes, 0)
        consumer = self.cluster.background('consume q --wait 60s')
        time.sleep(11)  # a subscription counts as standing after 10 s, and nothing announces that
        self.assertNotIn('other replicas', self.do('explain q', check=False).stdout)
        harness.end(consumer)
        self.do('mailbox update q --yes --ttl 1s --dead-letter other --dead-letter-on expired')
        self.await_output('explain q', 'They wait until the unreadable messages of this mailbox')

    def check_single_node(self, **options):
        node, = self.fill(1, **options)
        node.program = harness.MAILROOMD
        self.cluster.restart()
        self.cool()
        self.lose([node], 3, 6)
        self.assertEqual(self.partition()['state'], 'damaged')
        self.do('publish q more')
        self.give_up()
        self.expect([*without(3, 6), 'more'])

    def test_a_single_node(self):
        self.check_single_node()

    def test_a_single_node_with_data_of_release_0_5(self):
        earlier.V0_5.build()
        self.check_single_node(program=earlier.V0_5.mailroomd)


if __name__ == '__main__':
    harness.main()
