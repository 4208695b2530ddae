# SPDX-License-Identifier: Apache-2.0
"""A rewind, or a new subscription, replays retained messages and does not harm the live ones."""

import contextlib
import json
import time

import harness
import asides
from harness import bodies, until


def numbered(prefix, count):
    return [f'{prefix}{n}' for n in range(count)]


class Steps(asides.Steps):
    def publish(self, texts, options=''):
        self.do(f'publish @ --lines {options}', input='\n'.join(texts))
        return texts

    def take(self, count, *words):
        return bodies(self.cluster.consume(self.name, count, *words))

    def process(self, texts, options=''):
        self.assertEqual(self.take(len(self.publish(texts, options))), texts)
        return texts

    def rewind(self, options='--from first'):
        return json.loads(self.do(f'--json subscription rewind @ default {options}').stdout)

    def counted(self, *names):
        state = self.subscription(self.name)
        return [state[name] for name in names]

    def findings(self):
        return {f['code']: f for f in json.loads(self.do('--json explain @', check=False).stdout)['findings']}

    def await_retention(self):
        until(lambda: not self.cluster.json('mailbox show', self.name)['partitions'][0]['retained'], 'the deletion')


class OneNode(Steps):
    shared = dict(count=1)

    def test_settled_messages_come_again_as_redelivered(self):
        self.do('mailbox create @ --retain 1h', 'subscription create @ audit')
        old = self.process(numbered('old', 10))
        self.take(10, '--subscription=audit')
        self.assertEqual((self.rewind('--from 1h --dry-run')['messages'], self.counted('ready')), (10, [0]))
        result = self.rewind('--from 4')
        self.assertEqual((result['messages'], result['complete']), (6, True))
        self.assertAlmostEqual(result['starts_us'] / 1e6, time.time(), delta=10 * harness.PATIENCE)
        again = self.cluster.consume(self.name, 6)
        self.assertEqual([(m['body'], m['redelivered'], m['attempt']) for m in again], [(b, True, 1) for b in old[4:]])
        self.assertEqual(self.do('mailbox peek @ --subscription audit').stdout + self.do('mailbox peek @').stdout, '')

    def test_progress_and_the_end_of_a_replay(self):
        self.do('mailbox create @ --retain 1h')
        self.process(numbered('old', 10))
        self.assertIn('replaying 10 messages; the first was published at',
                      self.do('subscription rewind @ default --from 1h').stdout)
        self.take(3)
        self.assertIn('replay: 7 of 10 messages are left', self.do('mailbox show @').stdout)
        finding = self.findings()['replaying']
        self.assertIn('7 of 10', finding['text'])
        self.assertIn(f'subscription rewind {self.name} default --from new', finding['advice'])
        self.publish(['live'])
        self.assertEqual(self.rewind('--from new'), dict(messages=0, starts_us=0, complete=True, ended=7))
        self.assertEqual(self.bodies(self.name), ['live'])
        self.assertNotIn('replaying', self.findings())
        self.assertNotIn('replay:', self.do('mailbox show @').stdout)

    def test_wrong_rewinds(self):
        self.do('mailbox create @', 'mailbox create @-kept --retain 1h')
        for words, cause in (('@ default --from 1h', 'retain'), ('@-kept default', '--from'),
                             ('@-kept nobody --from 1h', 'nobody'), ('nothing default --from 1h', 'nothing')):
            result = self.do(f'subscription rewind {words}', check=False)
            self.assertNotEqual(result.returncode, 0)
            self.assertIn(cause, result.stderr)
        self.assertIn('subscription rewind', self.do('subscription create @ default --from first').stderr)

    def test_given_up_jobs_are_replayed_and_their_aside_is_named(self):
        self.do('mailbox create @ --retain 1h')
        self.give_up(self.name, 'poison')
        self.expect(self.aside, ['poison'])
        self.assertRegex(self.do('subscription rewind @ default --from 1h').stderr, f"(?s)given up.*'{self.aside}'")
        self.assertEqual(self.take(1), ['poison'])

    def test_an_incomplete_replay_warns(self):
        self.do('mailbox create @ --retain 1s')
        self.process(['lost'])
        self.await_retention()
        self.do('mailbox update @ --retain 1h')
        self.process(['kept'])
        for n, (start, is_incomplete) in enumerate((('1h', True), ('0', True), ('1', False), ('first', False),
                                                    ('now', False), ('new', False))):
            for line in 'subscription rewind @ default --dry-run', f'subscription create @ s{n}':
                self.assertEqual('incomplete' in self.do(f'{line} --from {start}').stderr, is_incomplete, (line, start))
        self.assertFalse(self.rewind('--from 1h')['complete'])
        result = self.do('consume @ --from 1h --count 1')
        self.assertEqual(result.stdout, 'kept\n')
        self.assertRegex(result.stderr, 'incomplete.*starts at offset 1, which was published at 2')

    def test_a_young_mailbox_is_complete(self):
        self.do('mailbox create @ --retain 1h --partitions 3', 'publish @ job', 'consume @ --count 1')
        for line in ('subscription create @ a --from 1d', 'subscription create @ b --from 0',
                     'consume @ --from 1d --count 1', 'subscription rewind @ default --from 1d'):
            self.assertNotIn('incomplete', self.do(line).stderr, line)

    def check_limits(self, start, *words):
        for n, overflow in enumerate(('reject', 'drop-oldest')):
            self.name += str(n)
            self.do('mailbox create @ --retain 1h')
            old = self.process(numbered('old', 500))
            self.do(f'mailbox update @ --max-messages 20 --max-bytes 4KiB --overflow {overflow} --yes')
            self.assertNotIn('limit', self.do(start).stderr)
            live = self.publish(numbered('live', 10))
            self.assertNotIn('mailbox-full', self.findings())
            self.assertCountEqual(self.take(510, *words), old + live)

    def test_limits_ignore_a_rewind(self):
        self.check_limits('subscription rewind @ default --from 1h')

    def test_limits_ignore_a_new_subscription(self):
        self.check_limits('subscription create @ new --from 1h', '--subscription=new')

    def test_a_redrive_counts_only_the_live_messages(self):
        self.do('mailbox create @ --retain 1h')
        self.give_up(self.name, 'a', 'b')
        self.expect(self.aside, ['a', 'b'])
        self.process(numbered('old', 20))
        self.do('mailbox update @ --max-messages 3 --overflow drop-oldest --yes', 'publish @ live live',
                'subscription rewind @ default --from 1h')
        self.assertIn('is full', self.do('mailbox redrive @.aside', check=False).stderr)
        self.assertEqual((self.bodies(self.aside), self.counted('dropped')), (['b'], [0]))

    def test_replayed_messages_do_not_expire(self):
        self.do('mailbox create @ --retain 1h')
        old = self.process(numbered('old', 10))
        self.do('subscription rewind @ default --from 1h', 'mailbox update @ --ttl 1s --yes',
                'subscription create @ new --from 1h', 'publish @ live')
        until(lambda: [s['expired'] for s in self.cluster.json('mailbox show', self.name)['partitions'][0]
                       ['subscriptions']] == [1, 1], 'the expiry of the live message')
        self.assertEqual((self.take(10), self.take(10, '--subscription=new')), (old, old))

    def test_a_replay_gets_its_share_beside_a_backlog(self):
        self.do('mailbox create @ --retain 1h')
        self.process(numbered('old', 1000))
        self.publish(numbered('live', 5000))
        self.rewind()
        replayed = sum(body.startswith('old') for body in self.take(2000, '--credit=10'))
        self.assertTrue(200 <= replayed <= 1000, replayed)

    def test_the_replay_goes_first_where_order_counts(self):
        for n, setting in enumerate(('--ordered-keys', '--dispatch key', '--dispatch exclusive', '--key-limit 1')):
            self.name += str(n)
            self.do(f'mailbox create @ --retain 1h --max-messages 100 {setting}')
            old = self.process(numbered('old', 30), '--key ada')
            live = self.publish(numbered('live', 5), '--key ada')
            self.assertIn('can fill', self.do('subscription rewind @ default --from 1h').stderr)
            self.assertEqual(self.take(35), old + live)

    def test_a_stuck_key_delays_no_other(self):
        self.do('mailbox create @ --retain 1h --ordered-keys')
        stuck, other = (self.process(numbered(key, 50), f'--key {key}') for key in ('stuck', 'other'))
        self.assertNotIn('can fill', self.do('subscription rewind @ default --from 1h').stderr)
        other += self.publish(['other-live'], '--key other')
        stuck += self.publish(['stuck-live'], '--key stuck')
        with self.cluster.nodes[0].pika() as connection:
            channel, seen = connection.channel(), []
            for method, _, body in channel.consume(self.name, inactivity_timeout=harness.PATIENCE):
                seen.append(body.decode())
                if body != b'stuck0':
                    channel.basic_ack(method.delivery_tag)
                if body == b'other-live':
                    break
        self.assertEqual([body for body in seen if body != 'stuck0'], other)
        self.assertEqual(self.take(51), stuck)

    def test_replayed_jobs_take_the_turns_of_their_key(self):
        self.do('mailbox create @ --retain 1h --key-limit 2 --max-messages 1000')
        self.process(numbered('flood', 200), '--key flood')
        self.rewind()
        self.publish(['quiet'], '--key quiet')
        with self.cluster.nodes[0].pika() as connection:
            deliveries = connection.channel().consume(self.name, inactivity_timeout=harness.PATIENCE)
            self.assertCountEqual([next(deliveries)[2] for _ in range(3)], [b'flood0', b'flood1', b'quiet'])
            self.assertEqual(self.counted('leased'), [3])

    def test_a_running_worker_gets_older_offsets_in_order(self):
        self.do('mailbox create @ --retain 1h --dispatch key')
        worker = self.cluster.background(f'consume {self.name} --jobs 4 --exec', 'cat; echo')
        old = self.publish(numbered('old', 20), '--key ada')
        for _ in range(3):
            self.assertEqual([worker.stdout.readline().strip() for _ in old], old)
            until(lambda: self.counted('ready', 'leased') == [0, 0], 'the acks')
            self.assertEqual(self.rewind()['messages'], 20)

    def test_amqp_counts_the_deliveries_of_a_replay_from_the_start(self):
        node = self.cluster.nodes[0]
        channel = self.enterContext(node.pika()).channel()
        channel.queue_declare(self.name, durable=True, arguments={'x-queue-type': 'quorum'})
        self.do('mailbox update @ --retain 1h', 'publish @ job')

        def get(requeue):
            method, properties, _ = until(lambda: (got := channel.basic_get(self.name))[0] and got, 'the message')
            channel.basic_nack(method.delivery_tag) if requeue else channel.basic_ack(method.delivery_tag)
            return method.redelivered, (properties.headers or {}).get('x-delivery-count', 0)
        self.assertEqual([get(True), get(True), get(False)], [(False, 0), (True, 1), (True, 2)])

        def rewind():
            until(lambda: self.counted('ready', 'leased') == [0, 0], 'the ack')
            self.rewind()
        for _ in range(2):
            rewind()
            self.assertEqual([get(True), get(False)], [(True, 0), (True, 1)])
        rewind()
        with contextlib.closing(node.proton()) as connection:
            message = connection.create_receiver(f'/queues/{self.name}').receive()
        self.assertEqual((message.first_acquirer, message.delivery_count, message.annotations['x-delivery-count']),
                         (False, 0, 1))

    def test_a_removed_message_is_not_replayed(self):
        self.do('mailbox create @ --retain 1h')
        for key in 'abc':
            self.process([key], f'--key {key}')
        self.do('mailbox purge @ --key a')
        self.assertEqual(self.rewind()['messages'], 2)
        self.do('mailbox purge @ --key b')
        self.assertEqual((self.counted('replaying'), self.bodies(self.name)), ([1], ['c']))

    def restore_elsewhere(self):
        self.do('backup @.backup')
        folder, self.cluster = self.cluster.folder / f'{self.name}.backup', self.start()
        self.cluster.cli('restore', folder, '--mailbox', self.name)
        return folder

    def test_a_backup_has_the_rest_of_a_replay(self):
        self.do('mailbox create @ --retain 1h')
        old = self.process(numbered('old', 100))
        self.do('mailbox update @ --max-messages 20')
        self.rewind()
        self.take(40)
        live = self.publish(['live'])
        self.assertEqual(self.do('mailbox export @ --subscription default').stdout.count('"body"'), 61)
        self.restore_elsewhere()
        self.assertEqual(self.bodies(self.name), old[40:] + live)
        self.assertIn('replay: 60 of 60 messages are left', self.do('mailbox show @').stdout)
        live += self.publish(numbered('new', 19))
        self.assertIn('full', self.do('publish @ surplus --timeout 1s', check=False).stderr)
        self.cluster.restart()
        got = {m['body']: m['redelivered'] for m in self.cluster.consume(self.name, 80)}
        self.assertCountEqual(got, old[40:] + live)
        self.assertTrue(all(got[body] for body in old[40:]))

    def test_a_restored_replay_is_neither_dropped_nor_expired(self):
        self.do('mailbox create @ --retain 1h')
        old = self.process(numbered('old', 30))
        self.do('mailbox update @ --max-messages 5 --overflow drop-oldest', 'subscription create @ late --from first')
        self.rewind('--from 10')
        folder = self.restore_elsewhere()
        self.assertEqual(self.counted('replaying'), [20])
        self.cluster.cli('restore', folder, '--mailbox', self.name, '--again')
        self.publish(numbered('live', 6))
        self.do('mailbox update @ --ttl 1s --yes')
        until(lambda: self.counted('expired', 'dropped') == [5, 1], 'the expiry of the live messages')
        self.assertEqual((self.take(20), self.take(30, '--subscription=late')), (old[10:], old))

    def test_a_restored_message_is_a_replay_only_for_the_subscription_that_was_rewound(self):
        self.do('mailbox create @ --retain 1h', 'subscription create @ slow')
        old = self.process(numbered('old', 5))
        self.rewind()
        self.restore_elsewhere()
        self.do('mailbox update @ --ttl 1s --yes')
        until(lambda: not self.do('mailbox peek @ --subscription slow').stdout, 'the expiry')
        self.assertEqual(self.take(5), old)


class Faults(Steps):
    def test_a_replay_outlasts_a_failover_and_a_restart(self):
        self.cluster = self.start(3)
        self.do('mailbox create @ --retain 1h')
        old = self.process(numbered('old', 300))
        self.do('mailbox update @ --max-messages 10', 'subscription rewind @ default --from 1h')
        seen = self.take(100)
        self.cluster.leader(self.name).kill()
        seen += self.take(100)
        self.cluster.restart()
        self.assertEqual(self.counted('replaying', 'replay_size'), [100, 300])
        live = self.publish(['live'])
        self.assertCountEqual(seen + self.take(101), old + live)


if __name__ == '__main__':
    harness.main()
