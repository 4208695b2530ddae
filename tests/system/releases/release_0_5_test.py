# SPDX-License-Identifier: Apache-2.0
"""Release 0.5.0 keeps working: the tests of the earlier releases, its shared bodies, switched dispatch and policies of
streams. Its nodes also run beside those of this release."""

import json
import random

import pika

import harness
import earlier
import release_0_4_test

SETUP = """
mailbox create switched
mailbox update switched --dispatch least-loaded
mailbox create by-policy
policy set loaded ^by-policy --dispatch least-loaded
mailbox create lengthened --stream --retain 1d
policy set bounded ^lengthened --apply-to streams --operator --retain 1GiB --yes
"""
LONGER = {'pattern': '^lengthened', 'apply-to': 'streams', 'definition': {'max-age': '30D'}}
COPIES = [f'copy{i}' for i in range(4)]
SHARED_BODY = random.Random(1).randbytes(50_000)  # large enough for a shard to store only one copy


class Release(release_0_4_test.Release):
    release = earlier.V0_5

    def store(self, cluster):
        for line in SETUP.strip().splitlines():
            cluster.cli(line, **self.old)
        status, text = cluster.nodes[0].http('/api/policies/%2F/longer', method='PUT', data=json.dumps(LONGER).encode(),
                                             headers={'Content-Type': 'application/json'})
        self.assertEqual(status, 201, text)
        with cluster.nodes[0].pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.exchange_declare('copies', 'fanout', durable=True)
            for queue in COPIES:
                channel.queue_declare(queue, durable=True, arguments={'x-dispatch': 'least-loaded'})
                channel.queue_bind(queue, 'copies')
            channel.basic_publish('copies', '', SHARED_BODY, pika.BasicProperties(delivery_mode=2))
        cluster.consume(COPIES[0], 1, **self.old)
        super().store(cluster)

    def read_back_site(self, cluster):
        super().read_back_site(cluster)
        for name in 'switched', 'by-policy', COPIES[0]:
            self.assertEqual(cluster.json('mailbox show', name)['dispatch'], 'least-loaded', name)
        stream = cluster.json('mailbox show lengthened')
        self.assertEqual((stream['retain_ms'], stream['retain_bytes']), (30 * 86_400_000, 1 << 30))
        with cluster.nodes[-1].pika() as connection:
            channel = connection.channel()
            for queue in COPIES[1:]:
                body = harness.until(lambda: channel.basic_get(queue, auto_ack=True)[2], f'the message of {queue}')
                self.assertTrue(body == SHARED_BODY, queue)
            self.assertIsNone(channel.basic_get(COPIES[0])[0])


class Programs(release_0_4_test.Programs):
    release = earlier.V0_5


class Drops(harness.Case):
    def test_a_new_leader_reports_beside_old_followers(self):
        earlier.V0_5.build()
        cluster = self.start(3, program=earlier.V0_5.mailroomd)
        new, old, old_cli = cluster['n1'], cluster['n2'], {'program': earlier.V0_5.mailroom}
        new.program = harness.MAILROOMD
        new.restart()
        cluster.wait()
        cluster.cli('mailbox create q --partitions 6 --max-deliveries 1 --durability none --route key')
        # A node that has just come back may get no partition until the cluster balances.
        harness.until(lambda: any(part['leader'] == new.name for part in new.json('mailbox show q')['partitions']),
                      'a partition that the new release leads')
        cluster.cli('cluster balance pause')
        for key in range(40):
            cluster.cli(f'publish q x --key {key}')
        cluster.cli('consume q --count 40 --exec "exit 1"', check=False)
        harness.until(lambda: '(max-deliveries)' in old.cli('events', **old_cli).stdout, 'the event')
        self.assertIn('exhausted', [finding['code'] for finding in new.json('explain q')['findings']])
        self.assertTrue(old.json('explain q', **old_cli)['moving'])
        self.assertNotRegex(''.join(node.log() for node in cluster.nodes), 'unexpected frame|unknown frame')


if __name__ == '__main__':
    harness.main()
