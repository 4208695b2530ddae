# SPDX-License-Identifier: Apache-2.0
"""An operator changes policies, takes backups and restores them, while workers pass jobs on."""

import collections
import json
import signal
import subprocess
import time

import harness
from flows import RELAYS
from history import clock, log, now
from workers import export, messages_of

COMMAND_S = 600  # a backup starts again after each failover


class Stopped(Exception):
    """The load has ended."""


def repeat(w, attempt):
    """Until the result is not None."""
    while (result := attempt()) is None:
        if w.stop.wait(0.2):
            raise Stopped
    return result


def insist(w, line, *words, done_before=None):
    """Repeats a command until it succeeds, or fails with that code. Returns its JSON."""
    def attempt():
        result = w.command(line, *words, timeout=COMMAND_S)
        reply = json.loads(result.stdout or '{}')
        if result.returncode == 0 or (done_before and reply.get('error', {}).get('code') == done_before):
            return reply
        log(f'    {line}: {(result.stderr + result.stdout)[-200:].strip()}')
    return repeat(w, attempt)


def policies(w):
    """None of these may remove a message."""
    w.command(w.rng.choice([
        'policy set wide relay|^red$|native --max-messages 1000000 --overflow drop-oldest',
        'policy set wide relay|keep --ttl 90m --max-bytes 1GiB', 'policy delete wide',
        'policy set all . --priority 9 --max-messages 1 --ttl 1ms --dry-run']))
    w.history.counts['changes of policies'] += 1


def expect(w, kind, messages, lines, where):
    ids = w.history.ids(lines)
    if missing := [message.id for message in messages if message.id not in ids]:
        w.history.violate(kind, f'{where} lacks {len(missing)} of {len(messages)}: {missing[:5]}')


def back_up(w, folder):
    """Returns when it began; None: it has failed. Pauses let jobs move between its reads."""
    began, servers = now(), ','.join(node.server for node in w.cluster.nodes)
    process = w.cluster.background(f'--server {servers} --timeout 10s backup', folder, stderr=subprocess.PIPE)
    for _ in range(w.rng.choice([0, 30])):
        time.sleep(0.01)
        if process.poll() is None:
            process.send_signal(signal.SIGSTOP)
            time.sleep(0.15)
            process.send_signal(signal.SIGCONT)
    said = process.communicate(timeout=COMMAND_S)[1]
    log(f'    backup, {now() - began:.1f} s, exit {process.returncode} {said[-200:].strip()}')
    return None if process.returncode else began


def restore_elsewhere(w, folder, began, ended):
    """A job that was unfinished throughout the backup must be in one of its queues."""
    jobs = [job for job in w.history.confirmed('relay') if job.confirmed < began and job.finished > ended]
    kept = [message for message in w.history.confirmed('keep') if message.confirmed < began]
    with harness.Cluster(1, {'limits': {'segment': '1MiB', 'message': '128KiB'}}) as fresh:
        said = fresh.cli('restore', folder, check=False).stderr  # it may leave out queues with a short time to live
        for messages, names in (jobs, RELAYS), (kept, ['keep']):
            lines = [line for name in names for line in messages_of(fresh.cli('mailbox export', name))]
            expect(w, 'backup', messages, lines, f'the backup of {clock(began)} to {clock(ended)} ({said[-300:]!r})')
    w.history.counts['jobs sought in backups'] += len(jobs)


def restore_here(w, folder, wanted):
    """Other flows delete queues meanwhile, so a restore may fail after it has brought back `mistake`."""
    def attempt():
        with w.history.restoring():
            result = w.command('restore', folder, timeout=COMMAND_S)
        if result.returncode == 0:
            return repeat(w, lambda: export(w.cluster, 'mistake'))
        log(f'    restore: {result.stderr[-300:].strip()}')
        lines = export(w.cluster, 'mistake')
        return lines if lines and len(w.history.ids(lines)) >= len(wanted) else None
    lines = repeat(w, attempt)
    expect(w, 'restore', wanted, lines, 'the restored mailbox')
    if twice := [body[:20] for body, times in collections.Counter(line['body'] for line in lines).items() if times > 1]:
        w.history.violate('stored twice', f'by a restore: {twice[:5]}')
    w.history.counts['restores'] += 1


def one_round(w):
    """The backup has a policy that `vault` has outgrown by the time of the restore."""
    folder = w.cluster.folder / 'backup'
    insist(w, 'mailbox delete mistake', done_before='NOT_FOUND')
    insist(w, 'mailbox create mistake --partitions 2 --dedup-window 24h')  # a restore ignores the window
    deleted = [w.message('mistake') for _ in range(5)]
    for message in deleted:
        repeat(w, lambda: w.command('publish mistake --id', message.id, message.body()).returncode == 0 or None)
    insist(w, f'policy set cap ^vault --max-messages {len(w.history.sent["vault"]) + 1}')
    restore_elsewhere(w, folder, repeat(w, lambda: back_up(w, folder)), now())
    w.history.counts['backups'] += 1
    insist(w, 'policy delete cap', done_before='NOT_FOUND')
    for _ in range(3):
        w.publish_with_id(w.message('vault', size=0), '', 'vault')
    w.disconnect()
    insist(w, 'mailbox delete mistake', done_before='NOT_FOUND')
    for _ in range(w.rng.choice([1, 2])):
        restore_here(w, folder, deleted)


def backups(w):
    try:
        one_round(w)
    except Stopped:
        pass


STEPS = [(policies, 1), (backups, 2)]
