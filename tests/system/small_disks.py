# SPDX-License-Identifier: Apache-2.0
"""Nodes whose data folders are small file systems. The test's program must start with network.main()."""
import contextlib
import shutil
import unittest

import harness
import network

MIB = 1 << 20


def mount(node, mib):
    """Call this before the node's first start."""
    node.data.mkdir()
    try:
        network.sh(f'mount -t tmpfs -o size={mib}m,mode=700 none {node.data}')
    except harness.Failed as error:
        raise unittest.SkipTest(f'cannot mount a file system: {error}')
    node.cluster.cleanup.callback(network.sh, f'umount -l {node.data}')


def start(case, *sizes, **options):
    """A running cluster with one node for each size in MiB."""
    cluster = case.start(len(sizes), start=False, **options)
    for node, mib in zip(cluster.nodes, sizes):
        mount(node, mib)
    cluster.start()
    return cluster


def free(node):
    return shutil.disk_usage(node.data).free


def fill(node, leave=0):
    """Take the free space, as another program would."""
    with contextlib.suppress(OSError), open(node.data / 'filler', 'ab', buffering=0) as filler:
        while (excess := free(node) - leave) > 0:
            filler.write(bytes(min(MIB, excess)))


def remove_filler(node):
    (node.data / 'filler').unlink()


def publish(client, mailbox, mib, **options):
    """16 messages for each MiB."""
    return client.cli(f'bench publish {mailbox} --size 65536 --count {16 * mib} --window 4', **options)
