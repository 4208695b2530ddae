# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Short replies of the management API skip most queues, and still agree with the whole list."""

import json

import harness


class Lists(harness.Case):
    shared = dict(count=1)

    def get(self, path):
        status, text = self.cluster['n1'].http('/api/' + path)
        self.assertEqual(status, 200, text)
        return json.loads(text)

    def channel(self):
        connection = self.cluster['n1'].pika()
        self.addCleanup(connection.close)
        channel = connection.channel()
        channel.confirm_delivery()
        return channel

    def test_pages_are_slices_of_the_whole_list(self):
        channel = self.channel()
        for i in range(11):  # some of these names are stored in another order
            name = ('ü', 'Q ', 'q')[i % 3] + str(i)
            channel.queue_declare(name, durable=i % 2 == 0, arguments={'x-max-length': 50 - i})
            for _ in range(i * 7 % 4):
                channel.basic_publish('', name, b'x')
        channel.queue_declare('log', durable=True, arguments={'x-queue-type': 'stream'})
        self.cluster.cli('subscription create log audit')
        columns = 'columns=name,messages,durable,arguments,type'
        for sort in '', 'name', 'vhost', 'messages', 'message_stats.publish', 'durable', 'arguments.x-max-length':
            for reverse in 'false', 'true':
                query = f'queues?{columns}&sort={sort}&sort_reverse={reverse}'
                whole = self.get(query)
                self.assertIn('log/audit', [queue['name'] for queue in whole])
                for name, wanted in ('', whole), ('q', [queue for queue in whole if 'q' in queue['name'].lower()]):
                    for at in range(0, len(wanted), 4):
                        page = self.get(f'{query}&name={name}&page_size=4&page={at // 4 + 1}')
                        self.assertEqual(page['items'], wanted[at:at + 4], query)
                        self.assertEqual((page['total_count'], page['filtered_count'], page['item_count']),
                                         (len(whole), len(wanted), len(page['items'])))

    def test_each_change_shows_in_the_next_reply(self):
        def figures():
            overview, page = self.get('overview'), self.get('queues?page=1&name=changing')
            self.assertEqual(self.get('vhosts')[0]['messages'], overview['queue_totals']['messages'])
            return (overview['object_totals']['queues'], overview['queue_totals']['messages'],
                    [(queue['messages_ready'], queue['consumers']) for queue in page['items']])
        channel = self.channel()
        queues, messages, _ = figures()
        for _ in range(2):
            channel.queue_declare('changing', durable=True)
            for count in 1, 2, 3:
                channel.basic_publish('', 'changing', b'x')
                self.assertEqual(figures(), (queues + 1, messages + count, [(count, 0)]))
            channel.queue_purge('changing')
            self.assertEqual(figures(), (queues + 1, messages, [(0, 0)]))
            tag = channel.basic_consume('changing', lambda *_: None)
            self.assertEqual(figures(), (queues + 1, messages, [(0, 1)]))
            channel.basic_cancel(tag)
            channel.queue_delete('changing')
            self.assertEqual(figures(), (queues, messages, []))


if __name__ == '__main__':
    harness.main()
