#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""deploy/packages on other systems, which a PATH of chosen programs imitates, and the check of the oldest glibc."""

import re
import shutil
import sys
import tempfile
from pathlib import Path

import harness

sys.path.append(str(harness.ROOT / 'tests'))
from runner import suites  # noqa: E402

PACKAGES = harness.ROOT / 'deploy/packages'
PROGRAMS = 'cc ninja pkg-config python3 protoc protoc-gen-c'


class System(harness.Case):
    def setUp(self):
        super().setUp()
        self.bin = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in 'env', 'grep', 'sort', 'tail':  # env must keep this PATH, or it would find the real apt-get
            (self.bin / name).symlink_to(shutil.which(name))
        for name in PROGRAMS.split():
            self.program(name, self.real(name))
        self.program('meson', 'echo 1.0.0')
        self.program('mkdocs', 'true')

    def real(self, name):
        return f'PATH=/usr/bin exec {shutil.which(name)} "$@"'

    def program(self, name, script):
        (self.bin / name).write_text(f'#!/bin/sh\n{script}\n')
        (self.bin / name).chmod(0o755)

    def library(self, name, version):
        (self.bin / f'{name}.pc').write_text(f'Name: {name}\nDescription: none\nVersion: {version}\n')

    def packages(self, *words):
        return harness.run(['env', '-u', 'CC', f'PATH={self.bin}', f'PKG_CONFIG_PATH={self.bin}', PACKAGES, *words],
                           check=False)

    def unmet(self, *words):
        result = self.packages(*words)
        self.assertEqual(result.returncode, 1)
        return re.findall(r'^  (.*)', result.stderr, re.M)


class WithoutDpkg(System):
    def test_it_goes_on_if_all_is_there(self):
        self.library('gnutls', '3.10.0')
        result = self.packages()
        self.assertEqual((result.returncode, result.stderr), (0, ''))

    def test_dpkg_alone_does_not_make_a_debian(self):
        self.program('dpkg-query', 'exit 1')
        self.assertEqual(self.packages().returncode, 0)

    def test_exactly_the_missing_and_old_ones_are_named(self):
        (self.bin / 'ninja').unlink()
        self.program('meson', 'echo 0.61.2')
        self.program('cc', '! grep -q nng/')
        self.program('pkg-config', '[ "$2" != libisal ] && ' + self.real('pkg-config'))
        self.library('jansson', '2.9')
        self.assertEqual(self.unmet(), ['program meson 1.0 or later: found 0.61.2',
                                        'program ninja: missing (Debian calls it ninja-build)',
                                        'header nng/nng.h: missing (Debian calls it libnng-dev)',
                                        'library libisal: missing (Debian calls it libisal-dev)',
                                        'library jansson 2.14 or later: found 2.9'])

    def test_libraries_are_not_blamed_for_missing_tools(self):
        (self.bin / 'cc').unlink()
        (self.bin / 'pkg-config').unlink()
        self.assertEqual([line.split(':')[0] for line in self.unmet()], ['compiler cc', 'program pkg-config'])

    def test_the_tests_need_more_programs(self):
        unmet = self.unmet('unit', 'nodes')
        self.assertIn('program promtool: missing (Debian calls it prometheus)', unmet)
        self.assertEqual({line.split()[0] for line in unmet}, {'program'})

    def test_a_release_needs_debian(self):
        self.assertIn('a release is made on Debian', self.packages('release').stderr)


class WithDpkg(System):
    """Only Prometheus is missing, and its installation enables its service."""

    def setUp(self):
        super().setUp()
        self.service = self.bin / 'service'
        self.program('id', 'echo 0')
        self.program('dpkg-query', '[ "$3" != prometheus ] && echo installed')
        self.program('apt-get', f'echo enabled > {self.service}')
        self.program('systemctl', f'''case "$2 $3" in
            "is-enabled prometheus.service") grep -qx enabled {self.service} ;;
            *) echo "$2 $3" > {self.service} ;;
            esac''')

    def test_a_new_service_is_disabled(self):
        self.assertEqual(self.packages('tests').returncode, 0)
        self.assertEqual(self.service.read_text(), 'disable prometheus.service\n')

    def test_also_after_a_failed_installation(self):
        self.program('apt-get', f'echo enabled > {self.service}; echo the disk is full >&2; exit 100')
        self.assertRegex(self.packages('tests').stderr, 'the disk is full\n.*could not install: prometheus\n')
        self.assertEqual(self.service.read_text(), 'disable prometheus.service\n')

    def test_the_developers_own_service_stays(self):
        self.service.write_text('enabled\n')
        self.assertEqual(self.packages('tests').returncode, 0)
        self.assertEqual(self.service.read_text(), 'enabled\n')

    def test_the_two_commands_do_not_need_the_tools_of_ci_and_releases(self):
        self.program('id', 'echo 1000')
        self.program('dpkg-query', 'case $3 in debhelper | chromium | clang* | mypy) ;; *) echo installed ;; esac')
        for groups in ['build'], suites.packages(suites.DEFAULT, strict=False):
            result = self.packages(*groups)
            self.assertEqual((result.returncode, result.stderr), (0, ''))
        self.assertCountEqual(self.packages(*suites.packages(suites.ALL, strict=True)).stderr.split(':')[-1].split(),
                              ['debhelper', 'chromium', 'clang', 'clang-format', 'clang-tidy', 'mypy'])

    def test_the_default_tests_install_only_what_they_run(self):
        self.program('id', 'echo 1000')
        self.program('dpkg-query', 'exit 1')
        build, tests = (set(self.packages(*groups).stderr.split(':')[-1].split())
                        for groups in (['build'], suites.packages(suites.DEFAULT, strict=False)))
        self.assertEqual(tests - build,
                         {'libcriterion-dev', 'iproute2', 'python3-pika', 'python3-qpid-proton'})

    def test_an_old_library_is_named(self):
        self.library('jansson', '2.13.1')
        self.assertEqual(self.unmet(), ['library jansson 2.14 or later: found 2.13.1'])


class Versions(harness.Case):
    def test_meson_asks_for_the_same_libraries(self):
        files = [harness.ROOT / 'meson.build']
        for folder in 'proto', 'client', 'broker':
            files += (harness.ROOT / folder).rglob('meson.build')
        text = ''.join(file.read_text() for file in files)
        asked = dict(re.findall(r"= dependency\('(?!threads)([^']+)'(?:, version: '>= ?(.*?)')?\)", text))
        asked['meson'] = re.search(r"meson_version: '>= (.*?)'", text)[1]
        table = re.search(r'for_build="(.*?)"', PACKAGES.read_text(), re.S)[1]
        self.assertEqual(dict(re.findall(r'(?: library|^meson +program) +(\S+) *(.*)', table, re.M)), asked)

    def test_a_file_that_needs_a_later_glibc_is_named(self):
        check = harness.ROOT / 'deploy/check-glibc'
        harness.run([check, '2.100', harness.MAILROOMD])
        refused = harness.run([check, '2.9', harness.MAILROOMD], check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertRegex(refused.stderr, r'mailroomd needs GLIBC_2\.\d\d, but must run with glibc 2\.9\n')


if __name__ == '__main__':
    harness.main()
