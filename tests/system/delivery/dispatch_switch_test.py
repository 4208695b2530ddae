# SPDX-License-Identifier: Apache-2.0
"""A live mailbox switches between round-robin and least-loaded: each way in, what goes first, and what lasts."""

import json

import harness
import earlier
import two_sites
from harness import Failed, until
from trials import amqp091, amqp10, apply, http, rabbitmq, run_as, run_with_checkpoint

TURNS, LOAD = 'round-robin', 'least-loaded'


def queue(name, mode):
    return dict(name=name, vhost='/', durable=True, arguments={'x-dispatch': mode})


def policy(name, mode):
    return dict(name=name, vhost='/', pattern=f'^{name}$', definition={'dispatch': mode, 'max-length': 9})


class Case(harness.Case):
    def use(self, way, name=''):
        return way(self.cluster.running()[0], name)

    def declare(self, name, mode=None, more=()):
        arguments = dict(more, **({'x-dispatch': mode} if mode else {}))
        self.use(amqp091('queue_declare', queue=name, durable=True, arguments=arguments))

    def check(self, **modes):
        self.assertEqual({name: self.cluster.json('mailbox show', name)['dispatch'] for name in modes}, modes)

    def refused(self, line, reason):
        self.assertRaisesRegex(Failed, reason, self.cluster.cli, line)

    def logged(self, text):
        until(lambda: text in self.cluster['n1'].log(), text)


class Rules(Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.start(tls=True)

    def test_programs_declare_again_after_an_update(self):
        created = 'mailbox create a', f'mailbox create b --dispatch {LOAD}'
        self.do(*created)
        self.refused(f'mailbox create a --dispatch {LOAD}', 'different dispatch')
        declared = dict(c=None, d=TURNS, e=LOAD)
        switched = dict(a=LOAD, b=TURNS, c=LOAD, d=LOAD, e=TURNS)
        for name, mode in declared.items():
            self.declare(name, mode)
        self.check(c=TURNS, d=TURNS, e=LOAD)
        self.do(*(f'mailbox update {name} --dispatch {mode}' for name, mode in switched.items()), *created)
        for name, mode in declared.items():
            self.declare(name, mode)
        self.check(**switched)
        self.refused('mailbox create a --dispatch key', 'different dispatch')
        self.refused('mailbox create a --ttl 1h', 'different ttl')

    def test_key_and_exclusive_are_fixed(self):
        self.do('mailbox create plain', 'mailbox create keyed --dispatch key')
        self.declare('single', LOAD, {'x-single-active-consumer': True})
        for name, mode in ('plain', 'key'), ('plain', 'exclusive'), ('keyed', LOAD), ('single', TURNS):
            self.refused(f'mailbox update {name} --dispatch {mode} --dry-run', 'is fixed')
            for way in (http('POST', '/api/v1/mailboxes/@/dispatch', dispatch=mode),
                        apply(mailboxes={'@': {'dispatch': mode}})):
                self.assertRaisesRegex(Failed, 'is fixed', self.use, way, name)
        self.refused('policy set p ^ --dispatch key', 'is fixed')
        offered = self.cluster.cli('completion words -- mailbox update plain --dispatch', '').stdout
        self.assertEqual(set(offered.split()), {TURNS, LOAD})
        for way in (http('PUT', '/api/policies/%2F/p', **policy('p', 'exclusive')),
                    http('POST', '/api/v1/mailboxes/plain/dispatch', dispatch='fair'),
                    apply(policies=[dict(name='p', pattern='', dispatch='key')])):
            self.assertRaisesRegex(Failed, f'{TURNS} or {LOAD}', self.use, way)
        self.do(f'policy set p ^ --operator --dispatch {LOAD} --max-messages 7')
        self.check(plain=LOAD, keyed='key', single='exclusive')
        self.assertEqual(self.cluster.json('mailbox show keyed')['max_messages'], 7)

    def test_operator_policy_then_own_choice_then_policy(self):
        self.do('mailbox create open', 'mailbox create updated', f'mailbox update updated --dispatch {TURNS}')
        self.declare('asked', TURNS)
        self.do(f'policy set p ^ --dispatch {LOAD}', 'mailbox create open')
        self.declare('open', TURNS)
        self.declare('later')
        self.check(open=LOAD, later=LOAD, updated=TURNS, asked=TURNS)
        self.use(http('PUT', '/api/operator-policies/%2F/o', pattern='', definition={'dispatch': LOAD}))
        self.check(updated=LOAD, asked=LOAD)
        self.do(f'policy set o ^ --operator --dispatch {TURNS}')
        self.declare('later', LOAD)
        self.check(open=TURNS, later=TURNS)
        self.do('policy delete o --operator', 'policy delete p')
        self.check(open=TURNS, later=TURNS, updated=TURNS, asked=TURNS)

    def test_argument_on_new_and_existing_queues(self):
        arguments = {'x-dispatch': LOAD}
        for i, way in enumerate((amqp091('queue_declare', queue='@', durable=True, arguments=arguments),
                                 amqp10('PUT', '/queues/@', arguments=arguments),
                                 http('PUT', '/api/queues/%2F/@', durable=True, arguments=arguments),
                                 apply(**rabbitmq(queues=[queue('@', LOAD)])))):
            self.declare(f'old{i}')
            for name in f'old{i}', f'new{i}':
                self.use(way, name)
                self.declare(name)
                self.check(**{name: LOAD})
        self.use(apply(**rabbitmq(queues=[queue('new0', TURNS)])))
        self.declare('odd', 'key')
        self.check(new0=TURNS, odd=TURNS)
        self.logged(f'no effect: expected {TURNS} or {LOAD}')

    def test_exports_and_backups_keep_modes_and_choices(self):
        first = self.cluster
        self.declare('p.back', LOAD)
        self.declare('p.asked', TURNS)
        self.declare('p.open')
        self.do('mailbox create own', f'mailbox update own --dispatch {LOAD}',
                f'mailbox update p.back --dispatch {TURNS}', f'policy set p ^p --dispatch {LOAD}')
        first.cli('backup', first.folder / 'saved')
        ours = first.json('definitions export')
        theirs = json.loads(first['n1'].http('/api/definitions/%2F')[1])
        for document in ours, theirs, None:
            self.cluster = self.start()
            if document:
                self.cluster.cli('definitions apply -', input=json.dumps(dict(document, users=[])))
            else:
                self.cluster.cli('restore', first.folder / 'saved')
            self.declare('p.back', LOAD)
            self.check(**{'own': LOAD, 'p.back': TURNS, 'p.asked': TURNS, 'p.open': LOAD})
            if document is not theirs:
                self.do('mailbox create own')
                self.assertEqual(self.cluster.json('definitions export')['mailboxes'], ours['mailboxes'])


class Live(Case):
    def shares(self, connection, held):
        """Publishes 12 jobs, one at a time. Returns how many went to the worker that settles none."""
        before = len(held)
        for _ in range(12):
            count = self.seen
            self.cluster.cli('publish jobs job')
            until(lambda: connection.process_data_events(0.01) or self.seen > count, 'the delivery')
            until(lambda: self.leased() == len(held), 'the ack')
        return len(held) - before

    def leased(self):
        return self.cluster.json('mailbox show jobs')['partitions'][0]['subscriptions'][0]['leased']

    def test_attached_workers_follow_also_after_a_failover(self):
        cluster = self.cluster = self.start(3)
        self.declare('jobs')
        leader = cluster.leader('jobs')
        held, self.seen = [], 0

        def work(channel, method, *_):
            self.seen += 1
            if channel.channel_number == 1:
                held.append(method)
            else:
                channel.basic_ack(method.delivery_tag)

        with next(node for node in cluster.nodes if node is not leader).pika() as connection:
            for _ in range(2):
                channel = connection.channel()
                channel.basic_qos(prefetch_count=100)
                channel.basic_consume('jobs', work)
            self.assertGreaterEqual(self.shares(connection, held), 5)
            self.do(f'mailbox update jobs --dispatch {LOAD}')
            self.assertLessEqual(self.shares(connection, held), 2)
            leader.kill()
            cluster.leader('jobs')
            self.assertLessEqual(self.shares(connection, held), 2)
            self.do(f'mailbox update jobs --dispatch {TURNS}')
            self.assertGreaterEqual(self.shares(connection, held), 5)

    def test_a_standby_site_has_the_mode(self):
        sites = self.cluster = self.enterContext(two_sites.Sites(config={'failure': {'timeout': '3s'}}))
        self.do('mailbox create a', 'mailbox create b', f'mailbox update a --dispatch {LOAD}',
                f'policy set p ^b --dispatch {LOAD}')
        sites.await_state('following')
        self.do('site switch west', 'mailbox create a')
        self.check(a=LOAD, b=LOAD)


class Upgrade(Case):
    def test_what_0_4_has_stored_without_effect(self):
        earlier.V0_4.build()
        self.cluster = self.start(program=earlier.V0_4.mailroomd)
        node = self.cluster['n1']
        policies = json.dumps(rabbitmq(policies=[policy('good', LOAD), policy('bad', 5)]))

        def start_programs():
            self.declare('asks', LOAD)
            self.declare('odd', 5)
            for name in 'good', 'bad', 'own':
                node.cli('mailbox create', name)
            node.cli('definitions apply -', input=policies)

        start_programs()
        run_as(node, harness.MAILROOMD)
        self.do(f'mailbox update own --dispatch {LOAD}')
        self.check(asks=TURNS, odd=TURNS, good=TURNS, bad=TURNS)
        start_programs()
        run_with_checkpoint(node, harness.MAILROOMD)
        self.check(asks=LOAD, odd=TURNS, good=LOAD, bad=TURNS, own=LOAD)
        self.do(f'policy set odd ^odd --dispatch {LOAD}')
        self.check(odd=LOAD)
        node.cli('definitions apply -', input=node.cli('definitions export').stdout)


if __name__ == '__main__':
    harness.main()
