# SPDX-License-Identifier: Apache-2.0
"""The earlier releases, each built once from the repository's history into the tests' cache (tests/README.md).

Run this file to build them in advance; .cache/release-VERSION then links to each. If TEST_RELEASES is set, it lists
the versions to use, and a test case that needs another one is left out.
"""

import fcntl
import os
import re
import shutil
import unittest
from pathlib import Path

import harness

CACHE = Path(os.environ.get('TEST_CACHE') or Path.home() / '.cache/mailroom-tests')
NEW_LIBRARY = harness.BUILD / 'client/lib'


def with_new_library():
    """The environment in which a program loads this build's library. A sanitizer's runtime must come first."""
    needed = harness.run(['ldd', NEW_LIBRARY / 'libmailroom.so.0']).stdout
    return {'LD_LIBRARY_PATH': str(NEW_LIBRARY), 'LD_PRELOAD': ' '.join(re.findall(r'=> (\S*[at]san\S*)', needed))}


class Release:
    def __init__(self, version, commit):
        self.version, self.commit = version, commit
        self.folder = CACHE / f'release-{commit}'
        self.built = self.folder / 'build'
        self.mailroomd, self.mailroom = self.built / 'broker/mailroomd', self.built / 'client/cli/mailroom'
        self.chosen = version in os.environ.get('TEST_RELEASES', version).split()

    def build(self):
        """Skips the test if the release is not chosen, or in a copy of the sources that lacks the history."""
        if not self.chosen:
            raise unittest.SkipTest(f'left to --all: needs release {self.version}')
        CACHE.mkdir(parents=True, exist_ok=True)
        with open(f'{self.folder}.lock', 'w') as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if (self.folder / 'complete').exists():
                return
            sources = harness.run(['git', '-C', harness.ROOT, 'archive', self.commit], check=False, binary=True)
            if sources.returncode:
                raise unittest.SkipTest(f'release {self.version} is not in the history: {sources.stderr.strip()}')
            shutil.rmtree(self.folder, ignore_errors=True)
            self.folder.mkdir()
            harness.run(['tar', '-xC', self.folder], input=sources.stdout)
            plain = {k: v for k, v in os.environ.items() if k not in ('CC', 'CFLAGS', 'LDFLAGS', 'LD_LIBRARY_PATH')}
            harness.run(['meson', 'setup', self.built, self.folder, '--buildtype=plain', '-Dtests=disabled',
                         '-Dwerror=false'], env=plain)
            harness.run(['ninja', '-C', self.built], env=plain, timeout=1200)
            (self.folder / 'complete').touch()

    def link(self):
        link = harness.ROOT / f'.cache/release-{self.version}'
        link.parent.mkdir(exist_ok=True)
        if link.is_symlink():
            link.unlink()
        if not link.exists():
            link.symlink_to(self.folder)


V0_1 = Release('0.1.0', '8c52574')
V0_2 = Release('0.2.0', '245fcf9')
V0_3 = Release('0.3.0', 'ed6234dd')
V0_4 = Release('0.4.0', '4608831e')
V0_5 = Release('0.5.0', '054837f3')
V0_6 = Release('0.6.0', '51bc326d')
V0_7 = Release('0.7.0', 'f5e02095')
V0_8 = Release('0.8.0', '24aeb807')
ALL = V0_1, V0_2, V0_3, V0_4, V0_5, V0_6, V0_7, V0_8
LAST = ALL[-1]  # the only one that this build works with; the others are for tests of stored data and of refusals
CHOSEN = tuple(release for release in ALL if release.chosen)
harness.OWN_COMMAND_LINES.update({release.mailroomd: release.mailroom for release in ALL if release is not LAST})

if __name__ == '__main__':
    try:
        for release in CHOSEN:
            release.build()
            release.link()
    except unittest.SkipTest as reason:
        print(reason)
