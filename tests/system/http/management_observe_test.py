# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The management API's connections, channels, consumers, figures and health checks."""

import contextlib
import json
import signal
from urllib.parse import quote

import pika
import proton.utils

import harness
from harness import until

PATIENT = {'failure': {'timeout': '5s'}}


def ask(node, path, user=None, method='GET', **headers):
    status, text = node.http('/api/' + path, user, headers, method=method)
    return status, json.loads(text or 'null')


def path_of(kind, item):
    return f'{kind}/{quote(item["name"], safe="")}'


def ignore(*_):
    pass


class Observed(harness.Case):
    shared = dict(count=3, tls=True, config={**PATIENT, 'processes': {'amqp': 2}})

    def ask(self, path, *rest, **options):
        def answered():
            reply = ask(self.cluster['n1'], path, *rest, **options)
            return reply[0] < 500 and reply
        return until(answered, path)

    def get(self, path, user=None):
        status, reply = self.ask(path, user)
        self.assertEqual(status, 200, reply)
        return reply

    def expect(self, path, **fields):
        def matches():
            item = self.get(path)
            return {name: item.get(name) for name in fields} == fields and item
        return until(matches, f'{fields} in {path}')

    def connect(self, node='n2', user=None, **options):
        connection = self.cluster[node].pika(user, **options)
        self.addCleanup(lambda: connection.is_open and connection.close())
        return connection

    def connections(self, count, user=None):
        return until(lambda: len(found := self.get('connections', user)) == count and found, 'the connections')

    def test_a_connection_with_its_channel_and_consumer(self):
        properties = {'connection_name': 'till', 'own': {'a': [1, True]}}
        connection = self.connect(virtual_host=self.name, client_properties={**properties, 'large': 'x' * 5000})
        channel = connection.channel(7)
        channel.queue_declare('für')
        for _ in range(3):
            channel.basic_publish('', 'für', 'x')
        channel.basic_qos(prefetch_count=2)
        channel.basic_consume('für', ignore, exclusive=True, consumer_tag='tag', arguments={'x-priority': 3})
        path = path_of('connections', self.connections(1)[0])
        shown = self.expect(path, channels=1, host='127.0.0.1', port=self.cluster['n2'].amqp_port, node='n2')
        self.assertEqual([shown['client_properties'].get(name) for name in (*properties, 'large')],
                         [*properties.values(), None])
        self.assertGreater(shown['recv_oct'], 5000)
        consumer, = self.get(f'consumers/{self.name}')
        self.assertEqual([consumer[name] for name in ('consumer_tag', 'queue', 'exclusive', 'arguments')],
                         ['tag', {'name': 'für', 'vhost': self.name}, True, {'x-priority': 3}])
        of_channel = path_of('channels', consumer['channel_details'])
        self.expect(of_channel, number=7, messages_unacknowledged=2, prefetch_count=2, consumer_count=1)
        channel.tx_select()
        channel.basic_ack(1)
        channel.basic_publish('', 'für', 'x')
        self.expect(of_channel, transactional=True, messages_uncommitted=1, acks_uncommitted=1)
        channel.tx_commit()
        self.expect(of_channel, messages_uncommitted=0, acks_uncommitted=0)
        for empty in 'consumers/%2F', 'vhosts/%2F/connections', 'vhosts/%2F/channels':
            self.assertEqual(self.get(empty), [])
        for escaped in path, path + '/channels', of_channel:
            self.assertEqual(self.ask(escaped.replace('%2F', '/'))[0], 200, escaped)
        for missing in 'connections/x', 'channels/x', of_channel + '0', path.replace('127', '128'), path + '9' * 5:
            self.assertEqual(self.ask(missing)[0], 404, missing)
        self.assertEqual(self.ask(path, method='DELETE', **{'X-Reason': 'moving %s \xff'})[0], 204)
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320...CONNECTION_FORCED - moving %s'):
            connection.sleep(harness.PATIENCE)
        self.assertEqual(self.ask(path)[0], 404)

    def test_lists_span_nodes_processes_and_pages(self):
        channels = [self.connect(node).channel() for node in ('n1', 'n2', 'n3') * 3]
        channels += [channels[0].connection.channel() for _ in range(2)]
        channels[0].queue_declare(self.name)
        tags = [channel.basic_consume(self.name, ignore, arguments={'filler': 'x' * 4000})
                for channel in channels + channels[-2:] * 70]
        self.assertCountEqual([k['consumer_tag'] for k in self.get('consumers')], tags)
        self.assertEqual(len({channel['name'] for channel in self.get('channels')}), 11)
        until(lambda: self.get('overview')['object_totals']['channels'] == 11, 'the total')

    def test_each_amqp10_consumer_is_listed_with_its_own_queue(self):
        self.do('mailbox create left', 'mailbox create right')
        connection = self.cluster['n1'].proton()
        self.addCleanup(connection.close)
        links = [connection.create_receiver(queue, name=queue) for queue in ('left', 'right')]
        listed = {k['consumer_tag']: k['queue']['name'] for k in self.get('consumers')}
        self.assertEqual([listed.get(link.name) for link in links], ['left', 'right'])

    def test_single_active_consumer(self):
        def activity():
            return {k['consumer_tag']: (k['active'], k['activity_status']) for k in self.get('consumers')}
        channel = self.connect(virtual_host=self.name).channel()
        channel.queue_declare('one by one', arguments={'x-single-active-consumer': True})
        channel.queue_declare('shared')
        for tag, queue in ('a', 'one by one'), ('b', 'one by one'), ('c', 'shared'):
            channel.basic_consume(queue, ignore, consumer_tag=tag)
        until(lambda: activity() == dict(a=(True, 'single_active'), b=(False, 'waiting'), c=(True, 'up')))
        channel.basic_cancel('a')
        until(lambda: activity()['b'] == (True, 'single_active'))

    def test_amqp_1_0(self):
        self.cluster.cli('mailbox create', self.name)
        connection = self.cluster['n3'].proton(properties={proton.symbol('team'): 'red'})
        with contextlib.closing(connection):
            receiver = connection.create_receiver(f'/queues/{self.name}', name='link')
            shown, = self.connections(1)
            self.assertEqual(shown['client_properties']['team'], 'red')
            self.assertEqual([(k['consumer_tag'], k['queue']['name']) for k in self.get('consumers')],
                             [(receiver.name, self.name)])
            self.ask(path_of('connections', shown), method='DELETE', **{'X-Reason': 'moving'})
            until(lambda: self.ask(path_of('connections', shown))[0] == 404, 'the end')

    def test_users_see_and_close_only_their_own(self):
        owner, watcher = self.cluster.user('owner', '--consume own'), self.cluster.user('watcher', '--observe')
        self.cluster.cli('mailbox create own')
        mine, other = until(lambda: self.connect(user=owner), 'the login'), self.connect()
        for connection in mine, other:
            connection.channel().basic_consume('own', ignore)
        until(lambda: self.ask('connections', watcher)[0] == 200, 'the login')
        for path in 'channels', 'consumers':
            self.assertEqual([len(self.get(path, user)) for user in (owner, watcher)], [1, 2])
        own = path_of('connections', self.connections(1, owner)[0])
        foreign, = {path_of('connections', c) for c in self.connections(2, watcher)} - {own}
        for path in foreign, foreign + '/channels', f'connections/username/{self.cluster.admin.name}':
            self.assertEqual([self.ask(path, user)[0] for user in (owner, watcher)], [401, 200])
        self.assertEqual([self.ask(foreign, user, 'DELETE')[0] for user in (owner, watcher)], [401, 401])
        self.assertEqual(self.ask('connections/username/owner', owner, 'DELETE')[0], 204)
        self.assertRaises(pika.exceptions.ConnectionClosedByBroker, mine.sleep, harness.PATIENCE)
        other.channel()

    def test_figures_of_a_queue(self):
        channel, path = self.connect().channel(), 'queues/%2F/figures'
        channel.queue_declare('figures', durable=True, arguments={'x-queue-type': 'quorum'})
        self.expect(path, effective_policy_definition={}, delivery_limit='unlimited', message_bytes=0,
                    head_message_timestamp=None, consumer_utilisation=0)
        self.cluster.cli('policy set own ^figures$ --max-deliveries 8 --max-messages 50 --ttl 1h')
        self.cluster.cli('policy set cap ^figures$ --operator --max-messages 20 --ttl 2h')
        channel.basic_qos(prefetch_count=1)
        held = []
        channel.basic_consume('figures', lambda *delivery: held.append(delivery))
        self.expect(path, delivery_limit=7, consumer_utilisation=1,
                    effective_policy_definition={'delivery-limit': 7, 'max-length': 20, 'message-ttl': 3600000})
        for _ in range(5):
            channel.basic_publish('', 'figures', bytes(1000))
        self.expect(path, messages=5, messages_unacknowledged=1)
        until(lambda: channel.connection.process_data_events() or held, 'the delivery')
        channel.basic_nack(1)
        for read in lambda: self.get(path), lambda: self.get('queues/detailed?page=1&name=figures')['items'][0]:
            queue = until(lambda: (q := read())['message_stats']['redeliver'] and q['consumer_utilisation'] < 1 and q)
            self.assertIn(queue['node'], ('n1', 'n2', 'n3'))
            self.assertIn(queue['message_bytes'], range(5000, 6000))
            self.assertEqual(queue['message_stats']['deliver'], 2)
            self.assertGreater(queue['head_message_timestamp'], 0)
            until(lambda: read()['memory'], 'the memory')
        self.ask('vhosts/detailed', method='PUT')
        self.assertEqual(self.get('queues/detailed'), [])

    def test_nodes(self):
        node = self.expect('nodes/rabbit@n2', name='n2', os_pid=str(self.cluster['n2'].process.pid))
        self.assertGreater(node['processors'], 0)
        self.expect('vhosts/%2F', cluster_state=dict.fromkeys(('n1', 'n2', 'n3'), 'running'))
        self.assertEqual(self.get('cluster-name'), {'name': 'test'})
        self.assertIn(('stream_queue', 'enabled'), [(f['name'], f['state']) for f in self.get('feature-flags')])

    def test_checks_with_arguments(self):
        node = self.cluster['n1']
        for check, status in {f'port-listener/{node.amqp_port}': 200, 'port-listener/1': 503, 'port-listener/x': 400,
                              'protocol-listener/amqps': 200, 'protocol-listener/mqtt': 503,
                              'certificate-expiration/4/weeks': 200, 'certificate-expiration/20/years': 503,
                              'certificate-expiration/1/ages': 400, 'certificate-expiration/-1/days': 400}.items():
            until(lambda: ask(node, 'health/checks/' + check)[0] == status, check)


class Health(harness.Case):
    def expect(self, node, check, reason=None):
        paths = {'node': 'healthchecks/node', 'aliveness': 'aliveness-test/%2F'}

        def judged():
            status, reply = ask(node, paths.get(check, 'health/checks/' + check))
            wanted = (503, 'failed') if reason else (200, 'ok')
            return (status, reply.get('status')) == wanted and (reason or '') in reply.get('reason', '') and reply
        return until(judged, f'{check} on {node}: {reason}')

    def test_each_check_can_fail(self):
        cluster = self.start(3, {'limits': {'memory': '64MiB'}})
        cluster.cli('mailbox create hoard --durability none --replicas 1')
        full = cluster.leader('hoard')
        node, third = (n for n in cluster.nodes if n is not full)
        for check in 'alarms', 'local-alarms', 'virtual-hosts', 'node-is-quorum-critical', 'node':
            self.expect(node, check)
        full.background('publish hoard --count 1000', 'x' * 100_000)
        self.assertEqual(self.expect(node, 'alarms', 'full')['alarms'], [{'node': full.name, 'resource': 'memory'}])
        for check in 'local-alarms', 'node', 'aliveness':
            self.expect(full, check, 'full')
            self.expect(node, check)
        node.signal(signal.SIGSTOP, 'amqp')
        self.expect(node, f'port-listener/{node.amqp_port}', 'listener')
        node.signal(signal.SIGCONT, 'amqp')
        node.signal(signal.SIGSTOP, 'shard')
        self.expect(node, 'aliveness', 'shard')
        node.signal(signal.SIGCONT, 'shard')
        full.kill()
        self.expect(node, 'node-is-quorum-critical', 'majority')
        self.expect(node, 'virtual-hosts')
        until(lambda: ask(node, 'channels') == (200, []), 'a list without the lost node')
        third.kill()
        self.expect(node, 'virtual-hosts', 'working cluster')
        self.assertEqual(self.expect(node, 'aliveness', 'working cluster')['error'], 'unavailable')


if __name__ == '__main__':
    harness.main()
