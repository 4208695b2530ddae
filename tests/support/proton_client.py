# SPDX-License-Identifier: Apache-2.0
"""An AMQP 1.0 client on Proton's blocking connection."""

import uuid

from proton import Message
from proton.reactor import AtMostOnce, LinkOption
from proton.utils import BlockingConnection

import harness


class Option(LinkOption):
    def __init__(self, apply):
        self.apply = apply


class Client(BlockingConnection):
    def __init__(self, node, **options):
        super().__init__(node.amqp_url(), timeout=harness.PATIENCE, user='ann', password='x', allowed_mechs='PLAIN',
                         **options)
        self.links, self.pair = [], None  # Proton stops serving a link when its object is dropped

    def sender(self, address, **options):
        return self.create_sender(address, name=str(uuid.uuid4()), **options)

    def receiver(self, address, **options):
        self.links.append(self.create_receiver(address, name=str(uuid.uuid4()), credit=0, **options))
        return self.links[-1]

    def send(self, target, body, **fields):
        """Returns the outcome, with the reason of a rejection."""
        delivery = self.sender(target).send(Message(body, **fields), error_states=[])
        return f'{delivery.remote_state} {delivery.remote.condition or ""}'.strip()

    def take(self, address, count=1):
        receiver, messages = self.receiver(address), []
        for _ in range(count):
            messages.append(receiver.receive())
            receiver.accept()
        receiver.close()
        return messages

    def manage(self, method, path, body=None):
        if not self.pair:
            self.pair = [create('/management', name='pair', options=AtMostOnce())
                         for create in (self.create_sender, self.create_receiver)]
        request = Message(body, id=uuid.uuid4(), subject=method, address=path, reply_to='$me')
        self.pair[0].send(request)
        response = self.pair[1].receive()
        assert response.correlation_id == request.id
        return int(response.subject), response.body
