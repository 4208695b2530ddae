# SPDX-License-Identifier: Apache-2.0
"""Gives nodes other addresses, and makes a second cluster from copies of their data folders."""

import shutil
import signal

import harness


def ports_of(node):
    return node.client_port, node.admin_port, node.amqp_port, node.cluster_port


def readdress(*nodes, ports=None):
    """For nodes that do not run: new ports, and the addresses of today in their own `initial` or `join`.

    `ports` may give the result of an earlier `ports_of` for a node's name.
    """
    moved = {}
    for node in nodes:
        before = node.peer
        chosen = (ports or {}).get(node.name) or node.cluster.free_ports()[:4]
        node.client_port, node.admin_port, node.amqp_port, node.cluster_port = chosen
        node.server, node.peer = (f'{node.address}:{port}' for port in (node.client_port, node.cluster_port))
        moved[before] = node.peer
    for node in nodes:
        known = node.config['cluster']
        seeds = ({'join': [moved.get(address, address) for address in known['join']]} if 'join' in known else
                 {'initial': {name: node.cluster[name].peer for name in known['initial']}})
        node.configure({'cluster': seeds, 'listen': {
            'client': node.server, 'cluster': node.peer, 'admin': f'{node.address}:{node.admin_port}',
            'amqp': f'{node.address}:{node.amqp_port}'}})


def copy_data(node, target):
    """A running node is held still meanwhile, as in a snapshot of its volume."""
    shutil.rmtree(target, ignore_errors=True)
    node.signal(signal.SIGSTOP)
    harness.run(['cp', '-a', '--sparse=always', node.data, target])
    node.signal(signal.SIGCONT)


def copy_of(original, names=None):
    """A cluster that does not run yet, with the certificates of the original and the data of these nodes.

    Its configuration names no address of the original.
    """
    copy = harness.Cluster(len(original.nodes), start=False)
    copy.tls, copy.secure, copy.admin = original.tls, original.secure, original.admin
    addresses = {node.peer: copy[node.name].peer for node in original.nodes}
    for node in original.nodes:
        twin, known = copy[node.name], node.config['cluster']
        twin.config['cluster'] = {'name': known['name']}
        twin.configure({key: node.config[key] for key in ('tls', 'site') if key in node.config})
        twin.configure({'cluster': {'join': [addresses[address] for address in known['join']]} if 'join' in known else
                        {'initial': {name: copy[name].peer for name in known['initial']}}})
        if names is None or node.name in names:
            copy_data(node, twin.data)
    return copy
