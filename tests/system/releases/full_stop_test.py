# SPDX-License-Identifier: Apache-2.0
"""Three nodes of each earlier release come to this build by a full stop. tests/past has the data of single nodes."""

import harness
import earlier
import two_sites
import upgrading
from harness import bodies, until
from two_sites import await_safe_point, promote
from upgrading import LAST_LEVEL, await_level, finish, level

NUMBERS = [str(number) for number in range(300)]
PATIENT = {'failure': {'timeout': '3s'}}
ADVICE = f'upgrade all nodes to {earlier.LAST.version} .* or stop all nodes'


class FullStop(upgrading.Case):
    def fill(self, cluster):
        for line in ('mailbox create orders', 'subscription create orders audit',
                     'mailbox create keyed --partitions 6 --route key --durability written'):
            cluster.cli(line)
        cluster.cli('publish orders --lines', input='\n'.join(NUMBERS))
        for key in NUMBERS[:12]:
            cluster.cli(f'publish keyed {key} --key {key}')
        self.assertEqual(bodies(cluster.consume('orders', 100)), NUMBERS[:100])
        return cluster.user('shop', '--publish orders')

    def refuse_one_node(self, cluster):
        harness.allow('n1 (supervisor|controller) exit 78')
        node = cluster['n1']
        old_program, old_level = node.program, level(node)
        self.assertRegex(cluster.cli('node upgrade --binary next n1', check=False).stderr,
                         'nothing has changed.*upgrade all nodes to')
        node.stop()
        node.program = harness.MAILROOMD
        node.start(wait=False)
        self.assertEqual(node.process.wait(harness.PATIENCE), 78)
        self.assertRegex(node.log(), 'cannot run beside this one: ' + ADVICE)
        self.assertEqual(level(node), old_level)
        node.program = old_program
        cluster.start()

    def come_from(self, release):
        cluster = self.old_cluster(release, 3, PATIENT, tls=True)
        shop = self.fill(cluster)
        if release is not earlier.LAST:
            self.refuse_one_node(cluster)
        cluster['n1'].cli('publish orders between', user=shop)
        for node in cluster.nodes:
            node.stop()
            node.program = harness.MAILROOMD
        for node in cluster.nodes[:2]:
            node.start(wait=False)
        cluster.wait()
        cluster['n2'].cli('publish orders', 'with two', user=shop)
        cluster.start()
        await_level(cluster, LAST_LEVEL)
        finish(cluster)
        cluster.restart()
        self.assertEqual(bodies(cluster.consume('orders', 202)), [*NUMBERS[100:], 'between', 'with two'])
        self.assertEqual(bodies(cluster.consume('orders', 300, '--subscription', 'audit')), NUMBERS)
        self.assertCountEqual(bodies(cluster.consume('keyed', 12)), NUMBERS[:12])
        self.expect_no_way_back(cluster['n3'], release)

    def expect_no_way_back(self, node, release):
        harness.allow(f'{node} supervisor exit .*')
        node.stop()
        node.program = release.mailroomd
        node.start(wait=False)
        self.assertNotEqual(node.process.wait(harness.PATIENCE), 0)
        self.assertIn('too old for data folder', node.log())


class Standby(harness.Case):
    def come_from(self, release):
        """The active site is lost, so the standby's data open with this build before they are promoted."""
        release.build()
        sites = self.enterContext(two_sites.Sites(program=release.mailroomd, config=PATIENT))
        for line in ('mailbox create events --stream', 'subscription create events billing', 'publish events a b c',
                     'consume events --subscription billing --count 1 --credit 1'):
            sites.cli(line)
        await_safe_point(sites.west)
        node, = sites.west.nodes
        node.stop()
        sites.east.kill()
        node.program = harness.MAILROOMD
        sites.west.start()
        self.assertEqual(promote(sites.west)['missing'], [])
        until(lambda: level(node) >= LAST_LEVEL, 'the migration')
        self.assertEqual(bodies(node.consume('events', 3, '--from', 'first')), ['a', 'b', 'c'])
        self.assertEqual(bodies(node.consume('events', 2, '--subscription', 'billing')), ['b', 'c'])


for case, first in (FullStop, earlier.V0_1), (Standby, earlier.V0_4):
    for each in earlier.ALL[earlier.ALL.index(first):]:
        setattr(case, f'test_from_{each.version.replace(".", "_")}', lambda self, release=each: self.come_from(release))
del case  # unittest would run it again under this name

if __name__ == '__main__':
    harness.main()
