# SPDX-License-Identifier: Apache-2.0
"""A new mailbox stores an exact repeat of a message with an id once, and loses no other message."""

import pika

import harness
from harness import until

REPEAT = 'publish @ one --id a'


class Window(harness.Case):
    shared = {}

    def duplicates(self, *lines, cluster=None):
        return [(cluster or self.cluster).json(line.replace('@', self.name))['duplicates'] for line in lines]

    def assert_default(self, cluster=None):
        lines = 'publish @ first --id z', 'publish @ first --id z', 'publish @ second --id z'
        self.assertEqual(self.duplicates(*lines, cluster=cluster), [0, 1, 0])

    def test_only_an_exact_repeat_is_left_out(self):
        self.do('mailbox create @')
        self.assertEqual(self.do(REPEAT).stderr, '')
        others = ['publish @ two --id a', 'publish @ one --id b', f'{REPEAT} --key k', f'{REPEAT} --header h=1',
                  f'{REPEAT} --delay 1h', f'{REPEAT} --delay 2h', f'{REPEAT} --ttl 1h']
        self.assertEqual(self.duplicates(*others), [0] * len(others))
        self.assertEqual(self.duplicates(REPEAT, *others), [1] * (len(others) + 1))
        self.assertEqual(self.duplicates('publish @ plain', 'publish @ plain'), [0, 0])
        self.assertRegex(self.do('mailbox show @').stdout, r'dedup-window +2m \(the default: .*exact repeat')

    def test_a_named_window_goes_by_the_id_and_a_named_zero_is_off(self):
        self.do('mailbox create @ --dedup-window 0s')
        self.assertIn('no effect', self.do(REPEAT).stderr)
        self.assertEqual(self.duplicates(REPEAT), [0])
        self.do('mailbox update @ --dedup-window 2m')
        self.assertEqual(self.duplicates(REPEAT, 'publish @ two --id a'), [0, 1])

    def test_a_policy_replaces_the_default_while_it_lasts(self):
        self.do('mailbox create @', 'policy set @ ^@$ --dedup-window 1h')
        self.assertEqual(self.duplicates(REPEAT, 'publish @ two --id a'), [0, 1])
        self.do('policy set @ ^@$ --dedup-window 0s')
        self.assertEqual(self.duplicates(REPEAT, REPEAT), [0, 0])
        self.do('policy delete @')
        self.assert_default()

    def test_amqp_loses_no_repeat(self):
        self.do('mailbox create @')
        with self.cluster['n1'].pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare('queue', durable=True)
            channel.queue_declare('stream', durable=True, arguments={'x-queue-type': 'stream'})
            for _ in range(2):
                channel.basic_publish('', self.name, 'x', pika.BasicProperties(message_id='a'))
                channel.basic_publish('', 'queue', 'x', pika.BasicProperties(headers={'x-deduplication-header': 'a'}))
            self.assertEqual([channel.queue_declare(name, passive=True).method.message_count
                              for name in (self.name, 'queue')], [2, 2])
        self.assertEqual(self.duplicates(*['publish stream x --id a'] * 2), [0, 0])

    def test_imports_dead_letters_and_redrives_are_stored(self):
        self.do('mailbox create @.dead', 'mailbox create @ --dead-letter @.dead', REPEAT)
        self.do('mailbox import @', input=self.do('mailbox export @').stdout)
        for _ in range(2):
            self.cluster.cli('consume --count 2 --exec', 'exit 65', self.name)
            until(lambda: len(self.do('mailbox peek @.dead').stdout.split()) == 2)
            self.do('mailbox redrive @.dead')
        self.assertEqual(harness.bodies(self.cluster.consume(self.name, 2)), ['one', 'one'])

    def test_exports_and_backups_keep_the_default_and_the_zero(self):
        self.cluster = self.start()
        self.do('mailbox create @', 'mailbox create off --dedup-window 0s', 'publish @ old --id a')
        exported = self.do('definitions export').stdout
        self.assertEqual(self.cluster.json('definitions apply -', input=exported)['changes'], [])
        backup = self.cluster.folder / 'backup'
        self.cluster.cli('backup', backup)
        applied, restored = self.start(), self.start()
        applied.cli('definitions apply -', input=exported)
        restored.cli('restore', backup)
        for cluster in self.cluster, applied, restored:
            self.assert_default(cluster)
            self.assertEqual(self.duplicates(*['publish off x --id a'] * 2, cluster=cluster), [0, 0])


class Memory(harness.Case):
    def test_the_default_forgets_and_a_named_window_warns_and_refuses(self):
        self.cluster = self.start(config={'limits': {'memory': '64MiB'}})
        self.do('mailbox create plain', 'publish plain x --id a --count 1000000', 'mailbox delete plain',
                'mailbox create named --dedup-window 1h', 'publish named x --id a --count 460000')
        until(lambda: 'mostly dedup ids' in self.cluster.cli('cluster status', check=False).stdout)
        self.assertIn('memory', self.do('publish named x --id b --count 400000', check=False).stderr)
        self.do('mailbox update named --dedup-window 1ms')
        until(lambda: not self.do('publish named x --id c', check=False).returncode)


if __name__ == '__main__':
    harness.main()
