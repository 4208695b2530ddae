# SPDX-License-Identifier: Apache-2.0
"""Asides give way only in a shortage that asides have caused, and then by no more than is missing."""
import json

import harness
import network
import small_disks
from asides import Steps
from harness import until
from small_disks import MIB

SIZE = 100000
UNDER_WAY_BYTES = 4 * MIB


class Shortage(Steps):
    def fail_jobs(self, host, queue, count, size=10):
        """Publishes jobs in batches of their own, rejects them, and waits until they have left their mailbox.

        Letters that lag behind are a backlog, which may fill a small disk. So only a few are under way at a time."""
        mailbox = queue if host == '/' else f'vh.{host}.{queue}'
        dead = self.count(mailbox, 'dead')
        node = self.cluster.running()[0]
        with node.pika(virtual_host=host, blocked_connection_timeout=harness.PATIENCE) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for number in range(dead, dead + count):
                channel.basic_publish('', queue, str(number).zfill(size))
                channel.basic_reject(until(lambda: channel.basic_get(queue)[0]).delivery_tag, requeue=False)
                if (number + 1) % max(UNDER_WAY_BYTES // size, 1) == 0:
                    self.await_letters(mailbox, number + 1)
        self.await_letters(mailbox, dead + count)

    def await_letters(self, mailbox, dead):
        until(lambda: self.count(mailbox, 'dead') == dead, f'{dead} letters')

    def letters(self, mailbox):
        return self.count(f'{mailbox}.aside', 'ready')

    def dropped(self, mailbox):
        return self.count(f'{mailbox}.aside', 'dropped')

    def await_warning(self, mailbox, cause):
        def events():
            lines = self.cluster.cli('--json events --mailbox', f'{mailbox}.aside').stdout.splitlines()
            return [json.loads(line) for line in lines]
        event = until(lambda: next((e for e in events() if cause in e['text']), None), 'the warning')
        self.assertEqual(event['level'], 'warn')

    def let_asides_give_way(self):
        """Returns when the aside of a further host has dropped a letter, so the others have had the time for that."""
        host = f'witness{len(self.names())}'
        self.do(f'vhost create {host} --max-messages 3', f'mailbox create vh.{host}.jobs')
        self.fail_jobs(host, 'jobs', 4)
        until(lambda: self.dropped(f'vh.{host}.jobs'), 'a drop')


class Hosts(Shortage):
    def setUp(self):
        super().setUp()
        self.cluster = self.start(config={'shards': 2})

    def test_a_backlog_takes_no_letter_and_has_the_whole_limit(self):
        self.do('vhost create shop --max-messages 100', 'mailbox create vh.shop.payments',
                'mailbox create vh.shop.mail')
        self.fail_jobs('shop', 'payments', 90)
        for _ in range(10):
            self.do('publish vh.shop.mail waits --count 10')
        self.let_asides_give_way()
        self.assertIn('max-messages', self.do('--timeout 1s publish vh.shop.mail more', check=False).stderr)
        self.assertEqual(self.letters('vh.shop.payments'), 90)

    def test_the_largest_aside_loses_exactly_what_is_missing(self):
        self.do('vhost create shop --max-messages 100', *(f'mailbox create vh.shop.{name}' for name in 'abc'))
        for queue, count in ('a', 70), ('b', 20), ('c', 30):
            self.fail_jobs('shop', queue, count)
        until(lambda: self.dropped('vh.shop.a') >= 20, 'the drops')
        self.await_warning('vh.shop.a', 'max-messages')
        self.assertEqual([self.letters(f'vh.shop.{name}') for name in 'abc'], [50, 20, 30])
        self.assertEqual([int(body) for body in self.bodies('vh.shop.a.aside')], list(range(20, 70)))

    def test_a_large_old_letter_makes_room_for_many_small_ones(self):
        self.do('vhost create shop --max-bytes 100KiB', 'mailbox create vh.shop.jobs')
        self.fail_jobs('shop', 'jobs', 3, size=30000)
        self.fail_jobs('shop', 'jobs', 50, size=1000)
        self.await_warning('vh.shop.jobs', 'max-bytes')
        self.assertEqual(self.letters('vh.shop.jobs'), 52)

    def test_a_host_full_of_small_jobs_fits_into_its_asides(self):
        self.do('vhost create shop --max-bytes 40KiB', 'mailbox create vh.shop.jobs')
        self.fail_jobs('shop', 'jobs', 500)
        self.let_asides_give_way()
        self.assertEqual(self.letters('vh.shop.jobs'), 500)

    def test_a_backup_from_after_a_lowering_is_restored_whole(self):
        self.do('mailbox create vh.shop.jobs')
        self.fail_jobs('shop', 'jobs', 100)
        self.do('vhost update shop --max-messages 10', 'backup saved', 'vhost delete shop --yes', 'restore saved')
        self.let_asides_give_way()
        self.assertEqual(self.letters('vh.shop.jobs'), 100)

    def test_after_a_lowering_asides_only_stop_growing(self):
        self.do('mailbox create vh.shop.jobs')
        self.fail_jobs('shop', 'jobs', 100)
        self.do('vhost update shop --max-messages 10')
        for _ in range(2):
            self.let_asides_give_way()
            self.assertEqual(self.letters('vh.shop.jobs'), 100)
            self.cluster.restart()
        self.fail_jobs('shop', 'jobs', 30)
        until(lambda: self.dropped('vh.shop.jobs') >= 30, 'the drops')
        self.assertEqual(self.letters('vh.shop.jobs'), 100)

    def test_after_a_lowering_a_redriven_job_may_fail_again(self):
        self.do('mailbox create vh.shop.jobs')
        self.fail_jobs('shop', 'jobs', 100)
        self.do('vhost update shop --max-messages 10')
        for dead in 108, 116, 124:
            self.do('mailbox redrive vh.shop.jobs.aside --count 8')
            self.reject('vh.shop.jobs', 8)
            until(lambda: self.count('vh.shop.jobs', 'dead') == dead, 'the letters')
        self.let_asides_give_way()
        self.assertEqual(self.letters('vh.shop.jobs'), 100)
        self.do('mailbox purge vh.shop.jobs.aside')
        self.fail_jobs('shop', 'jobs', 30)
        until(lambda: self.letters('vh.shop.jobs') == 10, 'the new limit')


class Memory(Shortage):
    def setUp(self):
        super().setUp()
        self.cluster = self.start(config={'limits': {'memory': '64MiB', 'message': '1MiB'}})
        self.do('vhost create shop --max-bytes 1GiB',  # the limit prevents merging
                'mailbox create vh.shop.jobs', 'mailbox create vh.shop.small')
        self.fail_jobs('shop', 'small', 3)

    def fill_share(self, mailbox):
        self.do(f'mailbox create {mailbox} --durability none')
        publish = f'--timeout 1s publish {mailbox} {"x" * SIZE} --count 20'
        until(lambda: self.do(publish, check=False).returncode, 'a full share')

    def test_a_backlog_takes_no_letter(self):
        self.fail_jobs('shop', 'jobs', 2000)
        self.fill_share('vh.shop.live')
        self.let_asides_give_way()
        self.assertEqual(self.dropped('vh.shop.jobs'), 0)

    def test_an_aside_that_fills_its_share_stops_no_publisher(self):
        for host in 'one', 'two':  # they leave a small share
            self.fill_share(f'vh.{host}.live')
        self.fail_jobs('shop', 'jobs', 1000)
        while not self.dropped('vh.shop.jobs'):
            self.assertLess(self.letters('vh.shop.jobs'), 20000)
            self.fail_jobs('shop', 'jobs', 1000)
        self.await_warning('vh.shop.jobs', 'limits.memory')
        self.assertGreater(self.letters('vh.shop.jobs'), 500)
        self.assertEqual(self.letters('vh.shop.small'), 3)


class Disks(Shortage):
    def start_on_disks(self, *sizes):
        self.cluster = small_disks.start(self, *sizes, config={'shards': 2})
        self.do('mailbox create jobs', 'mailbox create small')
        self.fail_jobs('/', 'small', 3)

    def test_another_program_takes_no_letter(self):
        self.start_on_disks(100)
        node = self.cluster['n1']
        self.fail_jobs('/', 'jobs', 70 * MIB // SIZE, SIZE)

        def is_refused():
            small_disks.fill(node, leave=4 * MIB)  # again, because the node may have freed some space
            return 'disk' in self.do('--timeout 3s publish jobs x', check=False).stderr
        for _ in range(2):
            until(is_refused, 'a full disk')
            self.cluster.restart()
        small_disks.remove_filler(node)
        until(lambda: self.do('publish small x'), 'room')
        self.let_asides_give_way()
        self.assertEqual(self.dropped('jobs'), 0)

    def test_a_backlog_takes_no_letter(self):
        self.start_on_disks(120)
        self.fail_jobs('/', 'jobs', 70 * MIB // SIZE, SIZE)
        until(lambda: small_disks.publish(self.cluster, 'small', 4, check=False).returncode, 'a full disk')
        self.do('mailbox purge small')
        until(lambda: self.do('publish small x'), 'room')
        self.let_asides_give_way()
        self.assertEqual(self.dropped('jobs'), 0)

    def fill_with_failed_jobs(self, usable_mib):
        self.fail_jobs('/', 'jobs', usable_mib * 3 // 2 * MIB // SIZE, SIZE)
        self.await_warning('jobs', 'disk')
        self.assertGreater(self.letters('jobs') * SIZE, usable_mib * MIB * 0.6)
        self.assertEqual(self.letters('small'), 3)

        def has_margin():
            """The last jobs may have used up the margin, and only the next shortage makes a new one."""
            if all(small_disks.free(node) > usable_mib * MIB // 8 for node in self.cluster.nodes):
                return True
            self.fail_jobs('/', 'jobs', MIB // SIZE, SIZE)
            return False
        until(has_margin, 'a margin', timeout=2 * harness.PATIENCE)

    def test_an_aside_that_fills_the_disk_stops_no_publisher(self):
        self.start_on_disks(100)
        self.fill_with_failed_jobs(100)

    def test_a_smaller_aside_in_another_shard_loses_nothing(self):
        self.start_on_disks(100)
        self.fail_jobs('/', 'small', 25 * MIB // SIZE, SIZE)
        self.fail_jobs('/', 'jobs', 100 * MIB // SIZE, SIZE)
        self.await_warning('jobs', 'disk')
        self.assertEqual(self.dropped('small'), 0)

    def test_an_aside_that_fills_the_rest_of_a_disk_stops_no_publisher(self):
        self.start_on_disks(160)
        small_disks.fill(self.cluster['n1'], leave=100 * MIB)
        self.fill_with_failed_jobs(100)

    def test_the_leader_makes_room_for_a_majority(self):
        self.start_on_disks(100, 100, 400)
        self.fill_with_failed_jobs(100)


if __name__ == '__main__':
    network.main()
