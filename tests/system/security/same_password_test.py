# SPDX-License-Identifier: Apache-2.0
"""Setting a user's password again costs no connection, on any node. Another password ends them all."""

import concurrent.futures
import json
import signal
import subprocess
import types

import pika
import proton.utils

import harness
from logins import ALL, definitions, hashed, login

PASSWORD, OTHER = 'the-same-long-password', 'another-long-password'


class SamePassword(harness.Case):
    shared = dict(count=3, tls=True)

    def setUp(self):
        super().setUp()
        self.user, self.nodes = login(self.name, PASSWORD), self.cluster.nodes
        self.native = types.SimpleNamespace(credentials=self.cluster.folder / self.name)
        self.native.credentials.touch(0o600)
        self.native.credentials.write_text(f'cluster test\nuser {self.name}\npassword {PASSWORD}\n'
                                           + (self.cluster.secure / 'ca.crt').read_text())
        self.do('mailbox create @', 'mailbox create @.idle')
        self.by_import(self.text())
        self.keys()

    def text(self, password=PASSWORD):
        return dict(name=self.name, password=password, tags='management')

    def hash(self, password=PASSWORD, method='sha256'):
        return hashed(self.name, password, method, 'management')

    def keys(self):
        """Waits until all nodes agree on them."""
        def agreed():
            first, *others = (node.json('user show', self.name)['keys'] for node in self.nodes)
            return others == [first, first] and first
        return harness.until(agreed, 'the same keys on all nodes')

    def await_key(self, node):
        harness.until(lambda: node.json('user show', self.name)['keys'][0]['label'].count('.') == 1,
                      'a key in place of the hash')

    def request(self, method, path, body):
        reply = self.nodes[0].http(path, None, {'Content-Type': 'application/json'}, method=method, data=body.encode())
        self.assertLess(reply[0], 300, reply)

    def by_command(self, entry):
        self.nodes[0].cli('user update --password', self.name, input=entry['password'])

    def by_own_file(self, entry):
        fields = {key.replace('_', '-'): value for key, value in entry.items() if key.startswith('password')}
        self.nodes[0].cli('definitions apply -', input=json.dumps(dict(users={self.name: fields})))

    def by_import(self, entry):
        self.nodes[0].cli('definitions apply -', input=definitions([entry], [(self.name, '/', *ALL)]))

    def by_put(self, entry):
        self.request('PUT', f'/api/users/{self.name}', json.dumps(entry))

    def by_post(self, entry):
        self.request('POST', '/api/definitions', definitions([entry], []))

    def connect(self, nodes):
        self.channels = [node.pika(self.user).channel() for node in nodes]
        self.queues = [channel.queue_declare('', exclusive=True).method.queue for channel in self.channels]
        self.senders = [node.proton(self.user).create_sender(self.name) for node in nodes]
        for channel in self.channels:
            channel.confirm_delivery()

    def expect_connected(self):
        for channel, queue, sender in zip(self.channels, self.queues, self.senders):
            channel.basic_publish('', queue, 'here', mandatory=True)
            self.assertEqual(next(channel.consume(queue, True, inactivity_timeout=harness.PATIENCE))[2], b'here')
            sender.send(proton.Message('here'))

    def expect_closed(self):
        for channel, sender in zip(self.channels, self.senders):
            with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, '320'):
                channel.connection.sleep(harness.PATIENCE)
            with self.assertRaises(proton.utils.ConnectionClosed):
                sender.connection.wait(lambda: False)

    def start_worker(self):
        worker = self.nodes[1].background(f'consume {self.name}.idle', user=self.native, stderr=subprocess.PIPE)
        self.do('publish @.idle first')
        self.assertEqual(worker.stdout.readline(), 'first\n')
        return worker

    def expect_ended(self, worker):
        self.assertIn('wrong credentials', worker.communicate(timeout=harness.PATIENCE)[1])

    def test_text(self):
        self.connect(self.nodes)
        worker, keys = self.start_worker(), self.keys()
        for way in self.by_command, self.by_own_file, self.by_import, self.by_put, self.by_post:
            way(self.text())
            self.assertEqual(self.keys(), keys, way.__name__)
        self.expect_connected()
        for node in self.nodes:
            self.assertNotIn(f"connection of user '{self.name}'", node.log())
        self.by_command(self.text(OTHER))
        self.expect_closed()
        self.expect_ended(worker)

    def test_hash_with_a_new_salt(self):
        self.connect(self.nodes)
        for way, method in ((self.by_own_file, 'md5'), (self.by_import, 'sha256'), (self.by_put, 'sha512'),
                            (self.by_post, 'sha256')):
            way(self.hash(method=method))
            self.await_key(self.nodes[0])
            self.expect_connected()
        worker = self.start_worker()
        self.by_put(self.hash(OTHER))
        self.expect_closed()
        self.expect_ended(worker)

    def test_the_key_comes_back_and_the_hash_is_remembered(self):
        self.connect(self.nodes)
        keys, entry = self.keys(), self.hash()
        self.by_import(entry)
        self.await_key(self.nodes[0])
        self.assertEqual(self.keys(), keys)
        self.assertEqual(self.nodes[0].json('definitions apply -', input=definitions([entry], []))['changes'], [])

    def start_job(self, node, name):
        channel = node.pika(login(name, PASSWORD)).channel()
        channel.confirm_delivery()
        channel.queue_declare(name, exclusive=True)
        channel.basic_qos(prefetch_count=1)
        for body in 'job', 'kept':
            channel.basic_publish('', name, body)
        return channel, channel.consume(name, inactivity_timeout=harness.PATIENCE)

    def test_one_change_among_many_repetitions(self):
        names = [f'{self.name}.{i}' for i in range(24)]
        self.nodes[0].cli('definitions apply -', input=definitions([hashed(name, PASSWORD) for name in names],
                                                                   [(name, '/', *ALL) for name in names]))
        workers = [self.start_job(self.nodes[0], name) for name in names]
        tags = [next(jobs)[0].delivery_tag for _, jobs in workers]
        self.connect(self.nodes)
        entries = [hashed(name, PASSWORD) for name in names]
        entries.insert(20, self.hash(OTHER))
        self.request('POST', '/api/definitions', definitions(entries, []))
        self.expect_closed()
        for (channel, jobs), tag in zip(workers, tags):
            channel.basic_ack(tag)
            method, _, body = next(jobs)
            self.assertEqual((body, method.redelivered), (b'kept', False))

    def test_the_gateway_ends_a_session_that_sends_no_proof(self):
        self.connect(self.nodes[:1])
        self.nodes[0].signal(signal.SIGSTOP, 'amqp')
        self.addCleanup(self.nodes[0].signal, signal.SIGCONT, 'amqp')
        self.by_import(self.hash(OTHER))
        harness.until(lambda: f"connection of user '{self.name}'" in self.nodes[0].log(), 'the end of the session')

    def test_salts_that_change_during_the_check(self):
        self.connect(self.nodes[:1])
        for _ in range(20):
            self.by_put(self.hash())
        self.await_key(self.nodes[0])
        self.expect_connected()
        self.nodes[0].cli('mailbox list', user=self.native)

    def test_text_right_after_a_hash(self):
        self.connect(self.nodes[:1])
        for way in self.by_command, self.by_put:
            self.by_put(self.hash())
            way(self.text())
            self.expect_connected()

    def test_native_clients_need_one_login_or_the_text_after_a_hash(self):
        worker = self.start_worker()
        self.by_put(self.hash())
        self.expect_ended(worker)
        label = self.keys()[0]['label']
        self.by_command(self.text())
        self.assertEqual(self.keys()[0]['label'] + '.sha256', label)
        self.cluster.cli('mailbox list', user=self.native)

    def test_a_replaced_password_admits_nobody_during_the_check(self):
        self.assertEqual(self.nodes[0].http('/api/whoami', self.user)[0], 200)
        self.nodes[0].pika(self.user)
        self.by_put(self.hash(OTHER))
        self.keys()
        with self.assertRaises(pika.exceptions.ProbableAuthenticationError):
            self.nodes[0].pika(self.user)
        self.assertEqual(self.nodes[0].http('/api/whoami', self.user)[0], 401)

    def test_a_node_that_misses_the_hash(self):
        late = self.nodes[2]
        self.connect([self.nodes[0], late])
        late.signal(signal.SIGSTOP, 'controller')
        self.addCleanup(late.signal, signal.SIGCONT, 'controller')
        self.by_import(self.hash())
        self.await_key(self.nodes[0])
        late.signal(signal.SIGCONT, 'controller')
        self.keys()
        self.expect_connected()

    def test_an_amqp_process_that_uses_the_gateway_of_another_node(self):
        self.connect(self.nodes[2:])
        self.nodes[2].signal(signal.SIGSTOP, 'gateway')
        self.addCleanup(self.nodes[2].signal, signal.SIGCONT, 'gateway')
        self.senders[0].send(proton.Message('through another node'))
        self.by_import(self.hash())
        self.await_key(self.nodes[0])
        self.senders[0].send(proton.Message('after the check'))
        self.by_import(self.hash(OTHER))
        self.expect_closed()

    def test_tools_that_set_one_password_at_once_change_it_once(self):
        def apply(node):
            return node.json('definitions apply -', input=definitions([self.text(OTHER)], []))['changes']
        with concurrent.futures.ThreadPoolExecutor() as pool:
            self.assertEqual(sum(map(len, pool.map(apply, self.nodes))), 1)


if __name__ == '__main__':
    harness.main()
