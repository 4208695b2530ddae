# SPDX-License-Identifier: Apache-2.0
"""Random definitions of one virtual host, with odd names and values, in the form of RabbitMQ's definitions."""

import random

ODD = ['<<', '!x', '! a', '~', 'null', 'true', 'No', '1.10', '007', '1e3', '-1', '""', "it's", 'a: b', '- a', '#',
       '*', '&a', '? ', ' a', 'a ', '%2F', 'a/b', 'a+b~c', '{x}', '[', 'a,b', '|', '>', '@', '\\', '\t', 'a\nb',
       '\r', '\x7f', '\x85', '\xa0', '\u2028', '\ufeff', 'für', '😀', '${A}', '---', 'name', 'arguments', '_3a',
       ':', 'x_-', 'vh.a.b', 'é' * 60, 'long' * 60]
NUMBERS = [0, 1, -1, 2 ** 31, 2 ** 53 + 1, 2 ** 63 - 1, -2 ** 63]
TYPES = ['direct', 'fanout', 'topic', 'headers']
PATTERNS = ['', '.*', '^a', '[^a]', '!|<', 'r|é', '^.{1,3}$', '\\s']


class Site(random.Random):
    """binary: also bytes that are not UTF-8, which JSON cannot hold."""

    def __new__(cls, *_, **__):
        return super().__new__(cls)

    def __init__(self, seed, binary=False):
        super().__init__(seed)
        self.texts = ODD + ([b'\xff', b'a\xc3', b'\xed\xa0\x80'] * 3 if binary else [])
        self.values = self.texts + ['', 'a\0b']
        self.exchange_names = self.sample(self.texts[:len(ODD) + 3], 4)
        self.exchanges = [self.exchange(name) for name in self.exchange_names]
        self.queues = [self.queue(name) for name in self.sample(self.texts[:len(ODD) + 3], 4)]
        self.bindings = [self.binding() for _ in range(6)]
        self.bindings += [{**self.bindings[0], 'arguments': arguments} for arguments in ({}, {'x-note': 1})]
        self.policies = [self.policy(name, priority) for priority, name in enumerate(self.sample(ODD, 2))]

    def flag(self):
        return self.random() < 0.5

    def some(self, choices):
        """About a third of the keys, each with one of its values."""
        return {key: self.choice(values) for key, values in choices.items() if self.random() < 0.35}

    def value(self, depth):
        kind = self.randrange(6 if depth < 2 else 4)
        if kind < 4:
            return self.choice([self.values, self.values, NUMBERS, [True, False, None]][kind])
        return self.table(depth + 1) if kind == 4 else [self.value(depth + 1) for _ in range(self.randrange(3))]

    def table(self, depth=0):
        return {self.choice(self.texts): self.value(depth) for _ in range(self.randrange(3))}

    def exchange(self, name):
        kind = self.choice([*TYPES, 'x-delayed-message'])
        arguments = {**self.table(), **self.some({'alternate-exchange': ['', *self.exchange_names]})}
        if kind not in TYPES:
            arguments['x-delayed-type'] = self.choice(TYPES)
        return dict(name=name, type=kind, durable=self.flag(), auto_delete=self.flag(), internal=self.flag(),
                    arguments=arguments)

    def limits(self):
        limits = self.some({'max-length': [1, 1000], 'max-length-bytes': [1023, 2 ** 33], 'message-ttl': [1, 90061001],
                            'overflow': ['drop-head', 'reject-publish'], 'expires': [86400001],
                            'dead-letter-exchange': self.sample(ODD, 1)})
        if 'dead-letter-exchange' in limits:
            limits.update(self.some({'dead-letter-routing-key': ['', self.choice(ODD)]}))
        return limits

    def queue(self, name):
        known = self.limits() | self.some({'queue-type': ['classic', 'quorum'], 'consumer-timeout': [30000, 1800000],
                                           'single-active-consumer': [True, False]})
        if known.get('queue-type') == 'quorum':
            known.update(self.some({'delivery-limit': [0, 5], 'dead-letter-strategy': ['at-least-once']}))
        durable = known.get('queue-type') != 'classic' or self.flag()
        return dict(name=name, durable=durable, auto_delete=not durable,
                    arguments={**self.table(), **{f'x-{key}': value for key, value in known.items()}})

    def binding(self):
        kind = self.choice(['queue', 'queue', 'exchange'])
        known = self.some({'x-match': ['all', 'any', 'all-with-x', 'any-with-x'], 'x-tenant': ['a']})
        return dict(source=self.choice([*self.exchange_names, 'amq.headers', 'amq.match']), destination_type=kind,
                    destination=self.choice(self.queues if kind == 'queue' else self.exchanges)['name'],
                    routing_key=self.choice(['', *self.texts]), arguments={**self.table(), **known})

    def policy(self, name, priority):
        target = self.choice(['all', 'all', 'queues', 'classic_queues', 'quorum_queues'])
        definition = {'max-length': 7, **self.limits()}
        if target == 'all':
            definition |= self.some({'alternate-exchange': ODD})
        return {'name': name, 'pattern': self.choice(PATTERNS), 'priority': priority, 'definition': definition,
                'apply-to': target}

    def options(self, choices):
        """Some options for the command line; the value None makes a flag."""
        return [f'--{key}' if value is None else f'--{key}={value}' for key, value in self.some(choices).items()]

    def host_options(self):
        return self.options({'description': ODD, 'tags': ['a,b', 'null', '1'], 'max-connections': [20],
                             'default-queue-type': ['classic', 'quorum'], 'max-bindings': [8],
                             'max-queues': [4, 9], 'max-messages': [0, 2 ** 40], 'max-bytes': ['1025B', '3GiB']})

    def setting_options(self):
        return self.options({'overflow': ['reject', 'drop-oldest'], 'max-messages': [0, 3], 'ttl': ['0s', '1500ms'],
                             'ack-timeout': ['30s', '30m'], 'max-deliveries': [0, 2], 'retain': ['1h', '1025B'],
                             'retry-backoff': ['1s..1m'], 'dead-letter-exchange': ['', 'x'],
                             'dead-letter-on': ['', 'expired']}) or ['--overflow=reject']

    def user_options(self):
        patterns = ['*', 'vh.*', '*a*', 'null', '1.0']
        return self.options({'publish': patterns, 'consume': patterns, 'manage': patterns, 'observe': [None],
                             'impersonate': [None], 'local': [None], 'max-connections': [50], 'max-channels': [0, 9]})
