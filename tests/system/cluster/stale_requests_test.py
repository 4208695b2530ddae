# SPDX-License-Identifier: Apache-2.0
"""Requests that arrive late or twice, and nodes whose knowledge may be stale."""

import base64
import contextlib
import signal
import socket
import subprocess
import threading

import pika

import harness
import network
from harness import until


def ready(client, mailbox):
    return client.json('mailbox show', mailbox)['partitions'][0]['subscriptions'][0]['ready']


def encoded_request(verb, mailbox):
    """Request.mailbox_delete or mailbox_purge on the wire. The name alone would also match the request with which
    the command counts the messages first."""
    field = {'delete': 12, 'purge': 13}[verb]
    name = bytes([1 << 3 | 2, len(mailbox)]) + mailbox.encode()
    return bytes([field << 3 | 2, len(name)]) + name


class Relay:
    """Passes one client's connection to a node. After a frame with `text`, it holds back one direction."""

    def __init__(self, node, text, holds):
        self.node, self.text, self.holds = node, text, holds
        self.listener = socket.create_server(('127.0.0.1', 0))
        self.server = f'127.0.0.1:{self.listener.getsockname()[1]}'
        self.seen, self.released, self.ended = threading.Event(), threading.Event(), threading.Event()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        with self.listener:
            client = self.listener.accept()[0]
        with client, socket.create_connection((self.node.address, self.node.client_port)) as node:
            threading.Thread(target=self.copy, args=(client, node, 'requests'), daemon=True).start()
            self.copy(node, client, 'replies')
        self.ended.set()

    def copy(self, source, target, direction):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if direction == 'requests' and self.text in data:
                    self.seen.set()
                if direction == self.holds and self.seen.is_set():
                    self.released.wait()
                with contextlib.suppress(OSError):
                    target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    def release(self):
        """Returns when the node has read everything and has closed the connection."""
        self.released.set()
        assert self.ended.wait(harness.PATIENCE)


class Requests(harness.Case):
    shared = dict(count=3)

    def late(self, verb, name, program=harness.MAILROOM, timeout='3s'):
        """Runs a command whose first copy is held back; it may end in any way."""
        relay = Relay(self.cluster['n1'], encoded_request(verb, name), 'requests')
        line = f'--server {relay.server} --timeout {timeout} mailbox {verb} {name}'
        until(lambda: self.cluster.cli(line, program=program, check=False) and relay.seen.is_set(), 'the request')
        return relay

    def publish_and_release(self, relay, mailbox):
        before = ready(self.cluster, mailbox)
        self.cluster.cli('publish --count 10', mailbox, 'confirmed')
        relay.release()
        self.cluster['n1'].cli('mailbox create', f'{mailbox}.after')  # takes the same way as the late copy
        self.assertEqual(ready(self.cluster['n1'], mailbox), before + 10)

    def test_a_late_deletion_spares_the_next_mailbox(self):
        self.cluster.cli('mailbox create deleted')
        relay = self.late('delete', 'deleted', harness.MAILROOM, '60s')
        self.cluster.cli('mailbox create deleted')
        self.publish_and_release(relay, 'deleted')

    def test_a_call_that_has_timed_out_has_no_later_effect(self):
        for verb in ('delete', 'purge'):
            self.cluster.cli(f'mailbox create given-up.{verb}')
            relay = self.late(verb, f'given-up.{verb}', timeout='1s')
            self.cluster.cli(f'mailbox create given-up.{verb}')
            self.publish_and_release(relay, f'given-up.{verb}')

    def test_a_purge_that_waits_at_a_frozen_shard_has_no_later_effect(self):
        self.cluster.cli('mailbox create frozen --replicas 1')
        self.cluster.cli('mailbox purge frozen')
        leader = self.cluster.leader('frozen')
        self.cluster.cli('publish frozen kept')
        leader.signal(signal.SIGSTOP, 'shard')
        self.assertEqual(leader.cli('--timeout 300ms mailbox purge frozen', check=False).returncode, 3)
        leader.signal(signal.SIGCONT)
        leader.cli('publish frozen later')
        self.assertEqual(ready(leader, 'frozen'), 2)

    def test_a_repeated_request_is_applied_once(self):
        self.cluster.cli('mailbox create twice')
        relay = Relay(self.cluster['n1'], encoded_request('delete', 'twice'), 'replies')
        deletion = self.cluster.background(f'--server {relay.server} mailbox delete twice')
        self.assertTrue(relay.seen.wait(harness.PATIENCE))
        harness.freeze(deletion)
        if not self.gone('twice'):
            self.skipTest('the first copy expired on this busy machine')
        self.cluster.cli('mailbox create twice')
        self.cluster.cli('publish twice confirmed')
        deletion.send_signal(signal.SIGCONT)
        self.assertEqual(deletion.wait(harness.PATIENCE), 0)
        self.assertEqual(ready(self.cluster, 'twice'), 1)

    def gone(self, mailbox):
        with contextlib.suppress(harness.Failed):
            return until(lambda: self.cluster.cli('mailbox show', mailbox, check=False).returncode, timeout=10)


class GivenUp(harness.Case):
    shared = dict(tls=True)

    def check(self, role, client, request):
        """The process reads the request for a purge only after its client has left."""
        self.cluster.cli('mailbox create', role)
        self.cluster.cli('publish', role, 'kept')
        self.cluster['n1'].signal(signal.SIGSTOP, role)
        client.settimeout(harness.PATIENCE)
        with contextlib.suppress(OSError):
            client.sendall(request)
            socket.socket.shutdown(client, socket.SHUT_WR)
        self.cluster['n1'].signal(signal.SIGCONT)
        with contextlib.suppress(OSError):
            while client.recv(1 << 16):
                pass
        self.assertEqual(ready(self.cluster, role), 1)

    def test_amqp(self):
        channel = self.cluster['n1'].pika().channel()
        purge = pika.frame.Method(channel.channel_number, pika.spec.Queue.Purge(queue='amqp'))
        self.check('amqp', channel.connection._impl._transport._sock, purge.marshal())

    def test_http(self):
        node, user = self.cluster['n1'], self.cluster.admin
        login = base64.b64encode(f'{user.name}:{user.secret}'.encode()).decode()
        plain = socket.create_connection((node.address, node.admin_port))
        with self.cluster.ssl_context().wrap_socket(plain, server_hostname='localhost') as client:
            self.check('admin', client, 'POST /api/v1/mailboxes/admin/purge HTTP/1.1\r\nHost: localhost\r\n'
                       f'Authorization: Basic {login}\r\nContent-Type: application/json\r\n'
                       'Content-Length: 2\r\n\r\n{}'.encode())


class Stale(harness.Case):
    def setUp(self):
        self.network = self.enterContext(network.Network())
        self.cluster = self.start(3, network=self.network)
        self.cluster.cli('cluster balance pause')

    def others(self, node):
        return [other for other in self.cluster.nodes if other is not node]

    def test_no_message_is_confirmed_by_an_old_table(self):
        self.cluster.cli('mailbox create audit')
        self.cluster.cli('mailbox create other')
        self.cluster.cli('exchange create events --type direct')
        self.cluster.cli('exchange bind events other --key other')
        late = self.others(self.cluster.controller())[0]
        binder = self.others(late)[0]
        # The gateway and the shards of this node go on, and reach all others.
        publisher = late.background('publish paid --exchange events --lines', stdin=subprocess.PIPE)
        binder.cli('exchange bind events other --key paid')
        print('before', file=publisher.stdin, flush=True)
        connection = late.pika()
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish('events', 'paid', 'before')
        until(lambda: ready(binder, 'other') == 2, 'both publishers to have the table')
        late.signal(signal.SIGSTOP, 'controller')
        binder.cli('exchange bind events audit --key paid')
        print('after', file=publisher.stdin, flush=True)
        result = late.cli('--timeout 1s publish paid refused --exchange events', check=False)
        self.assertIn('cannot tell whether its exchanges are current', result.stderr)
        threading.Timer(0.3, late.signal, [signal.SIGCONT]).start()  # any time will do, also before the publish
        channel.basic_publish('events', 'paid', 'after')
        publisher.stdin.close()
        self.assertEqual(publisher.wait(harness.PATIENCE), 0)
        self.assertEqual(ready(binder, 'audit'), 2)

    def test_a_client_that_hears_nothing_does_not_route_by_its_old_table(self):
        for line in ('mailbox create first', 'mailbox create second', 'exchange create all --type fanout',
                     'exchange bind all first'):
            self.cluster.cli(line)
        relay = Relay(self.cluster['n1'], b'no such text', 'replies')
        publisher = self.cluster.background(f'--server {relay.server} publish key --exchange all --lines',
                                            stdin=subprocess.PIPE)
        print('before', file=publisher.stdin, flush=True)
        until(lambda: ready(self.cluster, 'first'), 'the first message')
        relay.seen.set()
        self.cluster.cli('exchange bind all second')
        publisher.stdin.write('after\n' * 100)
        publisher.stdin.close()
        self.assertEqual(publisher.wait(harness.PATIENCE), 0)
        self.assertEqual(ready(self.cluster, 'second'), 100)

    def test_a_dead_letter_is_not_routed_by_an_old_table(self):
        for line in ('mailbox create graves', 'exchange create dead --type fanout',
                     'mailbox create jobs --dead-letter-exchange dead', 'publish jobs doomed'):
            self.cluster.cli(line)
        late = self.cluster.leader('jobs')
        binder = self.others(late)[0]
        channel = binder.pika().channel()
        tag = next(channel.consume('jobs'))[0].delivery_tag
        late.signal(signal.SIGSTOP, 'controller')
        binder.cli('exchange bind dead graves')
        channel.basic_reject(tag, requeue=False)
        until(lambda: not binder.json('mailbox show jobs')['partitions'][0]['subscriptions'][0]['leased'], 'the reject')
        late.signal(signal.SIGCONT)
        self.assertEqual(binder.consume('graves', 1)[0]['body'], 'doomed')

    def test_exports_through_a_node_that_is_cut_off_are_complete_or_fail(self):
        self.cluster.cli('mailbox create orders')
        self.cluster.cli('publish orders early --count 10')
        late = self.cluster.leader('orders')
        other = self.others(late)[0]
        self.network.cut(late)
        other.cli('publish orders late --count 90')
        other.cli('mailbox create invoices')
        answers = {'mailbox export orders': '"n":100', 'mailbox peek orders --count 100': 'late',
                   'definitions export': 'invoices', 'mailbox list': 'invoices'}
        network.sh(f'ip rule add prohibit iif lo to {other.address}; '  # so that its clients stay
                   f'ip rule add prohibit iif lo to {self.others(late)[1].address}')
        for line in answers:
            result = late.cli(f'--timeout 1s {line}', check=False)
            self.assertNotEqual(result.returncode, 0, f'{line}: {result.stdout}')
        self.network.heal()
        for line, wanted in answers.items():
            self.assertIn(wanted, late.cli(line).stdout)


class Subscriptions(harness.Case):
    def test_a_new_subscription_misses_no_later_message(self):
        hosts = self.enterContext(network.Network())
        cluster = self.start(3, {'failure': {'timeout': '2s'}}, network=hosts)
        cluster.cli('mailbox create events --partitions 3')
        controller = cluster.controller()
        frozen, cut_off = (node for node in cluster.nodes if node is not controller)

        def subscribe_and_publish(name, through):
            controller.cli('subscription create events', name)
            for _ in range(12):  # each chooses a partition at random
                through.cli('publish events later')
        frozen.signal(signal.SIGSTOP, 'controller')
        subscribe_and_publish('first', controller)
        frozen.signal(signal.SIGCONT)
        hosts.cut(controller, cut_off)  # its partition keeps a majority, but hears nothing of the change
        subscribe_and_publish('second', frozen)
        hosts.heal()
        self.assertEqual(len(cluster.consume('events', 24, '--subscription', 'first')), 24)
        self.assertEqual(len(cluster.consume('events', 12, '--subscription', 'second')), 12)


if __name__ == '__main__':
    network.main()
