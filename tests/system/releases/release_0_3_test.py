# SPDX-License-Identifier: Apache-2.0
"""Release 0.3.0 keeps working: the tests of the earlier releases, all features that it added, and its backups.
Its nodes also run beside those of this release."""

import json
import shutil
import signal

import pika
import proton

import harness
import earlier
import release_0_1_test
import release_0_2_test
from harness import bodies
from logins import definitions, hashed, login

SETUP = """
policy set jobs ^job --max-deliveries 5 --dead-letter parked --max-messages 3 --overflow drop-oldest --priority 2
policy set cap ^job --operator --max-bytes 1MiB
mailbox create parked
mailbox create job.a
mailbox update job.a --overflow reject
publish job.a fails waits
consume job.a --count 1 --exec "exit 65"
mailbox create history --retain 7d
publish history settled open
consume history --count 1
"""
ARGUMENTS = {'x-overflow': 'reject-publish', 'x-queue-mode': 'lazy'}
SITE = definitions(
    [hashed('app@corp', tags='management'), hashed('seen', method='sha512'), hashed('guest', tags='monitoring')],
    [(name, 'site', '^app', '^app|^amq', '^app') for name in ('app@corp', 'seen')],
    vhosts=[{'name': 'site'}],
    queues=[{'name': 'app:in', 'vhost': 'site', 'durable': True, 'arguments': ARGUMENTS}],
    policies=[{'name': 'short', 'vhost': 'site', 'pattern': '^app', 'apply-to': 'classic_queues',
               'definition': {'max-length': 1}}])


class Release(release_0_2_test.Release):
    release = earlier.V0_3
    holds_messages_for_backups = False
    test_a_rolling_upgrade_is_refused_and_a_stop_of_all_works = None

    def store(self, cluster):
        node = cluster.nodes[0]
        for line in SETUP.strip().splitlines():
            cluster.cli(line, **self.old)
        cluster.cli('definitions apply -', input=SITE, **self.old)
        self.assertEqual(node.http('/api/vhosts/empty', method='PUT')[0], 201)
        node.pika(login('seen'), virtual_host='site').close()
        harness.until(lambda: cluster.json('user show seen')['keys'][0]['label'].count('.') != 2, 'a key for the hash')
        harness.until(lambda: cluster.cli('mailbox peek parked').stdout, 'a dead letter')
        for line in ('backup earlier', 'mailbox delete history', 'restore earlier --mailbox history'):
            cluster.cli(line, **self.old)
        super().store(cluster)
        self.in_force = self.settings(cluster)

    def settings(self, cluster):
        shown = [cluster.json('mailbox show', name, **self.old) for name in ('job.a', 'vh.site.app_3ain')]
        return cluster.json('policy list', **self.old), [m['origins'] for m in shown]

    def read_back(self, cluster, routed):
        super().read_back(cluster, routed)
        self.assertEqual(self.settings(cluster), self.in_force)
        self.assertEqual(cluster.json('mailbox redrive parked')['moved'], 1)  # its origin is verified
        self.assertEqual(bodies(cluster.consume('job.a', 2)), ['waits', 'fails'])
        self.assertEqual(cluster.json('restore earlier --mailbox history')['restored'], 0)
        self.read_back_site(cluster)

    def read_back_site(self, cluster):
        node = cluster.nodes[-1]
        self.assertEqual(bodies(cluster.consume('history', 1)), ['open'])
        cluster.cli('subscription create history replay --from first')
        self.assertEqual(bodies(cluster.consume('history', 2, '--subscription', 'replay')), ['settled', 'open'])
        cluster.cli('mailbox create job.b')
        cluster.cli('publish job.b 1 2 3')
        cluster.cli('publish job.b 4')
        self.assertEqual(bodies(cluster.consume('job.b', 3)), ['2', '3', '4'])
        self.assertIn('empty', [host['name'] for host in json.loads(node.http('/api/vhosts')[1])])
        queue = json.loads(node.http('/api/queues/site/app:in', login('app@corp'))[1])
        self.assertEqual((queue['policy'], {key: queue['arguments'][key] for key in ARGUMENTS}), ('short', ARGUMENTS))
        with node.pika(login('seen'), virtual_host='site') as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish('', 'app:in', 'fits')
            with self.assertRaises(pika.exceptions.NackError):
                channel.basic_publish('', 'app:in', 'too many')
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '403'):
                channel.queue_declare('other')

    def test_its_backup_is_restored_by_both_command_lines(self):
        old = self.old_cluster(1)
        self.store(old)
        old.cli('backup whole', **self.old)
        self.assertEqual(old.json('backup by_new')['may_lack_moved'], not self.holds_messages_for_backups)
        old.kill()
        for folder, how in (('whole', {}), ('whole', self.old), ('by_new', {})):
            new = self.start(tls=True)
            new.cli('restore', old.folder / folder, **how)
            self.assertEqual(self.settings(new)[0], self.in_force[0])
            self.assertCountEqual(bodies(new.consume('orders', 199)), release_0_1_test.NUMBERS[101:])
            self.assertEqual(bodies(new.consume('mail', 2)), ['high', 'low'])
            self.assertEqual(new.json('mailbox show mail')['partitions'][0]['scheduled'], 1)
            self.read_back_amqp(new['n1'])
            self.read_back_site(new)

    def test_a_first_byte_cap_counts_the_bodies_that_it_stored(self):
        cluster = self.old_cluster(1)
        with cluster['n1'].pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare('filled', durable=True)
            for _ in range(300):
                channel.basic_publish('', 'filled', 'x' * 100)
        cluster['n1'].stop()
        cluster['n1'].program = harness.MAILROOMD
        cluster.start()
        cluster.cli('policy set cap filled --max-bytes 10000')

        def ready():
            return cluster.json('mailbox show filled')['partitions'][0]['subscriptions'][0]['ready']
        harness.until(lambda: ready() <= 100, 'the cap')
        self.assertEqual(ready(), 100)

    def test_settings_stay_until_a_declaration_supplies_its_choice(self):
        cluster = self.old_cluster(2)

        def declare(node, name):
            with cluster[node].pika() as connection:
                connection.channel().queue_declare(name, durable=True,
                                                   arguments={'x-overflow': 'reject-publish', 'note': 'x' * 1100})

        def shown(name):
            mailbox = cluster['n2'].json('mailbox show', name, **self.old)
            return mailbox['overflow'], mailbox['dead_letter_on']
        cluster.cli('policy set cap . --max-messages 3 --dead-letter-exchange amq.fanout', **self.old)
        declare('n2', 'old')
        cluster['n1'].cli('node upgrade --binary next n1')
        declare('n1', 'mixed')
        declare('n1', 'old')
        self.assertEqual((shown('old'), shown('mixed')), (('drop-oldest', []), ('reject', [])))
        file = json.dumps({'rabbit_version': '4.2.0', 'exchanges': [{'name': 'in', 'type': 'fanout'}],
                           'policies': [{'name': 'p', 'pattern': '^in', 'definition': {'alternate-exchange': 'rest'}}]})
        alternate = 'policy set rest ^x --alternate rest'
        for node in cluster.nodes:
            self.assertEqual(node.json(alternate, check=False)['error']['code'], 'VERSION')
            node.cli('definitions apply -', input=file)
        cluster['n2'].cli('node upgrade --binary next n2')
        self.wait_for_new_features(cluster)
        cluster.cli(alternate)
        cluster.cli('policy set rest ^y', **self.old)
        self.assertIn('alternate-exchange', cluster.cli('policy list').stdout)
        cluster.cli('definitions apply -', input=file)
        self.assertEqual(shown('old'), ('drop-oldest', []))
        declare('n2', 'old')
        self.assertEqual(shown('old'), ('reject', []))

    def test_exports_and_backups_of_its_data_give_equal_settings(self):
        source = self.old_cluster(1)
        strategy = {'x-dead-letter-strategy': 'at-least-once'}
        queues = {'plain': {}, 'chosen': {}, 'capped': {}, 'strategy': strategy,
                  'own': {**strategy, 'x-dead-letter-exchange': 'amq.direct'}}

        def declare(cluster):
            with cluster['n1'].pika() as connection:
                for name, arguments in queues.items():
                    connection.channel().queue_declare(name, durable=True, arguments=arguments)

        def shown(cluster):
            mailboxes = {name: cluster.json('mailbox show', name) for name in queues}
            return {name: (m['overflow'], m['dead_letter_on'], m['origins']) for name, m in mailboxes.items()}

        def reject_one(cluster, name):
            cluster.cli('publish', name, 'x')
            cluster.cli(f'consume {name} --count 1 --exec "exit 65"')

        def check(line, **how):
            with self.subTest(line):
                copy = self.start(tls=True)
                copy.cli(line, **how)
                self.assertEqual(shown(copy), expected)
                for name in 'own', 'strategy':
                    reject_one(copy, name)
                    harness.until(lambda: not copy.json('mailbox show', name)['partitions'][0]['messages'], 'a drop')
                declare(copy)
                reject_one(copy, 'own')
                harness.until(lambda: 'no binding matches' in copy.cli('explain own', check=False).stdout, 'a wait')
                copy.kill()
        declare(source)
        source.cli('policy set all . --max-messages 9 --ack-timeout 2h --dead-letter-exchange amq.fanout', **self.old)
        source.cli('policy set cap ^capped --operator --dead-letter-on expired', **self.old)
        expected = shown(source)
        source.cli('backup by_old', **self.old)
        check(f'restore {source.folder}/by_old')

        source.cli('mailbox update chosen --overflow reject --ack-timeout 30m', **self.old)
        expected = shown(source)
        source.cli('backup before')
        export = source.cli('definitions export --json').stdout
        self.assertEqual(source.json('definitions apply -', input=export, **self.old)['changes'], [])
        self.old_cluster(1).cli('restore', source.folder / 'before', **self.old)
        check('definitions apply -', input=export)

        source.cli('node upgrade --binary next n1')
        self.wait_for_new_features(source)
        source.cli('backup after')
        check(f'restore {source.folder}/after')

    def test_saved_messages_and_a_large_table_of_bindings_stay(self):
        cluster = self.old_cluster(1)
        bindings = [{'mailbox': 'frames', 'key': f'{i:0250}', 'headers': {'h': f'{i:0900}'}} for i in range(1000)]
        cluster.cli('definitions apply -', **self.old, input=json.dumps({
            'mailboxes': {'frames': {'durability': 'none'}},
            'exchanges': {'wide': {'type': 'headers', 'bindings': bindings}}}))
        cluster.cli('publish frames saved', **self.old)
        cluster.cli('node upgrade --binary next n1', **self.old)
        self.wait_for_new_features(cluster)
        cluster.cli(f'publish k routed --exchange wide --header h={999:0900}', **self.old)
        self.assertEqual(bodies(cluster.consume('frames', 2)), ['saved', 'routed'])

    def test_amqp_connections_stay_through_an_upgrade_and_the_way_back(self):
        cluster = self.old_cluster(2)
        node, channels = cluster['n1'], []
        shutil.copy(self.release.mailroomd, cluster.folder / 'previous')
        node.cli('mailbox create q')
        for binary in ('next', 'previous'):
            channels.append(node.pika().channel())
            channels[-1].confirm_delivery()
            node.cli('node upgrade n1 --binary', binary)
            for channel in channels:
                channel.basic_publish('', 'q', binary)
        self.assertEqual(bodies(cluster.consume('q', 3)), ['next', 'previous', 'previous'])

    def before_upgrade(self, cluster, node):
        """Nothing that worked is refused while the nodes have different releases."""
        for through in cluster.nodes:
            for how in (self.old, {}):
                for line in ('mailbox create passing --priorities 3', 'exchange bind front passing --key pass',
                             'publish pass x --exchange front --id a --delay 1ms', 'mailbox export passing',
                             'policy set passing ^passing --ttl 1h', 'policy delete passing', 'backup passing',
                             'mailbox purge passing', 'mailbox delete passing'):
                    through.cli(line, **how)

    def use_amqp_1_0(self, node):
        connection = node.proton()
        replies = connection.create_receiver(None, dynamic=True)
        connection.create_sender(replies.remote_source.address).send(proton.Message('x', priority=7, ttl=3600))
        replies.drain(5)
        connection.wait(lambda: not replies.credit)
        self.assertEqual(replies.receive().priority, 7)
        connection.close()
        harness.until(lambda: 'reply.' not in node.cli('mailbox list').stdout, 'the end of the dynamic node')

    def test_three_nodes_upgrade_under_load(self):
        cluster = self.old_cluster(3)
        self.store(cluster)
        loads = {name: cluster.background(f'bench both {name} --partitions 3 --rate 40 --verify', program=program)
                 for name, program in (('old', self.release.mailroom), ('new', harness.MAILROOM))}

        def acked(name):
            return sum(s['acked'] for p in cluster.json('mailbox show', name)['partitions'] for s in p['subscriptions'])
        for node in cluster.nodes:
            for name in loads:
                before = harness.until(lambda: acked(name), 'the load')
                harness.until(lambda: acked(name) > before, 'more load')
            self.before_upgrade(cluster, node)
            cluster.cli('node upgrade --binary next', node.name, **self.old)
            node.program = harness.MAILROOMD
            self.publish(node, node.name)
            self.use_amqp_1_0(node)
        self.wait_for_new_features(cluster)
        for load in loads.values():
            load.send_signal(signal.SIGINT)
            result = json.loads(load.communicate(timeout=harness.PATIENCE)[0])
            self.assertEqual((result['failed'], result['lost'], result['duplicates']), (0, 0, 0))
            self.assertEqual(result['delivered'], result['receipted'])
        cluster.restart()
        self.read_back(cluster, ['before', 'n1', 'n2', 'n3'])

    def test_a_node_can_go_back_until_all_are_upgraded(self):
        cluster = self.old_cluster(3)
        for node in cluster.nodes[:2]:
            node.program = harness.MAILROOMD
        cluster.restart()
        self.store(cluster)
        for node in cluster.nodes:
            node.stop()
            node.program = self.release.mailroomd
        cluster.start()
        self.read_back(cluster, ['before'])


class Programs(release_0_2_test.Programs):
    release = earlier.V0_3


if __name__ == '__main__':
    harness.main()
