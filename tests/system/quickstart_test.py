#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""deploy/quickstart passes its own checks, and prints what README.md shows."""

import os
import re
from pathlib import Path

import harness
import network
import printed


class Quickstart(harness.Case):
    def test_it_prints_what_the_readme_shows(self):
        if not network.isolated():
            self.skipTest('needs the default ports, and a network namespace is not permitted here')
        build = os.path.relpath(Path(harness.MAILROOMD).parents[1], harness.ROOT)
        output = harness.run([harness.ROOT / 'deploy/quickstart'], env={**os.environ, 'QUICKSTART_BUILD': build},
                             timeout=600).stdout
        shown = re.search(r'<!-- quickstart -->\n```text\n(.*?)```', (harness.ROOT / 'README.md').read_text(), re.S)[1]
        self.assertRegex(output, printed.pattern(shown.replace('build/', f'{build}/'), exact=False))


if __name__ == '__main__':
    network.main()
