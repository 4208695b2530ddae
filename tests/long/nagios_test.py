#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Debian's Nagios checks for RabbitMQ (nagios-plugins-rabbitmq), unchanged, on a healthy node and a troubled one."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
import harness  # noqa: E402

OK, WARNING, CRITICAL = range(3)


class Nagios(harness.Case):
    def setUp(self):
        cluster = self.start(1, {'limits': {'memory': '256MiB'}}, tls=True, start=False)
        self.node, self.port = cluster['n1'], cluster.free_ports()[0]
        self.node.admin_plain_port = self.port
        self.node.configure({'listen': {'admin_plain': f'127.0.0.1:{self.port}'}})
        cluster.start()
        self.user = cluster.user('nagios', '--observe')

    def expect(self, code, line, text=''):
        name, *options = line.split()

        def judged():
            result = harness.run([f'check_rabbitmq_{name}', '-H', '127.0.0.1', '--port', str(self.port), '--noproxy',
                                  '--user', self.user.name, f'--password={self.user.secret}', *options], check=False)
            if (result.returncode, result.stderr) != (code, '') or text not in result.stdout:
                raise harness.Failed(result)
            return True
        harness.until(judged, line)

    def test_numbers_and_thresholds(self):
        connection = self.enterContext(self.node.pika())
        channel, *_ = (connection.channel() for _ in range(3))
        channel.queue_declare('jobs')
        for _ in range(5):
            channel.basic_publish('', 'jobs', 'x')
        for line in 'aliveness', 'partition --node n1', 'server --node n1', 'watermark --node n1':
            self.expect(OK, line)
        self.expect(OK, 'objects', 'channel=2')  # it prints the last index
        self.expect(OK, 'connections', 'connections=1')
        self.expect(WARNING, 'connections -w 9,9,1,1', 'receive_rate WARNING')
        for line, rest in ('overview', ',9,9'), ('queue --queue jobs', ',9,9,9'):
            self.expect(OK, line, 'messages=5')
            self.expect(WARNING, f'{line} -w 4{rest} -c 9{rest}')
            self.expect(CRITICAL, f'{line} -w 3{rest} -c 4{rest}')

    def test_alarm(self):
        self.node.cli('mailbox create hoard --durability none')
        self.node.background('publish hoard --count 3000', 'x' * 100_000)
        self.expect(CRITICAL, 'watermark --node n1', 'mem_alarm')
        self.expect(CRITICAL, 'aliveness')

    def test_partition(self):
        self.node.cluster.add()
        self.node.cluster.add().kill()
        self.expect(CRITICAL, 'partition --node n1', 'n3')


if __name__ == '__main__':
    harness.main()
