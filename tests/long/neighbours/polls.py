# SPDX-License-Identifier: Apache-2.0
"""The HTTP requests of both neighbours."""

import harness


def get(node, path, user):
    status, text = node.http(path, user)
    if status != 200:
        raise harness.Failed(f'GET {path}: {status} {text[:200]}')
