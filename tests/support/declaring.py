# SPDX-License-Identifier: Apache-2.0
"""Makes the same definitions through each way in: a file, the command line, AMQP and HTTP."""

import contextlib
import json
from unittest import mock
from urllib.parse import quote

from proton import Message
from proton.reactor import AtMostOnce

import harness


def path(*parts):
    return ''.join('/' + quote(part, safe='') for part in parts)


def api(node, method, *parts, body=None):
    status, text = node.http('/api' + path(*parts), headers={'Content-Type': 'application/json'}, method=method,
                             data=None if body is None else json.dumps(body).encode())
    if status >= 300:
        raise harness.Failed(f'{method} {parts}: {status} {text}')
    return text and json.loads(text)


@contextlib.contextmanager
def managing(node, **options):
    """Gives a function that sends a request over AMQP 1.0."""
    with contextlib.closing(node.proton(**options)) as link:
        sender, receiver = (create('/management', name='pair', options=AtMostOnce())
                            for create in (link.create_sender, link.create_receiver))

        def manage(method, address, body=None):
            sender.send(Message(body, id='id', subject=method, address=address, reply_to='$me'))
            response = receiver.receive()
            if int(response.subject) >= 300:
                raise harness.Failed(f'{method} {address}: {response.subject} {response.body}')
            return response.body
        yield manage


def apply(node, host, **sections):
    lists = {key: [{**item, 'vhost': host} for item in items] for key, items in sections.items()}
    return node.json('definitions apply -', input=json.dumps({'rabbit_version': '4.2.5', **lists}))['changes']


def by_file(node, host, site):
    return apply(node, host, queues=site.queues, exchanges=site.exchanges, bindings=site.bindings)


def by_amqp(node, host, site):
    with node.pika(virtual_host=host) as connection, mock.patch('pika.validators.require_string'):  # allows bytes
        channel = connection.channel()
        for x in site.exchanges:
            channel.exchange_declare(x['name'], x['type'], False, x['durable'], x['auto_delete'], x['internal'],
                                     x['arguments'])
        for q in site.queues:
            channel.queue_declare(q['name'], False, q['durable'], False, q['auto_delete'], q['arguments'])
        for b in site.bindings:
            bind = channel.queue_bind if b['destination_type'] == 'queue' else channel.exchange_bind
            bind(b['destination'], b['source'], b['routing_key'], b['arguments'])


def by_amqp_1_0(node, host, site):
    requests = [('PUT', path(kind, item['name']), item)
                for kind in ('exchanges', 'queues') for item in getattr(site, kind)]
    requests += [('POST', '/bindings', {**b, 'destination_' + b['destination_type']: b['destination'],
                                        'binding_key': b['routing_key']}) for b in site.bindings]
    with managing(node, virtual_host='vhost:' + host, sni='localhost') as manage:
        for request in requests:
            manage(*request)


def by_http(node, host, site):
    for kind in 'exchanges', 'queues':
        for item in getattr(site, kind):
            api(node, 'PUT', kind, host, item['name'], body=item)
    for b in site.bindings:
        api(node, 'POST', 'bindings', host, 'e', b['source'], b['destination_type'][0], b['destination'], body=b)


def by_command_line(node, host, site):
    apply(node, host, queues=site.queues)
    for x in site.exchanges:
        flags = {'--transient': not x['durable'], '--auto-delete': x['auto_delete'], '--internal': x['internal']}
        node.cli('exchange create --vhost', host, '--type', x['type'], '--arguments', json.dumps(x['arguments']),
                 *filter(flags.get, flags), '--', x['name'])
    for b in site.bindings:
        node.cli('exchange bind' + ' --to-exchange' * (b['destination_type'] == 'exchange'), '--vhost', host,
                 '--key=' + b['routing_key'], '--arguments', json.dumps(b['arguments']),
                 '--', b['source'], b['destination'])


WAYS = by_amqp, by_amqp_1_0, by_http, by_command_line, by_file
