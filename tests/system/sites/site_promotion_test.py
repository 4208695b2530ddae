# SPDX-License-Identifier: Apache-2.0
"""The promotion of a standby site, the fence against the old site, and the way back."""

import json
import shutil
import time
from pathlib import Path

import harness
import earlier
import network
import two_sites
from two_sites import await_safe_point, promote

REMOVE_FROM_C = """
#include <mailroom.h>
int main(int count, char **words) {
    mr_client *client;
    uint64_t operation;
    if (mr_client_open(NULL, &client, NULL))
        return 2;
    return mr_node_remove(client, words[1], 60000, &operation, NULL) != MR_EUNSAFE;
}
"""


def expect_c_to_refuse_removal(site, node):
    program, library = node.folder / 'remove', earlier.with_new_library()
    harness.run(['cc', '-I', harness.ROOT / 'client/include', '-o', program, *library['LD_PRELOAD'].split(),
                 '-xc', '-', '-L', earlier.NEW_LIBRARY, '-lmailroom'], input=REMOVE_FROM_C)
    harness.run([program, node.name], env={**site.environment(), **library})


def bodies(client, mailbox, count):
    return [message['body'] for message in client.consume(mailbox, count)]


def warnings(node):
    return {warning['kind'] for warning in node.json('cluster status')['warnings']}


def connections_to(ports):
    rows = map(str.split, Path('/proc/net/tcp').read_text().splitlines()[1:])
    return {(row[1], row[2]) for row in rows if row[3] == '01' and int(row[1][-4:], 16) in ports}


class Promotion(harness.Case):
    def refused(self, client, line, text, **options):
        result = client.cli(line, check=False, **options)
        self.assertNotEqual(result.returncode, 0, result.stdout)
        self.assertIn(text, result.stderr)

    def test_an_aside_is_copied_to_the_standby(self):
        sites = self.enterContext(two_sites.Sites())
        sites.cli('mailbox create jobs')
        sites.cli('publish jobs first second')
        sites.cli('consume jobs --count 1 --exec', 'exit 65', check=False)
        harness.until(lambda: sites.cli('mailbox peek jobs.aside').stdout, 'the letter')
        await_safe_point(sites.west)
        sites.east.kill()
        promote(sites.west)
        sites.west.cli('consume jobs --count 1 --exec', 'exit 65', check=False)
        self.assertEqual(bodies(sites.west, 'jobs.aside', 2), ['first', 'second'])

    def test_restarted_standby_is_promoted_and_the_old_site_returns(self):
        sites = self.enterContext(two_sites.Sites(3, 3))
        east, west = sites.east, sites.west
        sites.cli('mailbox create jobs')
        sites.cli('mailbox create cache --durability none')
        sites.cli('publish jobs done')
        sites.consume('jobs', 1)
        sites.cli('publish jobs kept')
        self.refused(west, 'site promote west --accept-loss', 'the active site still works')
        self.refused(east, 'site promote east --accept-loss', 'is the active one already')
        east.cli('user create ann --admin --credentials ann')
        ann = harness.User('ann', sites.folder / 'ann')
        await_safe_point(west)
        west.kill()
        east.cli('publish jobs stranded')
        east.kill()

        west.nodes[0].start()
        self.refused(west, 'site promote west --accept-loss', 'needs a majority', user=ann)
        west.start()
        preview = promote(west, '', user=ann)
        self.assertEqual([preview[key] for key in ('promoted', 'affected', 'empty', 'missing')],
                         [False, [], ['cache'], []])
        self.assertEqual(west.json('site status', user=ann)['active'], 'east')
        calls = [node.background('--json site promote west --accept-loss', user=ann) for node in west.nodes]
        for result in [json.loads(call.communicate()[0]) for call in calls] + [promote(west)]:
            self.assertEqual([result[key] for key in ('promoted', 'generation', 'safe_point_us')],
                             [True, preview['generation'], preview['safe_point_us']])
        west.cli('publish jobs new')
        events = west.cli('events').stdout
        self.assertIn('user ann: site promote west, accepting the loss', events)
        self.assertIn('site west is promoted', events)

        east.start()
        for node in east.nodes:
            self.assertEqual(sites.await_state('superseded', node)['active'], 'west')
        sites.kill()
        east.start()  # nobody can tell it again
        self.assertIn('superseded', warnings(east))
        self.refused(east, '--timeout 1s publish jobs refused', 'is superseded')
        self.refused(east, 'site promote east --accept-loss', 'is superseded')
        self.assertIn('stranded', east.cli('mailbox export jobs').stdout)

        west.start()
        for node in east.nodes:  # with `initial`, next to nodes that are still superseded
            node.kill()
            shutil.rmtree(node.data)
            node.start()
            harness.until(lambda: node.json('site status')['standby'] == 'east', 'the join')
        harness.until(lambda: west.cli('site switch east'), 'the switch')
        self.assertEqual(bodies(east, 'jobs', 2), ['kept', 'new'])

    def test_partitions_wait_for_a_missing_node(self):
        sites = self.enterContext(two_sites.Sites(1, 5))
        west = sites.west
        late, lost = west.nodes[3:]
        names = [f'q{i}' for i in range(5)]
        for name in names:
            sites.cli('mailbox create', name)
            sites.cli('publish', name, 'old')
        await_safe_point(west)
        sites.east.kill()
        lost.kill()
        on_lost, = promote(west, '')['waiting']
        late.kill()
        result = promote(west)
        self.assertEqual((sorted(result['missing']), len(result['waiting']), result['empty']), (['n5', 'n6'], 2, []))
        self.assertEqual(result['affected'], result['waiting'])

        late.start()
        harness.until(lambda: '--accept-loss' in west.cli('node remove', lost.name, check=False).stderr, 'the refusal')
        expect_c_to_refuse_removal(west, lost)
        west.cli('node remove --accept-loss', lost.name)
        for name in names:
            west.cli('publish', name, 'new')
            expected = ['new'] if name == on_lost else ['old', 'new']
            self.assertEqual(bodies(west, name, len(expected)), expected)

    def test_sites_take_turns_through_cuts(self):
        net = self.enterContext(network.Network())
        sites = self.enterContext(two_sites.Sites(1, 1, network=net))
        sites.cli('mailbox create jobs')
        for standby in sites.west, sites.east:
            await_safe_point(standby)
            sites.cut()
            promote(standby)
            standby.other.cli('publish jobs stranded')
            standby.cli('publish jobs', standby.name)
            net.heal()
            sites.await_state('superseded', standby.other)
            old, = standby.other.nodes
            old.kill()
            shutil.rmtree(old.data)
            old.start()  # n1 has only itself in `initial`
        self.assertEqual(bodies(sites, 'jobs', 2), ['west', 'east'])

    def test_emptied_active_site_founds_no_cluster(self):
        sites = self.enterContext(two_sites.Sites(2, 1))
        sites.cli('mailbox create jobs')
        sites.cli('publish jobs kept')
        await_safe_point(sites.west)
        sites.east.kill()
        founder, other = sites.east.nodes
        for node in founder, other:
            shutil.rmtree(node.data)
        founder.start()
        harness.until(lambda: 'promote it' in founder.cli('cluster status', check=False).stdout, 'the standby')
        other.start()
        self.refused(founder, '--timeout 3s mailbox create jobs', 'promote it')
        promote(sites.west)
        sites.await_state('following', sites.west)
        self.assertEqual(bodies(sites, 'jobs', 1), ['kept'])

    def test_old_site_removes_no_message(self):
        net = self.enterContext(network.Network())
        sites = self.enterContext(two_sites.Sites(1, 1, network=net))
        east, west = sites.east, sites.west
        channel = sites['n1'].pika(heartbeat=0).channel()
        queues = {'auto': {}, 'idle': {'x-expires': 3000}, 'ttl': {'x-message-ttl': 3000},
                  'limit': {'x-queue-type': 'quorum', 'x-delivery-limit': 0}}
        for name, arguments in queues.items():
            channel.queue_declare(name, durable=True, auto_delete=name == 'auto', arguments=arguments)
            channel.basic_consume(name, lambda *_: None)
        await_safe_point(west)
        sites.cut()
        for name in queues:
            east.cli('publish', name, 'stranded')
        east.cli('backup nightly')
        promote(west)
        net.heal()
        sites.await_state('superseded', east)
        for _ in range(2):
            west.cli('mailbox create clock')
            west.cli('publish clock tick --delay 4s')
            west.consume('clock', 1)
            for name in queues:
                self.assertIn('stranded', east.cli('mailbox export', name).stdout, name)
            self.assertEqual(east.json('backup old')['messages'], len(queues))
            sites['n1'].restart()
        self.refused(east, 'mailbox export missing', 'not found')
        self.assertIn('stays in', west.cli('backup nightly').stderr)
        self.refused(east, 'backup nightly', 'was promoted since')

    def test_restarted_site_is_promoted_during_a_switch(self):
        net = self.enterContext(network.Network())
        sites = self.enterContext(two_sites.Sites(1, 1, network=net))
        sites.cli('mailbox create jobs')
        sites.cli('publish jobs kept')
        sites.cli('user create ann --admin --credentials ann')
        await_safe_point(sites.west)
        sites.delay(400)  # the switch takes many round trips
        sites.east.background('site switch west')
        sites.await_state('switching', sites.west)
        sites.east.kill()
        sites['n2'].restart()
        self.assertEqual(promote(sites.west, user=harness.User('ann', sites.folder / 'ann'))['affected'], ['jobs'])
        self.assertEqual(bodies(sites.west, 'jobs', 1), ['kept'])

    def test_standby_without_a_majority_is_recovered_from_one_node(self):
        sites = self.enterContext(two_sites.Sites(1, 2))
        last = sites['n2']
        for name in 'ab':
            sites.cli('mailbox create', name)
            sites.cli('publish', name, 'kept')
        await_safe_point(sites.west)
        sites.kill()
        result = harness.run([last.program, '--config', last.config_file, '--recover-cluster', '--accept-loss'])
        last.start()
        self.assertEqual(bodies(last, 'b' if 'a/0 has no replica' in result.stdout else 'a', 1), ['kept'])

    def test_emptied_site_that_has_founded_a_cluster_gives_way(self):
        sites = self.enterContext(two_sites.Sites(1, 1, config={'shards': 3}))
        await_safe_point(sites.west)
        sites.east.kill()
        promote(sites.west)
        sites.west.kill()
        shutil.rmtree(sites['n1'].data)
        sites.east.start()
        sites.east.cli('mailbox create other')
        sites.west.start()
        harness.until(lambda: 'second-cluster' in warnings(sites.east), 'the warning')
        sites.west.cli('mailbox create jobs')

        def links_last():  # a shard that dials a replaced disk at its old address breaks them once a second
            ports = {node.cluster_port + i for node in sites.nodes for i in range(4)}
            before = connections_to(ports)
            time.sleep(2)
            return before and before <= connections_to(ports)
        sites.east.rejoin()
        await_safe_point(sites.east)
        harness.until(links_last, 'stable links')


if __name__ == '__main__':
    network.main()
