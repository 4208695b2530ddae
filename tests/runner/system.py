# SPDX-License-Identifier: Apache-2.0
"""Finds the system tests. tests/system/SUBJECT/NAME_test.py is the job system:NAME. tests/past is a subject too.

A test marks itself with a line "# tests/run: MARK...":

    default         tests/run without a name runs the test, with the group "basic" of deploy/packages
    slow            CI leaves the test out
    manual          the suite manual also runs the test
    alone           the test needs idle cores
    file-systems    --all also runs the test on XFS, ext4 and btrfs
"""

import re
import sys
from pathlib import Path
from typing import NamedTuple

from .jobs import ROOT

FOLDER = ROOT / 'tests/system'
PAST = ROOT / 'tests/past'
MARKS = {'default', 'slow', 'manual', 'alone', 'file-systems'}
# These tests also run by their former names.
FORMER_NAMES = {
    'copy_pacing': 'pacing',
    'damaged_bodies': 'holes',
    'delays_names_ids': 'meaning',
    'durability_none': 'saving',
    'embedding': 'host',
    'failing_messages': 'failing',
    'harmless_clients': 'harmless',
    'held_publishes': 'holding',
    'leader_locator': 'locator',
    'loss_forecast': 'forecast',
    'machine_resources': 'machine',
    'old_amqp_process': 'generations',
    'replication_progress': 'progress',
    'rollbacks_and_limits': 'storage',
    'service_environments': 'machines',
    'silent_peers': 'silence',
    'site_standby': 'sites',
    'slow_patterns': 'patterns',
    'stale_requests': 'late',
    'vhost_shares': 'shares',
}


class Test(NamedTuple):
    path: Path
    marks: set[str]


def find_tests() -> dict[str, Test]:
    """Returns the tests by the names of their jobs."""
    tests: dict[str, Test] = {}
    for path in sorted([*FOLDER.rglob('*_test.py'), *PAST.glob('*_test.py')], key=lambda path: path.name):
        name = f'system:{path.name.removesuffix("_test.py")}'
        marks = set(' '.join(re.findall(r'^# tests/run:(.*)', path.read_text(), re.M)).split())
        if path.parents[1] != FOLDER and path.parent != PAST:
            sys.exit(f'{path}: a system test belongs in the folder of its subject')
        if name in tests:
            sys.exit(f'{path}: {tests[name].path} has the same name')
        if not marks <= MARKS:
            sys.exit(f'{path}: the marks are {", ".join(sorted(MARKS))}')
        tests[name] = Test(path, marks)
    return tests


TESTS = find_tests()
SUBJECTS = sorted({test.path.parent.name for test in TESTS.values()})


def marked(mark: str) -> list[str]:
    return [name for name, test in TESTS.items() if mark in test.marks]


def other_names(job_name: str) -> list[str]:
    """The further names that select this job. A subject needs its prefix, because "cluster" is also a suite."""
    if job_name not in TESTS:
        return []
    names = [f'system:{TESTS[job_name].path.parent.name}']
    if 'manual' in TESTS[job_name].marks:
        names.append('manual')
    if former := FORMER_NAMES.get(job_name.removeprefix('system:')):
        names += [former, f'system:{former}']
    return names
