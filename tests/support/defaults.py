# SPDX-License-Identifier: Apache-2.0
"""Steps that find out whether a mailbox backs off, and what it does at its limit."""

import json

import harness
from trials import http

REJECT, DROP = 'reject', 'drop-oldest'
QUORUM_PROMPT_RETRIES = 20


def backs_off(cluster, mailbox):
    """Fails a job until it is not there at once, or until a back-off would last for seconds."""
    cluster.cli('publish', mailbox, 'job')
    with cluster['n1'].pika() as connection:
        channel = connection.channel()
        for _ in range(QUORUM_PROMPT_RETRIES + 7):
            method = channel.basic_get(mailbox)[0]
            if not method:
                break
            channel.basic_nack(method.delivery_tag)
    cluster.cli('mailbox purge', mailbox)
    return not method


def declare(cluster, name, arguments=None):
    with cluster['n1'].pika() as connection:
        connection.channel().queue_declare(name, durable=True, arguments=arguments)


def overflows(cluster):
    return {mailbox['name']: mailbox['overflow'] for mailbox in cluster.json('mailbox list')['mailboxes']}


def put(cluster, path, **body):
    http('PUT', f'/api/policies/%2F/{path}', **body)(cluster['n1'], '')


def get(cluster, path):
    return json.loads(cluster['n1'].http(f'/api/{path}')[1])


class Limits(harness.Case):
    def expect_in_copies(self, source, expected):
        source.cli('backup saved')
        ways = {'native': ('definitions apply -', source.cli('definitions export').stdout),
                'rabbitmq': ('definitions apply -', json.dumps(get(source, 'definitions'))),
                'backup': (f'restore {source.folder}/saved', None)}
        for way, (line, text) in ways.items():
            with self.subTest(way):
                copy = self.start(tls=True)
                copy.cli(line, input=text)
                self.assertEqual(overflows(copy), expected)
                copy.kill()
