# SPDX-License-Identifier: Apache-2.0
"""The load: each flow uses some features. A flow checks what it can see at once; checks.py has the rest."""

import json
import signal
import subprocess
import threading

import pika

import harness
from history import EARLY, now
from workers import export

WAIT_MS = 300
WINDOW_MS = 7200000
RELAYS = ['a.relay', 'm.relay', 'z.relay']  # far apart in a backup's order


def dead_letters_to(queue):
    return {'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': queue}


QUEUES = {
    'red': {'x-queue-type': 'quorum'}, 'odd': {}, 'rest': {},
    'once': {'x-cache-ttl': WINDOW_MS},
    'late': {'x-cache-ttl': WINDOW_MS, 'x-max-priority': 3},
    'job': dead_letters_to('wait'),
    'wait': {'x-message-ttl': WAIT_MS, **dead_letters_to('job')},
    'poison': {'x-delivery-limit': 2, 'x-delayed-retry-min': 50, 'x-delayed-retry-max': 200,
               'x-dead-letter-exchange': 'graves'},
    'dead1': {}, 'dead2': {'x-max-length': 5, 'x-overflow': 'reject-publish'}, 'redriven': {},
    'short': {'x-max-length': 4, 'x-max-priority': 2, **dead_letters_to('fallen')}, 'fallen': {},
    **{name: dead_letters_to(RELAYS[i - 1]) for i, name in enumerate(RELAYS)}, 'vault': {'x-cache-ttl': WINDOW_MS},
    'txin': {}, 'txout': {}, 'single': {'x-single-active-consumer': True}, 'service': {}}
EXCHANGES = [('others', 'fanout', {}), ('topic', 'topic', {'alternate-exchange': 'others'}),
             ('by-header', 'headers', {}), ('delay', 'x-delayed-message', {'x-delayed-type': 'fanout'}),
             ('before-delay', 'fanout', {}), ('graves', 'fanout', {}), ('churn', 'direct', {}),
             ('relay-later', 'x-delayed-message', {'x-delayed-type': 'direct'})]
BINDINGS = [('red', 'topic', 'red.#', {}), ('odd', 'by-header', '', {'odd': 1}), ('rest', 'others', '', {}),
            ('late', 'delay', '', {}), ('dead1', 'graves', '', {}), ('dead2', 'graves', '', {}),
            *((name, 'relay-later', name, {}) for name in RELAYS)]
STORES = ['keep', 'dead1', 'dead2', 'redriven', 'vault']  # nobody empties them
FLOWING = [name for name in ['native', *QUEUES] if name not in STORES]


def declare(cluster):
    cluster.cli('mailbox create native --partitions 3 --route key --dispatch key --dedup-window 2h '
                '--retry-backoff 20ms..200ms')
    cluster.cli('subscription create native second')
    cluster.cli('mailbox create keep --partitions 2 --ttl 2h')  # shorter than the largest step of a clock
    with cluster.nodes[0].pika() as connection:
        channel = connection.channel()
        for name, kind, arguments in EXCHANGES:
            channel.exchange_declare(name, kind, durable=True, arguments=arguments)
        for name, arguments in QUEUES.items():
            channel.queue_declare(name, durable=name != 'odd', arguments=arguments)
        channel.exchange_bind('by-header', 'topic', '*.big')
        channel.exchange_bind('delay', 'before-delay')
        for binding in BINDINGS:
            channel.queue_bind(*binding)


# ---- consumers ----

def ack_most(w, channel, method, properties, id, body):
    (channel.basic_nack if w.rng.random() < 0.05 else channel.basic_ack)(method.delivery_tag)


def consumer(queue, handle=ack_most, prefetch=10, transactions=False):
    def step(w):
        def on_message(channel, method, properties, body):
            handle(w, channel, method, properties, w.history.record(queue, body, method.redelivered), body)

        def begin(channel):
            if transactions:
                channel.tx_select()
            channel.basic_qos(prefetch_count=prefetch)
            channel.add_on_cancel_callback(lambda _: w.history.violate('cancelled', f'a consumer of {queue}'))
            channel.basic_consume(queue, on_message)
        channel = w.channel(prepare=begin)
        channel.connection.process_data_events(0.2)
        if not channel.is_open or not channel.consumer_tags:
            w.disconnect()
    step.__name__ = f'consume {queue}'
    return step


def getter(queue, most):
    def step(w):
        for _ in range(most):
            method, _, body = w.channel().basic_get(queue)
            if not method:
                return
            w.history.record(queue, body, method.redelivered)
            w.channel().basic_ack(method.delivery_tag)
    step.__name__ = f'get {queue}'
    return step


def native_consumer(subscription):
    def step(w):
        servers = ','.join(node.server for node in w.cluster.nodes)
        process = w.cluster.background(f'--server {servers} --json consume native --subscription', subscription,
                                       stderr=subprocess.DEVNULL)
        lifetime, number = w.rng.uniform(3, 15), w.rng.choice([signal.SIGTERM, signal.SIGKILL])

        def end():
            w.stop.wait(lifetime)
            process.send_signal(number)
        threading.Thread(target=end, daemon=True).start()
        for line in process.stdout:
            message = json.loads(line) if line.endswith('}\n') else {}
            if 'body' in message:
                place = (message['partition'], message['offset'])
                w.history.record(f'native/{subscription}', message['body'], place=place)
        harness.end(process)
    step.__name__ = f'consume native/{subscription}'
    return step


# ---- exchanges, ids and delays ----

def routed(w):
    """A topic exchange with an alternate, and a headers exchange behind it."""
    colour, size, odd = w.rng.choice(['red', 'blue']), w.rng.choice(['big', 'small']), w.rng.randrange(2)
    matches = {'red': colour == 'red', 'odd': size == 'big' and odd, 'rest': (colour, size) == ('blue', 'small')}
    message = w.message('routed', queues={queue for queue in matches if matches[queue]})
    w.publish(message, 'topic', f'{colour}.{size}', headers={'odd': odd}, priority=w.rng.randrange(4))


def once(w):
    w.publish_with_id(w.message('once'), '', 'once')


def delayed(w):
    message = w.message('late', delay=w.rng.uniform(0.05, 3))
    w.publish_with_id(message, w.rng.choice(['delay', 'before-delay']), '', {'x-delay': int(message.delay * 1000) + 1},
                      priority=w.rng.randrange(4))


def ordered(w):
    w.publish(w.message('single'), '', 'single')


def native(w):
    """Five messages with one key, ids and perhaps a delay, through the C library."""
    key, delay_ms = f'k{w.rng.randrange(6)}', w.rng.choice([0, 0, w.rng.randrange(50, 2000)])
    batch = [w.message('native', key=key, delay=delay_ms / 1000) for _ in range(5)]
    line = f'publish native --lines --key {key} --id {batch[0].id}' + (f' --delay {delay_ms}ms' if delay_ms else '')
    while not batch[0].confirmed or w.rng.random() < 0.2:
        if w.command(line, input=''.join(message.body() + '\n' for message in batch)).returncode:
            threading.Event().wait(0.1)  # a full disk refuses at once
            continue
        for message in batch:
            w.history.confirm(message)


# ---- dead letters ----

def cycle(w):
    """job rejects into wait, whose messages expire back into job."""
    w.publish(w.message('job', rounds=w.rng.randrange(3), done=False), '', 'job')


def on_job(w, channel, method, properties, id, body):
    message = w.history.sent['job'][id]
    deaths = {death['queue']: death['count'] for death in (properties.headers or {}).get('x-death', [])}
    rounds = deaths.get('job', 0)
    if deaths.get('wait', 0) != rounds or rounds > message.rounds:
        w.history.violate('history', f'{id} was to be rejected {message.rounds} times, and has the deaths {deaths}')
    if now() < message.began + rounds * WAIT_MS / 1000 - EARLY:
        w.history.violate('early', f'{id} waited less than its time to live')
    message.done |= rounds == message.rounds
    if rounds >= message.rounds:
        channel.basic_ack(method.delivery_tag)
    else:
        channel.basic_reject(method.delivery_tag, requeue=False)


def poison(w):
    """Fails until the delivery limit, with back-off, and dies into two queues."""
    w.publish(w.message('poison'), '', 'poison')


def on_poison(w, channel, method, properties, id, body):
    channel.basic_nack(method.delivery_tag)


def redrive(w):
    w.history.counts['redrives'] += not w.command('mailbox redrive dead2 --to redriven').returncode


def short(w):
    """Is consumed, expires or overflows."""
    message = w.message('short', ttl=w.rng.uniform(0.05, 1))
    w.publish(message, '', 'short', expiration=str(int(message.ttl * 1000) + 1), priority=w.rng.randrange(3))


def on_fallen(w, channel, method, properties, id, body):
    message = w.history.sent['short'][id]
    if properties.headers['x-death'][0]['reason'] == 'expired' and now() < message.began + message.ttl - EARLY:
        w.history.violate('early', f'{id} expired before its time')
    channel.basic_ack(method.delivery_tag)


# ---- jobs that are passed on ----

def relay(w):
    """Moves among three queues for some seconds, in any direction."""
    w.publish(w.message('relay', size=10, until=now() + w.rng.uniform(1, 15), finished=float('inf')), '', RELAYS[0])


def on_relay(w, channel, method, properties, id, body):
    job = w.history.sent['relay'][id]
    if now() > job.until:
        job.finished = min(job.finished, now())
        channel.basic_ack(method.delivery_tag)
    elif w.rng.random() < 0.3:
        channel.basic_reject(method.delivery_tag, requeue=False)
    else:
        w.channel('on').basic_publish(w.rng.choice(['', '', 'relay-later']), w.rng.choice(RELAYS), body,
                                      pika.BasicProperties(headers={'x-delay': 50}))
        channel.basic_ack(method.delivery_tag)
    w.stop.wait(0.03)  # the work


# ---- transactions ----

def to_move(w):
    w.publish(w.message('txin', committed=False), '', 'txin')


def on_move(w, channel, method, properties, id, body):
    message = w.history.sent['txin'][id]
    if message.committed:
        w.history.violate('transaction', f'{id} is delivered again after the commit of its ack')
    if w.rng.random() < 0.2:
        channel.basic_publish('', 'txout', w.message('rolled-back').body())
        channel.basic_ack(method.delivery_tag)
        channel.tx_rollback()
    channel.basic_publish('', 'txout', body)
    channel.basic_ack(method.delivery_tag)
    try:
        channel.tx_commit()
    except pika.exceptions.ChannelClosedByBroker as error:
        if 'partial tx' not in error.reply_text:  # the lease of the ack has ended in a fault
            raise
        return
    message.committed = True
    w.history.counts['transactions'] += 1


# ---- exports ----

def keep(w):
    """Stays in its mailbox, perhaps scheduled."""
    later = {'x-opt-delivery-time': int((now() + w.rng.choice([1, 3600])) * 1000)}
    w.publish(w.message('keep', size=0), '', 'keep', headers=w.rng.choice([later, None]))


def exports(w):
    before = {message.id for message in w.history.confirmed('keep')}
    lines = export(w.cluster, 'keep')
    w.history.counts['exports' if lines is not None else 'failed or unknown calls'] += 1
    if lines is not None and (missing := before - set(w.history.ids(lines))):
        w.history.violate('export', f'a complete export lacks {sorted(missing)[:5]}')


# ---- request and reply ----

def request(w):
    """Replies come by direct reply-to, or through an exclusive or auto-delete queue."""
    def on_reply(channel, method, properties, body):
        w.history.counts['replies'] += 1
        if properties.correlation_id != channel.token:
            w.history.violate('wrong party', f'a reply reached {channel.replies}, which did not ask')

    def begin(channel):
        channel.token, channel.replies = str(w.rng.random()), 'amq.rabbitmq.reply-to'
        if kind := w.rng.choice([{}, {'exclusive': True}, {'auto_delete': True}]):
            channel.replies = channel.queue_declare('', arguments={'x-expires': 60000}, **kind).method.queue
        channel.basic_consume(channel.replies, on_reply, auto_ack=True)
    channel = w.channel(prepare=begin)
    properties = pika.BasicProperties(reply_to=channel.replies, correlation_id=channel.token)
    channel.basic_publish('', 'service', w.message('request').body(), properties)
    channel.connection.sleep(0.2)


def on_request(w, channel, method, properties, id, body):
    channel.basic_publish('', properties.reply_to, body, pika.BasicProperties(correlation_id=properties.correlation_id))
    channel.basic_ack(method.delivery_tag)


# ---- administration ----

def definitions(w):
    """Declares, binds, unbinds and deletes through one node, and publishes through another. A name is used again
    only after its deletion was confirmed."""
    name, w.memory = w.memory or f'churn-{next(w.history.serial)}', None
    admin = w.channel('admin')
    admin.queue_declare(name, durable=True, arguments={'x-expires': 60000})
    direct, bound, unbound = (w.message('churn') for _ in range(3))
    w.publish(direct, '', name)
    admin.queue_bind(name, 'churn', name)
    w.publish(bound, 'churn', name)
    admin.queue_unbind(name, 'churn', name)
    w.publish(unbound, 'churn', name)
    got = set()
    while body := admin.basic_get(name, auto_ack=True)[2]:
        got.add(w.history.record('churn', body))
    if direct.id not in got:
        w.history.violate('lost', f'{direct.id} is not in the new queue {name}')
    may_be_bound_again = w.history.restored_until > bound.began
    if bound.id not in got or (unbound.id in got and not may_be_bound_again):
        w.history.violate('old table', f'{name}: bound {bound.id in got}, unbound {unbound.id in got}')
    admin.queue_delete(name)
    w.memory = name
    w.history.counts['changes of definitions'] += 4


def emptied(w):
    """Deletes or purges one mailbox again and again. However such a call ends, it must spare later messages."""
    if w.memory:
        lines = export(w.cluster, 'emptied')
        if lines is None and 'not found' not in w.command('mailbox show emptied').stderr:
            return
        if w.memory.id not in w.history.ids(lines or []):
            w.history.violate('later effect', f'{w.memory.id} was published after the last deletion, and is gone')
    w.memory = None
    w.command(w.rng.choice(['mailbox delete emptied', 'mailbox purge emptied']))
    w.history.counts['changes of definitions'] += 1
    message = w.message('emptied')
    created = w.command('mailbox create emptied').returncode == 0
    if created and w.command('publish emptied', message.body()).returncode == 0:
        w.history.confirm(message)
        w.memory = message


# Each step with the mean pause before it, in seconds.
PUBLISHERS = [(routed, 0.05), (routed, 0.05), (once, 0.1), (delayed, 0.1), (cycle, 0.1), (poison, 0.25), (short, 0.1),
              (to_move, 0.15), (ordered, 0.06), (native, 0.3), (keep, 0.3), (exports, 3), (request, 0), (request, 0),
              (definitions, 0.1), (definitions, 0.1), (emptied, 0.7), (relay, 0.2)]
CONSUMERS = [(consumer('red'), 0), (consumer('red', prefetch=0), 0), (getter('odd', 1000), 0.3), (consumer('rest'), 0),
             (consumer('once'), 0), (consumer('late'), 0), (consumer('job', on_job), 0),
             (consumer('poison', on_poison), 0), (getter('short', 1), 0.4), (consumer('fallen', on_fallen), 0),
             (consumer('txin', on_move, transactions=True), 0), (consumer('txout'), 0), (consumer('single'), 0),
             (consumer('single'), 0), (consumer('service', on_request), 0), (native_consumer('default'), 0.05),
             (native_consumer('default'), 0.05), (native_consumer('second'), 0.05), (redrive, 0.4),
             *((consumer(name, on_relay), 0) for name in RELAYS)]
