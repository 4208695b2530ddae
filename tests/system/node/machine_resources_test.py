# SPDX-License-Identifier: Apache-2.0
"""A node that gets only a part of its machine, and the check of its folder."""

import os
import signal
import socket
import time

import harness


class Machine(harness.Case):
    def test_shards_follow_the_cpu_affinity(self):
        node = self.start(1, config={'shards': 'auto'}, start=False)['n1']
        node.prefix = ['taskset', '--cpu-list', min(os.sched_getaffinity(0))]
        node.start()
        self.assertEqual(len(node.pids('shard')), 1)

    def test_node_that_is_stopped_most_of_the_time_loses_no_process(self):
        node = self.start(1, config={'failure': {'watchdog': '4s'}})['n1']
        before = node.pids()
        for _ in range(70):
            node.signal(signal.SIGSTOP)
            time.sleep(0.09)
            node.signal(signal.SIGCONT)
            time.sleep(0.01)
        self.assertEqual(node.pids(), before)

    def test_gateway_without_descriptors_refuses_clients_and_recovers(self):
        node = self.start(1, start=False)['n1']
        node.prefix = ['prlimit', '--nofile=256']
        node.cluster.start()
        before = node.pids()
        held = []

        def exhausted():
            """The limit on connections without HELLO may close a burst before the descriptors run out."""
            if 'which is its limit' in node.log() or 'cannot accept' in node.log():
                return True
            while len(held) > 300:
                held.pop(0).close()
            held.extend(self.enterContext(socket.create_connection((node.address, node.client_port)))
                        for _ in range(300))
            return False
        harness.until(exhausted, 'the warning')
        for one in held:
            one.close()
        node.cli('mailbox create q')
        self.assertEqual(node.pids(), before)

    def test_the_login_in_the_operators_shell_is_not_the_nodes(self):
        cluster = self.start(1, start=False)
        cluster['n1'].env = {'MAILROOM_CREDENTIALS': str(cluster.folder / 'missing')}
        cluster.start()
        with cluster['n1'].pika() as connection:
            self.assertEqual(connection.channel().queue_declare('q').method.queue, 'q')

    def test_a_port_in_use_names_the_process_at_that_address(self):
        node = self.start(1, start=False)['n1']
        for host in (f'127.0.0.{i}' for i in range(1, 30)):  # the kernel lists them in a random order
            with socket.create_server((host, node.client_port)) as server:
                holder = node.spawn(['sleep', 'infinity'], pass_fds=[server.fileno()])
            if host == node.address:
                expected = f'in use by sleep (pid {holder.pid})'
        self.assertIn(expected, harness.run([harness.MAILROOMD, '--config', node.config_file], check=False).stderr)

    def test_check_notices_the_address_of_another_node(self):
        text = ('node: b\ndata: d\nadvertise: {cluster: 127.0.0.1:7410}\n'
                'cluster: {name: c, initial: {a: 127.0.0.1:7410, b: 127.0.0.2:7410}}')
        result = harness.run([harness.MAILROOMD, '--check-config', '/dev/stdin'], input=text, check=False)
        self.assertIn('127.0.0.1:7410 is that of a in cluster.initial', result.stderr)

    def test_check_names_the_absolute_folder_and_refuses_one_from_before_the_first_release(self):
        node = self.start(1, start=False)['n1']
        check = [harness.MAILROOMD, '--data', 'old', '--check-config', node.config_file]
        self.assertIn(f'data in {node.folder.resolve()}/old\n', harness.run(check, cwd=node.folder).stdout)
        (node.folder / 'old').mkdir()
        (node.folder / 'old/shards').write_text('1\n')
        result = harness.run(check, cwd=node.folder, check=False)
        self.assertEqual(result.returncode, 2)
        self.assertIn('before release 0.1.0', result.stderr)


if __name__ == '__main__':
    harness.main()
