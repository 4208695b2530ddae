# SPDX-License-Identifier: Apache-2.0
"""A log that takes no lines holds up no process, and one that takes them gets the last lines of each."""

import contextlib
import fcntl
import os
import re
import signal
import termios
import threading
import tty
from pathlib import Path

import harness
import earlier
import network
import small_disks
from harness import until

PAGE = 4096
BUFFER_BYTES = 1 << 20
PROCESS_1 = ['unshare', '--pid', '--kill-child']


def order(node, option):
    harness.run([harness.MAILROOMD, '--config', node.config_file, option], env=node.cluster.plain_environment)


class Log(harness.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.start(config={'log': 'debug'}, start=False)
        self.node = self.cluster['n1']

    def log_to(self, path):
        self.node.prefix = ['sh', '-c', 'exec "$@" 2>"$0"', path]

    def copy_to_log(self, descriptor):
        def copy():
            with contextlib.suppress(OSError), self.node.log_file.open('ab', 0) as log, open(descriptor, 'rb', 0) as f:
                while data := f.read(PAGE):
                    log.write(data)
        threading.Thread(target=copy, daemon=True).start()

    def full_pipe(self):
        """Becomes the node's log. Returns its reading end."""
        path = self.node.folder / 'pipe'
        os.mkfifo(path)
        reading = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
        os.set_blocking(reading, True)
        path.write_bytes(b'\n' * fcntl.fcntl(reading, fcntl.F_GETPIPE_SZ))
        self.log_to(path)
        return reading

    def buffer(self):
        """The standard error of the node's processes, opened once more."""
        network.require()
        descriptor = os.open(f'/proc/{self.node.process.pid}/fd/2', os.O_WRONLY | os.O_NONBLOCK)
        self.addCleanup(os.close, descriptor)
        return descriptor

    def live_and_stop(self):
        """Each step writes lines."""
        harness.allow('n1 gateway(/0)? SIGSEGV')
        self.do('mailbox create q', 'publish q one')
        gateway = self.node.signal(signal.SIGSEGV, 'gateway')
        until(lambda: self.node.pids('gateway') not in ([], gateway), 'a new gateway')
        self.node.configure({'sandbox': False})
        order(self.node, '--reload')
        self.assertEqual(harness.bodies(self.cluster.consume('q', 1)), ['one'])
        self.assertEqual(self.node.stop(), 0)

    def expect_all_lines(self):
        until(lambda: 'stopped (exit code 0)' in self.node.log(), 'the last line')
        self.assertRegex(self.node.log(), r'(?s)starting node.*shard/0 debug journal.*died: signal 11.*starting node'
                                          r'.*shard/0 debug journal.*received signal 15.*stopped \(exit code 0\)\n$')
        self.assertNotIn('dropped', self.node.log())

    def test_frozen_disk(self):
        logs = self.node.folder / 'logs'
        small_disks.mount_image(self.node, folder=logs)
        self.node.log_file = logs / 'log'
        self.cluster.start()
        with small_disks.frozen(self.node, logs):
            self.live_and_stop()
        self.expect_all_lines()

    def test_full_pipe(self):
        reading = self.full_pipe()
        self.cluster.start()
        self.live_and_stop()
        self.copy_to_log(reading)
        self.expect_all_lines()

    def test_a_warning_about_the_configuration_does_not_hold_up_the_start(self):
        reading = self.full_pipe()
        self.node.env = {'MAILROOMD_LIMITS_MEMORY': '100000GiB'}
        self.cluster.start()
        self.do('mailbox create q')
        self.copy_to_log(reading)
        until(lambda: 'warning: ' in self.node.log(), 'the warning')

    def test_the_first_steps_of_a_node_without_a_configuration_hold_up_nothing(self):
        network.require()
        reading = self.full_pipe()
        script = 'ip link set lo up; XDG_STATE_HOME=$(dirname "$0") exec "$1" >"$0" 2>&1'
        self.node.prefix = ['unshare', '--net', 'sh', '-c', script, self.node.folder / 'pipe']
        self.node.start(wait=False)
        until(lambda: self.node.pids('gateway'), 'a gateway')
        inside = ['nsenter', '--net', '--target', str(self.node.process.pid), harness.MAILROOM]
        until(lambda: 'is ready' in harness.run([*inside, 'events'], env=self.cluster.plain_environment).stdout,
              'the end of the start')
        for words in ('mailbox', 'create', 'q'), ('node', 'reload', 'n1'):
            harness.run([*inside, *words], env=self.cluster.plain_environment)
        self.copy_to_log(reading)
        until(lambda: 'mailroom is ready: clients connect' in self.node.log(), 'the first steps')

    def test_stopped_terminal(self):
        master, terminal = os.openpty()
        self.addCleanup(os.close, terminal)
        tty.setraw(terminal)
        self.log_to(os.ttyname(terminal))
        self.copy_to_log(master)
        termios.tcflow(terminal, termios.TCOOFF)
        self.cluster.start()
        # The end of the session's leader would hang up the terminal.
        self.do('mailbox create q', 'publish q one')
        order(self.node, '--reload')
        termios.tcflow(terminal, termios.TCOON)
        until(lambda: 'the configuration is in use' in self.node.log(), 'the last line')
        self.assertRegex(self.node.log(), '(?s)starting node.*is ready.*starting node')

    def test_lines_that_do_not_fit_are_counted(self):
        reading = self.full_pipe()
        self.cluster.start()
        buffer = self.buffer()
        with self.assertRaises(BlockingIOError):
            for _ in range(BUFFER_BYTES // PAGE + 1):
                os.write(buffer, b'-' * (PAGE - 1) + b'\n')
        self.do('mailbox create q', 'publish q one')
        gateway = self.node.pids('gateway')
        self.node.kill('gateway')
        until(lambda: self.node.pids('gateway') not in ([], gateway), 'a new gateway')
        self.copy_to_log(reading)
        until(lambda: re.search(r'supervisor warn [1-9]\d* log lines dropped', self.node.log()), 'the count')
        self.assertNotIn('died', self.node.log())

    def test_a_burst_loses_nothing(self):
        self.cluster.start()
        buffer = self.buffer()
        lines = [f'{number:099}\n' for number in range(5000)]
        for line in lines:
            os.write(buffer, line.encode())
        self.node.stop()
        self.assertEqual(re.findall(r'^\d{99}\n', self.node.log(), re.M), lines)

    def test_a_killed_writer_is_replaced(self):
        self.cluster.start()
        self.node.kill('log')
        self.node.kill('gateway')
        until(lambda: 'died: signal 9' in self.node.log(), 'the obituary')

    def test_each_writer_is_in_the_sandbox_unless_that_is_off(self):
        def rights(pid):
            return re.findall(r'^(?:CapEff|NoNewPrivs|Seccomp\w*):.*', Path(f'/proc/{pid}/status').read_text(), re.M)

        def expect_new_writer_like(role, earlier_writers):
            writer, = until(lambda: set(self.node.pids('log')) - set(earlier_writers), 'a new writer')
            until(lambda: rights(writer) == rights(self.node.pids(role)[0]), f'the rights of the {role}')
            return [writer]

        self.cluster.start()
        self.assertNotEqual(rights(self.node.pids('gateway')[0]), rights(self.node.process.pid))
        writers = expect_new_writer_like('gateway', [])
        self.node.kill('log')
        writers = expect_new_writer_like('gateway', writers)
        order(self.node, '--reload')
        writers = expect_new_writer_like('gateway', writers)
        self.node.configure({'sandbox': False})
        order(self.node, '--reload')
        until(lambda: 'all processes run' in self.node.log(), 'a line through the last writer')
        expect_new_writer_like('supervisor', writers)

    def test_a_reload_leaves_one_writer_and_the_same_descriptors(self):
        network.require()
        self.cluster.start()
        first = self.node.pids('log')
        order(self.node, '--reload')
        descriptors = Path(f'/proc/{self.node.process.pid}/fd')

        def pipes():
            return sum(file.is_fifo() for file in descriptors.iterdir())

        order(self.node, '--reload')
        until(lambda: len(self.node.pids('log')) == 1 and self.node.pids('log') != first, 'a new writer')
        until(lambda: pipes() == 2, 'the two ends of one pipe')

    def test_process_1_waits_for_the_last_lines_when_it_crashes(self):
        network.require()
        harness.allow(r'n1 supervisor .*')
        self.node.prefix = PROCESS_1
        self.cluster.start()
        supervisor, = self.node.pids()[1:]
        children = Path(f'/proc/{supervisor}/task/{supervisor}/children').read_text().split()
        writer, = (int(pid) for pid in children if Path(f'/proc/{pid}/comm').read_text() == 'mr-log\n')
        os.kill(writer, signal.SIGSTOP)
        Path(f'/proc/{supervisor}/fd/2').write_text('last line\n')
        os.kill(supervisor, signal.SIGABRT)
        until(lambda: re.search(r'ShdPnd:\s+0+200\n', Path(f'/proc/{writer}/status').read_text()), 'SIGUSR1')
        os.kill(writer, signal.SIGCONT)
        until(lambda: 'last line' in self.node.log(), 'the last line')

    def test_upgrades_in_place_from_and_to_the_last_release_lose_no_lines(self):
        earlier.LAST.build()
        node = self.node
        node.program = earlier.LAST.mailroomd
        node.configure({'upgrade_from': '/', 'upgrade_trial': '1h'})
        self.cluster.start()
        channel = node.pika(heartbeat=0).channel()  # keeps the first amqp process
        for count, program in enumerate((harness.MAILROOMD, earlier.LAST.mailroomd) * 2 + (harness.MAILROOMD,), 2):
            node.cli('node upgrade n1 --binary', program)
            until(lambda count=count: node.log().count('shard/0 debug journal') == count, 'the line of the shard')
            self.assertEqual(node.log().count('starting node'), count)
        channel.queue_declare('q')
        until(lambda: len(node.pids('log')) == 1, 'the end of the earlier writers')
        self.assertEqual(node.stop(), 0)
        self.assertRegex(node.log(), r'stopped \(exit code 0\)\n$')


if __name__ == '__main__':
    network.main()
