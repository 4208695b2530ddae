#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Backup and restore need the same memory for ten times the messages, and cope with many mailboxes."""

import json
import os
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))

import harness  # noqa: E402


def measured(cluster, command, folder):
    """The peak of the command's resident memory in KiB."""
    began = time.monotonic()
    process = cluster.background(f'--json {command}', folder)
    status, peak = Path(f'/proc/{process.pid}/status'), 0
    while not os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
        peak = max([peak, *(int(line.split()[1]) for line in status.read_text().splitlines() if 'VmHWM' in line)])
        time.sleep(0.01)  # a process that has ended no longer tells it
    result = process.communicate()[0].strip()
    print(f'{command}: {time.monotonic() - began:.1f} s, {peak / 1024:.1f} MiB: {result}', file=sys.stderr)
    assert process.returncode == 0
    return peak


class Size(harness.Case):
    def test_memory_stays_level(self):
        peaks = []
        for count in (100000, 1000000):
            old, new = self.start(), self.start()
            old.cli('mailbox create q --partitions 2 --retain 1d')
            old.cli('publish q --lines', input=('x' * 200 + '\n') * (count * 9 // 10))
            old.cli('publish q --lines --delay 1d', input=('y' * 200 + '\n') * (count // 10))
            old.cli(f'consume q --count {count // 2}')
            peaks.append([measured(old, 'backup', old.folder / 'b'), measured(new, 'restore', old.folder / 'b')])
            parts = new.json('mailbox show q')['partitions']
            self.assertEqual([sum(p[field] for p in parts) for field in ('messages', 'scheduled')],
                             [count * 4 // 10, count // 10])
        for small, large in zip(*peaks):
            self.assertLess(large, small * 1.25)

    def test_many_mailboxes(self):
        old, new = self.start(), self.start()
        names = [f'q{i}' for i in range(2000)]
        old.cli('definitions apply -', input=json.dumps({
            'mailboxes': names, 'exchanges': {'all': {'type': 'fanout', 'bindings': [{'mailbox': n} for n in names]}}}))
        old.cli('publish key body --exchange all')
        measured(old, 'backup', old.folder / 'b')
        measured(new, 'restore', old.folder / 'b')
        self.assertEqual(new.json('restore', old.folder / 'b')['restored_before'], len(names))


if __name__ == '__main__':
    harness.main()
