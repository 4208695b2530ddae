# SPDX-License-Identifier: Apache-2.0
"""A publish into a virtual host that does not exist is not confirmed, and the error names that cause."""

import json

import pika
import proton
import proton.utils

import harness
from harness import until

CAUSE = "virtual host '[^']*'.* does not exist"


class AbsentHost(harness.Case):
    shared: dict[str, object] = {}

    def setUp(self) -> None:
        super().setUp()
        self.node = self.cluster['n1']
        self.host = self.name[-40:]
        self.channel = self.node.pika(virtual_host=self.host).channel()

    def test_confirms_are_nacks_until_a_declaration_creates_the_host(self) -> None:
        self.channel.confirm_delivery()
        ways = ('', None), ('amq.topic', None), ('', pika.BasicProperties(headers={'CC': ['other']}))
        for exchange, properties in ways:
            for mandatory in False, True:
                self.assertRaises(pika.exceptions.NackError, self.channel.basic_publish, exchange, 'orders', 'x',
                                  properties, mandatory)
        until(lambda: f"virtual host '{self.host}' not found" in self.node.log(), 'the cause in the log')
        self.channel.queue_declare('other', durable=True)
        for exchange, properties in ways:
            self.channel.basic_publish(exchange, 'orders', 'x', properties)
        self.assertEqual(self.channel.queue_declare('other', passive=True).method.message_count, 1)

    def test_a_host_that_was_deleted(self) -> None:
        self.channel.confirm_delivery()
        self.channel.queue_declare('orders', durable=True)
        self.channel.basic_publish('amq.topic', 'orders', 'x')
        self.do(f'vhost delete {self.host} --yes')
        channel = self.node.pika(virtual_host=self.host).channel()
        channel.confirm_delivery()
        self.assertRaises(pika.exceptions.NackError, channel.basic_publish, 'amq.topic', 'orders', 'x')

    def test_a_transaction_fails(self) -> None:
        for exchange, cause in ('', CAUSE), ('amq.direct', CAUSE), ('named', 'which does not exist'):
            channel = self.channel.connection.channel()
            channel.tx_select()
            channel.basic_publish(exchange, 'orders', 'x')
            self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, f'404.*{cause}', channel.tx_commit)

    def test_a_publisher_without_confirms_keeps_its_channel(self) -> None:
        returned = []
        self.channel.add_on_return_callback(lambda *message: returned.append(message[-1]))
        for exchange in '', 'amq.direct':
            self.channel.basic_publish(exchange, 'orders', 'dropped')
            self.channel.basic_publish(exchange, 'orders', 'returned', mandatory=True)
        until(lambda: self.channel.connection.process_data_events(0.05) or len(returned) == 2, 'the returns')
        self.assertEqual(returned, [b'returned'] * 2)
        self.channel.queue_declare('orders', durable=True)

    def test_amqp10(self) -> None:
        connection = self.node.proton(virtual_host=f'vhost:{self.host}')
        self.addCleanup(connection.close)
        relay = connection.create_sender(None)
        for address in '/queues/orders', '/exchanges/amq.topic/orders':
            delivery = relay.send(proton.Message('x', address=address), error_states=[])
            self.assertEqual(delivery.remote_state, proton.Delivery.REJECTED)
            self.assertRegex(delivery.remote.condition.description, CAUSE)
        with self.assertRaisesRegex(proton.utils.LinkDetached, CAUSE):
            connection.create_sender('/exchanges/amq.topic/orders').send(proton.Message('x'), error_states=[])
            connection.wait(lambda: False)

    def test_http(self) -> None:
        node = self.start(tls=True)['n1']
        body = json.dumps(dict(routing_key='orders', payload='x', payload_encoding='string', properties={})).encode()
        for exchange in 'amq.default', 'amq.topic':
            status, text = node.http(f'/api/exchanges/{self.host}/{exchange}/publish', data=body,
                                     headers={'Content-Type': 'application/json'})
            self.assertEqual(status, 404, text)
            self.assertIn(f"virtual host '{self.host}' not found", text)

    def test_the_command_line(self) -> None:
        for target in 'orders', '--exchange amq.topic --key orders', '--exchange named --key orders':
            result = self.do(f'publish --vhost {self.host} {target} x', check=False)
            self.assertEqual(result.returncode, 1)
            self.assertRegex(result.stderr, CAUSE)


if __name__ == '__main__':
    harness.main()
