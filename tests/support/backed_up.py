# SPDX-License-Identifier: Apache-2.0
"""Fills and counts mailboxes, for the tests of backup and restore."""

import json


def publish(cluster, mailbox, count, *options, first=0, padding=''):
    bodies = [f'{mailbox} {i}{padding}' for i in range(first, first + count)]
    cluster.cli('publish --lines', mailbox, *options, input='\n'.join(bodies))
    return bodies


def waiting(cluster, mailbox, subscription='default'):
    """The bodies that the subscription has not settled, and the scheduled ones."""
    lines = cluster.cli('mailbox export', mailbox, '--subscription', subscription).stdout.splitlines()
    return [line['body'] for line in map(json.loads, lines) if 'body' in line]


def consume(cluster, mailbox, count, *options):
    return {message['body'] for message in cluster.consume(mailbox, count, *options)}


def files(folder):
    return {path: path.read_bytes() for path in folder.rglob('*') if path.is_file()}
