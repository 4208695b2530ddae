# SPDX-License-Identifier: Apache-2.0
"""Nodes of the harness on hosts of their own (or, where the system allows none, on
loopback addresses without cuts), with disks that can lose power."""

import contextlib
import os
import shutil
import signal
import subprocess
import time

import harness
import network
import powerloss
import small_disks

NODE_DISK_MIB = 1024
START_S = 0.5  # in this time after its start, a program may not have its signal handlers yet
VOTERS_MAX = 5  # of the metadata group
ROLES = ('controller', 'gateway', 'shard', 'admin', 'amqp')


class Node(harness.Node):
    def __init__(self, lab, name):
        self.lab, self.number = lab, int(name[1:])
        super().__init__(lab, name, f'127.77.0.{self.number}')
        self.delayer = None  # the view of the network that delays its packets
        self.member = self.number <= lab.founders_count  # in the cluster, or joining it
        self.log_sizes = None
        self.stopped = []
        self.wanted = False  # it should be running
        self.starved = 0  # True: its disk is full; else the time until which this may have effects
        self.killed = {}  # pid -> reason, for processes that this program kills
        self.disk = self.folder / 'disk'
        self.data, self.graves = os.path.join(self.disk, 'data'), os.path.join(self.disk, 'graves')
        self.undo = os.path.join(self.folder, 'undo')
        if self.host:
            small_disks.mount(self, NODE_DISK_MIB, self.disk)
        os.mkdir(self.undo)
        os.makedirs(self.graves)
        self.started = 0
        self.env = dict(TORTURE_DATA=self.data, TORTURE_UNDO=self.undo, TORTURE_GRAVES=self.graves)
        self.prefix = ['env', f'LD_PRELOAD={os.environ["TORTURE_UNSYNCED"]}']

    def settings(self):
        grace = f'{self.lab.grace_s}s'
        return {'data': self.data, 'run': None, 'shards': 2, 'insecure': True, 'listen': {'amqp': None},
                'sandbox': False,  # unsynced.c keeps files outside of the data folder
                'failure': {'replace_after': grace, 'rebuild_grace': grace, 'watchdog': None},
                'limits': {'segment': '4MiB'}, 'processes': {'gateway': 1 + (self.number - 1) % 3}}

    def keep_clients(self):
        """Clients on this host cannot move to another node."""
        self.host.sh('\n'.join(f'ip rule add unreachable iif lo ipproto tcp dport {n.client_port}'
                               for n in self.lab.nodes))

    def start(self, wait=False):
        self.started = time.monotonic()
        with open(self.log_file, 'ab') as log:
            log.write(b'---- start\n')
        super().start(wait)

    def children(self):
        """The children of the supervisor, as {pid: role}."""
        with contextlib.suppress(OSError):  # the node has just ended
            return {pid: role for role in ROLES for pid in self.pids(role)}
        return {}

    def kill(self):
        """Send SIGKILL to all processes of the node at once."""
        self.killed.update({p: 'node' for p in self.children()})
        super().kill()
        self.stopped = []

    def lose_power(self, random):
        """The cable goes first, so that no peer learns of the end of a connection."""
        if self.host:
            self.host.unplug()
        self.kill()
        return powerloss.fail(self.data, self.undo, self.graves, random) if os.path.isdir(self.data) else ''

    def regain_power(self):
        if self.host:
            self.host.reboot()
            self.keep_clients()
        self.start()

    def wipe(self):
        """Replace the disk of a dead node with an empty one."""
        for folder in (self.data, self.undo, self.graves):
            shutil.rmtree(folder, ignore_errors=True)
        for folder in (self.undo, self.graves):
            os.mkdir(folder)

    def remember_logs(self):
        self.log_sizes = {n: os.path.getsize(n.log_file) for n in self.lab.nodes if os.path.exists(n.log_file)}

    def voters_again(self):
        """True if the metadata group has all its voters again since the last wipe."""
        voters = min(VOTERS_MAX, (sum(n.member for n in self.lab.nodes) - 1) // 2 * 2 + 1)
        for node, size in (self.log_sizes or {}).items():
            with open(node.log_file, encoding='utf-8', errors='replace') as f:
                f.seek(size)
                if f'metadata: {voters} voters' in f.read():
                    self.log_sizes = None
                    return True
        return self.log_sizes is None

    def term(self, timeout_s=25):
        young = time.monotonic() - self.started < START_S
        self.process.send_signal(signal.SIGTERM)
        try:
            code = self.process.wait(timeout_s)
            return 0 if young and code == -signal.SIGTERM else code
        except subprocess.TimeoutExpired:
            self.kill()
            return 'no exit'

    def suspend(self, pids):
        for pid in pids:
            try:
                os.kill(pid, signal.SIGSTOP)
                self.stopped.append(pid)
                self.killed[pid] = 'stopped'
            except ProcessLookupError:
                pass

    def go_on(self):
        for pid in self.stopped:
            try:
                os.kill(pid, signal.SIGCONT)
            except ProcessLookupError:
                pass
        self.stopped = []

    def hurt(self, pid, number):
        self.killed[pid] = f'signal {number}'
        try:
            os.kill(pid, number)
        except ProcessLookupError:
            pass

    def fill_disk(self, leave=0):
        harness.allow(f'{self} supervisor exit .*', f'{self} .* erased')  # a follower may make room in this way
        stat = os.statvfs(self.disk)
        free = stat.f_bavail * stat.f_frsize - leave
        try:
            with open(os.path.join(self.disk, 'fill'), 'wb') as f:
                os.posix_fallocate(f.fileno(), 0, max(free, 1))
        except OSError:  # the node has used the space first: the disk is full, too
            pass

    def free_disk(self):
        path = os.path.join(self.disk, 'fill')
        if os.path.exists(path):
            os.unlink(path)

    def fail_sync(self):
        with open(os.path.join(self.undo, 'fail-sync'), 'w', encoding='ascii'):
            pass

    def largest_process(self):
        """(bytes, role) of its largest process."""
        largest = (0, '')
        for pid, role in self.children().items():
            try:
                with open(f'/proc/{pid}/statm', encoding='ascii') as f:
                    largest = max(largest, (int(f.read().split()[1]) * os.sysconf('SC_PAGE_SIZE'), role))
            except OSError:
                continue
        return largest


class Lab(harness.Cluster):
    node_class = Node

    def __init__(self, count, spare, namespaces, grace_s):
        """count nodes form the cluster; spare ones are there to join it."""
        self.founders_count, self.grace_s = count, grace_s
        super().__init__(count, Node.settings, network=network.Network() if namespaces else None,
                         program=os.environ['MAILROOMD'], start=False)
        self.founders = list(self.nodes)
        for _ in range(spare):
            self.add(start=False)
        if namespaces:
            self.cleanup.enter_context(self.network)
            for node in self.nodes:
                node.keep_clients()

    def servers(self, only=None):
        return ','.join(n.server for n in ([only] if only else self.founders))

    def cut(self, pairs):
        """Cuts from the first node of each pair to the second. Returns a view of the network, whose heal() mends."""
        view = self.network.separately()
        for a, b in pairs:
            view.cut(a, b, both_ways=False)
        return view
