# SPDX-License-Identifier: Apache-2.0
"""A single node decides once whether it serves AMQP's default port. A listening socket stands for another broker."""

import socket
import time

import harness
import earlier
import network

PORT, TLS_PORT = 5672, 5671
BOOT_S = 90


def other_broker(host='0.0.0.0', port=PORT):
    if host == '::':
        return socket.create_server((host, port), family=socket.AF_INET6, dualstack_ipv6=True)
    return socket.create_server((host, port))


class Service(harness.Case):
    def install(self, program=harness.MAILROOMD):
        """As in the package, the configuration has neither `cluster` nor `listen.amqp`."""
        network.require()
        config = {'cluster': None, 'listen': {'amqp': None}, 'upgrade_from': '/'}
        self.node = self.start(1, config, program=program, start=False)['n1']
        self.node.amqp_port = PORT
        self.decision = self.node.data / f'port-{PORT}'

    def boot(self, program=None):
        if self.node.running():
            self.node.stop()
        self.node.program = program or self.node.program
        starts = self.node.log().count('is ready: clients')
        self.node.start()
        harness.until(lambda: self.node.log().count('is ready: clients') > starts, 'all processes')
        self.node.cluster.wait()

    def reload(self, changes, check=True):
        self.node.configure(changes)
        return harness.run([harness.MAILROOMD, '--config', self.node.config_file, '--reload'], check=check)

    def expect_amqp(self):
        self.node.pika().close()

    def expect_free_port(self, port=PORT):
        other_broker(port=port).close()

    def expect_failed_start(self, code, text):
        harness.allow(f'n1 supervisor exit {code}')
        self.node.start(wait=False)
        self.assertEqual(self.node.process.wait(harness.PATIENCE), code)
        self.assertIn(text, self.node.log().splitlines()[-1])


class FirstStart(Service):
    def setUp(self):
        self.install()

    def test_the_other_broker_keeps_its_port(self):
        for host in ['0.0.0.0', '127.0.0.1'] + ['::'] * socket.has_dualstack_ipv6():
            self.install()
            with other_broker(host):
                self.boot()
            self.node.kill()
            self.boot()
            self.reload({'zone': 'a'})
            self.expect_free_port()
            self.assertEqual(self.node.log().count(f"write 'on' into {self.decision}"), 2)

    def test_a_node_that_serves_amqp_does_not_start_without_it(self):
        self.boot()
        self.assertIn(f"write 'off' into {self.decision}", self.node.log())
        self.node.kill('amqp')
        self.assertRaises(OSError, other_broker)
        self.expect_amqp()
        self.node.stop()
        with other_broker():
            self.expect_failed_start(1, f'port {PORT} (listen.amqp): in use')
        self.boot()
        self.expect_amqp()

    def test_the_operator_changes_the_decision(self):
        self.boot()
        self.decision.write_text('off\r\n')
        self.reload({})
        self.boot()
        self.expect_free_port()
        self.reload({'listen': {'amqp': f'127.0.0.1:{PORT}'}})
        self.expect_amqp()
        self.reload({'listen': {'amqp': None}})
        harness.until(other_broker, 'the port').close()
        self.decision.write_text('on')
        self.boot()
        self.expect_amqp()

    def test_undoing_a_reload_does_not_take_the_port(self):
        harness.allow('n1 amqp (exit 69|watchdog)')
        with other_broker():
            self.boot()
        with other_broker(port=5673):
            self.assertEqual(self.reload({'listen': {'amqp': '127.0.0.1:5673'}}, check=False).returncode, 1)
        self.expect_free_port()

    def test_checks_and_failed_starts_decide_nothing(self):
        check = [harness.MAILROOMD, '--check-config', self.node.config_file]
        with other_broker(), other_broker(port=self.node.client_port):
            self.expect_failed_start(1, 'listen.client')
            harness.run(check)
        self.assertFalse(self.decision.exists())
        for text in '', 'on off', 'o' * 5000:
            self.decision.write_text(text)
            self.assertIn("expected 'on' or 'off'", harness.run(check, check=False).stderr)
            self.expect_failed_start(2, str(self.decision))

    def test_the_port_for_tls_has_its_own_decision(self):
        self.boot()
        cluster = self.node.cluster
        cluster.cli('certificate create --cluster mailroom --node n1=127.0.0.1', cluster.secure)
        cluster.admin = harness.User('admin', cluster.secure / 'admin.credentials')
        self.node.configure({'tls': {'folder': str(cluster.secure / 'n1')}})
        with other_broker(port=TLS_PORT):
            self.boot()
        self.boot()
        self.expect_free_port(TLS_PORT)


class From04(Service):
    release = earlier.V0_4

    def setUp(self):
        self.release.build()
        self.install(self.release.mailroomd)

    def upgrade_stopped(self, uptime_s):
        self.node.stop()
        offset = uptime_s - int(time.clock_gettime(time.CLOCK_BOOTTIME))
        self.node.prefix = ['unshare', '--time', f'--boottime={offset}']
        if harness.run([*self.node.prefix, 'true'], check=False).returncode:
            self.skipTest('time namespaces cannot be made here')
        self.node.program = harness.MAILROOMD

    def test_stopped_with_amqp(self):
        self.boot()
        self.upgrade_stopped(BOOT_S - 1)
        self.boot()
        self.expect_amqp()
        self.assertEqual(self.decision.read_text(), 'on\n')

    def test_stopped_and_faster_than_the_other_broker_at_the_boot(self):
        with other_broker():
            self.boot()
        self.upgrade_stopped(5)
        self.node.start(wait=False)
        harness.until(lambda: 'the host is booting' in self.node.log(), 'the wait')
        with other_broker():
            self.node.cluster.wait()
        self.boot()
        self.expect_free_port()


class From03(From04):
    release = earlier.V0_3


if __name__ == '__main__':
    network.main()
