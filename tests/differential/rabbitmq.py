# SPDX-License-Identifier: Apache-2.0
"""One RabbitMQ node from conda-forge, on free ports of the loopback address, beside a cluster of the harness."""

import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import harness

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


def environment(cluster: harness.Cluster) -> dict[str, str]:
    """For the node and for rabbitmqctl."""
    prefix, folder = install(), cluster.folder / 'rabbitmq'
    distribution, names = cluster.free_ports()[:2]
    return {
        'PATH': f'{prefix}/bin:{cluster.plain_environment["PATH"]}', 'HOME': str(folder), 'ERL_EPMD_PORT': str(names),
        'ERL_EPMD_ADDRESS': '127.0.0.1', 'RUNNING_UNDER_SYSTEMD': '1',  # its script then becomes the server
        'RABBITMQ_NODENAME': 'reference@localhost', 'RABBITMQ_DIST_PORT': str(distribution),
        'RABBITMQ_MNESIA_BASE': str(folder / 'data'), 'RABBITMQ_LOG_BASE': str(folder),
        'RABBITMQ_CONFIG_FILE': str(folder / 'rabbitmq.conf'), 'RABBITMQ_CONF_ENV_FILE': '/dev/null',
        'RABBITMQ_ENABLED_PLUGINS_FILE': str(folder / 'plugins'),
        'RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS':
            '+sbwt none +sbwtdcpu none +sbwtdio none -kernel inet_dist_use_interface {127,0,0,1}'}


def start(cluster: harness.Cluster, address: tuple[str, int] | None = None, plugins: str = '', config: str = '',
          env: dict[str, str] | None = None) -> int:
    """Returns its AMQP port. It ends with the cluster. `env` is the result of environment()."""
    prefix, folder, env = install(), cluster.folder / 'rabbitmq', env or environment(cluster)
    amqp, names = address or ('127.0.0.1', cluster.free_ports()[0]), ('127.0.0.1', int(env['ERL_EPMD_PORT']))
    folder.mkdir()
    (folder / 'plugins').write_text(f'[{plugins}].\n')
    (folder / 'rabbitmq.conf').write_text(f'listeners.tcp.1 = {amqp[0]}:{amqp[1]}\n{config}')
    for program, listener in ('bin/epmd', names), ('lib/rabbitmq/sbin/rabbitmq-server', amqp):
        cluster.spawn([prefix / program], env=env, stdout=subprocess.DEVNULL,
                      stderr=subprocess.DEVNULL if listener == names else None)
        harness.until(lambda: socket.create_connection(listener), program, 300).close()
    return int(amqp[1])
