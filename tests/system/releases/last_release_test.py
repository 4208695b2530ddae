# SPDX-License-Identifier: Apache-2.0
"""This build works with the nodes, the library and the command line of the last release, in both directions."""

import subprocess

import proton

import harness
import earlier
import two_sites
import upgrading
from harness import bodies
from trials import run_as
from two_sites import await_safe_point
from upgrading import LAST_LEVEL, await_level, await_load, await_may_go, finish, switch

LAST, NEW_LIBRARY = earlier.LAST, earlier.NEW_LIBRARY
PATIENT = {'failure': {'timeout': '3s'}}
COMMAND_LINES = {'old': LAST.mailroom, 'new': harness.MAILROOM}
DAILY_WORK = """
mailbox create passing --priorities 3
exchange bind amq.topic passing --key pass
publish pass x --exchange amq.topic --id a --delay 1ms
consume passing --count 1
policy set passing ^passing --ttl 1h
policy delete passing
mailbox delete passing
vhost create passing --max-queues 1
mailbox create vh.passing.log --stream
publish vh.passing.log x
consume vh.passing.log --from first --count 1
vhost delete passing --yes
"""


def fields(value, path=''):
    """The paths of all fields of a JSON value."""
    if isinstance(value, list):
        return {field for item in value for field in fields(item, path + '[]')}
    if isinstance(value, dict):
        return {path} | {field for key, item in value.items() for field in fields(item, f'{path}.{key}')}
    return {path}


def restart(node, binary):
    await_may_go(node.cluster)
    run_as(node, node.cluster.folder / binary)


class Nodes(upgrading.Case):
    def use_amqp(self, node, body):
        with node.pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish('', 'steps', body, mandatory=True)
        connection = node.proton()
        replies = connection.create_receiver(None, dynamic=True)
        connection.create_sender(replies.remote_source.address).send(proton.Message('x', priority=7, ttl=3600))
        self.assertEqual(replies.receive().priority, 7)
        connection.close()

    def go_there_and_back(self, change):
        """Both command lines publish and consume all the time. After each step, one works through each release."""
        cluster = self.old_cluster(LAST, 3, PATIENT, tls=True)
        cluster.cli('mailbox create steps')
        loads = {name: cluster.background(f'bench both {name} --partitions 3 --rate 100 --verify', program=program)
                 for name, program in COMMAND_LINES.items()}
        steps = []
        for binary in 'next', 'previous', 'next':
            for node, following in zip(cluster.nodes, cluster.nodes[1:] + cluster.nodes[:1]):
                for name in loads:
                    await_load(cluster, name)
                change(node, binary)
                steps.append(f'{node} {binary}')
                self.use_amqp(node, steps[-1])
                for through, program in zip((node, following), (LAST.mailroom, harness.MAILROOM)):
                    for line in DAILY_WORK.strip().splitlines():
                        through.cli(line, program=program)
            await_level(cluster, LAST_LEVEL)
        finish(cluster)
        for name, load in loads.items():
            await_load(cluster, name)
            result = self.end_load(load)
            self.assertEqual((result['duplicates'], result['delivered']), (0, result['receipted']), result)
        cluster.restart()
        self.assertEqual(bodies(cluster.consume('steps', len(steps), program=LAST.mailroom)), steps)

    def test_three_nodes_go_there_and_back_hot(self):
        self.go_there_and_back(switch)

    def test_three_nodes_go_there_and_back_by_restarts(self):
        self.go_there_and_back(restart)

    def test_a_hot_upgrade_onto_a_retired_key_leaves_the_last_release_running(self):
        node = self.old_cluster(LAST, config={'amqp': {'convert_messages': True}})['n1']
        with self.assertRaisesRegex(harness.Failed, "unknown key 'convert_messages'"):
            switch(node, 'next')
        node.configure({'amqp': {'convert_messages': None}})
        node.cli('node reload n1')
        for binary in 'next', 'previous':
            switch(node, binary)

    def test_amqp_connections_stay_through_an_upgrade_and_the_way_back(self):
        cluster = self.old_cluster(LAST, 2, PATIENT, tls=True)
        node, channels = cluster['n1'], []
        node.cli('mailbox create q')
        for binary in 'next', 'previous':
            channels.append(node.pika().channel())
            channels[-1].confirm_delivery()
            switch(node, binary)
            for channel in channels:
                channel.basic_publish('', 'q', binary)
        self.assertEqual(bodies(cluster.consume('q', 3)), ['next', 'previous', 'previous'])

    def test_sites_of_two_releases_follow_and_switch(self):
        LAST.build()
        sites = self.enterContext(two_sites.Sites(program=LAST.mailroomd, config=PATIENT, start=False))
        upgrading.offer_binaries(sites, LAST)
        sites.start()
        sites.cli('mailbox create jobs')
        for standby in sites.west, sites.east:
            switch(standby.nodes[0], 'next')
            sites.cli('publish jobs', standby.name)
            await_safe_point(standby)
            sites.cli('site switch', standby.name, program=LAST.mailroom)
            self.assertEqual(sites.await_state('following', standby)['active'], standby.name)
        finish(sites)
        await_safe_point(sites.west)
        self.assertEqual(bodies(sites.consume('jobs', 2)), ['west', 'east'])


class Programs(upgrading.Case):
    """The last release's programs run with both libraries, against the nodes of both releases."""

    @classmethod
    def setUpClass(cls):
        LAST.build()
        cls.clusters = [cls.enterClassContext(harness.Cluster(tls=True, program=program))
                        for program in (harness.MAILROOMD, LAST.mailroomd)]
        cls.pairs = [(cluster, name, env) for cluster in cls.clusters
                     for name, env in (('old', {}), ('new', earlier.with_new_library()))]

    def test_the_library_keeps_its_symbols(self):
        old, new = (set(harness.run(['nm', '-Dj', '--defined-only', '--without-symbol-versions',
                                     folder / 'libmailroom.so.0']).stdout.split())
                    for folder in (LAST.built / 'client/lib', NEW_LIBRARY))
        self.assertIn('mr_publish', old)
        self.assertEqual(old - new, set())

    def test_commands_and_publishers(self):
        example = LAST.built / 'client/examples/example-publish'
        self.assertIn(str(NEW_LIBRARY), harness.run(['ldd', example], env={'LD_LIBRARY_PATH': NEW_LIBRARY}).stdout)
        for cluster, name, env in self.pairs:
            old = dict(program=LAST.mailroom, env=env)
            cluster.cli(f'mailbox create {name} --max-messages 500', **old)
            cluster.cli(f'mailbox update {name} --dedup-window 1h')
            cluster.cli(f'mailbox update {name} --ack-timeout 2m', **old)
            cluster.user(name, f'--consume {name}', **old)
            for _ in range(2):
                cluster.cli(f'publish {name} --id once --priority 3 --ttl 1h --header a=b first')
            harness.run([example, name, 50], env={**cluster.environment(), **env})
            self.assertEqual(cluster.json('mailbox show', name, **old)['partitions'][0]['messages'], 51)
            for line in ('cluster status', 'mailbox list', f'mailbox show {name}', f'subscription list {name}',
                         f'explain {name}', 'user list', f'user show {name}', 'node deaths n1',
                         f'consume {name} --peek --count 1', f'publish {name} x'):
                then, now = (fields(cluster.json(line, check=False, **how)) for how in (old, {}))
                self.assertEqual(then - now, set(), line)
                self.assertNotIn('.error', then, line)
            first, *others = cluster.consume(name, 53, **old)
            self.assertEqual((first['body'], first['headers']['a'], len(others)), ('first', 'b', 52))

    def test_requests_and_replies(self):
        examples = LAST.built / 'client/examples'
        for cluster, name, env in self.pairs:
            cluster.cli(f'mailbox create asks.{name}')
            cluster.spawn([examples / 'example-reply', f'asks.{name}'], env=env, stderr=subprocess.DEVNULL)
            reply = harness.run([examples / 'example-request', f'asks.{name}', 'four'],
                                env={**cluster.environment(), **env})
            self.assertEqual(reply.stdout, '4 bytes\n')

    def test_each_command_line_restores_the_backup_of_the_other(self):
        for source, target in self.clusters, self.clusters[::-1]:
            for writer, reader in ('old', 'new'), ('new', 'old'):
                name = f'by-{writer}-{source.folder.name}'
                source.cli(f'mailbox create {name} --ordered-keys')
                source.cli(f'publish {name} --key k settled open')
                source.consume(name, 1)
                source.cli('backup', name, program=COMMAND_LINES[writer])
                target.cli('restore', source.folder / name, '--mailbox', name, program=COMMAND_LINES[reader])
                self.assertTrue(target.json('mailbox show', name)['ordered_keys'])
                self.assertEqual(bodies(target.consume(name, 1)), ['open'])


if __name__ == '__main__':
    harness.main()
