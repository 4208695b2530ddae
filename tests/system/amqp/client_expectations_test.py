# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Details of flow control, of the order of replies and of error texts, without which real clients stall."""

import contextlib
import socket

import pika
from pika.spec import Basic, Channel, Confirm, Connection
from proton import Message, uint
from proton.utils import LinkDetached

import harness
from lean10 import (ATTACH, BEGIN, FLOW, HEADER, MANY, OPEN, SOURCE, TARGET, TRANSFER, ZERO, Peer, attach, begin,
                    credit, described, frame)
from proton_client import Client


def drain(count, received=0, window=MANY):
    return frame(FLOW, uint(received), uint(window), ZERO, MANY, ZERO, ZERO, uint(count), None, True)


class Version10(harness.Case):
    shared = dict(count=1)

    def open(self, *frames):
        peer = self.enterContext(contextlib.closing(Peer(self.cluster['n1'])))
        return peer, peer.ask(BEGIN, HEADER, frame(OPEN, 'test', None, uint(65536)), *frames)

    def test_the_flow_of_a_sender_says_what_is_available(self):
        self.cluster.cli('mailbox create', self.name)
        peer, _ = self.open(begin(), attach(self.name, True))
        self.assertEqual(peer.ask(FLOW, drain(5))[4:9], [0, 5, 0, 0, True])
        echo = frame(FLOW, ZERO, MANY, ZERO, MANY, ZERO, uint(5), ZERO, None, False, True)
        self.assertEqual(peer.ask(FLOW, echo)[4:9], [0, 5, 0, 0, False])

    def test_the_window_of_a_session_holds_the_credit_of_all_its_links(self):
        self.cluster.cli('mailbox create', self.name)
        peer, begun = self.open(begin())
        self.assertGreaterEqual(begun[2], 256 * peer.ask(FLOW, attach(self.name))[6])

    def test_a_drain_ends_when_the_window_opens(self):
        self.cluster.cli('mailbox create', self.name)
        self.cluster.cli('publish', self.name, 'a', 'b', 'c')
        peer, _ = self.open(frame(BEGIN, None, ZERO, uint(1), MANY), attach(self.name, True))
        peer.ask(TRANSFER, drain(10, window=1))
        witness = self.enterContext(contextlib.closing(Client(self.cluster['n1'])))
        for _ in range(3):  # each takes the way of the drain's last fetch, which so finds the window closed
            witness.receiver(self.name).close()
        peer.socket.sendall(frame(FLOW, uint(1), MANY, ZERO, MANY))
        peer.message()
        peer.message()
        self.assertEqual(peer.ask(FLOW)[5:9], [10, 0, 0, True])

    def test_each_pair_of_management_links_gets_its_own_responses(self):
        def link(name, handle, receives):
            return frame(ATTACH, name, uint(handle), receives, None, None, described(SOURCE, '/management'),
                         described(TARGET, '/management'), None, None, ZERO)
        peer, _ = self.open(begin())
        backs = []
        for pair in range(2):
            peer.ask(FLOW, link(f'pair{pair}', 2 * pair, False))
            backs.append(peer.ask(ATTACH, link(f'pair{pair}', 2 * pair + 1, True), credit(5, 2 * pair + 1))[1])
        for pair in range(2):
            request = Message(id=pair, subject='GET', address='/queues/none').encode()
            sent = frame(TRANSFER, uint(2 * pair), uint(pair), b'tag', ZERO, True, payload=request)
            self.assertEqual(peer.ask(TRANSFER, sent)[0], backs[pair])

    def test_errors_have_the_names_that_the_client_knows(self):
        client = self.enterContext(contextlib.closing(Client(self.cluster['n1'], virtual_host='vhost:shop')))
        for create, address, name in ((client.sender, '/queues/my%20queue', 'my queue'),
                                      (client.receiver, '/queues/my%20queue', 'my queue'),
                                      (client.sender, '/queues/plain', 'plain'),
                                      (client.sender, '/exchanges/my%20exchange', 'my exchange')):
            with self.subTest(address), self.assertRaisesRegex(LinkDetached, f"'{name}'") as caught:
                create(address)
            self.assertNotIn('vh.', str(caught.exception))
        client.manage('PUT', '/queues/my%20queue', {'arguments': {'x-max-length': 1, 'x-overflow': 'reject-publish'}})
        client.send('/queues/my%20queue', 'fits')
        for outcome in client.send('/queues/my%20queue', 'x'), client.send(None, 'x', address='/queues/my%20queue'):
            self.assertRegex(outcome, "REJECTED.*'my queue: the mailbox is full")
            self.assertNotIn('vh.', outcome)


class Version091(harness.Case):
    """Sends all frames at once, so that the later ones arrive before the cluster has answered the first."""
    shared = dict(count=1)

    def replies(self, last, *frames, vhost='/'):
        node = self.cluster['n1']
        link = self.enterContext(socket.create_connection((node.address, node.amqp_port), harness.PATIENCE))
        self.link, self.input = link, b''
        link.sendall(b'AMQP\0\0\x09\x01')
        self.read(Connection.Start)
        self.send(0, Connection.StartOk({}, 'PLAIN', '\0ann\0x'), Connection.Tune)
        self.send(0, Connection.TuneOk(0, 65536, 0))
        self.send(0, Connection.Open(vhost), Connection.OpenOk)
        self.send(1, Channel.Open(), Channel.OpenOk)
        link.sendall(b''.join(frames))
        return self.read(last)

    def send(self, channel, method, reply=None):
        self.link.sendall(pika.frame.Method(channel, method).marshal())
        if reply:
            self.read(reply)

    def read(self, last):
        methods = []
        while not methods or not isinstance(methods[-1], last):
            size, got = pika.frame.decode_frame(self.input)
            self.input = self.input[size:]
            if not got:
                self.input += self.link.recv(65536) or self.fail('the connection has ended')
            elif isinstance(got, pika.frame.Method):
                methods.append(got.method)
        return methods

    @staticmethod
    def method(method):
        return pika.frame.Method(1, method).marshal()

    def message(self, exchange, key, mandatory=False, **properties):
        return (self.method(Basic.Publish(exchange=exchange, routing_key=key, mandatory=mandatory))
                + pika.frame.Header(1, 0, pika.BasicProperties(**properties)).marshal())

    def test_a_return_precedes_the_reply_to_a_later_confirm_select(self):
        methods = self.replies(Confirm.SelectOk, self.message('', 'none', True), self.method(Confirm.Select()))
        self.assertEqual([method.NAME for method in methods], ['Basic.Return', 'Confirm.SelectOk'])

    def test_a_held_message_delays_neither_reply_for_long(self):
        self.cluster.cli('vhost create full --max-messages 1')
        self.cluster.cli('--vhost full mailbox create q')
        self.cluster.cli('--vhost full publish q a')
        harness.until(lambda: self.cluster.cli('--vhost full --timeout 200ms publish q b', check=False).returncode,
                      'the virtual host to be full')
        methods = self.replies(Channel.Close, self.message('', 'q', True), self.method(Confirm.Select()),
                               self.method(Basic.Ack(99)), vhost='full')
        self.assertEqual([method.NAME for method in methods], ['Confirm.SelectOk', 'Channel.Close'])

    def test_an_error_follows_the_confirms_of_earlier_messages_and_nothing_confirms_its_cause(self):
        self.cluster.cli('mailbox create', self.name)
        good = self.message('', self.name)
        for wrong in (self.message('none', 'key'), self.message('', self.name, expiration='soon'),
                      self.method(Basic.Ack(99))):
            *_, ack, _ = self.replies(Channel.Close, self.method(Confirm.Select()), good, good, wrong, good)
            self.assertEqual((ack.NAME, getattr(ack, 'delivery_tag', None)), ('Basic.Ack', 2))


if __name__ == '__main__':
    harness.main()
