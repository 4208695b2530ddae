# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""A node as a service, as process 1 of a container, and on a machine with a wrong clock or many CPUs."""

import os
import re
import signal
import socket
import unittest
from pathlib import Path

import harness
import clocks

USER = ['--map-root-user'] if os.getuid() else []
PROCESS_1 = ['unshare', *USER, '--pid', '--kill-child']


def children_of(pid):
    return [int(word) for word in Path(f'/proc/{pid}/task/{pid}/children').read_text().split()]


class Hangup(harness.Case):
    def test_a_service_goes_on(self):
        cluster = self.start()
        node = cluster['n1']
        node.signal(signal.SIGHUP, 'supervisor')
        cluster.cli('mailbox create q')
        self.assertEqual(node.stop(), 0)
        self.assertIn('received signal 15', node.log())
        self.assertNotIn('received signal 1 ', node.log())

    def test_a_node_ends_with_its_terminal(self):
        cluster = self.start(start=False)
        node = cluster['n1']
        master, terminal = os.openpty()
        self.addCleanup(os.close, terminal)
        with os.fdopen(master, 'rb'):
            # the first terminal that the leader of a session opens becomes its own
            node.prefix = ['env', '--default-signal=HUP', 'sh', '-c', f'exec "$@" <> {os.ttyname(terminal)}', 'sh']
            cluster.start()
        self.assertEqual(node.process.wait(harness.PATIENCE), 0)
        self.assertIn('received signal 1 ', node.log())


@unittest.skipIf(harness.run([*PROCESS_1, 'true'], check=False).returncode, 'this system allows no pid namespace')
class Process1(harness.Case):
    def setUp(self):
        self.cluster = self.start(start=False)
        self.node = self.cluster['n1']
        self.node.prefix = PROCESS_1

    def supervisor(self):
        return harness.until(lambda: children_of(self.node.process.pid), 'the supervisor')[0]

    def test_sigterm_ends_the_wait_for_a_port(self):
        with socket.create_server((self.node.address, self.node.client_port)):
            self.node.start(wait=False)
            harness.until((self.node.data / 'owner').exists, 'the data folder')
            os.kill(self.supervisor(), signal.SIGTERM)
            self.assertEqual(self.node.process.wait(harness.PATIENCE), 0, self.node.log())

    def test_orphans_are_reaped(self):
        self.cluster.start()
        supervisor = self.supervisor()
        own = set(children_of(supervisor))
        enter = ['nsenter', f'--target={supervisor}', '--pid', *(['--user', '--preserve-credentials'] if USER else [])]
        harness.run([*enter, 'sh', '-c', 'for i in 1 2 3 4 5; do sleep infinity > /dev/null 2>&1 & done'])
        orphans = set(children_of(supervisor)) - own
        self.assertEqual(len(orphans), 5)
        for pid in orphans:
            os.kill(pid, signal.SIGKILL)
        harness.until(lambda: set(children_of(supervisor)) == own, 'the end of the zombies')


class Journal(harness.Case):
    def lines(self, other_inode):
        cluster = self.start(start=False)
        node = cluster['n1']
        node.log_file.touch()
        stream = node.log_file.stat()
        node.env['JOURNAL_STREAM'] = f'{stream.st_dev}:{stream.st_ino + other_inode}'
        cluster.start()
        node.kill('gateway')
        harness.until(lambda: ' supervisor error ' in node.log() or ' supervisor warn ' in node.log(), 'a report')
        node.stop()
        return re.findall(r'^(\S*?)\d{4}-\S+Z n1 (\S+) (\w+) ', node.log(), re.M)

    def test_levels_become_priorities(self):
        lines = self.lines(0)
        self.assertLessEqual({'supervisor', 'controller'}, {role.split('/')[0] for _, role, _ in lines})
        for prefix, _, level in lines:
            self.assertEqual(prefix, {'info': '<6>', 'warn': '<4>', 'error': '<3>'}[level])

    def test_an_inherited_variable_changes_nothing(self):
        self.assertEqual({prefix for prefix, _, _ in self.lines(1)}, {''})


class ManyCpus(harness.Case):
    def test_the_command_line_starts_few_threads(self):
        cluster = self.start()
        online = cluster.folder / 'online'
        online.write_text('0-63\n')
        large = ['unshare', *USER, '--mount', 'sh', '-ec',
                 f'mount --bind {online} /sys/devices/system/cpu/online; exec "$@"', 'sh']
        if harness.run([*large, 'getconf', '_NPROCESSORS_ONLN'], check=False).stdout != '64\n':
            self.skipTest('this system cannot show more CPUs than it has')
        cluster.cli('mailbox create q')
        cluster.cli('publish q hello')
        consumer = cluster.background('consume q', prefix=large)
        self.assertEqual(consumer.stdout.readline(), 'hello\n')
        self.assertLess(len(os.listdir(f'/proc/{consumer.pid}/task')), 20)


class WrongClock(harness.Case):
    def test_a_new_certificate_is_worth_another_start(self):
        harness.allow('n1 supervisor exit 1')
        cluster = self.start(tls=True, start=False)
        node = cluster['n1']
        clock = clocks.Clock(node, ahead=-2 * 86400)
        node.start(wait=False)
        self.assertEqual(node.process.wait(harness.PATIENCE), 1)  # systemd gives up after 2
        self.assertIn('compare the clocks', node.log())
        clock.set(0)
        cluster.start()


if __name__ == '__main__':
    harness.main()
