# SPDX-License-Identifier: Apache-2.0
"""The builds and suites of tests/run, as jobs."""

import json
import os
import random
import shlex
import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from . import system
from .jobs import CORES, ROOT, Job

ALL = ['unit', 'sim', 'cluster', 'system', 'file-systems', 'manual', 'torture', 'neighbours', 'lint', 'clang', 'asan',
       'tsan', 'fuzz']
DEFAULT = ['short-unit', 'short-sim', 'short-nodes']
STRICT = '--strict'
SELECTIONS = {'--all': [*ALL, STRICT], '--default': DEFAULT, '--quick': ['short-unit', 'short-sim', 'cluster:story']}
# "nodes" has the tests of these suites, except the tests that take long, and the cases that need an earlier release.
NODE_SUITES = ('cluster', 'system', 'manual')
USE_THE_BUILD = ('system:installed', 'cluster:packages')  # they compile or install
SLOW_CLUSTER_TESTS = ('admin_port', 'changes', 'collector', 'dashboard', 'dashboard_daily_work',
                      'dashboard_settings_and_traffic', 'dispatch', 'durability', 'garbage', 'identity', 'monitoring',
                      'packages', 'processes', 'quarantine', 'sizes', 'small_disk', 'tls', 'upgrade', 'year')
TAKE_LONG = (*(f'cluster:{name}' for name in SLOW_CLUSTER_TESTS), 'manual:site_in_browser',
             *system.marked('slow'))
# "short-unit" leaves out these unit tests, each of which takes five seconds of CPU or more.
SLOW_UNIT_TESTS = ('alerts', 'cluster_control', 'controller_core', 'dispatch_model', 'include_directions',
                   'mailbox_random', 'shard_partition', 'wire_link_tls')
SHORT_NODES = ('manual:README.md', 'cluster:story', *system.marked('default'))
FILE_SYSTEMS = ('xfs', 'ext4', 'btrfs')
LAST_RELEASE = '0.8.0'
NEW_SEED = os.environ.get('TEST_SEED') or str(random.randrange(10 ** 4, 10 ** 9))
TAKE_A_SEED = ('torture', 'mixed', 'library_threads', 'neighbours')
READ_SOURCES = ('clang', 'lint', 'short-lint')  # they need the main build's generated files
MUTATED = 'tests/sim/sim_mutated'
LIGHT = ['-Ddebug=false', '-Dc_args=-g1', '-Db_lundef=false']
# glibc then fills new and freed memory, which shows reads of both. Real nodes take a tenth more time with it.
FILLED_MEMORY = {'MALLOC_PERTURB_': '165'}
# Otherwise each AMQP 1.0 client would parse all certificate authorities of the machine.
NO_AUTHORITIES = {'SSL_CERT_FILE': os.devnull}
SANITIZERS = {
    'asan': ('address,undefined', {'ASAN_OPTIONS': 'detect_stack_use_after_return=1',
                                   'UBSAN_OPTIONS': 'halt_on_error=1:print_stacktrace=1'}),
    'tsan': ('thread', {'TSAN_OPTIONS': f'suppressions={ROOT}/tests/tsan.supp:halt_on_error=1'}),
}
THREADED = ('tests/unit/wire/', 'journal_thread', 'journal_stress', 'journal_stand_in', 'tests/unit/client/')
ELSEWHERE = ('client_cli',)  # drives the command line tool, a process of its own
WITH_NODES = ('library_threads', 'library_worker')  # their programs have the sanitizer; nodes are the main build's
SANITIZED_NODES = 'asan:random_clients'
NODES = ['broker/mailroomd', 'client/cli/mailroom']
PACKAGES: dict[str, list[str]] = {
    'cluster:story': [], 'short-unit': [],
    'unit': ['alerts'], 'sim': [], 'short-sim': [], 'more-sim': [], 'nodes': ['nodes'], 'lint': ['lint'],
    'short-nodes': ['basic'], 'short-lint': ['lint'], 'clang': ['clang'], 'fuzz': ['clang', 'ccache']}
SLOWER = 5  # multiplies the timeouts of meson.build: they only end a test that hangs
BUILDS_FIRST = 10_000

Test = dict[str, Any]  # as `meson introspect --tests` describes it


def tests_of(folder: str) -> list[Test]:
    tests: list[Test] = json.loads((ROOT / folder / 'meson-info/intro-tests.json').read_text())
    return [{**test, 'suite': test['suite'][0].split(':')[-1]} for test in tests]


def test_job(folder: str, test: Test, prefix: str, environment: dict[str, str]) -> Job:
    """Tests that may take longest start first."""
    if test['name'] in WITH_NODES:  # meson names this build's library, which the main build's programs cannot load
        environment = {**environment, 'LD_LIBRARY_PATH': ''}
    return Job(f'{prefix}:{test["name"]}', test['cmd'], 'computes' if test['suite'] == 'sim' else 'waits',
               test['timeout'] * SLOWER, {**test['env'], **environment}, ROOT / (test['workdir'] or folder),
               alone=not test['is_parallel'], rank=test['timeout'])


def with_new_seed(job: Job) -> Job:
    if job.name.split(':')[-1] not in TAKE_A_SEED:
        return job
    return replace(job, command=[*job.command, '--seed', NEW_SEED])


def simulations(folder: str, name: str, first: str) -> list[Job]:
    sim = [f'{folder}/tests/sim/sim', '--first', first]
    return [Job(f'sim:{name}', [*sim, '--seeds', '600'], 'computes'),
            Job(f'sim:{name} sites', [*sim, '--seeds', '40', '--theme', 'sites'], 'computes'),
            Job(f'sim:{name} workers', [*sim, '--seeds', '120', '--theme', 'workers'], 'computes')]


def first_seeds(folder: str, count: int) -> Job:
    return Job('sim:short', [f'{folder}/tests/sim/sim', '--seeds', str(count)], 'computes')


def targets_of(folder: str) -> dict[str, dict[str, Any]]:
    """By their names for ninja."""
    known = json.loads((ROOT / folder / 'meson-info/intro-targets.json').read_text())
    return {target['filename'][0].removeprefix(f'{ROOT / folder}/'): target for target in known}


def ninja(folder: str, targets: list[str]) -> list[str]:
    return ['ninja', '-C', folder, f'-j{CORES}', '-k', '10', *targets]


def compilation(name: str, command: list[str], then: Callable[[], list[Job]], rank: int = BUILDS_FIRST + 2) -> Job:
    return Job(f'compile {name}', command, 'computes', rank=rank, then=then)


def build(folder: str, options: list[str], then: Callable[[], list[Job]], targets: Callable[[], list[str]],
          environment: dict[str, str] | None = None) -> Job:
    """Configure, then compile `targets`. meson reads `environment` only for a new folder, and finds ccache itself."""
    again = ['--reconfigure'] if (ROOT / folder / 'build.ninja').exists() else []
    return Job(f'configure {folder}', ['meson', 'setup', *again, folder, '-Dtests=enabled', *options],
               'computes', environment=environment or {}, rank=BUILDS_FIRST,
               then=lambda: [compilation(folder, ninja(folder, targets()), then, BUILDS_FIRST + 1)])


def unknown(name: str) -> Job:
    text = f'there is no suite or test "{name}"; the suites are {", ".join(ALL)}'
    if name.startswith('system:'):
        text = f'there is no subject or test "{name}"; the subjects are {", ".join(system.SUBJECTS)}'
    return Job(name, ['sh', '-c', f'echo {shlex.quote(text)}; exit 2'])


def needs_releases(job: Job) -> bool:
    if job.environment.get('TEST_RELEASES') == '':
        return False
    is_system_test = job.name.split(':')[0] in ('system', *FILE_SYSTEMS)
    return is_system_test and '\nimport earlier\n' in Path(job.command[-1]).read_text()


def with_releases(job: Job, versions: str) -> Job:
    return replace(job, environment={**job.environment, 'TEST_RELEASES': versions})


def with_few_frozen(job: Job) -> Job:
    """The tests of tests/past then open only the data of the oldest and the last release."""
    return replace(job, environment={**job.environment, 'TEST_FEW_FROZEN': '1'})


def after_build(jobs: list[Job], needs: Callable[[Job], bool], name: str, command: list[str]) -> list[Job]:
    """The jobs that need a further build wait for it without holding a place in their lane."""
    later = [job for job in jobs if needs(job)]
    first = [compilation(name, command, lambda: later)] if later else []
    return first + [job for job in jobs if job not in later]


def short_suites(jobs: list[Job], folder: str) -> dict[str, list[Job]]:
    """Parts of the whole suites, with fixed seeds."""
    nodes = [job for job in jobs if job.name.startswith(NODE_SUITES) and job.name not in TAKE_LONG]
    torture = next(job for job in jobs if job.name == 'torture:torture')
    units = [job for job in jobs if job.name.startswith('unit:')]
    return {'short-unit': [job for job in units if job.name.removeprefix('unit:') not in SLOW_UNIT_TESTS],
            'short-sim': [first_seeds(folder, 50)],
            'more-sim': [first_seeds(folder, 200), *simulations(folder, 'more', '201')],
            'short-nodes': [with_few_frozen(with_releases(job, '')) for job in nodes if job.name in SHORT_NODES],
            'nodes': [with_releases(job, '') for job in nodes],
            'last-release': [with_releases(job, LAST_RELEASE) for job in nodes if needs_releases(job)],
            'short-torture': [replace(torture, command=[*torture.command, '--seconds', '30', '--seed', '1'])]}


def programs_in(folder: str) -> dict[str, str]:
    return {name: str(ROOT / folder / path) for name, path in zip(('MAILROOMD', 'MAILROOM'), NODES)}


def system_test(name: str, folder: str) -> Job:
    test = system.TESTS[name]
    return Job(name, ['/usr/bin/python3', str(test.path)], timeout_s=900,
               environment=programs_in(folder) | NO_AUTHORITIES, rank=300, alone='alone' in test.marks)


def selects(name: str, job_name: str) -> bool:
    return name in (job_name, *job_name.split(':'), *system.other_names(job_name))


def on_file_system(kind: str, test: str, folder: str) -> Job:
    job = system_test(test, folder)
    return replace(job, name=test.replace('system:', f'{kind}:'),
                   environment=job.environment | {'TEST_FILE_SYSTEM': kind})


def file_system_tests(name: str, folder: str) -> list[Job]:
    """The jobs for the suite file-systems, or for a name such as xfs:storage. Other names have none."""
    if name == 'file-systems':
        return [on_file_system(kind, test, folder) for kind in FILE_SYSTEMS for test in system.marked(name)]
    kind, _, chosen = name.partition(':')
    if kind not in FILE_SYSTEMS:
        return []
    return [on_file_system(kind, test, folder) for test in system.TESTS if selects(f'system:{chosen}', test)]


def main_tests(names: list[str], folder: str = 'build') -> list[Job]:
    """A test that several names choose runs once, in the form of the last name."""
    programs = programs_in(folder)
    jobs = [test_job(folder, test, test['suite'], {}) for test in tests_of(folder)]
    jobs += [system_test(name, folder) for name in system.TESTS]
    jobs += [Job(f'manual:{page.name}', ['tests/cluster/readme', folder, str(page)], timeout_s=600, rank=150)
             for page in [ROOT / 'README.md', *sorted(ROOT.glob('docs/**/*.md'))]
             if '<!-- run -->' in page.read_text()]
    jobs.append(Job('neighbours', ['tests/long/neighbours/run', '--scale', '0.1', '--rounds', '8'],
                    timeout_s=900, environment=programs, alone=True))
    jobs.append(Job('neighbours:memory',
                    ['tests/long/neighbours/run', '--memory', 'workers10', 'readers', 'transactions'],
                    timeout_s=900, environment=programs, alone=True))
    jobs += simulations(folder, 'new', NEW_SEED)
    short = short_suites(jobs, folder)
    chosen: dict[str, Job] = {}
    for name in names:
        named = short.get(name) or file_system_tests(name, folder)
        named = named or [with_new_seed(job) for job in jobs if selects(name, job.name)]
        chosen |= {job.name: job for job in named or [unknown(name)]}
    return list(chosen.values())


def releases_command(jobs: list[Job]) -> list[str]:
    """The command that builds the earlier releases which these jobs use."""
    command = [sys.executable, 'tests/support/earlier.py']
    environments = [job.environment for job in jobs if needs_releases(job)]
    if any('TEST_RELEASES' not in environment for environment in environments):
        return command
    return ['env', 'TEST_RELEASES=' + ' '.join({one['TEST_RELEASES'] for one in environments}), *command]


def is_test_program(target: str) -> bool:
    """The other targets are the product, and the small programs and libraries that tests use."""
    return target.endswith('_test') or target.startswith(('tests/sim/', 'tests/bench/'))


def test_programs_of(job: Job) -> set[str]:
    paths = (os.path.relpath(job.folder / word, ROOT / 'build') for word in job.command)
    return {path for path in paths if not path.startswith('..') and is_test_program(path)}


def with_filled_memory(job: Job) -> Job:
    return replace(job, environment=FILLED_MEMORY | job.environment)


def main_build(names: list[str], others: list[Job], strict: bool) -> Job:
    """Builds the product first. The tests that are scripts then run while the others are compiled."""
    def targets() -> list[str]:
        return [name for name, target in targets_of('build').items() if target['build_by_default'] and name != MUTATED]

    def tests() -> list[Job]:
        jobs = [with_filled_memory(job) if strict or job.name.startswith(('unit:', 'sim:')) else job
                for job in main_tests(names)]
        needed = {program for job in jobs for program in test_programs_of(job)}
        programs = [name for name in targets() if strict or name in needed]
        later = [job for job in jobs if test_programs_of(job) or job.name in USE_THE_BUILD]
        scripts = [job for job in jobs if job not in later]
        later = after_build(later, lambda job: job.name == 'sim:mutate', 'mutations', ninja('build', [MUTATED]))
        scripts = after_build(scripts, needs_releases, 'releases', releases_command(scripts))
        return [compilation('tests', ninja('build', NODES + programs), lambda: later), *scripts, *others]

    # A new folder gets the options of deploy/build. An existing one keeps its options, and so its objects.
    options = [] if (ROOT / 'build/build.ninja').exists() else ['-Ddebug=false']
    if strict:
        options.append('-Dwerror=true')
    return build('build', options, tests, lambda: [name for name in targets() if not is_test_program(name)],
                 {'CFLAGS': f'-g1 {os.environ.get("CFLAGS", "")}'})


def random_clients(folder: str, environment: dict[str, str]) -> Job:
    job = system_test('system:random_clients', folder)
    return replace(job, name=SANITIZED_NODES,
                   environment=job.environment | environment | {'TEST_SEED': NEW_SEED, 'TEST_SECONDS': '60'})


def sanitized(kind: str, names: list[str], options: list[str]) -> Job:
    folder = f'build-{kind}'
    sanitizer, environment = SANITIZERS[kind]
    with_nodes = 'asan' in names or SANITIZED_NODES in names

    def wanted(test: Test) -> bool:
        program = test['cmd'][0]
        if f'{kind}:{test["name"]}' in names or (kind in names and test['name'] in WITH_NODES):
            return True
        if kind not in names and f'{kind}:{test["suite"]}' not in names:
            return False
        if not program.startswith(str(ROOT / folder)):
            return False
        if kind == 'tsan':
            return any(part in program for part in THREADED) and test['name'] not in ELSEWHERE
        return test['suite'] in ('unit', 'sim')

    def targets() -> list[str]:
        needed = {target for test in filter(wanted, tests_of(folder)) for target in test['depends']}
        found = [name for name, target in targets_of(folder).items() if target['id'] in needed]
        return found + NODES if with_nodes else found

    def jobs() -> list[Job]:
        found = [with_new_seed(test_job(folder, test, kind, environment)) for test in filter(wanted, tests_of(folder))]
        if with_nodes:
            found.append(random_clients(folder, environment))
        known = (kind, f'{kind}:unit', *(job.name for job in found))
        return found + [unknown(name) for name in names if name not in known]

    # At -Og, gcc does not know the ranges of numbers, and sees truncations where the main build proves none.
    own = ['-Doptimization=g', '-Dc_args=-g1 -Wno-format-truncation', f'-Db_sanitize={sanitizer}']
    return build(folder, [*LIGHT, *own, *options], jobs, targets)


def fuzz(options: list[str]) -> Job:
    """The targets run for a fixed time, so they do not get the lower priority.

    For so short a run, optimising the instrumented code would take longer than the fuzzing.
    """
    names = sorted(path.name.removesuffix('_fuzz.c') for path in ROOT.glob('tests/fuzz/*_fuzz.c'))
    return build('build-fuzz', [*LIGHT, '-Doptimization=0', '-Dfuzz=true', '-Db_sanitize=address,undefined', *options],
                 lambda: [Job(f'fuzz:{name}', ['tests/fuzz/run', '--built', name], timeout_s=600) for name in names],
                 lambda: [f'tests/fuzz/{name}_fuzz' for name in names], {'CC': 'ccache clang'})


def packages(names: list[str], strict: bool) -> list[str]:
    """The groups of deploy/packages that these suites and tests need."""
    def groups(name: str) -> list[str]:
        if name in PACKAGES:
            return PACKAGES[name]
        test = name.split(':')[-1]
        takes_long = any(selects(name, long) or selects(test, long) for long in TAKE_LONG)
        return ['nodes', 'history', 'long'] if takes_long else ['nodes', 'history']

    always = ['unit', 'ccache'] if strict else ['unit']
    return sorted({*always, *(group for name in names for group in groups(name))})


def plan(names: list[str], strict: bool) -> list[Job]:
    """The first jobs for these suites and tests. The main build runs alone, because most tests wait for it."""
    options = ['-Dwerror=true'] if strict else []
    others = [sanitized(kind, named, options) for kind in SANITIZERS
              if (named := [name for name in names if name.split(':')[0] == kind])]
    if 'fuzz' in names:
        others.append(fuzz(options))
    if 'clang' in names:
        others.append(Job('clang', [sys.executable, 'tests/runner/syntax.py'], 'computes'))
    if 'lint' in names or 'short-lint' in names:
        which = [] if 'lint' in names else ['--changed']
        others.append(Job('lint', [sys.executable, 'tests/lint', *which], 'computes'))
        others.append(Job('lint:planted', [sys.executable, 'tests/linters/planted_test.py'], 'computes'))
    main = [name for name in names if name not in ('fuzz', *READ_SOURCES) and name.split(':')[0] not in SANITIZERS]
    needs_nodes = any(name in SANITIZERS or name.split(':')[-1] in WITH_NODES for name in names)
    if main or needs_nodes or any(name in READ_SOURCES for name in names):
        return [main_build(main, others, strict)]
    return others
