# SPDX-License-Identifier: Apache-2.0
"""Release 0.1.0, built once from the repository's history into .cache/. Run this file to build it in advance."""

import fcntl
import os
import shutil
import unittest

import harness

COMMIT = '8c52574'
FOLDER = harness.ROOT / '.cache/release-0.1.0'
BUILD = FOLDER / 'build'
MAILROOMD, MAILROOM = BUILD / 'broker/mailroomd', BUILD / 'client/cli/mailroom'


def build():
    """Skips the test in a copy of the sources that lacks the history."""
    FOLDER.parent.mkdir(exist_ok=True)
    with open(f'{FOLDER}.lock', 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (FOLDER / 'complete').exists():
            return
        sources = harness.run(['git', '-C', harness.ROOT, 'archive', COMMIT], check=False, binary=True)
        if sources.returncode:
            raise unittest.SkipTest(f'release 0.1.0 is not in the history: {sources.stderr.strip()}')
        shutil.rmtree(FOLDER, ignore_errors=True)
        FOLDER.mkdir()
        harness.run(['tar', '-xC', FOLDER], input=sources.stdout)
        plain = {k: v for k, v in os.environ.items() if k not in ('CC', 'CFLAGS', 'LDFLAGS', 'LD_LIBRARY_PATH')}
        harness.run(['meson', 'setup', BUILD, FOLDER, '--buildtype=plain', '-Dtests=disabled', '-Dwerror=false'],
                    env=plain)
        harness.run(['ninja', '-C', BUILD], env=plain, timeout=1200)
        (FOLDER / 'complete').touch()


if __name__ == '__main__':
    try:
        build()
    except unittest.SkipTest as reason:
        print(reason)
