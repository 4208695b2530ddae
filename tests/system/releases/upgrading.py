# SPDX-License-Identifier: Apache-2.0
"""Clusters of an earlier release, and the ways in which their nodes change to another one."""

import json
import shutil
import signal

import harness
from harness import until

FINISH = 'cluster finish-upgrade'
LAST_LEVEL, LEVEL = 10, 11  # of the last release, and of this build


def offer_binaries(cluster, release):
    """`next` is this build, and `previous` the release. Call this before the nodes start."""
    for name, program in ('next', harness.MAILROOMD), ('previous', release.mailroomd):
        shutil.copy(program, cluster.folder / name)
    for node in cluster.nodes:
        node.configure({'upgrade_from': cluster.folder})


class Case(harness.Case):
    def old_cluster(self, release, count=1, config=None, **options):
        release.build()
        cluster = self.start(count, config, program=release.mailroomd, start=False, **options)
        offer_binaries(cluster, release)
        cluster.start()
        return cluster

    def end_load(self, load):
        """Returns the result of `bench both --verify`, in which no call has failed."""
        load.send_signal(signal.SIGINT)
        result = json.loads(load.communicate(timeout=harness.PATIENCE)[0])
        self.assertEqual((result['failed'], result['lost']), (0, 0), result)
        return result


def switch(node, binary):
    """A hot upgrade."""
    node.cli('node upgrade', node.name, '--binary', binary)
    node.program = node.cluster.folder / binary


def stop_all_and_run(cluster, program=harness.MAILROOMD):
    for node in cluster.running():
        node.stop()
    for node in cluster.nodes:
        node.program = program
    cluster.start()


def level(node):
    return int((node.data / 'level').read_text().split()[0])


def await_level(cluster, expected):
    until(lambda: all(level(node) == expected for node in cluster.running()), f'level {expected}')


def finish(cluster):
    until(lambda: cluster.cli(FINISH), 'the end of the trial')
    await_level(cluster, LEVEL)


def await_may_go(cluster):
    until(lambda: all(node['may_go'] for node in cluster.json('cluster status')['nodes']), 'all replicas')


def await_load(cluster, mailbox):
    def acked():
        partitions = cluster.json('mailbox show', mailbox)['partitions']
        return sum(subscription['acked'] for part in partitions for subscription in part['subscriptions'])
    before = until(acked, 'the load')
    until(lambda: acked() > before, 'more load')
