# SPDX-License-Identifier: Apache-2.0
"""Release 0.1.0 keeps working: its data, its programs and its command line.

release_0_2_test.py and the later ones run most of these tests for their releases.
"""

import re
import shutil

import pika

import harness
import earlier
from earlier import NEW_LIBRARY, with_new_library
from harness import bodies

LEVEL = '9'
NUMBERS = [str(i) for i in range(300)]
PROPERTIES = dict(delivery_mode=2, priority=5, expiration='86400000', headers={'n': 7, 'list': [1, 'two']})


def fields(value, path=''):
    """The paths of all fields of a JSON value."""
    if isinstance(value, list):
        return {field for item in value for field in fields(item, path + '[]')}
    if isinstance(value, dict):
        return {path} | {field for key, item in value.items() for field in fields(item, f'{path}.{key}')}
    return {path}


class Case(harness.Case):
    release = earlier.V0_1

    @classmethod
    def setUpClass(cls):
        cls.release.build()
        cls.old = dict(program=cls.release.mailroom)
        super().setUpClass()


class Data(Case):
    def old_cluster(self, count):
        cluster = self.start(count, tls=True, program=self.release.mailroomd, start=False,
                             config=lambda node: {'upgrade_from': node.cluster.folder, 'failure': {'timeout': '3s'}})
        shutil.copy(harness.MAILROOMD, cluster.folder / 'next')
        cluster.start()
        return cluster

    def store(self, cluster):
        for line in ('mailbox create dead',
                     'mailbox create orders --max-deliveries 5 --dead-letter dead --ttl 7d --max-bytes 1GiB',
                     'subscription create orders audit',
                     'mailbox create keyed --partitions 3 --route key --durability written --retain 1h',
                     'publish keyed --key k --header colour=red text'):
            cluster.cli(line, **self.old)
        cluster.cli('publish orders --lines', input='\n'.join(NUMBERS), **self.old)
        self.assertEqual(bodies(cluster.consume('orders', 100, **self.old)), NUMBERS[:100])
        self.shop = cluster.user('shop', '--publish shop* --consume shop* --manage shop*', **self.old)
        with cluster.nodes[0].pika(self.shop) as connection:
            channel = connection.channel()
            channel.exchange_declare('shop.events', 'topic', durable=True)
            channel.queue_declare('shop:eu', durable=True)
            channel.queue_bind('shop:eu', 'shop.events', 'order.#')
        self.publish(cluster.nodes[0], 'before')
        with cluster.nodes[0].pika() as connection:
            channel = connection.channel()
            channel.basic_reject(next(channel.consume('orders'))[0].delivery_tag, requeue=False)
        harness.until(lambda: cluster.json('mailbox show dead')['partitions'][0]['messages'] == 1, 'a dead letter')
        self.definitions = self.describe(cluster)

    def describe(self, cluster):
        return [[m for m in cluster.json('mailbox list', **self.old)['mailboxes'] if m['name'] in ('orders', 'keyed')],
                cluster.json('subscription list orders', **self.old), cluster.json('user list', **self.old)]

    def publish(self, node, body):
        with node.pika(self.shop) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish('shop.events', 'order.new', body, pika.BasicProperties(**PROPERTIES), mandatory=True)

    def read_back(self, cluster, routed):
        self.assertEqual(self.describe(cluster), self.definitions)
        self.assertEqual(bodies(cluster.consume('dead', 1)), ['100'])
        self.assertEqual(sorted(bodies(cluster.consume('orders', 199))), NUMBERS[101:])
        self.assertEqual(bodies(cluster.consume('orders', 300, '--subscription', 'audit', **self.old)), NUMBERS)
        keyed, = cluster.consume('keyed', 1)
        self.assertEqual((keyed['key'], keyed['headers'], keyed['body']), ('k', {'colour': 'red'}, 'text'))
        self.assertIn('may not', cluster.cli('publish orders x', user=self.shop, check=False).stderr)
        self.publish(cluster.nodes[-1], 'after')
        with cluster.nodes[0].pika(self.shop) as connection:
            channel = connection.channel()
            channel.queue_declare('shop:eu', durable=True)
            if self.release is earlier.V0_1:  # its users needed no right on the exchange
                channel.queue_bind('shop:eu', 'amq.topic', 'still.allowed')
            for body in [*routed, 'after']:
                method, properties, got = next(channel.consume('shop:eu', True, inactivity_timeout=harness.PATIENCE))
                self.assertEqual((got, method.exchange, method.routing_key),
                                 (body.encode(), 'shop.events', 'order.new'))
                self.assertEqual({name: getattr(properties, name) for name in PROPERTIES}, PROPERTIES)

    def wait_for_new_features(self, cluster):
        harness.until(lambda: cluster.cli('cluster finish-upgrade'), 'the end of the trial')
        for node in cluster.nodes:
            harness.until(lambda: (node.data / 'level').read_text().split()[0] == LEVEL, 'the new release level')
        harness.until(lambda: cluster.cli('mailbox create urgent --priorities 3'), 'the new features')

    def test_data_of_a_killed_node_opens(self):
        cluster = self.old_cluster(1)
        node = cluster['n1']
        self.store(cluster)

        def metrics():
            return set(re.findall(r'^# TYPE (\S+)', node.http('/metrics')[1], re.M))
        known = metrics()
        node.program = harness.MAILROOMD
        cluster.restart()
        self.read_back(cluster, ['before'])
        self.assertTrue(cluster.json('cluster status')['trial'])
        self.wait_for_new_features(cluster)
        harness.until(lambda: known <= metrics(), f'the metrics {known - metrics()}')
        node.stop()
        node.program = self.release.mailroomd
        harness.allow('n1 supervisor exit .*')
        node.start(wait=False)
        self.assertNotEqual(node.process.wait(harness.PATIENCE), 0)
        self.assertIn('too old for data folder', node.log())

    def test_a_rolling_upgrade_is_refused_and_a_stop_of_all_works(self):
        harness.allow('n1 (supervisor|controller) exit 78')
        advice = 'upgrade all nodes to 0.3.0 first, or stop all nodes'
        cluster = self.old_cluster(3)
        self.store(cluster)
        node = cluster['n1']
        refusal = cluster.cli('node upgrade --binary next n1', check=False, **self.old).stderr
        self.assertRegex(refusal, 'nothing has changed.*upgrade all nodes to 0.3.0 first')
        node.stop()
        node.program = harness.MAILROOMD
        node.start(wait=False)
        self.assertEqual(node.process.wait(harness.PATIENCE), 78)
        self.assertIn(advice, node.log())
        node.program = self.release.mailroomd
        cluster.start()
        self.publish(node, 'between')

        for node in cluster.nodes:
            node.stop()
            node.program = harness.MAILROOMD
        for node in cluster.nodes[:2]:
            node.start(wait=False)
        cluster.wait()
        self.publish(cluster['n2'], 'with two')
        cluster.start()
        self.wait_for_new_features(cluster)
        self.read_back(cluster, ['before', 'between', 'with two'])


class Programs(Case):
    shared = dict(tls=True)

    def test_the_library_keeps_its_symbols(self):
        old, new = (set(harness.run(['nm', '-Dj', '--defined-only', '--without-symbol-versions',
                                     folder / 'libmailroom.so.0']).stdout.split())
                    for folder in (self.release.built / 'client/lib', NEW_LIBRARY))
        self.assertIn('mr_publish', old)
        self.assertEqual(old - new, set())

    def test_old_programs_run_with_both_libraries(self):
        example = self.release.built / 'client/examples/example-publish'
        self.assertIn(str(NEW_LIBRARY), harness.run(['ldd', example], env={'LD_LIBRARY_PATH': NEW_LIBRARY}).stdout)
        for name, env in (('old', {}), ('new', with_new_library())):
            old = dict(self.old, env=env)
            self.cluster.cli(f'mailbox create {name} --max-messages 500', **old)
            self.cluster.cli(f'mailbox update {name} --dedup-window 1h')
            self.cluster.cli(f'mailbox update {name} --ack-timeout 2m', **old)
            self.cluster.user(name, f'--consume {name}', **old)
            for _ in range(2):
                self.cluster.cli(f'publish {name} --id once --priority 3 --ttl 1h --header a=b first')
            harness.run([example, name, 50], env={**self.cluster.environment(), **env})
            self.assertEqual(self.cluster.json('mailbox show', name, **old)['partitions'][0]['messages'], 51)
            for line in ('cluster status', 'mailbox list', f'mailbox show {name}', f'subscription list {name}',
                         f'explain {name}', 'user list', f'user show {name}', 'node deaths n1',
                         f'consume {name} --peek --count 1', f'publish {name} x'):
                then, now = (fields(self.cluster.json(line, check=False, **how)) for how in (old, {}))
                self.assertEqual(then - now, set(), line)
                self.assertNotIn('.error', then, line)
            first, *others = self.cluster.consume(name, 53, **old)
            self.assertEqual((first['body'], first['headers']['a'], len(others)), ('first', 'b', 52))


if __name__ == '__main__':
    harness.main()
