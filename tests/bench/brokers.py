# SPDX-License-Identifier: Apache-2.0
"""Installs and starts the brokers that `compare` measures: on loopback, with default settings but for those here."""

import contextlib
import json
import os
import re
import shutil
import socket
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import harness
import rabbitmq

PEERS = harness.ROOT / '.cache/peers'
HOST = '127.0.0.1'


def install() -> None:
    """Into .cache/, so that no service starts. RabbitMQ and Redis come from conda-forge, NATS from Debian."""
    if not (PEERS / 'bin/redis-server').exists():
        if not shutil.which('micromamba'):
            sys.exit('micromamba is needed to install RabbitMQ and Redis; --brokers mailroom needs neither')
        harness.run(['micromamba', 'create', '-y', '-p', PEERS, '--override-channels', '-c', 'conda-forge',
                     'rabbitmq-server=4.2', 'redis-server'], timeout=1800)
    if not (PEERS / 'testing').exists():
        install_nats()


def install_nats() -> None:
    """The one of Debian's testing suite is the newest. apt gets lists of its own, so the system does not change."""
    apt = PEERS / 'apt'
    shutil.rmtree(apt, ignore_errors=True)
    (apt / 'lists/partial').mkdir(parents=True)
    mirrors = harness.run(['apt-get', 'indextargets', '--format', '$(REPO_URI)', 'Label: Debian']).stdout.split()
    (apt / 'sources.list').write_text(''.join(
        f'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {uri} testing main\n' for uri in mirrors[:1]))
    own = [f'-oDir::Etc::SourceList={apt}/sources.list', f'-oDir::Etc::SourceParts={os.devnull}',
           f'-oDir::State::Lists={apt}/lists', f'-oDir::Cache={apt}', '-oAcquire::Languages=none']
    harness.run(['apt-get', *own, 'update'], check=False, timeout=600)
    attempts: list[list[str]] = [own, []]
    for options in attempts:
        fetched = harness.run(['apt-get', *options, 'download', 'nats-server'], check=not options, cwd=apt, timeout=600)
        if fetched.returncode:
            continue
        harness.run(['dpkg-deb', '-x', max(apt.glob('nats-server_*.deb'), key=os.path.getmtime), PEERS])
        if not harness.run([PEERS / 'usr/sbin/nats-server', '--version'], check=not options).returncode:
            if options:
                (PEERS / 'testing').touch()
            return


def answer(port: int, question: bytes) -> str:
    with socket.create_connection((HOST, port), 5) as connection:
        connection.sendall(question)
        return connection.recv(65536).decode('latin-1')


def wait_for(port: int, question: bytes, pattern: str) -> str:
    return harness.until(lambda: re.findall(pattern, answer(port, question), re.S), f'{pattern} on {port}', 180)[0]


def cpu_seconds(pid: int) -> float:
    return time.clock_gettime(~pid << 3 | 2)  # the clock of clock_getcpuclockid(3)


def commit_of(source: Path, program: Path) -> str:
    """A program does not record its commit, so this is the last one that changed the product in its source tree."""
    if not (source / '.git').exists():
        return 'commit unknown'
    git = ['git', '--no-optional-locks', '-C', source]
    product = ['--', 'meson.build', 'broker', 'client', 'proto']
    commit, made = harness.run([*git, 'log', '-1', '--format=%h %ct', *product]).stdout.split()
    if harness.run([*git, 'status', '--porcelain', '--untracked-files=no', *product]).stdout:
        return f'commit {commit} with changes'
    if program.stat().st_mtime < int(made):
        return f'built before commit {commit}'
    return f'commit {commit}'


def describe_build(program: Path) -> str:
    """The version, and what meson has recorded in the program's build folder."""
    version, records = harness.run([program, '--version']).stdout.split()[1], program.parents[1] / 'meson-info'
    if not records.exists():
        return f'{version}, commit and optimization unknown'
    options = {each['name']: each['value'] for each in json.loads((records / 'intro-buildoptions.json').read_text())}
    source = Path(json.loads((records / 'meson-info.json').read_text())['directories']['source'])
    return ', '.join([version, commit_of(source, program),
                      'with link-time optimization' if options['b_lto'] else 'without link-time optimization',
                      'with a profile' if options['b_pgo'] == 'use' else 'without a profile'])


class Broker:
    """`ports` has the nodes' ports for each driver of load/. One node of Redis keeps nothing on disk."""
    durability = ''

    def __init__(self, count: int, cleanup: contextlib.ExitStack, shards: int | None = None, tls: bool = False,
                 build: Path | None = None) -> None:
        """shards and another build are for mailroom, tls also for NATS and for RabbitMQ's clients."""
        self.place = cleanup.enter_context(harness.Cluster(0, start=False))
        self.shards, self.tls, self.build = shards, tls, build
        self.login, self.authority = 'guest:guest', self.place.secure / 'ca.crt'
        self.peer_ports: list[int] = []  # on which the nodes reach each other
        self.count, self.free, self.version = count, self.place.free_ports(), ''
        self.pids: list[int] = []
        self.environment: dict[str, str] = {}  # that its drivers need
        self.ports: dict[str, Sequence[int]] = {}
        self.start()

    def start(self) -> None:
        raise NotImplementedError

    def durability_in(self, settings: Mapping[str, int]) -> str:
        """In a few words, for a run with these fields of load/load.h."""
        raise NotImplementedError

    def spawn(self, *command: object, **environment: str) -> None:
        with (self.place.folder / 'log').open('a') as log:
            self.pids.append(self.place.spawn(command, env=environment, stdout=log, stderr=log).pid)

    def total(self, figure: Callable[[int], float]) -> float:
        """Of its processes and their children."""
        pids, total = list(self.pids), 0.0
        for pid in pids:
            with contextlib.suppress(OSError):
                total += figure(pid)
                pids += map(int, Path(f'/proc/{pid}/task/{pid}/children').read_text().split())
        return total

    def cpu_seconds(self) -> float:
        return self.total(cpu_seconds)

    def wakeups(self) -> float:
        """How often the threads have gone to sleep."""
        def read(pid: int) -> float:
            return sum(int(count) for status in Path(f'/proc/{pid}/task').glob('*/status')
                       for count in re.findall(r'^voluntary_ctxt_switches:\s+(\d+)', status.read_text(), re.M))
        return self.total(read)

    def megabytes(self, file: str, field: str) -> float:
        """For each node. Only root can read the smaps_rollup of a sandboxed process."""
        def read(pid: int) -> float:
            return sum(map(int, re.findall(rf'^{field}:\s+(\d+)', Path(f'/proc/{pid}/{file}').read_text(), re.M)))
        return self.total(read) * 1024 / 1e6 / self.count


class Mailroom(Broker):
    durability = 'synced to the disks of a majority, also in a stream; `written`: written by a majority, not synced'

    def durability_in(self, settings: Mapping[str, int]) -> str:
        if settings.get('durable') == 0:
            return 'in memory'
        return 'written' if settings.get('written') else 'synced'

    def start_cluster(self) -> None:
        self.cluster.start()

    def start(self) -> None:
        defaults = {'shards': self.shards, 'limits': None, 'failure': None}
        program = str(self.build / 'broker/mailroomd') if self.build else harness.MAILROOMD
        self.cluster = self.place.cleanup.enter_context(
            harness.Cluster(self.count, config=defaults, tls=self.tls, program=program, start=False))
        self.start_cluster()
        nodes = self.cluster.nodes
        self.peer_ports = [node.cluster_port + i for node in nodes for i in range(1 + len(node.pids('shard')))]
        if self.tls:
            self.login, self.authority = f'admin:{self.cluster.admin.secret}', self.cluster.secure / 'ca.crt'
            self.environment['MAILROOM_CREDENTIALS'] = str(self.cluster.secure / 'admin.credentials')
        self.pids = [node.process.pid for node in nodes]
        self.ports = {'native': [node.client_port for node in nodes], 'amqp': [node.amqp_port for node in nodes]}
        self.version = harness.run([program, '--version']).stdout.split()[1]


class MailroomWithSlowSyncs(Mailroom):
    DELAY_MS = 10

    def start_cluster(self) -> None:
        library = self.place.folder / 'slow_sync.so'
        harness.run(['cc', '-O2', '-D_GNU_SOURCE', f'-DDELAY_MS={self.DELAY_MS}', '-shared', '-fPIC',
                     Path(__file__).parent / 'load/slow_sync.c', '-o', library])
        for node in self.cluster.nodes:
            node.env['LD_PRELOAD'] = str(library)
        self.cluster.start()


class MailroomOnNetworkDisk(MailroomWithSlowSyncs):
    """Only its syncs are those of such a disk."""
    DELAY_MS = 2


class RabbitMQ(Broker):
    durability = 'quorum queue: synced to the disks of a majority; stream: written by a majority, not synced'

    def durability_in(self, settings: Mapping[str, int]) -> str:
        return 'written' if settings.get('stream') else 'synced'

    def start(self) -> None:
        nodes = rabbitmq.Nodes(self.place, prefix=PEERS)
        self.ports['amqp'], self.peer_ports = self.free[:self.count], nodes.distribution_ports[:self.count]
        if self.tls:
            self.place.cli(f'certificate create --cluster bench --node n={HOST}', self.place.secure)
            self.ports['amqp'] = self.free[5:5 + self.count]
        for port in self.free[:self.count]:
            secure = (f'listeners.ssl.1 = {HOST}:{port + 5}\nssl_options.certfile = {self.place.secure}/n/admin.crt\n'
                      f'ssl_options.keyfile = {self.place.secure}/n/admin.key\n')
            nodes.add((HOST, port), 'log.file.level = warning\n' + (secure if self.tls else ''))
            self.version = wait_for(port, b'AMQP\0\0\x09\x01', r'versionS....([\d.]+)')
        self.pids += [process.pid for process in nodes.processes]
        harness.run([PEERS / 'lib/rabbitmq/sbin/rabbitmqctl', 'await_online_nodes', self.count], env=nodes.environment)


class Redis(Broker):
    durability = 'stream, AOF always: synced on the primary, received by a majority (WAIT)'

    def durability_in(self, settings: Mapping[str, int]) -> str:
        return 'not stored' if settings.get('durable') == 0 else 'synced on one node'

    def start(self) -> None:
        self.ports['redis'] = self.free[:self.count]
        for i, port in enumerate(self.ports['redis']):
            (self.place.folder / str(i)).mkdir()
            syncs = 'everysec' if i else 'always'  # a replica with `always` answers WAIT only after its sync
            options = (f'--bind {HOST} --port {port} --dir {i} --appendonly {"yes" if self.count > 1 else "no"} '
                       f'--appendfsync {syncs} --auto-aof-rewrite-percentage 0 --repl-diskless-sync-delay 0 '
                       '--client-output-buffer-limit pubsub 0 0 0 replica 0 0 0 --repl-backlog-size 64mb')
            self.spawn(PEERS / 'bin/redis-server', '--save', '', *options.split(),
                       *(['--replicaof', HOST, self.free[0]] if i else []))
            wait_for(port, b'INFO replication\r\n', 'master_link_status:up' if i else 'role:master')
        self.version = wait_for(self.free[0], b'INFO server\r\n', r'redis_version:(\S+)')


class NATS(Broker):
    durability = 'JetStream: written by a majority, not synced'
    stored, config = 'written', ''

    def durability_in(self, settings: Mapping[str, int]) -> str:
        return 'not stored' if settings.get('durable') == 0 else self.stored

    def tls_settings(self) -> str:
        """One self-signed certificate serves for clients and between the nodes."""
        certificate, key = self.place.folder / 'nats.crt', self.place.folder / 'nats.key'
        harness.run(['openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes',
                     '-subj', '/CN=localhost', '-addext', f'subjectAltName=DNS:localhost,IP:{HOST}',
                     '-keyout', key, '-out', certificate])
        files = f'cert_file: "{certificate}", key_file: "{key}", ca_file: "{certificate}"'
        self.environment['NATS_AUTHORITY'] = str(certificate)
        return f'tls {{{files}}}\n' + (f'cluster {{tls {{{files}}}}}\n' if self.count > 1 else '')

    def start(self) -> None:
        config = self.place.folder / 'nats.conf'
        config.write_text(self.config + (self.tls_settings() if self.tls else ''))
        self.ports['nats'] = self.free[:self.count]
        routes = [f'nats://{HOST}:{port + 10}' for port in self.ports['nats']]
        for i, port in enumerate(self.ports['nats']):
            cluster = f'-js -sd {i} --cluster_name c --cluster {routes[i]} --routes {",".join(routes)}'
            self.spawn(PEERS / 'usr/sbin/nats-server', '-c', config, '-a', HOST, '-p', port, '-n', f'n{i + 1}',
                       *(cluster.split() if self.count > 1 else []))
            self.version = wait_for(port, b'', '"version":"([^"]+)')
        if not (PEERS / 'testing').exists():
            self.version += " (old: that of Debian's testing suite could not be installed)"


class NATSWithSyncs(NATS):
    durability = 'JetStream with `sync_interval: always`: synced to the disks of a majority'
    stored, config = 'synced', 'jetstream {sync_interval: always}\n'


ALL = {'mailroom': Mailroom, 'RabbitMQ': RabbitMQ, 'Redis': Redis, 'NATS': NATS}
