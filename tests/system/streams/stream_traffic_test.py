# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""What the tools show of a stream: its traffic, its readers, and its subscriptions as queues."""

import json

import harness
from harness import until

OFFSET = 'x-stream-offset'


class Case(harness.Case):
    def setUp(self):
        super().setUp()
        self.node = self.cluster.nodes[0]
        self.path = f'queues/%2F/{self.name}'

    def api(self, path, method='GET', body=None, user=None):
        status, text = self.node.http(f'/api/{path}', user, {'Content-Type': 'application/json'}, method=method,
                                      data=body and json.dumps(body).encode())
        self.assertLess(status, 300, text)
        return text and json.loads(text)

    def queues(self, user=None):
        return {q['name']: q for q in self.api('queues', user=user) if q['name'].startswith(self.name)}

    def publish(self, count):
        self.do('publish @ --lines', input='m\n' * count)

    def partition(self, **options):
        return self.node.json('mailbox show', self.name, **options)['partitions'][0]

    def stalled_reader(self, count=1):
        """Takes messages, and never settles them."""
        connection = self.enterContext(self.node.pika(client_properties={'connection_name': 'snail'}))
        channel = connection.channel()
        channel.basic_qos(prefetch_count=count)
        for _ in range(count):
            next(channel.consume(self.name, arguments={OFFSET: 'first'}))
        return channel

    def findings(self):
        return {f['code']: f['text'] for f in self.node.json('explain', self.name)['findings']}

    def top(self):
        return next(m for m in self.node.json('top --once --every 500ms')['mailboxes'] if m['name'] == self.name)


class Traffic(Case):
    shared = dict(tls=True)

    def test_each_message_counts_once(self):
        self.do('vhost create @', '--vhost @ mailbox create log --stream', '--vhost @ subscription create log a',
                '--vhost @ subscription create log b')
        self.do('--vhost @ publish log --lines', input='m\n' * 5)
        self.do('--vhost @ consume log --from first --count 5', '--vhost @ consume log --subscription a --count 5')

        def counts(item):
            return item['message_stats']['publish'], item['message_stats']['deliver_get'], item['messages']

        listed = {q['name']: counts(q) for q in self.api(f'queues/{self.name}')}
        self.assertEqual(listed, {'log': (5, 5, 5), 'log/a': (5, 5, 0), 'log/b': (5, 0, 5)})
        for name, expected in listed.items():
            self.assertEqual(counts(self.api(f'queues/{self.name}/{name.replace("/", "%2F")}')), expected)
        self.assertEqual(counts(self.api(f'vhosts/{self.name}')), (5, 10, 5))
        stranger = self.cluster.user('stranger', '--consume other')
        self.assertEqual(self.api('queues', user=stranger), [])

    def test_subscriptions_add_no_messages_to_the_totals(self):
        self.cluster = self.start()
        self.node = self.cluster.nodes[0]
        self.do('mailbox create @ --stream', 'subscription create @ a', 'subscription create @ b',
                'mailbox create plain', 'publish plain m')
        self.publish(5)
        self.assertEqual(self.enterContext(self.node.pika()).channel().basic_get(f'{self.name}/a')[2], b'm')
        for totals in self.api('overview')['queue_totals'], self.api('vhosts/%2F'), *self.api('vhosts'):
            self.assertEqual([totals[f'messages{kind}'] for kind in ('', '_ready', '_unacknowledged')], [6, 6, 0])

    def test_rates(self):
        self.do('mailbox create @ --stream', 'mailbox create @.2 --stream', 'subscription create @.2 unread')
        for name in self.name, f'{self.name}.2':
            ticks = f'while echo m; do sleep 0.1; done | {harness.MAILROOM} publish {name} --lines'
            self.addCleanup(harness.end, self.node.spawn(['sh', '-c', ticks]))
            self.addCleanup(harness.end, self.node.background(f'consume {name} --from first'))

        def moving():
            return [tuple(q['message_stats'][f'{key}_details']['rate'] > 0 for key in ('publish', 'deliver_get'))
                    for _, q in sorted(self.queues().items())]

        until(lambda: (row := self.top())['published_per_s'] and row['delivered_per_s'], 'rates in top')
        until(lambda: moving() == [(True, True), (True, True), (True, False)], 'rates by HTTP')
        for counter in 'appended', 'read':
            self.assertGreater(self.node.metric(f'mailroom_mailbox_{counter}_messages_total', mailbox=self.name), 0)

    def test_partitions_add_up(self):
        self.do('mailbox create @ --partitions 3 --retain 1h', *(f'publish @ m --key {key}' for key in range(6)),
                'consume @ --from first --count 6')
        row = self.top()
        self.assertEqual((row['appended'], row['read']), (6, 6))
        self.assertEqual(self.api(self.path)['message_stats']['deliver_get'], 0)

    def await_reader(self, **expected):
        until(lambda: expected.items() <= self.api(self.path)['mailroom_readers'][0].items(), f'a reader: {expected}')

    def test_the_lag_includes_messages_that_were_fetched_ahead(self):
        self.do('mailbox create @ --stream')
        self.publish(10)
        channel = self.stalled_reader()
        self.await_reader(client='snail', offset=0, lag=10, skipped=0, delivered=0)
        channel.basic_ack(1)
        self.await_reader(offset=1, lag=9, delivered=1)
        self.assertRegex(self.do('mailbox show @').stdout, 'snail .*offset 1, lag 9')
        self.assertRegex(self.findings()['reader-behind'], 'snail .*lags by 9')

    def test_messages_that_were_only_fetched_ahead_are_not_read(self):
        self.do('mailbox create @ --stream')
        self.publish(100)
        self.do('consume @ --from first --count 3')
        self.assertEqual(self.partition()['read'], 3)
        self.stalled_reader().close()
        until(lambda: self.partition()['read'] > 3, 'the message that the reader got')
        self.assertIn(self.partition()['read'], (4, 5))  # pika's rejection of the first may bring a second

    def test_the_offset_stays_before_a_gap(self):
        self.do('mailbox create @ --stream')
        self.publish(15_000)
        channel = self.stalled_reader(3000)
        self.do('mailbox update @ --retain 1ms --yes')
        until(lambda: not self.partition()['retained'], 'an empty stream')
        self.do('mailbox update @ --retain 1h')
        until(lambda: self.do('publish @ last') and self.partition()['retained'], 'the longer retention')
        channel.basic_ack(3000, multiple=True)  # the node fetches from beyond the gap
        self.await_reader(offset=3000)

    def test_a_plain_consumer_learns_how_to_read(self):
        self.do('mailbox create @ --stream')
        refusal = self.node.cli(f'consume {self.name} --subscription default', check=False)
        self.assertRegex(refusal.stderr, "has no subscription 'default': .*MR_CONSUMER_READER")

    def test_a_reader_of_amqp_10(self):
        self.do('mailbox create @ --stream')
        connection = self.node.proton()
        self.addCleanup(connection.close)
        receiver = connection.create_receiver(f'/queues/{self.name}', credit=1)
        self.addCleanup(receiver.close)
        self.publish(10)
        receiver.receive()
        receiver.accept()
        receiver.receive()
        self.await_reader(offset=1, lag=9)

    def test_retention_passes_a_stalled_reader(self):
        count = 10_000  # more than a node fetches ahead
        self.do('mailbox create @ --stream')
        self.publish(count)
        channel = self.stalled_reader()
        self.do('mailbox update @ --retain 1ms --yes')
        until(lambda: not self.partition()['retained'], 'an empty stream')
        until(lambda: (p := self.partition())['reader_lag'] + p['skipped'] == count, 'each message held or lost')
        lost = self.partition()['skipped']
        self.assertGreater(lost, 0)
        self.await_reader(skipped=lost)
        self.assertRegex(self.findings()['reader-overtaken'], f'snail .*has skipped {lost}')
        self.assertRegex(self.do('top --once --every 500ms').stdout, rf'(?s)LAG +SKIPPED.* 1 +\d+ +{lost} ')
        until(lambda: 'passed the reader snail' in self.do('events').stdout, 'the event')

        self.do('mailbox update @ --retain 1h')
        until(lambda: self.do('publish @ last') and self.partition()['retained'], 'the longer retention')
        lost += self.partition()['first_offset'] - count
        channel.basic_qos(prefetch_count=0)
        next(body for _, _, body in channel.consume(self.name, arguments={OFFSET: 'first'}) if body == b'last')
        channel.close()
        until(lambda: not self.partition()['readers'], 'the end of the reader')
        self.assertEqual(self.queues()[self.name]['mailroom_skipped'], lost)
        until(lambda: self.node.metric('mailroom_mailbox_skipped_messages_total', mailbox=self.name) == lost)

    def test_names_of_readers_need_a_right(self):
        self.do('mailbox create @ --stream', 'publish @ m')
        self.stalled_reader()
        user = self.cluster.user('neighbour')
        self.cluster.cli('user permit neighbour ^other$ ^other$ ^other$')
        reader, = until(lambda: self.partition(user=user))['reader_list']
        self.assertEqual([reader[key] for key in ('client', 'host', 'user')], ['', '', ''])

    def test_a_subscription_is_a_queue(self):
        self.do('mailbox create @ --stream', 'subscription create @ a', 'subscription create @ b')
        self.publish(3)
        self.api(f'{self.path}%2Fa/contents', 'DELETE')
        self.assertEqual([q['messages'] for _, q in sorted(self.queues().items())], [3, 0, 3])
        self.api(f'{self.path}%2Fb', 'DELETE')
        name = f'{self.name}/a'
        until(lambda: set(self.queues()) == {self.name, name}, 'the deletion')
        self.enterContext(self.node.pika()).channel().basic_consume(name, print)
        connection = self.node.proton()
        self.addCleanup(connection.close)
        self.addCleanup(connection.create_receiver(name).close)
        self.assertEqual(self.queues()[name]['consumers'], 2)
        self.assertEqual([c['queue']['name'] for c in self.api('consumers')].count(name), 2)

    def test_definitions_keep_subscriptions_and_their_namesakes(self):
        self.do('vhost create @', 'vhost create @.copy')
        self.api(f'queues/{self.name}/log%2Fown', 'PUT', {'durable': True})
        self.api(f'queues/{self.name}/log', 'PUT', {'durable': True, 'arguments': {'x-queue-type': 'stream'}})
        for name, start in dict(a='first', b='next', c=7, d='1h').items():
            self.api(f'queues/{self.name}/log%2F{name}', 'PUT', {'durable': True, 'arguments': {OFFSET: start}})
        exported = self.api(f'definitions/{self.name}')['queues']
        self.assertEqual(len(exported), 6)
        for _ in range(2):
            self.api(f'definitions/{self.name}.copy', 'POST', {'queues': exported[::-1]})
            self.assertCountEqual(self.api(f'definitions/{self.name}.copy')['queues'], exported)
        self.api(f'definitions/{self.name}.copy', 'POST', {'queues': [{'name': 'log/e'}, {'name': 'log/f'}]})
        listed = self.node.json(f'--vhost {self.name}.copy subscription list log')['subscriptions']
        self.assertCountEqual([s['name'] for s in listed], 'abcdef')


class Failover(Case):
    shared = dict(count=3)

    def test_a_new_leader_knows_publishes_and_lag(self):
        self.do('mailbox create @ --stream')
        self.publish(10)
        leader = self.cluster.leader(self.name)
        others = [node for node in self.cluster.nodes if node is not leader]
        self.node = others[0]
        self.stalled_reader()
        leader.kill()
        until(lambda: self.partition().get('reader_lag') == 10, 'the reader at the new leader')
        for get in (lambda: self.api(self.path), lambda: self.queues()[self.name]):
            until(lambda get=get: sorted(get()['online']) == [node.name for node in others], 'two nodes online')
            queue = get()
            self.assertEqual((len(queue['members']), queue['message_stats']['publish']), (3, 10))
            self.assertGreaterEqual(queue['message_bytes'], 10)


if __name__ == '__main__':
    harness.main()
