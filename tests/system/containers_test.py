# SPDX-License-Identifier: Apache-2.0
"""The commands and environments of deploy/Containerfile, compose.yaml and kubernetes.yaml, without an engine: each
node is process 1 of its own namespaces, with the image's user and a read-only root."""

import json
import os
import re
import shlex
import shutil
import signal
import sys
from pathlib import Path

import harness
import network
import yaml

DEPLOY = harness.ROOT / 'deploy'
IMAGE = dict(line.split(' ', 1) for line in (DEPLOY / 'Containerfile').read_text().replace('\\\n', '').splitlines()
             if line[:1].isupper())
IMAGE_ENV = dict(word.split('=', 1) for word in shlex.split(IMAGE['ENV']))


class Containers(harness.Case):
    def setUp(self):
        self.net = self.enterContext(network.Network())
        self.place = self.start(0, start=False)
        self.folder = self.place.folder
        self.uid, self.gid = map(int, IMAGE['USER'].split(':'))
        try:
            os.chown(self.folder, self.uid, self.gid)
        except OSError:
            self.skipTest('only root can run a node as another user')
        shutil.copy(harness.MAILROOMD, self.folder)
        self.hosts, self.running = {}, {}
        (self.folder / 'hosts').touch(0o644)
        network.sh(f'mount --bind {self.folder}/hosts /etc/hosts')
        self.addCleanup(network.sh, 'umount /etc/hosts')

    def run_container(self, name, environment, aliases='', mounts=(), host=None):
        """Each start gets a new address."""
        host, data = host or self.net.host(), self.folder / name
        self.hosts[name] = f'{host.address} {name} {aliases}\n'
        Path('/etc/hosts').write_text(''.join(self.hosts.values()))
        data.mkdir(exist_ok=True)
        os.chown(data, self.uid, self.gid)
        script = [f'hostname {name}', 'mount -t tmpfs none /run', 'mount -t tmpfs none /var/lib',
                  *(f'mkdir -p {to}; mount --bind {of} {to}' for of, to in [(data, IMAGE['VOLUME']), *mounts]),
                  'mount -o remount,bind,ro /', 'exec "$@"']
        variables = [f'{k}={v}' for k, v in {**IMAGE_ENV, **environment, 'PATH': self.folder}.items()]
        self.running[name] = self.place.spawn(
            [*host.prefix, 'unshare', '--uts', '--pid', '--kill-child', '--mount-proc', 'sh', '-ec', '\n'.join(script),
             'sh', 'setpriv', f'--reuid={self.uid}', f'--regid={self.gid}', '--clear-groups', '--pdeathsig=KILL',
             'env', '-i', *variables, *json.loads(IMAGE['CMD'])], stdout=sys.stderr)
        return host

    def stop_container(self, name):
        outer = self.running[name]
        os.kill(int(Path(f'/proc/{outer.pid}/task/{outer.pid}/children').read_text()), signal.SIGTERM)
        self.assertEqual(outer.wait(harness.PATIENCE), 0)

    def expect_message_survives(self, names, start, server):
        """All containers are replaced."""
        self.place.cli(f'--server {server} mailbox create q')
        self.place.cli(f'--server {server} publish q hello')
        for name in names:
            self.stop_container(name)
        for name in names:
            start(name)
        self.assertEqual(self.place.consume('q', 1, '--server', server)[0]['body'], 'hello')

    def test_single_container_with_a_new_host_name(self):
        environment = {'MAILROOMD_INSECURE': 'true', 'MAILROOMD_SHARDS': 1}
        self.run_container('first', environment, 'mq')
        self.expect_message_survives(
            ['first'], lambda name: self.run_container(name, {**environment, 'HOSTNAME': 'second'}, 'second mq'), 'mq')

    def test_compose(self):
        services = yaml.safe_load((DEPLOY / 'compose.yaml').read_text().replace('$$', '$'))['services']

        def start(name):
            return self.run_container(services[name]['hostname'], services[name]['environment'])
        hosts = {name: start(name) for name in services}
        self.place.cli('--server n1 cluster status --wait')
        for name, host in hosts.items():
            check = [*host.prefix, *services[name]['healthcheck']['test'][1:]]
            harness.until(lambda: harness.run(check, env=self.place.plain_environment), 'the health check')
        self.expect_message_survives(services, start, 'n1')

    def test_kubernetes(self):
        spec = list(yaml.safe_load_all((DEPLOY / 'kubernetes.yaml').read_text()))[-1]['spec']
        pod, names = spec['template']['spec'], [f'mailroom-{i}' for i in range(spec['replicas'])]
        container, secure = pod['containers'][0], self.place.secure
        self.place.cli('certificate create secure --cluster mailroom', *(f'--node={n}=mailroom' for n in names))
        self.place.admin = harness.User('admin', secure / 'admin.credentials')
        paths, mounts = {m['name']: m['mountPath'] for m in container['volumeMounts']}, []
        self.assertEqual(paths['data'], IMAGE['VOLUME'])
        for volume in pod['volumes']:  # as the kubelet lays a secret out
            folder = secure / volume['secret']['secretName']
            network.sh(f'cd {folder}; chgrp {pod["securityContext"]["fsGroup"]} *; chmod 3777 .\n'
                       f'chmod {volume["secret"]["defaultMode"]:o} *; mkdir -m 755 ..data; mv * ..data\n'
                       'ln -s ..data/* .')
            mounts.append((folder, paths[volume['name']]))

        def start(name):
            host, environment = self.net.host(), {}
            fields = {'metadata.name': name, 'metadata.namespace': 'shop', 'status.podIP': host.address}
            for item in container['env']:
                text = item.get('value') or fields[item['valueFrom']['fieldRef']['fieldPath']]
                environment[item['name']] = re.sub(r'\$\((\w+)\)', lambda found: environment[found[1]], text)
            aliases = f'{name}.{spec["serviceName"]}.shop.svc mailroom'
            return self.run_container(name, environment, aliases, mounts, host)
        curl = ['curl', '-sSf', '--noproxy', '*']
        for host in [start(name) for name in names]:
            for probe in container['startupProbe']['httpGet'], container['readinessProbe']['httpGet']:
                url = f'{probe["scheme"]}://{host.address}:{probe["port"]}{probe["path"]}'
                harness.until(lambda: harness.run([*curl, '--insecure', url]), url)
        metrics = harness.run([*curl, '--cacert', secure / 'ca.crt', '--user', f'admin:{self.place.admin.secret}',
                               'https://mailroom:7480/metrics'])
        self.assertIn('mailroom_process_up', metrics.stdout)
        self.expect_message_survives(names, start, 'mailroom')


if __name__ == '__main__':
    network.main()
