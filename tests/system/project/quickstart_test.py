#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""deploy/quickstart passes its own checks, and prints what README.md shows."""

import os
import re
import socket

import harness
import network
import printed

BUILD = os.path.relpath(harness.BUILD, harness.ROOT)


def quickstart(check=True, **variables):
    return harness.run([harness.ROOT / 'deploy/quickstart'], check, timeout=600,
                       env={**os.environ, 'QUICKSTART_BUILD': BUILD, **variables})


class Quickstart(harness.Case):
    def setUp(self):
        if not network.isolated():
            self.skipTest('needs the default ports, and a network namespace is not permitted here')

    def test_a_taken_port_is_named_if_the_user_chose_it(self):
        for port in 7400, 7510, 7612, 7480:
            with socket.create_server(('127.0.0.1', port)):
                self.assertIn(f'port {port} is in use', quickstart(check=False, QUICKSTART_PORT='7400').stderr)

    def test_it_prints_what_the_readme_shows_beside_another_admin_port(self):
        with socket.create_server(('127.0.0.1', 7480)):
            output = quickstart().stdout
        shown = re.search(r'<!-- quickstart -->\n```text\n(.*?)```', (harness.ROOT / 'README.md').read_text(), re.S)[1]
        self.assertRegex(output, printed.pattern(shown.replace('build/', f'{BUILD}/'), exact=False))


if __name__ == '__main__':
    network.main()
