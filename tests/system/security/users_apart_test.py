# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Users stay apart: rights on the default virtual host alone, and names that the broker generates."""

import pika

import harness


def all_rights(*patterns):
    return ' '.join(f'--{right} {pattern}' for pattern in patterns for right in ('publish', 'consume', 'manage'))


class Apart(harness.Case):
    shared = dict(tls=True)

    def channel(self, user, **parameters):
        channel = self.enterContext(self.cluster['n1'].pika(user, **parameters)).channel()
        channel.confirm_delivery()
        return channel

    def listed(self, user):
        return {m['name'] for m in self.cluster.json('mailbox list', user=user)['mailboxes']}

    def expect_denied(self, user, line, *words):
        self.assertIn('may not', self.cluster.cli(line, *words, user=user, check=False).stderr, line)

    def test_a_right_on_the_default_virtual_host(self):
        web, everywhere = self.cluster.user('web', all_rights('/*')), self.cluster.user('everywhere', '--consume *')
        self.channel(None, virtual_host='billing').queue_declare('cards', durable=True)
        self.cluster.cli('publish vh.billing.cards private')
        channel = self.channel(web)
        for queue in ('jobs', 'vh.billing.cards', ''):
            name = channel.queue_declare(queue, arguments={'x-dead-letter-exchange': ''}).method.queue
            channel.basic_publish('', name, 'own')
            self.assertEqual(channel.basic_get(name)[2], b'own')
        with self.assertRaisesRegex(pika.exceptions.AMQPConnectionError, '530'):
            self.channel(web, virtual_host='billing')
        self.expect_denied(web, 'mailbox peek vh.billing.cards')
        self.expect_denied(web, 'exchange create vh.billing.x --type fanout')
        self.assertNotIn('vh.billing.cards', self.listed(web))
        self.assertEqual(self.cluster.cli('mailbox peek vh.billing.cards', user=everywhere).stdout, 'private\n')

    def test_generated_names_belong_to_their_user(self):
        rights = all_rights('amq.*', 'reply.*', 'calls')
        other, owner = self.cluster.user('other', rights), self.cluster.user('owner', rights)
        observer = self.cluster.user('observer', '--observe --consume *')
        before, replies = self.listed(None), []
        channel = self.channel(owner)
        channel.basic_consume('amq.rabbitmq.reply-to', lambda *message: replies.append(message[3]), auto_ack=True)
        named = channel.queue_declare('').method.queue
        channel.queue_bind(named, 'amq.topic', 'key')
        channel.basic_publish('', named, 'private')
        one = self.cluster['n1'].proton(owner)
        self.addCleanup(one.close)
        node = one.create_receiver(None, dynamic=True)
        names = self.listed(None) - before
        self.assertEqual(len(names), 3)
        self.assertIn(node.remote_source.address, names)

        for line in ('mailbox list', 'stats', 'exchange list', 'definitions export'):
            text = self.cluster.cli('--json ' + line, user=other, check=False).stdout
            self.assertEqual([name for name in names if name in text], [], line)
        self.assertIn(named, self.cluster.cli('--json exchange list', user=owner).stdout)
        self.assertLessEqual(names, self.listed(owner) & self.listed(observer))
        for line in ('mailbox show', 'mailbox purge', 'mailbox delete', 'exchange bind amq.fanout'):
            self.expect_denied(other, line, named)
        for user in (other, observer):
            for line in ('mailbox peek', 'consume --count 1', 'mailbox export'):
                self.expect_denied(user, line, named)
        with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '403'):
            self.channel(other).basic_get(named)
        for user in (owner, None):
            self.assertEqual(self.cluster.cli('mailbox peek', named, user=user).stdout, 'private\n')

        responder = self.channel(other)
        responder.queue_declare('calls')
        channel.basic_publish('', 'calls', 'question', pika.BasicProperties(reply_to='amq.rabbitmq.reply-to'))
        address = responder.basic_get('calls', auto_ack=True)[1].reply_to
        self.assertEqual(responder.queue_declare(address, passive=True).method.consumer_count, 1)
        responder.basic_publish('', address, 'answer', mandatory=True)
        harness.until(lambda: channel.connection.process_data_events() or replies == [b'answer'], 'the reply')


if __name__ == '__main__':
    harness.main()
