# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Each feature of a job queue holds through kill -9 of its leader, and then of all nodes.

A scenario is a generator: it prepares its mailboxes, and each `yield` is a failure. All share the failures.
"""

import datetime
import json
import time

import pika

import harness


def bodies(messages):
    return [m['body'] for m in messages]


def seconds(text):
    return datetime.datetime.fromisoformat(text.replace('Z', '+00:00')).timestamp()


class Jobs(harness.Case):
    shared = dict(count=3)

    def wait_for(self, mailbox, **expected):
        def reached():
            partition = self.cluster.json('mailbox show', mailbox)['partitions'][0]
            state = {**partition, **next(iter(partition.get('subscriptions', [])), {})}
            if any(state.get(key) != value for key, value in expected.items()):
                raise harness.Failed(state)
            return True
        harness.until(reached, f'{expected} in {mailbox}')

    def peek(self, line):
        return [json.loads(row) for row in self.cluster.cli(f'mailbox peek {line} --format json').stdout.splitlines()]

    def delays(self, c):
        c.cli('mailbox create delays')
        delays = [n * 37 % 150 for n in range(150)]
        start = time.time()
        with c.nodes[0].pika() as connection:  # one batch each, so that they are merged
            channel = connection.channel()
            channel.confirm_delivery()
            for n in delays:
                due = int((start + (n / 10 if n < 75 else 3600 + n)) * 1000)
                properties = pika.BasicProperties(headers={'x-opt-delivery-time': due})
                channel.basic_publish('', 'delays', str(n), properties)
        yield
        yield
        got = c.consume('delays', 75)
        self.assertCountEqual(bodies(got), map(str, range(75)))
        self.assertEqual([m['due'] for m in got], sorted(m['due'] for m in got))
        for m in got:
            self.assertGreater(seconds(m['time']), start + int(m['body']) / 10 - 0.003)
        self.wait_for('delays', scheduled=75, published=75)
        self.assertEqual(bodies(self.peek('delays --scheduled')), [str(n) for n in range(75, 150)])
        c.cli('mailbox purge delays')
        self.wait_for('delays', scheduled=0)

    def priorities(self, c):
        c.cli('mailbox create priorities --priorities 3')
        c.cli('publish priorities low')
        c.cli('publish priorities high --priority 9')
        yield
        c.cli('publish priorities middle --priority 1')
        yield
        self.assertEqual(bodies(c.consume('priorities', 3)), ['high', 'middle', 'low'])

    def ids(self, c):
        c.cli('mailbox create ids --dedup-window 1h')
        c.cli('publish ids a b --id job')
        c.consume('ids', 2)
        yield
        self.assertEqual(c.json('publish ids a b c --id job')['duplicates'], 2)
        yield
        self.assertEqual(c.json('publish ids a b c --id job')['duplicates'], 3)
        self.wait_for('ids', published=3)

    def back_off(self, c):
        c.cli('mailbox create retries --retry-backoff 1h..2h')
        c.cli('publish retries job')
        c.cli('consume retries --exec false --count 1')
        yield
        yield
        self.wait_for('retries', delayed=1, ready=0)

    def pause(self, c):
        c.cli('mailbox create paused')
        c.cli('subscription pause paused default')
        self.wait_for('paused', reason='paused')
        c.cli('publish paused job')
        consumer = c.background('consume paused --count 1')
        yield
        yield
        self.wait_for('paused', reason='paused', ready=1)
        c.cli('subscription resume paused default')
        self.assertEqual(consumer.stdout.readline(), 'job\n')

    def dead_letters(self, c):
        c.cli('exchange create failed --type fanout')
        c.cli('mailbox create large')
        c.cli('mailbox create small --max-messages 20')
        c.cli('exchange bind failed large')
        c.cli('exchange bind failed small')
        c.cli('mailbox create dying --dead-letter-exchange failed --dead-letter-on expired')
        texts = [str(n) for n in range(50)]
        c.cli('publish dying stays')
        c.cli('publish dying --ttl 10ms', *texts)
        self.wait_for('small', ready=20)
        yield
        got = c.consume('small', 10)
        yield
        got += c.consume('small', 40)
        self.assertCountEqual(bodies(got), texts)
        self.assertEqual([(d['mailbox'], d['reason'], d['count']) for d in got[0]['deaths']], [('dying', 'expired', 1)])
        self.wait_for('dying', dead=50, ready=1)
        self.wait_for('large', published=50)
        self.wait_for('small', published=50)

    def lifetime(self, c):
        def exists(name):
            return name in c.cli('mailbox list').stdout
        c.cli('mailbox create unused --auto-delete')
        c.cli('mailbox create expiring --expires 5s')
        yield
        yield
        c.cli('publish unused job')
        c.consume('unused', 1)
        harness.until(lambda: not exists('unused') and not exists('expiring'), 'the deletions')

    def test_features_survive_failures(self):
        c = self.cluster
        scenarios = [scenario(c) for scenario in (self.priorities, self.ids, self.back_off, self.pause,
                                                  self.dead_letters, self.lifetime, self.delays)]
        for scenario in scenarios:
            next(scenario)
        for node in c.nodes:
            node.kill()
            for mailbox in 'delays', 'priorities', 'ids', 'retries', 'paused', 'dying', 'small':
                harness.until(lambda: c.leader(mailbox) is not node, 'a new leader')
            node.start()
            c.wait()
        for scenario in scenarios:
            next(scenario)
        c.kill()
        c.start()
        for scenario in scenarios:
            with self.subTest(scenario.__name__):
                next(scenario, None)

    def test_dying_messages_follow_a_corrected_setting(self):
        c = self.cluster
        c.cli('mailbox create right')
        c.cli('mailbox create wrong --max-bytes 1')
        c.cli('mailbox create source --dead-letter wrong --dead-letter-on overflow '
              '--max-messages 1 --overflow drop-oldest')
        c.cli('publish source old')
        c.cli('publish source new')
        self.wait_for('source', dying=1, ready=1)
        c.cli('mailbox update source --dead-letter right')
        self.assertEqual(bodies(c.consume('right', 1)), ['old'])

    def test_standby_replaces_hung_consumer_in_any_partition(self):
        c = self.cluster
        for name, partitions in ('one', 1), ('many', 8):
            c.cli(f'mailbox create {name} --dispatch exclusive --ack-timeout 1s --route key --partitions {partitions}')
            c.cli(f'publish {name} a b c --key k')
            with c.nodes[0].pika() as hung:
                next(hung.channel().consume(name))
                self.assertEqual(bodies(c.consume(name, 3)), ['a', 'b', 'c'])


harness.main()
