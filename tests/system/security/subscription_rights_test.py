# SPDX-License-Identifier: Apache-2.0
"""Rights on STREAM/NAME: a table of operations by users and protocols. The command line stands for the C library."""

import contextlib
import json

import pika
from proton import Message
from proton.reactor import AtMostOnce
from proton.utils import LinkDetached

import harness
from logins import ALL, definitions, hashed, login

OWN, BOTH = '^audit/billing$', '^audit(/billing)?$'
PERMISSIONS = dict(  # configure, write, read
    team=(OWN, OWN, BOTH + '|^amq.fanout$'),
    member=(OWN, '^$', OWN),
    keeper=('^audit$', '^$', '^audit$'),
    rival=('^audit/other$', '^$', '^audit/other$'),
    writer=('^$', BOTH + '|^amq.default$', '^amq.fanout$'))
RULES = dict(manager='--manage audit --consume amq.fanout', consumer='--consume audit')
ALLOWED = dict(
    create='team manager', delete='team member manager', pause='team member manager', purge='team member manager',
    consume='team member consumer', get='team member consumer', peek='team member consumer',
    export='team member consumer', read_stream='team keeper consumer', peek_stream='team keeper consumer',
    publish='writer', bind='writer manager', show=' '.join([*PERMISSIONS, *RULES]))
QUEUE, PATH, HTTP_PATH = 'audit/billing', '/queues/audit%2Fbilling', '/api/queues/%2F/audit%2Fbilling'


class Denied(Exception):
    pass


class Rights(harness.Case):
    shared = dict(tls=True)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.node = cls.cluster['n1']
        cls.cluster.cli('mailbox create audit --stream')
        cls.users = {name: cls.cluster.user(name, RULES.get(name, '')) for name in [*PERMISSIONS, *RULES]}
        for name, expressions in PERMISSIONS.items():
            cls.cluster.cli('user permit', name, *expressions)

    def setUp(self):
        super().setUp()
        self.admin = self.enterContext(self.node.pika()).channel()

    def check(self, attempt, **operations):
        """attempt(user, argument) raises Denied, or carries the operation out."""
        for operation, argument in operations.items():
            allowed = set()
            for name, user in self.users.items():
                (self.admin.queue_delete if operation == 'create' else self.admin.queue_declare)(QUEUE)
                with contextlib.suppress(Denied):
                    attempt(user, argument)
                    allowed.add(name)
            with self.subTest(operation):
                self.assertEqual(allowed, set(ALLOWED[operation].split()))

    def test_amqp_0_9_1(self):
        connections = {user: self.enterContext(self.node.pika(user)) for user in self.users.values()}

        def attempt(user, call):
            try:
                with connections[user].channel() as channel:
                    channel.confirm_delivery()
                    channel.basic_qos(prefetch_count=1)
                    call(channel)
            except pika.exceptions.ChannelClosedByBroker as error:
                raise Denied if error.reply_code == 403 else error

        self.check(attempt, create=lambda c: c.queue_declare(QUEUE), delete=lambda c: c.queue_delete(QUEUE),
                   purge=lambda c: c.queue_purge(QUEUE), consume=lambda c: c.basic_consume(QUEUE, print),
                   get=lambda c: c.basic_get(QUEUE), read_stream=lambda c: c.basic_consume('audit', print),
                   publish=lambda c: c.basic_publish('', QUEUE, 'x'), bind=lambda c: c.queue_bind(QUEUE, 'amq.fanout'),
                   show=lambda c: c.queue_declare(QUEUE, passive=True))

    def test_amqp_1_0_links(self):
        def attempt(user, call):
            with contextlib.closing(self.node.proton(user)) as connection:
                try:
                    call(connection)
                except LinkDetached as error:
                    raise Denied if error.condition == 'amqp:unauthorized-access' else error

        def publish(connection):
            with self.assertRaises(LinkDetached) as refusal:
                connection.create_sender(PATH)
            if refusal.exception.condition != 'amqp:not-found':  # the answer to those who may publish
                raise refusal.exception

        self.check(attempt, consume=lambda c: c.create_receiver(PATH), publish=publish,
                   read_stream=lambda c: c.create_receiver('/queues/audit'))
        self.check(attempt, consume=lambda c: c.create_receiver(QUEUE))

    def test_amqp_1_0_management(self):
        pairs = {}
        for user in self.users.values():
            connection = self.enterContext(contextlib.closing(self.node.proton(user)))
            pairs[user] = [create('/management', name='pair', options=AtMostOnce())
                           for create in (connection.create_sender, connection.create_receiver)]

        def attempt(user, request):
            method, path, body = request
            pairs[user][0].send(Message(body, id=1, subject=method, address=path, reply_to='$me'))
            reply = pairs[user][1].receive()
            self.check_status(int(reply.subject), reply.body)

        binding = dict(source='amq.fanout', destination_queue=QUEUE, binding_key='', arguments={})
        self.check(attempt, create=('PUT', PATH, {}), delete=('DELETE', PATH, None), show=('GET', PATH, None),
                   purge=('DELETE', PATH + '/messages', None), bind=('POST', '/bindings', binding))

    def check_status(self, status, text):
        if status in (401, 403) or (status == 400 and ('refused for user' in text or 'may not' in text)):
            raise Denied
        self.assertLess(status, 300, text)

    def test_http(self):
        def attempt(user, request):
            method, path, *body = request
            self.check_status(*self.node.http(path, user, {'Content-Type': 'application/json'}, method=method,
                                              data=json.dumps(*body).encode() if body else None))

        message = dict(routing_key=QUEUE, properties={}, payload='x', payload_encoding='string')
        self.check(attempt, create=('PUT', HTTP_PATH, {}), delete=('DELETE', HTTP_PATH), show=('GET', HTTP_PATH),
                   purge=('DELETE', HTTP_PATH + '/contents'),
                   get=('POST', HTTP_PATH + '/get', dict(count=1, ackmode='ack_requeue_true', encoding='auto')),
                   publish=('POST', '/api/exchanges/%2F/amq.default/publish', message),
                   bind=('POST', '/api/bindings/%2F/e/amq.fanout/q/audit%2Fbilling', {}),
                   pause=('POST', '/api/v1/mailboxes/audit/resume', dict(subscription='billing')),
                   peek=('GET', '/api/v1/mailboxes/audit/messages?subscription=billing'),
                   peek_stream=('GET', '/api/v1/mailboxes/audit/messages'))

    def test_the_dashboards_offers(self):
        def attempt(user, right):
            text = self.node.http('/api/v1/rights?mailbox=audit&subscriptions=other,billing', user)[1]
            if not json.loads(text)['subscriptions']['billing'][right]:
                raise Denied

        self.check(attempt, peek='consume', pause='manage')

    def test_command_line(self):
        def attempt(user, line):
            done = self.cluster.cli(line, user=user, check=False)
            if 'may not' in done.stderr:
                raise Denied
            self.assertEqual(done.returncode, 0, done.stderr)

        self.check(attempt, create='subscription create audit billing', delete='subscription delete audit billing',
                   pause='subscription resume audit billing', publish='publish audit a b c d e f g',
                   consume='consume audit --subscription billing --count 1', show='mailbox show audit',
                   peek='mailbox peek audit --subscription billing', peek_stream='mailbox peek audit',
                   export='mailbox export audit --subscription billing', bind='exchange bind amq.fanout audit',
                   read_stream='consume audit --from first --count 1')

    def test_a_consumer_ends_with_the_right_on_its_own_name(self):
        user = self.cluster.user('leaver')
        self.cluster.cli('user permit leaver ^$ ^$', BOTH)
        self.admin.queue_delete(QUEUE)
        self.admin.queue_declare(QUEUE)
        connection = self.enterContext(contextlib.closing(self.node.proton(user)))
        receiver = connection.create_receiver(PATH)
        self.cluster.cli('user permit leaver ^$ ^$', OWN)
        self.cluster.cli('publish audit still')
        receiver.receive()
        self.cluster.cli('user permit leaver ^$ ^$ ^audit$')
        self.assertRaisesRegex(LinkDetached, "subscription 'audit/billing'", receiver.receive)

    def test_a_permission_on_an_ordinary_mailbox_covers_its_subscriptions(self):
        user = self.cluster.user('clerk')
        self.do('mailbox create orders', 'user permit clerk ^orders$ ^$ ^$')
        self.do('subscription create orders copy', user=user)
        self.do('publish orders a b')
        consume = 'consume orders --subscription copy --count 1'
        self.assertIn('may not', self.cluster.cli(consume, user=user, check=False).stderr)
        self.do('user permit clerk ^orders$ ^$ ^orders$')
        self.do(consume, 'mailbox purge orders', 'subscription delete orders copy', user=user)

    def test_a_name_that_cannot_be_a_subscription_is_reported(self):
        self.admin.queue_declare('a:b/c', durable=True, arguments={'x-queue-type': 'stream'})
        self.admin.queue_declare('images/small:v2')
        for name in 'audit/billing@host', 'audit/billing:v2', 'audit/eu/billing', 'a:b/c/billing':
            self.admin.queue_declare(name)
            harness.until(lambda: f"'{name}', which gets nothing from the stream" in self.node.log(), name)
        self.assertNotIn("small:v2', which", self.node.log())

    def test_a_namesake_of_the_nodes_administrator_does_not_own_its_queues(self):
        self.cluster.cli('definitions apply -',
                         input=definitions([hashed('admin', tags='management')], [('admin', '/', *ALL)]))
        namesake = self.enterContext(self.node.pika(login('admin')))
        receiver = self.enterContext(contextlib.closing(self.node.proton())).create_receiver(None, dynamic=True)
        server_named = self.admin.queue_declare('').method.queue
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '403'):
            namesake.channel().basic_get(server_named)
        for name in server_named, receiver.remote_source.address.split('/')[-1]:
            self.assertIn('for another user', self.node.http(f'/api/v1/mailboxes/{name}', login('admin'))[1])
        channel = namesake.channel()
        channel.basic_get(channel.queue_declare('').method.queue)


if __name__ == '__main__':
    harness.main()
