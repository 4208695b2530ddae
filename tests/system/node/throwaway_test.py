#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""mailroomd --throwaway runs a command beside a node of its own, and leaves nothing behind."""

import os
import signal
import socket
import subprocess
import tempfile
from pathlib import Path

import harness
from harness import until

CLIENTS = '''
import os, pika, urllib.request
pika.BlockingConnection(pika.URLParameters(os.environ['MAILROOM_AMQP_URL'])).channel().queue_declare('declared')
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
print(opener.open(os.environ['MAILROOM_ADMIN_URL'] + '/api/v1/mailboxes/declared').status)
'''


def listens(address):
    host, port = address.split(':')
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


class Throwaway(harness.Case):
    def setUp(self):
        super().setUp()
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(dir='/tmp')))
        self.environment = {**os.environ, 'TMPDIR': str(self.folder), 'CLI': harness.MAILROOM}

    def throwaway(self, *command, **variables):
        done = harness.run([harness.MAILROOMD, '--throwaway', *command], check=False,
                           env={**self.environment, **variables})
        self.assertEqual(list(self.folder.iterdir()), [])
        return done

    def begin(self, script):
        process = harness.spawn([harness.MAILROOMD, '--throwaway', 'sh', '-ec', script], env=self.environment,
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(harness.end, process)
        return process

    def test_the_command_reaches_all_ports(self):
        done = self.throwaway('/usr/bin/python3', '-c', CLIENTS)
        self.assertEqual((done.returncode, done.stdout, done.stderr), (0, '200\n', ''))

    def test_nodes_that_start_at_once_stay_apart(self):
        script = ('$CLI mailbox create q > /dev/null; $CLI publish q {} > /dev/null; echo $MAILROOM_SERVER; read line\n'
                  '$CLI mailbox peek q')
        processes = [self.begin(script.format(i)) for i in range(6)]
        addresses = {process.stdout.readline().strip() for process in processes}
        self.assertEqual([listens(address) for address in addresses], [True] * 6)
        for i, process in enumerate(processes):
            self.assertEqual(process.communicate('\n', harness.PATIENCE)[0], f'{i}\n')
            self.assertEqual(process.returncode, 0)
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_the_exit_code_is_that_of_a_shell(self):
        commands = ['sh', '-c', 'exit 7'], ['--', 'sh', '-c', 'kill $$'], ['no-such-program'], ['/dev/null']
        self.assertEqual([self.throwaway(*command).returncode for command in commands], [7, 143, 127, 126])

    def test_wrong_usage_starts_nothing(self):
        for words in [], ['--'], ['--config', 'node.yaml', 'true']:
            done = self.throwaway(*words)
            self.assertEqual(done.returncode, 2)
            self.assertIn('--throwaway COMMAND', done.stderr)
        late = harness.run([harness.MAILROOMD, '--data', self.folder, '--throwaway', 'true'], check=False)
        self.assertEqual((late.returncode, list(self.folder.iterdir())), (2, []))

    def test_the_variables_of_a_real_cluster_have_no_effect(self):
        real = self.start(1)
        done = self.throwaway(harness.MAILROOM, 'mailbox', 'create', 'q', MAILROOM_SERVER=real.server,
                              MAILROOM_CREDENTIALS='/missing', MAILROOMD_DATA=str(self.folder / 'real'),
                              MAILROOMD_NODE='n2', MAILROOMD_CLUSTER_JOIN='127.0.0.1:1',
                              MAILROOMD_TLS_FOLDER='/missing')
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(real.json('mailbox list')['mailboxes'], [])

    def test_an_unusable_tmpdir_is_named(self):
        done = self.throwaway('true', TMPDIR=str(self.folder / ('long' * 20)))
        self.assertEqual(done.returncode, 0)
        self.assertIn('the node is in /tmp', done.stderr)

    def test_a_wrong_limit_is_named_and_the_command_is_not_run(self):
        done = self.throwaway('echo', 'run', MAILROOMD_LIMITS_MEMORY='1MiB')
        self.assertEqual((done.returncode, done.stdout), (1, ''))
        self.assertIn('MAILROOMD_LIMITS_MEMORY', done.stderr)

    def test_a_command_can_use_the_node_after_sigterm(self):
        process = self.begin('trap "$CLI mailbox create q; exit 5" TERM; echo; while :; do sleep 0.1; done')
        process.stdout.readline()
        process.terminate()
        self.assertEqual(process.wait(harness.PATIENCE), 5)
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_the_node_ends_with_a_killed_parent(self):
        process = self.begin('echo $MAILROOM_SERVER; read line')
        address = process.stdout.readline().strip()
        process.kill()
        process.communicate(timeout=harness.PATIENCE)  # all processes have closed their output
        self.assertFalse(listens(address))

    def test_a_node_that_fails_is_a_failure(self):
        process = self.begin('echo; read line')
        process.stdout.readline()
        node = Path(f'/proc/{process.pid}/task/{process.pid}/children').read_text().split()[0]
        os.kill(int(node), signal.SIGKILL)
        until(lambda: not Path('/proc', node).exists(), 'the end of the node')
        self.assertIn('the node has failed', process.communicate('\n', harness.PATIENCE)[1])
        self.assertEqual(process.returncode, 1)


if __name__ == '__main__':
    harness.main()
