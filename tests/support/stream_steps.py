# SPDX-License-Identifier: Apache-2.0
"""Creates, fills and reads a stream with the command line."""

from shown_times import Time


def create(client, name, words=''):
    client.cli(f'mailbox create {name} --stream {words}')


def publish(client, name, count, size=1, **options):
    client.cli(f'publish {name} --lines', input=''.join(f'{i:0{size}}\n' for i in range(count)), **options)


def places(messages):
    return [(message['offset'], Time(message['time']), message['body']) for message in messages]
