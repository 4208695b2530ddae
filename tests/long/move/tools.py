# SPDX-License-Identifier: Apache-2.0
"""The requests of KEDA, Flower, Telegraf and rabbitmqadmin. A missing field is a failure."""

import json
import re

import harness
import rabbitmq
import shop

COUNTS = 'messages', 'messages_ready', 'messages_unacknowledged'
RATES = 'message_stats.publish_details.rate', 'message_stats.deliver_get_details.rate'
NODE = 'mem_used', 'mem_limit', 'disk_free', 'disk_free_limit', 'fd_used', 'fd_total', 'uptime'
NUMBER = int, float


def field(item, path, kind):
    value = item
    for key in path.split('.'):
        value = value.get(key) if isinstance(value, dict) else None
    if not isinstance(value, kind):
        raise harness.Failed(f'{path} is {value!r} in {item}')
    return value


def rows(items, *numbers):
    """Each Celery worker has a queue with a random name."""
    return sorted((re.sub(r'^celeryev\..*', 'celeryev', field(item, 'name', str)),
                   *(field(item, number, int) for number in numbers)) for item in items)


def keda(host):
    queue = shop.get(host, 'queues/shop/invoices.open', 'app@corp')
    for rate in RATES:
        field(queue, rate, NUMBER)
    page = shop.get(host, 'queues/shop?page=1&use_regex=true&pagination=false&name=%5Einvoices%5C.&page_size=100',
                    'app@corp')
    with shop.connect(host, 'app@corp') as connection:
        declared = connection.channel().queue_declare('invoices.open', passive=True).method
    return dict(queue=rows([queue], *COUNTS), regex=rows(field(page, 'items', list), *COUNTS),
                pages=field(page, 'page_count', int), amqp=(declared.message_count, declared.consumer_count))


def flower(host):
    found = {route: shop.get(host, route) for route in ('queues/shop', 'queues/%2F')}
    found['unescaped'] = shop.get(host, 'queues//') if host == shop.NEW else found['queues/%2F']  # older Flowers
    if host == shop.NEW:  # RabbitMQ has it only for a queue whose process sleeps
        field(next(queue for queue in found['queues/shop'] if queue['name'] == 'invoices.dead'), 'idle_since', str)
    return {route: rows(queues, *COUNTS, 'consumers') for route, queues in found.items()}


def telegraf(host):
    def get(route):
        return shop.get(host, route, 'monitor')
    overview = get('overview')
    field(overview, 'message_stats', dict)
    for node in get('nodes'):
        for number in NODE:
            field(node, number, NUMBER)
        field(get(f'nodes/{shop.quote(field(node, "name", str))}/memory'), 'memory', dict)
    return dict(
        messages=[field(overview, f'queue_totals.{count}', int) for count in COUNTS],
        objects=[field(overview, f'object_totals.{kind}', int) for kind in ('queues', 'consumers')],
        amqp='amqp' in [field(listener, 'protocol', str) for listener in field(overview, 'listeners', list)],
        nodes=[[field(node, flag, bool) for flag in ('running', 'mem_alarm', 'disk_free_alarm')]
               for node in get('nodes')],
        queues=rows(get('queues'), *COUNTS, 'consumers'), links=get('federation-links'),
        exchanges=sorted((item['vhost'], item['name'], item['type']) for item in get('exchanges')
                         if not item['name'].startswith('amq.rabbitmq.')))  # its log and its tracing


def rabbitmqadmin(host, *words):
    program = next(rabbitmq.install().glob('lib/rabbitmq/plugins/rabbitmq_management-*/priv/www/cli/rabbitmqadmin'))
    output = harness.run(['/usr/bin/python3', program, '--host', host, '--vhost', 'shop', '--format', 'raw_json',
                          '--username', 'admin', '--password', shop.USERS['admin'][0], *words]).stdout
    return json.loads(output) if words[0] == 'list' else output.strip()


def administer(host):
    """The output of rabbitmqadmin during the life of a queue, an exchange and a binding."""
    def run(line):
        printed.append((line, rabbitmqadmin(host, *line.split())))

    def listed(kind, columns):
        items = rabbitmqadmin(host, 'list', kind, *columns.split())
        for item in items:  # RabbitMQ adds the type to the declared arguments
            item.get('arguments', {}).pop('x-queue-type', None)
        return [item for item in items if 'tool' in (item.get('name'), item.get('source'))]

    def look():
        printed.extend((kind, listed(kind, columns)) for kind, columns in (
            ('queues', 'name vhost durable auto_delete arguments.x-max-length'), ('exchanges', 'name type durable'),
            ('bindings', 'source destination destination_type routing_key properties_key')))

    def expect_messages(count):
        harness.until(lambda: listed('queues', 'name messages') == [dict(name='tool', messages=count)],
                      f'{count} messages on {host}')

    printed = []
    run('declare queue name=tool durable=true arguments={"x-max-length":10}')
    run('declare exchange name=tool type=direct')
    run('declare binding source=tool destination=tool routing_key=key')
    look()
    with shop.connect(host) as connection:
        channel = shop.confirming(connection)
        for _ in range(4):
            channel.basic_publish('tool', 'key', b'x', mandatory=True)
    expect_messages(4)
    run('purge queue name=tool')
    expect_messages(0)
    run('delete binding source=tool destination_type=queue destination=tool properties_key=key')
    look()
    run('delete queue name=tool')
    run('delete exchange name=tool')
    look()
    return printed


def lists(host):
    return dict(queues=rows(rabbitmqadmin(host, 'list', 'queues'), 'messages'),
                vhosts=rows(rabbitmqadmin(host, 'list', 'vhosts')))


READERS = keda, flower, telegraf, lists
