# SPDX-License-Identifier: Apache-2.0
"""Clients that do valid things in a random order, on a few names that they all share. Refusals are expected.

step() does one thing. `done` counts what has succeeded; a run is only worth something once it has all of NEEDS.
The cluster needs TLS, because HTTP clients may only read without a login.
"""

import collections
import contextlib
import json
import re
import shutil
import socket

import proton
from pika import frame, spec

import harness
import lean

QUEUES, STREAMS = ['q0', 'q1', 'q2', 'q3'], ['s0', 's1']
MAILBOXES = QUEUES + STREAMS
SOURCES = [*QUEUES, *MAILBOXES, 's0/sub', 'q0/sub']
EXCHANGES = ['direct', 'fanout', 'topic', 'headers']  # each has the name of its type
KEYS = ['a', 'a.b', '#', 'q0']
SIZES = {0: 5, 20: 70, 5000: 20, 140000: 4, 1200000: 0.5}  # with weights
QUEUE_ARGUMENTS = {
    'x-message-ttl': [0, 100], 'x-expires': [1000], 'x-max-length': [1, 100], 'x-max-length-bytes': [100000],
    'x-overflow': ['drop-head', 'reject-publish', 'reject-publish-dlx'],
    'x-dead-letter-exchange': EXCHANGES, 'x-delivery-limit': [1],
    'x-max-priority': [4], 'x-single-active-consumer': [True], 'x-consumer-timeout': [1000]}


class Actor:
    def __init__(self, cluster, rng):
        self.cluster, self.rng, self.pick = cluster, rng, rng.choice
        self.done = collections.Counter()

    def chance(self, probability=0.5):
        return self.rng.random() < probability

    def weighted(self, weights):
        return self.rng.choices(list(weights), weights.values())[0]

    def some(self, choices):
        return {key: self.pick(values) for key, values in choices.items() if self.chance(0.15)}

    def body(self):
        return bytes(self.weighted(SIZES))

    def arguments(self, mailbox):
        if mailbox in STREAMS:
            return {'x-queue-type': 'stream', **self.some({'x-max-age': ['1s'], 'x-max-length-bytes': [200000]})}
        return self.some(QUEUE_ARGUMENTS)

    def filled(self, template):
        """Replaces each word in capitals with a name, and each <a|b> with one of its parts."""
        names = {'QUEUE': QUEUES, 'STREAM': STREAMS, 'MAILBOX': MAILBOXES, 'EXCHANGE': EXCHANGES, 'KEY': KEYS,
                 'NODE': [node.name for node in self.cluster.nodes]}
        text = re.sub('<(.*?)>', lambda found: self.pick(found[1].split('|')), template)
        return re.sub('|'.join(names), lambda found: self.pick(names[found[0]]), text)

    def close(self):
        pass


class Connected(Actor):
    """Waits for no reply, and now and then drops its connection without a goodbye."""
    socket = None

    def step(self):
        try:
            if not self.socket:
                self.dial()
                self.open()
            self.act()
            if self.chance(0.7):
                self.read()
            if self.chance(0.005):
                self.close()
        except OSError:
            self.close()

    def dial(self):
        node = self.pick(self.cluster.nodes)
        self.socket = socket.create_connection((node.address, node.amqp_port), harness.PATIENCE)
        self.socket = self.cluster.ssl_context().wrap_socket(self.socket, server_hostname=node.address)

    def login(self):
        return self.cluster.admin.name, self.cluster.admin.secret

    def write(self, data):
        self.socket.settimeout(2)
        self.socket.sendall(data)

    def read(self):
        with contextlib.suppress(TimeoutError):
            for _ in range(50):
                self.socket.settimeout(0.01)
                if not (data := self.socket.recv(1 << 18)):
                    raise ConnectionResetError
                self.on_bytes(data)

    def close(self):
        if self.socket:
            self.socket.close()
        self.socket = None


class Amqp091(Connected):
    NEEDS = ('Basic.Deliver', 'Basic.Ack', 'Queue.DeclareOk')
    CHANNELS = CONFIRMING, TRANSACTING, PLAIN = 1, 2, 3

    def send(self, channel, *methods):
        self.write(b''.join(frame.Method(channel, method).marshal() for method in methods))

    def open(self):
        self.input, self.tags, self.consumers = b'', {}, {}
        capabilities = {'consumer_cancel_notify': self.chance(), 'connection.blocked': self.chance()}
        self.write(frame.ProtocolHeader().marshal())
        self.send(0, spec.Connection.StartOk({'capabilities': capabilities}, response='\0'.join(['', *self.login()])))

    def open_channel(self, channel):
        mode = {self.CONFIRMING: [spec.Confirm.Select()], self.TRANSACTING: [spec.Tx.Select()], self.PLAIN: []}
        self.send(channel, spec.Channel.Open(), spec.Basic.Qos(prefetch_count=20), *mode[channel])
        self.tags[channel], self.consumers[channel] = [], ['unknown']

    def on_bytes(self, data):
        self.input += data
        while (decoded := frame.decode_frame(self.input))[0]:
            size, got = decoded
            self.input = self.input[size:]
            if isinstance(got, frame.Method):
                self.on_method(got.channel_number, got.method)

    def on_method(self, channel, method):
        self.done[method.NAME] += 1
        match method.NAME:
            case 'Connection.Tune':
                self.send(0, spec.Connection.TuneOk(0, lean.FRAME_BYTES, 0), spec.Connection.Open())
            case 'Connection.OpenOk':
                for number in self.CHANNELS:
                    self.open_channel(number)
            case 'Connection.Close':
                raise ConnectionResetError
            case 'Channel.Close':
                self.send(channel, spec.Channel.CloseOk())
                if channel in self.tags:
                    self.open_channel(channel)
            case 'Channel.CloseOk':
                self.open_channel(channel)
            case 'Basic.ConsumeOk':
                self.consumers[channel].append(method.consumer_tag)
            case 'Basic.Deliver' | 'Basic.GetOk' if not getattr(method, 'consumer_tag', '').startswith('auto'):
                self.tags.get(channel, []).append(method.delivery_tag)

    def act(self):
        if self.tags:
            action = self.weighted({self.publish: 30, self.settle: 30, self.consume: 8, self.steer: 12, self.declare: 8,
                                    self.remove: 1, self.close_channel: 1})
            action(self.pick(list(self.tags)))

    def publish(self, channel):
        exchange, key = ('', self.pick(MAILBOXES)) if self.chance(0.7) else (self.pick(EXCHANGES), self.pick(KEYS))
        properties = self.some({'expiration': ['0', '50'], 'priority': [1, 200], 'message_id': KEYS, 'reply_to': QUEUES,
                                'delivery_mode': [1, 2], 'headers': [{'CC': QUEUES}, {'a': {'b': [1, None]}}]})
        self.write(self.pick([1, 1, 5]) * lean.frames(key, self.body(), channel, exchange, **properties))

    def settle(self, channel):
        if tags := self.tags[channel]:
            tag, multiple = self.pick(tags), self.chance()
            tags[:] = [other for other in tags if other > tag or (other < tag and not multiple)]
            answers = [spec.Basic.Ack(tag, multiple), spec.Basic.Nack(tag, multiple, self.chance())]
            self.send(channel, self.pick(answers))

    def consume(self, channel):
        queue, kind = self.pick(SOURCES), self.weighted({'auto': 1, 'manual': 4})
        arguments = {'x-stream-offset': ['first', 'last', 2]} if queue in STREAMS else {'x-priority': [-1, 5]}
        self.send(channel, spec.Basic.Consume(0, queue, f'{kind}{self.rng.random()}', no_ack=kind == 'auto',
                                              exclusive=self.chance(0.05), arguments=self.some(arguments)))

    def steer(self, channel):
        ends = [spec.Tx.Commit()] * 4 + [spec.Tx.Rollback()] if channel == self.TRANSACTING else []
        self.send(channel, self.pick([
            *ends, spec.Basic.Qos(0, self.pick([0, 1, 50]), self.chance(0.2)), spec.Basic.Get(0, self.pick(QUEUES)),
            spec.Basic.Cancel(self.pick(self.consumers[channel])), spec.Basic.Recover(requeue=True)]))

    def declare(self, channel):
        queue, exchange, key = self.pick(MAILBOXES), self.pick(EXCHANGES), self.pick(KEYS)
        self.send(channel, *self.pick([
            [spec.Queue.Declare(0, queue, durable=True, auto_delete=self.chance(0.1), arguments=self.arguments(queue))],
            [spec.Queue.Declare(exclusive=True), spec.Queue.Bind(0, '', exchange, key), spec.Basic.Consume()],
            [spec.Exchange.Declare(0, exchange, exchange, durable=True), spec.Queue.Bind(0, queue, exchange, key)],
            [spec.Exchange.Bind(0, self.pick(EXCHANGES), exchange, key)]]))

    def remove(self, channel):
        queue, exchange = self.pick(SOURCES), self.pick(EXCHANGES)
        self.send(channel, self.pick([
            spec.Queue.Delete(0, queue, self.chance(), self.chance()), spec.Queue.Purge(0, queue),
            spec.Queue.Unbind(0, queue, exchange, self.pick(KEYS)), spec.Exchange.Delete(0, exchange, self.chance())]))

    def close_channel(self, channel):
        del self.tags[channel]
        self.send(channel, spec.Channel.Close(200, '', 0, 0))


class Amqp10(Connected):
    NEEDS = ('received', 'accepted')
    OUTCOMES = [proton.Delivery.ACCEPTED, proton.Delivery.REJECTED, proton.Delivery.RELEASED, proton.Delivery.MODIFIED]

    def open(self):
        self.connection, self.transport = proton.Connection(), proton.Transport()
        self.connection.container = 'random'
        self.connection.user, self.connection.password = self.login()
        self.transport.sasl().allow_insecure_mechs = True
        self.transport.sasl().allowed_mechs('PLAIN')
        self.transport.bind(self.connection)
        self.connection.open()
        self.session, self.links = None, {}  # for each link, its unsettled deliveries
        self.begin()

    def on_bytes(self, data):
        while data:
            if (room := self.transport.capacity()) <= 0:
                raise ConnectionResetError
            self.transport.push(data[:room])
            data = data[room:]

    def act(self):
        link = self.pick([*self.links, None])
        if link is None:
            self.weighted({self.attach: 20, self.begin: 1})()
        elif link.state & link.REMOTE_CLOSED or self.chance(0.03):
            link.close()
            del self.links[link]
        elif link.is_sender:
            self.publish(link, self.links[link])
        else:
            self.receive(link, self.links[link])
        while (size := self.transport.pending()) > 0:
            self.write(self.transport.peek(size))
            self.transport.pop(size)

    def begin(self):
        if self.session and self.chance():
            self.links = {link: held for link, held in self.links.items() if link.session != self.session}
            self.session.close()
        self.session = self.connection.session()
        self.session.open()

    def attach(self):
        link = self.pick([self.session.sender, self.session.receiver])(str(self.rng.random()))
        link.snd_settle_mode = self.pick([link.SND_UNSETTLED, link.SND_MIXED, link.SND_SETTLED])
        if link.is_sender:
            link.target.address = self.filled('</queues/MAILBOX|MAILBOX|/exchanges/EXCHANGE/a|>') or None
        elif self.chance(0.1):
            link.source.dynamic = True
        else:
            link.source.address = self.pick(SOURCES)
        link.open()
        self.links[link] = []

    def publish(self, link, unsettled):
        while unsettled and unsettled[0].settled:
            self.done['accepted'] += unsettled[0].remote_state == proton.Delivery.ACCEPTED
            unsettled.pop(0).settle()
        if link.credit <= 0:
            return
        fields = self.some({'ttl': [0.05], 'priority': [9], 'durable': [True], 'id': [7, 'a'], 'subject': KEYS,
                            'group_id': KEYS, 'properties': [{'a': 1.5}], 'inferred': [True]})
        message = proton.Message(self.pick([self.body(), 'text', {'a': [1]}]), address=self.pick(MAILBOXES), **fields)
        delivery = link.send(message)
        if link.snd_settle_mode != link.SND_SETTLED:
            unsettled.append(delivery)

    def receive(self, link, unsettled):
        while link.current and not link.current.partial:
            unsettled.append(link.current)
            link.advance()
            self.done['received'] += 1
        while unsettled and self.chance(0.8):
            delivery = unsettled.pop(self.rng.randrange(len(unsettled)))
            delivery.local.failed, delivery.local.undeliverable = self.chance(), self.chance(0.1)
            delivery.update(self.pick(self.OUTCOMES))
            delivery.settle()
        self.weighted({link.flow: 9, link.drain: 1})(self.pick([0, 1, 20]))


class Http(Actor):
    NEEDS = ('GET', 'PUT')
    REQUESTS = [
        'GET /<metrics|readyz|api/overview|api/definitions|api/nodes|api/vhosts|api/policies>',
        'GET /api/<queues|exchanges|bindings|connections|channels|consumers>',
        'GET /api/queues/%2F/MAILBOX<|/bindings>',
        'GET /api/v1/<cluster|history|events|mailboxes|exchanges|connections>',
        'GET /api/v1/mailboxes/MAILBOX<|/explain|/settings|/history|/messages>',
        'PUT /api/queues/%2F/QUEUE {"durable": true, "arguments": {<|"x-max-length": 20>}}',
        'PUT /api/queues/%2F/STREAM {"durable": true, "arguments": {"x-queue-type": "stream"}}',
        'PUT /api/policies/%2F/web {"pattern": "MAILBOX", "definition": {"<message-ttl|max-length|expires>": 900}}',
        'POST /api/bindings/%2F/e/EXCHANGE/q/MAILBOX {"routing_key": "KEY"}',
        'POST /api/exchanges/%2F/<EXCHANGE|amq.default>/publish '
        '{"routing_key": "<KEY|MAILBOX>", "properties": {}, "payload": "web", "payload_encoding": "string"}',
        'POST /api/queues/%2F/MAILBOX/get '
        '{"count": <1|9>, "ackmode": "<ack|reject>_requeue_<true|false>", "encoding": "auto"}',
        'DELETE /api/<queues/%2F/MAILBOX|queues/%2F/MAILBOX/contents|exchanges/%2F/EXCHANGE|policies/%2F/web>']

    def step(self):
        method, path, *body = self.filled(self.pick(self.REQUESTS)).split(' ', 2)
        status, text = self.pick(self.cluster.nodes).http(path, headers={'Content-Type': 'application/json'},
                                                          method=method, data=''.join(body).encode() or None)
        if text and path.startswith('/api/'):
            json.loads(text)
        self.done[method] += status < 300


class Commands(Actor):
    NEEDS = ('mailbox', 'publish')
    USAGE_ERROR = 2
    LINES = [
        'mailbox create QUEUE --partitions <1|3> --durability <synced|written|none> '
        '--dispatch <round-robin|least-loaded|key|exclusive> <|--retain 2s|--priorities 3|--dedup-window 1s>',
        'mailbox create STREAM --stream',
        'mailbox update QUEUE <--ttl 1s|--max-messages 50|--ack-timeout 1s|--max-deliveries 2|--dead-letter QUEUE>'
        ' --yes',
        'mailbox <show|peek|export> MAILBOX', 'mailbox <purge|delete> MAILBOX', 'explain MAILBOX',
        'mailbox redrive QUEUE --count 20 <|--to QUEUE>', 'mailbox set-aside QUEUE --offset <0|5|50>',
        'subscription <create|create|pause|resume|delete> <q0|s0> sub',
        'exchange <bind|unbind> EXCHANGE MAILBOX --key KEY',
        'policy <set cli MAILBOX --max-messages 200|delete cli>',
        'publish MAILBOX text --count <1|50> <|--key KEY|--delay 200ms|--ttl 100ms|--id a|--priority 2>',
        'publish KEY text --exchange EXCHANGE',
        'consume MAILBOX --count 5 --wait 100ms <|--from first|--no-ack|--subscription sub|--format json|--exec false>',
        '<mailbox|exchange|policy|connection|vhost|user> list', '<cluster status|events|definitions export>',
        'node <reload|deaths> NODE']

    def run(self, template, *words):
        line = self.filled(template)
        result = self.pick(self.cluster.nodes).cli(f'--timeout 5s {self.pick(["", "--json"])} {line}', *words,
                                                   check=False, timeout=5 * harness.PATIENCE)
        ignores_key = 'exchange ignores the key' in result.stdout + result.stderr  # depends on the exchange's type
        assert result.returncode != self.USAGE_ERROR or ignores_key, f'{line}: {result.stdout}{result.stderr}'
        self.done[line.split()[0]] += result.returncode == 0

    def step(self):
        self.run(self.pick(self.LINES))


class Backups(Commands):
    NEEDS = ()  # a backup may start again for as long as mailboxes come and go

    def step(self):
        folder = self.cluster.folder / 'backup'
        self.run('backup', folder)
        self.run('restore <--dry-run|--mailbox MAILBOX --again|--accept-loss>', folder)
        shutil.rmtree(folder, ignore_errors=True)
