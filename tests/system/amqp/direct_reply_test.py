# SPDX-License-Identifier: Apache-2.0
"""Addresses of direct reply-to have two forms. AMQP programs see RabbitMQ's, and can answer to both."""

import contextlib
import json

import pika
from proton import symbol

import harness
from harness import until
from logins import definitions, hashed, login
from proton_client import Client, Option
from trials import http

PSEUDO_QUEUE = 'amq.rabbitmq.reply-to'
OWN, RABBITMQ = 'amq.gen.reply-to.', 'amq.rabbitmq.reply-to.'


def both_forms(address):
    return [prefix + address.rsplit('.', 1)[1] for prefix in (OWN, RABBITMQ)]


class Case(harness.Case):
    def channel(self, node, **how):
        channel = self.enterContext(node.pika(**how)).channel()
        channel.confirm_delivery()
        return channel

    def connect(self, **how):
        self.node = self.cluster.nodes[-1]
        self.caller, self.service = self.channel(self.cluster['n1'], **how), self.channel(self.node, **how)
        self.service.queue_declare(self.name, durable=True)
        self.replies = self.caller.consume(PSEUDO_QUEUE, auto_ack=True, inactivity_timeout=0.05)
        next(self.replies)

    def call(self, reply_to=PSEUDO_QUEUE):
        self.caller.basic_publish('', self.name, b'why', pika.BasicProperties(reply_to=reply_to, correlation_id='7'))

    def request(self):
        return until(lambda: self.service.basic_get(self.name, auto_ack=True)[1], 'the request')

    def address(self):
        self.call()
        return self.request().reply_to

    def key_of_reply(self):
        return until(lambda: next(self.replies)[0], 'the reply').routing_key


class Addresses(Case):
    shared = dict(count=2)

    def setUp(self):
        super().setUp()
        self.connect()

    def amqp10(self):
        return self.enterContext(contextlib.closing(Client(self.node)))

    def test_the_request_and_the_reply_show_one_address(self):
        self.call()
        request = self.request()
        self.assertTrue(request.reply_to.startswith(RABBITMQ), request.reply_to)
        self.assertEqual((request.correlation_id, request.headers), ('7', None))
        self.service.basic_publish('', request.reply_to, b'because', mandatory=True)
        self.assertEqual(self.key_of_reply(), request.reply_to)

    def test_each_way_to_answer_accepts_both_forms(self):
        client = self.amqp10()
        for address in both_forms(self.address()):
            self.service.basic_publish('', address, b'by key', mandatory=True)
            self.key_of_reply()
            self.service.basic_publish('', 'nobody', b'as a copy', pika.BasicProperties(headers={'CC': [address]}))
            self.key_of_reply()
            for path in '/queues/', '/amq/queue/', '':
                self.assertEqual(client.send(path + address, 'over AMQP 1.0'), 'ACCEPTED')
                self.key_of_reply()

    def test_a_service_asks_whether_its_caller_still_waits(self):
        forms = both_forms(self.address())
        for address in forms:
            for passive in True, False:
                found = self.service.queue_declare(address, passive=passive).method
                self.assertEqual((found.queue, found.consumer_count), (address, 1))
        self.caller.close()
        until(lambda: forms[0] not in self.node.cli('mailbox list').stdout, 'the end of the address')
        for address in forms:
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '404'):
                self.channel(self.node).queue_declare(address, passive=True)

    def test_a_tenant_needs_no_permission_for_either_form(self):
        site = definitions([hashed('app')], [('app', 'site', '^a_', r'^amq\.default$', '^a_')],
                           vhosts=[{'name': 'site'}])
        self.cluster = self.start(1, tls=True)
        self.cluster.cli('definitions apply -', input=site)
        self.connect(user=login('app'), virtual_host='site')
        for address in both_forms(self.address()):
            self.service.queue_declare(address, passive=True)
            self.service.basic_publish('', address, b'because', mandatory=True)
            self.key_of_reply()

    def test_a_c_program_answers_a_request_that_was_passed_on(self):
        address = self.address()
        for form in both_forms(address):
            self.call(form)
            self.assertIn(both_forms(address)[0], self.node.cli('--json mailbox peek', self.name).stdout)
            self.node.cli('consume --count 1 --reply --exec cat', self.name)
            self.assertEqual(self.key_of_reply(), address)

    def test_the_management_api_shows_the_same_address_and_accepts_both_forms(self):
        self.cluster = self.start(1, tls=True)
        self.connect()
        address = self.address()
        self.call()
        got = http('POST', '/api/queues/%2F/@/get', count=1, ackmode='ack_requeue_true', encoding='auto')
        self.assertEqual(json.loads(got(self.node, self.name))[0]['properties']['reply_to'], address)
        for form in both_forms(address):
            http('POST', '/api/exchanges/%2F/amq.default/publish', routing_key=form, properties={},
                 payload='over HTTP', payload_encoding='string')(self.node, '')
            self.key_of_reply()

    def test_a_service_of_amqp_1_0_sees_the_same_address(self):
        address = self.address()
        self.call()
        self.assertEqual(self.amqp10().take(f'/queues/{self.name}')[0].reply_to, f'/queues/{address}')

    def test_a_caller_of_amqp_1_0_has_that_prefix_too(self):
        client = self.amqp10()
        volatile = Option(lambda link: link.source.capabilities.put_object(symbol('rabbitmq:volatile-queue')))
        replies = client.receiver(None, dynamic=True, options=volatile)
        client.send(f'/queues/{self.name}', 'why', reply_to=replies.link.remote_source.address)
        address = self.request().reply_to
        self.assertTrue(address.startswith(RABBITMQ), address)
        self.service.basic_publish('', address, b'because', mandatory=True)
        self.assertEqual(replies.receive().body, b'because')

    def test_similar_names_stay_as_they_are(self):
        for name in RABBITMQ + 'g1h2AA5yZXBseUA0', OWN + 'mine':
            self.node.cli('mailbox create', name)
            self.call(name)
            self.assertEqual(self.request().reply_to, name)
            self.service.basic_publish('', name, b'because', mandatory=True)
            self.assertEqual(until(lambda: self.service.basic_get(name)[0], 'the reply').routing_key, name)


if __name__ == '__main__':
    harness.main()
