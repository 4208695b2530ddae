#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""A reader that runs while its cluster is restored from a copy gets every new message, and is told."""

import shutil
import signal
import subprocess

import harness


class RestoredReaders(harness.Case):
    def publish(self, word, count):
        lines = [f'{word}-{n}' for n in range(count)]
        self.cluster.cli('publish events --lines', input='\n'.join(lines))
        return lines

    def read(self, count):
        return [self.reader.stdout.readline().strip() for _ in range(count)]

    def stop(self):
        for node in self.cluster.nodes:
            node.stop()

    def read_beyond_a_copy(self, nodes=1, start='first'):
        self.cluster = self.start(nodes)
        self.do('mailbox create events --stream')
        expected = self.publish('old', 5)
        self.stop()
        for node in self.cluster.nodes:
            shutil.copytree(node.data, node.folder / 'copy')
        self.cluster.start()
        expected += self.publish('lost', 50)
        self.reader = self.cluster.background(f'consume events --from {start} --wait 60s', stderr=subprocess.PIPE)
        if start == 'first':
            self.assertEqual(self.read(len(expected)), expected)
        else:
            harness.until(lambda: self.cluster['n1'].metric('mailroom_mailbox_readers'), 'the reader')

    def restore(self):
        self.stop()
        for node in self.cluster.nodes:
            shutil.rmtree(node.data)
            (node.folder / 'copy').rename(node.data)
        self.cluster.start()

    def expect(self, lines, is_told):
        self.assertEqual(self.read(len(lines)), lines)
        self.reader.terminate()
        self.assertEqual('new ones have their offsets from 5 on' in self.reader.stderr.read(), is_told)

    def test_the_reader_returns_before_the_new_messages(self):
        self.read_beyond_a_copy(3)
        self.restore()
        self.expect(self.publish('new', 10), is_told=True)

    def test_the_new_messages_have_passed_its_position(self):
        self.read_beyond_a_copy()
        harness.freeze(self.reader)
        self.restore()
        lines = self.publish('new', 80)
        self.reader.send_signal(signal.SIGCONT)
        self.expect(lines, is_told=True)

    def test_a_reader_that_has_had_no_message(self):
        self.read_beyond_a_copy(start='next')
        self.restore()
        self.expect(self.publish('new', 10), is_told=True)

    def test_a_restart_repeats_nothing(self):
        self.read_beyond_a_copy(3)
        self.cluster.restart()
        self.expect(self.publish('new', 10), is_told=False)


if __name__ == '__main__':
    harness.main()
