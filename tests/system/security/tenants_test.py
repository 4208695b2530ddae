# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""A tenant is alone: --vhost holds in every command, and a user learns nothing about another virtual host."""

import functools
import json
import re

import harness
from harness import until

KEEPS, REFUSES = True, False
# Every command, with arguments. Q is a queue, X an exchange, K a binding key, U a user, and V their virtual host.
# The order lets an administrator run one after the other.
COMMANDS = {
    'publish': (KEEPS, '{Q} text', '{K} text --exchange {X}'),
    'mailbox peek': (KEEPS, '{Q}', '{Q} --id {K}'),
    'mailbox export': (KEEPS, '{Q}'),
    'consume': (KEEPS, '{Q} --count 1'),
    'request': (KEEPS, '{Q} text --timeout 300ms'),
    'top': (KEEPS, '--once --every 500ms'),
    'explain': (KEEPS, '{Q}'),
    'events': (KEEPS, '', '--mailbox {Q}'),
    'mailbox create': (KEEPS, '{Q}2'),
    'mailbox list': (KEEPS, ''),
    'mailbox show': (KEEPS, '{Q}', '{Q}.aside', '{Q}/sub'),
    'mailbox update': (KEEPS, '{Q} --max-deliveries 7 --retain 1h'),
    'mailbox redrive': (KEEPS, '{Q} --to {Q}2'),
    'mailbox set-aside': (KEEPS, '{Q} --offset 0'),
    'mailbox import': (KEEPS, '{Q} saved.jsonl'),
    'mailbox purge': (KEEPS, '{Q} --key {K}', '{Q}'),
    'mailbox recover': (KEEPS, '{Q} --from n1 --accept-loss'),
    'mailbox release': (KEEPS, '{Q}'),
    'subscription create': (KEEPS, '{Q} more'),
    'subscription list': (KEEPS, '{Q}'),
    'subscription pause': (KEEPS, '{Q} more'),
    'subscription resume': (KEEPS, '{Q} more'),
    'subscription rewind': (KEEPS, '{Q} more --from 1h'),
    'subscription delete': (KEEPS, '{Q} more'),
    'exchange create': (KEEPS, '{X}2 --type fanout'),
    'exchange list': (KEEPS, ''),
    'exchange bind': (KEEPS, '{X} {Q} --key {K}'),
    'exchange unbind': (KEEPS, '{X} {Q} --key {K}'),
    'exchange delete': (KEEPS, '{X}'),
    'policy set': (KEEPS, 'rule . --max-deliveries 9'),
    'policy list': (KEEPS, ''),
    'policy delete': (KEEPS, 'rule'),
    'bench': (KEEPS, 'publish {Q}2 --count 1'),
    'definitions export': (KEEPS, ''),
    'definitions apply': (KEEPS, 'own.json'),
    'mailbox delete': (KEEPS, '{Q}'),
    'restore': (KEEPS, 'saved --yes'),
    'user create': (KEEPS, '{U}2 --consume vh.{V}.*'),
    'user permit': (KEEPS, '{U}2 a b c'),
    'user revoke': (KEEPS, '{U}2'),
    'vhost list': (KEEPS, ''),
    'vhost show': (KEEPS, '{V}'),
    'vhost update': (KEEPS, '{V} --max-queues 99'),
    'vhost delete': (KEEPS, '{V} --yes'),
    'vhost create': (KEEPS, '{V}'),
    'certificate create': (KEEPS, 'keys --cluster c --node a=localhost'),
    'certificate add': (KEEPS, 'keys --node b=localhost'),
    'certificate renew': (KEEPS, 'keys'),
    'certificate show': (KEEPS, 'keys/ca.crt'),
    'completion': (KEEPS, 'bash'),
    'backup': (REFUSES, 'other'),
    'cluster status': (REFUSES, ''),
    'cluster finish-upgrade': (REFUSES, ''),
    'cluster balance pause': (REFUSES, ''),
    'cluster balance resume': (REFUSES, ''),
    'site status': (REFUSES, ''),
    'site switch': (REFUSES, 'west'),
    'site promote': (REFUSES, 'west'),
    'node drain': (REFUSES, 'n1'),
    'node resume': (REFUSES, 'n1'),
    'node remove': (REFUSES, 'n1'),
    'node deaths': (REFUSES, 'n1'),
    'node reload': (REFUSES, 'n1'),
    'node upgrade': (REFUSES, 'n1'),
    'user list': (REFUSES, ''),
    'user show': (REFUSES, '{U}'),
    'user update': (REFUSES, '{U} --consume *'),
    'user delete': (REFUSES, '{U}'),
    'user key add': (REFUSES, '{U} --label more'),
    'user key remove': (REFUSES, '{U} first'),
    'connection list': (REFUSES, ''),
    'connection close': (REFUSES, 'n1/1'),
}
MAY_FAIL = {'request', 'mailbox set-aside', 'mailbox recover', 'mailbox release'}  # nothing gives them work
OWN = dict(V='shop', Q='orders', X='news', K='key', U='clerk')
SECRET = dict(V='secrethost', Q='secretqueue', X='secretexchange', K='secretkey', U='secretuser')
ABSENT = {letter: name.replace('secret', 'absent') for letter, name in SECRET.items()}


class Tenants(harness.Case):
    default_host = {**SECRET, 'V': '/', 'U': 'secretlocal'}

    def setUp(self):
        super().setUp()
        self.cluster = self.start(tls=True)
        self.populate(OWN)
        self.populate(SECRET)
        self.populate(self.default_host)

    def populate(self, names):
        lines = ('mailbox create {Q} --max-deliveries 3', 'exchange create {X} --type direct',
                 'exchange bind {X} {Q} --key {K}', 'publish {Q} {K}', 'policy set {Q} nothing --max-deliveries 5',
                 'user create {U}', 'user permit {U} .* .* .*')
        self.do(*(f'--vhost {{V}} {line}'.format(**names) for line in lines))

    def user(self, name):
        return harness.User(name, self.cluster.folder / f'{name}.credentials')

    def write(self, name, document):
        (self.cluster.folder / name).write_text(json.dumps(document))

    def prepare_files(self):
        self.do('backup saved', '--vhost shop mailbox export orders --file saved.jsonl')
        self.write('own.json', self.cluster.json('--vhost shop definitions export'))


class Option(Tenants):
    def others(self):
        """The definitions and messages outside shop."""
        return [(self.cluster.json(f'--vhost {host} definitions export'),
                 self.do(f'--vhost {host} mailbox peek secretqueue').stdout) for host in ('/', 'secrethost')]

    def test_every_command_keeps_within_the_host_or_refuses(self):
        listed = re.findall(r'^  ([a-z][-a-z]*(?: [-a-z]+)*)  ', self.do('--help').stdout, re.M)
        self.assertEqual(set(listed), set(COMMANDS))
        self.prepare_files()
        before = self.others()
        for command, (keeps, *forms) in COMMANDS.items():
            for form in forms[:1] if command == 'mailbox show' else forms:
                with self.subTest(command):
                    result = self.do(f'--vhost shop {command} {form.format(**OWN)}', check=False)
                    self.assertNotRegex(result.stdout + result.stderr, 'secret[a-z]')
                    if keeps:
                        self.assertIn(result.returncode, (0, 1, 3) if command in MAY_FAIL else (0,), result.stderr)
                    else:
                        self.assertEqual(result.returncode, 2)
                        self.assertRegex(result.stderr, '--vhost: .*leave the option out')
        self.assertEqual(self.others(), before)

    def refused(self, line, text):
        result = self.do(line, check=False)
        self.assertNotEqual(result.returncode, 0, line)
        self.assertIn(text, result.stderr)

    def test_arguments_that_reach_another_host(self):
        before = self.cluster.json('definitions export')
        self.refused('--vhost shop user create bob --consume *', "write --consume 'vh.shop.*'")
        self.refused('user create bob --publish * --vhost /', "write --publish '/*'")
        self.refused('--vhost shop user create bob --observe', 'all virtual hosts')
        self.refused('--vhost shop vhost delete secrethost --yes', 'another virtual host')
        self.refused('--vhost typo definitions export', 'has no definitions')
        for document in ({'mailboxes': {'jobs': {}}}, {'Mailboxes': {'vh.secrethost.jobs': {}}},
                         {'exchanges': {'all': {'type': 'fanout'}}}, {'vhosts': {'secrethost': {'max-queues': 0}}},
                         {'policies': [{'name': 'p', 'pattern': '.', 'max-deliveries': 2}]},
                         {'users': {'bob': {'admin': True}}},
                         {'rabbit_version': '4.1.0', 'queues': [{'name': 'jobs', 'vhost': '/', 'durable': True}]}):
            self.write('file.json', document)
            self.refused('--vhost shop definitions apply file.json', "is not within virtual host 'shop'")
        self.assertEqual(self.cluster.json('definitions export'), before)

        self.write('file.json', {'rabbit_version': '4.1.0', 'queues': [{'name': 'jobs', 'durable': True}]})
        self.do('--vhost shop definitions apply file.json', 'mailbox show vh.shop.jobs',
                '--vhost / user create bob --consume /*')


def routes():
    """The paths in the tables of both HTTP APIs, with placeholders as in COMMANDS."""
    sources = [harness.ROOT / 'broker/admin' / name for name in ('api/api.c', 'management/management.c')]
    patterns = [pattern for path in sources for pattern in re.findall(r'^    \{"([-\w/]+)",', path.read_text(), re.M)]
    assert {'v1/mailboxes', 'overview'} <= set(patterns)
    paths = {'/metrics', '/healthz', '/readyz'}
    for pattern in patterns:
        pattern = pattern.replace('v1/mailboxes/K', 'v1/mailboxes/vh.{V}.{Q}').replace('/V', '/{V}')
        pattern = pattern.replace('/e/N/T/N', '/e/{X}/q/{Q}').replace('/K', '/{K}')
        paths |= {'/api/' + pattern.replace('/N', '/' + name) for name in ('{Q}', '{X}', '{U}', 'n1')}
    return sorted(paths | {path + '?vhost={V}' for path in paths if '/v1/' in path and '{' not in path})


class Knowledge(Tenants):
    def setUp(self):
        super().setUp()
        self.tenants = self.make_tenants()
        self.do('--vhost secrethost subscription create secretqueue sub')
        neighbour = self.enterContext(self.cluster['n1'].pika(self.user('secretuser'), virtual_host='secrethost',
                                                              heartbeat=0))
        channel = neighbour.channel()
        channel.queue_declare('secretidle', durable=True)
        channel.basic_consume('secretidle', print, consumer_tag='secretconsumer')

    def make_tenants(self):
        rules = '--publish vh.shop.* --consume vh.shop.* --manage vh.shop.*'
        return [self.user('clerk'), self.cluster.user('native', rules)]

    def expect_nothing_learnt(self, ask, form):
        """The answer is the same whether the host and its objects exist or not, and has no further name."""
        answers = []
        for names in (SECRET, {**ABSENT, 'V': SECRET['V']}, ABSENT) if '{' in form else (ABSENT,):
            answer = ask(form.format(**names))
            for letter, name in names.items():
                answer = answer.replace(name, letter) if f'{{{letter}}}' in form else answer
            self.assertNotRegex(answer, 'secret[a-z]')
            answers.append(answer)
        self.assertEqual(answers, answers[:1] * len(answers))

    def test_commands(self):
        self.prepare_files()
        for tenant in self.tenants:
            def ask(line):
                result = self.do(line, check=False, user=tenant)
                return f'{result.returncode} {result.stdout} {result.stderr}'

            for command, (keeps, *forms) in COMMANDS.items():
                if command.startswith('certificate') or command in ('restore', 'definitions apply'):
                    continue  # they print what their files have
                for form in forms:
                    with self.subTest(tenant.name, command=command, form=form):
                        stored = form.replace('{Q}', 'vh.{V}.{Q}').replace('{X}', 'vh.{V}.{X}')
                        self.expect_nothing_learnt(ask, f'--json {command} {stored}')
                        if keeps and command not in ('top', 'completion'):
                            self.expect_nothing_learnt(ask, f'--vhost {{V}} {command} {form}')
                        if form != stored and self.default_host['Q'] == SECRET['Q']:
                            self.expect_nothing_learnt(ask, f'--vhost / {command} {form}')
            for line in 'explain', 'mailbox show', 'subscription list', 'mailbox peek':
                self.assertNotIn('secret', self.do(f'--json --vhost shop {line} orders', user=tenant).stdout)

    def test_routes(self):
        node = self.cluster['n1']
        until(lambda: 'secretconsumer' in node.http('/api/consumers')[1], 'the statistics')
        for tenant in self.tenants:
            def ask(path, **request):
                return '%d %s' % node.http(path, user=tenant, headers={'Content-Type': 'application/json'}, **request)

            self.assertIn('orders', ask('/api/queues'))
            for path in routes():
                with self.subTest(tenant.name, path=path):
                    self.assertNotIn('secret', ask(path.format(**OWN)))
                    if '{' in path:
                        self.expect_nothing_learnt(ask, path)
                        for method in 'POST', 'PUT', 'DELETE':
                            self.expect_nothing_learnt(functools.partial(ask, method=method, data=b'{}'), path)

    def test_a_publisher_whose_mailbox_is_bound_across_hosts(self):
        def publish(key, **options):
            return self.do(f'publish {key} text --exchange vh.secrethost.secretexchange', user=sender, **options)

        sender = self.cluster.user('sender', '--publish vh.shop.orders')
        self.assertIn('may not publish', publish('shared', check=False).stderr)
        self.do('mailbox purge vh.shop.orders',
                'exchange bind vh.secrethost.secretexchange vh.shop.orders --key shared')
        publish('shared')
        self.assertEqual(self.do('consume vh.shop.orders --count 1').stdout, 'text\n')
        self.assertEqual(publish('secretkey', check=False).stderr.replace('secretkey', 'absentkey'),
                         publish('absentkey', check=False).stderr)

        self.do('user update sender --publish vh.secrethost.secretexchange')
        until(lambda: publish('secretkey'), 'the right on the exchange')

    def test_no_copy_is_left_out_silently_across_hosts(self):
        user = self.cluster.user('apart', '--publish vh.shop.*')
        self.do('mailbox create vh.shop.mine', 'mailbox create vh.other.theirs')
        rows = [('topic', 'shop.#', 'bank.#', True), ('topic', 'shop.#', '#', False),
                ('topic', 'shop.new', '*.new', False),
                ('direct', 'shop.new', 'shop.newer', True), ('direct', 'shop.new', 'shop.new', False),
                ('fanout', 'a', 'b', False)]
        for number, (kind, own, other, works) in enumerate(rows):
            exchange = f'vh.other.x{number}'
            bind = f'exchange bind {exchange} --arguments {{}}'  # so that a fanout exchange takes a key too
            self.do(f'exchange create {exchange} --type {kind}', f'{bind} vh.shop.mine --key {own}',
                    f'{bind} vh.other.theirs --key {other}')
            result = self.do(f'publish shop.new text --exchange {exchange}', user=user, check=False)
            self.assertEqual(result.returncode == 0, works, (kind, own, other, result.stderr))
        self.assertEqual(self.do('mailbox peek vh.shop.mine').stdout, 'text\n' * 2)
        self.do('mailbox delete vh.shop.mine', 'vhost delete other --yes')


class KnowledgeInDefaultHost(Knowledge):
    default_host = {**OWN, 'V': '/', 'U': 'local'}

    def make_tenants(self):
        self.do('user update local --publish /* --consume /* --manage /*', 'user permit local .* .* .* --vhost shop')
        return [self.user('local')]


if __name__ == '__main__':
    harness.main()
