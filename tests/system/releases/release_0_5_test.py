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


if __name__ == '__main__':
    harness.main()
