# SPDX-License-Identifier: Apache-2.0
"""Declaring and managing streams: arguments, policies, definitions, counts and guards."""

import json
import os
import re
import tempfile
from pathlib import Path

from pika.exceptions import ChannelClosedByBroker

import harness

STREAM, HOUR_MS = {'x-queue-type': 'stream'}, 3600000


class Streams(harness.Case):
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster.nodes[0]
        self.pika = self.enterContext(self.node.pika())

    def declare(self, arguments, **options):
        self.pika.channel().queue_declare(**dict(queue=self.name, durable=True) | options, arguments=arguments)

    def api(self, method, path, body=None):
        status, text = self.node.http(f'/api/{path}', method=method, data=body and json.dumps(body).encode(),
                                      headers={'Content-Type': 'application/json'})
        return status, text and json.loads(text)

    def retention(self):
        shown = self.cluster.json(f'mailbox show {self.name}')
        self.assertEqual([shown[key] for key in ('stream', 'max_bytes', 'ttl_ms')], [True, 0, 0])
        return shown['retain_ms'], shown['retain_bytes']

    def fill(self):
        self.cluster.cli(f'mailbox create {self.name} --stream')
        self.assertNotIn('subscription', self.cluster.cli(f'publish {self.name} --lines', input='a\nb\nc\n').stderr)

    def test_wrong_declarations(self):
        for name, value in {'x-message-ttl': 1, 'x-expires': 1, 'x-max-length': 1, 'x-overflow': 'drop-head',
                            'x-max-priority': 1, 'x-dead-letter-exchange': '', 'x-delivery-limit': 1,
                            'x-single-active-consumer': True, 'x-max-age': '7d', 'x-max-length-bytes': 0}.items():
            self.assertRaisesRegex(ChannelClosedByBroker, f'406.*{name}', self.declare, STREAM | {name: value})
        for flags in dict(durable=False), dict(exclusive=True), dict(auto_delete=True), dict(queue=''):
            self.assertRaisesRegex(ChannelClosedByBroker, '406', self.declare, STREAM, **flags)
        self.declare({'x-max-age': '1h'}, queue='plain')
        self.assertEqual(self.cluster.json('mailbox show plain')['retain_ms'], 0)
        self.assertRaisesRegex(ChannelClosedByBroker, '406.*x-queue-type', self.declare, STREAM, queue='plain')
        self.declare(STREAM | {'x-max-age': '100Y'})
        self.assertRaisesRegex(ChannelClosedByBroker, '406.*x-queue-type', self.declare, {})

    def test_policies_replace_and_cap_the_limits(self):
        self.declare(STREAM | {'x-max-age': '2h', 'x-max-length-bytes': 9000})
        self.assertEqual(self.retention(), (2 * HOUR_MS, 9000))
        for path, priority, definition, expected in (
                ('policies/%2F/ttl', 9, {'message-ttl': 1, 'max-length-bytes': 1}, (2 * HOUR_MS, 9000)),
                ('policies/%2F/size', 1, {'max-age': '3h', 'max-length-bytes': 8000}, (3 * HOUR_MS, 8000)),
                ('operator-policies/%2F/age', 1, {'max-age': '1h'}, (HOUR_MS, 8000))):
            body = dict(pattern=self.name, priority=priority, definition=definition)
            self.assertEqual(self.api('PUT', path, body), (201, ''))
            self.assertEqual(self.retention(), expected)

    def test_definitions_in_both_formats(self):
        self.cluster.cli(f'mailbox create {self.name} --stream --retain 1h --retain 1MiB')
        file = Path(self.enterContext(tempfile.TemporaryDirectory()), 'definitions')
        for text in (self.cluster.cli('definitions export').stdout, json.dumps(self.api('GET', 'definitions')[1]),
                     f'mailboxes:\n  {self.name}: {{stream: true, retain: [1h, 1MiB]}}\n'):
            self.cluster.cli(f'mailbox delete {self.name}')
            file.write_text(text)
            for _ in range(2):
                self.cluster.cli(f'definitions apply {file}')
                self.assertEqual(self.retention(), (HOUR_MS, 1 << 20))

    def test_retained_messages_are_shown(self):
        self.fill()
        self.pika.channel().basic_consume(self.name, print)
        shown = self.cluster.json(f'mailbox show {self.name}')['partitions'][0]
        self.assertEqual([shown[key] for key in ('messages', 'retained', 'next_offset', 'readers')], [0, 3, 3, 1])
        listed = next(q for q in self.api('GET', 'queues')[1] if q['name'] == self.name)
        for queue in listed, self.api('GET', f'queues/%2F/{self.name}')[1]:
            self.assertEqual((queue['type'], queue['messages'], queue['consumers']), ('stream', 3, 1))
        self.assertEqual(self.cluster.cli(f'mailbox peek {self.name} --format raw').stdout, 'a\nb\nc\n')
        self.assertEqual(self.cluster.json(f'explain {self.name}')['verdict']['state'], 'retaining')
        harness.until(lambda: self.node.metric('mailroom_mailbox_retained_messages', mailbox=self.name) == 3)

    def test_explain_counts_the_history_of_other_mailboxes(self):
        for name, options, state in ('worked', '', 'empty'), ('unread', '--no-default', 'no-subscription'):
            self.cluster.cli(f'mailbox create {name} --retain 1h {options}')
            self.cluster.cli(f'publish {name} a b')
            if not options:
                self.cluster.consume(name, 2)
            verdict = self.cluster.json(f'explain {name}')['verdict']
            self.assertEqual(verdict['state'], state)
            self.assertIn('2 messages retained for readers', verdict['summary'])
            self.assertNotIn('nobody', verdict['summary'])

    def test_the_api_gets_no_message_of_a_stream(self):
        self.fill()
        status, reply = self.api('POST', f'queues/%2F/{self.name}/get',
                                 dict(count=1, ackmode='ack_requeue_true', encoding='auto'))
        self.assertEqual(status, 400)
        self.assertIn('is a stream', reply['reason'])

    def test_arguments_in_definitions_make_no_stream(self):
        text = f"mailboxes:\n  {self.name}: {{arguments: '{json.dumps(STREAM)}'}}\n"
        result = self.cluster.cli('definitions apply /dev/stdin', input=text, check=False)
        self.assertIn("add 'stream: true'", result.stderr)
        self.assertNotIn(self.name, self.cluster.cli('mailbox list').stdout)

    def test_guards_count_retained_messages(self):
        self.fill()
        self.cluster.cli('publish', self.name, 'the newest batch stays')
        self.assertEqual(self.api('DELETE', f'queues/%2F/{self.name}?if-empty=true')[0], 400)
        for line in f'mailbox update {self.name}', f'policy set short {self.name} --apply-to streams':
            result = self.cluster.cli(f'{line} --retain 1B --dry-run')
            self.assertIn('would remove 3 stored messages', result.stdout + result.stderr)
        self.assertIn('is a stream', self.cluster.cli(f'mailbox purge {self.name}', check=False).stderr)
        self.assertEqual(self.cluster.json(f'mailbox show {self.name}')['partitions'][0]['retained'], 4)
        self.cluster.cli(f'mailbox update {self.name} --retain 1B --yes')
        harness.until(lambda: self.cluster.json(f'mailbox show {self.name}')['partitions'][0]['first_offset'] == 3)

    def test_examples_of_the_manual(self):
        page = (harness.ROOT / 'docs/streams.md').read_text()
        env = self.cluster.environment() | {'PATH': f'{Path(harness.MAILROOM).parent}:{os.environ["PATH"]}'}
        script = ''.join(re.findall('```sh\n(.*?)```', page, re.S))
        self.assertIn('a\nb\nc\nc\n', harness.run(['sh', '-ec', script], env=env).stdout)
        self.assertEqual(self.cluster.json('mailbox show events')['retain_ms'], 72 * HOUR_MS)
        printed = []
        exec(re.search('```python\n(.*?)```', page, re.S)[1],
             {'channel': self.pika.channel(), 'print': lambda *values: printed.append(values)})
        self.assertEqual(printed, [(0, b'hello')])


class Limits(harness.Case):
    def fill(self, cluster, mailbox):
        """Returns the refusal."""
        def refused():
            result = cluster.cli(f'--timeout 1s publish {mailbox} --lines', input=('x' * 100000 + '\n') * 40,
                                 check=False)
            return result.returncode and re.search('memory|max-bytes', result.stderr) and result.stderr
        return harness.until(refused)

    def test_history_in_memory_stops_only_its_publishers(self):
        cluster = self.start(config={'limits': {'memory': '64MiB'}})
        cluster.cli('mailbox create history --no-default --retain 7d --durability none')
        cluster.cli('mailbox create jobs')
        self.assertIn('lower --retain', self.fill(cluster, 'history'))
        self.assertRegex(cluster.cli('explain history', check=False).stdout, 'history .*lower its --retain')
        cluster.cli('--timeout 5s publish jobs --lines', input='a\n')

    def test_history_leaves_room_on_a_majority_of_smaller_followers(self):
        cluster = self.start(3, config=lambda node: {'limits': {'memory': '512MiB' if node.name == 'n1' else '64MiB'}})
        for name in *(f'history{i}' for i in range(3)), 'jobs':
            cluster.cli(f'mailbox create {name} --dispatch key --retain 7d --no-default')
        history = next(f'history{i}' for i in range(3) if cluster.leader(f'history{i}').name == 'n1')
        file = cluster.folder / 'lines'  # each key stays in memory
        file.write_text(''.join(json.dumps(dict(body='', key=str(i))) + '\n' for i in range(500000)))

        def refusal():
            result = cluster.cli(f'--timeout 2s mailbox import {history} --edited --file {file}', check=False)
            return 'memory' in result.stderr and result.stderr
        self.assertIn('lower --retain', harness.until(refusal, 'a refusal', 5 * harness.PATIENCE))
        cluster.cli('publish jobs a')

    def test_a_tenant_pays_for_its_history(self):
        cluster = self.start()
        cluster.cli('vhost create shop --max-bytes 6MiB')
        cluster.cli('mailbox create log --vhost shop --stream')
        self.fill(cluster, 'log --vhost shop')
        self.assertIn('lower its --retain', cluster.cli('explain log --vhost shop', check=False).stdout)
        self.assertRegex(cluster.cli('vhost delete shop --dry-run').stdout, r'[1-9]\d+ stored messages')


if __name__ == '__main__':
    harness.main()
