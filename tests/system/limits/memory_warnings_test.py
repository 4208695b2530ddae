# SPDX-License-Identifier: Apache-2.0
"""Each limit of memory at which publishers stop has a warning, before the stop and during it."""

import json

import harness
from harness import until
from logins import definitions, hashed, login

MIB = 1 << 20
SMALL = {'limits': {'memory': '64MiB'}, 'failure': {'timeout': '5s'}}
BACKLOG = 36 * MIB * 0.58
PIECE = MIB // 4


class MemoryWarnings(harness.Case):
    def texts(self, status=None):
        status = status or self.cluster.json('cluster status')
        return [w['text'] for w in status['warnings'] if w['kind'] == 'memory-filling']

    def await_warning(self, words):
        return until(lambda: [text for text in self.texts() if words in text], f'a warning with "{words}"')[0]

    def store(self, mailbox, part):
        """With durability none, the bodies take this part of the backlog."""
        for _ in range(round(BACKLOG * part / PIECE)):
            self.do(f'publish {mailbox}', input='x' * PIECE)

    def fill(self, mailbox):
        until(lambda: self.do(f'--timeout 1s publish {mailbox}', input='x' * PIECE, check=False).returncode,
              'a refusal')

    def test_the_backlog_of_several_shards(self):
        self.cluster = self.start(1, {**SMALL, 'shards': 2}, tls=True)
        node = self.cluster['n1']
        self.do('mailbox create vh.secret.wide --durability none --partitions 4',
                'mailbox create vh.secret.narrow --durability none --partitions 1')
        self.store('vh.secret.narrow', 0.3)
        self.store('vh.secret.wide', 0.4)
        until(lambda: self.cluster.json('cluster status')['nodes'][0]['backlog_memory_bytes'] > 0.65 * BACKLOG)
        self.assertEqual(self.texts(), [])
        self.store('vh.secret.wide', 0.15)
        self.assertRegex(self.await_warning('% full'),
                         r'^the backlog memory of node n1 is 8\d % .*: '
                         r'vh.secret.wide \(1\dMiB\), vh.secret.narrow \(6\d+KiB\)')
        self.assertEqual(len(self.texts()), 1)
        self.assertRegex(self.do('cluster status --wait').stdout, r'backlog memory 1[678] of 20 MiB(.|\n)*warning: the')
        until(lambda: node.metric('mailroom_memory_filling') == 1, 'the metric')
        self.assertEqual(node.http('/readyz')[0], 200)

        self.do('definitions apply -', input=definitions([hashed('watcher', tags='monitoring')], []))
        seen = until(lambda: self.texts(json.loads(node.http('/api/v1/cluster', login('watcher'))[1])))
        self.assertNotRegex(seen[0], 'secret|narrow')

        self.fill('vh.secret.narrow')
        self.assertIn('narrow', self.await_warning('is full'))
        self.do('mailbox purge vh.secret.wide')
        until(lambda: not self.texts() and node.metric('mailroom_memory_filling') == 0, 'the warning to end')

    def test_histories_stop_earlier(self):
        self.cluster = self.start(1, SMALL)
        self.do('mailbox create log --durability none --retain 1d', 'subscription delete log default')
        self.store('log', 0.65)
        self.assertRegex(self.await_warning('for retained messages is 8'), r'backlogs: log \(.*--retain')
        self.fill('log')
        self.await_warning('for retained messages is full')

    def test_the_share_of_a_virtual_host(self):
        self.cluster = self.start(1, SMALL)
        self.do('mailbox create vh.a.q --durability none', 'mailbox create other')
        self.store('vh.a.q', 0.65)
        text = self.await_warning("virtual host 'a' in the memory of node n1 is 8")
        self.assertRegex(text, r'backlogs: vh.a.q \(\d+MiB\)\. ')
        self.fill('vh.a.q')
        self.await_warning("virtual host 'a' in the memory of node n1 is full")

    def test_a_byte_limit_that_keeps_a_backlog_from_merging_is_named(self):
        self.cluster = self.start(1, SMALL)
        node = self.cluster['n1']
        self.do('vhost create a --max-bytes 2GiB', 'mailbox create vh.a.q --durability written --max-bytes 1GiB',
                'bench publish vh.a.q --size 32 --window 1 --publishers 16 --count 40000')
        for number in range(round(0.8 * BACKLOG / MIB)):  # each of these is smaller than the backlog
            self.do(f'mailbox create vh.a.ballast{number} --durability none')
            self.store(f'vh.a.ballast{number}', MIB / BACKLOG)
        self.await_warning('of vh.a.q could merge and take far less memory without its --max-bytes and that of its')
        self.do('mailbox update vh.a.q --max-bytes 0')
        self.await_warning('without the --max-bytes of its virtual host')
        before = node.metric('mailroom_backlog_memory_bytes')
        self.do('vhost update a --max-bytes none')
        until(lambda: node.metric('mailroom_backlog_memory_bytes') < before - MIB, 'the merges')
        self.assertNotIn('could merge', ''.join(self.texts()))

    def test_a_follower_that_is_fuller_than_the_others(self):
        """Only n3 is small. A node with room shows its warning."""
        self.cluster = self.start(3, lambda node: SMALL if node.name == 'n3' else {'failure': SMALL['failure']})
        for i in range(4):
            self.do(f'mailbox create ids{i} --dedup-window 24h', f'publish ids{i} x --id a --count 130000')
        texts = until(lambda: self.texts(self.cluster['n1'].json('cluster status')), 'a warning')
        self.assertEqual(len(texts), 1)
        self.assertIn('the backlog memory of node n3', texts[0])
        self.assertRegex(texts[0], r'backlogs: ids\d \(\w+, mostly dedup ids')


if __name__ == '__main__':
    harness.main()
