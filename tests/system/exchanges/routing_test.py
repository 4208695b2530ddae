# SPDX-License-Identifier: Apache-2.0
"""Exchanges, their rights, new subscriptions, mailboxes that are created again, and redrive."""

import signal
import subprocess

import pika

import harness


def ready(cluster, mailbox):
    return sum(part['subscriptions'][0]['ready'] for part in cluster.json('mailbox show', mailbox)['partitions'])


class Case(harness.Case):
    def do(self, *lines, **options):
        for line in lines:
            self.cluster.cli(line, **options)

    def fails(self, line, text, **options):
        result = self.cluster.cli(line, check=False, **options)
        self.assertEqual(result.returncode, 1, result)
        self.assertIn(text, result.stderr)

    def channel(self, node, user=None):
        channel = self.enterContext(self.cluster[node].pika(user)).channel()
        channel.confirm_delivery()
        return channel


class Subscriptions(Case):
    def test_a_new_subscription_gets_the_next_message_while_the_last_one_is_not_stored_yet(self):
        self.cluster = self.start(3, {'failure': {'timeout': '30s'}})
        self.do('mailbox create q', 'publish q before', 'consume q --count 1')
        leader = self.cluster.leader('q')
        followers = [node for node in self.cluster.nodes if node is not leader]
        for node in followers:
            node.signal(signal.SIGSTOP, 'shard')
        for name in 'ab':
            leader.cli('subscription create q', name)
        self.assertEqual(leader.cli('--timeout 1s publish q unconfirmed', check=False).returncode, 3)
        for node in followers:
            node.signal(signal.SIGCONT, 'shard')
        self.do('publish q last')
        counts = {s['name']: s['ready'] for s in self.cluster.json('mailbox show q')['partitions'][0]['subscriptions']}
        self.assertEqual(counts, dict.fromkeys(['default', 'a', 'b'], counts['default']))


class Routing(Case):
    shared = dict(count=3)

    def test_publishers_follow_a_mailbox_that_is_created_again(self):
        here, there = self.channel('n1'), self.channel('n2')
        for name in ['again', 'again:escaped'] * 8:
            here.queue_declare(name, durable=True)
            there.basic_publish('', name, b'kept', mandatory=True)
            self.assertEqual(here.queue_delete(name).method.message_count, 1)
        with self.assertRaises(pika.exceptions.UnroutableError):
            there.basic_publish('', 'again', b'returned', mandatory=True)

    def test_a_confirmed_change_holds_on_other_nodes(self):
        here, there = self.channel('n1'), self.channel('n3')
        here.queue_declare('bound', durable=True)
        for key in map(str, range(15)):
            here.queue_bind('bound', 'amq.direct', key)
            there.basic_publish('amq.direct', key, b'', mandatory=True)
            here.queue_unbind('bound', 'amq.direct', key)
            there.basic_publish('amq.direct', key, b'')
        self.assertEqual(ready(self.cluster, 'bound'), 15)

    def test_a_frozen_publisher_stops_no_change_and_survives_its_gateway(self):
        self.do('mailbox create early', 'mailbox create late', 'exchange bind amq.fanout early')
        publisher = self.cluster['n2'].background('publish k --exchange amq.fanout --lines', stdin=subprocess.PIPE)
        print('first', file=publisher.stdin, flush=True)
        self.cluster.consume('early', 1)
        harness.freeze(publisher)
        self.do('exchange bind amq.fanout late')
        self.cluster['n2'].kill('gateway')
        publisher.send_signal(signal.SIGCONT)
        harness.until(lambda: print('more', file=publisher.stdin, flush=True) or ready(self.cluster, 'late'))
        publisher.stdin.close()
        self.assertEqual(publisher.wait(harness.PATIENCE), 0)

    def test_a_native_worker_answers_amqp_requesters(self):
        channel = self.channel('n1')
        channel.queue_declare('upper', durable=True)
        self.cluster.background('consume upper --reply --exec "tr a-z A-Z"')
        replies = []
        for queue in ('amq.rabbitmq.reply-to', channel.queue_declare('my:replies', exclusive=True).method.queue):
            channel.basic_consume(queue, lambda _, method, sent, body: replies.append((sent.correlation_id, body)),
                                  auto_ack=True)
        for to in ('amq.rabbitmq.reply-to', 'my:replies', '/queues/my%3Areplies'):
            channel.basic_publish('', 'upper', b'text', pika.BasicProperties(reply_to=to, correlation_id=to))
            harness.until(lambda: channel.connection.process_data_events() or replies, f'the reply to {to}')
            self.assertEqual(replies.pop(), (to, b'TEXT'))

    def test_redrive_keeps_messages_and_leaves_one_that_cannot_move(self):
        self.do('mailbox create dead', 'mailbox create jobs --dead-letter dead --priorities 4',
                'publish jobs a b c --key k --header h=v --priority 2', 'consume jobs --count 3 --exec "exit 65"')
        harness.until(lambda: ready(self.cluster, 'dead') == 3)
        self.do('publish dead stray')
        self.fails('mailbox redrive dead --to misspelt', "cannot move message 0/0 to 'misspelt'")
        self.assertEqual(self.cluster.json('mailbox redrive dead --count 1')['moved'], 1)
        self.fails('mailbox redrive dead', 'mailroom-dead-mailbox')
        self.assertEqual([(m['body'], m['key'], m['headers'], m['priority'], m.get('deaths') or None)
                          for m in self.cluster.consume('jobs', 3)],
                         [(body, 'k', {'h': 'v'}, 2, None) for body in 'abc'])
        self.do('publish dead --count 999 more')
        self.assertEqual(self.cluster.json('mailbox redrive dead --to jobs')['moved'], 1000)


class Rights(Case):
    shared = dict(count=1, tls=True)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.a, cls.b = (cls.cluster.user(name, ' '.join(f'--{right} {name}.* --{right} amq.gen.*'
                                                        for right in ('publish', 'consume', 'manage')))
                        for name in 'ab')

    def setUp(self):
        self.do('mailbox create a.q', 'mailbox create b.q', 'exchange create a.x --type topic',
                'exchange create b.x --type topic', 'exchange bind b.x b.q --key "#"')
        self.addCleanup(self.do, 'mailbox delete a.q', 'mailbox delete b.q')

    def test_binding_needs_a_right_on_the_exchange(self):
        for line in ('bind b.x a.q', 'unbind b.x a.q', 'bind amq.topic a.q', 'bind b.x a.x --to-exchange',
                     'bind a.x b.x --to-exchange', 'create a.y --type fanout --alternate b.x', 'delete b.x'):
            self.fails('exchange ' + line, "user 'a' may not", user=self.a)
        self.do('exchange bind b.x a.q')
        self.do('exchange bind b.x a.q', user=self.a)

    def test_the_right_on_an_exchange_reaches_whoever_is_bound(self):
        self.do('exchange bind b.x a.q --key both')
        self.channel('n1', self.b).basic_publish('b.x', 'both', b'')
        self.do('publish both text --exchange b.x', user=self.b)
        self.fails('publish a.q text', 'may not', user=self.b)
        self.fails('publish a.q text --exchange amq.default', 'may not', user=self.b)
        self.fails('publish both text --exchange b.x', "may not publish to exchange 'b.x'", user=self.a)
        self.assertEqual((ready(self.cluster, 'a.q'), ready(self.cluster, 'b.q')), (2, 2))

    def test_rights_on_the_matched_mailboxes_are_enough(self):
        self.do('exchange bind amq.direct a.q --key a', 'exchange bind amq.direct b.q --key b')
        self.do('publish a text --exchange amq.direct', user=self.a)
        self.fails('publish b text --exchange amq.direct', 'may not', user=self.a)
        listed = self.cluster.cli('--json exchange list', user=self.a).stdout
        self.assertIn('a.q', listed)
        self.assertNotIn('"b.', listed)

    def test_dead_letters_reach_no_foreign_mailbox(self):
        update = 'mailbox update a.q --dead-letter-'
        self.fails(update + 'exchange b.x', 'may not', user=self.a)
        self.fails(update + 'exchange amq.default', 'need a routing key', user=self.a)
        self.do(update + 'exchange amq.default --dead-letter-key a.dead', user=self.a)
        self.fails(update + 'key b.q', 'may not', user=self.a)
        self.fails(update + 'key ""', 'may not', user=self.a)

    def test_a_reply_belongs_to_its_requester(self):
        asking = self.cluster.background('request b.q question', user=self.b)
        headers = self.cluster.consume('b.q', 1)[0]['headers']
        for line in ('consume {}', 'mailbox peek {}', 'mailbox export {}', 'mailbox redrive {} --to a.q',
                     'mailbox update {} --dead-letter a.q', 'mailbox delete {}', 'mailbox purge {}',
                     'subscription pause {} default', 'exchange bind a.x {}'):
            self.fails(line.format(headers['reply-to']), 'may not', user=self.a)
        self.do(f'publish {headers["reply-to"]} answer --header correlation-id={headers["correlation-id"]}')
        self.assertEqual(asking.communicate(timeout=harness.PATIENCE)[0], 'answer\n')
        self.assertNotIn(headers['reply-to'], self.cluster.cli('mailbox list').stdout)
        self.fails(f'mailbox create {headers["reply-to"]}', 'another user', user=self.a)

    def test_nobody_inherits_the_late_replies_of_an_amqp_client(self):
        channel = self.channel('n1', self.b)
        channel.basic_consume('amq.rabbitmq.reply-to', print, auto_ack=True)
        channel.queue_declare('', exclusive=True)
        names = [m['name'] for m in self.cluster.json('mailbox list')['mailboxes'] if m['name'].startswith('amq.gen.')]
        self.assertGreaterEqual(len(names), 2)
        for name in names:
            self.fails(f'mailbox create {name}', 'another user', user=self.a)
        self.do('mailbox create amq.gen.mine', 'mailbox delete amq.gen.mine', user=self.a)

    def test_an_owner_manages_its_exclusive_queue(self):
        channel = self.channel('n1', self.b)
        queue = channel.queue_declare('', exclusive=True).method.queue
        channel.queue_bind(queue, 'b.x', 'k')
        channel.basic_publish('b.x', 'k', b'')
        self.assertEqual(channel.queue_purge(queue).method.message_count, 1)
        channel.queue_delete(queue)

    def test_an_operators_mailbox_stays_in_its_virtual_host(self):
        (self.cluster.folder / 'host.yaml').write_text('mailboxes:\n  - name: vh.shop.q\n')
        self.do(*['definitions apply host.yaml', 'mailbox create vh.shop.q'] * 2,
                'publish q text --exchange vh.shop.amq.default')
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, 'NOT_FOUND'):
            self.channel('n1').basic_get('vh.shop.q')

    def test_a_denial_leaves_an_event(self):
        self.fails('mailbox delete a.q', 'may not', user=self.b)
        self.fails('publish a.unknown x', 'may not', user=self.b)
        for action in 'mailbox delete a.q', "publish to mailbox 'a.unknown'":
            harness.until(lambda: any(action in line and "user 'b'" in line
                                      for line in self.cluster.cli('events').stdout.splitlines()), action)


if __name__ == '__main__':
    harness.main()
