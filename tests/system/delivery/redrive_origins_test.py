#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A redrive returns each letter to where it died, and only there. One that cannot go back blocks no other."""

import json

import harness
import earlier
from harness import bodies, until


class Letters(harness.Case):
    def count(self, mailbox, field='ready', subscription='default'):
        partitions = self.cluster.json('mailbox show', mailbox.replace('@', self.name))['partitions']
        return sum(s[field] for p in partitions for s in p['subscriptions'] if s['name'] == subscription)

    def reject(self, mailbox, count=1, subscription='default'):
        before = self.count('@.dead', 'published')
        self.do(f'consume {mailbox} --subscription {subscription} --count {count} --exec "exit 65"')
        until(lambda: self.count('@.dead', 'published') == before + count, 'the dead letters')

    def order_fails_in_shipping(self, settings='', message=''):
        self.do('mailbox create @.dead', f'mailbox create @ --dead-letter @.dead {settings}',
                'subscription create @ shipping', f'publish @ order {message}', 'consume @ --count 1')
        self.reject('@', subscription='shipping')

    def redrive(self, options='', **how):
        line = f'--json mailbox redrive @.dead {options}'.replace('@', self.name)
        return json.loads(self.cluster.cli(line, check=False, **how).stdout)

    def ready(self):
        return self.count('@'), self.count('@', subscription='shipping')

    def letters(self):
        lines = self.cluster.cli(f'mailbox peek {self.name}.dead --count 100 --format json').stdout.splitlines()
        return [(m['offset'], m['body'], m.get('headers'), m['attempt']) for m in map(json.loads, lines)]


class Origins(Letters):
    shared = dict(count=1, tls=True)

    def test_only_its_subscription_gets_a_letter(self):
        self.order_fails_in_shipping('--partitions 2 --ordered-keys --dedup-window 1h', '--key a --id 17')
        for _ in range(2):
            self.assertEqual((self.redrive(), self.ready()), ({'moved': 1}, (0, 1)))
            self.reject('@', subscription='shipping')
        self.assertEqual([self.count('@', field) for field in ('published', 'acked')], [1, 1])
        self.assertEqual((self.redrive('--to @'), self.ready()), ({'moved': 1}, (1, 1)))

    def test_each_subscription_gets_its_own_letters_in_order(self):
        self.do('mailbox create @.dead', 'mailbox create @ --dead-letter @.dead', 'subscription create @ shipping',
                'publish @ 1 2 3')
        for subscription in 'default', 'shipping', 'shipping', 'default', 'shipping':
            self.reject('@', subscription=subscription)
        self.do('consume @ --count 1')
        self.assertEqual((self.redrive(), self.ready()), ({'moved': 5}, (2, 3)))
        self.assertEqual(bodies(self.cluster.consume(self.name, 2)), ['1', '2'])
        self.assertEqual(bodies(self.cluster.consume(self.name, 3, '--subscription', 'shipping')), ['1', '2', '3'])

    def test_mixed_origins_keep_their_order_beside_targets_that_fail(self):
        names, each = [f'{self.name}.{word}' for word in ('a', 'full', 'b', 'gone', 'tight')], 1000
        self.do('mailbox create @.dead', *(f'mailbox create {name} --dead-letter @.dead' for name in names))
        with self.cluster['n1'].pika() as connection:
            channel = connection.channel()
            for name in names:
                self.cluster.cli('publish --lines', name, input=''.join(f'{i}\n' for i in range(each)))
            for _ in range(each // 20):
                for name in names:
                    tags = [channel.basic_get(name)[0].delivery_tag for _ in range(20)]
                    channel.basic_nack(tags[-1], multiple=True, requeue=False)
        until(lambda: self.count('@.dead') == len(names) * each, 'the dead letters')
        self.do('mailbox update @.full --max-messages 333', f'mailbox update @.tight --max-messages {each}',
                'mailbox delete @.gone')
        result = self.redrive()
        self.assertEqual((result['moved'], self.count('@.dead')), (3 * each + 333, 2 * each - 333))
        self.assertEqual([cause['messages'] for cause in result['stayed']], [each, each - 333])
        self.assertIn(f"to '{self.name}.gone'", result['error']['text'])
        self.do('mailbox update @.full --max-messages 0', 'mailbox create @.gone')
        self.assertEqual(self.redrive(), {'moved': 2 * each - 333})
        for name in names:
            self.assertEqual(self.count(name), each)
            self.assertEqual(bodies(self.cluster.consume(name, each)), [str(i) for i in range(each)], name)

    def test_a_repeat_of_an_id_returns_too(self):
        self.do('mailbox create @.dead', 'mailbox create @ --dead-letter @.dead', 'publish @ order --id 17')
        for _ in range(2):
            self.reject('@')
            self.assertEqual((self.redrive(), self.count('@')), ({'moved': 1}, 1))

    def test_a_deleted_subscription_leaves_its_letter(self):
        self.order_fails_in_shipping('--retain 1h')
        self.do('subscription delete @ shipping')
        result = self.redrive('--allow-drops')
        self.assertEqual((result['moved'], self.count('@'), self.count('@.dead')), (0, 0, 1))
        self.assertIn("/shipping': the subscription does not exist", result['error']['text'])
        self.do('subscription create @ shipping')
        self.assertEqual((self.redrive(), self.ready()), ({'moved': 1}, (0, 1)))

    def test_only_who_may_consume_can_leave_a_subscription_out(self):
        self.order_fails_in_shipping()
        publisher = self.cluster.user('publisher', f'--consume {self.name}.dead --publish {self.name}')
        worker = self.cluster.user('worker', f'--consume "{self.name}*" --publish {self.name}')
        self.assertEqual((self.redrive(user=publisher)['error']['code'], self.ready()), ('DENIED', (0, 0)))
        self.assertEqual((self.redrive(user=worker), self.ready()), ({'moved': 1}, (0, 1)))
        self.reject('@', subscription='shipping')
        self.do('subscription delete @ default')
        self.assertEqual(self.redrive(user=publisher), {'moved': 1})

    def test_letters_that_cannot_go_back_stay_untouched_and_block_no_other(self):
        sources = 'gone', 'full', 'hidden', 'open'
        self.do('mailbox create @.dead', 'publish @.dead stray')
        for source in sources:
            self.do(f'mailbox create @.{source} --dead-letter @.dead', f'publish @.{source} {source} --count 2')
        for source in 2 * sources:
            self.reject(f'@.{source}')
        self.do('mailbox delete @.gone', 'mailbox update @.full --max-messages 1', 'publish @.full live')
        rights = ' '.join(f'--publish {self.name}.{source}' for source in ('gone', 'full', 'open'))
        user = self.cluster.user('operator', f'--consume {self.name}.dead {rights}')
        before = [letter for letter in self.letters() if letter[1] != 'open']
        result = self.redrive(user=user)
        self.assertEqual([(cause['messages'], cause['error']['code']) for cause in result['stayed']],
                         [(1, 'INVALID'), (2, 'NOT_FOUND'), (2, 'FULL'), (2, 'DENIED')])
        self.assertRegex(result['error']['text'], '^7 stayed; cannot move message 0/0')
        self.assertEqual((result['moved'], self.count('@.open'), self.letters()), (2, 2, before))

        told = self.cluster.cli(f'mailbox redrive {self.name}.dead', check=False)
        self.assertEqual((told.returncode, told.stdout, told.stderr.count(' stayed; ')), (1, 'moved 2 messages\n', 3))
        status, text = self.cluster['n1'].http(f'/api/v1/mailboxes/{self.name}.dead/redrive', method='POST', data=b'{}',
                                               headers={'Content-Type': 'application/json'})
        self.assertEqual((status, [cause['messages'] for cause in json.loads(text)['stayed']]), (400, [1, 2, 2]))

    def test_many_and_large_strays_block_no_letter(self):
        self.do('mailbox create @.dead', 'mailbox create @ --dead-letter @.dead', 'publish @.dead stray --count 20000',
                f'publish @.dead {100000 * "x"} --count 700', 'publish @ order')
        self.reject('@')
        result = self.redrive()
        self.assertEqual((result['moved'], result['stayed'][0]['messages'], self.count('@.dead')), (1, 20700, 20700))

    def test_no_letter_moves_into_its_own_mailbox(self):
        self.order_fails_in_shipping()
        self.do(f'publish @.dead planted --header mailroom-dead-mailbox={self.name}.dead', 'publish @.dead stray')
        before = self.letters()
        self.assertRegex(self.redrive('--to @.dead')['error']['text'], '^3 stayed; .*it is there already')
        self.assertEqual(self.letters(), before)
        self.assertEqual((self.redrive('--unverified')['moved'], self.letters()), (1, before[1:]))


class ManyOrigins(Letters):
    def test_the_letters_of_an_origin_share_batches(self):
        def commits_after(published):
            until(lambda: node.metric('mailroom_published_messages_total') == published, 'new figures')
            return node.metric('mailroom_commit_seconds_count')

        self.cluster = self.start(1)
        names, each, node = [f'{self.name}.{i}' for i in range(500)], 40, self.cluster['n1']
        mailboxes, count = dict.fromkeys([f'{self.name}.dead', *names], {}), len(names) * each
        self.cluster.cli('definitions apply -', input=json.dumps({'mailboxes': mailboxes}))
        lines = (json.dumps({'body': str(i), 'headers': {'mailroom-dead-mailbox': name}}) + '\n'
                 for i in range(each) for name in names)
        self.cluster.cli(f'mailbox import {self.name}.dead', input=''.join(lines))
        before = commits_after(count)
        self.assertEqual(self.redrive('--unverified')['moved'], count)
        self.assertLess(commits_after(2 * count) - before, count / 5)
        for name in names[0], names[-1]:
            self.assertEqual(bodies(self.cluster.consume(name, each)), [str(i) for i in range(each)])


class Replicas(Letters):
    def test_a_failover_and_a_restart_keep_the_letter_from_the_others(self):
        self.cluster = self.start(3)
        self.order_fails_in_shipping()
        self.assertEqual(self.redrive(), {'moved': 1})
        self.cluster.leader(self.name).kill()
        until(lambda: self.ready() == (0, 1), 'the next leader')
        self.cluster.restart()
        self.do('publish @ next')
        self.assertEqual(bodies(self.cluster.consume(self.name, 1)), ['next'])
        self.assertEqual(bodies(self.cluster.consume(self.name, 2, '--subscription', 'shipping')), ['order', 'next'])


class LastRelease(Letters):
    def test_its_command_line_returns_a_letter_to_one_subscription(self):
        earlier.LAST.build()
        self.cluster = self.start()
        self.order_fails_in_shipping()
        self.assertEqual((self.redrive(program=earlier.LAST.mailroom), self.ready()), ({'moved': 1}, (0, 1)))


if __name__ == '__main__':
    harness.main()
