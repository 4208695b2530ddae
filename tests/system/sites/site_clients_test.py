#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What clients and operators see of a standby site, of a switch, and of a promotion."""

import json
import signal
import ssl
import subprocess
import threading
import time

import kombu
import pika
import proton
import proton.handlers
import proton.reactor

import harness
import two_sites


def start(case):
    sites = case(two_sites.Sites())
    sites.cli('mailbox create q')
    sites.await_state('following')
    return sites, *sites.nodes


def records(result):
    return [json.loads(line) for line in result.stdout.splitlines()]


def await_safe_point(sites):
    now = time.time()
    harness.until(lambda: sites.west.json('site status')['safe_point_us'] > now * 1e6, 'the safe point')


class ProtonSender(proton.handlers.MessagingHandler):
    def __init__(self, nodes):
        super().__init__()
        self.nodes, self.accepted = nodes, False

    def on_start(self, event):
        admin = self.nodes[0].cluster.admin
        domain = proton.SSLDomain(proton.SSLDomain.MODE_CLIENT)
        domain.set_trusted_ca_db(str(self.nodes[0].cluster.secure / 'ca.crt'))
        domain.set_peer_authentication(proton.SSLDomain.VERIFY_PEER)
        connection = event.container.connect(urls=[f'amqps://{n.address}:{n.amqp_port}' for n in self.nodes],
                                             ssl_domain=domain, user=admin.name, password=admin.secret,
                                             allowed_mechs='PLAIN')
        event.container.create_sender(connection, 'q')
        event.container.schedule(harness.PATIENCE, self)

    def on_link_opened(self, event):
        event.link.send(proton.Message('text'))

    def on_accepted(self, event):
        self.accepted = True
        event.container.stop()

    def on_timer_task(self, event):
        event.container.stop()


class Standby(harness.Case):
    @classmethod
    def setUpClass(cls):
        cls.sites, cls.east, cls.west = start(cls.enterClassContext)

    def test_other_commands_name_the_active_site(self):
        for line in ('mailbox list', 'mailbox create r', 'mailbox peek q', 'publish q text', 'consume q', 'user list',
                     'publish key text --exchange amq.topic', 'publish key text --exchange x', 'request q text'):
            with self.subTest(line):
                result = self.west.cli(line, check=False)
                self.assertEqual(result.returncode, 1, result.stderr)
                self.assertIn('site west stands by: the active site is east', result.stderr)
        status, text = self.west.http('/api/queues')
        self.assertEqual(status, 503)
        self.assertIn('the active site is east', text)

    def test_both_sites_in_the_list_lead_to_the_active_one(self):
        for _ in range(6):  # the first address is a random one
            self.sites.cli('publish q text')
            self.assertEqual(self.sites.json('site status')['own'], 'east')
        self.assertEqual(self.sites.cli('completion words -- site switch w').stdout, 'west\n')

    def test_only_administrators_switch_and_promote(self):
        path = self.sites.folder / 'watcher.credentials'
        self.sites.cli('user create watcher --observe --credentials', path)
        user = harness.User('watcher', path)
        harness.until(lambda: self.west.cli('site status', user=user))
        for line in 'site switch west', 'site promote west --accept-loss':
            self.assertEqual(self.sites.json(line, user=user, check=False)['error']['code'], 'DENIED')

    def test_amqp_clients_try_the_next_address(self):
        nodes, admin = (self.west, self.east), self.sites.admin
        with self.assertRaisesRegex(pika.exceptions.AMQPConnectionError, '320.*stands by'):
            self.west.pika()
        options = dict(credentials=pika.PlainCredentials(admin.name, admin.secret),
                       ssl_options=pika.SSLOptions(self.sites.ssl_context(), self.east.address))
        pika.BlockingConnection([pika.ConnectionParameters(n.address, n.amqp_port, **options) for n in nodes]).close()
        tls = dict(ca_certs=str(self.sites.secure / 'ca.crt'), cert_reqs=ssl.CERT_REQUIRED)
        with kombu.Connection([n.amqp_url() for n in nodes], ssl=tls) as of_celery:
            self.assertEqual(of_celery.ensure_connection(max_retries=3).port, self.east.amqp_port)
        with self.assertRaises(proton.ConnectionException):
            self.west.proton()
        sender = ProtonSender(nodes)
        proton.reactor.Container(sender).run()
        self.assertTrue(sender.accepted)

    def test_probes_and_metrics(self):
        for node, stands_by in (self.east, 0), (self.west, 1):
            harness.until(lambda node=node: node.http('/readyz')[0] == 200)
            for path in '/readyz/serving', '/api/health/checks/virtual-hosts', '/api/aliveness-test/%2F':
                self.assertEqual(node.http(path)[0], 503 if stands_by else 200, path)
            self.assertEqual(node.metric('mailroom_site_standby'), stands_by)
            harness.until(lambda node=node: node.metric('mailroom_standby_state') == 2)
            self.assertGreater(node.metric('mailroom_safe_point_age_seconds'), 0)
            self.assertFalse(node.metric('mailroom_partitions_without_leader'))
            self.assertEqual(json.loads(node.http('/api/v1/cluster')[1])['sites']['standby'], 'west')
        self.assertEqual(self.sites.json('mailbox show q')['partitions'][0]['standby']['node'], 'n2')

    def test_neither_site_waits_for_the_other(self):
        for frozen, node in (self.west, self.east), (self.east, self.west):
            frozen.signal(signal.SIGSTOP)
            try:
                self.assertTrue(node.json('connection list')['complete'])
                self.assertEqual(json.loads(node.http('/api/v1/events')[1])['missing'], '')
                self.assertEqual(self.sites.json('cluster status')['node'], node.name)
                if node is self.east:
                    self.assertTrue(json.loads(node.http('/api/v1/mailboxes')[1])['complete'])
                else:
                    node.cli('node reload n2')
            finally:
                frozen.signal(signal.SIGCONT)
            self.sites.await_state('following')


class Changes(harness.Case):
    def setUp(self):
        self.sites, self.east, self.west = start(self.enterContext)

    def test_clients_of_one_site_follow_a_switch(self):
        self.sites.cli('exchange bind amq.direct q --key k')
        publisher = self.east.background('publish k --exchange amq.direct --lines', stdin=subprocess.PIPE)
        output = self.sites.folder / 'consumed'
        self.east.background('consume q --format json', stdout=self.enterContext(output.open('w')))
        sent, done = [], threading.Event()
        self.addCleanup(done.set)

        def publish():
            while not done.wait(0.01):
                sent.append(str(len(sent)))
                print(sent[-1], file=publisher.stdin, flush=True)
        thread = threading.Thread(target=publish)
        thread.start()
        harness.until(output.read_text)
        for site, node in ('west', self.west), ('east', self.east):
            self.sites.cli('site switch', site)
            harness.until(lambda node=node: any(c['consumers'] for c in node.json('connection list')['connections']))
            self.sites.await_state('following')
        done.set()
        thread.join()
        publisher.stdin.close()
        self.assertEqual(publisher.wait(harness.PATIENCE), 0)
        harness.until(lambda: output.read_text().count('\n') >= len(sent))
        # A delivery that is lost with the old connection is repeated, and under round-robin, later ones may pass it.
        consumed = sorted(map(json.loads, output.read_text().splitlines()), key=lambda message: message['offset'])
        self.assertEqual(harness.bodies(consumed), sent)

    def test_amqp_connections_finish_their_work_after_a_switch(self):
        self.sites.cli('exchange bind amq.direct q --key k')
        self.sites.cli('publish q job')
        busy, idle = self.east.pika(), self.east.proton()
        channel = busy.channel()
        channel.confirm_delivery()
        job, _, _ = next(channel.consume('q'))
        self.assertEqual(self.east.http('/api/queues')[0], 200)
        self.sites.cli('site switch west')
        with self.assertRaisesRegex(proton.ConnectionException, 'stands by'):
            idle.wait(lambda: False)
        harness.until(lambda: self.east.http('/api/queues')[0] == 503)
        harness.until(lambda: self.west.http('/api/queues')[0] == 200)
        self.sites.await_state('following')
        channel.basic_publish('amq.direct', 'k', 'result')
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320.*stands by'):
            channel.basic_ack(job.delivery_tag)
            busy.sleep(harness.PATIENCE)
        channel = self.west.pika().channel()
        self.assertEqual([channel.basic_get('q')[2] for _ in range(2)], [b'result', None])

    def test_amqp_publisher_gets_its_last_confirm_before_the_close(self):
        channel = self.east.pika().channel()
        channel.confirm_delivery()
        self.sites.background('site switch west')
        confirmed = 0
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320'):
            while True:
                channel.basic_publish('', 'q', 'job')
                confirmed += 1
        self.assertEqual(self.west.json('mailbox show q')['partitions'][0]['messages'], confirmed)

    def test_clients_and_backups_after_a_promotion(self):
        sites = self.sites
        sites.cli('subscription create q live')
        sites.cli('mailbox create two --max-messages 2')
        sites.cli('publish two first')
        publisher = self.east.background('publish q --lines', stdin=subprocess.PIPE)
        output = sites.folder / 'consumed'
        self.east.background('consume q --subscription live', stdout=self.enterContext(output.open('w')))

        def pass_on(body):
            print(body, file=publisher.stdin, flush=True)
            harness.until(lambda: body in output.read_text(), body)
        pass_on('kept')
        await_safe_point(sites)
        sites.west.kill()
        pass_on('lost')
        pass_on('last')  # the receipt of the one before has arrived
        sites.east.kill()
        sites.west.start()
        both = {'MAILROOM_SERVER': f'{self.east.server},{self.west.server}'}
        self.assertIn('until the sites meet', harness.until(lambda: sites.cli('site promote west', env=both)).stdout)
        self.assertTrue(sites.json('site promote west --accept-loss', env=both)['promoted'])
        pass_on('new')

        def bodies(client, line):
            return [m['body'] for m in records(client.cli(line)) if m.get('body') not in (None, 'last')]
        self.assertGreaterEqual(records(sites.cli('mailbox peek q --format json'))[-1]['offset'], 1 << 40)
        self.assertEqual(bodies(sites, 'mailbox export q'), ['kept', 'new'])
        self.assertEqual(sites.cli('backup after').stderr, '')
        sites.cli('publish two second')
        self.assertIn('full', sites.cli('publish two third', check=False).stderr)

        sites.east.start()
        sites.await_state('superseded', at=self.east)
        for line in 'publish q text', 'consume q', 'mailbox purge q', 'mailbox create r':
            self.assertIn('site east is superseded', self.east.cli(line, check=False).stderr, line)
        with self.assertRaisesRegex(pika.exceptions.AMQPConnectionError, '320.*superseded'):
            self.east.pika()
        self.assertEqual(self.east.http('/readyz/serving')[0], 503)
        self.assertEqual(bodies(self.east, 'mailbox export q'), ['kept', 'lost'])
        self.east.cli('backup old')

        sites.cli('restore old --mailbox q --again')
        self.assertEqual(bodies(sites, 'mailbox export q'), ['kept', 'new', 'lost'])
        sites.cli('mailbox delete q')
        sites.cli('restore after')
        self.assertEqual(bodies(sites, 'mailbox export q'), ['kept', 'new'])


if __name__ == '__main__':
    harness.main()
