# SPDX-License-Identifier: Apache-2.0
"""A backlog whose batches have merged behaves as before: for operators, under limits, and through failures."""

import shutil
import time
from datetime import datetime

from pika import spec

import harness
import faulty_storage
import lean
import merged
import shown_times
import two_sites
from harness import bodies, until
from merged import BATCH, COUNT

KEYS = 7


def described(number):
    return dict(correlation_id=f'c{number}', content_type='text/plain', delivery_mode=2, timestamp=1700000000 + number,
                headers={'group-id': f'k{number % KEYS}', 'x-deduplication-header': f'id{number}', 'number': number})


def without(messages, *fields):
    return [{name: value for name, value in message.items() if name not in fields} for message in messages]


class Backlog(harness.Case):
    def fill(self, count=1, settings='', **options):
        self.cluster = self.start(count, merged.SCARCE)
        self.do(f'mailbox create q --durability {"written" if count == 1 else "synced"} {settings}')
        merged.publish(self.cluster, 'q', **options)

    def merge(self, count=COUNT):
        self.assertEqual(merged.on_disk(self.cluster.leader('q')), 0, 'memory was ample')
        merged.merge(self.cluster, 'q', count)

    def partition(self):
        return self.cluster.json('mailbox show q')['partitions'][0]

    def peek(self, count=10000):
        """A new leader shows all messages as leased for a moment, so the state is left out."""
        lines = self.do(f'--json mailbox peek q --count {count}').stdout.splitlines()
        return without(map(shown_times.loads, lines), 'state')

    def expect_rest(self, texts, client=None):
        client = client or self.cluster
        self.assertEqual(bodies(client.consume('q', len(texts))), texts)
        self.assertEqual(client.json('mailbox show q')['partitions'][0]['messages'], 0)

    def ack_some(self, wanted, first):
        """Of the first messages, acks those whose number is wanted. Returns the bodies that are left."""
        node = self.cluster.leader('q')
        with node.pika() as connection:
            channel = connection.channel()
            channel.basic_qos(prefetch_count=first)
            deliveries = channel.consume('q', inactivity_timeout=harness.PATIENCE)
            for number, (method, _, _) in list(zip(range(first), deliveries)):
                if wanted(number):
                    channel.basic_ack(method.delivery_tag)
        left = [merged.body(number) for number in range(COUNT) if number >= first or not wanted(number)]
        until(lambda: self.partition()['subscriptions'][0]['ready'] == len(left), 'the acks and returns')
        return left


class Operators(Backlog):
    def test_peek_and_show_stay_the_same(self):
        self.fill(settings='--dedup-window 1h', properties=described)
        node, peeked, shown = self.cluster['n1'], self.peek(), self.partition()
        self.assertEqual(bodies(peeked), merged.bodies())
        self.merge()
        self.assertEqual(self.peek(), peeked)
        self.assertEqual(self.peek(BATCH + 3), peeked[:BATCH + 3])
        self.assertEqual([self.partition()[key] for key in ('messages', 'bytes')], [COUNT, shown['bytes']])
        node.restart()
        self.assertEqual(self.peek(), peeked)
        self.assertEqual(self.partition()['bytes'], shown['bytes'])
        self.assertEqual(without(self.cluster.consume('q', 100), 'attempt', 'redelivered'),
                         without(peeked[:100], 'attempt', 'redelivered', 'body_size'))
        self.assertEqual(self.peek(), peeked[100:])
        self.assertAlmostEqual(self.partition()['bytes'], shown['bytes'] * (COUNT - 100) / COUNT,
                               delta=shown['bytes'] / 100)

    def test_a_partly_settled_backlog_is_backed_up_and_restored(self):
        self.fill(settings='--dedup-window 1h', properties=described)
        self.merge()
        left = self.ack_some(lambda number: number < 100 or number % 3 == 0, BATCH + 200)
        peeked = self.peek()
        self.assertEqual(bodies(peeked), left)
        exported = [line for line in map(shown_times.loads, self.do('mailbox export q').stdout.splitlines())
                    if 'body' in line]
        self.assertEqual([(m['body'], m['time']) for m in exported], [(m['body'], m['time']) for m in peeked])
        folder = self.cluster.folder / 'copy'
        self.do(f'backup {folder}')

        self.cluster = self.start()
        self.do(f'restore {folder}')
        new = 'offset', 'time', 'attempt', 'redelivered'
        self.assertEqual(without(self.peek(), *new), without(peeked, *new))
        self.assertEqual((peeked[0]['key'], peeked[0]['id']), (f'k{100 % KEYS}', 'id100'))
        with self.cluster['n1'].pika() as connection:
            _, properties, _ = connection.channel().basic_get('q')
        self.assertEqual({name: getattr(properties, name) for name in described(100)}, described(100))
        self.expect_rest(left)


class LaterLimits(Backlog):
    def test_a_native_byte_limit_keeps_as_many_messages(self):
        self.fill()
        half = self.partition()['bytes'] // 2
        self.merge()
        self.do(f'mailbox update q --yes --max-bytes {half} --overflow drop-oldest')
        merged.publish(self.cluster, 'q', COUNT, COUNT + 1)
        until(lambda: self.partition()['bytes'] <= half, 'the drops')
        kept = self.partition()['messages']
        self.assertTrue(COUNT / 2 - BATCH <= kept <= COUNT / 2 * 1.01, kept)
        self.expect_rest(merged.bodies(COUNT + 1 - kept, COUNT + 1))

    def test_an_amqp_byte_cap_is_exact(self):
        self.cluster = self.start(1, merged.SCARCE)
        with self.cluster['n1'].pika() as connection:
            connection.channel().queue_declare('q', durable=True)
        merged.publish(self.cluster, 'q')
        self.merge()
        kept = merged.bodies(BATCH + 77)
        self.do(f'policy set cap ^q$ --yes --max-bytes {sum(map(len, kept))} --overflow drop-oldest')
        until(lambda: self.partition()['messages'] <= len(kept), 'the drops')
        self.expect_rest(kept)

    def test_a_ttl_ends_each_message_at_its_own_time(self):
        older, pause_s = BATCH + 100, 3  # the pause lies within a merged batch
        self.fill(end=older)
        time.sleep(pause_s)
        merged.publish(self.cluster, 'q', older)
        self.merge()
        born = [datetime.fromisoformat(message['time']).timestamp() for message in self.peek()]
        ttl_s = time.time() - born[older] + pause_s - 0.5
        self.do('mailbox create dead',
                f'mailbox update q --yes --ttl {ttl_s * 1000:.0f}ms --dead-letter dead --dead-letter-on expired')
        letters = self.cluster.consume('dead', COUNT)
        self.assertEqual(bodies(letters), merged.bodies())
        late = [datetime.fromisoformat(letter['time']).timestamp() - at - ttl_s for letter, at in zip(letters, born)]
        self.assertGreater(min(late), -0.01 - abs(shown_times.stepped_s()))


class VirtualHosts(harness.Case):
    def test_a_byte_limit_stops_merging_and_counts_no_settled_message(self):
        cluster, queue = self.start(1, merged.SCARCE), 'vh.shop.q'
        node = cluster['n1']

        def used_bytes():
            return node.json('vhost show shop')['usage']['bytes']
        node.cli('vhost create shop --max-bytes 1GiB')
        node.cli(f'mailbox create {queue} --durability written')
        merged.press(node)
        node.cli(f'bench publish {queue} --size 32 --window 1 --count {COUNT}')
        stored = node.json('mailbox show', queue)['partitions'][0]['bytes']
        until(lambda: used_bytes() == stored, 'the usage')
        self.assertEqual(merged.on_disk(node), 0)

        node.cli('vhost update shop --max-bytes none --max-messages 1000000')
        merged.await_on_disk(node)
        node.cli('vhost update shop --max-bytes 1GiB')
        left = COUNT - BATCH // 2
        node.cli(f'consume {queue} --count {COUNT - left}', binary=True)
        until(lambda: abs(used_bytes() - stored * left / COUNT) < 2, 'the usage of the unsettled messages')


class Failures(Backlog):
    def test_a_damaged_batch_is_repaired_and_an_erased_follower_is_rebuilt(self):
        harness.allow(r'n. q/0 unreadable')
        self.fill(3)
        self.merge()
        cluster, labels = self.cluster, [merged.body(number).encode() for number in (200, BATCH + 200)]
        cluster.restart()  # proves that the merged batches were synced
        cluster.kill()
        *damaged, erased = cluster.nodes
        for node, label in zip(damaged, labels):
            faulty_storage.flip(node, label)
        shutil.rmtree(erased.data)
        cluster.start()
        merged.await_on_disk(erased)
        for node in cluster.nodes:
            for label in labels:
                faulty_storage.places(node, label)
        until(lambda: all(node['may_go'] for node in cluster.json('cluster status')['nodes']), 'all replicas')
        cluster.leader('q').kill()
        self.expect_rest(merged.bodies())

    def test_ordered_keys_keep_their_order_across_a_failover(self):
        self.fill(3, '--ordered-keys', properties=described)
        self.merge()
        leader = self.cluster.leader('q')
        node = next(node for node in self.cluster.nodes if node is not leader)
        worker = lean.Connection((node.address, node.amqp_port))
        self.addCleanup(worker.drop)
        worker.call(spec.Basic.Consume(queue='q'))
        seen, last_of_key = set(), {}
        while len(seen) < COUNT:
            delivery = worker.reply()
            number = int(delivery.body[4:9])
            last = last_of_key.get(number % KEYS, number % KEYS - KEYS)
            self.assertIn(number, (last, last + KEYS) if delivery.redelivered else (last + KEYS,))
            last_of_key[number % KEYS] = number
            seen.add(number)
            if len(seen) == BATCH + 100:
                leader.kill()
            worker.send(spec.Basic.Ack(delivery.delivery_tag))
        until(lambda: self.partition()['messages'] == 0, 'the last acks')


class Sites(Backlog):
    def promote_and_expect(self, peeked):
        sites = self.cluster
        two_sites.await_safe_point(sites.west)
        merged.await_on_disk(*sites.west.nodes)
        sites.east.kill()
        two_sites.promote(sites.west)
        self.assertEqual(without(self.peek(), 'redelivered'), without(peeked, 'redelivered'))
        self.expect_rest(bodies(peeked), sites.west)

    def fill_east(self):
        self.cluster = self.enterContext(two_sites.Sites(config=merged.SCARCE))
        self.do('mailbox create q')
        merged.publish(self.cluster, 'q', properties=described)
        peeked = self.peek()
        self.merge()
        self.cluster.consume('q', 100, '--credit', '1')
        return peeked[100:]

    def test_a_standby_site_follows_the_merges(self):
        self.promote_and_expect(self.fill_east())

    def test_a_new_standby_site_copies_them(self):
        peeked = self.fill_east()
        self.cluster.west.rejoin()
        self.promote_and_expect(peeked)


if __name__ == '__main__':
    harness.main()
