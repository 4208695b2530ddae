# SPDX-License-Identifier: Apache-2.0
"""Every drop leaves an event. Those that nobody asked for also show in explain, the dashboard's list and a metric."""

import json
import re
import signal

import pika

import harness
from harness import until

EXHAUSTED, EMPTIED = 'mailroom_mailbox_exhausted_messages', 'mailroom_mailbox_emptied_partitions'


def drops(cluster, *options):
    events = map(json.loads, cluster.cli('--json events --count 1000', *options).stdout.splitlines())
    return [e for e in events if e['kind'] in ('messages-dropped', 'dead-letter-dropped')]


def dropped(events):
    return sum(int(re.search(r' dropped (?:about )?(\d+)', e['text'])[1]) for e in events)


def findings(cluster, mailbox, **options):
    return {f['code']: f['text'] for f in cluster.json('explain', mailbox, **options)['findings']}


def create_dropping(cluster, mailbox, **settings):
    """Creates a mailbox that has no aside: an aside if the name allows that, or else one with durability none."""
    kind = dict(aside=True, ttl='1d') if mailbox.endswith('.aside') else dict(durability='none')
    entry = {key.replace('_', '-'): value for key, value in dict(settings, **kind).items()}
    cluster.cli('definitions apply -', input=json.dumps({'mailboxes': {mailbox: entry}}))


def await_event(cluster, mailbox, reason):
    return until(lambda: [e for e in drops(cluster, '--mailbox', mailbox) if f'({reason})' in e['text']], reason)[0]


class Causes(harness.Case):
    shared = dict(count=1)

    def event(self, reason):
        return await_event(self.cluster, self.name, reason)

    def assert_routine(self, reason, pattern):
        event = self.event(reason)
        self.assertRegex(event['text'], pattern)
        self.assertEqual(event['level'], 'info')
        self.assertNotIn('exhausted', findings(self.cluster, self.name))
        self.assertNotIn('exhausted', self.listed())

    def listed(self):
        path = f'/api/v1/mailboxes?search={self.name}'
        return until(lambda: json.loads(self.cluster['n1'].http(path)[1])['mailboxes'], 'the list')[0]

    def test_attempts_are_used_up(self):
        create_dropping(self.cluster, self.name, max_deliveries=2)
        self.do('publish @ done', 'consume @ --count 1')
        self.do('publish @ x --id order-17')
        before = self.cluster.json('explain', self.name)
        self.do('consume @ --count 2 --exec "exit 1"', check=False)
        event = self.event('max-deliveries')
        sample = r'offset 1 in partition 0, id "order-17", last consumer ".+" at 127\.0\.0\.1:\d+'
        self.assertRegex(event['text'], f'dropped 1 message .*{sample}')
        self.assertEqual((event['level'], event['queue']), ('warn', self.name))
        self.assertRegex(findings(self.cluster, self.name)['exhausted'], f'^1 message was dropped .*{sample}')
        self.assertIn('nothing is stuck, but messages were dropped (empty)', self.do('explain @').stdout)
        after = self.cluster.json('explain', self.name)
        self.assertEqual((before['moving'], after['moving'], after['verdict']['level']), (False, True, 'ok'))
        until(lambda: self.listed().get('exhausted') == 1, 'the list')
        until(lambda: self.cluster['n1'].metric(EXHAUSTED, mailbox=self.name) == 1, 'the metric')

    def test_rejected(self):
        create_dropping(self.cluster, self.name)
        self.do('publish @ x --id a')
        self.do('consume @ --count 1 --exec "exit 65"', check=False)
        self.assert_routine('rejected', 'dropped 1 message .*offset 0 .*id "a", last consumer')

    def test_expired(self):
        self.do('mailbox create @ --ttl 100ms', 'publish @ x --id a')
        self.assert_routine('expired', 'dropped 1 message .*offset 0 .*id "a"$')

    def test_overflow(self):
        self.do('mailbox create @ --max-messages 1 --overflow drop-oldest --durability none', 'publish @ x --id a',
                'publish @ y')
        self.assert_routine('overflow', 'dropped 1 message .*offset 0 .*id "a"$')

    def test_purged_from_the_disk(self):
        self.do('mailbox create @', 'publish @ x --id a', 'publish @ y', 'publish @ z --delay 1h')
        self.cluster['n1'].restart()
        self.cluster.wait()
        self.do('mailbox purge @')
        self.assert_routine('purged', 'dropped 3 messages .*offset 0 .*id "a"$')

    def test_deleted_with_a_subscription(self):
        self.do('mailbox create @', 'subscription create @ audit', 'publish @ x --id a', 'subscription delete @ audit')
        self.assert_routine('deleted', 'dropped 1 message .*id "a", subscription audit$')

    def test_deleted_with_a_temporary_queue(self):
        with self.cluster['n1'].pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare(self.name, exclusive=True)
            channel.basic_publish('', self.name, 'x', pika.BasicProperties(message_id='reply-1'))
        self.assertRegex(self.event('deleted')['text'], 'dropped 1 message .*id "reply-1"$')

    def test_due_for_nobody(self):
        self.do('mailbox create @ --no-default', 'publish @ x --id a --delay 1ms')
        self.assert_routine('deleted', 'dropped 1 message .*id "a"$')

    def test_no_route_for_a_dead_letter(self):
        self.do('exchange create @ --type fanout',
                'mailbox create @ --max-deliveries 1 --dead-letter-exchange @ --durability none', 'publish @ x --id a')
        self.do('consume @ --count 1 --exec "exit 1"', check=False)
        event = self.event('no-route')
        self.assertEqual(event['kind'], 'dead-letter-dropped')
        self.assertRegex(event['text'], 'dropped 1 dead letter .*id "a", last consumer')
        self.assertIn('exhausted', findings(self.cluster, self.name))

    def test_text_stays_text(self):
        create_dropping(self.cluster, self.name, max_deliveries=1)
        self.cluster.cli('publish', self.name, 'x', '--id', 'a"\n\x1b[2J%s')
        self.do('consume @ --count 1 --exec "exit 1"', check=False)
        self.event('max-deliveries')
        for output in self.do('events --mailbox @').stdout, self.do('explain @').stdout, self.cluster['n1'].log():
            self.assertIn(r'id "a\x22\x0a\x1b[2J%s"', output)


class Floods(harness.Case):
    def test_floods_are_few_events(self):
        cluster = self.start()
        names = [f'q{i}' for i in range(300)]
        with cluster['n1'].pika() as connection:
            channel = connection.channel()
            for name in names:
                channel.queue_declare(name, arguments={'x-message-ttl': 1})
                channel.queue_bind(name, 'amq.fanout')
            channel.confirm_delivery()
            channel.basic_publish('amq.fanout', '', 'x')
        cluster.cli('mailbox create small --max-messages 10 --overflow drop-oldest')
        cluster.cli('publish small x --count 200010')
        create_dropping(cluster, 'jobs', max_deliveries=1)
        cluster.cli('publish jobs x')
        cluster.cli('consume jobs --count 1 --exec "exit 1"', check=False)
        await_event(cluster, 'jobs', 'max-deliveries')
        cluster['n1'].restart()  # a stop writes the sums that wait
        cluster.wait()
        events = drops(cluster)
        self.assertEqual(dropped(events), len(names) + 200000 + 1)
        self.assertLess(len(events), 100)


class Rights(harness.Case):
    def test_only_who_may_see_the_mailbox(self):
        cluster = self.start(tls=True)
        owner, other = cluster.user('owner', '--consume vh.shop.*'), cluster.user('other', '--consume vh.bar.*')
        create_dropping(cluster, 'vh.shop.jobs', max_deliveries=1)
        cluster.cli('publish vh.shop.jobs x --id secret')
        cluster.cli('consume vh.shop.jobs --count 1 --exec "exit 1"', user=owner, check=False)
        self.assertEqual(await_event(cluster, 'vh.shop.jobs', 'max-deliveries')['vhost'], 'shop')
        self.assertEqual([len(drops(cluster, '--vhost', host)) for host in ('shop', 'bar', '/')], [1, 0, 0])
        self.assertRegex(findings(cluster, 'vh.shop.jobs', user=owner)['exhausted'], 'id "secret".* as user "owner"')
        for line in 'events', 'explain vh.shop.jobs':
            self.assertRegex(cluster.cli(line, user=other, check=False).stderr, 'not allowed|may not')
        for path in 'events', 'mailboxes/vh.shop.jobs/explain':
            self.assertEqual(cluster['n1'].http(f'/api/v1/{path}', user=other)[0], 403)

        def losses(user):
            return json.loads(cluster['n1'].http('/api/v1/mailboxes', user=user)[1])['losses']
        until(lambda: losses(owner) == 1, 'the list')
        self.assertEqual(losses(other), 0)


class Failovers(harness.Case):
    def form(self):
        """Three mailboxes with one leader, which has told its followers about them."""
        self.cluster = self.start(3)
        self.do('cluster balance pause')
        self.leader = self.cluster['n1']
        self.others = self.cluster.nodes[1:]
        self.full, self.empty, self.jobs = (self.led(name, options) for name, options in (
            ('full', '--durability none'), ('empty', '--durability none'), ('jobs', None)))
        self.do(f'publish {self.jobs} x --id job-1', f'publish {self.empty} x', f'consume {self.empty} --count 1')
        self.do(f'consume {self.jobs} --count 1 --exec "exit 1"', check=False)
        self.cluster.cli(f'publish {self.full} --lines', input='a\nb\nc')
        self.do(f'publish {self.full} d')
        await_event(self.cluster, self.jobs, 'max-deliveries')  # that takes longer than telling the followers

    def led(self, prefix, options):
        for i in range(20):
            name = f'{prefix}{i}' if options else f'{prefix}{i}.aside'
            if options:
                self.do(f'mailbox create {name} {options}')
            else:
                create_dropping(self.cluster, name, max_deliveries=1)
            if self.cluster.leader(name) is self.leader:
                return name
        self.fail(f'{self.leader} got no mailbox')

    def expect_traces(self):
        node = self.others[0]
        event = await_event(node, self.full, 'failover')
        self.assertRegex(event['text'], r'dropped about \d messages .*offset 0')
        self.assertIn('dropped about', findings(node, self.full)['emptied'])
        until(lambda: any(n.metric(EMPTIED, mailbox=self.full) for n in self.cluster.running()), 'the metric')
        until(lambda: 'id "job-1"' in findings(node, self.jobs).get('exhausted', ''), "the earlier leader's loss")
        until(lambda: node.cli('publish', self.empty, 'x'), 'a leader of the empty mailbox')
        self.assertNotIn('emptied', findings(node, self.empty))
        self.assertEqual(drops(node, '--mailbox', self.empty), [])

    def test_a_dead_leader(self):
        self.form()
        self.leader.kill()
        self.expect_traces()

    def test_a_paused_leader(self):
        self.form()
        self.leader.signal(signal.SIGSTOP)
        until(lambda: 'emptied' in findings(self.others[0], self.full), 'the failover')
        self.leader.signal(signal.SIGCONT)
        self.expect_traces()
        until(lambda: dropped(drops(self.cluster, '--mailbox', self.full)) == 4, 'the whole count')

    def test_a_restarted_follower_is_told_again(self):
        self.form()
        for node in self.others:
            node.restart()
            self.cluster.wait()
        for name in self.full, self.empty, self.jobs:
            self.assertIs(self.cluster.leader(name), self.leader)
        self.leader.kill()
        self.expect_traces()

    def test_one_node_loses_by_a_crash_but_not_by_a_stop(self):
        cluster = self.start()
        cluster.cli('mailbox create q --durability none')
        cluster.cli('publish q x')
        cluster['n1'].restart()
        cluster.wait()
        self.assertNotIn('emptied', findings(cluster, 'q'))
        cluster.restart()
        self.assertIn('any messages that it held', findings(cluster, 'q')['emptied'])


class Ids(harness.Case):
    shared = dict(count=1)

    def reject(self, mailbox, target):
        self.cluster.cli('consume --count 1 --exec "exit 65"', mailbox, check=False)
        return json.loads(until(lambda: self.cluster.cli('mailbox peek --format json', target).stdout, 'the letter'))

    def chain(self):
        create_dropping(self.cluster, self.name + '.last')
        self.do('mailbox create @.dead --dead-letter @.last --dedup-window 1h',
                'mailbox create @ --dead-letter @.dead --dedup-window 1h')
        return self.name, self.name + '.dead', self.name + '.last'

    def test_a_second_death_keeps_the_id(self):
        jobs, dead, last = self.chain()
        self.do('publish @ x --id order-17')
        for source, target in (jobs, dead), (dead, last):
            self.assertEqual(self.reject(source, target)['headers']['mailroom-dead-id'], 'order-17')
        self.cluster.cli('consume --count 1 --exec "exit 65"', last, check=False)
        self.assertIn('id "order-17"', await_event(self.cluster, last, 'rejected')['text'])

    def test_a_redriven_message_is_no_duplicate(self):
        jobs, dead, _ = self.chain()
        self.do('publish @ x --id order-17 --header a=b')
        self.reject(jobs, dead)
        self.do('mailbox redrive @.dead')
        self.assertEqual(self.cluster.consume(jobs, 1)[0]['headers'], {'a': 'b', 'mailroom-dead-id': 'order-17'})

    def test_a_header_of_that_name_stays(self):
        jobs, dead, _ = self.chain()
        self.do('publish @ x --id order-17 --header mailroom-dead-id=mine')
        self.assertEqual(self.reject(jobs, dead)['headers']['mailroom-dead-id'], 'mine')

    def test_no_header_gives_way(self):
        jobs, dead, _ = self.chain()
        for count, has_room in (56, True), (57, False):
            own = {f'h{i}': 'v' for i in range(count)}
            self.do(f'publish @ x --id {count} ' + ' '.join(f'--header {name}=v' for name in own))
            headers = self.reject(jobs, dead)['headers']
            self.assertLessEqual(own.items(), headers.items())
            self.assertEqual('mailroom-dead-id' in headers, has_room)
            self.cluster.consume(dead, 1)

    def test_amqp(self):
        jobs, dead, _ = self.chain()
        with self.cluster['n1'].pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for i, (own, expected) in enumerate((({}, 'id-0'), ({'mailroom-dead-id': 17}, 17))):
                headers = {'x-deduplication-header': f'id-{i}', **own}
                channel.basic_publish('', jobs, 'x', pika.BasicProperties(headers=headers))
                self.reject(jobs, dead)
                self.assertEqual(channel.basic_get(dead, auto_ack=True)[1].headers['mailroom-dead-id'], expected)


if __name__ == '__main__':
    harness.main()
