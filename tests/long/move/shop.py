# SPDX-License-Identifier: Apache-2.0
"""The site that moves: its definitions, and clients that differ between the brokers only in the host."""

import base64
import http.client
import json
import urllib.parse

import pika

import harness

OLD, NEW = '127.0.0.2', '127.0.0.3'  # RabbitMQ, mailroom
VHOSTS = '/', 'shop'
ALL, NONE = ('.*',) * 3, ('^$',) * 3
ALTERNATION = r'^(orders|invoices)\.|^amq\.gen'

# name: password, tags, and for each virtual host the expressions for configure, write and read
USERS = {
    'admin': ('an old admin password', ['administrator'], {'/': ALL, 'shop': ALL}),
    'celery': ('s3cr3t', [], {'shop': ALL}),
    'app@corp': ('p@ss:w/rd für 2', ['management'],
                 {'shop': (ALTERNATION, ALTERNATION + r'|^amq\.default$', ALTERNATION)}),
    'sender': ('sender', [], {'/': ('^$', r'^amq\.(default|topic)$', '^$'), 'shop': ('^$', r'^orders\..*', '^$')}),
    'reader': ('reader', ['management'], {'/': ('^$', '^$', '.*'), 'shop': ('', '', r'^other\.')}),
    'builder': ('builder', ['policymaker'], {'/': ('.*', '^$', '^$'), 'shop': ('rders', '^$', '.*')}),
    'router': ('router', ['impersonator'], {'/': ('^$', '.*', '.*'), 'shop': ('.*', r'^(?!other\.)', r'\.exchange$')}),
    'idle': ('idle', ['management'], {'shop': NONE}),
    'monitor': ('monitor', ['monitoring'], {'/': NONE}),
    'boss': ('boss', ['administrator'], {'/': ('^$', '^$', r'^orders\.')}),
    'stranger': ('stranger', [], {}),
}
POLICIES = [
    dict(vhost='shop', name='dead letters', pattern=r'^invoices\.(?!dead)', priority=1,
         definition={'dead-letter-exchange': 'invoices.failed'}),
    dict(vhost='shop', name='short', pattern=r'^invoices\.short', priority=5, definition={'max-length': 3}),
    dict(vhost='/', name='refuse', pattern='^capped', priority=0,
         definition={'max-length': 2, 'overflow': 'reject-publish'}),
]
# (virtual host, queue): arguments, waiting messages
BACKLOG = {
    ('shop', 'invoices.open'): ({}, 400),
    ('shop', 'invoices.dead'): ({}, 0),
    ('shop', 'Bestellungen für Köln'): ({'x-max-priority': 5}, 30),
    ('shop', 'celery'): ({}, 0),
    ('/', 'invoices.open'): ({'x-queue-type': 'quorum'}, 70),
    ('/', 'mail/out'): ({}, 12),
}


def definitions():
    def exchange(name, kind):
        return dict(vhost='shop', name=name, type=kind, durable=True, auto_delete=False, arguments={})

    def binding(source, queue, key):
        return dict(vhost='shop', source=source, destination=queue, destination_type='queue', routing_key=key,
                    arguments={})
    return dict(
        vhosts=[dict(name=name) for name in VHOSTS],
        users=[dict(name=name, password=password, tags=tags) for name, (password, tags, _) in USERS.items()],
        permissions=[dict(zip(('configure', 'write', 'read'), expressions), user=name, vhost=vhost)
                     for name, (_, _, rights) in USERS.items() for vhost, expressions in rights.items()],
        policies=[{'apply-to': 'queues', **policy} for policy in POLICIES],
        queues=[dict(vhost=vhost, name=name, durable=True, auto_delete=False, arguments=arguments)
                for (vhost, name), (arguments, _) in BACKLOG.items()],
        exchanges=[exchange('invoices.new', 'topic'), exchange('invoices.failed', 'fanout')],
        bindings=[binding('invoices.new', 'invoices.open', 'invoice.#'),
                  binding('invoices.failed', 'invoices.dead', '')])


def quote(text):
    return urllib.parse.quote(text, safe='')


def url(host, user, vhost):
    return f'amqp://{quote(user)}:{quote(USERS[user][0])}@{host}/{quote(vhost)}'


def connect(host, user='admin', vhost='shop', password=None):
    credentials = pika.PlainCredentials(user, password or USERS[user][0])
    return pika.BlockingConnection(pika.ConnectionParameters(
        host, virtual_host=vhost, credentials=credentials, heartbeat=0, socket_timeout=harness.PATIENCE,
        stack_timeout=harness.PATIENCE))


def confirming(connection):
    channel = connection.channel()
    channel.confirm_delivery()
    return channel


def request(host, route, user='admin', method='GET', body=None, password=None):
    """(status, JSON or text) from the management API."""
    login = base64.b64encode(f'{user}:{password or USERS[user][0]}'.encode()).decode()
    headers = {'Authorization': f'Basic {login}', **({} if body is None else {'Content-Type': 'application/json'})}
    connection = http.client.HTTPConnection(host, 15672, timeout=harness.PATIENCE)
    try:
        connection.request(method, f'/api/{route}', None if body is None else json.dumps(body), headers)
        reply = connection.getresponse()
        text = reply.read().decode()
    finally:
        connection.close()
    return reply.status, json.loads(text) if text.startswith(('[', '{')) else text


def get(host, route, user='admin'):
    status, reply = request(host, route, user)
    if status != 200:
        raise harness.Failed(f'{route} on {host}: {status} {reply}')
    return reply
