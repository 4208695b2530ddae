# SPDX-License-Identifier: Apache-2.0
"""An upgrade is a trial: until its end, the nodes can go back to the previous release with all their data.

ROUNDS=10 repeats the faults of the round trips.
"""

import os
import shutil
import time

import harness
import clocks
import earlier
import upgrading
from harness import bodies, until
from logins import definitions, hashed, login
from upgrading import FINISH, LAST_LEVEL, LEVEL, await_level, await_load, level, switch

PREVIOUS = earlier.LAST
ROUNDS = int(os.environ.get('ROUNDS', '1'))
SITE = definitions(
    [hashed('app')], [('app', 'site', '.*', '.*', '.*')], vhosts=[{'name': 'site'}],
    policies=[{'name': 'short', 'vhost': 'site', 'pattern': '^in', 'definition': {'max-length': 5}}])
CHANGES = ('vhost create empty', 'mailbox create parked', 'policy set jobs ^job --dead-letter parked',
           'mailbox create job', 'publish job fails waits', 'consume job --count 1 --exec "exit 65"',
           'mailbox create frames --durability none', 'mailbox create restored', 'publish restored kept',
           'backup copy', 'mailbox delete restored', 'restore copy --mailbox restored')


def restart(node, binary):
    node.kill()
    node.program = node.cluster.folder / binary
    node.cluster.start()


def trial(node):
    return node.json('cluster status')['trial']


def ends(node):
    return until(lambda: trial(node), 'the trial')['ends_us'] / 1e6


def set_length(node, length):
    node.configure({'upgrade_trial': length})
    node.cli('node reload', node.name)


def publish_in_site(node, text):
    with node.pika(login('app'), virtual_host='site') as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.exchange_declare('front', 'topic')
        channel.queue_declare('in', durable=True, arguments={'x-overflow': 'reject-publish'})
        channel.queue_bind('in', 'front', 'a.#', {'note': 1})
        channel.basic_publish('front', 'a.b', text)


class Trial(upgrading.Case):
    def old_cluster(self, count, **options):
        return super().old_cluster(PREVIOUS, count, {'processes': {'gateway': 1, 'amqp': 1}}, **options)

    def refused(self, client, line, reason):
        until(lambda: reason in client.cli(line, check=False).stderr, reason)

    def round_trip(self, count):
        cluster = self.old_cluster(count, tls=True)
        load = cluster.background('bench both load --partitions 3 --rate 40 --verify', program=PREVIOUS.mailroom)
        await_load(cluster, 'load')
        for node in cluster.nodes:
            switch(node, 'next')
        cluster.cli('definitions apply -', input=SITE)
        publish_in_site(cluster['n1'], 'on trial')
        worker = cluster.user('worker', '--consume job')
        for line in CHANGES:
            cluster.cli(line)
        for _ in range(ROUNDS):
            for fault in (lambda: cluster.leader('load').kill('shard'), lambda: cluster.controller().kill(),
                          cluster.kill):
                fault()
                cluster.start()
                await_load(cluster, 'load')
        defined = cluster.json('definitions export', program=PREVIOUS.mailroom)
        for node in cluster.nodes[1:]:
            restart(node, 'previous')
        cluster.cli('publish frames saved')
        switch(cluster['n1'], 'previous')
        await_load(cluster, 'load')
        self.end_load(load)
        self.assertEqual(cluster.json('definitions export', program=PREVIOUS.mailroom), defined)
        publish_in_site(cluster['n1'], 'back')
        self.assertEqual(bodies(cluster.consume('job', 1, user=worker)), ['waits'])
        for name, texts in {'vh.site.in': ['on trial', 'back'], 'parked': ['fails'], 'frames': ['saved'],
                            'restored': ['kept']}.items():
            self.assertEqual(bodies(cluster.consume(name, len(texts))), texts)
        self.assertIn('on trial', cluster.cli('events', program=PREVIOUS.mailroom).stdout)

    def test_three_nodes_go_back_after_faults(self):
        self.round_trip(3)

    def test_a_single_node_goes_back_after_faults(self):
        self.round_trip(1)

    def test_the_end_needs_every_process_of_every_node(self):
        cluster = self.old_cluster(3)
        n1, n2, n3 = cluster.nodes
        restart(n1, 'next')
        restart(n2, 'next')
        self.refused(n1, FINISH, 'n3 runs an earlier release')
        if cluster.controller() is n3:  # as the leader, it would know of no upgrade
            n3.kill()
            cluster.controller()
            cluster.start()
        self.refused(n3, FINISH, 'the connected node runs an earlier release')
        connection = n3.pika()
        switch(n3, 'next')
        self.refused(n1, FINISH, '--close-connections')
        connection.close()
        until(lambda: FINISH in n1.cli('cluster status').stdout, 'the end of the old process')
        self.assertEqual(level(n1), LAST_LEVEL)
        n3.kill()
        until(lambda: all('n3 is down' in trial(n)['text'] for n in (n1, n2)), 'the loss of n3')
        self.refused(n1, FINISH, 'n3 is down')
        shutil.rmtree(n3.data)
        cluster.start()
        until(lambda: FINISH in n3.cli('cluster status').stdout, 'the trial of the rebuilt node')
        self.assertIn('is finished', n3.cli(FINISH).stdout)
        await_level(cluster, LEVEL)
        self.assertIsNone(trial(n3))
        self.refused(n3, 'node upgrade n3 --binary previous', 'start that or a newer one')
        n3.kill()
        n1.cli(FINISH)

    def test_only_running_time_ends_a_trial(self):
        node = self.old_cluster(1)['n1']
        day = 86400
        switch(node, 'next')
        set_length(node, '7d')
        set_length(node, None)
        restart(node, 'next')
        self.assertGreater(ends(node), time.time() + 6 * day)
        restart(node, 'previous')
        clock = clocks.Clock(node)
        restart(node, 'next')
        self.assertAlmostEqual(ends(node), time.time() + day, delta=600)  # a new trial
        clock.set(30 * day)
        until(lambda: ends(node) > time.time() + 30.9 * day, 'the step')
        restart(node, 'next')
        self.assertGreater(ends(node), time.time() + 30.9 * day)
        set_length(node, '2s')
        await_level(node.cluster, LEVEL)
        until(lambda: not (node.data / 'trial').exists(), 'the end of the trial')

    def test_a_recovered_cluster_can_go_back(self):
        cluster = self.old_cluster(3)
        for each in cluster.nodes:
            restart(each, 'next')
        cluster.cli('mailbox create q')
        cluster.cli('publish q kept')
        node = cluster.leader('q')
        cluster.kill()
        harness.run([node.program, '--config', node.config_file, '--recover-cluster', '--accept-loss'])
        node.start()
        ends(node)
        switch(node, 'previous')
        self.assertEqual(bodies(node.consume('q', 1)), ['kept'])


if __name__ == '__main__':
    harness.main()
