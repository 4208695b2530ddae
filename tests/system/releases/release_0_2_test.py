# SPDX-License-Identifier: Apache-2.0
"""Release 0.2.0 keeps working: the tests of release_0_1_test.py, and all features that it added."""

import pika

import harness
import earlier
import release_0_1_test
import shown_times
from harness import bodies

SETUP = '''
mailbox create failed
mailbox create mail --priorities 3 --dedup-window 1d --retry-backoff 1ms..1s --max-deliveries 9 --dead-letter failed
mailbox create brief --dead-letter-on expired,overflow --dead-letter-exchange graves --dead-letter-key old
mailbox create grave
mailbox create stuck --dead-letter later
mailbox create lasting --expires 7d
mailbox create unused --auto-delete
mailbox create large
mailbox create rest
subscription create mail paused
subscription pause mail paused
exchange create graves --type direct
exchange bind graves grave --key old
exchange create others --type fanout --internal
exchange bind others rest
exchange create sizes --type headers --alternate others
exchange bind sizes large --header size=large --header customer=new --match any
exchange create front --type topic
exchange bind front sizes --to-exchange --key order.#
cluster balance pause
publish mail rejected
consume mail --count 1 --exec "exit 65"
publish stuck dying
consume stuck --count 1 --exec "exit 65"
publish mail low --ttl 7d
publish mail high --priority 2 --id once
publish mail tomorrow --delay 1d --priority 1
publish brief expired --ttl 1ms
'''
QUORUM = {'x-queue-type': 'quorum', 'x-delivery-limit': 4, 'x-max-length': 50, 'x-overflow': 'reject-publish',
          'x-single-active-consumer': True, 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'tot@shop'}


class Release(release_0_1_test.Data):
    release = earlier.V0_2

    def exported(self, cluster, **how):
        """Everything that is stored, as an export shows it."""
        lines = {name: cluster.cli('mailbox export', name, **how).stdout.splitlines()
                 for name in ('mail', 'failed', 'grave', 'stuck', 'vh.shop.tot_40shop')}
        return {name: [shown_times.loads(line) for line in lines[name]] for name in lines}

    def store(self, cluster):
        for line in SETUP.strip().splitlines():
            cluster.cli(line, **self.old)
        cluster.cli('user create typed --consume vh.shop.* --manage vh.shop.* --publish vh.shop.* --password',
                    input='a long password\n', **self.old)
        with cluster.nodes[0].pika(virtual_host='shop') as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare('tot@shop', durable=True)
            channel.queue_declare('Köln', durable=True, arguments=QUORUM)
            channel.exchange_declare('slow', 'x-delayed-message', durable=True, arguments={'x-delayed-type': 'fanout'})
            channel.queue_bind('Köln', 'slow')
            for body in ('dies', 'stays'):
                channel.basic_publish('slow', '', body)
            channel.basic_publish('slow', '', 'waits', pika.BasicProperties(headers={'x-delay': 86400000}))
            channel.basic_reject(channel.basic_get('Köln')[0].delivery_tag, requeue=False)
        for name in ('failed', 'grave', 'vh.shop.tot_40shop'):
            harness.until(lambda: cluster.json('mailbox show', name)['partitions'][0]['messages'], 'a dead letter')
        super().store(cluster)
        self.messages = self.exported(cluster, **self.old)
        self.declared = cluster.cli('definitions export', **self.old).stdout

    def read_back(self, cluster, routed):
        now = self.exported(cluster, **self.old)
        if shown_times.stepped_s():  # the checksum of a scheduled message covers the time that is shown
            for line in (line for export in (now, self.messages) for lines in export.values() for line in lines):
                if line.get('due'):
                    line['crc'] = None
        self.assertEqual(now, self.messages)
        (cluster.folder / 'declared.yaml').write_text(self.declared)
        before = cluster.cli('definitions export').stdout
        cluster.cli('definitions apply declared.yaml')
        self.assertEqual(cluster.cli('definitions export').stdout, before)
        self.assertTrue(cluster.json('cluster status')['balancing_paused'])
        self.read_back_jobs(cluster)
        self.read_back_amqp(cluster.nodes[-1])
        super().read_back(cluster, routed)

    def read_back_jobs(self, cluster):
        self.assertEqual(cluster.json('publish mail again --id once')['duplicates'], 1)
        self.assertEqual(bodies(cluster.consume('mail', 2)), ['high', 'low'])
        self.assertEqual(cluster.json('mailbox show mail')['partitions'][0]['scheduled'], 1)
        self.assertEqual(cluster.cli('consume mail --subscription paused --wait 100ms').stdout, '')
        cluster.cli('subscription resume mail paused')
        self.assertCountEqual(bodies(cluster.consume('mail', 3, '--subscription', 'paused')),
                              ['high', 'low', 'rejected'])
        letter, = cluster.consume('grave', 1)
        self.assertEqual((letter['body'], letter['headers']['mailroom-dead-reason']), ('expired', 'expired'))
        cluster.cli('mailbox redrive failed --to rest', **self.old)
        self.assertEqual(bodies(cluster.consume('rest', 1)), ['rejected'])
        cluster.cli('mailbox create later')
        self.assertEqual(bodies(cluster.consume('later', 1)), ['dying'])
        for size, mailbox in (('large', 'large'), ('small', 'rest')):
            cluster.cli(f'publish order.new {size} --exchange front --header size={size}', **self.old)
            self.assertEqual(bodies(cluster.consume(mailbox, 1)), [size])

    def read_back_amqp(self, node):
        login = pika.PlainCredentials('typed', 'a long password')
        with node.pika(virtual_host='shop', credentials=login) as connection:
            channel = connection.channel()
            self.assertEqual(channel.queue_declare('Köln', durable=True, arguments=QUORUM).method.message_count, 1)
            self.assertEqual(next(channel.consume('Köln', True, inactivity_timeout=harness.PATIENCE))[2], b'stays')
            channel = connection.channel()
            _, properties, body = next(channel.consume('tot@shop', True, inactivity_timeout=harness.PATIENCE))
            death, = properties.headers['x-death']
            self.assertEqual((body, death['queue'], death['reason']), (b'dies', 'Köln', 'rejected'))

    def test_a_queue_that_is_declared_again_rejects_under_a_length_policy(self):
        cluster = self.old_cluster(1)
        node = cluster['n1']

        def declare():
            channel = node.pika().channel()
            channel.queue_declare('q', durable=True, arguments={'x-overflow': 'reject-publish'})
            return channel
        declare().connection.close()
        node.stop()
        node.program = harness.MAILROOMD
        cluster.start()
        self.wait_for_new_features(cluster)
        cluster.cli('policy set cap ^q --max-messages 1')
        channel = declare()
        channel.confirm_delivery()
        channel.basic_publish('', 'q', 'oldest')
        with self.assertRaises(pika.exceptions.NackError):
            channel.basic_publish('', 'q', 'too many')
        self.assertEqual(bodies(cluster.consume('q', 1)), ['oldest'])


class Programs(release_0_1_test.Programs):
    release = earlier.V0_2

    def test_old_request_and_reply_run_with_both_libraries(self):
        examples = self.release.built / 'client/examples'
        for name, env in (('asks.old', {}), ('asks.new', earlier.with_new_library())):
            self.cluster.cli('mailbox create', name)
            self.cluster.spawn([examples / 'example-reply', name], env=env)
            reply = harness.run([examples / 'example-request', name, 'four'], env={**self.cluster.environment(), **env})
            self.assertEqual(reply.stdout, '4 bytes\n')


if __name__ == '__main__':
    harness.main()
