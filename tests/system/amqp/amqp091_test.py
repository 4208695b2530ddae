# SPDX-License-Identifier: Apache-2.0
"""What programs for RabbitMQ rely on, with pika on three nodes. `ch` and `far` are on different nodes."""

import contextlib
import random
import resource
import socket
import struct
import time

import pika
from pika import spec
from pika.exceptions import AMQPError, ChannelClosedByBroker, ConnectionClosedByBroker, NackError, UnroutableError

import harness
from lean import guest

DLX, DLK, TTL = 'x-dead-letter-exchange', 'x-dead-letter-routing-key', 'x-message-ttl'
QUORUM = {'x-queue-type': 'quorum'}
REPLY_TO = 'amq.rabbitmq.reply-to'
# a failover that only the machine's load causes would empty the queues with durability none
CONFIG = {'limits': {'segment': '64MiB'}, 'failure': {'timeout': '5s'}}


def bodies(messages):
    return [body.decode() for _, _, body in messages]


class Clients(harness.Case):
    def setUp(self):
        super().setUp()
        self.connections, self.names = [], 0
        self.ch, self.far = self.connect(), self.connect(1)

    def tearDown(self):
        for connection in self.connections:
            with contextlib.suppress(AMQPError):
                connection.close()

    def connect(self, node=0, **parameters):
        self.connections.append(self.cluster.nodes[node % len(self.cluster.nodes)].pika(**parameters))
        ch = self.connections[-1].channel()
        ch.confirm_delivery()
        return ch

    def plain(self):
        return self.ch.connection.channel()

    def wire(self, **options):
        return self.enterContext(contextlib.closing(guest(self.cluster.nodes[0], **options)))

    def fresh(self):
        self.names += 1
        return f'{self.name}.{self.names}'

    def queue(self, arguments=None, name=None, on=None, durable=True, **flags):
        name = self.fresh() if name is None else name
        return (on or self.ch).queue_declare(name, durable=durable, arguments=arguments, **flags).method.queue

    def exchange(self, kind='direct', suffix='', **options):
        name = self.fresh() + suffix
        self.ch.exchange_declare(name, kind, **options)
        return name

    def bound(self, exchange, key='', arguments=None):
        queue = self.queue()
        self.ch.queue_bind(queue, exchange, key, arguments)
        return queue

    def send(self, key, *texts, to='', on=None, **properties):
        for text in texts:
            (on or self.far).basic_publish(to, key, text, pika.BasicProperties(**properties))

    def until(self, check):
        def pumped():
            for connection in self.connections:
                if connection.is_open:
                    connection.process_data_events()
            return check()
        return harness.until(pumped)

    def listen(self, queue, on=None, **options):
        got = []
        (on or self.ch).basic_consume(queue, lambda _, *message: got.append(message), **options)
        return got

    def get(self, queue, on=None, **options):
        return self.until(lambda: (message := (on or self.ch).basic_get(queue, **options))[0] and message)

    def reject(self, queue, requeue=False):
        self.ch.basic_reject(self.get(queue)[0].delivery_tag, requeue)

    def holds(self, queue, *texts, on=None):
        """Takes exactly these messages, and returns them."""
        got = [self.get(queue, on, auto_ack=True) for _ in texts]
        self.assertEqual((bodies(got), (on or self.ch).basic_get(queue)[2]), (list(texts), None))
        return got

    def refused(self, code, call, *arguments, **options):
        with self.assertRaises(ChannelClosedByBroker) as caught:
            call(*arguments, **options)
        self.assertEqual(caught.exception.reply_code, code, caught.exception.reply_text)
        return caught.exception.reply_text

    def settings(self, mailbox):
        return self.cluster.json('mailbox show', mailbox)

    def gone(self, mailbox):
        self.until(lambda: mailbox not in self.cluster.cli('mailbox list').stdout.split())

    def logged(self, text):
        self.until(lambda: any(text in node.log() for node in self.cluster.nodes))


class Behaviour(Clients):
    shared = dict(count=3, config=CONFIG)

    # ---- the life of a queue ----

    def test_durable_queues_outlive_their_connection(self):
        queues = [self.queue({'x-expires': 3600000}, on=self.far), self.queue(on=self.far, auto_delete=True),
                  self.queue(name='', on=self.far)]
        for queue in queues:
            self.send(queue, 'job')
        self.far.connection.close()
        for queue in queues:
            self.holds(queue, 'job')
            settings = self.settings(queue)
            self.assertEqual((settings['durability'], settings['replicas']), ('synced', 3))

    def test_durability_is_not_pretended(self):
        self.assertEqual(self.settings(self.queue(durable=False))['durability'], 'written')
        self.refused(406, self.queue, name=self.queue(durable=False, auto_delete=True), on=self.plain(),
                     auto_delete=True)
        self.cluster.cli('mailbox create --durability none --replicas 1', self.name)  # as release 0.1 did
        self.refused(406, self.queue, name=self.name, on=self.plain())
        self.queue({'x-expires': 60000}, self.name)
        self.logged(f"declared queue '{self.name}' with another value of 'durable'")

    def test_queues_end_on_time(self):
        unused, cancelled = self.queue({'x-expires': 200}), self.queue(auto_delete=True)
        self.listen(cancelled, consumer_tag='only')
        for node in range(3):  # a new leader ends no queue until it has heard from each gateway
            self.connect(node).queue_declare(cancelled, passive=True)
        self.ch.basic_cancel('only')
        self.refused(404, self.far.queue_declare, cancelled, passive=True)
        self.gone(unused)

    def test_a_queue_that_is_declared_again_stays(self):
        for flags in dict(auto_delete=True), dict(exclusive=True), dict(auto_delete=True, exclusive=True):
            name = self.fresh()
            for ch in [self.connect(i % 3) for i in range(4)]:
                got = self.listen(self.queue(name=name, on=ch, durable=False, **flags), ch, auto_ack=True)
                self.send(name, 'm')
                self.until(lambda: got)
                ch.connection.close()

    def test_an_exclusive_queue_belongs_to_its_connection(self):
        queue = self.queue(exclusive=True)
        self.send(queue, 'secret')
        for other in self.far.connection, self.connect().connection:
            for method, *more in (['queue_declare'], ['queue_delete'], ['queue_purge'], ['basic_get'],
                                  ['basic_consume', print], ['queue_bind', 'amq.topic']):
                self.refused(405, getattr(other.channel(), method), queue, *more)
            self.refused(404, other.channel().queue_bind, queue, 'missing')
        self.logged(f"may not basic.get '{queue}'")
        self.holds(queue, 'secret', on=self.plain())
        self.ch.connection.close()
        self.refused(404, self.far.queue_declare, queue, passive=True)

    def test_a_lost_connection_leaves_no_exclusive_queue(self):
        wire = self.wire()
        wire.send_on(1, spec.Queue.Declare(queue=self.name, exclusive=True))
        self.assertEqual(wire.methods(1), ['Queue.DeclareOk'])
        wire.close()
        self.gone(self.name)

    def test_an_auto_delete_queue_waits_for_a_lost_consumer(self):
        queue, wire = self.queue(auto_delete=True), self.wire()
        self.send(queue, 'job')
        wire.send_on(1, spec.Basic.Consume(queue=queue))
        self.assertEqual(wire.methods(2), ['Basic.ConsumeOk', 'Basic.Deliver'])
        wire.close()
        self.until(lambda: self.far.queue_declare(queue, passive=True).method.consumer_count == 0)
        self.holds(queue, 'job', on=self.far)
        self.gone(queue)

    def test_names_stay_distinct(self):
        names = [self.name + end for end in ('', '/eu', '/us', ':b', '_3ab', '%3ab', '%61', 'a', 'ü', 'x' * 200 + '1',
                                             'x' * 200 + '2')]
        for name in names:
            self.send(self.queue(name=name), name)
        for name in names:
            self.holds(name, name)
            self.ch.queue_delete(name)

    def test_a_subscription_is_a_queue_of_its_own(self):
        self.cluster.cli('mailbox create', self.name)
        self.cluster.cli('subscription create', self.name, 'audit')
        audit = self.queue(name=self.name + '/audit')
        self.send(self.name, 'a', 'b')
        self.assertEqual(self.get(audit, auto_ack=True)[2], b'a')
        self.assertEqual(self.ch.queue_purge(audit).method.message_count, 1)
        self.ch.queue_delete(audit)
        self.holds(self.name, 'a', 'b')

    def test_virtual_hosts_stay_apart(self):
        places = [(self.connect(virtual_host=host), name)
                  for host, name in [('a', 'b.q'), ('a.b', 'q'), ('a', 'q'), ('/', 'vh.a.q'), ('/a', 'q')]]
        for ch, name in places:
            ch.queue_bind(self.queue({DLX: '', DLK: name}, name, ch), 'amq.direct', name)
        for i, (ch, name) in enumerate(places):
            self.send(name, str(i), to='amq.direct', on=ch)
            ch.basic_reject(self.get(name, ch)[0].delivery_tag, False)
        for i, (ch, name) in enumerate(places):
            method, properties, _ = self.holds(name, str(i), on=ch)[0]
            death = properties.headers['x-death'][0]
            self.assertEqual((method.exchange, death['queue'], death['exchange']), ('', name, 'amq.direct'))

    def test_errors_have_rabbitmqs_codes_and_texts(self):
        self.assertEqual(self.refused(404, self.plain().basic_get, 'nil'), "NOT_FOUND - no queue 'nil' in vhost '/'")
        self.assertIsInstance(self.refused(404, self.plain().basic_get, 'ü' * 127), str)  # cut between characters
        self.refused(403, self.queue, name='amq.own', on=self.plain())
        self.refused(403, self.plain().exchange_declare, 'amq.own')
        self.refused(406, self.plain().exchange_declare, self.exchange('topic'), 'fanout')
        self.refused(406, self.queue, {TTL: -1}, on=self.plain())
        self.refused(403, self.send, 'k', 'm', to=self.exchange(internal=True))
        queue = self.queue()
        for wrong in dict(expiration='soon'), dict(user_id='other'), dict(headers={'x-opt-delivery-time': 2 ** 50}):
            self.refused(406, self.send, queue, 'm', on=self.connect(), **wrong)
        self.holds(queue)

    # ---- publishing ----

    def test_a_message_for_no_queue_is_confirmed_and_counted(self):
        def counted():
            return self.cluster.nodes[1].metric('mailroom_amqp_unroutable_total')
        before = counted()
        self.send(self.name, 'late reply')
        self.assertRaises(UnroutableError, self.far.basic_publish, '', self.name, 'm', mandatory=True)
        self.assertRaises(UnroutableError, self.far.basic_publish, '', '', 'm', mandatory=True)
        self.until(lambda: counted() == before + 3)
        self.send(self.queue(name=self.name), 'found')
        self.holds(self.name, 'found')

    def test_methods_follow_publishes(self):
        queue, ch = self.queue(), self.plain()
        self.send(queue, *'abcd', on=ch)
        held = ch.basic_get(queue)[0]
        self.assertEqual((held.message_count, ch.queue_purge(queue).method.message_count), (3, 3))
        ch.basic_nack(held.delivery_tag)
        self.refused(406, ch.queue_delete, queue, if_empty=True)
        self.holds(queue, 'a')

    def test_two_ways_to_a_queue_keep_the_order(self):
        exchange, ch = self.exchange('fanout'), self.plain()
        queue, texts = self.bound(exchange, arguments={'ignored': 1}), [str(i) for i in range(40)]
        for i, text in enumerate(texts):
            self.send(queue, text, to=['', exchange][i % 2], on=ch)
        self.ch.queue_unbind(queue, exchange, '')
        self.send('', 'unbound', to=exchange)
        self.holds(queue, *texts)

    def test_cc_and_bcc(self):
        queues = [self.queue() for _ in range(3)]
        self.send(queues[0], 'm', headers={'CC': queues[:2], 'BCC': [queues[2], 'nil']})
        for queue in queues:
            self.assertEqual(self.holds(queue, 'm')[0][1].headers, {'CC': queues[:2]})
        alone = self.queue()
        self.send(alone, 'm', headers={'BCC': [], 'other': 1})
        self.assertEqual(self.holds(alone, 'm')[0][1].headers, {'other': 1})

    def test_an_expiration_may_have_a_sign(self):
        queue = self.queue()
        for wrong in '-5', '+', '-':
            self.refused(406, self.send, queue, 'm', on=self.connect(), expiration=wrong)
        self.send(queue, 'at once', expiration='-0')
        self.send(queue, 'kept', expiration='+600000')
        self.assertEqual(self.holds(queue, 'kept')[0][1].expiration, '+600000')

    def test_a_headers_exchange_sees_the_group_id(self):
        exchange = self.exchange('headers')
        queue = self.bound(exchange, arguments={'group-id': 'a'})
        for group in 'ab':
            self.send('', group, to=exchange, headers={'group-id': group})
        self.holds(queue, 'a')

    def test_exchanges_route_to_each_other(self):
        rest, inner = self.exchange('fanout', '/rest'), self.exchange('headers', internal=True)
        outer = self.exchange('topic', ':Order', arguments={'alternate-exchange': rest})
        self.refused(406, self.plain().exchange_declare, outer, 'topic')
        self.refused(406, self.plain().exchange_declare, outer, 'topic', arguments={'alternate-exchange': inner})
        stray = self.bound(rest)
        every, some = (self.bound(inner, '', {'x-match': m, 'n': 1, 'subject': 's'}) for m in ('all', 'any'))
        self.ch.exchange_bind(inner, outer, '*')
        self.send('k', 'both', to=outer, headers={'n': 1, 'subject': 's'})
        self.send('k', 'one', to=outer, headers={'n': 1})
        self.send('', 'no word', to=outer)
        self.refused(406, self.plain().exchange_delete, outer, if_unused=True)
        self.ch.exchange_unbind(inner, outer, '*')
        self.send('k', 'unbound', to=outer, headers={'n': 1})
        self.cluster.cli('publish key native --exchange', outer.replace(':', '_3a') + '_-')
        self.holds(every, 'both')
        self.holds(some, 'both', 'one')
        method = self.holds(stray, 'no word', 'unbound', 'native')[2][0]
        self.assertEqual((method.exchange, method.routing_key), (outer, 'key'))

    def test_limits_count_ready_messages_and_their_bodies(self):
        strict = self.queue({'x-max-length': 1, 'x-overflow': 'reject-publish'})
        self.send(strict, 'held')
        self.get(strict)
        self.send(strict, 'ready')
        self.assertRaises(NackError, self.send, strict, 'too many')
        dead = self.queue()
        small = self.queue({'x-max-length-bytes': 4, DLX: '', DLK: dead})
        self.send(small, 'aa', 'bb', 'cc')
        self.assertEqual(self.holds(dead, 'aa')[0][1].headers['x-first-death-reason'], 'maxlen')
        self.holds(small, 'bb', 'cc')

    def test_a_message_above_the_byte_limit_is_nacked(self):
        queue = self.queue({'x-max-length-bytes': 4, 'x-overflow': 'reject-publish'})
        self.assertRaises(NackError, self.send, queue, 'too long')
        self.send(queue, 'fits')
        self.holds(queue, 'fits')

    def test_a_limit_of_zero_lets_no_message_wait(self):
        for limit in 'x-max-length', 'x-max-length-bytes':
            strict, dead = self.queue({limit: 0, 'x-overflow': 'reject-publish'}), self.queue()
            self.assertRaises(NackError, self.send, strict, 'refused')
            self.cluster.cli('mailbox update --max-messages 1', strict)
            self.send(strict, 'kept')
            self.holds(strict, 'kept')
            queue = self.queue({limit: 0, DLX: '', DLK: dead})
            self.send(queue, 'dropped')
            self.assertEqual(self.holds(dead, 'dropped')[0][1].headers['x-first-death-reason'], 'maxlen')
            got = self.listen(queue, auto_ack=True)
            self.send(queue, *'abcdefghij')
            self.until(lambda: bodies(got) == list('abcdefghij'))

    def test_a_burst_fills_a_queue_exactly(self):
        queue, wire = self.queue({'x-max-length': 3, 'x-overflow': 'reject-publish'}), self.wire()
        wire.send_on(1, spec.Confirm.Select())
        wire.publish_texts(queue, *'abcde')
        wire.send_on(1, spec.Channel.Close(200, '', 0, 0))
        self.assertEqual(list(iter(lambda: wire.methods(1)[0], 'Channel.CloseOk')).count('Basic.Nack'), 2)
        self.holds(queue, *'abc')

    def test_a_publisher_may_leave_without_waiting(self):
        wire = self.wire()
        wire.send_on(1, spec.Queue.Declare(queue=self.name, nowait=True))
        wire.publish_texts(self.name, *'abc')
        wire.close()
        self.holds(self.queue(name=self.name, durable=False), *'abc')

    def test_rabbitmqs_default_limits(self):
        queue, headers = self.queue(durable=False, exclusive=True), {'trace': 'x' * 130000}
        self.send(queue, bytes(16 << 20), on=self.ch, headers=headers)
        _, properties, body = self.get(queue, self.ch.connection.channel(2047), auto_ack=True)
        self.assertTrue(properties.headers == headers and body == bytes(16 << 20))

    def test_thousands_of_connections(self):
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        if most < 5000:
            self.skipTest('the limit of descriptors is too low')
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        queue, wires = self.queue(), [self.wire() for _ in range(4200)]
        wires[-1].publish_texts(queue, 'last')
        self.holds(queue, 'last')
        self.assertGreater(len(self.cluster.json('connection list')['connections']), len(wires))

    def test_transactions(self):
        source, target, ch = self.queue(), self.queue(), self.plain()
        self.send(source, 'in')
        ch.tx_select()
        tag = self.get(source, ch)[0].delivery_tag
        for text, end in ('undone', ch.tx_rollback), ('done', ch.tx_commit):
            self.send(target, text, on=ch)
            ch.basic_ack(tag)
            self.holds(target)
            end()
        ch.close()
        self.holds(target, 'done')
        self.holds(source)
        self.refused(406, self.plain().tx_commit)
        self.refused(406, self.far.tx_select)

    def test_a_failed_commit_settles_nothing(self):
        full, source, ch = self.queue({'x-max-length': 1, 'x-overflow': 'reject-publish'}), self.queue(), self.plain()
        self.send(full, 'first')
        self.send(source, 'in')
        ch.tx_select()
        ch.basic_ack(self.get(source, ch)[0].delivery_tag)
        self.send(full, 'out', on=ch)
        self.refused(406, ch.tx_commit)
        self.holds(source, 'in')

    def test_a_transaction_is_bounded(self):
        queue, ch = self.queue(), self.plain()
        ch.tx_select()
        self.assertIn('16 MiB', self.refused(406, lambda: (self.send(queue, *[bytes(1 << 20)] * 17, on=ch),
                                                           ch.tx_commit())))
        self.holds(queue)

    # ---- jobs ----

    def test_priorities_and_ids(self):
        for arguments in {'x-max-priority': 5}, QUORUM:
            queue = self.queue({**arguments, 'x-cache-ttl': 600000})
            for text, priority in ('low', 1), ('high', 200), ('none', None), ('low', 1):
                self.send(queue, text, priority=priority, headers={'x-deduplication-header': text})
            self.holds(queue, 'high', 'low', 'none')

    def test_delays_and_back_off(self):
        exchange = self.exchange('x-delayed-message', arguments={'x-delayed-type': 'direct'})
        queue = self.queue({**QUORUM, 'x-delayed-retry-min': 300})
        self.ch.queue_bind(queue, exchange, 'k')
        for headers in lambda: {'x-delay': 300}, lambda: {'x-opt-delivery-time': int(time.time() * 1000) + 300}:
            start = time.monotonic()
            self.send('k', 'm', to=exchange, headers=headers())
            self.reject(queue, requeue=True)
            self.assertEqual(self.holds(queue, 'm')[0][1].headers['x-delivery-count'], 1)
            self.assertGreater(time.monotonic() - start, 0.59)

    def test_ttl_zero_needs_a_waiting_consumer(self):
        dead = self.queue()
        queue = self.queue({TTL: 0, DLX: '', DLK: dead})
        self.send(queue, 'nobody')
        self.holds(dead, 'nobody')
        got = self.listen(queue, auto_ack=True)
        self.wire().publish_texts(queue, *['m'] * 100)
        self.until(lambda: len(got) == 100)

    def test_a_retry_cycle_keeps_the_history(self):
        exchange, wait = self.exchange(), self.fresh() + ':wait'
        work = self.queue({DLX: '', DLK: wait})
        self.queue({TTL: 20, DLX: exchange, DLK: ''}, wait)
        self.ch.queue_bind(work, exchange, '')
        self.send(work, 'job', expiration='600000')
        self.reject(work)
        self.reject(work)
        method, properties, _ = self.get(work)
        self.assertEqual((method.exchange, method.routing_key, properties.expiration), (exchange, '', None))
        self.assertEqual([(d['queue'], d['reason'], d['count'], d.get('original-expiration'))
                          for d in properties.headers['x-death']],
                         [(wait, 'expired', 2, None), (work, 'rejected', 2, '600000')])
        self.assertEqual([properties.headers[f'x-{end}-death-queue'] for end in ('first', 'last')], [work, wait])

    def test_a_dead_letter_keeps_its_routing_key(self):
        exchange = self.exchange()
        queue = self.queue({DLX: exchange})
        dead = self.bound(exchange, queue)
        self.send(queue, 'mail', expiration='1', headers={'subject': 'Hello'})
        self.assertEqual(self.holds(dead, 'mail')[0][1].headers['subject'], 'Hello')

    def test_a_long_history_fits_a_small_frame(self):
        last = queue = self.queue()
        for _ in range(8):
            queue = self.queue({TTL: 1, DLX: '', DLK: queue}, self.fresh().ljust(250, 'q'))
        self.send(queue, 'm')
        properties = self.get(last, self.connect(frame_max=4096))[1]
        self.assertLess(len(b''.join(properties.encode())), 4096 - 20)
        self.assertEqual(properties.headers['x-death'][0]['queue'], properties.headers['x-last-death-queue'])
        self.assertEqual(properties.headers['x-first-death-queue'], queue)

    # ---- consumers ----

    def test_a_get_and_a_cancelled_consumer_do_not_count(self):
        queue = self.queue({'x-single-active-consumer': True})
        self.send(queue, 'a', 'b')
        self.get(queue)
        first = self.listen(queue, consumer_tag='first')
        self.until(lambda: first)
        self.ch.basic_cancel('first')
        self.assertEqual(self.far.queue_declare(queue, passive=True).method.consumer_count, 0)
        second = self.listen(queue, self.far)
        self.send(queue, 'c')
        self.ch.basic_ack(first[0][0].delivery_tag)  # the standby waits for this message, not for the fetched one
        self.assertEqual(bodies(self.until(lambda: second)), ['c'])
        self.ch.close()
        self.until(lambda: bodies(second) == ['c', 'a'])

    def test_exclusive_consumers(self):
        queue = self.queue()
        self.listen(queue, exclusive=True)
        self.refused(403, self.listen, queue, self.connect(2))
        self.ch.close()
        self.listen(queue, self.far)
        self.refused(403, self.listen, queue, self.connect(2), exclusive=True)

    def test_consumers_of_the_highest_priority_take_turns(self):
        queue = self.queue()
        low, one, two = (self.listen(queue, self.connect(node), arguments={'x-priority': priority})
                         for node, priority in enumerate([-1, 5, 5]))
        for connection in self.connections:  # follows the consumers' credit to the leader
            connection.channel().queue_declare(queue, passive=True)
        self.send(queue, *'abcdefghij', on=self.plain())
        self.until(lambda: len(low + one + two) == 10)
        self.assertEqual([len(low), len(one), len(two)], [0, 5, 5])

    def test_a_busy_consumer_learns_that_its_queue_is_gone(self):
        queue, cancelled = self.queue(), []
        self.ch.add_on_cancel_callback(cancelled.append)
        self.ch.basic_qos(prefetch_count=1)
        got = self.listen(queue)
        self.send(queue, 'held')
        self.until(lambda: got)
        self.far.queue_delete(queue)
        self.until(lambda: cancelled)

    def test_direct_reply_to_after_a_cancel(self):
        queue = self.queue()
        for tag in 'first', 'second':
            replies = self.listen(REPLY_TO, auto_ack=True, consumer_tag=tag)
            self.send(queue, 'question', on=self.ch, reply_to=REPLY_TO)
            address = self.get(queue, self.far, auto_ack=True)[1].reply_to
            self.assertEqual(self.far.queue_declare(address, passive=True).method.consumer_count, 1)
            self.refused(405, self.far.connection.channel().basic_get, address)
            self.send(address, tag)
            self.assertEqual(bodies(self.until(lambda: replies)), [tag])
            self.ch.basic_cancel(tag)
            self.gone(address)

    # ---- frames ----

    def test_crossing_closes_keep_the_connection(self):
        wire = self.wire()
        for confirmation in [spec.Channel.CloseOk()], []:
            wire.send_on(1, spec.Basic.Ack(7), spec.Channel.Close(200, '', 0, 0), *confirmation, spec.Channel.Open())
            self.assertEqual(wire.methods(3), ['Channel.Close', 'Channel.CloseOk', 'Channel.OpenOk'])

    def test_update_secret_and_frames_after_the_close(self):
        wire = self.wire()
        wire.socket.sendall(struct.pack('>BHIHHI1sBB', 1, 0, 10, 10, 70, 1, b's', 0, 0xce))
        self.assertEqual(wire.frame()[7:-1], struct.pack('>HH', 10, 71))
        wire.send_on(0, spec.Connection.Close(200, '', 0, 0))
        wire.send_on(1, *[spec.Basic.Ack(1)] * 10000)
        wire.socket.shutdown(socket.SHUT_WR)
        self.assertEqual((wire.methods(1), wire.input.read()), (['Connection.CloseOk'], b''))

    def test_clients_may_vanish_at_any_point(self):
        r, node = random.Random(1), self.cluster.nodes[0]
        pids, queue, own = node.pids('amqp'), self.queue(durable=False), self.fresh()
        self.send(queue, *['kept'] * 5)
        again = [spec.Channel.CloseOk(), spec.Channel.Open()]
        steps = [[spec.Basic.Get(queue=queue)], [spec.Basic.Consume(queue=queue)], [spec.Basic.Nack(0, True, True)],
                 [spec.Basic.Cancel('t'), spec.Basic.Consume(queue=REPLY_TO, consumer_tag='t', no_ack=True)],
                 [spec.Queue.Declare(queue=own, exclusive=True), spec.Basic.Consume(queue=own)],
                 [spec.Queue.Delete(queue=own)], [spec.Tx.Select()], [spec.Tx.Select(), spec.Tx.Commit()],
                 [spec.Basic.Ack(10 ** 9), *again], [spec.Channel.Close(200, '', 0, 0), *again]]
        for _ in range(60):
            wire = self.wire()
            for _ in range(r.randrange(12)):
                wire.send_on(1, *r.choice(steps))
                wire.publish_texts(own, *['m'] * r.randrange(3))
            wire.send_on(0, spec.Connection.Close(200, '', 0, 0))
            for _ in range(r.randrange(10)):
                if wire.methods(1)[0].startswith('Connection.'):
                    break
            wire.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', r.randrange(2), 0))
            wire.close()
        self.holds(queue, *['kept'] * 5)
        self.until(lambda: self.ch.queue_declare(queue, passive=True).method.consumer_count == 0)
        self.gone(own)
        self.assertEqual(node.pids('amqp'), pids)

    def test_a_frozen_consumer_loses_its_messages(self):
        queue = self.queue(durable=False)
        self.send(queue, *[bytes(1 << 20)] * 12)
        wire = self.wire(heartbeat=1)
        wire.send_on(1, spec.Basic.Consume(queue=queue))
        self.assertEqual(wire.methods(2), ['Basic.ConsumeOk', 'Basic.Deliver'])
        self.until(lambda: self.ch.queue_declare(queue, passive=True).method.message_count == 12)


class WithUsers(Clients):
    shared = dict(count=1, config=CONFIG, tls=True)

    def test_rights_keep_a_user_in_its_virtual_host(self):
        user = self.cluster.user('shop', '--publish vh.shop.* --consume vh.shop.* --manage vh.shop.*')
        outside, self.ch = self.queue(), self.connect(user=user, virtual_host='shop')
        queue, exchange = self.queue({DLX: ''}, '', exclusive=True), self.exchange('topic', ':x')
        self.ch.queue_bind(queue, exchange, '#')
        self.listen(REPLY_TO, auto_ack=True)
        self.send('k', 'm', to=exchange, on=self.ch, user_id='shop', reply_to=REPLY_TO)
        self.holds(queue, 'm')
        self.refused(404, self.ch.basic_get, outside)
        for other in '/', 'shop.x':
            self.assertRaisesRegex(pika.exceptions.AMQPError, '530', self.connect, user=user, virtual_host=other)

    def test_existing_queues_need_no_right_to_manage(self):
        queue = self.queue()
        writer, reader = (self.connect(user=self.cluster.user(right, f'--{right} {queue}'))
                          for right in ('publish', 'consume'))
        self.send(self.queue(name=queue, on=writer), 'm', on=writer)
        self.refused(403, writer.basic_get, queue)
        self.holds(self.queue(name=queue, on=reader), 'm', on=reader)
        self.refused(403, reader.queue_purge, queue)

    def test_queues_survive_an_upgrade_that_closes_connections(self):
        queues = [self.queue(auto_delete=True), self.queue(durable=False)]
        for queue in queues:
            self.listen(queue)
            self.send(queue, 'job')
        self.cluster.cli('node upgrade n1 --close-connections')
        with self.assertRaisesRegex(ConnectionClosedByBroker, '320'):  # amqplib takes a mere end for an error
            self.ch.connection.sleep(harness.PATIENCE)
        self.connections.clear()
        self.ch = self.connect()
        for queue in queues:
            self.holds(queue, 'job')


if __name__ == '__main__':
    harness.main()
