# SPDX-License-Identifier: Apache-2.0
"""The harness notices real faults. If a node words a log line in another way, these tests fail."""
import os
import signal
import socket
import sys
import unittest

import harness
import mishaps

CRASHING_PAGE = """<!-- run -->
<!-- expect done -->
```sh
echo '{shards: 1}' > n1.yaml
mailroomd --config n1.yaml 2> n1.log &
mailroom cluster status --wait
pkill -SYS -P $! -x mr-shard/0
until grep -q died n1.log; do sleep 0.02; done
echo done
```
"""


def files_with(folder, text):
    for path in folder.rglob('*'):
        if path.is_file() and text in (content := path.read_bytes()):
            yield path, content


def wipe_records_before(folder, text):
    valid_bytes = 144  # a segment's header, and the two records that make the segment valid
    for path, content in list(files_with(folder, text)):
        end = content.index(text)
        path.write_bytes(content[:valid_bytes].ljust(end, b'\0') + content[end:])


def spoil(folder, text):
    for path, content in files_with(folder, text):
        path.write_bytes(content.replace(text, text.upper()))


class Signs(harness.Case):
    def expect(self, *names):
        """Waits for these mishaps. Any other fails the test."""
        found = []

        def all_seen():
            found.extend(harness.witness.take())
            return {mishap.name for mishap in found} >= set(names)
        harness.allow(*names)
        self.addCleanup(harness.witness.note, found)
        harness.until(all_seen, names)

    def test_deaths_of_processes(self):
        node = self.start(config={'log': {'format': 'json'}})['n1']
        node.kill('gateway')
        node.signal(signal.SIGSYS, 'shard')
        self.expect('n1 shard/0 SIGSYS')
        node.signal(signal.SIGABRT, 'supervisor')
        self.expect('n1 supervisor SIGABRT')

    def test_fatal_exits(self):
        node = self.start()['n1']
        node.signal(signal.SIGSTOP, 'supervisor')
        node.kill('gateway')
        with socket.create_server((node.address, node.client_port)):
            node.signal(signal.SIGCONT, 'supervisor')
            self.expect('n1 gateway exit 69', 'n1 supervisor exit 1')

    def test_the_watchdog(self):
        node = self.start(config={'failure': {'watchdog': '6s'}})['n1']
        node.signal(signal.SIGSTOP, 'gateway')
        self.expect('n1 gateway watchdog')

    def test_a_quarantine(self):
        cluster = self.start(start=False)
        cluster['n1'].env = {'MAILROOM_FAULT': 'publish:q'}
        cluster.start()
        cluster.cli('mailbox create q')
        cluster.background('publish q x')
        self.expect('n1 shard/0 SIGABRT', 'n1 q/0 quarantined')

    def store_a_message(self, count):
        """Returns a stopped node that has the message."""
        cluster = self.start(count)
        cluster.cli('mailbox create precious')
        for other in cluster.nodes[2:]:
            other.stop()  # so that every receipt needs n1
        cluster.cli('publish precious fragile')
        cluster.cli('publish precious next')  # its flush proves that the first message was synced
        cluster.start()
        cluster['n1'].kill()
        return cluster['n1']

    def expect_damaged_metadata(self, node):
        harness.allow('n1 metadata unreadable', 'n1 precious/0 .*')
        node.kill()
        spoil(node.data / 'controller', b'n1')  # its checkpoints have this name
        node.start(wait=False)
        self.expect('n1 metadata damaged')

    def test_damage_to_the_only_copies(self):
        node = self.store_a_message(1)
        spoil(node.data, b'fragile')
        node.start(wait=False)
        self.expect('n1 precious/0 unreadable')
        self.expect_damaged_metadata(node)

    def test_damage_beside_other_copies(self):
        node = self.store_a_message(3)
        wipe_records_before(node.data, b'fragile')
        node.start(wait=False)
        self.expect('n1 precious/0 damaged', 'n1 precious/0 erased')
        self.expect_damaged_metadata(node)

    def test_crashes_of_programs(self):
        cluster = self.start(0, start=False)
        for script, name in (('kill -SEGV $$', 'SIGSEGV'), ('sh -c "kill -BUS \\$$" | cat', 'SIGBUS'),
                             ('exec 2>&-; sh -c "kill -ILL \\$$"; exit', 'SIGILL')):
            harness.run(['sh', '-c', script], check=False, cwd=cluster.folder)
            self.expect(f'program {name}')
        cluster.spawn(['sh', '-c', 'kill -ABRT $$'])  # nobody waits for this one
        self.expect('program SIGABRT')


class Verdicts(unittest.TestCase):
    def test_only_the_tests_fail_that_have_not_allowed_their_crash(self):
        class Inner(harness.Case):
            shared = dict(count=1)

            def crash(self, cluster):
                with cluster['n1'].pika() as connection:
                    pids = harness.until(lambda: cluster['n1'].signal(signal.SIGABRT, 'amqp'), 'the signal')
                    self.assertRaises(Exception, connection.sleep, harness.PATIENCE)
                # A death that is noticed while the next test stops the node would not be logged.
                harness.until(lambda: not any(os.path.exists(f'/proc/{pid}') for pid in pids), 'the reaping')

            def test_1_allowed(self):
                harness.allow('n1 amqp SIGABRT')
                self.crash(self.cluster)

            def test_2_allowed_only_before(self):
                self.crash(self.cluster)

            def test_3_innocent(self):
                self.cluster.restart()

            def test_4_another_is_allowed(self):
                harness.allow('n1 amqp', 'n1 amqp SIGSEGV')
                self.crash(self.start())

        result = unittest.defaultTestLoader.loadTestsFromTestCase(Inner).run(unittest.TestResult())
        self.assertEqual(result.errors, [])
        self.assertEqual([test.name for test, _ in result.failures], ['2_allowed_only_before', '4_another_is_allowed'])
        for _, text in result.failures:
            self.assertIn('does not allow "n1 amqp SIGABRT"', text)

    def test_the_folder_of_a_test_in_c(self):
        with harness.Cluster(1) as cluster:
            node = cluster['n1']
            node.signal(signal.SIGABRT, 'shard')
            harness.until(harness.witness.take, 'the crash')
            os.link(node.log_file, cluster.folder / 'n1.log')
            (cluster.folder / 'programs.errors').touch()
            judge = [sys.executable, mishaps.__file__, cluster.folder]
            self.assertRaisesRegex(harness.Failed, 'n1 shard/0 SIGABRT', harness.run, judge)
            harness.run([*judge, 'n1 shard/0 SIGABRT'])

    def test_a_page_of_the_manual(self):
        with harness.Cluster(0, start=False) as cluster:
            page = cluster.folder / 'page.md'
            page.write_text(CRASHING_PAGE)
            result = harness.run([harness.ROOT / 'tests/cluster/readme', harness.BUILD, page], check=False,
                                 env={**os.environ, 'TMPDIR': cluster.folder})
        if result.returncode == harness.SKIPPED:
            self.skipTest('a network namespace is not permitted here')
        self.assertIn('does not allow "n1 shard/0 SIGSYS"', result.stderr)
        self.assertEqual(result.returncode, 1)


if __name__ == '__main__':
    harness.main()
