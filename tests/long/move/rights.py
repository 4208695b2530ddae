# SPDX-License-Identifier: Apache-2.0
"""Tries every operation as every user in every virtual host. The same calls go to both brokers."""

import contextlib
import itertools
import re

import pika

import harness
import shop

FAMILIES = 'orders', 'other'  # beginnings of names, which the users' expressions tell apart
REPLY_TO = 'amq.rabbitmq.reply-to'


def furnish(admin):
    for f in FAMILIES:
        admin.queue_declare(f'{f}.queue', durable=True)
        for kind in 'exchange', 'unbound':
            admin.exchange_declare(f'{f}.{kind}', 'topic', durable=True)
    for f, exchange in itertools.product(FAMILIES, ('amq.topic', 'orders.exchange', 'other.exchange')):
        admin.queue_bind(f'{f}.queue', exchange, f)


def clear(admin):
    for f in FAMILIES:
        admin.queue_delete(f'{f}.queue')
        for kind in 'exchange', 'unbound':
            admin.exchange_delete(f'{f}.{kind}')


def nothing(_):
    pass


def publish(channel, exchange, key, **properties):
    try:
        channel.basic_publish(exchange, key, b'x', pika.BasicProperties(**properties), mandatory=True)
    except pika.exceptions.UnroutableError:
        return 'returned'


def consume(channel, queue):
    channel.basic_cancel(channel.basic_consume(queue, print, auto_ack=True))


def with_own_queue(action):
    def call(channel):
        action(channel, channel.queue_declare('', exclusive=True).method.queue)
    return call


def queue_operations(f):
    """(name, the user's call, the administrator's calls before and after it)"""
    queue, new = f'{f}.queue', f'{f}.new'

    def declare(channel, **arguments):
        channel.queue_declare(new, durable=True, arguments=arguments)

    def delete(channel):
        channel.queue_delete(new)

    def fill(channel):
        channel.queue_purge(queue)
        channel.basic_publish('', queue, b'x')

    def purge(channel):
        channel.queue_purge(queue)

    yield f'declare {queue} passively', lambda c: c.queue_declare(queue, passive=True), nothing, nothing
    yield f'declare missing {new} passively', lambda c: c.queue_declare(new, passive=True), nothing, nothing
    yield f'declare {queue} again', lambda c: c.queue_declare(queue, durable=True), nothing, nothing
    yield f'declare {new}', declare, nothing, delete
    yield f'declare exclusive {f}.own', lambda c: c.queue_delete(
        c.queue_declare(f'{f}.own', exclusive=True).method.queue), nothing, nothing
    for target in '', 'orders.exchange', 'other.exchange':
        def dead_letters(channel, target=target):
            declare(channel, **{'x-dead-letter-exchange': target, 'x-dead-letter-routing-key': 'other.queue'})
        yield f'declare {new} with dead letters to "{target}"', dead_letters, nothing, delete
        yield f'declare {new} again with dead letters to "{target}"', dead_letters, dead_letters, delete
    yield f'delete {new}', delete, declare, delete
    yield f'delete missing {new}', delete, nothing, nothing
    yield f'get from {queue}', lambda c: 'ok' if c.basic_get(queue, auto_ack=True)[0] else 'empty', fill, nothing
    yield f'get from missing {new}', lambda c: c.basic_get(new), nothing, nothing
    yield f'purge {queue}', lambda c: f'{c.queue_purge(queue).method.message_count} purged', fill, nothing
    yield f'consume {queue}', lambda c: consume(c, queue), purge, nothing
    yield f'publish to {queue}', lambda c: publish(c, '', queue), nothing, nothing
    yield f'publish to missing {new}', lambda c: publish(c, '', new), nothing, nothing
    for exchange in 'amq.topic', 'orders.exchange', 'other.exchange':
        def bind(channel, exchange=exchange):
            channel.queue_bind(queue, exchange, 'new')

        def unbind(channel, exchange=exchange):
            channel.queue_unbind(queue, exchange, 'new')
        yield f'bind {queue} to {exchange}', bind, nothing, unbind
        yield f'bind {queue} to {exchange} again', bind, bind, unbind
        yield f'unbind {queue} from {exchange}', unbind, bind, unbind
        yield f'unbind {queue} from {exchange} again', unbind, nothing, nothing
        yield f'publish through {exchange} to {queue}', lambda c, x=exchange: publish(c, x, f), nothing, nothing


def exchange_operations(f):
    exchange, new = f'{f}.exchange', f'{f}.fresh'

    def declare(channel, **arguments):
        channel.exchange_declare(new, 'direct', durable=True, arguments=arguments)

    def delete(channel):
        channel.exchange_delete(new)

    yield f'declare {exchange} passively', lambda c: c.exchange_declare(exchange, passive=True), nothing, nothing
    yield f'declare missing {new} passively', lambda c: c.exchange_declare(new, passive=True), nothing, nothing
    yield f'declare {exchange} again', lambda c: c.exchange_declare(exchange, 'topic', durable=True), nothing, nothing
    yield f'declare {new}', declare, nothing, delete
    yield f'delete {new}', delete, declare, delete
    yield f'delete missing {new}', delete, nothing, nothing
    yield f'publish through {exchange} with an unbound key', lambda c: publish(c, exchange, 'none'), nothing, nothing
    yield f'publish through {f}.unbound', lambda c: publish(c, f'{f}.unbound', 'none'), nothing, nothing
    yield f'publish through missing {new}', lambda c: publish(c, new, 'none'), nothing, nothing
    yield f'bind a server-named queue to {exchange}', with_own_queue(
        lambda c, queue: c.queue_bind(queue, exchange, 'own')), nothing, nothing
    for target in 'orders.unbound', 'other.unbound':
        def alternate(channel, target=target):
            declare(channel, **{'alternate-exchange': target})

        def bind(channel, target=target):
            channel.exchange_bind(target, exchange, 'new')

        def unbind(channel, target=target):
            channel.exchange_unbind(target, exchange, 'new')
        yield f'declare {new} with the alternate {target}', alternate, nothing, delete
        yield f'bind {target} to {exchange}', bind, nothing, unbind
        yield f'unbind {target} from {exchange}', unbind, bind, unbind


def other_operations(user, admin):
    def received(channel, replies):
        harness.until(lambda: channel.connection.process_data_events(0) or replies, 'the reply')

    def listen(channel):
        replies = []
        channel.basic_consume(REPLY_TO, lambda *delivery: replies.append(delivery), auto_ack=True)
        return replies

    def call(caller, server):
        admin.queue_purge('orders.queue')
        replies = listen(caller)
        publish(caller, 'orders.exchange', 'orders', reply_to=REPLY_TO)
        server.basic_publish('', admin.basic_get('orders.queue', auto_ack=True)[1].reply_to, b'reply')
        received(caller, replies)

    def answer(channel):
        with shop.confirming(admin.connection) as caller:
            call(caller, channel)

    def answer_to_queue(channel):
        queue = admin.queue_declare('', exclusive=True).method.queue
        try:
            return publish(channel, '', queue)
        finally:
            admin.queue_delete(queue)

    calls = {
        'declare a server-named queue': with_own_queue(lambda c, queue: None),
        'consume a server-named queue': with_own_queue(consume),
        'delete a server-named queue': with_own_queue(lambda c, queue: c.queue_delete(queue)),
        "publish to another's server-named queue": answer_to_queue,
        'declare amq.topic passively': lambda c: c.exchange_declare('amq.topic', passive=True),
        'declare amq.topic again': lambda c: c.exchange_declare('amq.topic', 'topic', durable=True),
        'publish through amq.fanout': lambda c: publish(c, 'amq.fanout', 'none'),
        'consume direct replies': listen,
        'call with direct reply-to': lambda c: call(c, admin),
        'answer with direct reply-to': answer}
    for (whose, name), route in itertools.product((('its', user), ("another's", 'somebody')),
                                                  (('', 'orders.queue'), ('orders.exchange', 'orders'))):
        calls[f'publish through "{route[0]}" with {whose} user_id'] = lambda c, n=name, r=route: publish(
            c, *r, user_id=n)
    return [(name, action, nothing, nothing) for name, action in calls.items()]


def refusal(error):
    """The reply code. pika reports one during the handshake only as text."""
    return str(getattr(error, 'reply_code', None) or re.search(r'\((\d{3})\)|$', repr(error))[1] or repr(error))


def attempt(channel, action):
    try:
        result = action(channel)
        channel.close()
    except (pika.exceptions.AMQPError, harness.Failed) as error:
        return refusal(error)
    return result if isinstance(result, str) else 'ok'


def amqp_outcomes(host, user, vhost, admin):
    try:
        connection = shop.connect(host, user, vhost)
    except pika.exceptions.AMQPError as error:
        yield 'connect', refusal(error)
        return
    yield 'connect', 'ok'
    operations = [operation for f in FAMILIES for operation in (*queue_operations(f), *exchange_operations(f))]
    for name, action, before, after in operations + other_operations(user, admin) if admin else []:
        before(admin)
        connection = connection if connection.is_open else shop.connect(host, user, vhost)
        outcome = attempt(shop.confirming(connection), action)
        yield name, outcome
        after(admin)
    connection.close()


def http_outcomes(host, user, vhost):
    def status(route, method='GET', body=None):
        return shop.request(host, route, user, method, body)[0]

    def visible(route):
        code, items = shop.request(host, route, user)
        names = (item['name'] for item in items if item.get('vhost', vhost) == vhost) if code == 200 else ()
        return code, sorted(name for name in names if name.startswith(FAMILIES) or name == vhost)

    v = shop.quote(vhost)
    for route in 'vhosts', 'queues', f'queues/{v}', 'exchanges', f'exchanges/{v}':
        yield f'GET {route}', visible(route)
    for route in 'overview', 'nodes', 'connections', 'federation-links', f'vhosts/{v}', f'aliveness-test/{v}':
        yield f'GET {route}', status(route)
    yield 'GET the memory of a node', status(f'nodes/{shop.quote(shop.get(host, "nodes")[0]["name"])}/memory')
    if vhost not in shop.VHOSTS:
        return
    yield 'PUT the virtual host again', status(f'vhosts/{v}', 'PUT', {})
    for f in FAMILIES:
        queue, exchange = f'queues/{v}/{f}.queue', f'exchanges/{v}/{f}.exchange'
        bindings = f'bindings/{v}/e/orders.exchange/q/{f}.queue'
        for route in queue, f'{queue}/bindings', f'queues/{v}/{f}.new', exchange, bindings:
            yield f'GET {route}', status(route)
        yield f'DELETE {queue}/contents', status(f'{queue}/contents', 'DELETE')
        for method, route, item, body in (('PUT', f'queues/{v}/{f}.new', '', dict(durable=True)),
                                          ('PUT', f'exchanges/{v}/{f}.fresh', '', dict(type='direct', durable=True)),
                                          ('POST', bindings, '/new', dict(routing_key='new'))):
            yield f'{method} {route}', status(route, method, body)
            shop.request(host, route, 'admin', method, body)
            yield f'{method} {route} again', status(route, method, body)
            yield f'DELETE {route}{item}', status(route + item, 'DELETE')
            shop.request(host, route + item, 'admin', 'DELETE')


def is_known(user, vhost, operation, outcome):
    """Where mailroom's answer differs on purpose. None of these shows anything that the user could not see."""
    if vhost == 'misspelt' and re.match('GET (queues|exchanges|aliveness-test)/', operation):
        return outcome in (401, (401, []))  # a user without a right there does not learn that it is missing
    return outcome == 200 and (operation == 'GET federation-links'  # always empty
                               or operation == f'GET vhosts/{shop.quote(vhost)}' and vhost in shop.USERS[user][2]
                               or (user, operation) == ('boss', 'GET aliveness-test/shop'))


@contextlib.contextmanager
def furnished(host, vhost):
    """The administrator's channel; None in a virtual host that does not exist."""
    if vhost not in shop.VHOSTS:
        yield None
        return
    with shop.connect(host, vhost=vhost) as connection:
        admin = shop.confirming(connection)
        furnish(admin)
        yield admin
        clear(admin)


def outcomes(host, protocol):
    """{(user, virtual host, operation): outcome}. It leaves nothing behind."""
    found = {}
    for vhost in *shop.VHOSTS, 'misspelt':
        with furnished(host, vhost) as admin:
            for user in shop.USERS:
                pairs = (amqp_outcomes(host, user, vhost, admin) if protocol == 'amqp' else
                         http_outcomes(host, user, vhost))
                found.update(((user, vhost, name), outcome) for name, outcome in pairs)
    if protocol == 'http':
        found['monitor', '', 'a wrong password'] = shop.request(host, 'overview', 'monitor', password='wrong')[0]
        return found
    try:
        shop.connect(host, 'celery', password='wrong').close()
    except pika.exceptions.AMQPError as error:
        found['celery', 'shop', 'a wrong password'] = refusal(error)
    return found
