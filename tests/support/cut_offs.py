# SPDX-License-Identifier: Apache-2.0
"""Nodes on hosts of their own, for the tests of a node that is cut off."""

import pika
import proton
import proton.utils

import harness
import network
from harness import until

CLOSING = {'amqp': {'close_when_cut_off': '2s'}}
REASON = 'CONNECTION_FORCED - this node is cut off'
EVENT = 'has reached no majority for'


class Case(harness.Case):
    def setUp(self) -> None:
        super().setUp()
        self.net = self.enterContext(network.Network())

    def proton(self, node: harness.Node) -> proton.utils.BlockingConnection:
        connection = node.proton()
        self.addCleanup(lambda: connection.conn and connection.conn.transport.close_tail())
        return connection

    def expect_close(self, connection: pika.BlockingConnection) -> None:
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, f'320.*{REASON}'):
            connection.sleep(harness.PATIENCE)

    def expect_refusal(self, node: harness.Node) -> None:
        self.assertRaisesRegex(pika.exceptions.AMQPConnectionError, f'320.*{REASON}', node.pika)
        self.assertRaises(proton.ConnectionException, node.proton)

    def await_contact(self, node: harness.Node, reaches: bool = True) -> None:
        until(lambda: node.metric('mailroom_reaches_cluster') == reaches, f'a change of the contact of {node}')
