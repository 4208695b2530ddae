# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Delays, names and ids mean the same on every path, or the difference is reported."""

import pika

import harness


class Meaning(harness.Case):
    shared = {}

    def test_a_delayed_exchange_delays_wherever_it_is_reached(self):
        with self.cluster['n1'].pika() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.exchange_declare('later', 'x-delayed-message', arguments={'x-delayed-type': 'fanout'})
            channel.exchange_declare('front', 'fanout')
            channel.exchange_declare('behind', 'fanout')
            channel.exchange_declare('other', 'direct', arguments={'alternate-exchange': 'later'})
            channel.exchange_bind('later', 'front')
            channel.exchange_bind('behind', 'later')
            for queue, exchanges in {'slow': ['later'], 'slower': ['behind'], 'quick': ['front'],
                                     'both': ['front', 'later']}.items():
                channel.queue_declare(queue)
                for exchange in exchanges:
                    channel.queue_bind(queue, exchange)
            for exchange in ('front', 'other'):
                channel.basic_publish(exchange, '', 'x', pika.BasicProperties(headers={'x-delay': 3600000}))
        shown = {queue: self.cluster.json('mailbox show', queue)['partitions'][0]
                 for queue in ('slow', 'slower', 'quick', 'both')}
        self.assertEqual({queue: (p['messages'], p['scheduled']) for queue, p in shown.items()},
                         {'slow': (0, 2), 'slower': (0, 2), 'quick': (1, 0), 'both': (1, 1)})

    def test_an_import_stores_every_message_whatever_its_id(self):
        self.cluster.cli('mailbox create source')
        self.cluster.cli('mailbox create restored --dedup-window 1h')
        for body in ('one', 'two', 'three'):
            self.cluster.cli('publish source --id same', body)
        exported = self.cluster.cli('mailbox export source').stdout
        self.assertEqual(self.cluster.json('mailbox import restored', input=exported)['imported'], 3)
        self.assertEqual(self.cluster.json('publish restored again --id same')['duplicates'], 1)
        self.assertEqual([(m['body'], m['id']) for m in self.cluster.consume('restored', 3)],
                         [('one', 'same'), ('two', 'same'), ('three', 'same')])


if __name__ == '__main__':
    harness.main()
