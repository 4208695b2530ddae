#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Debian's Ansible provisions a tenant on three nodes. A second run changes nothing; `state: absent` removes all."""

import json
import re
import shutil
import sys
import types
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
import harness  # noqa: E402

PLAYBOOK = Path(__file__).resolve().parent / 'ansible/tenant.yaml'
PASSWORD = 'only-for-this-test'
OBJECTS = 10


class Ansible(harness.Case):
    shared = dict(count=3, tls=True)

    def play(self, node, state):
        """Returns the number of changes."""
        variables = dict(admin_port=self.cluster[node].admin_port, user='deploy', password=PASSWORD, state=state,
                         ca=str(self.cluster.secure / 'ca.crt'), ansible_python_interpreter=sys.executable)
        home = str(self.cluster.folder)
        env = dict(self.cluster.plain_environment, HOME=home, ANSIBLE_REMOTE_TMP=home, ANSIBLE_PIPELINING='1',
                   LC_ALL='C.UTF-8')
        done = harness.run(['ansible-playbook', '-e', json.dumps(variables), PLAYBOOK], env=env, timeout=600)
        return int(re.search(r'changed=(\d+)', done.stdout)[1])

    def stored(self):
        return self.cluster.cli('definitions export').stdout

    def test_tenant(self):
        self.cluster['n1'].http('/api/users/deploy', method='PUT',
                                data=json.dumps(dict(password=PASSWORD, tags='administrator')).encode())
        empty = self.stored()
        self.assertEqual(self.play('n1', 'present'), OBJECTS)
        provisioned = self.stored()
        self.assertEqual((self.play('n2', 'present'), self.stored()), (0, provisioned))
        with self.cluster['n3'].pika(types.SimpleNamespace(name='shop', secret=PASSWORD), virtual_host='shop') as app:
            channel = app.channel()
            channel.confirm_delivery()
            for _ in range(5):
                channel.basic_publish('events', 'order.new', 'x', mandatory=True)
            harness.until(lambda: channel.queue_declare('orders', passive=True).method.message_count == 2, 'the policy')
        self.assertEqual((self.play('n3', 'absent'), self.stored()), (OBJECTS, empty))
        self.assertEqual(self.play('n1', 'absent'), 0)


if __name__ == '__main__':
    if not shutil.which('ansible-playbook'):
        sys.exit('install the packages ansible and python3-requests')
    harness.main()
