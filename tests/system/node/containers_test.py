# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""The commands and environments of deploy/Containerfile, compose.yaml and kubernetes.yaml, without an engine: each
node is process 1 of its own namespaces, with the image's user and a read-only root."""

import base64
import itertools
import json
import os
import re
import shlex
import shutil
import signal
import socket
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import harness
import network
import pika
import yaml

DEPLOY = harness.ROOT / 'deploy'
STAGES = {stage.split('\n')[0].partition(' AS ')[2]: dict(re.findall(r'^([A-Z]+) (.*)', stage, re.M))
          for stage in (DEPLOY / 'Containerfile').read_text().replace('\\\n', '').split('\nFROM ')[1:]}
IMAGE = {**STAGES['node'], **STAGES['']}
IMAGE_ENV = dict(word.split('=', 1) for word in shlex.split(IMAGE['ENV']))
COMMAND = json.loads(IMAGE['ENTRYPOINT']) + json.loads(IMAGE['CMD'])


class Engine(harness.Case):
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
        shutil.copy(harness.MAILROOM, self.folder)
        shutil.copytree(DEPLOY / 'image', self.folder / 'image', symlinks=True)
        self.paths = [f'PATH={self.folder}/image:{self.folder}:/usr/bin:/bin']
        self.hosts, self.running, self.starts = {}, {}, itertools.count()
        (self.folder / 'hosts').touch(0o644)
        network.sh(f'mount --bind {self.folder}/hosts /etc/hosts')
        self.addCleanup(network.sh, 'umount /etc/hosts')

    def run_container(self, name, environment, aliases='', mounts=(), host=None, etc=None,
                      root=False, command=COMMAND, rights=()):
        """Each start gets a new address. etc: a folder with more files for /etc. root: the target rabbitmq.
        rights: options of setpriv for that target."""
        host, data = host or self.net.host(), self.folder / name
        self.hosts[name] = f'{host.address} {name} {aliases}\n'
        Path('/etc/hosts').write_text(''.join(self.hosts.values()))
        data.mkdir(exist_ok=True)
        os.chown(data, self.uid, self.gid)
        script = [f'hostname {name}', 'mount -t tmpfs none /run', 'mount -t tmpfs none /var/lib',
                  'mount -t tmpfs none /dev/shm',
                  *([f'mount -t overlay -o lowerdir={etc}:/etc none /etc'] if etc else []),
                  *(f'mkdir -p {to}; mount --bind {of} {to}' for of, to in [(data, IMAGE['VOLUME']), *mounts]),
                  'mount -o remount,bind,ro /', 'exec "$@"']
        environment = {**IMAGE_ENV, **environment}
        variables = [f'{k}={v}' for k, v in environment.items()] + self.paths
        self.log = self.place.folder / f'{name}-{next(self.starts)}.log'
        log = self.enterContext(self.log.open('w'))
        harness.witness.watch_log(self.log, name)
        self.place.cleanup.callback(lambda path: sys.stderr.write(path.read_text()), self.log)
        self.running[name] = self.place.spawn(
            [*host.prefix, 'unshare', '--uts', '--pid', '--kill-child', '--mount-proc', 'sh', '-ec', '\n'.join(script),
             'sh', 'setpriv', *(rights if root else [f'--reuid={self.uid}', f'--regid={self.gid}']),
             '--clear-groups', '--pdeathsig=KILL', 'env', '-i', *variables, *command], stdout=log, stderr=log)
        return host

    def first_process(self, name):
        outer = self.running[name].pid
        return int(Path(f'/proc/{outer}/task/{outer}/children').read_text())

    def stop_container(self, name):
        os.kill(self.first_process(name), signal.SIGTERM)
        self.assertEqual(self.running[name].wait(harness.PATIENCE), 0)

    def execute(self, name, line, check=True):
        """Like `docker exec`."""
        return harness.run(['nsenter', '-t', self.first_process(name), '-m', '-n', '-p', '-S', self.uid, '-G', self.gid,
                            'env', '-i', *self.paths, *shlex.split(line)], check=check)


class Containers(Engine):
    def expect_message_survives(self, names, start, server):
        """All containers are replaced, and each gets the address of the next. In a cluster, the last one stays down."""
        self.place.cli(f'--server {server} mailbox create q')
        self.place.cli(f'--server {server} publish q hello')
        for name in names:
            self.stop_container(name)
        for name, host in zip(names, self.net.hosts[1:] or [self.net.host()]):
            start(name, host)
        self.assertEqual(self.place.consume('q', 1, '--server', server)[0]['body'], 'hello')

    def test_single_container_with_a_new_host_name(self):
        environment = {'MAILROOMD_INSECURE': 'true', 'MAILROOMD_SHARDS': 1}
        self.run_container('first', environment, 'mq')
        harness.until(lambda: harness.run(['curl', '-sSf', '--noproxy', '*', 'mq:15672/api/overview']), 'port 15672')
        renamed = {**environment, 'HOSTNAME': 'second'}
        self.expect_message_survives(
            ['first'], lambda name, host: self.run_container(name, renamed, 'second mq', host=host), 'mq')

    def test_compose(self):
        services = yaml.safe_load((DEPLOY / 'compose.yaml').read_text().replace('$$', '$'))['services']

        def start(name, host=None):
            return self.run_container(services[name]['hostname'], services[name]['environment'], host=host)
        hosts = {name: start(name) for name in services}
        self.place.cli('--server n1 cluster status --wait')
        for name, host in hosts.items():
            check = [*host.prefix, *services[name]['healthcheck']['test'][1:]]
            harness.until(lambda: harness.run(check, env=self.place.plain_environment), 'the health check')
        self.expect_message_survives(services, start, 'n1')

    def test_pod_with_an_ipv6_address(self):
        if '::1' not in network.sh('ip addr show lo'):
            self.skipTest('the kernel has no IPv6')
        pod = list(yaml.safe_load_all((DEPLOY / 'kubernetes.yaml').read_text()))[-1]['spec']['template']['spec']
        ports = {item['name']: item['value'] for item in pod['containers'][0]['env'] if '_LISTEN_' in item['name']}
        bare = {'MAILROOMD_ADVERTISE_CLUSTER': 'fd00::2:7410'}
        for name, change, environment, command in (
                ('only', 'ip -4 addr flush dev eth0', {'MAILROOMD_ADVERTISE_CLUSTER': '[fd00::2]:7410'}, COMMAND),
                ('first', 'true', bare, COMMAND), ('direct', 'true', {**bare, **ports}, [self.folder / 'mailroomd'])):
            host = self.net.host()
            host.sh(f'{change}; ip addr add fd00::2/64 dev eth0 nodad')
            self.run_container(name, {'MAILROOMD_INSECURE': 'true', 'MAILROOMD_SHARDS': '1', **environment}, host=host,
                               command=command)
            probe = ['curl', '-gsSf', '--noproxy', '*', 'http://[fd00::2]:7480/readyz/serving']
            harness.until(lambda: harness.run([*host.prefix, *probe]), name)
            self.place.cli('--server [fd00::2] mailbox create q', prefix=host.prefix)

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

        def start(name, host=None):
            host, environment = host or self.net.host(), {}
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


class OneContainer(Engine):
    PASSWORD = 'q"\\ $(x)\'ü#'
    LOGIN = {'RABBITMQ_DEFAULT_USER': 'admin', 'RABBITMQ_DEFAULT_PASS': PASSWORD}

    def launch(self, environment, files=None, mounts=(), **options):
        etc = self.folder / f'etc{len(self.net.hosts)}'
        for path, text in (files or {}).items():
            (etc / path).parent.mkdir(parents=True, exist_ok=True)
            (etc / path).write_bytes(text if isinstance(text, bytes) else text.encode())
        self.host = self.run_container('mq', {'MAILROOMD_SHARDS': 1, **environment}, mounts=mounts,
                                       etc=files and etc, **options)

    def is_open(self, port):
        self.assertIsNone(self.running['mq'].poll(), self.log.read_text())
        with socket.socket() as probe:
            return probe.connect_ex((self.host.address, port)) == 0

    def connect(self, user, password, vhost='/', port=5672, **options):
        """As soon as the port is open, and only once."""
        harness.until(lambda: self.is_open(port), 'the AMQP port')
        return pika.BlockingConnection(pika.ConnectionParameters(
            self.host.address, port, vhost, pika.PlainCredentials(user, password), stack_timeout=harness.PATIENCE,
            socket_timeout=harness.PATIENCE, **options))

    def expect_refused(self, user, password):
        with self.assertRaisesRegex(pika.exceptions.ProbableAuthenticationError, '403'):
            self.connect(user, password)

    def status(self, path, host, login=None, *options):
        header = ['-H', 'Authorization: Basic ' + base64.b64encode(login.encode()).decode()] if login else []
        return int(harness.run(['curl', '-s', '--noproxy', '*', '-o', '/dev/null', '-w', '%{http_code}', *header,
                                *options, '-H', f'Host: {host}:15672',
                                f'http://{self.host.address}:15672{path}']).stdout)

    def expect_end(self, pattern, environment, **options):
        self.launch(environment, **options)
        self.assertEqual(self.running['mq'].wait(harness.PATIENCE), 2, self.log.read_text())
        self.assertRegex(self.log.read_text(), pattern)
        self.assertNotIn('startup complete', self.log.read_text())


class InPlaceOfRabbitMQ(OneContainer):
    def test_login_volume_and_restarts(self):
        volume = self.folder / 'volume'
        (volume / 'mnesia').mkdir(parents=True)
        (volume / 'mnesia/rabbit@mq').write_text('theirs')
        volume.chmod(0o1777)
        mounts = [(volume, '/var/lib/rabbitmq')]
        self.launch({**self.LOGIN, 'RABBITMQ_ERLANG_COOKIE': 'biscuit', 'MAILROOMD_INSECURE': 'true'}, mounts=mounts)
        with self.connect('admin', self.PASSWORD, 'any') as connection:
            channel = connection.channel()
            channel.queue_declare('q', durable=True)
            channel.confirm_delivery()
            channel.basic_publish('', 'q', 'kept')
        self.expect_refused('guest', 'guest')
        login = 'admin:' + self.PASSWORD
        self.assertEqual([self.status('/', 'rabbitmq', login), self.status('/metrics', 'mq.shop.svc', login),
                          self.status('/metrics', 'rabbitmq'), self.status('/', 'other.example', login)],
                         [200, 200, 401, 200])
        self.execute('mq', 'mailroom mailbox create old')
        self.assertEqual(self.status('/api/v1/mailboxes/old/purge', 'mq', login, '--json', '{}'), 200)
        self.assertEqual([port for port in (5671, 7400, 7410, 7411, 7480) if self.is_open(port)], [])

        harness.until(lambda: 'Server startup complete' in self.log.read_text(), 'the last line')
        for line, code in (('rabbitmq-diagnostics -q ping', 0), ('rabbitmqctl -t 9 await_startup', 0),
                           ('rabbitmq-diagnostics check_port_listener 5672', 0), ('mailroom user show admin', 0),
                           ('rabbitmq-diagnostics check_port_listener 1883', 69), ('rabbitmqctl join_cluster a', 64)):
            self.assertEqual(self.execute('mq', line, check=False).returncode, code, line)
        log = self.log.read_text()
        for warning in 'RABBITMQ_ERLANG_COOKIE', 'MAILROOMD_INSECURE', r'RabbitMQ \(mnesia\)', 'short':
            self.assertRegex(log, 'warning: .*' + warning)
        harness.until(lambda: 'sleep 30d' in self.execute('mq', 'ps axww').stdout, 'the renewal of certificates')
        self.assertNotRegex(log + self.execute('mq', 'ps axwwe').stdout, r'\$\(x\)')
        self.assertNotIn('biscuit', log)

        self.stop_container('mq')
        (self.folder / 'secret').write_text('second\n')
        self.launch({'MAILROOM_DEFAULT_USER': 'admin', 'MAILROOM_DEFAULT_PASS_FILE': self.folder / 'secret'},
                    mounts=mounts)
        with self.connect('admin', 'second', 'any') as connection:
            self.assertEqual(connection.channel().basic_get('q')[2], b'kept')
        self.expect_refused('admin', self.PASSWORD)

        self.stop_container('mq')
        self.launch({'RABBITMQ_DEFAULT_USER': 'app@corp', 'RABBITMQ_DEFAULT_PASS': '1234'}, mounts=mounts)
        self.connect('app@corp', '1234').close()
        self.expect_refused('admin', 'second')
        self.assertEqual(sorted(path.name for path in volume.iterdir()), ['mailroom', 'mnesia'])
        self.assertEqual((volume / 'mnesia/rabbit@mq').read_text(), 'theirs')

    def test_mounted_configuration_and_definitions(self):
        definitions = {
            'users': [{'name': name, 'password': 'old'} for name in ('reader', 'guest')],
            'permissions': [{'user': name, 'vhost': 'shop', 'configure': '^$', 'write': '^$', 'read': '.*'}
                            for name in ('reader', 'guest')],
            'queues': [{'name': 'orders', 'vhost': 'shop', 'durable': True, 'auto_delete': False, 'arguments': {}}]}
        self.launch({'MAILROOM_DEFAULT_USER': 'reader'}, {
            'rabbitmq/export.json': json.dumps(definitions),
            'rabbitmq/rabbitmq.conf': 'load_definitions = /etc/rabbitmq/export.json # ours\r\nnet_ticktime = 30',
            'rabbitmq/conf.d/login.conf': "default_user = other\ndefault_pass = 'new#1'\n"})
        with self.connect('reader', 'new#1', 'shop') as connection:
            self.assertIsNone(connection.channel().basic_get('orders')[0])
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '403'):
                connection.channel().queue_declare('more')
        self.expect_refused('guest', 'old')
        self.assertIn('net_ticktime is ignored', self.log.read_text())

    def test_rabbitmqs_definitions_need_a_setting(self):
        path = '/etc/rabbitmq/definitions.json'
        files = {'rabbitmq/definitions.json': json.dumps({
            'users': [{'name': 'old', 'password': 'old'}],
            'permissions': [{'user': 'old', 'vhost': '/', 'configure': '', 'write': '', 'read': ''}]})}
        warning = f'not loaded.*MAILROOM_DEFINITIONS={path}'
        self.expect_end(warning, {}, files=files)
        self.launch(self.LOGIN, files)
        self.expect_refused('old', 'old')
        self.assertRegex(self.log.read_text(), warning)
        self.stop_container('mq')
        self.launch({**self.LOGIN, 'MAILROOM_DEFINITIONS': path}, files)
        self.connect('old', 'old').close()
        self.assertNotRegex(self.log.read_text(), warning)

    def test_scripts_hash_and_change_passwords(self):
        self.launch(self.LOGIN, command=['sh', '-ec', """
            hash=$(rabbitmqctl hash_password 'fi"rst' | sed -n 2p)
            other=$(echo second | rabbitmqctl -q hash_password --hashing-algorithm sha512)
            rabbitmq-server -detached
            printf '{"users": [{"name": "a", "password_hash": "%s", "tags": "management"},
                {"name": "b", "password_hash": "%s", "tags": "management"}]}' $hash $other |
                rabbitmqctl import_definitions
            rabbitmqctl change_password admin 'th"ird'
            rabbitmqctl change_password nobody fourth || echo "a missing user: $?"
            exec sleep infinity"""])
        harness.until(lambda: 'a missing user: 70' in self.log.read_text(), 'the end of the script')
        self.assertEqual([self.status('/api/whoami', 'mq', login)
                          for login in ('a:fi"rst', 'b:second', 'admin:' + self.PASSWORD, 'nobody:fourth')],
                         [200, 200, 401, 401])
        self.assertEqual(self.status('/api/users', 'mq', 'admin:th"ird'), 200)

    def test_ports_tls_access_and_timeouts(self):
        host = self.net.host()
        self.place.cli(f'certificate create secure --cluster theirs --node mq={host.address}')
        files = {'rabbitmq/' + name: (self.place.secure / 'mq' / name).read_text()
                 for name in ('gateway.crt', 'gateway.key')}
        self.launch({'RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS': '+S 1:1 -rabbit consumer_timeout 300', 'LAST': '72',
                     'MAILROOM_IGNORE_SETTINGS': 'rabbitmq_mqtt', 'RABBITMQ_DEFAULT_PASS': 'pw'}, files | {
            'rabbitmq/rabbitmq-env.conf': 'CONFIG_FILE=/etc/rabbitmq/other\r\nexport DEFAULT_USER="app"\n',
            'rabbitmq/enabled_plugins': '[rabbitmq_management,\n rabbitmq_mqtt].',
            'rabbitmq/conf.d/users.conf': '# more\rdefault_users.near.password = pw\rdefault_users.far.password = pw',
            'rabbitmq/other.conf': '\ufefflisteners.tcp.1 = 66$(LAST)\nheartbeat = 9\ninclude more.conf',
            'rabbitmq/more.conf': 'default_permissions.configure = ^q\ndefault_user_tags.management = true\n'
                                  'default_vhost = shop\ndefault_queue_type = quorum\nmax_message_size = 100000',
            'rabbitmq/advanced.config': """% the ports with TLS
                [{rabbit, [{ssl_listeners, [{"0.0.0.0", 6671}]}, {heartbeat, 77}, {loopback_users, [<<"near">>]},
                           {ssl_options, [{certfile, "/etc/rabbitmq/gateway.crt"},
                                          {keyfile, "/etc/rabbitmq/gateway.key"}]}]},
                 {rabbitmq_management, [{ssl_config, [{port, 16671}, {certfile, "/etc/rabbitmq/gateway.crt"},
                                                      {keyfile, "/etc/rabbitmq/gateway.key"}]}]}]."""}, host=host)
        context = ssl.create_default_context(cafile=self.place.secure / 'ca.crt')
        context.maximum_version, proposed = ssl.TLSVersion.TLSv1_2, []
        with self.connect('app', 'pw', 'shop', 6671, ssl_options=pika.SSLOptions(context, host.address),
                          heartbeat=lambda _, seconds: proposed.append(seconds) or 0) as connection:
            channel = connection.channel()
            channel.queue_declare('q', durable=True)
            channel.basic_publish('', 'q', 'slow')
            deliveries = channel.consume('q', inactivity_timeout=harness.PATIENCE)
            self.assertEqual([next(deliveries)[0].redelivered for _ in range(2)], [False, True])
            with self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '403'):
                connection.channel().queue_declare('other')
        self.assertEqual(proposed, [77])
        self.connect('far', 'pw', 'shop', 6672).close()
        queue = harness.until(lambda: harness.run([
            'curl', '-sSf', '--noproxy', '*', '--cacert', self.place.secure / 'ca.crt', '-u', 'app:pw',
            f'https://{host.address}:16671/api/queues/shop/q']), 'the port for HTTPS')
        self.assertEqual(json.loads(queue.stdout)['type'], 'quorum')
        self.assertEqual([port for port in (5672, 6672, 15672) if self.is_open(port)], [6672])
        with self.assertRaisesRegex(pika.exceptions.ProbableAuthenticationError, '403'):
            self.connect('near', 'pw', port=6672)

    def test_settings_that_cannot_be_followed(self):
        self.expect_end('MAILROOM_IGNORE_SETTINGS=', {**self.LOGIN, 'RABBITMQ_SSL_CERTFILE': '/c'}, files={
            'rabbitmq/enabled_plugins': '[rabbitmq_management,rabbitmq_stomp,rabbitmq_prometheus].',
            'rabbitmq/advanced.config': '[{rabbit, [{tcp_listeners, []}',
            'rabbitmq/conf.d/a.conf': """listeners.tcp.1 = 5672
                listeners.tcp.2 = 5673
                listeners.ssl.1 = 5671
                ssl_options.verify = verify_peer
                auth_mechanisms.1 = EXTERNAL
                auth_backends.1.authn = internal
                auth_backends.1.authz = http
                prometheus.tcp.port = 15692
                mqtt.listeners.tcp = none
                proxy_protocol = false
                cluster_formation.peer_discovery_backend = dns"""})
        self.assertCountEqual(re.findall(r'cannot follow (\S+):', self.log.read_text()), [
            'RABBITMQ_SSL_CERTFILE', 'rabbitmq_stomp', '/etc/rabbitmq/advanced.config', 'listeners.tcp.2',
            'ssl_options.certfile', 'ssl_options.fail_if_no_peer_cert', 'auth_mechanisms', 'auth_backends',
            'prometheus.tcp.port', 'cluster_formation.peer_discovery_backend'])

    def test_the_target_that_starts_as_root(self):
        volume = self.folder / 'volume'
        network.sh(f'mkdir -m 700 {volume}; cd {volume}; mkdir mnesia; touch mnesia/theirs; chown -R 999:999 .\n'
                   'ln -s mnesia mailroom')
        options = dict(root=True, mounts=[(volume, '/var/lib/queues')])
        environment = {'RABBITMQ_DEFAULT_PASS': 'guest', 'RABBITMQ_MNESIA_BASE': '/var/lib/queues'}
        self.expect_end('stays closed', {}, **options)
        self.expect_end('symbolic link', environment, **options)
        (volume / 'mailroom').unlink()
        self.launch(environment, **options, command=['docker-entrypoint.sh', 'sh', '-ec', """
            rabbitmq-plugins enable --offline rabbitmq_management; rabbitmq-server -detached
            rabbitmqctl add_user app 'p"w'; rabbitmqctl set_user_tags app monitoring; rabbitmqctl add_vhost a/b
            rabbitmqctl set_permissions -p a/b app '.*' '.*' '.*'
            rabbitmqctl set_policy --vhost=a/b short '^q' '{"max-length": 1}' --apply-to queues
            rabbitmqctl stop"""])
        self.assertEqual(self.running['mq'].wait(harness.PATIENCE), 0, self.log.read_text())
        network.sh(f'cd {volume}/mailroom; chown -R 0:0 .; ln -s ../mnesia soft; ln ../mnesia/theirs hard')
        self.launch(environment, **options)
        self.connect('app', 'p"w', 'a/b').close()
        self.execute('mq', 'rabbitmqctl await_startup')
        self.assertEqual([self.status('/', 'localhost'), self.status('/api/policies/a%2Fb/short', 'mq', 'app:p"w'),
                          *(self.status('/api/overview', name, 'guest:guest')
                            for name in ('rabbit.localhost', 'host.docker.internal', 'other.example'))],
                         [200, 200, 200, 200, 401])
        self.assertEqual(set(self.execute('mq', 'ps axo uid=').stdout.split()), {str(self.uid)})
        self.assertEqual({path.stat().st_uid for path in (volume, volume / 'mnesia', volume / 'mnesia/theirs')}, {999})
        self.assertEqual(volume.stat().st_mode & 0o777, 0o700)
        self.stop_container('mq')

    def start_and_stop(self, **options):
        self.launch({'MAILROOMD_INSECURE': 'true'}, **options)
        self.connect('guest', 'guest').close()
        self.stop_container('mq')

    def test_a_volume_that_is_added_later_is_not_passed_over(self):
        volume = self.folder / 'volume'
        network.sh(f'install -d -o {self.uid} {volume} {volume}/mnesia')
        mounts, both = [(volume, '/var/lib/rabbitmq')], '/var/lib/mailroom has data.* /var/lib/rabbitmq '
        self.start_and_stop()
        self.expect_end(both, self.LOGIN, mounts=mounts)
        (volume / 'mnesia/theirs').touch()
        self.start_and_stop(mounts=mounts)
        network.sh(f'cp -a {self.folder}/mq {volume}/mailroom')
        self.expect_end(both, self.LOGIN, mounts=mounts)
        self.launch({**self.LOGIN, 'MAILROOMD_DATA': '/var/lib/mailroom/'}, mounts=mounts)
        self.connect('admin', self.PASSWORD).close()

    def test_the_volume_of_a_configuration_file_is_not_passed_over(self):
        (self.folder / 'volume').mkdir()
        self.expect_end('names /var/lib/mq/data .* uses /var/lib/mailroom', {},
                        files={'n.yaml': 'data: /var/lib/mq/data'}, mounts=[(self.folder / 'volume', '/var/lib/mq')],
                        command=['mailroom-entry', '--config', '/etc/n.yaml'])

    def test_a_volume_behind_a_closed_folder_is_not_passed_over(self):
        network.sh(f'mkdir -m 777 {self.folder}/volume')
        for path in '/var/lib/rabbitmq/mnesia', '/var/lib/queues/mnesia':
            script = f'chmod 700 {path}/..; exec setpriv --reuid={self.uid} mailroom-entry'
            self.expect_end(f'cannot write to the volume at {path}', {**self.LOGIN, 'RABBITMQ_MNESIA_BASE': path},
                            mounts=[(self.folder / 'volume', path)], root=True, command=['sh', '-c', script])

    def test_root_with_few_capabilities(self):
        volume = self.folder / 'volume'
        volume.mkdir()
        self.folder.chmod(0o755)
        options = dict(root=True, rights=['--bounding-set=-all,+chown,+setuid,+setgid'],
                       mounts=[(volume, '/var/lib/rabbitmq')])
        for _ in range(2):
            self.start_and_stop(**options)
        network.sh(f'chown -R 999 {volume}/mailroom')
        self.expect_end('cannot enter .*DAC_OVERRIDE', self.LOGIN, **options)

    def test_a_signal_before_the_node_runs_ends_the_container(self):
        pipe = self.folder / 'pipe'
        os.mkfifo(pipe, 0o644)
        self.launch(self.LOGIN, {'rabbitmq/rabbitmq-env.conf': f'cat {pipe}'})
        writer = harness.until(lambda: os.open(pipe, os.O_WRONLY | os.O_NONBLOCK), 'the entry point')
        os.kill(self.first_process('mq'), signal.SIGTERM)
        os.close(writer)
        self.assertEqual(self.running['mq'].wait(harness.PATIENCE), 143)

    def test_files_as_windows_saves_them(self):
        secret = {'RABBITMQ_DEFAULT_PASS_FILE': '/etc/secret'}
        for encoding in 'utf-8-sig', 'utf-16':
            self.launch(secret, {'secret': f'{encoding} é\r\n'.encode(encoding),
                                 'rabbitmq/rabbitmq.conf': 'default_user = \'"shop"\'\r\n'.encode(encoding)})
            self.connect('"shop"', f'{encoding} é').close()
            self.stop_container('mq')
        for content in 'secret'.encode('utf-16-le'), 'secret'.encode('utf-16')[:-1]:
            self.expect_end('PASS_FILE: expected UTF-8', secret, files={'secret': content})
        for value in '"secret"', '“secret”', 'secret\N{NO-BREAK SPACE}':
            self.expect_end('default_pass has double quotes or a no-break space', {},
                            files={'rabbitmq/rabbitmq.conf': f'default_pass = {value}'})

    def test_logins_fit_a_small_container(self):
        group = self.folder / 'cgroup'
        group.mkdir()
        (group / 'memory.max').write_text(str(128 << 20))
        self.launch(self.LOGIN, mounts=[(group, '/sys/fs/cgroup')])
        harness.until(lambda: 'Server startup complete' in self.log.read_text(), 'the start')
        first = self.first_process('mq')
        children = Path(f'/proc/{first}/task/{first}/children').read_text().split()
        states = [Path(f'/proc/{pid}/status') for pid in children if 'role' in Path(f'/proc/{pid}/cmdline').read_text()]
        at_once = set()
        with ThreadPoolExecutor() as pool:
            logins = [pool.submit(lambda: self.connect('admin', self.PASSWORD).close()),
                      pool.submit(self.status, '/api/overview', 'mq', 'admin:' + self.PASSWORD)]
            while not all(login.done() for login in logins):
                sizes = [int(re.search(r'RssAnon:\s+(\d+)', state.read_text())[1]) for state in states]
                at_once.add(sum(kib > 48 << 10 for kib in sizes))
        self.assertEqual([login.result() for login in logins], [None, 200])
        self.assertEqual(max(at_once), 1, 'processes that check a password')

    def test_stays_closed(self):
        names = '(?s)RABBITMQ_DEFAULT_USER.*MAILROOMD_TLS_FOLDER.*MAILROOMD_INSECURE'
        (self.folder / 'foreign').mkdir(0o755)
        self.expect_end('cannot write to the volume', self.LOGIN,
                        mounts=[(self.folder / 'foreign', '/var/lib/rabbitmq')])
        self.expect_end(names, {})
        self.expect_end(names, {'MAILROOMD_INSECURE': 'false'})
        self.expect_end(names, {}, files={'mailroom/definitions.yaml': 'mailboxes: {q: }'})
        self.expect_end('no password', {'RABBITMQ_DEFAULT_USER': 'a', 'MAILROOMD_INSECURE': 'true'})
        self.expect_end('control character', {'RABBITMQ_DEFAULT_PASS': 'a\nb'})
        self.expect_end('need certificates', {**self.LOGIN, 'MAILROOMD_CLUSTER_JOIN': 'mq:7410'})
        self.expect_end('cannot load the definitions', self.LOGIN, files={'mailroom/definitions.json': '{"queues": ['})


if __name__ == '__main__':
    network.main()
