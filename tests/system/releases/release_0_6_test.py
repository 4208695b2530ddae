# SPDX-License-Identifier: Apache-2.0
"""Release 0.6.0 keeps working: the tests of the earlier releases, its isolated retries and its dead letters of refused
messages. Its nodes also run beside those of this release."""

import pika

import harness
import earlier
import release_0_5_test
from harness import bodies

SETUP = """
mailbox create isolating --isolate-retries 7s
mailbox create guarded
policy set isolate ^guarded --isolate-retries 9s
mailbox create refused
"""
FORWARDING = {'x-max-length': 1, 'x-overflow': 'reject-publish-dlx', 'x-dead-letter-exchange': '',
              'x-dead-letter-routing-key': 'refused'}


class Release(release_0_5_test.Release):
    release = earlier.V0_6

    def overflow(self, channel, body):
        channel.confirm_delivery()
        with self.assertRaises(pika.exceptions.NackError):
            channel.basic_publish('', 'forwarding', body)

    def store(self, cluster):
        for line in SETUP.strip().splitlines():
            cluster.cli(line, **self.old)
        with cluster.nodes[0].pika() as connection:
            channel = connection.channel()
            channel.queue_declare('forwarding', durable=True, arguments=FORWARDING)
            cluster.cli('publish forwarding fits', **self.old)
            self.overflow(channel, 'before')
        harness.until(lambda: 'before' in cluster.cli('mailbox peek refused').stdout, 'the dead letter')
        super().store(cluster)

    def read_back_site(self, cluster):
        super().read_back_site(cluster)
        for name, window in ('isolating', 7000), ('guarded', 9000):
            self.assertEqual(cluster.json('mailbox show', name)['isolate_retries_ms'], window, name)
        with cluster.nodes[-1].pika() as connection:
            self.overflow(connection.channel(), 'after')
        self.assertEqual(bodies(cluster.consume('refused', 2)), ['before', 'after'])
        self.assertEqual(bodies(cluster.consume('forwarding', 1)), ['fits'])


class Programs(release_0_5_test.Programs):
    release = earlier.V0_6


if __name__ == '__main__':
    harness.main()
