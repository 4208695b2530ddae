# SPDX-License-Identifier: Apache-2.0
"""Logins as programs have them: passwords, the operator's own certificate, TLS 1.2, secrets of containers."""

import os
import re
import signal
import socket
import ssl
import types

import pika
import proton

import harness

PASSWORD = 'correct: hörse/battery %41'


def login(name, password):
    return types.SimpleNamespace(name=name, secret=password)


def save(cluster, name, content, mode=0o600):
    """A credentials file, as the `user` of a command."""
    path = cluster.folder / name
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    path.chmod(mode)
    return types.SimpleNamespace(credentials=path)


def shown_name(port, authority, host, newest=ssl.TLSVersion.TLSv1_3):
    """The common name of the certificate that a port shows, and the version of TLS."""
    context = ssl.create_default_context(cafile=authority)
    context.maximum_version = newest
    context.set_alpn_protocols(['mailroom/1', 'http/1.1'])
    with socket.create_connection(('127.0.0.1', port), harness.PATIENCE) as plain:
        with context.wrap_socket(plain, server_hostname=host) as secured:
            return dict(part[0] for part in secured.getpeercert()['subject'])['commonName'], secured.version()


class Logins(harness.Case):
    shared = dict(tls=True)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def with_password(self, name, password):
        text = f'cluster test\nuser {name}\n' + (f'password {password}\n' if password else '')
        return save(self.cluster, name, text + (self.cluster.secure / 'ca.crt').read_text())

    def test_a_password_works_on_every_port(self):
        self.cluster.cli('user create ann --password --observe --publish ann --manage ann', input=PASSWORD + '\r\n')
        self.assertFalse((self.cluster.folder / 'ann.credentials').exists())
        self.cluster.cli('mailbox create ann', user=self.with_password('ann', PASSWORD))
        self.cluster.cli('publish ann native', user=self.with_password('ann', None),
                         env={'MAILROOM_PASSWORD': PASSWORD})
        with self.node.pika(login('ann', PASSWORD)) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish('', 'ann', '0-9-1')
        connection = self.node.proton(login('ann', PASSWORD))
        connection.create_sender('ann').send(proton.Message('1.0', user_id=b'ann'))
        connection.close()
        self.assertEqual([m['body'] for m in self.cluster.consume('ann', 3)], ['native', '0-9-1', '1.0'])
        self.assertEqual(self.node.http('/metrics', login('ann', PASSWORD))[0], 200)
        self.assertEqual(self.node.http('/metrics', login('ann', PASSWORD[:-1]))[0], 401)
        self.assertNotIn('battery', self.node.log())

    def test_a_new_password_replaces_the_old_one(self):
        self.cluster.cli('user create bob --password --admin', input=PASSWORD)
        self.cluster.cli('user create by-bob', user=self.with_password('bob', PASSWORD))
        connection = self.node.pika(login('bob', PASSWORD))
        self.cluster.cli('user update bob --password', input='another long password')
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320.*password'):
            connection.sleep(harness.PATIENCE)
        with self.assertRaises(pika.exceptions.ProbableAuthenticationError):
            self.node.pika(login('bob', PASSWORD))
        self.node.pika(login('bob', 'another long password')).close()
        for name in ('bob', 'nobody'):
            refused = self.cluster.cli('mailbox list', user=self.with_password(name, PASSWORD), check=False)
            self.assertIn('unknown user or wrong credentials', refused.stderr)
        self.cluster.cli('user key remove bob password')
        self.assertEqual(self.cluster.json('user show bob')['keys'], [])

    def test_exclusive_queues_end_when_their_process_stops(self):
        connection = self.node.pika()
        connection.channel().queue_declare(self.name, exclusive=True)
        self.cluster.cli('node upgrade n1 --close-connections')
        harness.until(lambda: self.name not in self.cluster.cli('mailbox list').stdout,
                      'its end, before that of a lost owner', timeout=8)

    def test_unfit_passwords_are_refused(self):
        for typed, cause in (('', 'standard input'), ('ü' * 11, 'at least 12'), ('x' * 999, 'at most 256'),
                             ('ends with a space ', 'space'), ('has a\ttab in it', 'control')):
            self.assertIn(cause, self.cluster.cli('user create eve --password', input=typed, check=False).stderr)
        self.assertNotIn('eve', self.cluster.cli('user list').stdout)

    def test_doubtful_options(self):
        self.assertIn('regular expression', self.cluster.cli('user create dots --publish .*').stderr)
        self.assertEqual(self.cluster.cli('user update dots --publish a.*').stderr, '')
        with self.assertRaisesRegex(harness.Failed, 'exit 2'):
            self.cluster.cli('user key add dots --label k --expires 2099-02-31')

    def test_passwords_as_people_save_them(self):
        password = 'grüne Wiese am Bach'
        for encoding in 'utf-8-sig', 'utf-16':
            self.cluster.cli(f'user create {encoding} --observe --password', input=f'{password}\r\n'.encode(encoding))
            text = re.sub(r'^user .*', f'user {encoding}', self.cluster.admin.credentials.read_text(), flags=re.M)
            text = re.sub(r'^secret .*', f'password {password}', text, flags=re.M)
            self.cluster.cli('mailbox list', user=save(self.cluster, 'saved', text.encode(encoding), 0o600))
        with self.assertRaisesRegex(harness.Failed, 'save it as UTF-8'):
            self.cluster.cli('user create unmarked --password', input=password.encode('utf-16-le'))

    def test_credentials_as_people_save_them(self):
        text = self.cluster.admin.credentials.read_text()
        spaced = re.sub(r'^(user|secret|cluster) ', r'\1 \t ', text, flags=re.M).replace('\n', ' \n  ')
        for name, content in (('windows', ('\ufeff' + text).replace('\n', '\r\n')), ('spaced', spaced),
                              ('wide', text.encode('utf-16'))):
            self.cluster.cli('user create', name, user=save(self.cluster, name, content, 0o440))
            self.cluster.cli(f'--credentials {name}.credentials mailbox list')
        self.cluster.cli('--credentials /dev/stdin user create piped', input=text)
        self.cluster.cli('--credentials /dev/stdin bench both piped --count 10 --publishers 2', input=text)
        for mode in (0o644, 0o660):
            refused = self.cluster.cli('mailbox list', user=save(self.cluster, 'open', text, mode), check=False)
            self.assertIn('chmod 600', refused.stderr)

    def test_tls_1_2_is_refused_by_default_and_the_log_names_the_setting(self):
        for port in (self.node.admin_port, self.node.amqp_port):
            with self.assertRaises(OSError):
                shown_name(port, self.cluster.secure / 'ca.crt', 'localhost', ssl.TLSVersion.TLSv1_2)
        harness.until(lambda: 'tls.min_version' in self.node.log(), 'the cause in the log')


class OwnCertificate(harness.Case):
    """A chain of RSA certificates from OpenSSL, for mq.example and 127.0.0.1."""

    @classmethod
    def issue(cls, name, issuer, days, *extensions):
        signer = ['-CA', f'{issuer}.crt', '-CAkey', f'{issuer}.key'] if issuer else []
        harness.run(['openssl', 'req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-keyout', f'{name}.key', '-out',
                     f'{name}.crt', '-subj', f'/CN={name}', '-days', days, *signer,
                     *(word for extension in extensions for word in ('-addext', extension))], cwd=cls.cluster.folder)

    @classmethod
    def install(cls, name, days):
        folder = cls.cluster.folder
        cls.issue(name, 'middle', days, 'basicConstraints=CA:false', 'subjectAltName=DNS:mq.example,IP:127.0.0.1')
        (folder / 'chain').write_text((folder / f'{name}.crt').read_text() + (folder / 'middle.crt').read_text())
        os.replace(folder / f'{name}.key', folder / 'chain.key')

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(harness.Cluster(tls=True, start=False))
        cls.node, folder = cls.cluster['n1'], cls.cluster.folder
        cls.root, cls.own = folder / 'root.crt', cls.cluster.secure / 'ca.crt'
        cls.ports = (cls.node.client_port, cls.node.amqp_port, cls.node.admin_port)
        cls.issue('root', None, 99, 'keyUsage=keyCertSign')
        cls.issue('middle', 'root', 99, 'keyUsage=keyCertSign')
        cls.install('public', 90)
        for key in folder.rglob('*.key'):
            key.chmod(0o640)
        administrators = cls.cluster.secure / 'n1/administrators'
        administrators.write_bytes(administrators.read_text().replace('\n', ' \r\n').encode('utf-16'))
        cls.node.configure({'tls': {'min_version': '1.2',
                                    'clients': {'certificate': folder / 'chain', 'key': folder / 'chain.key'}}})
        cls.cluster.start()

    def test_every_port_chooses_by_name(self):
        for port in self.ports:
            self.assertRegex(shown_name(port, self.root, 'mq.example')[0], '^public')
            for host in ('localhost', '127.0.0.1'):
                self.assertRegex(shown_name(port, self.own, host)[0], '^n1 ')

    def test_credentials_may_name_its_root(self):
        text = self.cluster.admin.credentials.read_text().split('-----BEGIN')[0] + self.root.read_text()
        user = save(self.cluster, 'public.credentials', text)
        self.cluster.cli('cluster status', user=user)
        refused = self.cluster.cli(f'--server localhost:{self.node.client_port} cluster status', user=user, check=False)
        self.assertRegex(refused.stderr, 'not accepted.*name')

    def test_tls_1_2_can_be_allowed(self):
        for port in self.ports[1:]:
            for authority, host in ((self.root, 'mq.example'), (self.own, 'localhost')):
                self.assertEqual(shown_name(port, authority, host, ssl.TLSVersion.TLSv1_2)[1], 'TLSv1.2')
        context = ssl.create_default_context(cafile=self.root)
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        with self.node.pika(ssl_options=pika.SSLOptions(context, 'mq.example')) as connection:
            self.assertEqual(connection.channel().queue_declare('old-runtime').method.message_count, 0)
        with self.assertRaises(OSError):
            shown_name(self.node.client_port, self.own, 'localhost', ssl.TLSVersion.TLSv1_2)

    def test_it_is_renewed_and_its_end_is_shown(self):
        self.install('public-next', 5)
        self.node.signal(signal.SIGHUP, 'supervisor')
        for port in self.ports:
            harness.until(lambda: shown_name(port, self.root, 'mq.example')[0] == 'public-next', 'the new certificate')
        harness.until(lambda: 4 < self.cluster.json('cluster status')['nodes'][0]['certificate_s'] / 86400 <= 5,
                      'its end in the status')


if __name__ == '__main__':
    harness.main()
