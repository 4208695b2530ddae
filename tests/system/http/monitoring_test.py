# SPDX-License-Identifier: Apache-2.0
"""The admin port: its manual is complete, its values are true, and changes need a user with the right."""

import json
import re
import signal
import types

import harness

MANUAL = 'docs/monitoring.md'
EVENTS = 'docs/reference/states.md'


def documented(page, heading):
    """The code in the first column of the tables in a section."""
    section = (harness.ROOT / page).read_text().split(f'\n## {heading}\n')[1].split('\n## ')[0]
    return {word for cell in re.findall(r'^\| (`.*?) \|', section, re.M) for word in re.findall('`(.*?)`', cell)}


class Monitoring(harness.Case):
    shared = dict(count=3, tls=True)

    def post(self, action, body, user=None, **headers):
        headers = {'Content-Type': 'application/json', **{k.replace('_', '-'): v for k, v in headers.items()}}
        return self.cluster['n1'].http(f'/api/v1/mailboxes/{self.name}/{action}', user, headers, data=body.encode())[0]

    def test_every_metric_is_documented(self):
        self.cluster.cli('mailbox create', self.name)
        self.cluster.cli('publish --delay 1h', self.name, 'a', 'b')
        self.cluster.cli('subscription pause', self.name, 'default')

        def complete_page():
            page = self.cluster.controller().http('/metrics')[1]
            return (f'scheduled_messages{{mailbox="{self.name}"}} 2' in page and
                    f'paused{{mailbox="{self.name}",subscription="default"}} 1' in page and page)
        page = harness.until(complete_page)
        listed = documented('docs/reference/metrics.md', 'Metrics')
        self.assertEqual(set(re.findall(r'^# TYPE mailroom_(\w+)', page, re.M)), listed)
        self.assertEqual(set(re.findall(r'^# HELP mailroom_(\w+) \S', page, re.M)), listed)
        self.assertLessEqual(documented(MANUAL, 'Metrics'), listed)
        alerts = (harness.ROOT / 'deploy/monitoring/alerts.yaml').read_text()
        self.assertLessEqual(set(re.findall(r'mailroom_(\w+)', alerts)), listed)

    def test_every_event_and_route_is_documented(self):
        events = (harness.ROOT / 'proto/base/events.h').read_text()
        self.assertEqual(set(re.findall(r'X\(\w+, "(.*?)"', events)), documented(EVENTS, 'Events'))
        table = (harness.ROOT / 'broker/admin/api/api.c').read_text().split('routes[] = {')[1].split('};')[0]
        rows = re.findall(r'\{"v1/(.*?)", \{.*?\}, (\.post)?', table)
        routes = {f'{"POST" if post else "GET"} {path.replace("/K", "/NAME")}' for path, post in rows}
        self.assertEqual(routes | {'GET node'}, documented('docs/reference/json-api.md', 'JSON API'))
        self.cluster.cli('mailbox create n1')
        for method, path in map(str.split, routes):
            status = 200 if f'GET {path}' in routes else 405
            harness.until(lambda: self.cluster['n1'].http('/api/v1/' + path.replace('NAME', 'n1'))[0] == status, path)

    def test_a_scrape_says_that_it_lacks_rights(self):
        hosts = {'blind': [], 'partial': ['/'], 'everywhere': ['/', 'payroll']}
        self.cluster.cli('definitions apply -', input=json.dumps({
            'users': [dict(name=name, password='a long password', tags=['monitoring']) for name in hosts],
            'permissions': [dict(user=name, vhost=host, configure='', write='', read='')
                            for name in hosts for host in hosts[name]],
            'queues': [dict(name='wages', vhost='payroll')]}))
        blind, partial, everywhere = (types.SimpleNamespace(name=name, secret='a long password') for name in hosts)

        def scrape(user):
            return self.cluster.controller().http('/metrics', user)[1]
        for user in self.cluster.user('prometheus', '--observe'), everywhere:
            page = harness.until(lambda: 'wages' in (text := scrape(user)) and text, 'the mailbox')
            self.assertIn('\nmailroom_scrape_lacks_rights 0\n', page)
        for user in blind, partial:
            page = harness.until(lambda: '\nmailroom_scrape_lacks_rights 1\n' in (text := scrape(user)) and text)
            self.assertNotRegex(page, 'payroll|wages')

    def test_certificate_expiry_is_in_seconds(self):
        left = self.cluster['n1'].metric('mailroom_certificate_expires_seconds', role='gateway')
        self.assertAlmostEqual(left, 365 * 86400, delta=86400)

    def test_changes_need_the_right_and_our_page(self):
        self.cluster.cli('mailbox create', self.name)
        user = self.cluster.user('publisher', f'--observe --publish {self.name}')
        self.assertEqual([self.post('publish', '{"body": "kept"}', user) for _ in range(2)], [200, 200])
        for action in 'purge', 'pause', 'resume', 'redrive':
            self.assertEqual(self.post(action, '{}', user), 403, action)
        self.assertEqual(self.post('purge', '{}', Authorization=''), 401)
        self.assertEqual(self.post('purge', '{}', Origin='https://other.test'), 403)
        self.assertEqual(self.post('purge', '{}', Sec_Fetch_Site='same-site'), 403)
        self.assertEqual(self.post('purge', '{}', Content_Type='text/plain'), 415)
        self.assertEqual(self.post('purge', '{"count": 1}'), 400)
        self.assertEqual(self.post('publish', '{"body": "x", "delay": "1h"}'), 400)
        self.assertEqual(self.post('publish', json.dumps({'body': 'x' * 300000})), 413)
        self.assertEqual(self.cluster.cli('mailbox peek', self.name).stdout, 'kept\nkept\n')

    def test_node_that_is_cut_off_suggests_no_loss(self):
        self.cluster.cli('mailbox create', self.name)
        alone, *others = self.cluster.nodes
        users = None, self.cluster.user('consumer', f'--consume {self.name}')
        self.addCleanup(self.cluster.wait)
        for node in others:
            node.signal(signal.SIGSTOP)
            self.addCleanup(node.signal, signal.SIGCONT)
        harness.until(lambda: alone.json('cluster status')['cut_off'] and alone.http('/readyz')[0] == 503)
        for user in users:
            text = alone.cli('explain', self.name, user=user).stdout
            self.assertRegex(text, '(?s)(?=.*cut off).*another node')
            self.assertNotRegex(text, 'mailbox recover|nothing is stuck')
        self.assertNotIn("user 'consumer' may not", alone.log())


class RulesForRabbitMQ(harness.Case):
    def test_real_scrapes_give_the_numbers_of_the_management_api(self):
        cluster = self.start(3)
        cluster.cli('mailbox create plain --partitions 3')
        cluster.cli('subscription create plain audit')
        cluster.cli('publish plain a b c d')
        odd = 'celery@web "ü" $1'
        channel = cluster['n2'].pika(virtual_host='shop').channel()
        channel.confirm_delivery()
        channel.queue_declare(odd, durable=True)
        for _ in range(3):
            channel.basic_publish('', odd, 'x')
        channel.basic_qos(prefetch_count=1)
        next(channel.consume(odd))

        def complete_pages():
            pages = {node.name: node.http('/metrics')[1] for node in cluster.nodes}
            wanted = (r'leased_messages\{mailbox="vh.shop.*\} 1', r'waiting_messages\{mailbox="vh.shop.*\} 2',
                      r'waiting_messages\{mailbox="plain",subscription="audit"\} 4')
            text = ''.join(pages.values())
            return text.count('\nmailroom_mailboxes ') == 1 and all(re.search(line, text) for line in wanted) and pages
        series = [{'series': f'{name}{{job="mq",instance="{node}",{labels}}}', 'values': value}
                  for node, page in harness.until(complete_pages).items()
                  for name, labels, value in re.findall(r'^(mailroom_\w+)(?:\{(.*)\})? (\d+)$', page, re.M)]

        def expect(query, samples):
            return {'expr': query, 'eval_time': '0m',
                    'exp_samples': [{'labels': labels, 'value': value} for labels, value in samples.items()]}
        queues = json.loads(cluster['n1'].http('/api/queues')[1])
        self.assertCountEqual([(queue['name'], queue['messages']) for queue in queues], [('plain', 4), (odd, 3)])
        queues.append(next(queue for queue in queues if queue['name'] == 'plain') | {'name': 'plain/audit'})
        fields = dict(messages='messages', messages_ready='messages_ready', consumers='consumers',
                      messages_unacked='messages_unacknowledged')
        checks = [expect(f'sum by (vhost, queue) (rabbitmq_{form}queue_{name})',
                         {f'{{vhost="{queue["vhost"]}",queue={json.dumps(queue["name"])}}}': queue[field]
                          for queue in queues})
                  for name, field in fields.items() for form in ('', 'detailed_')]
        rules = harness.ROOT / 'deploy/monitoring/rabbitmq.yaml'
        of_nodes = re.findall(r'record: (rabbitmq_\w+)', rules.read_text().split('---- nodes ----')[1])
        checks += [expect(f'count({name} * on (instance) rabbitmq_identity_info)', {'{}': 3}) for name in of_nodes]
        checks.append(expect('sum by (instance) (rabbitmq_connections > 0)', {'{instance="n2"}': 1}))
        file = cluster.folder / 'rules_test.yaml'
        file.write_text(json.dumps({'rule_files': [str(rules)],
                                    'tests': [{'interval': '1m', 'input_series': series, 'promql_expr_test': checks}]}))
        harness.run(['promtool', 'test', 'rules', file])


if __name__ == '__main__':
    harness.main()
