# SPDX-License-Identifier: Apache-2.0
"""The rows of the commands that read or write files of messages."""

import base64
import json
import shutil
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

import singles

from features import library
from features.labs import ANY_BODY, BINARY, DIGITS, NON_ASCII, TEXT, Lab, mailroom_at, require
from features.rows import MESSAGES, PRIVATE, THREE_WITH_TLS, Cost, Place, Reference, Row


class Shape(NamedTuple):
    body: bytes = TEXT  # ANY_BODY: each message is published as a batch of its own
    words: str = ''

    def publisher(self, lab: Lab, name: str, count: int) -> Callable[[], object]:
        if self.body != ANY_BODY:
            return lab.load('publish', name, count, self.words, self.body)
        publish = partial(singles.publish, lab.cluster.nodes[0], size=len(TEXT))
        publish(lab.mailbox(), 1)  # compiles the program
        return partial(publish, name, count)

    def filled(self, lab: Lab, count: int) -> str:
        name = lab.mailbox()
        self.publisher(lab, name, count)()
        return name

    def consumer(self, lab: Lab, name: str, count: int) -> Callable[[], object]:
        return lab.load('consume', name, count, self.words, self.body)

    def check_records(self, lab: Lab, count: int) -> None:
        """The file `out` has a record for each message. An export also has lines without a body."""
        lines = [line for line in (lab.cluster.folder / 'out').read_bytes().split(b'\n') if b'"body' in line]
        require(len(lines) == count, f'{len(lines)} records instead of {count}')
        last = json.loads(lines[-1])
        body = last['body'].encode() if 'body' in last else base64.b64decode(last['body_base64'])
        require(body.startswith(b'%012d' % (count - 1) + self.body[DIGITS:]), 'the last body has changed')


SINGLY = Shape(ANY_BODY)


def lines(lab: Lab, count: int) -> Cost:
    name, text = lab.mailbox(), b''.join(b'%012d%s\n' % (i, TEXT[DIGITS:]) for i in range(count))
    (lab.cluster.folder / 'lines').write_bytes(text)
    cost = lab.timed(lab.command(f'publish {name} --lines --file lines'),
                     lab.to_file(f'consume {name} --count {count}'))
    require((lab.cluster.folder / 'out').read_bytes() == text, 'other lines have come out')
    return cost


def plain(lab: Lab, count: int, shape: Shape) -> Cost:
    name = lab.mailbox()
    return lab.timed(shape.publisher(lab, name, count), shape.consumer(lab, name, count))


def consume_as_json(lab: Lab, count: int, shape: Shape) -> Cost:
    cost = lab.timed(lab.to_file(f'consume {shape.filled(lab, count)} --count {count} --format json'))
    shape.check_records(lab, count)
    return cost


def export(lab: Lab, count: int, shape: Shape) -> Cost:
    cost = lab.timed(lab.command(f'mailbox export {shape.filled(lab, count)} --file out'))
    shape.check_records(lab, count)
    return cost


def import_(lab: Lab, count: int, shape: Shape) -> Cost:
    lab.cli(f'mailbox export {shape.filled(lab, count)} --file out')
    name = lab.mailbox()
    cost = lab.timed(lab.command(f'mailbox import {name} out'))
    shape.consumer(lab, name, count)()
    return cost


def backup(lab: Lab, count: int, shape: Shape) -> Cost:
    name, folder = shape.filled(lab, count), lab.cluster.folder / 'backup'
    cost = lab.timed(lab.command('backup backup'))
    written = sum(file.stat().st_size for file in folder.rglob('*'))
    require(written > count * len(TEXT), f'the backup of {name} has only {written} bytes')
    shutil.rmtree(folder)
    return cost


def restore(lab: Lab, count: int, shape: Shape) -> Cost:
    name = shape.filled(lab, count)
    lab.cli('backup backup')
    lab.cli(f'mailbox delete {name}')
    cost = lab.timed(lab.command('restore backup'))
    shape.consumer(lab, name, count)()
    shutil.rmtree(lab.cluster.folder / 'backup')
    return cost


def small_mailboxes(lab: Lab, count: int) -> Cost:
    """Each has ten messages. The restore goes into a new cluster."""
    lab.apply({'mailboxes': {f'small{i}': {} for i in range(count)}})()
    lab.load('publish', 'small', 10 * count, f'mailboxes={count}')()
    cost = lab.timed(lab.command('backup backup'))
    lab.cluster.kill()
    with mailroom_at(Place(len(lab.cluster.nodes)), lab.options) as new:
        cost = cost.plus(new.timed(new.command(f'restore {lab.cluster.folder}/backup')))
        for i in {0, count // 2, count - 1}:
            new.expect(f'small{i}', ready=10)
    return cost


def variants(remark: str, shape: Shape, *names: str, place: Place = Place()) -> list[Row]:
    return [Row(f'{name}, {remark}', partial(COMMANDS[name], shape=shape),
                Reference('plain', partial(plain, shape=shape)), MESSAGES // 2, place) for name in names]


COMMANDS = {'consume as JSON': consume_as_json, 'export': export, 'import': import_, 'backup': backup,
            'restore': restore}
ROWS = [
    Row('publish and consume lines', lines, Reference('the library', library.through)),
    *(Row(f'files: {name}', partial(work, shape=Shape()), Reference('plain', lines), ratio_max=5)
      for name, work in COMMANDS.items()),
    *variants('binary', Shape(BINARY), 'consume as JSON', 'export', 'import'),
    *variants('non-ASCII', Shape(NON_ASCII), 'export', 'import'),
    *variants('5 headers', Shape(words='headers=5'), 'consume as JSON', 'backup', 'restore'),
    *variants('published singly', SINGLY, 'export', 'backup'),
    *variants('three nodes, TLS', Shape(), 'backup', 'restore', place=THREE_WITH_TLS),
    Row('backup and restore of small mailboxes', small_mailboxes, library.ROUND_TRIPS, 2000, PRIVATE, 'elapsed',
        ratio_max=2),
    Row('backup and restore of small mailboxes, three nodes', small_mailboxes, library.ROUND_TRIPS, 500,
        Place(3, is_private=True), 'elapsed'),
]
