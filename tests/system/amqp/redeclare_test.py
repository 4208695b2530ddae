# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""A client repeats its declarations while its old exclusive queue ends, and takes auto-delete exchanges with it."""

import pika

import harness


class Redeclare(harness.Case):
    shared = dict(count=1)

    def declare_exchanges(self):
        channel = self.cluster['n1'].pika().channel()
        for part in 'outer', 'inner':
            channel.exchange_declare(f'{self.name}.{part}', 'fanout', auto_delete=True)
        return channel

    def subscribe(self, channel):
        channel.queue_declare(self.name, exclusive=True)
        channel.exchange_bind(f'{self.name}.inner', f'{self.name}.outer')
        channel.queue_bind(self.name, f'{self.name}.inner')

    def test_the_bindings_succeed(self):
        old = self.declare_exchanges()
        self.subscribe(old)
        new = self.declare_exchanges()
        old.connection.close()
        harness.until(lambda: self.name not in self.cluster.cli('exchange list').stdout, 'the end of the exchanges')
        self.subscribe(new)
        new.basic_publish(f'{self.name}.outer', '', b'event')
        self.assertEqual(next(new.consume(self.name))[2], b'event')

    def test_a_deleted_exchange_stays_deleted(self):
        channel = self.declare_exchanges()
        channel.exchange_delete(f'{self.name}.inner')
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '404'):
            self.subscribe(channel)

    def test_an_exchange_still_ends_with_its_last_binding(self):
        channel = self.declare_exchanges()
        self.subscribe(channel)
        channel.queue_unbind(self.name, f'{self.name}.inner')
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '404'):
            channel.queue_bind(self.name, f'{self.name}.inner')


if __name__ == '__main__':
    harness.main()
