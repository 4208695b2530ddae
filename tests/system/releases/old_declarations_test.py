# SPDX-License-Identifier: Apache-2.0
"""Releases before 0.4.0 stored less about a queue. Such queues keep their behaviour until they are declared again."""

import json

import pika

import harness
import earlier
import upgrading
from harness import bodies, until
from trials import amqp091, amqp10, http, run_with_checkpoint
from upgrading import finish, stop_all_and_run

STREAM = {'x-queue-type': 'stream'}
DECLARE_STREAM = (amqp091('queue_declare', queue='@', durable=True, arguments=STREAM),
                  amqp10('PUT', '/queues/@', arguments=STREAM),
                  http('PUT', '/api/queues/%2F/@', durable=True, arguments=STREAM))
TENANTS = 'mail', 'bank', 'shop'


def declare(cluster, name, arguments):
    with cluster['n1'].pika() as connection:
        connection.channel().queue_declare(name, durable=True, arguments=arguments)


class Queues(upgrading.Case):
    def test_a_queue_that_is_declared_again_rejects_under_a_length_policy(self):
        cluster = self.old_cluster(earlier.V0_2)
        declare(cluster, 'q', {'x-overflow': 'reject-publish'})
        stop_all_and_run(cluster)
        cluster.cli('policy set cap ^q --yes --max-messages 1')
        declare(cluster, 'q', {'x-overflow': 'reject-publish'})
        channel = self.enterContext(cluster['n1'].pika()).channel()
        channel.confirm_delivery()
        channel.basic_publish('', 'q', 'oldest')
        with self.assertRaises(pika.exceptions.NackError):
            channel.basic_publish('', 'q', 'too many')
        self.assertEqual(bodies(cluster.consume('q', 1)), ['oldest'])

    def test_a_first_byte_cap_counts_the_stored_bodies(self):
        cluster = self.old_cluster(earlier.V0_3)
        with cluster['n1'].pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare('filled', durable=True)
            for _ in range(300):
                channel.basic_publish('', 'filled', 'x' * 100)
        stop_all_and_run(cluster)
        cluster.cli('policy set cap filled --yes --max-bytes 10000 --overflow drop-oldest')

        def ready():
            return cluster.json('mailbox show filled')['partitions'][0]['subscriptions'][0]['ready']
        until(lambda: ready() <= 100, 'the cap')
        self.assertEqual(ready(), 100)

    def test_settings_stay_until_a_declaration_supplies_its_choice(self):
        cluster = self.old_cluster(earlier.V0_3)
        too_long_to_store = {'x-overflow': 'reject-publish', 'note': 'x' * 1100}

        def shown():
            mailbox = cluster.json('mailbox show old')
            return mailbox['overflow'], mailbox['dead_letter_on']
        cluster.cli('policy set cap . --max-messages 3 --dead-letter-exchange amq.fanout')
        declare(cluster, 'old', too_long_to_store)
        stop_all_and_run(cluster)
        finish(cluster)
        self.assertEqual(shown(), ('drop-oldest', []))
        declare(cluster, 'old', too_long_to_store)
        self.assertEqual(shown(), ('reject', []))

    def test_exports_and_backups_give_equal_settings(self):
        source = self.old_cluster(earlier.V0_3, tls=True)
        strategy = {'x-dead-letter-strategy': 'at-least-once'}
        queues = {'plain': {}, 'chosen': {}, 'capped': {}, 'strategy': strategy,
                  'own': {**strategy, 'x-dead-letter-exchange': 'amq.direct'}}

        def declare_all(cluster):
            for name, arguments in queues.items():
                declare(cluster, name, arguments)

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
                    until(lambda: not copy.json('mailbox show', name)['partitions'][0]['messages'], 'a drop')
                declare_all(copy)
                reject_one(copy, 'own')
                until(lambda: 'no binding matches' in copy.cli('explain own', check=False).stdout, 'a wait')
                copy.kill()
        declare_all(source)
        source.cli('policy set all . --max-messages 9 --ack-timeout 2h --dead-letter-exchange amq.fanout')
        source.cli('policy set cap ^capped --operator --dead-letter-on expired')
        expected = shown(source)
        source.cli('backup by_old')
        check(f'restore {source.folder}/by_old')

        source.cli('mailbox update chosen --overflow reject --ack-timeout 30m')
        expected = shown(source)
        stop_all_and_run(source)
        check('definitions apply -', input=source.cli('definitions export --json').stdout)
        finish(source)
        source.cli('backup after')
        check(f'restore {source.folder}/after')

    def test_saved_messages_and_a_large_table_of_bindings_stay(self):
        cluster = self.old_cluster(earlier.V0_3)
        bindings = [{'mailbox': 'frames', 'key': f'{i:0250}', 'headers': {'h': f'{i:0900}'}} for i in range(1000)]
        cluster.cli('definitions apply -', input=json.dumps({
            'mailboxes': {'frames': {'durability': 'none'}},
            'exchanges': {'wide': {'type': 'headers', 'bindings': bindings}}}))
        cluster.cli('publish frames saved')
        stop_all_and_run(cluster)
        cluster.cli(f'publish k routed --exchange wide --header h={999:0900}')
        self.assertEqual(bodies(cluster.consume('frames', 2)), ['saved', 'routed'])

    def test_streams_that_0_4_has_stored_during_its_trial_are_whole(self):
        earlier.V0_4.build()
        cluster = self.old_cluster(earlier.V0_3, tls=True)
        node, streams = cluster['n1'], ('in-checkpoint', 'in-log')
        for name in streams:
            run_with_checkpoint(node, earlier.V0_4.mailroomd)
            DECLARE_STREAM[0](node, name)
            node.cli('publish', name, 'before')
        for tenant in TENANTS:  # a node that skips the creation of a mailbox mixes up the later ones
            node.cli(f'mailbox create vh.{tenant}.jobs')
            node.cli(f'publish vh.{tenant}.jobs {tenant}')
        node.program = harness.MAILROOMD
        cluster.restart()
        for tenant in TENANTS:
            self.assertEqual(bodies(node.consume(f'vh.{tenant}.jobs', 1)), [tenant])
        for name in streams:
            for way in DECLARE_STREAM:
                way(node, name)  # as programs do at each start
            node.cli('publish', name, 'after')
        stop_all_and_run(cluster)
        for name in streams:
            self.assertEqual(bodies(node.consume(name, 2, '--from', 'first')), ['before', 'after'])


if __name__ == '__main__':
    harness.main()
