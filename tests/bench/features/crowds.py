# SPDX-License-Identifier: Apache-2.0
"""The rows of HTTP, and of the commands that list or change all queues. Most run beside many queues."""

from collections.abc import Callable
from functools import partial
from typing import Any

import harness

from features import amqp
from features.labs import Lab, Server, require
from features.rows import CROWDED, MAILBOXES, TLS, Cost, Reference, Row, Work, rabbitmq

PAGE = 100
FIRST_PAGE = f'/api/queues?page=1&page_size={PAGE}'
Check = Callable[[Any, int], object]  # gets a reply and the number of queues
SHORT_REPLIES: dict[str, Check] = {
    '/api/consumers': lambda reply, _: reply == [],
    '/api/vhosts': lambda reply, _: reply[0]['name'] == '/',
    '/api/overview': lambda reply, queues: reply['object_totals']['queues'] == queues,
    FIRST_PAGE: lambda reply, queues: reply['total_count'] == queues and len(reply['items']) == min(PAGE, queues),
}


def has_last(reply: Any, queues: int) -> bool:
    return f'crowd{queues - 1}' in str(reply)


def fetch(server: Server, queues: int, path: str, check: Check) -> None:
    require(check(server.http(path), queues), f'a wrong reply to {path}')


def get(server: Server, queues: int, path: str, check: Check = has_last) -> Cost:
    """The better of two requests, because a node also collects figures by itself now and then."""
    def once() -> Cost:
        server.pause()
        return server.timed(partial(fetch, server, queues, path, check))
    harness.until(lambda: check(server.http(path), queues), f'the queues in {path}')
    return min(once(), once(), key=lambda cost: cost.server)


def monitoring(lab: Lab, queues: int) -> Cost:
    """Polls for --seconds, while messages arrive. The work between two polls counts too."""
    polls = max(1, round(lab.options.seconds))
    poll = [lab.command('publish crowd0 text'), lab.pause,
            *(partial(fetch, lab, queues, path, check) for path, check in SHORT_REPLIES.items())]
    cost = lab.timed(*poll * polls)
    harness.until(lambda: lab.http('/api/overview')['queue_totals']['messages'] == polls, 'the new figures')
    lab.cli('mailbox purge crowd0')
    return cost


def messages(server: Server, count: int) -> Cost:
    def publish_and_get() -> None:
        server.http('/api/exchanges/%2F/amq.default/publish', 'POST',
                    {'routing_key': name, 'payload': 'Grüße', 'payload_encoding': 'string', 'properties': {}})
        got = server.http(f'/api/queues/%2F/{name}/get', 'POST',
                          {'count': 1, 'ackmode': 'ack_requeue_false', 'encoding': 'auto'})
        require([each['payload'] for each in got] == ['Grüße'], 'another message has come out')
    name = amqp.queue(server, server.connect())
    return server.timed(*[publish_and_get] * count)


def declarations(server: Server, count: int) -> Cost:
    """Deleting a missing queue would fail."""
    path = f'/api/queues/%2F/{server.new_name()}'
    steps = [partial(server.http, path, 'PUT', {'durable': True}), partial(server.http, path, 'DELETE')]
    return server.timed(*steps * count)


def listing(lab: Lab, queues: int, line: str) -> Cost:
    cost = lab.timed(lab.to_file(line.format(last=f'crowd{queues - 1}')))
    require(has_last((lab.cluster.folder / 'out').read_text(), queues), 'the last queue is missing')
    return cost


def policy(lab: Lab, queues: int, option: str, setting: str, value: int) -> Cost:
    cost = lab.timed(lab.command(f'policy set all ^crowd {option}'))
    require(lab.show(f'crowd{queues - 1}')[setting] == value, 'the policy does not apply')
    lab.cli('policy delete all')
    return cost


def rabbitmq_policy(server: Server, _: int) -> Cost:
    path = '/api/policies/%2F/all'
    server.leftovers.callback(server.http, path, 'DELETE')
    return server.timed(partial(server.http, path, 'PUT', {'pattern': '^crowd', 'definition': {'max-length': 1000}}))


def restart(lab: Lab, queues: int) -> Cost:
    lab.cluster.kill()
    cost = lab.timed(lab.cluster.start)
    lab.expect(f'crowd{queues - 1}', ready=0)
    return cost


def row(name: str, work: Work, reference: Reference | None = None, clock: str = 'server') -> Row:
    return Row(name, work, reference, MAILBOXES, CROWDED, clock)


def on_both(name: str, work: Work) -> Row:
    return row(name, work, rabbitmq(work))


LIMIT = partial(policy, option='--max-messages 1000', setting='max_messages', value=1000)
ROWS = [
    row('polls of a monitor', monitoring)._replace(growth_max=3),
    *(on_both(f'`{path}`', partial(get, path=path, check=check)) for path, check in SHORT_REPLIES.items()),
    on_both('`/api/queues`', partial(get, path='/api/queues')),
    row("the dashboard's list", partial(get, path='/api/v1/mailboxes', check=lambda reply, _: 'crowd' in str(reply)),
        rabbitmq(partial(get, path=FIRST_PAGE, check=SHORT_REPLIES[FIRST_PAGE]))),
    row('`/metrics`', partial(get, path='/metrics', check=lambda reply, _: b'crowd' in reply)),
    row('`mailbox list`', partial(listing, line='mailbox list'), clock='cpu'),
    row('`top`', partial(listing, line='--json top --once --every 500ms'), clock='cpu'),
    row('`explain`', partial(listing, line='explain {last}'), clock='cpu'),
    row('`definitions export`', partial(listing, line='definitions export'),
        Reference('`/api/definitions`', partial(get, path='/api/definitions')), 'cpu')._replace(ratio_max=2),
    row('`policy set --ttl`', partial(policy, option='--ttl 1h', setting='ttl_ms', value=3_600_000),
        Reference('`--max-messages`', LIMIT), 'cpu')._replace(ratio_max=2),
    row('`policy set --max-messages`', LIMIT, rabbitmq(rabbitmq_policy), 'cpu'),
    row('start after `kill -9`', restart),
    Row('publish and get over HTTP', messages, rabbitmq(messages), 200, TLS, 'server'),  # changes need a login
    Row('declare and delete over HTTP', declarations, rabbitmq(declarations), 200, TLS, 'server'),
]
