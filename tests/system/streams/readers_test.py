# SPDX-License-Identifier: Apache-2.0
"""Readers of the library and the command line get each message once and in order, whatever the cluster does."""

import json
import signal
import subprocess

from pika import spec

import harness
import earlier
import lean
import two_sites
from stream_steps import create, places, publish
from two_sites import await_safe_point, promote


class Reader:
    """It stalls while its pipe is full."""

    def __init__(self, client, name, words=''):
        line = f'consume {name} --from first --format json --wait {harness.PATIENCE}s {words}'
        self.process = client.background(line, stderr=subprocess.PIPE)

    def take(self, count):
        return [json.loads(self.process.stdout.readline() or self.fail()) for _ in range(count)]

    def fail(self):
        raise harness.Failed('the reader has ended: ' + self.process.stderr.read())

    def end(self):
        """Returns what it has printed since, and its warnings."""
        self.process.terminate()
        return self.process.stdout.read() + self.process.stderr.read()


class Case(harness.Case):
    def refused(self, client, line, text):
        result = client.cli(line, check=False)
        self.assertNotEqual(result.returncode, 0, result.stdout)
        self.assertIn(text, result.stderr)
        return result


class OneNode(Case):
    shared = dict(count=1)

    def setUp(self):
        super().setUp()
        create(self.cluster, self.name)
        for body in 'abc':
            self.cluster.cli('publish', self.name, body)

    def test_starts(self):
        second = self.cluster.consume(self.name, 2, '--from', 'first')[1]
        for start, body in (('first', 'a'), ('last', 'c'), ('1', 'b'), (second['time'], 'b'), ('1h', 'a')):
            self.assertEqual(self.cluster.consume(self.name, 1, '--from', start)[0]['body'], body, start)
        for start in ('5', 'next', '2099-01-01'):
            reader = self.cluster.background(f'--json consume {self.name} --count 1 --from {start}')
            harness.until(lambda: self.cluster.cli('publish', self.name, start) and reader.poll() is not None)
            message = json.load(reader.stdout)
            self.assertEqual(message['body'], start)
            self.assertGreaterEqual(message['offset'], 5)

    def test_mistakes_are_named(self):
        self.cluster.cli('mailbox create plain')
        self.cluster.cli('mailbox create wide --partitions 2 --retain 1h')
        for words, text in ((self.name, '--from first'), ('plain --from first', 'retain'),
                            ('wide --from 3', 'partition'), ('wide --from soon', 'first, last, next'),
                            ('wide --from 1 --peek', 'cannot be combined')):
            self.refused(self.cluster, 'consume ' + words, text)

    def test_exec_ends_at_a_failure(self):
        result = self.refused(self.cluster, f'consume {self.name} --from first --exec "grep -v b"', 'at offset 1')
        self.assertEqual(result.stdout, 'a\n')

    def test_exec_is_told_the_offset(self):
        result = self.cluster.cli(f'consume {self.name} --from 1 --count 2 --exec', 'echo $MAILROOM_OFFSET')
        self.assertEqual(result.stdout, '1\n2\n')

    def test_an_overtaken_reader_is_told(self):
        reader = Reader(self.cluster, self.name, '--credit 1')
        reader.take(3)
        publish(self.cluster, self.name, 100, size=10_000)
        self.cluster.cli('publish', self.name, 'kept')
        self.cluster.cli('mailbox update --retain 1KiB --yes', self.name)
        harness.until(lambda: self.cluster.cli('mailbox export', self.name).stdout.count('"body"') == 1, 'retention')
        position = 3
        while (message := reader.take(1)[0])['offset'] == position:
            position += 1
        self.assertEqual(message['body'], 'kept')
        self.assertIn(f'offsets {position} to 102 were removed', reader.end())

    def test_a_stream_that_is_created_again_ends_an_absent_reader(self):
        reader = Reader(self.cluster, self.name)
        reader.take(3)
        harness.freeze(reader.process)
        self.cluster.nodes[0].kill('gateway')
        self.cluster.cli('mailbox delete', self.name)
        create(self.cluster, self.name)
        publish(self.cluster, self.name, 10)
        reader.process.send_signal(signal.SIGCONT)
        self.assertEqual(reader.process.stdout.read(), '')
        self.assertEqual(reader.process.wait(), 1)
        self.assertRegex(reader.process.stderr.read(), 'deleted|not found')


class Crowd(Case):
    def test_2000_readers_write_nothing(self):
        node = self.start().nodes[0]
        create(node, 's')
        node.cli('publish s news')
        connection = lean.Connection((node.address, node.amqp_port))
        before = node.metric('mailroom_journal_written_bytes_total')
        for _ in range(2000):
            connection.call(spec.Basic.Consume(queue='s', arguments={'x-stream-offset': 'first'}))
            connection.send(spec.Basic.Ack(connection.reply().delivery_tag))
        connection.call(spec.Channel.Close(200, '', 0, 0))
        # The publish may still cause a note of its commit, and a checkpoint.
        self.assertLess(node.metric('mailroom_journal_written_bytes_total') - before, 2000)


class Faults(Case):
    def test_an_upgrade_a_killed_leader_and_a_rolling_restart(self):
        earlier.V0_3.build()
        cluster = self.start(3, program=earlier.V0_3.mailroomd)
        cluster.cli('mailbox create kept --retain 1h --partitions 3')
        publish(cluster, 'kept', 1000)
        for node in cluster.nodes:
            node.program = harness.MAILROOMD
        cluster.restart()
        self.assertFalse(any(message['redelivered'] for message in cluster.consume('kept', 1000)))
        create(cluster, 's')
        publish(cluster, 's', 1000)
        readers = [(name, Reader(cluster, name, words), []) for name in ('s', 'kept') for words in ('', '--credit 7')]
        for stop in (cluster.leader('s').kill, *(node.stop for node in cluster.nodes)):
            for _, reader, got in readers:
                got += reader.take(300)
            stop()
            for name in ('s', 'kept'):
                publish(cluster, name, 300)
            cluster.start()
        for name, reader, got in readers:
            got += reader.take(1000)
            stored = map(json.loads, cluster.cli('mailbox export', name).stdout.splitlines())
            self.assertEqual(places(sorted(got, key=lambda message: message['partition'])), places(stored))
            self.assertNotRegex(reader.end(), 'offset')

    def test_a_merged_history_outlives_its_leader(self):
        count, unmerged_bytes = 50000, 48
        cluster = self.start(3, config={'limits': {'memory': '64MiB'}})
        create(cluster, 's', '--durability written')
        cluster.cli(f'bench publish s --size 16 --window 1 --publishers 50 --count {count}', timeout=600)
        before = cluster.cli('mailbox export s').stdout.splitlines()
        for node in cluster.nodes:
            harness.until(lambda: 0 < node.metric('mailroom_backlog_memory_bytes') < count * unmerged_bytes * 3 / 4)
        cluster.leader('s').kill()
        for got, stored in zip(places(Reader(cluster, 's').take(count)), places(map(json.loads, before)), strict=True):
            self.assertEqual(got, stored)

    def test_a_switch_a_promotion_and_a_restore_of_its_gap(self):
        sites = self.enterContext(two_sites.Sites())
        create(sites, 's')
        reader, got = Reader(sites, 's'), []

        def send(site, body):
            site.cli('publish s', body)
            return places(reader.take(1))

        got += send(sites.east, 'first')
        sites.await_state('following')
        sites.cli('site switch west')
        got += send(sites.west, 'switched')
        await_safe_point(sites.east)
        sites.east.kill()
        send(sites.west, 'stranded')
        sites.west.kill()
        sites.east.start()
        promote(sites.east)
        got += send(sites.east, 'promoted')
        self.assertEqual([(offset >= 2**40, body) for offset, _, body in got],
                         [(False, 'first'), (False, 'switched'), (True, 'promoted')])
        self.assertNotRegex(reader.end(), 'offset')
        for lines in ((), ('backup saved', 'mailbox delete s', 'restore saved')):
            for line in lines:
                sites.east.cli(line)
            self.assertEqual(places(sites.east.consume('s', 3, '--from', 'first')), got)
            self.assertEqual(places(sites.east.consume('s', 1, '--from', '1000')), got[2:])


if __name__ == '__main__':
    harness.main()
