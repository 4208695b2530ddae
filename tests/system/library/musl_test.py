#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Each source of the C library compiles with musl's headers. Nothing is linked: Debian's libraries are for glibc."""

import json
import re
import tempfile
from pathlib import Path

import harness

# Only these are visible of /usr/include, so that no header of glibc fills a gap.
DEPENDENCIES = 'gnutls isa-l nng protobuf-c sodium sodium.h uthash.h utlist.h xxhash.h'


def library_sources():
    """Returns the sources of the shared library, and of the static libraries that are linked into it."""
    rules = (harness.BUILD / 'build.ninja').read_text()
    linked = re.search(r'^build client/lib/libmailroom\.so[.\d]+: c_LINKER .*', rules, re.M)[0].replace(':', '').split()
    commands = json.loads((harness.BUILD / 'compile_commands.json').read_text())
    return [command['file'] for command in commands if command['output'].partition('.p/')[0] in linked]


class Musl(harness.Case):
    def test_the_library_compiles(self):
        sources = library_sources()
        self.assertLessEqual({'host.c', 'trial.c', 'password_turns.c', 'client.pb-c.c'},
                             {Path(source).name for source in sources})
        headers = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in DEPENDENCIES.split():
            (headers / name).symlink_to(Path('/usr/include', name))
        folders = [harness.ROOT, harness.ROOT / 'proto', harness.ROOT / 'client/include', harness.BUILD / 'proto']
        harness.run(['musl-gcc', '-fsyntax-only', '-std=gnu11', '-D_GNU_SOURCE', '-Werror=format',
                     '-Werror=implicit', '-Werror=int-conversion', '-Werror=incompatible-pointer-types',
                     '-isystem', headers, *(f'-I{folder}' for folder in folders), *sources],
                    cwd=harness.BUILD, timeout=600)


if __name__ == '__main__':
    harness.main()
