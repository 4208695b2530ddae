# SPDX-License-Identifier: Apache-2.0
"""Celery works with TLS and a login, as the manual sets it up."""

import re
import shutil
import subprocess
import sys

import harness

PAGE = (harness.ROOT / 'docs/amqp.md').read_text()


def block(marker):
    return re.search(f'<!-- {marker} -->\n```[a-z]+\n(.*?)```', PAGE, re.S)[1]


class Celery(harness.Case):
    def test_a_task_runs_with_the_manuals_user_and_settings(self):
        cluster = self.start(tls=True)
        here = dict(env=cluster.environment(), cwd=cluster.folder)
        harness.run(['sh', '-ec', block('celery user')], **here)
        shutil.copy(cluster.secure / 'ca.crt', cluster.folder)
        module = block('write tasks.py') + block('celery settings')
        address = f'localhost:{cluster["n1"].amqp_port}'
        (cluster.folder / 'tasks.py').write_text(re.sub(r'mq\d.example.com|127.0.0.1', address, module))
        cluster.spawn([sys.executable, *'-m celery -A tasks worker --concurrency 1'.split()], stdout=subprocess.DEVNULL)
        send = f'import tasks; print(tasks.add.delay(2, 3).get(timeout={harness.PATIENCE}))'
        self.assertEqual(harness.run([sys.executable, '-c', send], **here).stdout, '5\n')
        self.assertEqual(cluster.json('--vhost tasks mailbox show celery')['dispatch'], 'least-loaded')


if __name__ == '__main__':
    harness.main()
