# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Several gateways behind one port."""

import json
import os
import signal

import harness
from harness import until

SEAT = 10 ** 12  # connection ids of each process


def native(node, name):
    return [c for c in node.json('connection list')['connections'] if
            c['protocol'] == 'native' and (c['consumers'] if name == 'worker' else c['name'] == name)]


def seat(connection):
    return int(connection['id'].split('/')[1]) // SEAT


def seats(node, name):
    return sorted(seat(c) for c in native(node, name))


class Gateways(harness.Case):
    def consumers_everywhere(self, node, count):
        """Starts consumers of q until each gateway has one."""
        started = []
        while len(set(seats(node, 'worker'))) < count:
            started.append(node.background('consume q'))
            until(lambda: len(native(node, 'worker')) == len(started), 'the consumer')
        return started

    def test_operators_see_the_node_as_a_whole(self):
        node = self.start(config={'processes': {'gateway': 3}}, tls=True)['n1']
        node.cli('mailbox create q')
        count = len(self.consumers_everywhere(node, 3))
        self.assertEqual(node.metric('mailroom_consumers'), count)
        self.assertLessEqual(node.metric('mailroom_sessions_limit'), 20000)
        until(lambda: len(node.json('mailbox show q')['partitions'][0]['subscriptions'][0]['consumers']) == count)
        self.assertRegex(node.cli('cluster status').stdout, r'gateway/2 .* ready')
        last = native(node, 'worker')[-1]['id']
        node.cli(f'connection close {last}')
        until(lambda: last not in [c['id'] for c in native(node, 'worker')], 'its end')

        until(lambda: len(native(node, 'worker')) == count, 'its return')
        kept = {c['id'] for c in native(node, 'worker') if seat(c)}
        processes = node.json('cluster status')['nodes'][0]['processes']
        os.kill(next(p['pid'] for p in processes if p['role'] == 'gateway'), signal.SIGKILL)
        until(lambda: node.json('node deaths n1')['deaths'] and len(native(node, 'worker')) == count, 'all')
        self.assertLessEqual(kept, {c['id'] for c in native(node, 'worker')})

    def test_a_change_of_exchanges_is_in_force_at_every_gateway(self):
        node = self.start(config={'processes': {'gateway': 4}})['n1']
        node.cli('exchange create x --type direct')
        node.cli('mailbox create q')
        for i in range(12):
            node.cli(f'exchange bind x q --key k{i}')
            node.cli(f'publish k{i} text --exchange x')
        self.assertEqual(len(node.consume('q', 12)), 12)

    def test_their_number_changes_under_load(self):
        cluster = self.start()
        node = cluster['n1']
        loads = [node.background(f'bench both q{i} --rate 200 --verify') for i in range(3)]
        until(lambda: node.metric('mailroom_consumers') >= 3, 'the load')
        for number in 4, 2, 1, 3:
            node.configure({'processes': {'gateway': number}})
            node.cli('node reload n1')
            until(lambda: len(node.pids('gateway')) == number, f'{number} gateways')
        before = set(node.pids('gateway'))
        node.cli('node reload n1')
        self.assertEqual(set(node.pids('gateway')), before)
        node.cli('node upgrade n1')
        until(lambda: len(set(node.pids('gateway')) - before) == len(node.pids('gateway')) == 3, 'new ones')
        for load in loads:
            load.send_signal(signal.SIGINT)
            result = json.loads(load.communicate(timeout=harness.PATIENCE)[0])
            self.assertEqual((result['failed'], result['lost'], result['duplicates']), (0, 0, 0))
        self.assertEqual(node.json('node deaths n1')['deaths'], [])

    def test_each_amqp_process_finds_a_gateway_of_its_own(self):
        node = self.start(config={'processes': {'gateway': 4, 'amqp': 4}})['n1']
        connections = []
        while len(native(node, 'amqp')) < 4:
            connections.append(node.pika())
            connections[-1].channel().queue_declare('q')
        until(lambda: seats(node, 'amqp') == [0, 1, 2, 3], 'one on each')

    def test_a_second_node_does_not_share_the_port(self):
        harness.allow('n1 supervisor exit 1')
        first = self.start(config={'processes': {'gateway': 2}})['n1']
        second = self.start(config={'processes': {'gateway': 2}, 'listen': {'client': first.server}}, start=False)['n1']
        second.start(wait=False)
        self.assertNotEqual(second.process.wait(harness.PATIENCE), 0)
        self.assertIn('(listen.client): in use', second.log())


if __name__ == '__main__':
    harness.main()
