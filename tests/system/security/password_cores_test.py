# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""Passwords are checked side by side only if cores and memory allow. A process's peak memory shows how many were."""

import concurrent.futures
import os
import re
import signal
import types
from pathlib import Path

import harness
from logins import SASL_OK, sasl_outcome

HASH_KIB = 64 * 1024
USERS = [types.SimpleNamespace(name=f'user{n}', secret='a rather long password') for n in range(4)]
CORES = sorted(os.sched_getaffinity(0))


def peak_kib(node, role):
    return int(re.search(r'VmHWM:\s*(\d+)', Path(f'/proc/{node.pids(role)[0]}/status').read_text())[1])


class PasswordCores(harness.Case):
    shared = dict(tls=True)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for user in USERS:
            cls.cluster.cli(f'user create {user.name} --password --observe', input=user.secret)

    def restart(self, cores, memory):
        node = self.cluster['n1']
        node.stop()
        node.prefix = ['taskset', '--cpu-list', ','.join(map(str, CORES[:cores]))]
        node.configure({'limits': {'memory': memory}})
        node.start()
        self.cluster.wait()
        return node

    def hashes_at_once(self, node, role):
        def gets_in(user):
            return sasl_outcome(node, user) == SASL_OK if role == 'amqp' else node.http('/metrics', user)[0] == 200

        before = peak_kib(node, role)
        with concurrent.futures.ThreadPoolExecutor(len(USERS)) as pool:
            node.signal(signal.SIGSTOP, role)  # so that the logins arrive together
            outcomes = pool.map(gets_in, USERS)
            node.signal(signal.SIGCONT, role)
            self.assertTrue(all(outcomes))
        return round((peak_kib(node, role) - before) / HASH_KIB)

    def expect(self, hashes, **machine):
        node = self.restart(**machine)
        self.assertEqual([self.hashes_at_once(node, role) for role in ('amqp', 'admin')], [hashes, hashes])

    def test_one_for_each_core(self):
        with harness.Cluster(config={'shards': 'auto'}) as default:  # has a shard for each core, within a CPU quota
            if len(default['n1'].pids('shard')) < 2:
                self.skipTest('needs two cores')
        self.expect(2, cores=2, memory='1GiB')

    def test_one_on_a_single_core(self):
        self.expect(1, cores=1, memory='1GiB')

    def test_one_without_free_memory(self):
        self.expect(1, cores=2, memory='256MiB')


if __name__ == '__main__':
    harness.main()
