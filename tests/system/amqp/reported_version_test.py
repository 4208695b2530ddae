# SPDX-License-Identifier: Apache-2.0
"""A node tells AMQP clients the version that amqp.rabbitmq_version names."""

import harness
from harness import until


def reported_version(node):
    with node.pika() as connection:
        return connection._impl.server_properties['version']


class ReportedVersion(harness.Case):
    def test_a_reload_replaces_processes_only_for_another_version(self):
        node = self.start()['n1']
        self.assertEqual(reported_version(node), '4.2.0')
        before = set(node.pids())
        node.configure({'amqp': {'rabbitmq_version': '4.2.0'}})
        node.cli('node reload n1')
        self.assertEqual(set(node.pids()), before)
        for version, reported in ('none', harness.run([node.program, '--version']).stdout), ('3.13.7', '3.13.7'):
            node.configure({'amqp': {'rabbitmq_version': version}})
            node.cli('node reload n1')
            until(lambda: reported_version(node) in reported, version)  # noqa: B023


if __name__ == '__main__':
    harness.main()
