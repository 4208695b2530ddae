# SPDX-License-Identifier: Apache-2.0
"""Release 0.4.0 keeps working: the tests of the earlier releases, and its streams, tenants, standby sites and
backups. Its nodes also run beside those of this release."""

import json
import shutil

import pika

import harness
import earlier
import release_0_3_test
import two_sites
from harness import bodies
from two_sites import await_safe_point, promote

SETUP = """
vhost create bank --max-queues 2 --max-bytes 1GiB --max-connections 50 --default-queue-type quorum
mailbox create events --stream --retain 7d
subscription create events billing
policy set history ^events --apply-to streams --retain 3d --yes
publish events a b c
consume events --subscription billing --count 1 --credit 1
"""
STREAM = {'x-queue-type': 'stream', 'x-max-age': '7D', 'x-max-length-bytes': 10 ** 9}


class Release(release_0_3_test.Release):
    release = earlier.V0_4
    holds_messages_for_backups = True
    # These are about what only 0.3.0 failed to record.
    test_settings_stay_until_a_declaration_supplies_its_choice = None
    test_exports_and_backups_of_its_data_give_equal_settings = None

    def store(self, cluster):
        self.store_streams(cluster)
        super().store(cluster)

    def read_back_site(self, cluster):
        super().read_back_site(cluster)
        self.read_back_streams(cluster.nodes[-1])

    def store_streams(self, cluster):
        for line in SETUP.strip().splitlines():
            cluster.cli(line, **self.old)
        with cluster.nodes[0].pika(virtual_host='bank') as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare('ledger', durable=True, arguments=STREAM)
            channel.queue_declare('transfers', durable=True)
            channel.basic_publish('', 'transfers', 'due')
            for region in ('eu', 'us', 'eu'):
                headers = {'x-stream-filter-value': region}
                channel.basic_publish('', 'ledger', region, pika.BasicProperties(headers=headers))
        self.streams = self.describe_streams(cluster.nodes[0])

    def describe_streams(self, node):
        """The history with its offsets and times, the retention in force, and the tenant's limits."""
        history = node.consume('events', 3, '--from', 'first', **self.old)
        shown = [node.json('mailbox show', name, **self.old) for name in ('events', 'vh.bank.ledger')]
        return ([(m['offset'], m['time'], m['body']) for m in history],
                [(m['retain_ms'], m['retain_bytes']) for m in shown],
                node.json('vhost show bank', **self.old)['limits'])

    def read_back_streams(self, node):
        self.assertEqual(self.describe_streams(node), self.streams)
        self.assertEqual(bodies(node.consume('events', 2, '--subscription', 'billing')), ['b', 'c'])
        self.assertEqual(bodies(node.consume('vh.bank.transfers', 1)), ['due'])
        self.assertEqual(json.loads(node.http('/api/queues/bank/transfers')[1])['type'], 'quorum')
        with node.pika(virtual_host='bank') as connection:
            channel = connection.channel()
            channel.queue_declare('ledger', durable=True, arguments=STREAM)
            channel.basic_qos(prefetch_count=10)
            reader = channel.consume('ledger', inactivity_timeout=harness.PATIENCE,
                                     arguments={'x-stream-offset': 'first', 'x-stream-filter': 'eu'})
            self.assertEqual([next(reader)[1].headers['x-stream-offset'] for _ in range(2)], [0, 2])
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, 'limit'):
                connection.channel().queue_declare('third', durable=True)

    def before_upgrade(self, cluster, node):
        super().before_upgrade(cluster, node)
        for through in cluster.nodes:
            for line in ('vhost create passing --max-queues 1', 'mailbox create vh.passing.log --stream',
                         'publish vh.passing.log x', 'consume vh.passing.log --from first --count 1',
                         'vhost delete passing'):
                through.cli(line)

    def old_sites(self):
        sites = self.enterContext(two_sites.Sites(program=self.release.mailroomd, config=lambda node: {
            'upgrade_from': node.cluster.folder, 'failure': {'timeout': '3s'}}))
        shutil.copy(harness.MAILROOMD, sites.folder / 'next')
        self.store_streams(sites)
        await_safe_point(sites.west)
        return sites

    def test_the_data_of_its_standby_are_promoted(self):
        sites = self.old_sites()
        sites.west.nodes[0].stop()
        sites.east.kill()
        sites.west.nodes[0].program = harness.MAILROOMD
        sites.west.start()
        self.assertEqual(promote(sites.west)['missing'], [])
        self.read_back_streams(sites.west.nodes[0])

    def test_sites_of_two_releases_follow_and_switch(self):
        sites = self.old_sites()
        sites.cli('mailbox create jobs')
        for standby in sites.west, sites.east:
            sites.cli('node upgrade --binary next', standby.nodes[0].name, **self.old)
            sites.cli('publish jobs', standby.name)
            await_safe_point(standby)
            sites.cli('site switch', standby.name, **self.old)
            self.assertEqual(sites.await_state('following', standby)['active'], standby.name)
        self.wait_for_new_features(sites)
        await_safe_point(sites.west)
        self.assertEqual(bodies(sites.consume('jobs', 2)), ['west', 'east'])
        self.read_back_streams(sites.east.nodes[0])


class Programs(release_0_3_test.Programs):
    release = earlier.V0_4


if __name__ == '__main__':
    harness.main()
