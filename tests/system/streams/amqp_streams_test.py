# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""Reading streams over AMQP 0-9-1 (pika) and 1.0 (Qpid Proton)."""

import contextlib
import datetime
import time
import uuid

import pika
from pika.exceptions import ChannelClosedByBroker, ConnectionClosedByBroker
from proton import Described, Message, int32, symbol, timestamp, ulong
from proton.reactor import AtMostOnce, Copy, Filter
from proton.utils import LinkDetached

import harness

OFFSET, VALUE = 'x-stream-offset', 'x-stream-filter-value'
START, VALUES, UNFILTERED = (f'rabbitmq:stream-{name}' for name in ('offset-spec', 'filter', 'match-unfiltered'))
PROPERTIES, APPLICATION = 'amqp:properties-filter', 'amqp:application-properties-filter'


class Reader:
    """A consumer of AMQP 0-9-1 on a channel of its own."""

    def __init__(self, connection, queue, arguments=None, prefetch=0, **options):
        self.channel, self.got = connection.channel(), []
        self.channel.basic_qos(prefetch_count=prefetch)
        self.tag = self.channel.basic_consume(queue, lambda _, *message: self.got.append(message),
                                              arguments=arguments, **options)

    def wait(self, check):
        deadline = time.monotonic() + harness.PATIENCE
        while not check():
            assert time.monotonic() < deadline, f'waited in vain after {len(self.got)} messages'
            self.channel.connection.process_data_events(1)

    def offsets(self, count):
        """Waits for so many. Returns more if the broker has sent more before its next reply."""
        self.wait(lambda: len(self.got) >= count)
        self.channel.exchange_declare('amq.topic', passive=True)
        self.channel.connection.process_data_events(0)
        return [properties.headers[OFFSET] for _, properties, _ in self.got]


def take(link, count):
    return [link.receive().annotations[OFFSET] for _ in range(count)]


def drain(link, credit=100):
    link.drain(credit)
    link.connection.wait(lambda: not link.draining() and not link.queued)
    return [link.fetcher.pop().annotations[OFFSET] for _ in range(link.fetcher.has_message)]


class Streams(harness.Case):
    shared = dict(count=3)

    def setUp(self):
        super().setUp()
        self.connect(self.cluster.nodes[0])
        self.channel.queue_declare(self.name, durable=True, arguments={'x-queue-type': 'stream'})

    def connect(self, node):
        self.pika, self.links = node.pika(), []
        self.addCleanup(lambda c=self.pika: c.is_open and c.close())
        self.proton = self.enterContext(contextlib.closing(node.proton()))
        self.channel = self.pika.channel()
        self.channel.confirm_delivery()

    def publish(self, count=1, **properties):
        for _ in range(count):
            self.channel.basic_publish('', self.name, 'x', pika.BasicProperties(**properties))

    def fill(self, count, size=1):
        self.cluster.cli(f'publish {self.name} --lines', input=('x' * size + '\n') * count)

    def send(self, **fields):
        self.proton.create_sender(self.name, name=str(uuid.uuid4())).send(Message('x', **fields))

    def read(self, start, arguments=None, **options):
        return Reader(self.pika, self.name, {OFFSET: start, **(arguments or {})}, **options)

    def link(self, filters=None, address=None, options=()):
        described = {symbol(name): Described(symbol(name), value) for name, value in (filters or {}).items()}
        self.links.append(self.proton.create_receiver(address or f'/queues/{self.name}', name=str(uuid.uuid4()),
                                                      credit=0, options=[Filter(described), *options]))
        return self.links[-1]

    def counts(self, queue=None):
        method = self.channel.queue_declare(queue or self.name, passive=True).method
        return method.message_count, method.consumer_count

    def test_each_kind_of_start(self):
        self.publish(2)
        second = int(time.time() + 1.2)
        harness.until(lambda: time.time() > second + 0.2, 'the next second')
        self.publish(2)
        starts = {'first': 0, 'last': 3, 'next': 4, -5: 0, 0: 0, 1: 1, 5: 5, '1h': 0, '9Y': 0}
        readers = [(self.read(start), self.link({START: start}), first) for start, first in starts.items()]
        readers += [(self.read(datetime.datetime.fromtimestamp(at, datetime.timezone.utc)),
                     self.link({START: timestamp(at * 1000)}), first)
                    for at, first in ((0, 0), (second, 2), (second + 3600, 4))]
        readers.append((Reader(self.pika, self.name), self.link(), 4))
        self.publish(2)
        for reader, link, first in readers:
            self.assertEqual([reader.offsets(6 - first), drain(link)], [list(range(first, 6))] * 2)

    def test_wrong_arguments_and_filters(self):
        for name, spec, values in ((OFFSET, START, ['oldest', '5', '1w', '', True, [1]]),
                                   ('x-stream-filter', VALUES, [1, ['a', 1], ['a' * 9000] * 2]),
                                   ('x-stream-match-unfiltered', UNFILTERED, ['yes'])):
            for value in values:
                with self.assertRaisesRegex(ChannelClosedByBroker, f'406.*{name}.*expected'):
                    Reader(self.pika, self.name, {name: value})
                with self.assertRaisesRegex(LinkDetached, f'invalid-field.*{spec}: expected'):
                    self.link({spec: value})
        self.cluster.cli('mailbox create plain')
        self.cluster.cli('mailbox create retaining --retain 1h --no-default')
        for filters, address, cause in (({'amqp:sql-filter': 'a = 1', START: 0}, None, 'not-implemented.*SQL'),
                                        ({PROPERTIES: {symbol('colour'): 'red'}}, None, 'such as subject'),
                                        ({APPLICATION: {'a': [1]}}, None, 'invalid-field'),
                                        ({APPLICATION: {str(i): i for i in range(17)}}, None, 'at most 16'),
                                        ({START: 0}, 'plain', 'not-implemented.*only a stream'),
                                        ({START: 0}, 'retaining', 'not-implemented.*only a stream'),
                                        ({}, 'retaining', 'not-found.*default'),
                                        ({}, f'/queues/{self.name}%2Fmissing', 'not-found'),
                                        ({START: 0}, 'missing', 'not-found')):
            with self.assertRaisesRegex(LinkDetached, cause):
                self.link(filters, address)

    def test_a_reader_of_a_queue_is_refused_and_takes_no_job(self):
        self.cluster.cli('mailbox create jobs --retain 1h')
        self.cluster.cli('publish jobs live')
        for arguments in {OFFSET: 'first'}, {'x-stream-filter': 'eu'}:
            with self.assertRaisesRegex(ChannelClosedByBroker, '406.*no stream'):
                Reader(self.pika, 'jobs', arguments)
        worker = Reader(self.pika, 'jobs', {'x-priority': 1})
        worker.wait(lambda: worker.got)
        self.assertFalse(worker.got[0][0].redelivered)

    def test_a_position_is_refused_where_it_would_have_no_effect(self):
        self.cluster.cli('mailbox create kept --retain 1h')
        self.channel.queue_declare('early/billing', durable=True)
        self.channel.queue_declare('early', durable=True, arguments={'x-queue-type': 'stream'})
        for name in 'kept/audit', 'early/billing':
            with self.assertRaisesRegex(ChannelClosedByBroker, '406.*no subscription of a stream'):
                self.pika.channel().queue_declare(name, durable=True, arguments={OFFSET: 'first'})
            self.channel.queue_declare(name, durable=True)

    def test_the_broker_sets_the_offset(self):
        self.publish(headers={OFFSET: 77, 'n': 1}, expiration='1', priority=1)
        self.send(annotations={symbol(OFFSET): 77, symbol('x-n'): 1}, ttl=0.002, priority=9)
        self.cluster.cli(f'publish {self.name} x --header {OFFSET}=77')
        self.publish(content_type='a/b', message_id='m')
        reader, link = self.read(0), self.link({START: ulong(0)})
        self.assertEqual(reader.offsets(4), [0, 1, 2, 3])
        first, last = reader.got[0][1], reader.got[3][1]
        self.assertEqual((first.headers, first.expiration, last.content_type, last.message_id),
                         ({OFFSET: 0, 'n': 1}, '1', 'a/b', 'm'))
        got = [link.receive() for _ in range(3)]
        route = {'x-exchange': '', 'x-routing-key': self.name}
        self.assertEqual([m.annotations for m in got],
                         [{OFFSET: 0, **route}, {OFFSET: 1, 'x-n': 1, **route}, {OFFSET: 2, **route}])
        self.assertNotIn(OFFSET, got[0].properties)
        self.assertEqual(got[1].ttl, 0.002)

    def test_settlements_only_return_credit(self):
        self.fill(20)
        reader = self.read('first', prefetch=1)
        ch = reader.channel
        for tag, settle in enumerate([ch.basic_ack, ch.basic_nack, ch.basic_reject,
                                      lambda tag: ch.basic_reject(tag, requeue=False),
                                      lambda _: ch.basic_recover(requeue=True)], 1):
            self.assertEqual(reader.offsets(tag), list(range(tag)))
            settle(tag)
        ch.tx_select()
        for end, count in (ch.tx_rollback, 6), (ch.tx_commit, 7):
            ch.basic_ack(len(reader.offsets(6)))
            end()
            self.assertEqual(reader.offsets(count), list(range(count)))
        self.assertFalse(any(method.redelivered for method, _, _ in reader.got))
        link = self.link({START: 'first'})
        for offset, settle in enumerate([link.accept, link.reject, link.release, lambda: link.release(False)]):
            self.assertEqual(take(link, 1), [offset])
            settle()
        self.assertEqual(drain(link, 3), [4, 5, 6])
        self.assertEqual(drain(link), list(range(7, 20)))
        self.assertEqual(drain(link), [])
        self.assertEqual(drain(self.link({START: 18}, options=[AtMostOnce()])), [18, 19])

    def test_readers_need_no_prefetch_and_no_acks(self):
        self.fill(9000)  # more than a reader's credit
        for auto_ack in True, False:
            self.assertEqual(self.read(0, auto_ack=auto_ack).offsets(9000), list(range(9000)))

    def test_readers_have_no_ack_timeout(self):
        self.cluster.cli(f'mailbox update {self.name} --ack-timeout 200ms')
        self.channel.queue_declare(f'{self.name}/clock', durable=True)
        self.fill(3)
        reader = self.read(0, prefetch=1)
        reader.offsets(1)
        clock = Reader(self.pika, f'{self.name}/clock')
        clock.wait(lambda: len(clock.got) > 6)  # its leases have ended twice
        reader.channel.basic_ack(1)
        self.assertEqual(reader.offsets(2), [0, 1])

    def test_a_link_may_ask_for_copies(self):
        self.publish()
        for _ in range(2):
            self.assertEqual(drain(self.link({START: 0}, options=[Copy()])), [0])
        self.do('subscription create @ s')
        with self.assertRaisesRegex(LinkDetached, 'not-implemented.*browse'):
            self.link(address=f'/queues/{self.name}%2Fs', options=[Copy()])

    def test_a_refused_filter_is_logged(self):
        with self.assertRaises(LinkDetached):
            self.link({'amqp:sql-filter': 'a = 1'})
        harness.until(lambda: any('SQL filters' in node.log() for node in self.cluster.nodes), 'the line')

    def test_filter_values(self):
        self.publish(headers={VALUE: 'a'})
        self.publish()
        self.send(annotations={symbol(VALUE): 'b'})
        self.publish(headers={VALUE: 'ab'})
        self.send(annotations={symbol(VALUE): 'a'})
        for values, unfiltered, wanted in ('a', False, [0, 4]), (['b', 'a'], False, [0, 2, 4]), ('a', True, [0, 1, 4]):
            reader = self.read(0, {'x-stream-filter': values, 'x-stream-match-unfiltered': unfiltered})
            link = self.link({START: 0, VALUES: values, UNFILTERED: unfiltered})
            self.assertEqual([reader.offsets(len(wanted)), drain(link)], [wanted] * 2)
        echo = link.remote_source.filter
        echo.next()
        self.assertEqual(set(echo.get_object()), {START, VALUES, UNFILTERED})

    def test_filters_by_properties(self):
        self.send(subject='order.paid', group_id='g', properties={'n': int32(1), 'eu': True})
        self.send(subject='order.sent', properties={'n': '1'})
        self.send(subject='&p:o', reply_to_group_id='r')
        self.publish(correlation_id='c', headers={'n': 1})
        for properties, application, wanted in (
                ({'subject': 'order.paid'}, {}, [0]), ({'subject': 'order'}, {}, []),
                ({'subject': '&p:order'}, {}, [0, 1]), ({'subject': '&s:sent'}, {}, [1]),
                ({'subject': '&&p:o', 'reply-to-group-id': 'r'}, {}, [2]), ({'correlation-id': 'c'}, {}, [3]),
                ({'to': None}, {'n': 1}, [0, 3]), ({}, {'eu': None}, [0]), ({'group-id': 'g'}, {'eu': True}, [0]),
                ({'group-id': 'g'}, {'eu': False}, [])):
            link = self.link({START: 0, PROPERTIES: {symbol(k): v for k, v in properties.items()},
                              APPLICATION: application})
            self.assertEqual(drain(link), wanted, (properties, application))

    def test_a_long_search_gives_way_to_other_connections(self):
        """With so many values to compare, a reader's window takes far longer than a turn, also on a fast machine."""
        wanted = [*map(str, range(200)), 'a']
        self.cluster.cli(f'publish {self.name} --lines --header {VALUE}=b', input='x\n' * 30000)
        self.publish(headers={VALUE: 'a'})
        for search in (lambda: self.read(0, {'x-stream-filter': wanted}, prefetch=1).offsets(1),
                       lambda: drain(self.link({START: 0, VALUES: wanted}), 2)):
            before = self.cluster.nodes[0].metric('mailroom_amqp_yields_total')
            self.assertEqual(search(), [30000])
            harness.until(lambda: self.cluster.nodes[0].metric('mailroom_amqp_yields_total') > before + 2, 'yields')

    def test_get_and_purge_are_refused(self):
        self.publish()
        for method in 'basic_get', 'queue_purge':
            with self.assertRaisesRegex(ConnectionClosedByBroker, '540.*stream'):
                getattr(self.cluster.nodes[1].pika().channel(), method)(self.name)
        self.assertEqual(self.counts(), (1, 0))

    def test_counts_and_deletion(self):
        self.fill(5)
        stays, leaves, link, cancels = self.read(0, prefetch=1), self.read(0), self.link(), []
        leaves.offsets(5)
        self.assertEqual(self.counts(), (5, 3))
        leaves.channel.basic_cancel(leaves.tag)
        self.assertEqual(self.counts(), (5, 2))
        leaves.channel.basic_ack(5, multiple=True)
        leaves.channel.close()
        stays.channel.add_on_cancel_callback(cancels.append)
        self.channel.queue_delete(self.name)  # while messages wait for a place in its prefetch limit
        stays.wait(lambda: cancels)
        with self.assertRaisesRegex(LinkDetached, 'not-found'):
            link.receive()

    def test_a_position_without_its_stream_is_refused_until_the_stream_exists(self):
        position = {'durable': True, 'arguments': {OFFSET: 'first'}}
        with self.assertRaisesRegex(ChannelClosedByBroker, '404.*declare the stream first'):
            self.pika.channel().queue_declare('later/billing', **position)
        self.channel.queue_declare('later', durable=True, arguments={'x-queue-type': 'stream'})
        self.channel.basic_publish('', 'later', b'early')
        self.channel.queue_declare('later/billing', **position)
        self.assertEqual(self.cluster.cli('consume later --subscription billing --count 1').stdout, 'early\n')

    def test_a_slash_or_a_position_alone_is_an_ordinary_queue(self):
        for name, arguments in (('orders/eu', {}), ('orders-eu', {OFFSET: 'first'})):
            self.channel.queue_declare(name, durable=True, arguments=arguments)
            self.channel.basic_publish('', name, b'order')
            self.assertEqual(self.channel.basic_get(name)[2], b'order')

    def test_a_subscription_remembers_its_position(self):
        self.fill(6)
        queue = f'{self.name}/billing'
        for wanted in [1, 2, 3, 4, 5], [2, 3, 4, 5]:
            self.channel.queue_declare(queue, durable=True, arguments={OFFSET: 1})
            reader = Reader(self.pika, queue)
            self.assertEqual(reader.offsets(len(wanted)), wanted)
            reader.channel.basic_ack(1)
            reader.channel.close()
        self.assertEqual(self.channel.basic_get(queue, auto_ack=True)[1].headers[OFFSET], 3)
        for offset, address in (4, queue), (5, f'/queues/{self.name}%2Fbilling'):
            link = self.link(address=address)
            self.assertEqual(take(link, 1), [offset])
            link.accept()
            link.close()
            with self.assertRaisesRegex(LinkDetached, 'not its subscriptions'):
                self.link({VALUES: 'a'}, address)
        with self.assertRaisesRegex(ChannelClosedByBroker, '406.*only when it is declared'):
            Reader(self.pika, queue, {OFFSET: 0})
        self.channel.queue_delete(queue)
        for wrong in (dict(arguments={OFFSET: 'last'}), dict(arguments={'x-queue-type': 'stream'}),
                      dict(arguments={'x-message-ttl': 5}), dict(exclusive=True), dict(auto_delete=True)):
            with self.assertRaisesRegex(ChannelClosedByBroker, '406.*subscription'):
                self.pika.channel().queue_declare(queue, durable=True, **wrong)
        with self.assertRaisesRegex(ChannelClosedByBroker, '404'):
            Reader(self.pika, queue)
        self.assertEqual(self.counts(), (6, 0))
        self.assertNotIn('keeps its settings', self.cluster.nodes[0].log())

    def test_the_death_of_the_leader(self):
        victim = self.cluster.leader(self.name)
        self.doCleanups()
        self.connect(next(node for node in self.cluster.nodes if node is not victim))
        self.fill(100, 80000)  # more than the node fetches ahead
        slow, waiting, link = self.read(0, prefetch=10), self.read('next'), self.link({START: 'first'})
        before = take(link, 10)
        slow.offsets(10)
        victim.kill()
        self.publish(20)
        slow.channel.basic_ack(10, multiple=True)
        slow.channel.basic_qos(prefetch_count=0)
        self.assertEqual([slow.offsets(120), before + drain(link, 200)], [list(range(120))] * 2)
        self.assertEqual(waiting.offsets(20), list(range(100, 120)))


if __name__ == '__main__':
    harness.main()
