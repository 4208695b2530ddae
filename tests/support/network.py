# SPDX-License-Identifier: Apache-2.0
"""Hosts in network namespaces, with the test as the router between them.

    net = self.enterContext(network.Network())      # skips the test where namespaces cannot be made
    cluster = self.start(3, network=net)
    net.cut(cluster['n1'], cluster['n2'])

The file must end with network.main() instead of harness.main(). That runs it as root of private network and mount
namespaces, so it may also mount file systems, after require(). Faults take nodes or hosts.
"""

import contextlib
import fcntl
import functools
import itertools
import os
import struct
import subprocess
import sys
import tempfile
import unittest

import harness

OUTSIDE = 'HARNESS_OUTER_NETWORK'
TUNSETIFF, IFF_TUN_NO_PI = 0x400454CA, 0x1001
_numbers = itertools.count(1)


def isolated():
    own = os.readlink('/proc/self/ns/net')
    return os.environ.get(OUTSIDE, own) != own


def require():
    if not isolated():
        raise unittest.SkipTest('network namespaces cannot be made here')


def sh(script, prefix=()):
    """Run commands on the router; returns their output."""
    require()
    return harness.run([*prefix, 'sh', '-ec', script]).stdout


class Host:
    """`prefix` runs a program on it. Its eth0 has `address`; the other end is `link`, with the address `router`."""

    def __init__(self):
        number = next(_numbers)
        self.host, self.link = self, f'v{number}'
        self.address, self.router = f'10.9.{number}.2', f'10.9.{number}.1'
        sh(f'ip link add {self.link} up type veth peer name eth0 netns {self._new_namespace()}\n'
           f'ip addr add {self.router}/24 dev {self.link}')
        self.plug_in()

    def _new_namespace(self):
        self.holder = harness.spawn(['unshare', '--net', 'sh', '-c', 'echo; exec sleep infinity'],
                                    stdout=subprocess.PIPE)
        assert self.holder.stdout.readline()
        self.prefix = ['nsenter', f'--net=/proc/{self.holder.pid}/ns/net']
        return self.holder.pid

    def unplug(self):
        self.sh('ip link set eth0 down')

    def plug_in(self):
        self.sh(f'ip addr replace {self.address}/24 dev eth0; ip link set lo up; ip link set eth0 up\n'
                f'ip route replace default via {self.router}')

    def reboot(self):
        """The host comes back with its cable plugged in, and knows no earlier connection."""
        holder, prefix = self.holder, self.prefix
        sh(f'ip link set eth0 netns {self._new_namespace()}', prefix)
        harness.end(holder)
        self.plug_in()

    def sh(self, script):
        return sh(script, self.prefix)

    def sent_bytes(self):
        return int(self.sh('cat /proc/net/dev').split('eth0:')[1].split()[8])

    def received_bytes(self):
        with open(f'/proc/{self.holder.pid}/net/dev') as counters:
            return int(counters.read().split('eth0:')[1].split()[0])


class Network:
    """Each fault lasts until heal(). The test itself still reaches a host that is cut or delayed."""

    def __init__(self):
        require()
        self.hosts, self.faults = [], contextlib.ExitStack()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.heal()
        for host in self.hosts:
            harness.end(host.holder)

    def host(self):
        self.hosts.append(Host())
        return self.hosts[-1]

    def heal(self):
        self.faults.close()

    def separately(self):
        """Returns a view of this network whose heal() ends only the faults that were made through the view."""
        view = Network()
        view.hosts = self.hosts
        self.faults.callback(view.heal)
        return view

    def _rule(self, *rules):
        def change(verb):
            harness.run(['ip', '-batch', '-'], input=''.join(f'rule {verb} {rule}\n' for rule in rules))
        change('add')
        self.faults.callback(change, 'del')

    def cut(self, one, *others, both_ways=True):
        """Drop the packets from `one` to the others (default: all other hosts), and back."""
        for other in others or [host for host in self.hosts if host is not one.host]:
            self._rule(f'blackhole iif {one.host.link} to {other.address}')
            if both_ways:
                self._rule(f'blackhole iif {other.host.link} to {one.address}')

    def power_off(self, node):
        """Unplug the node's host, then kill the node. So nobody is told, not even the test's own clients."""
        self._rule(f'blackhole iif {node.host.link}')
        node.kill()

    def forget_connections(self):
        """The TCP connections between the hosts carry nothing more, but new ones work, as when a firewall loses its
        state. Returns their number, counted at both ends."""
        addresses, rules = {host.address for host in self.hosts}, []
        for host in self.hosts:
            for line in host.sh('ss -Htn state established').splitlines():
                (_, port), (peer, peer_port) = (end.rsplit(':', 1) for end in line.split()[2:4])
                if peer in addresses - {host.address}:
                    rules.append(f'blackhole iif {host.link} to {peer} ipproto tcp sport {port} dport {peer_port}')
        self._rule(*rules)
        return len(rules)

    def cut_except_port(self, one, other, port):
        """Like cut(), but `one` still reaches this TCP port of `other`."""
        for ports in f'1-{port - 1}', f'{port + 1}-65534':
            self._rule(f'blackhole iif {one.host.link} to {other.address} ipproto tcp dport {ports}')

    def lose(self, one, percent):
        """Its cable loses packets at random, in both directions, and also the test's own.

        Each end drops what arrives, because a sender's kernel would report a drop to its TCP."""
        table = f'ip loss{next(_numbers)}'
        chance = f'numgen random mod 100 < {percent}' if percent < 100 else ''
        for shell, device in (sh, one.host.link), (one.host.sh, 'eth0'):
            shell(f"nft 'table {table} {{ chain cable {{ type filter hook prerouting priority 0; "
                  f"iifname {device} {chance} drop; }}; }}'")
            self.faults.callback(shell, f'nft delete table {table}')

    def rate(self, one, rate):
        """Limit what it sends, for example to '20mbit'."""
        one.host.sh(f'tc qdisc add dev eth0 root tbf rate {rate} burst 64k latency 50ms')
        self.faults.callback(one.host.sh, 'tc qdisc del dev eth0 root')

    def rate_to(self, one, rate):
        """Limit what it receives, so that all senders share one bottleneck."""
        sh(f'tc qdisc add dev {one.host.link} root tbf rate {rate} burst 64k latency 200ms')
        self.faults.callback(sh, f'tc qdisc del dev {one.host.link} root')

    def delay(self, round_trip_ms):
        """Between all hosts."""
        self._detour(self.hosts, round_trip_ms / 2000)

    def delay_between(self, some, others, round_trip_ms):
        table = self._detour([], round_trip_ms / 2000)
        for one, other in (*itertools.product(some, others), *itertools.product(others, some)):
            self._rule(f'priority 40000 iif {one.host.link} to {other.address} table {table}')

    def slow_down(self, one, others, delay_us, jitter_us, bytes_per_s):
        """Delay the packets from `one` to the others, in that direction only."""
        table = self._detour([], delay_us / 1e6, jitter_us=jitter_us, bytes_per_s=bytes_per_s)
        self._rule(*(f'priority 40000 iif {one.host.link} to {other.address} table {table}' for other in others))

    def link_between(self, some, others, round_trip_ms, rate):
        """Like delay_between(), and all packets of one direction share this rate."""
        for senders, receivers in (some, others), (others, some):
            table = self._detour([], round_trip_ms / 2000)
            sh(f'tc qdisc add dev wan{table} root tbf rate {rate} burst 64k latency 200ms')
            for one, other in itertools.product(senders, receivers):
                self._rule(f'priority 40000 iif {one.host.link} to {other.address} table {table}')

    def delay_ports(self, ports, round_trip_ms):
        """For programs on the router itself: their TCP connections to these ports of 127.0.0.1."""
        table = self._detour([], round_trip_ms / 2000)
        sh(f'cd /proc/sys/net/ipv4/conf/wan{table}; echo 1 > route_localnet; echo 1 > accept_local\n'
           f'ip link set wan{table} mtu 65000; ip route add 127.0.0.1 dev wan{table} src 127.0.0.1 table {table}')
        self._rule('priority 2 table local')
        sh('ip rule del priority 0')  # no rule can go before that one
        self.faults.callback(sh, 'ip rule add priority 0 table local')
        for port, end in itertools.product(ports, ('sport', 'dport')):
            self._rule(f'priority 1 iif lo ipproto tcp {end} {port} table {table}')

    def lose_larger(self, one, size, arriving=False):
        """Drop the packets of more than `size` bytes that it sends, or that hosts send to it, as a wrong MTU does."""
        if arriving:
            self._detour([host for host in self.hosts if host is not one.host], 0, size, f'to {one.address}')
        else:
            self._detour([one.host], 0, size)

    def _detour(self, hosts, seconds, size_max=0, selector='', jitter_us=0, bytes_per_s=0):
        """Pass the hosts' packets through a program, because not every kernel has netem. Returns a routing table."""
        try:
            tun = os.open('/dev/net/tun', os.O_RDWR)
        except OSError as error:
            raise unittest.SkipTest(f'no tun device: {error}')
        self.faults.callback(os.close, tun)
        table = 1000 + next(_numbers)
        fcntl.ioctl(tun, TUNSETIFF, struct.pack('16sH22x', b'wan%d' % table, IFF_TUN_NO_PI))
        sh(f'ip link set wan{table} up txqueuelen 10000; ip route add default dev wan{table} table {table}')
        delayer = harness.spawn([f'{_delayer_folder().name}/delay', round(seconds * 1e6), jitter_us, bytes_per_s,
                                 size_max], stdin=tun, stdout=subprocess.PIPE)
        assert delayer.stdout.readline()
        self.faults.callback(delayer.communicate, timeout=harness.PATIENCE)
        self.faults.callback(delayer.terminate)
        for host in hosts:
            self._rule(f'priority 40000 iif {host.link} {selector} table {table}')
        return table


@functools.cache
def _delayer_folder():
    """The program is compiled here, because benchmarks use builds without the tests."""
    folder = tempfile.TemporaryDirectory(prefix='mailroom-delay-')
    harness.run(['cc', '-O2', '-o', f'{folder.name}/delay', harness.ROOT / 'tests/torture/delay.c'])
    return folder


def enter():
    """Run this program again in namespaces of its own, if the system allows it."""
    os.environ['PATH'] += ':/usr/sbin:/sbin'
    router = 'cd /proc/sys/net/ipv4; echo 1 > ip_forward; for i in all default; do echo 0 > conf/$i/rp_filter; done'
    if isolated():
        # The order of rules: cuts (below 30000, where new rules go), detours, ordinary routes.
        sh(f'{router}; ip link set lo up; ip rule add priority 30000 table default\n'
           'ip rule add priority 50000 table main; ip rule del priority 32766')
        return
    unshare = ['unshare', '--net', '--mount', *(['--map-root-user'] if os.getuid() else [])]
    probe = f'{router}; ip link add v0 type veth peer name eth0'
    if harness.run([*unshare, 'sh', '-ec', probe], check=False).returncode == 0:
        os.environ[OUTSIDE] = os.readlink('/proc/self/ns/net')
        os.execvp('unshare', [*unshare, sys.executable, *sys.argv])


def main():
    enter()
    harness.main()
