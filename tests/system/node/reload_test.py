# SPDX-License-Identifier: Apache-2.0
"""A reload replaces only what its change needs. The node's own account needs no credentials for one."""

import os
import re
import shutil
import socket
import ssl

import pika

import harness
from harness import until

ROLES = ['controller', 'gateway', 'shard', 'admin', 'amqp']
NOBODY = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups']


def pids(node):
    return {role: node.pids(role) for role in ROLES}


def local(node, *words, prefix=(), program=harness.MAILROOMD, **options):
    return harness.run([*prefix, program, '--config', node.config_file, *words], env=node.cluster.plain_environment,
                       **options)


class Reload(harness.Case):
    def replaced(self, node, changes):
        before = pids(node)
        node.configure(changes)
        local(node, '--reload')
        return [role for role, now in pids(node).items() if set(now) - set(before[role])]

    def test_only_what_a_change_needs_is_replaced(self):
        node = self.start(tls=True)['n1']
        channel = node.pika().channel()
        channel.confirm_delivery()
        own = channel.queue_declare('', exclusive=True).method.queue
        channel.basic_publish('', own, 'in memory')
        node.admin_port += 10
        for changes, roles in (({}, []), ({'log': 'debug'}, []), ({'zone': 'east'}, ['controller']),
                               ({'limits': {'message': '1MiB'}}, ['gateway']),
                               ({'listen': {'admin': f'{node.address}:{node.admin_port}'}}, ['controller', 'admin'])):
            self.assertEqual(self.replaced(node, changes), roles, changes)
        self.assertEqual(channel.basic_get(own, auto_ack=True)[2], b'in memory')
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '406.*1048576'):
            channel.basic_publish('', own, bytes(2 << 20))
        self.assertEqual(self.replaced(node, {'tls': {'min_version': '1.2'}}), ROLES)
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320'):
            channel.connection.sleep(harness.PATIENCE)

    def test_the_amqp_port_opens_moves_and_closes(self):
        harness.allow('n1 amqp (exit 69|watchdog)')
        node = self.start(config={'listen': {'amqp': None}})['n1']
        with socket.create_server((node.address, node.amqp_port)):
            node.configure({'listen': {'amqp': f'{node.address}:{node.amqp_port}'}})
            self.assertIn('in use', local(node, '--reload', check=False).stderr)
        self.assertEqual(self.replaced(node, {}), ['amqp'])
        channel, first_port = node.pika().channel(), node.amqp_port
        node.amqp_port += 10
        self.assertEqual(self.replaced(node, {'listen': {'amqp': f'{node.address}:{node.amqp_port}'}}), ['amqp'])
        channel.queue_declare('q')
        node.pika().channel().queue_declare('q', passive=True)
        self.assertEqual(self.replaced(node, {'listen': {'amqp': None}}), [])
        until(lambda: not node.pids('amqp'), 'the end of both amqp processes')
        for port in first_port, node.amqp_port:
            self.assertRaises(ConnectionRefusedError, socket.create_connection, (node.address, port))

    def test_a_port_that_is_in_use_leaves_several_processes_serving(self):
        harness.allow('n1 amqp (exit 69|watchdog)')  # a process that waits for its port does not stop on request
        node = self.start(config={'processes': {'amqp': 8}})['n1']
        channel = node.pika().channel()
        with socket.create_server((node.address, node.amqp_port + 10)):
            node.configure({'listen': {'amqp': f'{node.address}:{node.amqp_port + 10}'}})
            self.assertIn('in use', local(node, '--reload', check=False).stderr)
        channel.queue_declare('q')
        node.pika().channel().queue_declare('q', passive=True)
        until(lambda: len(node.pids('amqp')) == 9, 'eight processes and the old one')

    def test_renewed_certificates_need_no_signal(self):
        cluster = self.start(tls=True)
        node = cluster['n1']
        ports = node.client_port, node.admin_port, node.amqp_port
        shown, before = [ssl.get_server_certificate((node.address, port)) for port in ports], pids(node)
        cluster.cli('certificate renew', cluster.secure)
        for port, old in zip(ports, shown):
            until(lambda: ssl.get_server_certificate((node.address, port)) != old, 'the new certificate')
        self.assertEqual(pids(node), before)

    def test_a_local_upgrade_takes_a_newly_installed_binary(self):
        cluster = self.start(tls=True, start=False)
        node = cluster['n1']
        node.program = shutil.copy(harness.MAILROOMD, cluster.folder)
        self.assertEqual(local(node, '--upgrade', check=False).returncode, 69)
        cluster.start()
        before = pids(node)
        self.assertIn('no process was replaced', local(node, '--upgrade').stdout)
        os.unlink(node.program)
        shutil.copy(harness.MAILROOMD, node.program)
        local(node, '--upgrade')
        self.assertFalse([role for role in ROLES if before[role][0] in node.pids(role) and role != 'gateway'])
        node.configure({'node': 'other', 'cluster': {'initial': {'n1': None, 'other': node.peer}}})
        self.assertIn('needs a restart with a new data folder', local(node, '--reload', check=False).stderr)

    def test_a_local_upgrade_takes_an_updated_library_also_after_a_reload(self):
        cluster = self.start(start=False)
        node = cluster['n1']
        installed = re.search(r'=> (\S*/libgnutls\S*)', harness.run(['ldd', harness.MAILROOMD]).stdout)[1]
        library = shutil.copy(installed, cluster.folder)
        node.env['LD_LIBRARY_PATH'] = str(cluster.folder)
        cluster.start()
        for reloads in False, True:
            before = node.pids('shard')
            os.unlink(library)
            shutil.copy(installed, library)
            if reloads:
                self.assertIn('no process was replaced', local(node, '--reload').stdout)
            local(node, '--upgrade')
            self.assertNotEqual(node.pids('shard'), before)
            self.assertIn('no process was replaced', local(node, '--upgrade').stdout)

    def test_another_account_may_not(self):
        if os.geteuid():
            self.skipTest('only root can act as another account')
        cluster = self.start()
        node, program = cluster['n1'], shutil.copy(harness.MAILROOMD, cluster.folder)
        for path in cluster.folder, node.folder, node.folder / 'run', node.config_file:
            path.chmod(0o755)
        result = local(node, '--reload', prefix=NOBODY, program=program, check=False)
        self.assertEqual(result.returncode, 1, result.stderr)
        self.assertIn('only root and the account of the node', result.stderr)


if __name__ == '__main__':
    harness.main()
