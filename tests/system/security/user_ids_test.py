# SPDX-License-Identifier: Apache-2.0
"""The user id that an AMQP consumer sees was checked, whichever way the message came in."""

import base64
import json

import pika
import proton

import harness
from harness import until

REFUSAL = "the right 'impersonate' is required"
RIGHTS = '--publish * --consume * --manage *'


def head_091(user, table=b''):
    """The header amqp-0-9-1: exchange, routing key, and the properties `headers` and `user_id`."""
    return b'\0\0\x20\x10' + len(table).to_bytes(4, 'big') + table + bytes([len(user)]) + user


def properties_10(user, message_id=b'\x40'):
    fields = message_id + b'\xa0' + bytes([len(user)]) + user
    return b'\0\x53\x73\xc0' + bytes([len(fields) + 1, 2]) + fields


class UserIds(harness.Case):
    shared = dict(tls=True)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.node = cls.cluster['n1']
        cls.boss, cls.clerk = (cls.cluster.user(name, RIGHTS) for name in ('boss', 'clerk'))
        cls.shovel = cls.cluster.user('shovel', RIGHTS + ' --impersonate')

    def setUp(self):
        super().setUp()
        self.do('mailbox create @.dead', 'mailbox create @ --dead-letter @.dead')
        self.channel = self.enterContext(self.node.pika(self.boss)).channel()
        self.channel.confirm_delivery()

    def take(self):
        return until(lambda: self.channel.basic_get(self.name, auto_ack=True)[1], 'a message')

    def expect_refusal(self, line):
        result = self.do(line, user=self.clerk, check=False)
        self.assertEqual(result.returncode, 1)
        self.assertIn(REFUSAL, result.stderr)

    def post(self, path, document):
        return self.node.http(path, user=self.clerk, data=json.dumps(document).encode(), method='POST',
                              headers={'Content-Type': 'application/json'})

    def test_an_ordinary_header_is_no_user_id(self):
        self.do('publish @ text --header user-id=42', user=self.clerk)
        properties = self.take()
        self.assertEqual((properties.user_id, properties.headers), (None, {'user-id': '42'}))
        self.expect_refusal('publish @ text --header user-id=boss --header amqp=x')

    def test_http(self):
        def publish(**properties):
            return self.post('/api/exchanges/%2F/amq.default/publish', {
                'routing_key': self.name, 'payload': 'x', 'payload_encoding': 'string', 'properties': properties})[0]

        status, text = self.post(f'/api/v1/mailboxes/{self.name}/publish',
                                 {'body': 'x', 'headers': {'user-id': 'boss', 'amqp': 'x'}})
        self.assertEqual(status, 403, text)
        self.assertEqual(publish(user_id='boss'), 400)
        self.assertEqual(publish(user_id='clerk', headers={'user-id': '42'}), 200)
        self.assertEqual(self.take().user_id, 'clerk')

    def test_heads_that_an_import_brings(self):
        def write(name, head):
            message = {'body': 'x', 'headers': [{'name': name, 'value_base64': base64.b64encode(head).decode()}]}
            (self.cluster.folder / 'made.jsonl').write_text(json.dumps(message) + '\n')

        data = b'\0\x53\x75\xa0\x01'
        overrun = b'\x01kS\0\0\0\x05'  # a field that ends behind its table
        nested = b'\0\x53\x01' * 6 + b'\x40'
        for name, head in (('amqp-0-9-1', head_091(b'boss')), ('amqp-0-9-1', head_091(b'clerk', overrun)),
                           ('amqp', properties_10(b'boss') + data), ('amqp', properties_10(b'boss', nested) + data),
                           ('amqp', properties_10(b'clerk') + properties_10(b'boss') + data)):
            write(name, head)
            self.expect_refusal('mailbox import @ made.jsonl --edited')
        for name, head in ('amqp-0-9-1', head_091(b'clerk')), ('amqp', properties_10(b'clerk') + data):
            write(name, head)
            self.do('mailbox import @ made.jsonl --edited', user=self.clerk)
            self.assertEqual(self.take().user_id, 'clerk')

    def test_amqp_10_properties_that_hide_the_user_id(self):
        connection = self.node.proton(self.clerk)
        self.addCleanup(connection.close)
        link = connection.create_sender(self.name).link
        delivery = link.delivery('tag')
        link.stream(properties_10(b'boss', b'\0\x53\x01' * 6 + b'\x40') + b'\0\x53\x75\xa0\x01x')
        link.advance()
        connection.wait(lambda: delivery.remote_state)
        self.assertEqual(delivery.remote_state, proton.Delivery.REJECTED)

    def test_dead_letters_redrives_and_imports(self):
        def kill():
            self.channel.basic_publish('', self.name, 'x', pika.BasicProperties(user_id='boss'))
            self.channel.basic_reject(until(lambda: self.channel.basic_get(self.name)[0]).delivery_tag, requeue=False)
            until(lambda: self.do('mailbox peek @.dead').stdout, 'the dead letter')

        for user in self.boss, self.shovel, self.cluster.admin:
            kill()
            self.do(f'mailbox export @.dead --file {user.name}.jsonl')
            for line in 'mailbox redrive @.dead', f'mailbox import @ {user.name}.jsonl':
                self.expect_refusal(line)
                self.do(line, user=user)
                self.assertEqual(self.take().user_id, 'boss')
        kill()
        self.assertIn(REFUSAL, self.post(f'/api/v1/mailboxes/{self.name}.dead/redrive', {})[1])


if __name__ == '__main__':
    harness.main()
