# SPDX-License-Identifier: Apache-2.0
"""Has clang check each source file of the main build for warnings, without generating code."""

import json
import shlex
import subprocess
import sys
from pathlib import Path

BUILD = Path(__file__).resolve().parents[2] / 'build'
KEPT_FLAGS = ('-I', '-isystem', '-D', '-U', '-W', '-std=', '-pthread')


def main() -> int:
    flags: dict[str, list[str]] = {}
    for entry in json.loads((BUILD / 'compile_commands.json').read_text()):
        flags.setdefault(entry['file'], [word for word in shlex.split(entry['command']) if word.startswith(KEPT_FLAGS)])
    clang = ['clang', '-fsyntax-only', '-Werror', '-Wno-unknown-warning-option']
    failed = sum(subprocess.run([*clang, *flags[file], file], cwd=BUILD, check=False).returncode != 0 for file in flags)
    print(f'{failed} of {len(flags)} files have warnings')
    return 1 if failed else 0


if __name__ == '__main__':
    sys.exit(main())
