# SPDX-License-Identifier: Apache-2.0
"""The rows of the other commands."""

import json
import re
import subprocess
from functools import partial

import harness

from features import files
from features.labs import BINARY, TEXT, Lab, require
from features.library import PLAIN, ROUND_TRIPS
from features.rows import MESSAGES, PRIVATE, THREE, THREE_WITH_TLS, TLS, Cost, Place, Reference, Row

PASSWORD = 'a password for the benchmark'


def redrive(lab: Lab, count: int, origins: int, words: str = '', body: bytes = TEXT) -> Cost:
    dead, prefix = lab.mailbox(), lab.new_name()
    names = [lab.mailbox(f'--dead-letter {dead}', f'{prefix}{i}') for i in range(origins)]
    for phase in 'publish', 'reject-in-turn':
        lab.load(phase, prefix, count, f'mailboxes={origins} {words}', body)()
    lab.expect(dead, ready=count)
    cost = lab.timed(lab.command(f'mailbox redrive {dead}'))
    lab.expect(dead, ready=0)
    for i in {0, origins - 1}:
        lab.expect(names[i], ready=len(range(i, count, origins)))
    return cost


def redrive_aside(lab: Lab, count: int) -> Cost:
    name = lab.filled(count)
    lab.load('consume', name, count, 'rejects=1')()
    lab.expect(f'{name}.aside', ready=count)
    cost = lab.timed(lab.command(f'mailbox redrive {name}.aside'))
    lab.load('consume', name, count)()
    return cost


def apply_bindings(lab: Lab, entries: int) -> Cost:
    """A third of the entries are mailboxes."""
    mailboxes = max(1, entries // 3)
    bindings = [{'mailbox': f'q{i % mailboxes}', 'key': f'k{i}.#'} for i in range(max(1, entries - mailboxes))]
    cost = lab.timed(lab.apply({'mailboxes': {f'q{i}': {} for i in range(mailboxes)},
                                'exchanges': {'x': {'type': 'topic', 'bindings': bindings}}}))
    lab.cli(f'publish k{len(bindings) - 1} text --exchange x')
    lab.expect(bindings[-1]['mailbox'], ready=1)
    return cost


def apply_subscriptions(lab: Lab, entries: int) -> Cost:
    names = [f'q{i}' for i in range(max(1, entries // 4))]
    cost = lab.timed(lab.apply({'mailboxes': {name: {'subscriptions': dict.fromkeys('abc', {})} for name in names}}))
    lab.cli(f'publish {names[-1]} text')
    lab.expect(names[-1], ready=4)
    return cost


def apply_policies(lab: Lab, entries: int) -> Cost:
    """Beside 15 times as many mailboxes."""
    lab.apply({'mailboxes': {f'q{i}.jobs': {} for i in range(15 * entries)}})()
    policies = [{'name': f'p{i}', 'pattern': rf'^q{i}\.', 'max-messages': 9} for i in range(entries)]
    cost = lab.timed(lab.apply({'policies': policies}))
    require(lab.show(f'q{entries - 1}.jobs')['max_messages'] == 9, 'the last policy does not apply')
    return cost


def apply_users(lab: Lab, entries: int) -> Cost:
    users = {f'user{i}': {'rules': [{'pattern': f'app{i}.*', 'rights': ['publish']}]} for i in range(entries)}
    cost = lab.timed(lab.apply({'users': users}))
    require(f'app{entries - 1}.*' in lab.cli(f'user show user{entries - 1}'), 'the last user has no rule')
    return cost


def runs(lab: Lab, count: int, *command: str) -> Cost:
    """Without the harness, whose wrapper would take as long as a small program."""
    return lab.timed(*[partial(subprocess.run, command, env=lab.cluster.environment(), check=True,
                               stdout=subprocess.DEVNULL)] * count)


def starts(lab: Lab, count: int) -> Cost:
    name = lab.mailbox()
    cost = runs(lab, count, harness.MAILROOM, 'publish', name, 'text')
    lab.expect(name, ready=count)
    return cost


def logins(lab: Lab, count: int, with_password: bool) -> Cost:
    user, name = lab.new_name(), lab.mailbox()
    lab.cli(f'user create {user} --publish {name} --credentials {user}.credentials' + ' --password' * with_password,
            input=PASSWORD)
    if with_password:  # a key in the file would go first
        file = lab.cluster.folder / f'{user}.credentials'
        file.write_text(re.sub(r'(?m)^secret .*\n', '', file.read_text()))
    cost = lab.timed(*[lab.command(f'--credentials {user}.credentials publish {name} text',
                                   env={'MAILROOM_PASSWORD': PASSWORD})] * count)
    lab.expect(name, ready=count)
    return cost


def jobs(lab: Lab, count: int) -> Cost:
    name = lab.filled(count)
    cost = lab.timed(lab.command(f'consume {name} --count {count} --exec true'))
    lab.expect(name, acked=count)
    return cost


def xargs(lab: Lab, count: int) -> Cost:
    return lab.timed(partial(harness.run, ['xargs', '-n1', 'sh', '-c', 'true'], input='job\n' * count))


def seek(lab: Lab, count: int, by_time: bool) -> Cost:
    """A reader starts in the middle of a stream."""
    name = lab.filled(count, '--stream')
    line = f'consume {name} --count 1 --format json --from'
    middle = json.loads(lab.cli(f'{line} {count // 2}'))
    cost = lab.timed(lab.to_file(f'{line} {middle["time" if by_time else "offset"]}'))
    require(json.loads((lab.cluster.folder / 'out').read_text())['time'] == middle['time'], 'another start')
    return cost


def asked(lab: Lab, count: int, line: str, answer: str, settings: str = '', words: str = 'ids=1 keys=1000') -> Cost:
    """A command on a full mailbox, whose output has this answer. Both may name the fields of `fields`."""
    fields = {'name': lab.filled(count, settings, words), 'count': count, 'last': count - 1,
              'of_key': len(range(0, count, 1000))}
    cost = lab.timed(lab.to_file(line.format(**fields)))
    require(answer.format(**fields) in (lab.cluster.folder / 'out').read_text(), f'the output lacks {answer}')
    return cost


def ask(line: str, answer: str, **options: str) -> partial[Cost]:
    return partial(asked, line=line, answer=answer, **options)


def emptied(lab: Lab, count: int, line: str, left: int) -> Cost:
    """`left` is negative where it counts from the full mailbox."""
    name = lab.filled(count)
    cost = lab.timed(lab.command(line.format(name=name, last=count - 1)))
    lab.expect(name, ready=count + left if left else 0)
    return cost


def find_among_singles(lab: Lab, count: int) -> Cost:
    name = files.SINGLY.filled(lab, count)
    lab.cli(f'publish {name} needle --id wanted')
    cost = lab.timed(lab.to_file(f'mailbox peek {name} --id wanted'))
    require('needle' in (lab.cluster.folder / 'out').read_text(), 'the search has found nothing')
    return cost


def replay(lab: Lab, count: int, line: str, words: str = '') -> Cost:
    name = lab.filled(count, '--retain 1d')
    lab.load('consume', name, count)()
    return lab.timed(lab.command(line.format(name=name)), lab.load('consume', name, count, words))


REWIND = partial(replay, line='subscription rewind {name} default --from first')
FIND_ID = ask('mailbox peek {name} --id job{last}', '{last:012}')
ROWS = [
    Row('redrive to 20 origins', partial(redrive, origins=20), PLAIN, 20_000, clock='elapsed', ratio_max=5),
    Row('redrive to 20 origins, binary, 5 headers, three nodes, TLS',
        partial(redrive, origins=20, words='headers=5', body=BINARY), PLAIN, 20_000, THREE_WITH_TLS, 'elapsed'),
    Row('redrive to 500 origins', lambda lab, count: redrive(lab, count, max(1, min(500, count // 40))), PLAIN, 20_000,
        clock='elapsed'),
    Row('redrive to one origin', partial(redrive, origins=1), PLAIN),
    Row('redrive of an aside', redrive_aside, PLAIN),
    Row('`definitions apply`', apply_bindings, ROUND_TRIPS, 3000, PRIVATE, 'elapsed', ratio_max=0.25),
    Row('`definitions apply`, three nodes', apply_bindings, ROUND_TRIPS, 3000, Place(3, is_private=True), 'elapsed'),
    Row('`definitions apply` of subscriptions', apply_subscriptions, ROUND_TRIPS, 2000, PRIVATE, 'elapsed'),
    Row('`definitions apply` of policies', apply_policies, ROUND_TRIPS, 200, PRIVATE, 'elapsed'),
    Row('`definitions apply` of users', apply_users, ROUND_TRIPS, 1000, Place(tls=True, is_private=True), 'elapsed'),
    Row('start of `publish`', starts, Reference('`/bin/true`', lambda lab, count: runs(lab, count, '/bin/true')), 100,
        clock='elapsed', ratio_max=8),
    Row('login with a password', partial(logins, with_password=True),
        Reference('a key', partial(logins, with_password=False)), 10, TLS, is_slow_on_purpose=True),
    Row('`consume --exec`', jobs, Reference('`xargs sh`', xargs), 2000),
    Row('stream by time', partial(seek, by_time=True), Reference('by offset', partial(seek, by_time=False))),
    Row('peek', ask('mailbox peek {name} --count {count}', '{last:012}'), None, 10_000),
    Row('show', ask('--json mailbox show {name}', '"ready":{count},'), None),
    Row('show with a key limit', ask('--json mailbox show {name}', '"ready":{count},', settings='--key-limit 4'), None),
    Row('purge', partial(emptied, line='mailbox purge {name}', left=0), None),
    Row('set the last job aside', partial(emptied, line='mailbox set-aside {name} --offset {last}', left=-1), PLAIN),
    Row('find by id', FIND_ID, PLAIN),
    Row('find by id, three nodes, TLS', FIND_ID, PLAIN, place=THREE_WITH_TLS),
    Row('find by id, published singly', find_among_singles,
        Reference('plain', partial(files.plain, shape=files.SINGLY)), MESSAGES // 2),
    Row('find by key', ask('mailbox peek {name} --key key0 --count 10000', '0' * 12), PLAIN),
    Row('purge by id', ask('--json mailbox purge {name} --id job{last}', '"stored":1,'), PLAIN),
    Row('purge by key', ask('--json mailbox purge {name} --key key0', '"stored":{of_key},'), PLAIN),
    Row('purge of a key that has all jobs',
        ask('--json mailbox purge {name} --key key0', '"stored":{count},', settings='--key-limit 4', words='keys=1'),
        PLAIN),
    Row('rewind and replay', REWIND, PLAIN),
    Row('rewind and replay, three nodes', REWIND, PLAIN, place=THREE),
    Row("a new subscription's replay",
        partial(replay, line='subscription create {name} s1 --from first', words='subscription=1'), PLAIN),
]
