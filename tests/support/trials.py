# SPDX-License-Identifier: Apache-2.0
"""Changes the release that nodes run, and tries a feature through each way in."""

import contextlib
import json
import uuid

import pika
import proton.reactor

from harness import Failed, until

FINISH = 'cluster finish-upgrade'


def named(value, name):
    return json.loads(json.dumps(value).replace('@', name))


def cli(line, document=None):
    def use(node, name):
        result = node.cli(named(line, name), input=document and json.dumps(named(document, name)))
        return result.stdout + result.stderr
    return use


def apply(**document):
    return cli('definitions apply -', document)


def rabbitmq(**document):
    return dict(document, rabbit_version='4.2.5')


def http(method, path, **body):
    def use(node, name):
        status, text = node.http(named(path, name), method=method, data=json.dumps(named(body, name)).encode(),
                                 headers={'Content-Type': 'application/json'})
        if status >= 300:
            raise Failed(f'{status} {text}')
        return text
    return use


def amqp091(method, **arguments):
    def use(node, name):
        try:
            with node.pika() as connection:
                return str(getattr(connection.channel(), method)(**named(arguments, name)))
        except pika.exceptions.AMQPError as error:
            raise Failed(str(error)) from error
    return use


def amqp10(method, path, **body):
    def use(node, name):
        with contextlib.closing(node.proton()) as link:
            sender, receiver = (create('/management', name='pair', options=proton.reactor.AtMostOnce())
                                for create in (link.create_sender, link.create_receiver))
            sender.send(proton.Message(named(body, name), id=uuid.uuid4(), subject=method,
                                       address=named(path, name), reply_to='$me'))
            reply = receiver.receive()
        if int(reply.subject) >= 300:
            raise Failed(f'{reply.subject} {reply.body}')
        return str(reply.body)
    return use


def run_as(node, program):
    node.stop()
    node.program = program
    node.cluster.start()


def run_with_checkpoint(node, program):
    """A change of the node makes its controller write a checkpoint."""
    zone = uuid.uuid4().hex
    node.configure({'zone': zone})
    run_as(node, program)
    until(lambda: node.json('cluster status')['nodes'][0]['zone'] == zone, 'the change of the node')
