# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The names by which tests/run selects system tests."""

import sys
import unittest

import harness

sys.path.append(str(harness.ROOT / 'tests'))
from runner import suites, system  # noqa: E402


def selected(name):
    return [job.removeprefix('system:') for job in system.TESTS if suites.selects(name, job)]


class Selection(unittest.TestCase):
    def test_a_subject_selects_exactly_its_folder(self):
        for subject in system.SUBJECTS:
            files = (system.PAST if subject == 'past' else system.FOLDER / subject).glob('*_test.py')
            self.assertCountEqual(selected(f'system:{subject}'), [path.stem.removesuffix('_test') for path in files])

    def test_the_suite_cluster_is_no_subject(self):
        self.assertEqual(selected('cluster'), [])

    def test_the_suite_manual_has_the_site_and_the_c_reference(self):
        self.assertLessEqual({'manual', 'site', 'c_reference'}, set(selected('manual')))

    def test_former_names_select_their_tests(self):
        for name, former in system.FORMER_NAMES.items():
            self.assertEqual(selected(former), [name])
            self.assertIn(name, selected(f'system:{former}'))

    def test_the_default_has_a_few_tests_of_each_subject(self):
        for subject in set(system.SUBJECTS) - {'releases'}:  # these would have to build an earlier release
            chosen = [name for name in suites.SHORT_NODES if suites.selects(f'system:{subject}', name)]
            self.assertIn(len(chosen), (2, 3), subject)

    def test_ci_runs_in_full_what_the_default_shortens(self):
        words = (harness.ROOT / '.ci/run').read_text().split(suites.STRICT)[-1].split()
        names = [name for word in words for name in suites.SELECTIONS.get(word, [word])]
        in_ci, by_default = ({job.name: job for job in suites.main_tests(chosen, str(harness.BUILD))}
                             for chosen in (names, suites.DEFAULT))
        for name in suites.SLOW_UNIT_TESTS:
            self.assertIn(f'unit:{name}', in_ci.keys() - by_default.keys())
        self.assertEqual(in_ci['sim:short'].command[-2:], ['--seeds', '200'])
        self.assertIn('TEST_FEW_FROZEN', by_default['system:past_stopped'].environment)
        self.assertEqual([name for name, job in in_ci.items() if 'TEST_FEW_FROZEN' in job.environment], [])

    def test_a_file_system_takes_a_test_or_a_subject(self):
        job, = suites.file_system_tests('xfs:reboot', 'build')
        self.assertEqual((job.name, job.environment['TEST_FILE_SYSTEM']), ('xfs:reboot', 'xfs'))
        self.assertEqual(len(suites.file_system_tests('btrfs:storage', 'build')), len(selected('system:storage')))

    def test_marks_reach_the_runner(self):
        self.assertIn('system:balance', suites.TAKE_LONG)
        self.assertNotIn('system:selection', suites.TAKE_LONG)
        self.assertTrue(suites.system_test('system:shared_core', 'build').alone)


if __name__ == '__main__':
    harness.main()
