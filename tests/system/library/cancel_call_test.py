# SPDX-License-Identifier: Apache-2.0
"""mr_mailbox_cancel counts the jobs that it has cancelled, or says that it cannot know."""

import signal
import subprocess

import harness
import earlier


class Cancel(harness.Case):
    shared = dict(count=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.library, cls.program = earlier.with_new_library(), cls.cluster.folder / 'single'
        harness.run(['cc', '-I', harness.ROOT / 'client/include', '-o', cls.program, *cls.library['LD_PRELOAD'].split(),
                     harness.ROOT / 'tests/system/library/abi/single.c', '-L', earlier.NEW_LIBRARY, '-lmailroom'])

    def call(self, *words):
        return harness.run([self.program, *words], env=self.cluster.environment() | self.library).stdout.strip()

    def cancel_with_lost_reply(self, job):
        """The gateway never answers the first copy of the request."""
        node = self.cluster.nodes[0]
        caller = self.cluster.spawn([self.program, 'cancel', self.name, job], env=self.library, stdin=subprocess.PIPE,
                                    stderr=subprocess.PIPE)
        caller.stderr.readline()
        node.signal(signal.SIGSTOP, 'gateway')
        caller.stdin.close()
        harness.until(lambda: has_unread_bytes(node.client_port, more_than=len(self.name)), 'the request')
        node.kill()
        self.cluster.start()
        return caller.stdout.read().strip()

    def test_counts(self):
        self.do('mailbox create @ --partitions 3', 'publish @ due --id due',
                *(f'publish @ job --id job --key {key} --delay 1h' for key in 'ab'))
        self.assertEqual([self.call('cancel', self.name, job) for job in ('job', 'job', 'due', 'unknown')],
                         ['OK 2', 'OK 0', 'OK 0', 'OK 0'])
        self.assertEqual(self.call('cancel', 'missing', 'job'), 'NOT_FOUND 0')
        self.assertEqual(self.do('mailbox peek @').stdout, 'due\n')

    def test_a_count_of_0_is_unknown_after_a_lost_reply(self):
        self.do('mailbox create @', 'publish @ job --id job --delay 1h')
        self.assertEqual([self.cancel_with_lost_reply('job') for _ in range(2)], ['OK 1', 'UNKNOWN 0'])

    def test_invalid_arguments_remove_nothing(self):
        self.do('mailbox create @ --retain 1h', 'publish @ job --id 1 --key k')
        self.assertEqual(set(self.call('wrong', self.name).split()), {'INVALID'})
        self.assertEqual(self.do('mailbox peek @').stdout, 'job\n')


def has_unread_bytes(port, more_than):
    with open('/proc/net/tcp') as table:
        rows = [line.split() for line in table][1:]
    return any(row[1].endswith(f':{port:04X}') and int(row[4].split(':')[1], 16) > more_than for row in rows)


if __name__ == '__main__':
    harness.main()
