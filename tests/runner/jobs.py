# SPDX-License-Identifier: Apache-2.0
"""Runs builds and tests side by side, and counts their results.

Tests with real processes mostly wait, but need a core at once when they wake. Compilers and the
simulator only compute. So there are two lanes, and the second gets the time that the first leaves.
A test with goals for time runs alone, after all others.
"""

from __future__ import annotations

import contextlib
import os
import re
import select
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

ROOT = Path(__file__).resolve().parents[2]
LOGS = ROOT / 'build-logs'
CACHE = Path(os.environ.get('TEST_CACHE') or Path.home() / '.cache/mailroom-tests').resolve()
# With these settings, a clone in another folder finds the same objects.
CCACHE = {'CCACHE_DIR': str(CACHE / 'ccache'), 'CCACHE_BASEDIR': str(ROOT), 'CCACHE_NOHASHDIR': '1'}
CORES = len(os.sched_getaffinity(0))
LANE_WIDTHS = {'waits': min(3 * CORES, 12), 'computes': 2}
NICE = '10'  # of the jobs that compute
DEADLINE_S = 80 * 60
EXIT_SKIPPED = 77
REASON_LINES = 50
LAST_WORDS_LINES = 12  # beside the causes that the harness names
SILENCE_S = 15  # after so long without a result, the running jobs are named
NINJA_STEP = re.compile(r'^\[(\d+/\d+)\] .*\n?', re.M)
# A skipped case, as criterion, unittest and our scripts print it.
SKIP = re.compile(r'^(?:\[SKIP\] .*|.*\bskipped [\'"].*|skipped: .*)$', re.M)
LEFT_OUT = 'left to --all'  # in the reason of a case that is skipped to save time


@dataclass
class Job:
    name: str
    command: list[str]
    lane: str = 'waits'
    timeout_s: float = DEADLINE_S
    environment: dict[str, str] = field(default_factory=dict)
    folder: Path = ROOT
    alone: bool = False
    rank: int = 0  # within a lane, the highest starts first
    then: Callable[[], list[Job]] | None = None  # a build: the jobs that its success makes possible
    process: subprocess.Popen[bytes] | None = None

    @property
    def log(self) -> Path:
        return LOGS / (re.sub(r'\W', '_', self.name) + '.log')

    def progress(self) -> str:
        """The name, and for a build the number of its finished steps."""
        steps = NINJA_STEP.findall(self.log.read_text(errors='replace')) if self.then and self.process else []
        return f'{self.name} ({steps[-1]})' if steps else self.name

    def signal(self, number: int) -> None:
        if self.process:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, number)


@dataclass
class Result:
    name: str
    state: str  # ok, skipped or FAILED
    output: str
    seconds: float
    cpu_seconds: float  # without processes that were killed together with their parent


def environment_of(job: Job, home: str) -> dict[str, str]:
    """A test sees neither the user's home folder nor the user's cluster. Only installers keep their settings."""
    inherited = {k: v for k, v in os.environ.items() if not k.startswith(('MAILROOM', 'XDG_'))}
    inherited |= {'TEST_CACHE': str(CACHE), 'NINJA_STATUS': '[%f/%t] ', **CCACHE}
    if job.then:
        return {**inherited, **job.environment}
    return {'npm_config_userconfig': str(Path.home() / '.npmrc'), **inherited, 'HOME': home,
            'CRITERION_VERBOSITY_LEVEL': '1', **job.environment}


def ends_within(process: subprocess.Popen[bytes], seconds: float) -> bool:
    """Does not reap the process, so that its usage can be read."""
    with open(os.pidfd_open(process.pid), 'rb') as ended:
        return bool(select.select([ended], [], [], max(0, seconds))[0])


def start(job: Job, home: str, output: BinaryIO) -> subprocess.Popen[bytes]:
    """Each job has a session of its own. Linux may share the processor between sessions first ("autogroup" in
    sched(7)), so the session of a job that computes needs the lower priority too."""
    nice = ['nice', '-n', NICE] if job.lane == 'computes' else []
    process = subprocess.Popen([*nice, *job.command], cwd=job.folder, env=environment_of(job, home),
                               stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
    if nice:
        with contextlib.suppress(OSError):
            Path(f'/proc/{process.pid}/autogroup').write_text(NICE)
    return process


def run(job: Job, deadline: float) -> Result:
    started = time.monotonic()
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home, job.log.open('wb', buffering=0) as output:
        job.process = start(job, home, output)
        in_time = ends_within(job.process, min(job.timeout_s, deadline - started))
        if not in_time:
            job.signal(signal.SIGTERM)
            ends_within(job.process, 10)
            output.write(b'\n[FAIL] out of time\n')
        job.signal(signal.SIGKILL)
        _, status, usage = os.wait4(job.process.pid, 0)
        code = job.process.returncode = os.waitstatus_to_exitcode(status) if in_time else 1
    state = {0: 'ok', EXIT_SKIPPED: 'skipped'}.get(code, 'FAILED')
    return Result(job.name, state, NINJA_STEP.sub('', job.log.read_text(errors='replace')), time.monotonic() - started,
                  usage.ru_utime + usage.ru_stime)


def has_place(job: Job, running: list[Job]) -> bool:
    """A job that computes also takes a place of the other lane."""
    if job.alone or any(other.alone for other in running):
        return not running
    return sum(other.lane in (job.lane, 'computes') for other in running) < LANE_WIDTHS[job.lane]


def report(started: float, state: str, text: str) -> None:
    minutes, seconds = divmod(int(time.monotonic() - started), 60)
    print(f'{minutes:2}:{seconds:02}  {state:8}{text}', flush=True)


def run_all(waiting: list[Job]) -> list[Result]:
    LOGS.mkdir(exist_ok=True)
    for number in signal.SIGTERM, signal.SIGINT:  # in the background, tests would inherit an ignored SIGINT
        signal.signal(number, signal.default_int_handler)
    started = time.monotonic()
    running: dict[Future[Result], Job] = {}
    results = []
    with ThreadPoolExecutor(sum(LANE_WIDTHS.values())) as threads:
        try:
            while waiting or running:
                for job in sorted(waiting, key=lambda j: (j.alone, -j.rank)):
                    if has_place(job, list(running.values())):
                        waiting.remove(job)
                        running[threads.submit(run, job, started + DEADLINE_S)] = job
                done = wait(running, SILENCE_S, FIRST_COMPLETED).done
                if not done:
                    report(started, 'running', ', '.join(job.progress() for job in running.values()))
                for future in done:
                    job, result = running.pop(future), future.result()
                    results.append(result)
                    report(started, result.state,
                           f'{job.name} ({result.seconds:.0f} s, CPU {result.cpu_seconds:.0f} s)')
                    if job.then and result.state == 'ok':
                        waiting += job.then()
        finally:
            for job in running.values():
                job.signal(signal.SIGTERM)
    return results


def reason_of(output: str) -> str:
    """The lines of criterion or of the harness with the failures, or else the end of the output."""
    lines = output.splitlines()
    causes = [line for line in lines if line.startswith('[CAUSE]')]
    if causes:
        return '\n'.join([*lines[-LAST_WORDS_LINES:], *causes[:REASON_LINES]])
    told = [line for line in lines if line.startswith(('[----]', '[FAIL]', '[CRASH]'))]
    return '\n'.join((told if len(told) > 1 else lines)[-REASON_LINES:])


def print_costs(results: list[Result]) -> None:
    suites: dict[str, list[Result]] = {}
    for result in results:
        suites.setdefault(result.name.split(':')[0], []).append(result)
    print(f'\n{"":28}jobs  seconds   of CPU')
    for name, parts in suites.items():
        seconds, cpu = sum(r.seconds for r in parts), sum(r.cpu_seconds for r in parts)
        print(f'{name:28}{len(parts):4}{seconds:9.0f}{cpu:9.0f}')


def summary(results: list[Result]) -> int:
    """Print what each suite took, why tests failed or were skipped, and the totals. Returns the exit code."""
    print_costs(results)
    failed = [r for r in results if r.state == 'FAILED']
    for result in failed:
        print(f'\n== why {result.name} failed (all output is in {LOGS.name}/)\n{reason_of(result.output)}')
    skips = [f'{r.name}: {why}' for r in results
             for why in SKIP.findall(r.output) or (['the whole test'] if r.state == 'skipped' else [])]
    for skip in skips:
        if LEFT_OUT not in skip:
            print(f'SKIPPED: {skip}')
    if left_out := sum(LEFT_OUT in skip for skip in skips):
        print(f'SKIPPED: {left_out} cases with earlier releases, which are {LEFT_OUT}')
    passed = sum(r.state == 'ok' for r in results)
    print(f'{passed} passed, {len(failed)} failed, {len(skips)} skipped')
    return 1 if failed or not results else 0
