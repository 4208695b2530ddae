# SPDX-License-Identifier: Apache-2.0
"""Installs and starts the programs of tests/long/applications."""

import json
import shutil
import subprocess
import unittest

import harness

APPS = harness.ROOT / 'tests/long/applications'
INSTALL_S = 900


def reports(text):
    return [json.loads(line) for line in text.splitlines() if line.startswith('{') and line.endswith('}')]


class Programs:
    """Subclasses set `queue`, the commands `worker` and `sender`, and `env`."""
    delays = replies = reconnects = True

    def setUp(self):
        self.cluster = self.start(3)
        self.nodes, self.output = self.cluster.nodes, self.cluster.folder / 'worker'

    def environment(self):
        return dict(self.env, BROKERS=' '.join(node.amqp_url() for node in self.nodes if node.running()))

    def send(self, *jobs):
        return reports(harness.run(self.sender, input=''.join(json.dumps(job) + '\n' for job in jobs),
                                   env={**self.cluster.environment(), **self.environment()}).stdout)

    def work(self):
        with self.output.open('a') as output:
            self.process = self.cluster.spawn(self.worker, env=self.environment(), stdout=output,
                                              stderr=subprocess.STDOUT)

    def done(self, *names):
        """The worker's reports by name, in their order, once these are among them."""
        def read():
            text = self.output.read_text()
            self.assertIsNone(self.process.poll(), text[-3000:])
            found = {report['done']: report for report in reports(text)}
            if not found.keys() >= set(names):
                raise harness.Failed(text[-3000:])
            return found
        return harness.until(read, f'the jobs {names}')


class CeleryPrograms(Programs):
    queue = 'celery'
    python = harness.ROOT / '.cache/applications/celery/bin/python'
    worker = [python, '-m', 'celery', '-A', 'celery_app', 'worker', '--concurrency', '1']
    sender = [python, APPS / 'celery_app.py']
    env = {'PYTHONPATH': str(APPS), 'PYTHONDONTWRITEBYTECODE': '1'}

    @classmethod
    def setUpClass(cls):
        if cls.python.with_name('celery').exists():
            return
        if not shutil.which('micromamba'):
            raise unittest.SkipTest('Celery 5.6 comes from conda-forge, which needs micromamba')
        harness.run(['micromamba', 'create', '-qy', '-p', cls.python.parents[1], '-c', 'conda-forge', 'celery=5.6',
                     'python=3.12'], timeout=INSTALL_S)
