# SPDX-License-Identifier: Apache-2.0
"""Methods that settle more messages than fit into one turn have their whole effect before the next method."""

import harness
import lean
from pika.spec import Basic, Channel, Connection, Queue, Tx

COUNT, ACKED = 15_000, 9000


class ManyUnacked(harness.Case):
    shared = {}

    def setUp(self):
        super().setUp()
        self.worker, self.other = (lean.Connection(('127.0.0.1', self.cluster['n1'].amqp_port)) for _ in range(2))
        self.addCleanup(self.worker.drop)
        self.worker.call(Queue.Declare(queue=self.name, durable=True))
        self.cluster.cli(f'publish {self.name} job --count {COUNT}')
        self.worker.call(Basic.Consume(queue=self.name, consumer_tag='all'))
        for _ in range(COUNT):
            self.worker.reply()
        self.worker.call(Basic.Cancel('all'))

    def ready(self, connection=None):
        return (connection or self.other).call(Queue.Declare(queue=self.name, passive=True)).message_count

    def state(self):
        counts = self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]
        return counts['acked'], counts['ready']

    def test_a_nack(self):
        self.worker.send(Basic.Nack(ACKED, multiple=True))
        self.assertEqual(self.ready(self.worker), ACKED)

    def test_a_recover_spares_what_a_transaction_commits(self):
        self.worker.call(Tx.Select())
        self.worker.send(Basic.Ack(ACKED, multiple=True))
        self.worker.call(Basic.Recover(requeue=True))
        self.worker.call(Tx.Commit())
        self.assertEqual(self.state(), (ACKED, COUNT - ACKED))

    def test_the_close_of_the_channel(self):
        self.worker.call(Channel.Close(200, '', 0, 0))
        self.assertEqual(self.ready(), COUNT)

    def test_the_close_of_the_connection(self):
        self.worker.call(Connection.Close(200, '', 0, 0), 0)
        self.assertEqual(self.ready(), COUNT)

    def test_an_error_of_the_channel(self):
        self.assertRaisesRegex(harness.Failed, 'unknown delivery tag', self.worker.call, Basic.Ack(COUNT + 1))
        self.worker.send(Channel.CloseOk())
        self.worker.call(Channel.Open())
        self.assertEqual(self.ready(self.worker), COUNT)

    def test_an_ack_just_before_the_connection_is_lost(self):
        self.worker.send(Basic.Ack(ACKED, multiple=True))
        self.worker.drop()
        harness.until(lambda: self.state() == (ACKED, COUNT - ACKED), 'the acks, and the return of the rest')


if __name__ == '__main__':
    harness.main()
