# SPDX-License-Identifier: Apache-2.0
"""Nodes whose data folders are small file systems. The test's program must start with network.main()."""
import contextlib
import os
import re
import shutil
import unittest

import harness
import file_systems
import network

MIB, BLOCK = 1 << 20, 4096


def mount(node, mib, folder=None):
    """Call this before the node's first start. The default folder is that of its data.

    The disk is a tmpfs, unless TEST_FILE_SYSTEM is set."""
    if file_systems.CHOSEN:
        mount_image(node, mib, folder)
        return
    folder = folder or node.data
    folder.mkdir()
    try:
        network.sh(f'mount -t tmpfs -o size={mib}m,mode=700 none {folder}')
    except harness.Failed as error:
        raise unittest.SkipTest(f'cannot mount a file system: {error}')
    node.cluster.cleanup.callback(network.sh, f'umount -l {folder}')


def mount_image(node, mib=512, folder=None, kind=file_systems.CHOSEN or 'ext4'):
    """The same with a real file system, which can be frozen. Returns its Volume."""
    network.require()
    folder = folder or node.data
    folder.mkdir()
    volume = file_systems.Volume(kind, folder, mib)
    node.cluster.cleanup.callback(volume.close)
    return volume


@contextlib.contextmanager
def frozen(node, folder=None):
    """Writes to a file system of mount_image wait."""
    folder = folder or node.data
    assert folder.is_mount(), 'that would freeze a file system of the machine'
    network.sh(f'fsfreeze -f {folder}')
    try:
        yield
    finally:
        network.sh(f'fsfreeze -u {folder}')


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
    file_systems.settle(node.data)
    path = node.data / 'filler'
    with contextlib.suppress(OSError), open(path, 'r+b' if path.exists() else 'wb', buffering=0) as filler:
        while (excess := free(node) - leave) > 0:
            step = min(max(excess // 2 // BLOCK, 1) * BLOCK, 16 * MIB)
            filler.truncate(filler.seek(0, os.SEEK_END) + step)  # after a write past the end, XFS would take more
            filler.write(bytes(step))
            file_systems.settle(node.data)


def remove_filler(node):
    (node.data / 'filler').unlink()


def publish(client, mailbox, mib, **options):
    """16 messages for each MiB."""
    return client.cli(f'bench publish {mailbox} --size 65536 --count {16 * mib} --window 4', **options)


def warning(client, node):
    """The text of `cluster status` about the node's waiting copies, or None."""
    warnings = client.json('cluster status', check=False).get('warnings', [])
    return next((w['text'] for w in warnings if (w['kind'], w['subject']) == ('no-room', node.name)), None)


def await_no_room(client, mailbox, node):
    """Until the metrics, `cluster status` and `explain` say that a copy waits there. Returns the finding."""
    def finding():
        findings = client.json('explain', mailbox, check=False).get('findings', [])
        pattern = rf'node {node.name} waits for room, and lacks \d+ MiB'
        return next((f for f in findings if f['code'] == 'no-room' and re.search(pattern, f['text'])), None)
    harness.until(lambda: node.metric('mailroom_copies_waiting') and node.metric('mailroom_copy_lacks_bytes'),
                  'the metrics')
    harness.until(lambda: warning(client, node), 'the warning')
    return harness.until(finding, 'the finding')


def await_caught_up(client, mailbox, node):
    def lags():
        partitions = client.json('mailbox show', mailbox)['partitions']
        return {copy['lag'] for partition in partitions for copy in partition['copies']}
    harness.until(lambda: lags() == {0}, 'all replicas to catch up')
    harness.until(lambda: not node.metric('mailroom_copies_waiting') and not warning(client, node), 'no warning')
