# SPDX-License-Identifier: Apache-2.0
"""The HTTP requests of both neighbours."""

import time

import harness

DEADLINE = 2  # seconds that the admin port waits for the cluster, at least
busy = False  # the machine has other work, so a request that has reached its deadline is repeated


def get(node, path, user):
    end = time.monotonic() + harness.PATIENCE
    while True:
        began = time.monotonic()
        status, text = node.http(path, user)
        if status == 200:
            return
        late = status in (503, 504) and time.monotonic() - began >= DEADLINE
        if not (late and busy) or time.monotonic() > end:
            raise harness.Failed(f'GET {path}: {status} {text[:200]}')
