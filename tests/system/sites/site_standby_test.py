# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""A standby site with real nodes: how it joins, that nothing waits for it, and the planned switch."""

import json
import re
import signal
import time

import harness
import two_sites

PATIENT = {'failure': {'timeout': '3s'}}


def status(at):
    return at.json('cluster status', check=False)


def warnings(at):
    return '\n'.join(warning['text'] for warning in status(at)['warnings'])


class Switch(harness.Case):
    def test_there_and_back_with_busy_clients(self):
        sites = self.enterContext(two_sites.Sites(3, 1, config=PATIENT))
        kinds = {'usual': '', 'single': '--replicas 1', 'memory': '--durability none'}
        for name, options in kinds.items():
            sites.cli(f'mailbox create {name} {options}')
            sites.cli(f'publish {name} west east')
        sites.cli('mailbox create busy --partitions 3')
        sites.await_state('following')
        run = sites.background('bench both busy --rate 50 --verify')
        for site in sites.west, sites.east:
            sites.cli('site switch', site.name)
            self.assertEqual(sites.await_state('following')['active'], site.name)
            self.assertIn(sites.controller(), site.nodes)
            for name in kinds:
                self.assertIn(sites.leader(name), site.nodes)
                self.assertEqual(site.consume(name, 1)[0]['body'], site.name)
            for node in site.other.nodes:
                harness.until(lambda: (node.http('/readyz')[0], node.http('/readyz/serving')[0]) == (200, 503),
                              f'{node} to be ready without serving')
        run.send_signal(signal.SIGINT)
        result = json.loads(run.stdout.read())
        self.assertEqual((result['failed'], result['lost'], result['duplicates']), (0, 0, 0))
        sites.cli('site switch east')
        self.assertEqual(sum(node.log().count('switching to site east') for node in sites.nodes), 1)
        self.assertIn("site 'north' not found", sites.cli('site switch north', check=False).stderr)


class Follow(harness.Case):
    def test_nothing_waits_for_a_frozen_standby(self):
        sites = self.enterContext(two_sites.Sites(1, 2, config={'failure': {'timeout': '30s'}}))
        sites.await_state('following')
        sites.west.signal(signal.SIGSTOP)  # a lease would last for minutes
        for line in ('mailbox create q', 'exchange create x --type fanout', 'exchange bind x q',
                     'publish key text --exchange x', 'mailbox delete q'):
            sites.east.cli('--timeout 20s ' + line)
        sites.west.kill()
        harness.until(lambda: 'of site west is down' in sites.cli('site switch west', check=False).stderr, 'a refusal')
        for node in sites.west.nodes:
            sites.cli('node remove', node.name)
        sites.await_state('none')

    def test_the_standby_deletes_what_it_has_missed_and_reloads(self):
        sites = self.enterContext(two_sites.Sites(config={**PATIENT, 'log': 'debug'}))
        standby = sites['n2']
        sites.cli('mailbox create q')
        sites.cli('publish q text')
        published = time.time()
        harness.until(lambda: sites.await_state('following')['safe_point_us'] > published * 1e6, 'the copy')
        standby.configure({'failure': {'timeout': '4s'}})
        standby.cli('node reload n2')
        standby.signal(signal.SIGSTOP, 'shard')
        sites.east.cli('mailbox delete q')
        standby.kill('shard')
        harness.until(lambda: re.search('deleted its (old )?data', standby.log()), 'the deletion')

    def test_a_running_cluster_gets_a_standby_and_a_name(self):
        cluster = self.start(1, tls=True, config=PATIENT)
        first = cluster['n1']
        cluster.cli('mailbox create q')
        standby = cluster.add({'site': 'west'})
        harness.until(lambda: status(first)['sites']['state'] == 'following', 'the standby')
        self.assertEqual(status(first)['sites']['active'], 'main')

        first.configure({'site': 'east'})
        first.cli('node reload n1')
        harness.until(lambda: status(standby)['sites']['active'] == 'east', 'the new name')
        for site, text in ('east', 'but stays in site west'), (None, "lacks 'site: west'"):
            standby.configure({'site': site})
            standby.restart()
            harness.until(lambda: text in warnings(first), text)

        third = cluster.add(start=False)
        for site, text in ('north', 'would be a third one'), (None, "needs 'site'"):
            third.configure({'site': site})
            third.start()
            harness.until(lambda: text in third.log(), text)
            third.kill()
        self.assertEqual([node['site'] for node in status(first)['nodes']], ['east', 'west'])

    def test_initial_nodes_are_at_one_site(self):
        cluster = self.start(2, tls=True, start=False, config=lambda node: {'site': f'at-{node.name}'})
        for node in cluster.nodes:
            node.start()
        harness.until(lambda: "its 'site' differs" in cluster['n1'].log(), 'the reason')

    def test_site_needs_tls(self):
        node = self.start(1, start=False, config={'site': 'east'})['n1']
        result = harness.run([harness.MAILROOMD, '--config', node.config_file], check=False)
        self.assertIn("'site' needs 'tls'", result.stderr)


if __name__ == '__main__':
    harness.main()
