# SPDX-License-Identifier: Apache-2.0
"""Watches processes and logs for the Python harness."""

import contextlib
import os
import shlex
import threading

import mishaps


def _status(process):
    """Like poll(), but leaves the process unreaped, so that harness.end() can still kill its group."""
    with contextlib.suppress(ChildProcessError):
        if process.returncode is None:
            ended = os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
            return ended and (ended.si_status if ended.si_code == os.CLD_EXITED else -ended.si_status)
    return process.returncode


class Witness:
    """Collects the mishaps of all processes that this program starts, and of their logs."""

    def __init__(self):
        self.found, self.allowed, self.lock = [], [], threading.RLock()
        self.processes = {}  # the name of each one's node, or None
        self.logs = {}  # for each path, the name of its node and the bytes that are read

    def watch_process(self, process, node):
        with self.lock:
            self._note_ends([known for known in self.processes if known.returncode is not None])
            self.processes[process] = node

    def watch_log(self, path, node):
        self.logs.setdefault(path, (node, 0))

    def release_log(self, path):
        """Call this before the file is emptied."""
        with self.lock:
            self._read_logs()
            self.logs.pop(path, None)

    def note(self, found):
        with self.lock:
            self.found += found

    def _note_ends(self, processes):
        for process in processes:
            if (status := _status(process)) is not None:
                self.found += mishaps.in_status(status, shlex.join(process.args)[:500], self.processes.pop(process))

    def _read_logs(self):
        for path, (node, start) in list(self.logs.items()):
            with contextlib.suppress(FileNotFoundError), open(path, 'rb') as log:
                log.seek(start)
                lines = log.read().rpartition(b'\n')[0]
                self.logs[path] = node, start + len(lines)
                self.found += mishaps.in_log(node, lines.decode(errors='replace'))

    def take(self):
        """The mishaps since the last call."""
        with self.lock:
            self._note_ends(list(self.processes))
            self._read_logs()
            found, self.found = self.found, []
        return found

    def judge(self):
        if complaint := mishaps.complaint(self.take(), self.allowed):
            raise AssertionError(complaint)
