# SPDX-License-Identifier: Apache-2.0
"""Nodes of mailroomd in separate network namespaces (or, where the system allows none, on
loopback addresses without cuts), and functions that inject faults."""

import os
import shutil
import signal
import subprocess
import time

import powerloss

NODE_DISK_BYTES = 1 << 30
START_S = 0.5  # in this time after its start, a program may not have its signal handlers yet
VOTERS_MAX = 5  # of the metadata group
PORT_CLIENT, PORT_CLUSTER, PORT_ADMIN = 7400, 7410, 7480


def inside(ns):
    return ['nsenter', f'--net=/proc/{ns}/ns/net'] if ns else []


def ip(*words, ns=None):
    return subprocess.run([*inside(ns), 'ip', *words], check=True, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                          text=True).stdout


def ip_batch(lines, ns):
    subprocess.run([*inside(ns), 'ip', '-batch', '-'], check=True, input='\n'.join(lines), text=True)


def children_of(pid):
    """The children of a supervisor that have a role, as {pid: 'role/index'}."""
    found = {}
    try:
        with open(f'/proc/{pid}/task/{pid}/children', encoding='ascii') as f:
            pids = [int(p) for p in f.read().split()]
    except OSError:
        return found
    for child in pids:
        try:
            with open(f'/proc/{child}/cmdline', encoding='utf-8', errors='replace') as f:
                words = f.read().split('\0')
        except OSError:
            continue
        if '--role' in words:
            index = words[words.index('--index') + 1] if '--index' in words else '0'
            found[child] = words[words.index('--role') + 1] + '/' + index
    return found


class Node:
    def __init__(self, lab, number):
        self.lab, self.number, self.name = lab, number, f'n{number}'
        self.process = None
        self.delayer = None
        self.member = number <= lab.founders_count  # in the cluster, or joining it
        self.log_sizes = None
        self.stopped = []
        self.wanted = False  # it should be running
        self.starved = 0  # True: its disk is full; else the time until which this may have effects
        self.killed = {}  # pid -> reason, for processes that this program kills
        self.disk = os.path.join(lab.folder, self.name)
        self.data, self.graves = os.path.join(self.disk, 'data'), os.path.join(self.disk, 'graves')
        self.undo = os.path.join(lab.folder, f'{self.name}-undo')
        self.log = os.path.join(lab.folder, f'{self.name}.log')
        self.config = os.path.join(lab.folder, f'{self.name}.yaml')
        self.ns = None
        os.mkdir(self.disk)
        if lab.namespaces:
            subprocess.run(['mount', '-t', 'tmpfs', '-o', f'size={NODE_DISK_BYTES}', 'torture', self.disk], check=True)
            self.address = f'10.77.0.{number}'
            self.connect()
        else:
            self.address = f'127.77.{os.getpid() % 250}.{number}'
        os.mkdir(self.undo)
        os.mkdir(self.graves)
        self.started = 0

    def connect(self):
        ip('link', 'add', f'v{self.number}', 'type', 'veth', 'peer', 'name', f'e{self.number}')
        ip('link', 'set', f'v{self.number}', 'master', 'br0', 'up')
        # a second interface, for delayed packets
        ip('link', 'add', f'p{self.number}', 'up', 'type', 'veth', 'peer', 'name', f'd{self.number}')
        self.boot_network()
        self.mac = ip('-o', 'link', 'show', f'e{self.number}', ns=self.ns).split('link/ether ')[1].split()[0]

    def boot_network(self):
        """Move the interfaces into a new namespace, which knows no earlier connection."""
        former = self.ns
        self.ns = subprocess.Popen(['unshare', '--net', 'sleep', 'infinity']).pid
        while os.readlink(f'/proc/{self.ns}/ns/net') == os.readlink('/proc/self/ns/net'):
            time.sleep(0.005)
        interfaces = f'e{self.number}', f'd{self.number}'
        ip_batch([f'link set {name} netns {self.ns}' for name in interfaces], former)
        ip_batch([f'addr add {self.address}/24 dev e{self.number}',
                  *(f'link set {name} up' for name in ('lo', *interfaces)),
                  # clients on this host cannot move to another node
                  f'rule add unreachable iif lo ipproto tcp dport {PORT_CLIENT}'], self.ns)
        if former:
            os.kill(former, signal.SIGKILL)

    @property
    def gateways(self):
        """The nodes have 1, 2 and 3 in turn."""
        return 1 + (self.number - 1) % 3

    def write_config(self, joins=False):
        """joins: joins a running cluster instead of forming one."""
        initial = ', '.join(f'{n.name}: {n.address}:{PORT_CLUSTER}' for n in self.lab.founders)
        join = ', '.join(f'{n.address}:{PORT_CLUSTER}' for n in self.lab.founders if n is not self)
        with open(self.config, 'w', encoding='utf-8') as f:
            # sandbox: unsynced.c keeps files outside of the data folder
            f.write(f'node: {self.name}\ndata: {self.data}\nshards: 2\ninsecure: true\nsandbox: false\n'
                    f'listen: {{ client: {self.address}:{PORT_CLIENT}, cluster: {self.address}:{PORT_CLUSTER}, '
                    f'admin: {self.address}:{PORT_ADMIN} }}\n'
                    f'cluster:\n  name: torture\n  ' + (f'join: [ {join} ]\n' if joins else f'initial: {{ {initial} }}\n') +
                    f'failure: {{ replace_after: {self.lab.grace_s}s, rebuild_grace: {self.lab.grace_s}s }}\n'
                    f'limits: {{ segment: 4MiB }}\nprocesses: {{ gateway: {self.gateways} }}\n')

    def start(self):
        environment = dict(os.environ, TORTURE_DATA=self.data, TORTURE_UNDO=self.undo, TORTURE_GRAVES=self.graves,
                           LD_PRELOAD=os.environ['TORTURE_UNSYNCED'])
        enter = inside(self.ns)
        self.started = time.monotonic()
        with open(self.log, 'ab') as log:
            log.write(b'---- start\n')
            log.flush()
            self.process = subprocess.Popen(
                [*enter, 'env', f'LD_PRELOAD={environment.pop("LD_PRELOAD")}', os.environ['MAILROOMD'],
                 '--config', self.config], env=environment, stdout=log, stderr=log)

    def running(self):
        return self.process is not None and self.process.poll() is None

    def children(self, role=None):
        found = children_of(self.process.pid) if self.running() else {}
        return {p: r for p, r in found.items() if role is None or r.startswith(role)}

    def kill(self):
        """Send SIGKILL to all processes of the node at once."""
        children = self.children()
        self.killed.update({p: 'node' for p in children})
        for pid in [self.process.pid, *children]:
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
        self.process.wait()
        for pid in children:
            wait_gone(pid)
        self.stopped = []

    def lose_power(self, random):
        """The cable goes first, so that no peer learns of the end of a connection."""
        if self.ns:
            self.unplug()
        self.kill()
        return powerloss.fail(self.data, self.undo, self.graves, random) if os.path.isdir(self.data) else ''

    def regain_power(self):
        if self.ns:
            self.boot_network()
            self.unplug(False)
        self.lab.start(self)

    def wipe(self):
        """Replace the disk of a dead node with an empty one."""
        for folder in (self.data, self.undo, self.graves):
            shutil.rmtree(folder, ignore_errors=True)
        for folder in (self.undo, self.graves):
            os.mkdir(folder)

    def remember_logs(self):
        self.log_sizes = {n: os.path.getsize(n.log) for n in self.lab.nodes if os.path.exists(n.log)}

    def voters_again(self):
        """True if the metadata group has all its voters again since the last wipe."""
        voters = min(VOTERS_MAX, (sum(n.member for n in self.lab.nodes) - 1) // 2 * 2 + 1)
        for node, size in (self.log_sizes or {}).items():
            with open(node.log, encoding='utf-8', errors='replace') as f:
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

    def stop(self, pids):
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

    # -- network faults: toward one address, in one direction; mend() ends them

    def cut(self, other):
        ip('route', 'replace', 'blackhole', f'{other.address}/32', 'metric', '1', ns=self.ns)

    def mend(self, other):
        self.unroute('blackhole', f'{other.address}/32', 'metric', '1')

    def unroute(self, *words):
        try:
            ip('route', 'del', *words, ns=self.ns)
        except subprocess.CalledProcessError:
            pass

    def delay(self, others, delay_us, jitter_us, bytes_per_s):
        """Delay everything the node sends, through a separate process, until undelay()."""
        self.delayer = subprocess.Popen([os.environ['TORTURE_DELAY'], f'p{self.number}', 'br0', str(delay_us),
                                         str(jitter_us), str(bytes_per_s)], stdout=subprocess.PIPE)
        Lab.own.add(self.delayer.pid)
        self.delayer.stdout.readline()
        for other in others:
            ip('neigh', 'replace', other.address, 'lladdr', other.mac, 'nud', 'permanent', 'dev', f'd{self.number}',
               ns=self.ns)
            ip('route', 'replace', f'{other.address}/32', 'dev', f'd{self.number}', 'src', self.address, 'metric',
               '2', ns=self.ns)

    def undelay(self, others):
        for other in others:
            self.unroute(f'{other.address}/32', 'metric', '2')
        self.delayer.terminate()
        if self.delayer.wait() != 0:
            raise RuntimeError(f'delay of {self.name} ended with {self.delayer.returncode}')
        self.delayer = None

    def unplug(self, off=True):
        ip('link', 'set', f'v{self.number}', 'down' if off else 'up')

    def forget(self, others):
        """The present connections to these nodes carry nothing more, but new ones work. Returns rules for recall()."""
        listed = subprocess.check_output([*inside(self.ns), 'ss', '-Htn', 'state', 'established'], text=True)
        addresses, rules = {other.address for other in others if other is not self}, []
        for line in listed.splitlines():
            (_, port), (peer, peer_port) = (end.rsplit(':', 1) for end in line.split()[2:4])
            if peer in addresses:
                rules.append(f'blackhole to {peer} ipproto tcp sport {port} dport {peer_port}')
        ip_batch([f'rule add {rule}' for rule in rules], self.ns)
        return rules

    def recall(self, rules):
        ip_batch([f'rule del {rule}' for rule in rules], self.ns)

    def fill_disk(self, leave=0):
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

    def memory(self):
        """(bytes, role) of its largest process."""
        largest = (0, '')
        for pid, role in self.children().items():
            try:
                with open(f'/proc/{pid}/statm', encoding='ascii') as f:
                    largest = max(largest, (int(f.read().split()[1]) * os.sysconf('SC_PAGE_SIZE'), role))
            except OSError:
                continue
        return largest


def wait_gone(pid):
    for _ in range(2000):
        try:
            with open(f'/proc/{pid}/stat', encoding='ascii', errors='replace') as f:
                if f.read().rsplit(')', 1)[1].split()[0] == 'Z':
                    reap()
        except OSError:
            return
        time.sleep(0.002)


def reap():
    """As process 1 of its namespace, this program must wait for orphaned processes."""
    if os.getpid() != 1:
        return
    with open('/proc/1/task/1/children', encoding='ascii') as f:
        pids = [int(p) for p in f.read().split()]
    ours = {p.pid for p in subprocess._active} if hasattr(subprocess, '_active') else set()
    for pid in pids:
        try:
            with open(f'/proc/{pid}/cmdline', encoding='utf-8') as f, open(f'/proc/{pid}/stat', encoding='ascii') as s:
                zombie = s.read().rsplit(')', 1)[1].split()[0] == 'Z' and not f.read()
            if zombie and pid not in ours and pid not in Lab.own:
                os.waitpid(pid, os.WNOHANG)
        except OSError:
            continue


class Lab:
    own = set()  # processes that other code waits for

    def __init__(self, folder, count, spare, namespaces, grace_s):
        """count nodes form the cluster; spare ones are there to join it."""
        self.folder, self.namespaces, self.grace_s = folder, namespaces, grace_s
        if namespaces:
            ip('link', 'set', 'lo', 'up')
            ip('link', 'add', 'br0', 'type', 'bridge')
            ip('addr', 'add', '10.77.0.254/24', 'dev', 'br0')
            ip('link', 'set', 'br0', 'up')
        self.founders_count = count
        self.nodes = [Node(self, i + 1) for i in range(count + spare)]
        self.founders = self.nodes[:count]
        for node in self.nodes:
            node.write_config(joins=node not in self.founders)

    def start(self, node):
        node.start()
        Lab.own.add(node.process.pid)

    def servers(self, only=None):
        return ','.join(f'{n.address}:{PORT_CLIENT}' for n in ([only] if only else self.founders))
