# SPDX-License-Identifier: Apache-2.0
"""Random sequences of requests to the management API, by users of different rights.

Statuses and the declared fields of replies are compared. `documented` and `other_refusal` have the differences of
docs/reference/management-api.md that a sequence can meet.
"""

import base64
import contextlib
import hashlib
import http.client
import json
import random
import re
import uuid
from urllib.parse import quote

PASSWORD = 'only-for-this-test'
HASH = base64.b64encode(b'salt' + hashlib.sha256(b'salt' + PASSWORD.encode()).digest()).decode()
ADMIN = 'administrator'
CALLERS = [ADMIN, 'monitoring', 'policymaker', 'management', 'impersonator']  # each has the tag of its name
REFUSED = 401, None
READ_WITH_PERMISSION = ('vhosts', 2), ('vhost-limits', 2), ('policies', 3), ('operator-policies', 3)  # path lengths
POLICY = 'vhost name pattern apply-to priority definition'
FIELDS = {
    'users': 'name tags limits', 'whoami': 'name tags', 'permissions': 'user vhost configure write read',
    'topic-permissions': 'user', 'vhosts': 'name description tags', 'policies': POLICY, 'operator-policies': POLICY,
    'vhost-limits': 'vhost value', 'user-limits': 'user value', 'parameters': 'vhost component name value',
    'publish': 'routed',
    'get': 'payload payload_bytes payload_encoding properties exchange routing_key redelivered message_count',
    'queues': 'vhost name durable auto_delete arguments',
    'exchanges': 'vhost name type durable auto_delete internal arguments',
    'bindings': 'vhost source destination destination_type routing_key arguments'}


def ask(port, caller, method, parts, body=None):
    login = base64.b64encode(f'{caller}:{PASSWORD}'.encode()).decode()
    with contextlib.closing(http.client.HTTPConnection('127.0.0.1', port, timeout=60)) as connection:
        connection.request(method, '/api/' + '/'.join(quote(part, safe='') for part in parts),
                           None if body is None else json.dumps(body),
                           {'Authorization': f'Basic {login}', 'Content-Type': 'application/json'})
        response = connection.getresponse()
        return response.status, json.loads(response.read() or 'null')


def callers():
    """Definitions for both brokers."""
    return dict(users=[dict(name=name, tags=[name], password_hash=HASH) for name in CALLERS], rabbit_version='4.2.5')


class Sequence:
    def __init__(self, seed):
        self.random, self.prefix = random.Random(seed), uuid.uuid4().hex[:6]
        self.vhosts = [self.prefix + name for name in ('', ' a/v')]  # RabbitMQ gives 500 for some that are not ASCII
        self.users = [self.prefix + name for name in ('', '@a b')]

    def pick(self, *choices):
        return self.random.choice(choices)

    def some(self, fields, probability=0.92):
        return {key: value for key, value in fields.items() if self.random.random() < probability}

    def permission(self, *others):
        return {key: self.pick('.*', '.*', '.*', '^a', '', *others) for key in ('configure', 'write', 'read')}

    def policy(self):
        keys = self.some({'max-length': self.pick(1, 5, 9, -1), 'message-ttl': 60000, 'delivery-limit': 3}, 0.6)
        return self.some({'pattern': self.pick('', '^a', 'b$', '.*', '('), 'priority': self.pick(0, 7, -1),
                          'apply-to': self.pick('all', 'queues', 'quorum_queues', 'classic_queues', 'nothing'),
                          'definition': {**keys, **self.some({'unknown': 1}, 0.05)}})

    def draw_object(self, vhost, user):
        """A path, and a body that creates it."""
        name, tags = self.pick('a', 'b/% b'), self.random.sample([*CALLERS, 'own'], self.random.randrange(4))
        limit = self.some(dict(value=self.pick(50, 1000, 'many')))
        return self.pick(
            (['vhosts', vhost], dict(description=self.pick('', 'a shop'), tags=self.pick('x', 'x,y'))),
            (['users', user], self.some(dict(password_hash=HASH, tags=self.pick(tags, ','.join(tags))))),
            (['permissions', vhost, self.pick(user, user, *CALLERS[1:])], self.some(self.permission('('))),
            (['policies', vhost, name], self.policy()), (['operator-policies', vhost, name], self.policy()),
            (['vhost-limits', vhost, self.pick('max-queues', 'max-connections')], limit),
            (['user-limits', user, self.pick('max-channels', 'max-connections')], limit),
            (['queues', vhost, name], dict(durable=True, arguments={
                'x-queue-type': 'classic', 'x-max-length': self.pick(5, 5, 6)})),
            (['exchanges', vhost, name], dict(type=self.pick('topic', 'topic', 'headers'), durable=name == 'a',
                                              arguments={'own': [1, True]})))

    def draw_message(self, vhost):
        """The path and body of a publish or get."""
        headers = self.some({'n': -2, 'x': 1.5, 'deep': {'a': [True, 'ü']}, 'CC': ['a']}, 0.6)
        properties = self.some(dict(headers=headers, delivery_mode=2, priority=3, timestamp=17, message_id='m',
                                    content_type='a/b', user_id=ADMIN, unknown=1), 0.3)
        payload, encoding = self.pick(('', 'string'), ('aü\0', 'string'), ('YWL/', 'base64'))
        publish = dict(routing_key=self.pick('a', 'a', 'k'), properties=properties, payload=payload,
                       payload_encoding=encoding)
        get = dict(count=self.pick(0, 1, '2', 9), encoding=self.pick('auto', 'base64'),
                   ackmode=f'{self.pick("ack", "reject")}_requeue_{self.pick("true", "false")}',
                   **self.some(dict(truncate=2), 0.3))
        exchange = self.pick('amq.default', 'amq.default', 'amq.topic', 'a')
        return self.pick((['exchanges', vhost, exchange, 'publish'], self.some(publish, 0.98)),
                         (['queues', vhost, 'a', 'get'], self.some(get, 0.98)))

    def draw(self):
        vhost, user = self.pick(*self.vhosts), self.pick(*self.users)
        parts, body = self.draw_object(vhost, user)
        ends = ['bindings', vhost, 'e', self.pick('a', 'amq.topic'), self.pick('q', 'e'), self.pick('a', 'b/% b')]
        lists = [['whoami'], ['users', user, 'permissions'], ['users', user, 'topic-permissions'], ['definitions'],
                 ['definitions', vhost], ['vhosts', vhost, 'permissions'], ['bindings', vhost]]
        file = dict(policies=[{'name': 'a', 'pattern': 'c', 'definition': {'overflow': 'reject-publish'}}],
                    exchanges=[dict(name='c', type='fanout', durable=True, auto_delete=False, arguments={})])
        choices = [(12, 'PUT', parts, body), (1 if parts[0] == 'vhosts' else 3, 'DELETE', parts, None),
                   (5, 'GET', parts[:2] if parts[0].endswith('limits') else parts, None),
                   (4, 'GET', parts[:1 if parts[0] == 'permissions' else self.pick(1, 2)], None),
                   (4, 'GET', self.pick(*lists), None), (0.5, 'POST', ['definitions', vhost], file),
                   (2, 'POST', ends, dict(routing_key='k', arguments=self.pick({}, {'n': 2}))),
                   (0.5, 'DELETE', [*ends, 'k'], None), (12, 'POST', *self.draw_message(vhost))]
        request = self.random.choices(choices, [weight for weight, *_ in choices])[0][1:]
        return self.pick(ADMIN, self.pick(*CALLERS)), *request

    def requests(self, steps):
        for vhost in self.vhosts:
            yield ADMIN, 'PUT', ['vhosts', vhost], {}
            yield ADMIN, 'PUT', ['queues', vhost, 'a'], dict(durable=True, arguments={
                'x-queue-type': 'classic', 'x-max-length': 5})
            for caller in self.random.sample(CALLERS[1:], 3):
                yield ADMIN, 'PUT', ['permissions', vhost, caller], self.permission()
        yield from (self.draw() for _ in range(steps))
        yield ADMIN, 'GET', ['definitions'], None

    def declared(self, kind, reply, of_all_hosts):
        """The fields that are compared, of this sequence's objects."""
        if kind == 'definitions':
            return {key: self.declared(key, reply[key], of_all_hosts) for key in FIELDS if key in reply}
        if isinstance(reply, dict):
            return {key: {**reply, **reply.get('metadata', {})}.get(key) for key in FIELDS[kind].split()}
        items = (json.dumps(self.declared(kind, item, of_all_hosts), sort_keys=True) for item in reply
                 if item.get('name') != 'amq.rabbitmq.trace' and item.get('value') not in ({}, []))
        return sorted(item for item in items if self.prefix in item or not of_all_hosts)

    def result(self, port, request):
        status, reply = ask(port, *request)
        parts = request[2]
        kind = parts[-1] if parts[-1] in FIELDS else parts[0]
        return status, self.declared(kind, reply, len(parts) == 1) if status == 200 else None


def permission_of(reference, caller, vhost):
    status, reply = ask(reference, ADMIN, 'GET', ['permissions', vhost, caller])
    return reply if status == 200 else None


def documented(sequence, reference, request):
    """The result where mailroom has other rights on purpose; None elsewhere."""
    caller, method, parts, body = request
    if parts[-1] == 'get' and body.get('count') == 0 and is_wrong(reference, request):
        return REFUSED if sequence.result(reference, request)[0] == 200 else None
    if caller in (ADMIN, 'impersonator'):
        return None
    if parts[0] == 'user-limits' or (parts[0].endswith('policies') and method != 'GET'):
        return REFUSED
    if method == 'GET' and (parts[0], len(parts)) in READ_WITH_PERMISSION:
        permitted = permission_of(reference, caller, parts[1])
        return sequence.result(reference, (ADMIN, *request[1:])) if permitted else REFUSED
    if (caller, parts) == ('monitoring', ['vhost-limits']):
        return 200, [item for item in sequence.result(reference, request)[1]
                     if permission_of(reference, caller, json.loads(item)['vhost'])]
    return None


def is_wrong(reference, request):
    """True: the publish or get would also fail if its exchange or queue existed."""
    caller, _, (_, vhost, name, action), body = request
    right, fields = (('read', {'count', 'ackmode', 'encoding'}) if action == 'get' else
                     ('write', {'routing_key', 'properties', 'payload', 'payload_encoding'}))
    permitted = re.search((permission_of(reference, caller, vhost) or {}).get(right) or '^$', name)
    return not permitted or not fields <= set(body) or body.get('properties', {}).get('user_id', caller) != caller


def other_refusal(reference, request, statuses):
    """True: the brokers refuse the request with different statuses, as documented."""
    caller, method, parts, _ = request
    if statuses == (400, 404) and parts[0] == 'definitions':
        return ask(reference, ADMIN, 'GET', ['vhosts', parts[1]])[0] == 404
    if statuses in ((404, 400), (404, 401)) and parts[-1] in ('publish', 'get') and is_wrong(reference, request):
        return True
    if statuses != (404, 401) or (caller, method) == (ADMIN, 'GET'):
        return False
    permission = permission_of(reference, caller, parts[1])
    if not permission or method != 'DELETE':
        return not permission
    needs = {'read': parts[3], 'write': parts[5]} if parts[0] == 'bindings' else {'configure': parts[2]}
    return not all(re.search(permission[key] or '^$', name) for key, name in needs.items())


def compare(ports, seed, options, tally):
    """Returns the first difference, or None."""
    sequence = Sequence(seed)
    try:
        for step, request in enumerate(sequence.requests(options.steps)):
            own = documented(sequence, ports[0], request)
            expected, got = own or sequence.result(ports[0], request), sequence.result(ports[1], request)
            same = got == expected or other_refusal(ports[0], request, (expected[0], got[0]))
            tally['as documented' if own or got != expected else request[1]] += 1
            if options.verbose:
                print(step, request, '->', expected)
            if not same:
                return f'HTTP seed {seed}, step {step}: {request}\n  RabbitMQ: {expected}\n  mailroom: {got}'
        return None
    finally:
        for port in ports:
            for vhost, user in zip(sequence.vhosts, sequence.users):
                ask(port, ADMIN, 'DELETE', ['vhosts', vhost])
                ask(port, ADMIN, 'DELETE', ['users', user])
