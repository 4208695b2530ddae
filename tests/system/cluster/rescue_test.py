# SPDX-License-Identifier: Apache-2.0
"""The way back: the last node of a cluster, and damaged metadata on a single node."""

import shutil

import harness


def recover(node, *words):
    return harness.run([node.program, '--config', node.config_file, '--recover-cluster', *words], check=False)


def warnings(node):
    return {warning['kind'] for warning in node.json('cluster status')['warnings']}


def flip(folder, text):
    """Changes one byte wherever the text occurs; without a text, in the head of each file."""
    flipped = 0
    for path in filter(lambda p: p.is_file(), folder.iterdir()):
        with path.open('r+b') as file:
            data = file.read(1 << 20)
            at = data.find(text) if text else min(20, len(data) - 1)
            if at >= 0:
                file.seek(at)
                flipped += file.write(bytes([data[at] ^ 0x10]))
    assert flipped, text


class Rescue(harness.Case):
    def test_last_node_becomes_a_cluster(self):
        cluster = self.start(3)
        *others, last = cluster.nodes
        cluster.cli('mailbox create orders --partitions 3')
        cluster.cli('mailbox create single --partitions 3 --replicas 1')
        cluster.cli('policy set kept ^new --ttl 1h')
        others[1].kill()  # so that every receipt needs the last node
        cluster.cli('publish orders x --count 60')
        others[0].kill()
        harness.until(lambda: 'cut-off' in warnings(last), 'the warning')
        last.kill()

        refused = recover(last)
        self.assertEqual(refused.returncode, 1, refused.stderr)
        self.assertIn('--accept-loss', refused.stderr)
        self.assertIn('start empty: 2', refused.stdout)
        self.assertEqual(recover(last, '--accept-loss').returncode, 0)
        last.start()
        cluster.wait()
        last.cli('publish orders y --count 30')
        last.cli('publish single z --count 3')
        last.cli('mailbox create new')
        self.assertEqual(last.json('mailbox show new')['policy'], 'kept')

        for node in others:  # they were not lost after all, and go on as the old cluster
            node.start()
        others[0].cli('publish orders old --count 30')
        others[0].cli('mailbox delete orders')  # waits for the last node's lease, and is sent to other nodes meanwhile
        self.assertIn('orders', last.cli('mailbox list').stdout)
        harness.until(lambda: 'other-cluster' in warnings(others[0]), 'the warning')
        for node in others:
            node.kill()
            shutil.rmtree(node.data)
        cluster.start()

        def rebuilt():
            status = last.json('cluster status')
            return not status['partitions']['under_replicated'] and not status['warnings']
        harness.until(rebuilt, 'three replicas')
        self.assertFalse((last.data / 'metadata.spare').exists())
        last.kill()
        self.assertEqual(sorted(m['body'][0] for m in cluster.consume('orders', 90)), ['x'] * 60 + ['y'] * 30)

    def test_the_advice_when_most_nodes_return_empty(self):
        cluster = self.start(3)
        *emptied, last = cluster.nodes
        harness.until(lambda: all(node['may_go'] for node in last.json('cluster status')['nodes']), 'three voters')
        cluster.kill()
        last.start()
        harness.until(lambda: 'ask another node' in last.cli('cluster status').stdout, 'the usual advice')
        for node in emptied:
            shutil.rmtree(node.data)
            node.start()
        for node in cluster.nodes:
            harness.until(lambda node=node: '--recover-cluster' in node.cli('cluster status', check=False).stdout)

    def test_the_advice_for_several_survivors(self):
        cluster = self.start(5)
        harness.until(lambda: all(node['may_go'] for node in cluster.json('cluster status')['nodes']), 'five voters')
        cluster.kill()
        for node in cluster.nodes[:3]:
            shutil.rmtree(node.data)
        for node in cluster.nodes:
            node.start()
        harness.until(lambda: '--keep' in cluster['n5'].cli('cluster status', check=False).stdout, 'the advice')

    def test_the_advice_for_a_volume_that_is_not_mounted(self):
        cluster = self.start(3)
        cluster.cli('mailbox create single --replicas 1')
        cluster.cli('publish single kept')
        node = cluster.leader('single')
        node.stop()
        node.data.rename(node.folder / 'volume')
        node.start()
        harness.until(lambda: 'mount it and restart' in cluster.cli('explain single', check=False).stdout, 'the advice')
        node.stop()
        shutil.rmtree(node.data)
        (node.folder / 'volume').rename(node.data)
        node.start()
        self.assertEqual(harness.bodies(cluster.consume('single', 1)), ['kept'])

    def test_surviving_zone_keeps_all_its_nodes(self):
        cluster = self.start(6, lambda node: {'zone': 'a' if node.name <= 'n3' else 'b'})
        lost, kept = cluster.nodes[:3], cluster.nodes[3:]
        cluster.cli('mailbox create orders --partitions 12')
        cluster.cli('publish orders x --count 120')
        harness.until(lambda: all(replica['lag'] == 0 for p in cluster.json('mailbox show orders')['partitions']
                                  for replica in p['copies']), 'all replicas')
        cluster.kill()
        self.assertNotIn('start empty: 0', recover(kept[0]).stdout)
        self.assertIn('start empty: 0', recover(kept[0], '--keep', 'n5,n6').stdout)
        self.assertIn('node n7', recover(kept[0], '--keep', 'n5,n7', '--accept-loss').stderr)
        self.assertEqual(recover(kept[0], '--keep', 'n5,n6', '--accept-loss').returncode, 0)
        for node in kept[:2]:
            node.start()
        harness.until(lambda: 'waiting for n6' in kept[0].cli('cluster status').stdout, 'the warning')
        kept[2].start()
        cluster.wait()
        cluster.cli('publish orders y --count 12')

        for node in lost:
            node.start()
        harness.until(lambda: all('superseded' in warnings(node) for node in lost), 'the warning')
        for node in lost:
            node.kill()
            shutil.rmtree(node.data)
        cluster.start()
        self.assertEqual(sorted(m['body'][0] for m in lost[0].consume('orders', 132)), ['x'] * 120 + ['y'] * 12)

    def test_bad_byte_in_a_single_nodes_metadata(self):
        harness.allow('n1 metadata damaged')
        cluster = self.start(1)
        node = cluster['n1']
        places = [b'box-0', b'box-0', b'box-2', None]  # an entry, the checkpoint, the last entry, a file's head
        for number, place in enumerate(places):
            node.cli(f'mailbox create box-{number}')
            node.cli(f'publish box-{number} kept')
            node.kill() if number else node.stop()
            flip(node.data / 'controller', place)
            cluster.start()
        for number in range(len(places)):
            self.assertEqual(node.consume(f'box-{number}', 1)[0]['body'], 'kept')
        harness.until(lambda: 'repaired it from the spare copy' in node.cli('events').stdout, 'the event')

    def test_second_node_follows_repaired_metadata(self):
        cluster = self.start(2)
        cluster.cli('mailbox create precious --partitions 2')
        cluster.cli('publish precious kept --count 4')
        voter = cluster.controller()
        harness.allow(f'{voter} metadata damaged')
        voter.kill()
        flip(voter.data / 'controller', b'precious')
        cluster.start()
        cluster.cli('mailbox create later --partitions 2')
        for node in cluster.nodes:
            node.cli('publish later x --count 2')
        self.assertEqual(len(cluster.consume('precious', 4)), 4)

    def test_bad_byte_in_the_spare_copy(self):
        harness.allow('n1 metadata damaged')
        cluster = self.start(1)
        node = cluster['n1']
        node.cli('mailbox create precious')
        node.cli('publish precious kept')
        for folder in node.data, node.data / 'controller':
            node.kill()
            flip(folder, b'precious')
            cluster.start()
        self.assertEqual(node.consume('precious', 1)[0]['body'], 'kept')


if __name__ == '__main__':
    harness.main()
