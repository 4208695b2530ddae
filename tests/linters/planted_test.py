# SPDX-License-Identifier: Apache-2.0
"""Each linter finds an error that is planted for it."""

import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PLANTED = {
    'format.c': ('int  a;\n', 'clang-format-violations'),
    'tidy.c': ('int f(int a) {\n    return a == a;\n}\n', 'misc-redundant-expression'),
    'script': ('#!/bin/sh\necho $1\n', 'SC2086'),
    'unused.py': ('import os\n', 'F401'),
    'untyped.py': ('def f(a):\n    return a\n', 'no-untyped-def'),
    'undefined.js': ('missing();\n', 'no-undef'),
}


class Planted(unittest.TestCase):
    def test_each_error_is_found(self):
        for name, (text, finding) in PLANTED.items():
            with self.subTest(name), tempfile.TemporaryDirectory(dir=ROOT / 'build') as folder:
                Path(folder, name).write_text(text)
                done = subprocess.run([ROOT / 'tests/lint', Path(folder, name)], capture_output=True, text=True)
                self.assertIn(finding, done.stdout, done.stderr)
                self.assertEqual(done.returncode, 1)

    def test_a_file_that_has_passed_is_checked_again_after_a_change(self):
        wrong = PLANTED['tidy.c'][0]
        with tempfile.TemporaryDirectory(dir=ROOT / 'build') as folder:
            file = Path(folder, 'tidy.c')
            for text, code in (wrong.replace('== a', '== 1'), 0), (wrong, 1), (wrong, 1):
                file.write_text(text)
                done = subprocess.run([ROOT / 'tests/lint', '--changed', file], capture_output=True, text=True)
                self.assertEqual(done.returncode, code, done.stdout + done.stderr)


if __name__ == '__main__':
    unittest.main()
