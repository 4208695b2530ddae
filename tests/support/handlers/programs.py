# SPDX-License-Identifier: Apache-2.0
"""Starts the programs of a plan, each with a log of its own, and does to them what the plan says."""

import contextlib
import signal
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

import harness
from earlier import NEW_LIBRARY, with_new_library

from .drawing import WORK_S

HERE = Path(__file__).parent
CRASHED = 3  # the exit code of the action "crash"


def build(folder):
    """Returns the words that start program.c."""
    program, library = folder / 'program', with_new_library()
    harness.run(['cc', '-pthread', '-I', harness.ROOT / 'client/include', '-o', program,
                 *library['LD_PRELOAD'].split(), HERE / 'program.c', '-L', NEW_LIBRARY, '-lmailroom'])
    return ['env', *(f'{name}={value}' for name, value in library.items() if value), program]


class Relay:
    """Passes a worker's connections on to these ports of the loopback address, except during a cut."""

    def __init__(self, ports):
        self.lock, self.is_cut, self.sockets = threading.Lock(), False, []
        self.listeners = [socket.create_server(('127.0.0.1', 0)) for _ in ports]
        self.ports = [listener.getsockname()[1] for listener in self.listeners]
        for pair in zip(self.listeners, ports):
            threading.Thread(target=self._accept, args=pair, daemon=True).start()

    def _accept(self, listener, port):
        with listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(listener.accept()[0], port), daemon=True).start()

    def _serve(self, worker, port):
        with contextlib.suppress(OSError), worker, socket.create_connection(('127.0.0.1', port)) as node:
            with self.lock:
                if self.is_cut:
                    return
                self.sockets += [worker, node]
            replies = threading.Thread(target=self._copy, args=(node, worker), daemon=True)
            replies.start()
            self._copy(worker, node)
            replies.join()

    @staticmethod
    def _copy(source, target):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                target.sendall(data)
        Relay._shut(target)

    @staticmethod
    def _shut(*sockets):
        for one in sockets:
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def begin_cut(self):
        with self.lock:
            self.is_cut = True
            self._shut(*self.sockets)

    def cut(self, seconds):
        self.begin_cut()
        time.sleep(seconds)
        self.is_cut = False

    def close(self):
        self._shut(*self.listeners, *self.sockets)


class Program:
    def __init__(self, cluster, name, command, **options):
        self.name, self.path = name, cluster.folder / f'{name}.log'
        with self.path.open('a') as log:
            self.process = cluster.spawn(command, stdout=log, **options)

    def log(self):
        return self.path.read_text()

    def note(self, words):
        """Adds a line of the test to the program's log."""
        with self.path.open('a') as log:
            log.write(f'{time.monotonic():.6f} {words}\n')

    def await_open(self):
        harness.until(lambda: ' open\n' in self.log(), f'the consumer of {self.name}')

    def await_end(self):
        try:
            if self.process.wait(harness.PATIENCE):
                self.note(f'error exit code {self.process.returncode}')
        except subprocess.TimeoutExpired:
            self.note('error the program does not end')

    def close(self):
        self.process.terminate()
        self.await_end()


def start_publisher(cluster, program, plan):
    jobs = cluster.folder / f'{plan.name}.jobs'
    jobs.write_text(''.join(f'{job.key} {job.delay_ms} {number} {job.ms} {job.action} {job.times}\n'
                            for number, job in enumerate(plan.jobs)))
    pause_us = WORK_S * 10**6 // len(plan.jobs) if plan.pace == 'steady' else 0
    with jobs.open() as lines:
        return Program(cluster, f'{plan.name}-publisher',
                       [*program, 'publish', plan.name, pause_us, 2 if plan.repeats_ids else 1], stdin=lines)


def start_watcher(cluster, program, plan, dead_letters):
    return Program(cluster, f'{dead_letters}-watcher', [*program, 'watch', plan.name, dead_letters, '-'])


class Worker(Program):
    def __init__(self, cluster, program, plan, number, first_node, broken=None):
        self.broken, self.started_at = broken, time.monotonic()
        nodes = cluster.nodes[first_node:] + cluster.nodes[:first_node]
        ports = [node.amqp_port if plan.is_amqp else node.client_port for node in nodes]
        if any(failure.kind.endswith('cut') for failure in plan.failures):
            self.relay = Relay(ports)
            cluster.cleanup.callback(self.relay.close)
            ports = self.relay.ports
        addresses = [f'127.0.0.1:{port}' for port in ports]
        if plan.is_amqp:
            command = [sys.executable, HERE / 'amqp_worker.py', plan.style, plan.name, plan.credit, *addresses]
        elif broken == 'hang':  # the library's threads would renew the lease for ever
            command = [*program, 'next', plan.name, 0, plan.credit]
        else:
            command = [*program, plan.style, plan.name, plan.threads, plan.credit]
        super().__init__(cluster, f'{plan.name}-worker{number}', command,
                         env={'MAILROOM_SERVER': ','.join(addresses), 'BROKEN': broken})
        if broken:
            self.note(f'broken {broken}')

    def has_crashed(self):
        return self.process.poll() == CRASHED

    def cut(self, seconds):
        self.note('cut')
        self.relay.cut(seconds)

    def deploy(self):
        self.note('deploy')
        self.close()

    def kill(self):
        self.note('doomed')
        harness.end(self.process)
        self.note('gone')

    def freeze_for_good(self):
        self.note('doomed')
        harness.freeze(self.process)
        self.note('gone')

    def freeze(self, seconds):
        harness.freeze(self.process)
        time.sleep(seconds)
        self.process.send_signal(signal.SIGCONT)
