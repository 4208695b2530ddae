# SPDX-License-Identifier: Apache-2.0
"""What operators see of keys: the longest lines, the runnable jobs, and a key that only waits for retries."""

import json
import subprocess

import harness
from harness import until


class LongKeys(harness.Case):
    shared = dict(count=1, tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def lines(self, **options):
        shown = self.node.json('mailbox show', self.name, **options)
        return [(key['key'], key['waiting']) for key in shown['longest_keys']]

    def findings(self, **options):
        explanation = json.loads(self.node.cli('--json explain', self.name, check=False, **options).stdout)
        return {finding['code']: finding['text'] for finding in explanation['findings']}

    def metric(self, name):
        return self.node.metric(f'mailroom_mailbox_{name}', mailbox=self.name)

    def test_the_longest_lines_of_all_partitions_are_named(self):
        self.do('mailbox create @ --key-limit 2 --partitions 3',
                *(f'publish @ --key t{n} --count {10 * n} job' for n in range(1, 8)))
        longest = [(f't{n}', 10 * n) for n in (7, 6, 5, 4, 3)]
        until(lambda: self.lines() == longest, 'the lines')
        self.assertRegex(self.do('mailbox show @').stdout,
                         r"(?s)key-limit +2.*runnable \d.*longest lines:\n +key 't7' in 'default': 70 waiting")
        self.assertIn("280 messages wait, 14 runnable under the key limit of 2; the longest lines: 70 with key 't7'",
                      self.findings()['long-keys'])
        by_http = json.loads(self.node.http(f'/api/v1/mailboxes/{self.name}')[1])
        self.assertEqual([(key['key'], key['waiting']) for key in by_http['longest_keys']], longest)
        until(lambda: self.metric('runnable_messages') == 14, 'the gauge')

    def test_only_who_may_read_sees_the_text(self):
        self.do('mailbox create @ --key-limit 2', 'publish @ --key secret --count 9 job')
        reader = self.cluster.user('reader', f'--consume {self.name}')
        until(lambda: self.lines(user=reader) == [('secret', 9)], 'the line')
        for name, rights in ('observer', '--observe'), ('writer', f'--publish {self.name}'):
            user = self.cluster.user(name, rights)
            self.assertEqual(self.lines(user=user), [(None, 9)])
            self.assertIn('9 with the key of message 0/8', self.findings(user=user)['long-keys'])
            for path in f'/api/v1/mailboxes/{self.name}', f'/api/v1/mailboxes/{self.name}/explain':
                self.assertIn('secret', self.node.http(path, reader)[1])
                status, text = self.node.http(path, user)
                self.assertEqual((status, 'secret' in text), (200, False))
        self.assertNotIn('[denied]', self.node.log())
        self.assertNotIn('secret', self.node.http('/metrics')[1])

    def test_a_flood_is_named_while_it_is_consumed(self):
        self.do('mailbox create @ --key-limit 1', 'publish @ --key flood --count 300000 job')
        self.addCleanup(harness.end, self.cluster.background('consume', self.name, stdout=subprocess.DEVNULL))
        until(lambda: 0 < sum(waiting for _, waiting in self.lines()) < 299990, 'deliveries')
        for _ in range(5):
            self.assertEqual(self.lines()[0][0], 'flood')

    def test_a_key_cannot_write_to_the_terminal(self):
        self.do('mailbox create @ --key-limit 1')
        self.node.cli('publish', self.name, '--key', '\x1b[2J', 'a', 'b')
        until(self.lines, 'the line')
        for command in 'mailbox show @', 'explain @':
            self.assertIn(r"key '\x1b[2J'", self.do(command, check=False).stdout)

    def test_a_key_that_only_waits_for_retries(self):
        self.do('mailbox create @ --key-limit 2 --retry-backoff 1h..1h', 'publish @ --key down --count 10 job')
        with self.node.pika() as connection:
            channel = connection.channel()
            jobs = channel.consume(self.name, inactivity_timeout=harness.PATIENCE)
            first, second = (next(jobs)[0].delivery_tag for _ in range(2))
            channel.basic_nack(first)
            until(lambda: self.metric('delayed_messages') == 1, 'the first retry')
            self.assertNotIn('key-stalled', self.findings())
            self.assertIsNone(self.metric('stalled_key_age_seconds'))
            channel.basic_nack(second)
            self.assertRegex(until(lambda: self.findings().get('key-stalled'), 'the finding'),
                             "all places of key 'down' have waited for retries .* 8 messages wait")
            self.assertNotIn('nothing is stuck', self.do('explain @', check=False).stdout)
            until(lambda: self.metric('stalled_key_age_seconds'), 'the age')
            self.assertEqual(self.metric('runnable_messages'), 0)
            self.do('mailbox purge @')
            until(lambda: self.metric('stalled_key_age_seconds') is None, 'the end')

    def test_a_plain_mailbox_holds_nothing_back(self):
        self.do('mailbox create @', 'publish @ --key a --count 5 job')
        until(lambda: self.metric('runnable_messages') == 5, 'the gauge')
        self.assertNotRegex(self.do('mailbox show @').stdout, 'runnable|longest')
        self.assertNotIn('long-keys', self.findings())


if __name__ == '__main__':
    harness.main()
