# SPDX-License-Identifier: Apache-2.0
"""One full node of three is no worse than a dead one, while the others have clear room."""
import harness
import network
import small_disks
from harness import until
from small_disks import MIB, await_caught_up, await_no_room


class FullFollower(harness.Case):
    def fill(self, node, leave=0):
        small_disks.fill(node, leave)
        until(lambda: node.metric('mailroom_disk_full'), f'{node} to notice')

    def expect_refusal(self, client, mailbox):
        until(lambda: client.json('publish', mailbox, 'x', '--timeout', '5s', check=False)
              .get('error', {}).get('code') == 'DISK_FULL', 'DISK_FULL')

    def test_the_others_go_on_with_disks_that_are_70_percent_full(self):
        cluster = small_disks.start(self, 100, 100, 100)
        full = cluster.controller()
        cluster.cli('mailbox create q --partitions 3')
        for node in cluster.nodes:
            small_disks.fill(node, 30 * MIB)
        self.fill(full)
        small_disks.publish(full, 'q', 8)
        until(lambda: full not in [cluster.leader('q', i) for i in range(3)], 'the leaders to move')

        blocked = []
        with full.pika() as connection:
            connection.add_on_connection_blocked_callback(lambda *event: blocked.append(event))
            channel = connection.channel()
            channel.confirm_delivery()
            for name, options in ('durable', {'durable': True}), ('private', {'exclusive': True}):
                channel.queue_declare(name, **options)
                channel.basic_publish('', name, b'x')
                self.assertEqual(until(lambda: channel.basic_get(name, auto_ack=True)[2]), b'x')
                self.assertIsNot(cluster.leader(name), full)
            connection.process_data_events()
        self.assertEqual(blocked, [])

        await_no_room(cluster, 'q', full)
        nodes = cluster.json('cluster status')['nodes']
        self.assertEqual([n['name'] for n in nodes if n['may_go']], [full.name])
        small_disks.remove_filler(full)
        await_caught_up(cluster, 'q', full)
        cluster.leader('q').kill()
        full.cli('bench consume q --count 128')

    def test_it_returns_when_the_messages_are_consumed(self):
        cluster = small_disks.start(self, 200, 200, 40)
        cluster.cli('mailbox create q --partitions 3')
        small_disks.publish(cluster, 'q', 60)
        await_no_room(cluster, 'q', cluster['n3'])
        harness.allow(r'n3 q/\d erased')  # n3 may need the room of its outdated copies
        cluster.cli('bench consume q --count 960')
        await_caught_up(cluster, 'q', cluster['n3'])
        until(lambda: small_disks.free(cluster['n3']) > 20 * MIB, 'free space')

    def test_its_wait_ends_if_a_new_leader_sends_the_log(self):
        cluster = small_disks.start(self, 64, 64, 64)
        full = cluster['n3']
        self.fill(full, 3 * MIB)
        cluster.cli('mailbox create q')
        cluster.cli('publish q x')
        await_no_room(cluster, 'q', full)
        cluster.leader('q').kill()
        self.assertEqual(cluster.consume('q', 1)[0]['body'], 'x')
        cluster.start()
        await_caught_up(cluster, 'q', full)

    def test_publishes_are_refused_if_the_majority_needs_it(self):
        cluster = small_disks.start(self, 64, 64, 64)
        full = cluster['n3']
        self.fill(full, 3 * MIB)
        for name in 'ab':
            cluster.cli('mailbox create', name)
            small_disks.publish(cluster, name, 4)
        await_no_room(cluster, 'b', full)
        cluster.leader('a').kill()  # probably a follower of b
        for name in 'ab':
            self.expect_refusal(cluster, name)
            self.assertIn('start the nodes that are down', await_no_room(cluster, name, full)['advice'])
        small_disks.remove_filler(full)
        for name in 'ab':
            cluster.cli(f'bench consume {name} --count 64')
            until(lambda: cluster.cli('publish', name, 'x'), 'room')

    def test_it_is_not_left_behind_for_the_last_bytes(self):
        cluster = small_disks.start(self, 64, 64, 64)
        cluster.cli('mailbox create q')
        cluster.cli('publish q first')
        small_disks.fill(cluster['n2'], 6 * MIB)
        until(lambda: cluster['n2'].metric('mailroom_disk_reserved_bytes') and
              cluster['n2'].metric('mailroom_disk_free_bytes') < 8 * MIB, 'n2 to notice')
        self.fill(cluster['n3'], 2 * MIB)
        self.expect_refusal(cluster, 'q')
        self.assertEqual(cluster.consume('q', 1)[0]['body'], 'first')
        await_caught_up(cluster, 'q', cluster['n3'])


if __name__ == '__main__':
    network.main()
