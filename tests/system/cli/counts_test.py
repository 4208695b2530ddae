# SPDX-License-Identifier: Apache-2.0
"""mailbox list, show, purge and delete count messages, and keep what scripts read of them."""

import re
import signal

import harness


def rows_of(client, line='mailbox list'):
    return {row.split()[0]: row.split() for row in client.cli(line).stdout.splitlines()}


class Counts(harness.Case):
    shared = dict(count=1)

    def test_the_list_has_counts_after_the_other_columns(self):
        self.do('mailbox create @ --partitions 2', 'publish @ job --count 7', 'publish @ later --delay 1h --count 2',
                'mailbox create @.history --stream')
        channel = self.enterContext(self.cluster['n1'].pika()).channel()
        channel.basic_get(self.name)
        rows = rows_of(self.cluster)
        self.assertEqual(rows['NAME'][5:], ['DISPATCH', 'READY', 'UNACKED', 'DELAYED'])
        self.assertEqual(rows[self.name][5:], ['round-robin', '6', '1', '2'])
        self.assertEqual(rows[self.name + '.history'][5:], ['round-robin', '(stream)'])
        self.do('--vhost shop mailbox create a@b', '--vhost shop publish a@b job')
        heading, row = rows_of(self.cluster, '--vhost shop mailbox list').values()
        self.assertEqual(heading[6:], ['VHOST', 'QUEUE', 'READY', 'UNACKED', 'DELAYED'])
        self.assertEqual(row[6:], ['shop', f'a{self.name}b', '1', '0', '0'])
        self.do('vhost delete shop --yes')

    def test_show_adds_up_the_partitions(self):
        text = self.do('mailbox create @ --partitions 3', 'subscription create @ audit', 'publish @ job --count 30',
                       'consume @ --count 30', 'mailbox show @').stdout
        self.assertRegex(text, r'\n  total: messages 30, bytes [1-9]')
        self.assertIn("total of 'audit': 30 ready, 0 leased", text)
        self.assertIn("total of 'default': 0 ready, 0 leased", text)
        for of_a_partition in r'ready (\d+)', r'(\d+) messages':
            self.assertEqual(sum(map(int, re.findall(of_a_partition, text))), 30)

    def test_purge_and_delete_say_how_many_messages_went(self):
        self.do('mailbox create @ --partitions 2 --retain 1h', 'subscription create @ audit', 'publish @ job --count 5',
                'consume @ --count 2', 'subscription delete @ audit', 'publish @ later --delay 1h')
        for line, stdout, removed in (('mailbox purge @', '', 'purge: removed 6 messages'),
                                      ('mailbox purge @', '', 'purge: removed 0 messages'),
                                      ('publish @ job', '', None),
                                      ('--json mailbox delete @', f'{{"deleted":"{self.name}"}}\n',
                                       'delete: removed 1 message')):
            result = self.do(line)
            self.assertEqual(result.stdout, stdout)
            self.assertEqual(result.stderr, f'mailroom mailbox {removed}\n' if removed else '')
        for command in 'purge', 'delete':
            result = self.do(f'mailbox {command} @', check=False)
            self.assertEqual((result.returncode, 'removed' in result.stderr), (1, False))


class WithoutALeader(harness.Case):
    def test_it_is_listed_and_deleted(self):
        cluster = self.start(3)
        cluster.cli('mailbox create spread --replicas 1 --partitions 3')
        cluster.cli('mailbox create lost --replicas 1')
        lost = cluster.leader('lost')
        other = next(node for node in cluster.nodes if node is not lost)
        lost.signal(signal.SIGSTOP)
        self.addCleanup(lost.kill)
        self.assertEqual(rows_of(other, '--timeout 1h mailbox list')['lost'][6:], ['-', '-', '-'])
        self.assertIn('1 of 3 partitions are not counted', other.cli('mailbox show spread').stdout)
        self.assertIn('could not count', other.cli('--timeout 1h mailbox delete lost').stderr)
        self.assertIn('and those of partitions that did not reply', other.cli('mailbox delete spread').stderr)
        self.assertEqual(rows_of(other), {})


if __name__ == '__main__':
    harness.main()
