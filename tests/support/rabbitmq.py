# SPDX-License-Identifier: Apache-2.0
"""RabbitMQ from conda-forge, beside a cluster of the harness, which gives it ports and a folder."""

import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import harness
import network

PACKAGE = 'rabbitmq-server=4.2'


def install() -> Path:
    """The conda environment that RABBITMQ_PREFIX names; it is created if it is missing."""
    prefix = Path(os.environ.get('RABBITMQ_PREFIX', harness.ROOT / '.cache/rabbitmq'))
    if not (prefix / 'bin/rabbitmq-server').exists():
        if not shutil.which('micromamba'):
            sys.exit(f'install micromamba, or set RABBITMQ_PREFIX to a conda environment with {PACKAGE}')
        subprocess.run(['micromamba', 'create', '-q', '-y', '-p', str(prefix), '-c', 'conda-forge', PACKAGE],
                       check=True)
    return prefix


class Nodes:
    """The nodes of one RabbitMQ cluster. They end with `place`."""

    def __init__(self, place: harness.Cluster, plugins: str = '', prefix: Path | None = None) -> None:
        self.place, self.prefix, self.folder = place, prefix or install(), place.folder / 'rabbitmq'
        self.epmd_port, *self.distribution_ports = place.free_ports()
        self.names: list[str] = []
        self.processes: list[subprocess.Popen[str]] = []
        self.folder.mkdir()
        (self.folder / 'plugins').write_text(f'[{plugins}].\n')
        self.environment = {  # also for rabbitmqctl, which then asks the first node on loopback
            'PATH': f'{self.prefix}/bin:{place.plain_environment["PATH"]}', 'HOME': str(self.folder),
            'RUNNING_UNDER_SYSTEMD': '1',  # the start script then becomes the server
            'ERL_EPMD_PORT': str(self.epmd_port), 'RABBITMQ_NODENAME': 'n0@localhost',
            'RABBITMQ_MNESIA_BASE': str(self.folder / 'data'), 'RABBITMQ_LOG_BASE': str(self.folder),
            'RABBITMQ_CONF_ENV_FILE': os.devnull, 'RABBITMQ_ENABLED_PLUGINS_FILE': str(self.folder / 'plugins'),
            'RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS': '+sbwt none +sbwtdcpu none +sbwtdio none'}  # no spinning

    def add(self, amqp: tuple[str, int], config: str = '', host: network.Host | None = None) -> None:
        """Starts a node that joins the earlier ones, on loopback or on a host of its own."""
        number, address = len(self.names), host.address if host else '127.0.0.1'
        self.names.append(f'n{number}@{address if host else "localhost"}')
        members = ''.join(f'cluster_formation.classic_config.nodes.{i} = {name}\n' for i, name in enumerate(self.names))
        file = self.folder / f'{number}.conf'
        file.write_text(f'listeners.tcp.1 = {amqp[0]}:{amqp[1]}\ndistribution.listener.interface = {address}\n'
                        f'{members}{config}')
        env = {**self.environment, 'ERL_EPMD_ADDRESS': address, 'RABBITMQ_NODENAME': self.names[-1],
               'RABBITMQ_USE_LONGNAME': 'true' if host else 'false', 'RABBITMQ_CONFIG_FILE': str(file),
               'RABBITMQ_DIST_PORT': str(self.distribution_ports[number])}

        def launch(program: str, listener: tuple[str, int]) -> None:
            with (self.folder / 'output').open('a') as log:
                self.processes.append(self.place.spawn([*(host.prefix if host else []), self.prefix / program],
                                                       env=env, stdout=log, stderr=log))
            harness.until(lambda: self.listens(listener), program, 300)

        if host or not number:
            launch('bin/epmd', (address, self.epmd_port))
        launch('lib/rabbitmq/sbin/rabbitmq-server', amqp)

    def listens(self, address: tuple[str, int]) -> bool:
        assert self.processes[-1].poll() is None, (self.folder / 'output').read_text()[-3000:]
        socket.create_connection(address).close()
        return True


def start(place: harness.Cluster, plugins: str = '', config: str = '') -> int:
    """Starts a single node on loopback. Returns its AMQP port."""
    port: int = place.free_ports()[0]
    Nodes(place, plugins).add(('127.0.0.1', port), config)
    return port
