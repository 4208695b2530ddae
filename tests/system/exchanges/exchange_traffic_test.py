# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The counts of exchanges: from each protocol and node, in each view, and only for those who may see them."""

import json

import proton

import harness
from harness import until


class Traffic(harness.Case):
    shared = dict(count=3, tls=True, config={'failure': {'timeout': '5s'}})

    def get(self, path, user=None):
        def answered():
            status, text = self.cluster['n1'].http('/api/' + path, user)
            return status == 200 and text
        return json.loads(until(answered, path))

    def send(self, method, path, body):
        status, text = self.cluster['n1'].http('/api/' + path, None, {'Content-Type': 'application/json'},
                                               method=method, data=json.dumps(body).encode())
        self.assertLess(status, 300, text)

    def rows(self, user=None):
        return {x['name']: x for x in self.cluster['n1'].json('exchange list', user=user)['exchanges']}

    def expect(self, exchange, **fields):
        until(lambda: fields.items() <= self.rows().get(exchange, {}).items(), f'{fields} of {exchange}')

    def channel(self, **options):
        connection = self.cluster['n2'].pika(**options)
        self.addCleanup(connection.close)
        return connection.channel()

    def test_all_protocols_and_nodes_add_up(self):
        channel = self.channel()
        channel.exchange_declare('orders')
        for queue in 'ab':
            channel.queue_declare(queue)
            channel.queue_bind(queue, 'orders', 'good')
        for key, mandatory in ('good', False), ('bad', False), ('bad', False), ('bad', True):
            channel.basic_publish('orders', key, 'x', mandatory=mandatory)
        connection = self.cluster['n3'].proton()
        connection.create_sender('/exchanges/orders/bad').send(proton.Message('x'), error_states=[])
        connection.close()
        self.expect('orders', published=5, routed=2, returned=2, dropped=2, unroutable_key='bad')
        for key in 'good', 'typo':
            self.cluster['n1'].cli('publish --exchange orders', key, 'x', check=False)
        self.expect('orders', published=7, routed=4, unroutable=5, unroutable_key='typo')
        self.assertRegex(self.cluster['n1'].cli('exchange list').stdout, "2 dropped, 3 returned .* key 'typo'")
        stats = self.get('exchanges/%2F/orders')['message_stats']
        self.assertEqual((stats['publish_in'], stats['publish_out']), (7, 4))
        self.assertGreaterEqual(self.get('overview')['message_stats']['return_unroutable'], 3)
        series = 'mailroom_exchange_unroutable_total{exchange="orders",vhost="/",outcome="returned"} 3'
        until(lambda: series in self.cluster.controller().http('/metrics')[1], 'the metric')

        reader = self.cluster.user('reader', '--consume a')
        self.assertEqual(self.rows(reader)['orders']['unroutable_key'], None)
        self.assertEqual(self.get('overview', reader)['message_stats']['return_unroutable'], 0)

        channel.exchange_delete('orders')
        channel.exchange_declare('orders')
        self.expect('orders', published=0)

    def test_built_in_exchanges(self):
        channel = self.channel(virtual_host='shop')
        channel.queue_declare('in box')
        for key in 'in box', 'in box', 'no box':
            channel.basic_publish('', key, 'x')
        self.expect('vh.shop.amq.default', published=3, routed=2, dropped=1, unroutable_key='no box')
        self.assertEqual(self.get('exchanges/shop')[0]['message_stats']['publish_in'], 3)
        self.send('POST', 'exchanges/shop/amq.default/publish?trace=true',
                  dict(routing_key='by http', properties={}, payload='x', payload_encoding='string'))
        self.expect('vh.shop.amq.default', published=4, returned=1, unroutable_key='by http')

        def has_a_rate():
            channel.basic_publish('amq.topic', 'nobody', 'x')
            return any(x['declared_name'] == 'amq.topic' and x['unroutable_per_s']
                       for x in self.get('v1/exchanges?bare=1')['exchanges'])
        until(has_a_rate, 'a rate')

    def test_an_exchange_names_its_policy(self):
        self.cluster.cli('exchange create ruled --type topic')
        for name, priority, target in ('low', 1, 'all'), ('high', 2, 'exchanges'), ('other', 3, 'queues'):
            policy = {'pattern': '^ruled', 'priority': priority, 'apply-to': target,
                      'definition': {'alternate-exchange': 'rest'}}
            self.send('PUT', f'policies/%2F/{name}', policy)
        self.assertEqual({x['name']: x['policy'] for x in self.get('exchanges') if 'policy' in x}, {'ruled': 'high'})


if __name__ == '__main__':
    harness.main()
