# SPDX-License-Identifier: Apache-2.0
"""explain, top, the JSON API and the metrics give one verdict, and no advice destroys messages."""

import json
import re
import time
import unittest

import harness

DESTROYS = re.compile(r'mailroom (consume|mailbox (purge|delete)|subscription delete)|\b(purge|delete|empty the)\b'
                      r'|\bconsume (or|the|messages|some)\b|--accept-loss', re.I)
STRING = re.compile(r'"(?:[^"\\\n]|\\.)*"(?:\s*"(?:[^"\\\n]|\\.)*")*')


class Verdicts(harness.Case):
    shared = dict(count=1)

    def do(self, *lines):
        for line in lines:
            self.cluster.cli(line)

    def listed(self):
        return json.loads(self.cluster['n1'].http('/api/v1/mailboxes')[1])

    def expect(self, wanted):
        """wanted: state and level by mailbox"""
        def in_list(listed):
            return {m['name']: (m['verdict']['state'], m['verdict']['level'])
                    for m in listed['mailboxes'] if m['name'] in wanted}
        try:
            harness.until(lambda: in_list(self.listed()) == wanted)
        finally:
            self.assertEqual(in_list(self.listed()), wanted)
        explaining = {name: self.cluster.background('--json explain', name, stdout=-1) for name in wanted}
        top = self.cluster.json('top --every 500ms')
        self.assertEqual(in_list(top), wanted)
        troubles = {m['name']: m['trouble'] for m in top['mailboxes']}
        explained = {name: json.loads(process.communicate()[0]) for name, process in explaining.items()}
        for name, (state, level) in wanted.items():
            verdict, findings = explained[name]['verdict'], explained[name]['findings']
            self.assertEqual((verdict['state'], verdict['level']), (state, level), name)
            self.assertEqual(explained[name]['moving'], level != 'attention', name)
            self.assertEqual(troubles[name], state if level == 'attention' else '', name)
            self.assertIn(state, [finding['code'] for finding in findings])
            for finding in verdict, *findings:
                self.assertNotRegex(finding['advice'], DESTROYS)
        return explained

    def test_mailboxes_without_a_consumer(self):
        self.do('mailbox create dead', 'mailbox create work --dead-letter dead',
                'mailbox create retry --ttl 1h --dead-letter work --dead-letter-on expired',
                'publish work broken next', 'publish retry later',
                'mailbox create expired',
                'mailbox create orders --ttl 1h --dead-letter expired --dead-letter-on expired',
                'publish orders a b', 'consume orders --count 1', 'publish expired old',
                'mailbox create later', 'publish later --delay 1h a',
                'mailbox create stream --no-default --retain 1h', 'publish stream a',
                'mailbox create resting', 'subscription pause resting default',
                'mailbox create halted', 'subscription pause halted default', 'publish halted a')
        self.do('mailbox create p.work', 'mailbox create p.dead', 'exchange create p --type fanout',
                'exchange bind p p.dead', 'policy set p ^p[.] --dead-letter-exchange p', 'publish p.work broken')
        for name in 'work', 'p.work':
            self.cluster.cli('consume --count 1', name, '--exec', 'exit 65')
        wanted = {'dead': ('dead-letters', 'note'), 'retry': ('expiring', 'ok'), 'work': ('no-consumer', 'attention'),
                  'orders': ('no-consumer', 'attention'), 'expired': ('dead-letters', 'note'),
                  'later': ('scheduled', 'ok'), 'stream': ('no-subscription', 'note'), 'resting': ('paused', 'ok'),
                  'halted': ('paused', 'attention'), 'p.dead': ('dead-letters', 'note')}
        explained = self.expect(wanted)
        self.assertRegex(explained['dead']['verdict']['advice'], 'mailbox peek dead.*mailbox redrive dead')
        self.assertIn('the next expiry is in about', explained['retry']['verdict']['summary'])

        def metrics():
            page = self.cluster['n1'].http('/metrics')[1]
            return all(f'_state{{mailbox="{name}",subscription="default",state="{state}",level="{level}"}} 1' in page
                       for name, (state, level) in wanted.items() if name != 'stream') and page
        self.assertNotRegex(harness.until(metrics, 'the metrics'), '_blocked{mailbox="(dead|retry)"')

    def test_queues_of_amqp(self):
        channel = self.enterContext(self.cluster['n1'].pika()).channel()
        channel.confirm_delivery()
        channel.exchange_declare('failures')
        for name, exchange, key in (('jobs', '', 'again'), ('again', '', 'jobs'), ('mail', 'failures', 'mail'),
                                    ('parked', None, None), ('unrelated', None, None)):
            channel.queue_declare(name, durable=True, arguments=key and {'x-dead-letter-exchange': exchange,
                                                                         'x-dead-letter-routing-key': key})
        channel.queue_bind('parked', 'failures', 'mail')
        channel.queue_bind('unrelated', 'failures', 'other')
        for name in 'jobs', 'mail', 'unrelated':
            channel.basic_publish('', name, b'job')
        channel.basic_reject(channel.basic_get('mail')[0].delivery_tag, requeue=False)
        self.do('publish again --ttl 1h job')
        self.expect({'jobs': ('no-consumer', 'attention'), 'again': ('expiring', 'ok'),
                     'parked': ('dead-letters', 'note'), 'unrelated': ('no-consumer', 'attention')})

    def test_a_consumer_holds_the_only_message(self):
        self.do('mailbox create held --ack-timeout 1h', 'publish held job')
        channel = self.enterContext(self.cluster['n1'].pika()).channel()
        next(channel.consume('held'))
        self.expect({'held': ('in-progress', 'ok')})

    def test_a_backlog_waits_for_busy_workers(self):
        self.do('mailbox create slow', 'publish slow job --count 5000')
        self.cluster.background('consume slow --exec', 'sleep 0.1')

        def finding():
            explained = self.cluster.json('explain slow')
            is_named = 'busy' in explained['findings'][0]['text']
            return is_named and explained['verdict']['state'] == 'moving' and explained
        explained = harness.until(finding, 'the backlog to be named')
        self.assertEqual((explained['moving'], explained['verdict']['level']), (True, 'ok'))
        self.assertEqual([f['code'] for f in explained['findings']], ['moving'])
        self.assertRegex(explained['findings'][0]['text'], r'^\d+ messages wait for busy consumers, and the oldest '
                         r'unsettled message is \d\w+ old; mailroom\S* at \S+ holds')
        self.assertIn('start more workers', explained['findings'][0]['advice'])
        self.assertIn('slow: nothing is stuck (', self.cluster.cli('explain slow').stdout)
        self.do('mailbox delete slow')

    def test_columns_of_the_list_stay_aligned(self):
        self.do(f'mailbox create {"n" * 100}', f'--vhost {"v" * 30} mailbox create a@b')
        heading, *rows = self.cluster.cli('mailbox list').stdout.splitlines()
        self.assertEqual({row.index(' synced ') + 1 for row in rows}, {heading.index('DURABILITY')})
        self.assertIn('a@b', [row[heading.index('QUEUE'):heading.index('READY')].split()[0] for row in rows])


class InMemory(harness.Case):
    def test_an_idle_leader_knows_that_no_consumer_is_connected(self):
        cluster = self.start(3)  # a single node needs no lease
        cluster.cli('mailbox create memory --durability none')
        time.sleep(4)  # nothing shows that the leader's lease has run out
        cluster.cli('publish memory job')
        self.assertEqual(cluster.json('explain memory')['verdict']['state'], 'no-consumer')
        harness.until(lambda: any(node.metric('mailroom_mailbox_blocked', mailbox='memory', reason='no-consumer')
                                  for node in cluster.nodes), 'the series')


class Advice(unittest.TestCase):
    def test_no_advice_destroys_messages(self):
        texts = re.findall('action: (.*)', (harness.ROOT / 'deploy/monitoring/alerts.yaml').read_text())
        for path in 'client/lib/verdict/verdict.c', 'client/lib/diagnose/explain.c', \
                    'client/lib/diagnose/explain_batches.c', \
                    'client/lib/diagnose/explain_partitions.c', 'proto/model/status/states.h', \
                    'broker/shard/core/limits/budget.c', 'broker/controller/core/status/warnings.c':
            source = (harness.ROOT / path).read_text().replace('\\\n', '\n')
            texts += [re.sub(r'"\s*"', '', text) for text in STRING.findall(source)]
        self.assertGreater(len(texts), 100)
        self.assertEqual([text for text in texts if DESTROYS.search(text)], [])


if __name__ == '__main__':
    harness.main()
