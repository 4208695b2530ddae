#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""No certificate that a node depends on expires unannounced, and refused files are reported until they are fit."""

import json
import re
import shutil
import socket
import ssl
import time

import harness
import faulty_storage
from harness import until

DAY, EC = 86400, 'ec -pkeyopt ec_paramgen_curve:P-256'
ROLES = ('cluster', 'gateway', 'admin')
AUTHORITY = 'basicConstraints=critical,CA:true\nkeyUsage=critical,keyCertSign'
SERVER = 'basicConstraints=CA:false\nextendedKeyUsage=serverAuth,clientAuth\nsubjectAltName='
SIGNER = ('[ca]\ndefault_ca=c\n[c]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\ndefault_md=default\npolicy=p\n'
          '[p]\ncommonName=supplied\n')


class Case(harness.Case):
    def prepare(self, count=1):
        self.cluster = self.start(count, tls=True, start=False)
        self.node, self.work = self.cluster['n1'], self.cluster.folder
        self.tls = self.cluster.secure / 'n1'

    def issue(self, name, by, days, extensions=AUTHORITY, key=EC, subject=None):
        """Writes NAME.crt and NAME.key. With negative days, the certificate has expired."""
        for file, text in ('signer', SIGNER), ('index', ''), ('extensions', extensions + '\n'):
            (self.work / file).write_text(text)
        start, end = (time.strftime('%Y%m%d%H%M%SZ', time.gmtime(time.time() + d * DAY)) for d in (-9, days))
        signer = f'-cert {by}.crt -keyfile {by}.key' if by else f'-selfsign -keyfile {name}.key'
        for line in (f'req -new -newkey {key} -nodes -keyout {name}.key -out request -subj /CN={subject or name}',
                     f'ca -batch -notext -config signer {signer} -in request -out {name}.crt -extfile extensions '
                     f'-startdate {start} -enddate {end}'):
            harness.run(['openssl', *line.split()], cwd=self.work)

    def joined(self, *names):
        return ''.join((self.work / f'{name}.crt').read_text() for name in names)

    def trust(self, *roots):
        (self.tls / 'ca.crt').write_text(self.joined(*roots))
        (self.cluster.secure / 'ca.crt').write_text(self.joined(*roots))
        credentials = self.cluster.admin.credentials
        credentials.write_text(credentials.read_text().split('-----BEGIN')[0] + self.joined(*roots))

    def issue_node(self, by, chain=(), **days):
        for role in ROLES:
            names = f'URI:mailroom://test/node/n1/{role},IP:{self.node.address}'
            self.issue(role, by, days.get(role, 365), SERVER + names)
            (self.tls / f'{role}.crt').write_text(self.joined(role, *chain))
            shutil.copy(self.work / f'{role}.key', self.tls)

    def serve_own(self, days, middle_days=900):
        """A certificate of tls.clients, from an authority that the node does not know."""
        self.issue('public', None, 900)
        self.issue('middle', 'public', middle_days)
        self.issue('site', 'middle', days, SERVER + 'DNS:mq.example')
        (self.work / 'chain').write_text(self.joined('site', 'middle'))
        shutil.copy(self.work / 'site.key', self.work / 'chain.key')
        self.node.configure({'tls': {'clients': {'certificate': self.work / 'chain', 'key': self.work / 'chain.key'}}})

    def first_end(self):
        node = self.cluster.json('cluster status')['nodes'][0]
        return round((node['certificate_s'] or 0) / DAY), node['certificate_file']


class Ends(Case):
    def setUp(self):
        super().setUp()
        self.prepare()

    def expect(self, days, file):
        self.cluster.start()
        until(lambda: self.first_end() == (days, file), 'the first end')
        left = until(lambda: self.node.metric('mailroom_certificate_expires_seconds', role='gateway'), 'the metric')
        ends_at = self.node.metric('mailroom_certificate_end_time_seconds', file=file)
        self.assertEqual((round(left / DAY), round((ends_at - time.time()) / DAY)), (days, days))
        status, text = self.node.http('/api/health/checks/certificate-expiration/7/days')
        warned = f'Its file is {file}' in self.cluster.cli('cluster status').stdout
        logged = re.search(r'certificate (in|of) \S+ expires on', self.node.log()) is not None
        self.assertEqual((status, json.loads(text).get('file'), warned, logged),
                         (503, file, True, True) if days < 7 else (200, None, False, False))

    def test_an_intermediate(self):
        self.issue('root', None, 3650)
        self.issue('issuing', 'root', 2)
        self.issue_node('issuing', ['issuing'])
        self.trust('root')
        self.expect(2, 'cluster.crt')

    def test_the_root(self):
        self.issue('root', None, 3)
        self.issue('issuing', 'root', 900)
        self.issue_node('issuing', ['issuing'])
        self.trust('root')
        self.expect(3, 'ca.crt')

    def test_the_certificate_of_the_amqp_port(self):
        self.issue('root', None, 3650)
        self.issue_node('root', admin=4)
        self.trust('root')
        self.expect(4, 'admin.crt')

    def test_the_chain_for_clients(self):
        self.serve_own(90, middle_days=5)
        self.expect(5, 'tls.clients.certificate')

    def test_unused_authorities_do_not_count(self):
        self.issue('earlier', None, 1, subject='root')
        self.issue('other', None, 2)
        self.issue('root', None, 3650)
        self.issue_node('root', gateway=100)
        self.trust('root', 'earlier', 'other')
        self.expect(100, 'gateway.crt')

    def test_renew_says_when_its_authority_ends_first(self):
        self.assertEqual(self.cluster.cli('certificate renew', self.cluster.secure).stderr, '')
        for key in EC, 'ed25519', 'rsa:2048':
            self.issue('short', None, 40, key=key)
            for suffix in 'crt', 'key':
                shutil.copy(self.work / f'short.{suffix}', self.cluster.secure / f'ca.{suffix}')
            self.assertRegex(self.cluster.cli('certificate renew', self.cluster.secure).stderr, r'ca\.crt ends on 20')
            harness.run([self.node.program, '--check-config', self.node.config_file])
        self.expect(40, 'ca.crt')

    def test_an_expired_certificate_for_clients_stops_neither_start_nor_renewal(self):
        self.serve_own(-1)
        self.assertIn('expired on', harness.run([self.node.program, '--check-config', self.node.config_file]).stderr)
        self.cluster.start()
        until(lambda: self.first_end() == (0, 'tls.clients.certificate'), 'the warning')
        self.cluster.cli('certificate renew', self.cluster.secure)
        until(lambda: 'new certificates are in use' in self.node.log(), 'the renewal')
        self.cluster.cli('certificate renew', self.cluster.secure)
        self.cluster.cli('node reload n1')

    def test_an_expired_certificate_for_clients_replaces_no_valid_one(self):
        self.serve_own(90)
        self.cluster.start()
        self.serve_own(-1)
        until(lambda: 'stay in use: tls.clients: the certificate expired' in self.node.log(), 'the refusal')
        self.assertIn('the certificate expired', self.cluster.cli('node reload n1', check=False).stderr)
        self.assertEqual(self.first_end(), (90, 'tls.clients.certificate'))

    def test_an_expired_certificate_for_clients_hides_no_end_of_the_nodes_own(self):
        self.issue('root', None, 3650)
        self.issue_node('root', cluster=2)
        self.trust('root')
        self.serve_own(-1)
        self.cluster.start()
        until(lambda: 'a certificate in cluster.crt of node n1' in self.cluster.cli('cluster status').stdout, 'both')
        self.assertEqual(self.first_end(), (0, 'tls.clients.certificate'))
        self.assertIn('a certificate in cluster.crt expires', self.node.log())
        ends_at = self.node.metric('mailroom_certificate_end_time_seconds', file='cluster.crt')
        self.assertEqual(round((ends_at - time.time()) / DAY), 2)

    def test_a_key_inside_a_certificate_file_changes_nothing(self):
        self.issue('root', None, 3650)
        self.issue_node('root', gateway=4)
        self.trust('root')
        for role in ROLES:
            file = self.tls / f'{role}.crt'
            file.write_text((self.tls / f'{role}.key').read_text() + file.read_text())
        self.expect(4, 'gateway.crt')

    def test_every_port_takes_the_larger_curves(self):
        self.cluster.start()
        for curve in 'secp384r1', 'secp521r1':
            context = self.cluster.ssl_context()
            context.minimum_version = ssl.TLSVersion.TLSv1_3
            context.set_ecdh_curve(curve)
            for port in self.node.amqp_port, self.node.admin_port, self.node.client_port:
                with socket.create_connection((self.node.address, port), harness.PATIENCE) as plain, \
                        context.wrap_socket(plain, server_hostname=self.node.address) as secure:
                    self.assertEqual(secure.version(), 'TLSv1.3')

    def test_the_amqp_port_announces_the_end_of_tls(self):
        self.cluster.start()
        context = self.cluster.ssl_context()
        context.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
        with socket.create_connection((self.node.address, self.node.amqp_port), harness.PATIENCE) as plain, \
                context.wrap_socket(plain, server_hostname=self.node.address, suppress_ragged_eofs=False) as secure:
            secure.sendall(b'AMQP\0\0\0\0')
            self.assertEqual(secure.makefile('rb').read()[:4], b'AMQP')

    def test_a_host_name_with_an_underscore_is_explained(self):
        made = harness.run([harness.MAILROOM, 'certificate', 'add', self.cluster.secure, '--node', 'n2=a,b_c'])
        self.assertRegex(made.stderr, 'b_c: .* underscore')
        self.cluster.start()
        with socket.create_connection((self.node.address, self.node.amqp_port), harness.PATIENCE) as plain, \
                self.assertRaises(ssl.SSLError):
            self.cluster.ssl_context().wrap_socket(plain, server_hostname='b_c')
        until(lambda: 'without an underscore' in self.node.log(), 'the reason')


class UnreadableFiles(Case):
    def test_an_io_error_is_no_wrong_configuration(self):
        """systemd starts a node again after the exit code 1, but not after 2."""
        def exit_code(file):
            return harness.run([node.program, '--check-config', file], check=False, env=node.env).returncode
        self.prepare()
        node = self.node
        shutil.copytree(self.tls, node.data / 'tls')
        node.configure({'tls': {'folder': node.data / 'tls'}})
        storage = faulty_storage.Storage(node)
        storage.set(reads=faulty_storage.FAIL)
        self.assertEqual(exit_code(node.config_file), 1)
        storage.set()
        self.assertEqual(exit_code(node.config_file), 0)
        self.assertEqual(exit_code('/proc/self/mem'), 1)  # reading its first byte fails with EIO
        (node.data / 'tls/ca.crt').unlink()
        self.assertEqual((exit_code(node.config_file), exit_code(node.folder / 'missing.yaml')), (2, 2))


class RefusedFiles(Case):
    def obstacles(self, asked=None):
        warnings = (asked or self.cluster).json('cluster status')['warnings']
        return {w['subject']: w['text'] for w in warnings if w['kind'] == 'would-not-start'}

    def test_a_wrong_mode_on_all_nodes_is_shown_until_it_is_corrected(self):
        self.prepare(3)
        self.cluster.start()
        keys = [self.cluster.secure / node.name / 'gateway.key' for node in self.cluster.nodes]
        for key in keys:
            key.chmod(0o644)
        until(lambda: len(self.obstacles(self.node)) == 3, 'the warnings')
        self.assertRegex(self.obstacles(self.node)['n2'], r'chmod 600 \S+/n2/gateway.key')
        self.node.kill('controller')
        until(lambda: len(self.obstacles(self.node)) == 3, 'the warnings of a new controller')
        self.do('mailbox create jobs', 'publish jobs still-served')
        for key in keys:
            key.chmod(0o600)
        until(lambda: not self.obstacles(self.node), 'the end of the warnings')

    def test_a_folder_that_was_away(self):
        self.prepare()
        self.cluster.start()
        self.tls.rename(self.work / 'away')
        self.assertIn('No such file', until(self.obstacles, 'the warning')['n1'])
        (self.work / 'away').rename(self.tls)
        until(lambda: not self.obstacles(), 'the end of the warning')

    def test_a_key_of_another_certificate(self):
        self.prepare()
        self.cluster.start()
        shutil.copy(self.tls / 'admin.key', self.tls / 'cluster.key')
        self.assertIn('does not belong', until(self.obstacles, 'the warning')['n1'])
        self.cluster.cli('certificate renew', self.cluster.secure)
        until(lambda: not self.obstacles() and 'in use are valid until 20' in self.node.log(), 'the renewal')

    def test_only_a_configuration_that_would_not_start(self):
        self.cluster = self.start()
        node = self.cluster['n1']
        good = node.config_file.read_text()
        node.config_file.write_text('colour: blue\n')
        self.assertNotEqual(self.do('node reload n1', check=False).returncode, 0)
        self.assertIn('colour', until(self.obstacles, 'the warning')['n1'])
        node.config_file.write_text(good)
        node.configure({'run': str(node.folder / 'elsewhere')})
        self.assertIn('restart', self.do('node reload n1', check=False).stderr)
        until(lambda: not self.obstacles(), 'the end of the warning')


if __name__ == '__main__':
    harness.main()
