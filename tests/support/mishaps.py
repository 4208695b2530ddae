# SPDX-License-Identifier: Apache-2.0
"""What fails every test that has not allowed it, and the signs of each. All harnesses use this file.

A mishap has a name, which a test allows by a regular expression for the whole name:

    n1 shard/0 SIGSEGV          a process of a node has crashed; also `n1 supervisor SIGSEGV`
    n1 shard/0 exit 1           it has ended unasked, or with an error
    n1 shard/0 watchdog         its supervisor has killed it: it was blocked, or too slow to start or to stop
    n1 orders/0 erased          a replica is emptied, though the cluster has neither deleted nor moved it
    n1 orders/0 damaged         a replica is cut short or out of service; also `n1 metadata damaged`
    n1 orders/0 unreadable      a replica cannot read an entry; also `n1 metadata unreadable`
    n1 orders/0 quarantined
    n1 bug                      a broken invariant, or a sanitizer's report
    program SIGSEGV             the command line or a client program has crashed; also `program bug`

SIGKILL and SIGTERM are the test's own doing. system/project/mishaps_test.py provokes the signs with real faults.

usage: mishaps.py FOLDER [ALLOWED...]     judges the files NODE.log and programs.errors of a test in C
"""

import re
import signal
import sys
from pathlib import Path
from typing import NamedTuple

CRASHES = (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSYS, signal.SIGTRAP)
SHELL_SIGNAL_BASE = 128  # a shell adds this to the number of the signal that ended its command

# A sign is a pattern for a line, and the end of the mishap's name. The first sign that matches a line counts.
BUG = (r'broken invariant|Sanitizer:|runtime error:', 'bug')
DIED = r'(\S+) \(pid \d+\) died: '
NODE_SIGNS = [
    (DIED + r'[^,]*, killed: ', r'\1 watchdog'),
    (DIED + r'exit code (\d+)', r'\1 exit \2'),
    *((DIED + f'signal {number:d} ', rf'\1 {number.name}')
      for number in signal.Signals if number not in (signal.SIGKILL, signal.SIGTERM)),
    (r'(\S+): the replica on this node is erased', r'\1 erased'),
    (r'(\S+): the replica on this node is damaged', r'\1 damaged'),
    (r'(\S+): cannot read log entry', r'\1 unreadable'),
    (r"metadata: (this node's copy is|the journal was) damaged", 'metadata damaged'),
    (r'(\S+): (quarantined after|stopped after it crashed a shard)', r'\1 quarantined'),
    BUG]
# A shell prints these words, also for a command in the middle of a pipeline.
PROGRAM_SIGNS = [*((rf'(^|line \d+: +\d+ ){signal.strsignal(number)}\b', number.name) for number in CRASHES), BUG]


class Mishap(NamedTuple):
    name: str
    evidence: str


def _search(who, text, signs):
    lines = text.replace('"text":"', ' ').splitlines()  # a log may be in JSON
    any_sign = re.compile('|'.join(pattern.removeprefix(r'(\S+)') for pattern, _ in signs))  # fast on long logs
    for at, line in enumerate(lines):
        for pattern, name in signs if any_sign.search(line) else ():
            if found := re.search(pattern, line):
                evidence = lines[at:at + 40] if name == 'bug' else [line]
                yield Mishap(f'{who} {found.expand(name)}', '\n'.join(evidence))
                break


def in_log(node, text):
    return list(_search(node, text, NODE_SIGNS))


def in_errors(text):
    """`text` is the standard error of a program that is not a node."""
    return list(_search('program', text, PROGRAM_SIGNS))


def in_status(status, command, node=None):
    """`status` is a returncode of subprocess. Only a node must not exit with an error."""
    who = f'{node} supervisor' if node else 'program'
    number = -status if status < 0 else status - SHELL_SIGNAL_BASE
    if number in CRASHES:
        return [Mishap(f'{who} {signal.Signals(number).name}', command)]
    if node and 0 < status < SHELL_SIGNAL_BASE:
        return [Mishap(f'{who} exit {status}', command)]
    return []


def complaint(found, allowed):
    """A text about the mishaps that are not allowed; empty if there is none."""
    first = {}
    for name, evidence in found:
        if not any(re.fullmatch(pattern, name) for pattern in allowed):
            first.setdefault(name, evidence)
    return ''.join(f'\nthe test does not allow "{name}": {evidence}' for name, evidence in first.items())


def main(folder, *allowed):
    found = in_errors(Path(folder, 'programs.errors').read_text(errors='replace'))
    for log in Path(folder).glob('*.log'):
        found += in_log(log.stem, log.read_text(errors='replace'))
    return complaint(found, allowed) or 0


if __name__ == '__main__':
    sys.exit(main(*sys.argv[1:]))
