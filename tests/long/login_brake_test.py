#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""After ten wrong logins, each refusal takes 10 s. It still names its cause, and a right login gets in."""

import concurrent.futures
import sys
import time
import types
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
import harness  # noqa: E402
from logins import SASL_AUTH, SASL_OK, sasl_outcome  # noqa: E402

WRONG = 20


class Brake(harness.Case):
    def test_wrong_logins_are_refused_late(self):
        cluster = self.start(tls=True)
        users = [types.SimpleNamespace(name=f'nobody{n}', secret=cluster.admin.secret) for n in range(WRONG)]
        began = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(WRONG + 1) as pool:
            outcomes = list(pool.map(lambda user: sasl_outcome(cluster['n1'], user), [*users, cluster.admin]))
        self.assertEqual(outcomes, [SASL_AUTH] * WRONG + [SASL_OK])
        self.assertGreater(time.monotonic() - began, 10)


if __name__ == '__main__':
    harness.main()
