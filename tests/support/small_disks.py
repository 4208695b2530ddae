# SPDX-License-Identifier: Apache-2.0
"""Nodes whose data folders are small file systems. The test's program must start with network.main()."""
import contextlib
import re
import shutil
import unittest

import harness
import network

MIB = 1 << 20


def _mount(node, folder, script):
    folder.mkdir()
    try:
        network.sh(script)
    except harness.Failed as error:
        raise unittest.SkipTest(f'cannot mount a file system: {error}')
    node.cluster.cleanup.callback(network.sh, f'umount -l {folder}')


def mount(node, mib, folder=None):
    """Call this before the node's first start. The default folder is that of its data."""
    folder = folder or node.data
    _mount(node, folder, f'mount -t tmpfs -o size={mib}m,mode=700 none {folder}')


def mount_ext4(node, folder=None):
    """The same with a file system that can be frozen."""
    folder = folder or node.data
    image = folder.with_suffix('.image')
    _mount(node, folder, f'truncate -s 512M {image}; mkfs.ext4 -q {image}; mount -o loop {image} {folder}; '
                         f'rmdir {folder}/lost+found')


@contextlib.contextmanager
def frozen(node, folder=None):
    """Writes to a file system of mount_ext4 wait."""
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
    with contextlib.suppress(OSError), open(node.data / 'filler', 'ab', buffering=0) as filler:
        while (excess := free(node) - leave) > 0:
            filler.write(bytes(min(MIB, excess)))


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
