# SPDX-License-Identifier: Apache-2.0
"""The features that each release began to store. The data of a release have its features and all earlier ones.

The script `freeze` runs these steps with the programs of the release:

    store           uses the features
    go_on           changes the stored state again; in the folder `stopped`, the checkpoints come before this step

The tests run these with this build, after they have compared the release's own answers (answers.py):

    check           uses what a data folder or a backup has kept
    check_folder    the same for what only a data folder keeps, such as attempts and offsets
    check_later     40 days after the data were made

Frozen data never change. So a step may change only together with the data of all releases that it is part of.
"""

import contextlib
import json
import re

import pika
import proton
import proton.utils

import harness
import merged
from harness import PATIENCE, bodies, until
from logins import definitions, hashed, login

DAY_MS = 86_400_000
PASSWORD = 'a long password'
SINGLES = merged.BATCH + 80  # so many batches are worth a merge


def numbers(first, end):
    return [str(number) for number in range(first, end)]


def singles(queue):
    """Neighbours differ in size."""
    return [f'{queue}-{number}' + 'x' * (number % 3) for number in range(SINGLES)]


class Features:
    """`case` makes the assertions. `files` is a folder that is frozen with the data."""

    def __init__(self, cluster, files, case):
        self.cluster, self.node, self.files, self.case = cluster, cluster['n1'], files, case
        self.cli, self.json, self.equal = self.node.cli, self.node.json, case.assertEqual

    def store(self):
        pass

    go_on = check = check_folder = check_later = store

    def run(self, lines):
        for line in lines.strip().splitlines():
            self.cli(line)

    @contextlib.contextmanager
    def channel(self, user=None, **parameters):
        with self.node.pika(user, **parameters) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            yield channel

    def amqp10(self):
        """Proton would compare the node's certificate with the machine's date."""
        domain = proton.SSLDomain(proton.SSLDomain.MODE_CLIENT)
        domain.set_peer_authentication(proton.SSLDomain.ANONYMOUS_PEER)
        admin = self.cluster.admin
        return contextlib.closing(proton.utils.BlockingConnection(
            f'amqps://{self.node.address}:{self.node.amqp_port}', timeout=PATIENCE, ssl_domain=domain,
            user=admin.name, password=admin.secret, allowed_mechs='PLAIN'))

    def put(self, path, **body):
        status, text = self.node.http(path, method='PUT', data=json.dumps(body).encode(),
                                      headers={'Content-Type': 'application/json'})
        self.case.assertLess(status, 300, text)

    def get(self, path, user=None):
        status, text = self.node.http(path, user)
        self.equal(status, 200, text)
        return json.loads(text)

    def partition(self, mailbox):
        return self.json('mailbox show', mailbox)['partitions'][0]

    def await_messages(self, mailbox, count):
        until(lambda: self.partition(mailbox)['messages'] == count, f'{count} messages in {mailbox}')

    def expect(self, mailbox, expected, *words):
        messages = self.node.consume(mailbox, len(expected), *words)
        self.equal(bodies(messages), expected, mailbox)
        return messages

    def segments(self):
        return [path.read_bytes() for path in self.node.data.glob('shard*/*.seg')]

    @contextlib.contextmanager
    def short_memory(self, part):
        """Fills this part of the backlog's memory."""
        self.cli('mailbox create ballast --durability none')
        count = int(part * self.node.metric('mailroom_backlog_memory_limit_bytes') / merged.BALLAST_BYTES)
        self.cli(f'--timeout 5s publish ballast --count {count}', 'x' * merged.BALLAST_BYTES, check=part < 1)
        yield
        self.cli('mailbox delete ballast')

    def fill_and_merge(self, queue):
        """A shortage of memory makes the leader merge at once."""
        with self.short_memory(0.6):
            with self.channel() as channel:
                for text in singles(queue):
                    channel.basic_publish('', queue, text)
            batch = re.compile(rb'(?s)BM\x03.{1,400}?' + queue.encode() + rb'-\d')
            until(lambda: any(map(batch.search, self.segments())), 'a merge')

    def keep_secret(self, name):
        secret = harness.User(name, self.cluster.folder / f'{name}.credentials').secret
        (self.files / f'{name}.secret').write_text(secret)

    def key_of(self, user, name=None):
        return login(user, (self.files / f'{name or user}.secret').read_text())

    def expect_no_login(self, user):
        self.equal(self.node.http('/api/whoami', user)[0], 401)


def take(channel, queue, count, **options):
    """Returns (method, properties, body) of each delivery."""
    deliveries = channel.consume(queue, inactivity_timeout=PATIENCE, **options)
    return [next(deliveries) for _ in range(count)]


class Mailboxes(Features):
    """Mailboxes, subscriptions, settlements, dead letters, exchanges of AMQP, and users with keys."""
    since = '0.1.0'
    PROPERTIES = dict(delivery_mode=2, priority=5, content_type='text/plain', correlation_id='c', message_id='m',
                      expiration=str(100 * DAY_MS), headers={'n': 7, 'list': [1, 'two']})

    def store(self):
        self.run("""
            user create watcher --observe
            user create shop --publish shop* --consume shop* --manage shop*
            user create tenant --manage tenant.* --max-mailboxes 1 --max-bytes 1GiB
            user create former --admin
            user key add shop --label brief --expires 20d
            user key add shop --label leaked
            mailbox create dead
            mailbox create orders --max-deliveries 5 --dead-letter dead --max-bytes 1GiB --ack-timeout 2m
            subscription create orders audit
            mailbox create keyed --partitions 3 --route key --dispatch key --durability written --retain 1MiB
            mailbox create spread --partitions 2 --replicas 1 --route least-loaded --dispatch least-loaded
            mailbox create single --dispatch exclusive --no-default
            subscription create single only
            subscription create single passing
            mailbox create capped --max-messages 3 --overflow drop-oldest
            mailbox create aging --ttl 20d
            mailbox create history --retain 20d
            mailbox create memory --durability none
            mailbox create renewed
            mailbox create held
            mailbox create stuck --dead-letter missing
            mailbox create typed
            publish keyed a1 a2 --key a --header colour=red
            publish keyed b1 --key b
            publish keyed c1 --key c
            publish single first
            publish capped 1 2 3
            publish capped 4
            publish aging old
            publish history settled open
            consume history --count 1 --credit 1
            publish renewed purged
            publish held unacked
            publish stuck dying
        """)
        for name in 'shop', 'former', 'shop-brief', 'shop-leaked':
            self.keep_secret(name)
        self.cli('publish spread', input=bytes(range(256)))
        self.cli('publish orders --lines', input='\n'.join(numbers(0, 30)))
        with self.channel() as channel:
            tags = [method.delivery_tag for method, _, _ in take(channel, 'orders', 30)]
            for number in 0, 1, 2, 5, 9, 10:
                channel.basic_ack(tags[number])
            channel.basic_reject(tags[3], requeue=False)
            self.await_messages('dead', 1)
        with self.channel() as channel:
            channel.basic_reject(take(channel, 'stuck', 1)[0][0].delivery_tag, requeue=False)
        with self.channel(self.key_of('shop')) as channel:
            for kind in 'topic', 'direct', 'fanout':
                channel.exchange_declare(f'shop.{kind}', kind, durable=True)
            channel.queue_declare('shop:eu', durable=True)
            channel.queue_bind('shop:eu', 'shop.topic', 'order.#')
            channel.queue_bind('shop:eu', 'shop.topic', 'unbound')
        self.publish_order('before')
        with self.amqp10() as connection:
            connection.create_sender('typed').send(proton.Message({'n': 7}, subject='s', properties={'a': 1.5}))

    def publish_order(self, body):
        with self.channel(self.key_of('shop')) as channel:
            channel.basic_publish('shop.topic', 'order.new', body, pika.BasicProperties(**self.PROPERTIES), True)

    def go_on(self):
        self.run("""
            user key remove shop leaked
            user delete former
            user update watcher --consume history
            mailbox update orders --max-messages 1000
            publish orders 30 31
            consume orders --subscription audit --count 10 --credit 1
            subscription create history replay --from first
            subscription delete single passing
            publish capped 5
            mailbox purge renewed
            mailbox delete renewed
            mailbox create renewed --max-messages 7
            publish renewed purged
            mailbox purge renewed
            publish renewed kept
        """)
        with self.channel() as channel:
            channel.queue_unbind('shop:eu', 'shop.topic', 'unbound')
            channel.exchange_delete('shop.fanout')
            for method, _, body in take(channel, 'orders', 25):
                if body in (b'4', b'20'):
                    channel.basic_ack(method.delivery_tag)
                elif body == b'6':
                    channel.basic_reject(method.delivery_tag, requeue=False)
            self.await_messages('dead', 2)
        self.cli('mailbox create retried')
        self.cli('publish retried twice')
        with self.channel() as channel:
            for _ in range(2):
                (method, _, _), = take(channel, 'retried', 1)
                channel.cancel()
                channel.basic_nack(method.delivery_tag)

    def check(self):
        self.cli('publish orders new')
        self.expect('orders', ['7', '8', *numbers(11, 20), *numbers(21, 32), 'new'])
        self.expect('orders', [*numbers(10, 32), 'new'], '--subscription', 'audit')
        letters = self.expect('dead', ['3', '6'])
        self.equal([letter['headers']['mailroom-dead-mailbox'] for letter in letters], ['orders'] * 2)
        self.cli('publish keyed a3 --key a')
        keyed = [message for message in self.node.consume('keyed', 5) if message['key'] == 'a']
        self.equal((bodies(keyed), len({message['partition'] for message in keyed})), (['a1', 'a2', 'a3'], 1))
        self.cli('publish capped 6')
        self.expect('capped', ['4', '5', '6'])
        self.expect('history', ['open'])
        self.expect('history', ['settled', 'open'], '--subscription', 'replay')
        self.expect('held', ['unacked'])
        self.cli('mailbox create missing')
        self.check_amqp()
        self.case.assertIn('may not', self.node.http(
            '/api/v1/mailboxes/orders', self.key_of('shop', 'shop-brief'))[1])
        self.expect_no_login(self.key_of('shop', 'shop-leaked'))
        self.expect_no_login(self.key_of('former'))

    def check_conversion(self):
        """Each version reads the other's message, and gives it back."""
        with self.channel() as channel:
            (_, properties, body), = take(channel, 'typed', 1)
            decoded = proton.Message()
            decoded.decode(body)
            self.equal((decoded.body, properties.type, list(properties.headers)), ({'n': 7}, 'amqp-1.0', ['a']))
        with self.amqp10() as connection:
            message = connection.create_receiver('/queues/shop%3Aeu').receive()
            self.equal((message.body, message.id, message.properties), (b'before', 'm', {'n': 7}))
        with self.channel() as channel:
            until(lambda: channel.queue_declare('shop:eu', passive=True).method.message_count, 'its return')

    def check_amqp(self):
        self.check_conversion()
        self.publish_order('after')
        with self.channel(self.key_of('shop')) as channel:
            channel.queue_declare('shop:eu', durable=True)
            for (method, properties, body), expected in zip(take(channel, 'shop:eu', 2), (b'before', b'after')):
                self.equal((body, method.exchange, method.routing_key), (expected, 'shop.topic', 'order.new'))
                self.equal({name: getattr(properties, name) for name in self.PROPERTIES}, self.PROPERTIES)
            with self.case.assertRaises(pika.exceptions.UnroutableError):
                channel.basic_publish('shop.topic', 'unbound', 'lost', mandatory=True)
        with self.amqp10() as connection:
            message = connection.create_receiver('typed').receive()
            self.equal((message.body, message.subject, message.properties), ({'n': 7}, 's', {'a': 1.5}))

    def check_folder(self):
        self.expect('missing', ['dying'])
        self.equal(self.expect('retried', ['twice'])[0]['attempt'], 3)
        self.cli('publish renewed new')
        self.equal([message['offset'] for message in self.expect('renewed', ['kept', 'new'])], [1, 2])

    def check_later(self):
        self.await_messages('aging', 0)
        self.await_messages('history', 0)
        self.expect('single', ['first'], '--subscription', 'only')
        self.equal(self.cli('consume spread --count 1', binary=True).stdout, bytes(range(256)) + b'\n')
        self.expect_no_login(self.key_of('shop', 'shop-brief'))


class Jobs(Features):
    """Delays, priorities, retries, ids, lifetimes, pauses, all exchanges, passwords, and the arguments of queues."""
    since = '0.2.0'
    CHAINS = 70  # so many batches of scheduled messages merge
    QUORUM = {'x-queue-type': 'quorum', 'x-delivery-limit': 4, 'x-max-length': 50, 'x-overflow': 'reject-publish',
              'x-single-active-consumer': True, 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'tot@shop'}

    def store(self):
        self.run("""
            mailbox create failed
            mailbox create mail --priorities 3 --dedup-window 20d --max-deliveries 9 --dead-letter failed
            subscription create mail paused
            subscription pause mail paused
            mailbox create backing-off --retry-backoff 30d..60d
            mailbox create brief --dead-letter-on expired,overflow --dead-letter-exchange graves --dead-letter-key old
            mailbox create grave
            mailbox create lasting --expires 100d
            mailbox create unused --auto-delete
            mailbox create used --auto-delete
            mailbox create calendar
            mailbox create filtered --dedup-window 100d
            mailbox create large
            mailbox create rest
            mailbox create blocked --max-messages 1
            mailbox create rerouted --dead-letter-exchange detour
            exchange create detour --type fanout
            exchange bind detour blocked
            exchange create graves --type direct --auto-delete
            exchange bind graves grave --key old
            exchange create others --type fanout --internal
            exchange bind others rest
            exchange create sizes --type headers --alternate others
            exchange bind sizes large --header size=large --header customer=new --match any
            exchange create front --type topic
            exchange bind front sizes --to-exchange --key order.#
            cluster balance pause
            publish mail rejected
            consume mail --count 1 --exec "exit 65"
            publish mail low --ttl 100d
            publish mail high --priority 2 --id once
            publish mail scheduled --delay 30d --priority 1
            publish backing-off again
            consume backing-off --count 1 --exec "exit 1"
            publish brief expired --ttl 1ms
            publish brief expiring --ttl 20d
            publish calendar dated --at 2027-02-05T00:00Z
            publish filtered a b --id part
            publish filtered a b c --id part
            publish lasting x
            consume lasting --count 1
            publish used x
            consume used --count 1
            publish blocked full
            publish rerouted waits
            consume rerouted --count 1 --exec "exit 65"
        """)
        for text in numbers(0, self.CHAINS):
            self.cli('publish calendar --delay 30d', text)
        self.cli('user create typed --consume vh.shop.* --manage vh.shop.* --publish vh.shop.* --password',
                 input=PASSWORD + '\n')
        with self.channel(virtual_host='shop') as channel:
            channel.queue_declare('tot@shop', durable=True)
            channel.queue_declare('Köln', durable=True, arguments=self.QUORUM)
            channel.queue_declare('zero', durable=True, arguments={'x-message-ttl': 0, 'x-max-length': 0})
            channel.exchange_declare('slow', 'x-delayed-message', durable=True, arguments={'x-delayed-type': 'fanout'})
            channel.queue_bind('Köln', 'slow')
            for body in 'dies', 'stays':
                channel.basic_publish('slow', '', body)
            channel.basic_publish('slow', '', 'waits', pika.BasicProperties(headers={'x-delay': 30 * DAY_MS}))
            channel.basic_reject(until(lambda: channel.basic_get('Köln')[0]).delivery_tag, requeue=False)
        for name in 'failed', 'grave', 'vh.shop.tot_40shop':
            self.await_messages(name, 1)

    def go_on(self):
        self.run("""
            publish mail middle --priority 1 --id later
            publish mail due --delay 1ms
            mailbox update mail --retry-backoff 1ms..1s
            mailbox create detoured
            exchange bind detour detoured
            mailbox delete blocked
        """)
        until(lambda: self.partition('mail')['scheduled'] == 1, 'the due message')
        self.await_messages('rerouted', 0)

    def check(self):
        for known in 'once', 'later':
            self.equal(self.json('publish mail again --id', known)['duplicates'], 1)
        self.expect('mail', ['high', 'middle', 'low', 'due'])
        self.expect('filtered', ['a', 'b', 'c'])
        self.cli('subscription resume mail paused')
        self.case.assertCountEqual(bodies(self.node.consume('mail', 5, '--subscription', 'paused')),
                                   ['high', 'middle', 'low', 'due', 'rejected'])
        self.equal(self.expect('grave', ['expired'])[0]['headers']['mailroom-dead-reason'], 'expired')
        self.cli('mailbox redrive failed --to rest')
        for size in 'large', 'small':
            self.cli(f'publish order.new {size} --exchange front --header size={size}')
        self.expect('large', ['large'])
        self.expect('rest', ['rejected', 'small'])
        with self.channel(login('typed', PASSWORD), virtual_host='shop') as channel:
            self.equal(channel.queue_declare('Köln', durable=True, arguments=self.QUORUM).method.message_count, 1)
            (_, properties, body), = take(channel, 'tot@shop', 1)
            death, = properties.headers['x-death']
            self.equal((body, death['queue'], death['reason']), (b'dies', 'Köln', 'rejected'))

    def check_folder(self):
        self.case.assertTrue(self.json('cluster status')['balancing_paused'])

    def check_later(self):
        self.expect('mail', ['scheduled'])
        self.expect('calendar', [*numbers(0, self.CHAINS), 'dated'])
        self.equal(self.json('publish mail again --id once')['duplicates'], 0)
        self.equal(self.expect('backing-off', ['again'])[0]['attempt'], 2)
        self.expect('grave', ['expiring'])
        self.expect('vh.shop.K_c3_b6ln', ['stays', 'waits'])


class Policies(Features):
    """Policies, RabbitMQ's users and permissions, recorded declarations, verified dead letters and restores."""
    since = '0.3.0'
    ARGUMENTS = {'x-overflow': 'reject-publish', 'x-queue-mode': 'lazy'}

    def store(self):
        self.run("""
            policy set jobs ^job --max-deliveries 5 --dead-letter parked --max-messages 3 --overflow drop-oldest
            policy set cap ^job --operator --max-bytes 1MiB --priority 2
            policy set passing ^job --priority 9 --ack-timeout 1h
            mailbox create parked
            mailbox create job.a
            policy delete passing
            mailbox update job.a --overflow reject
            publish job.a fails waits
            consume job.a --count 1 --exec "exit 65"
            mailbox create restored --retain 100d
            publish restored settled open
            consume restored --count 1 --credit 1
        """)
        self.cli('definitions apply -', input=definitions(
            [hashed('app@corp', tags='management'), hashed('seen', method='sha512')],
            [(name, 'site', '^app', '^app|^amq', '^app') for name in ('app@corp', 'seen')],
            vhosts=[{'name': 'site'}],
            queues=[{'name': 'app:in', 'vhost': 'site', 'durable': True, 'arguments': self.ARGUMENTS}],
            policies=[{'name': 'short', 'vhost': 'site', 'pattern': '^app', 'apply-to': 'classic_queues',
                       'definition': {'max-length': 1}}]))
        self.put('/api/vhosts/empty')
        self.node.pika(login('seen'), virtual_host='site').close()
        until(lambda: self.json('user show seen')['keys'][0]['label'].count('.') != 2, 'a key for the hash')
        self.await_messages('parked', 1)
        self.run("""
            backup earlier
            mailbox delete restored
            restore earlier --mailbox restored
        """)

    def go_on(self):
        self.cli('policy set late ^lasting --max-messages 11')
        with self.channel() as channel:
            channel.queue_declare('declared', durable=True, arguments={'x-max-length': 5})
            with contextlib.suppress(pika.exceptions.ChannelClosedByBroker):  # before 0.8.0, it only has no effect
                channel.queue_declare('declared', durable=True, arguments={'x-max-priority': 5})

    def check(self):
        self.expect('restored', ['open'])
        self.run("""
            subscription create restored replay --from first
            mailbox create job.b
            publish job.b 1 2 3
            publish job.b 4
        """)
        self.expect('restored', ['settled', 'open'], '--subscription', 'replay')
        self.expect('job.b', ['2', '3', '4'])
        self.case.assertIn('empty', [host['name'] for host in self.get('/api/vhosts')])
        queue = self.get('/api/queues/site/app:in', login('app@corp'))
        self.equal(queue['policy'], 'short')
        self.equal({key: queue['arguments'][key] for key in self.ARGUMENTS}, self.ARGUMENTS)
        with self.channel(login('seen'), virtual_host='site') as channel:
            channel.basic_publish('', 'app:in', 'fits')
            with self.case.assertRaises(pika.exceptions.NackError):
                channel.basic_publish('', 'app:in', 'too many')
            with self.case.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '403'):
                channel.queue_declare('other')

    def check_folder(self):
        self.equal(self.json('mailbox redrive parked')['moved'], 1)  # its origin is verified
        self.expect('job.a', ['waits', 'fails'])


class Tenants(Features):
    """Streams with merged batches, virtual hosts with limits, further policies and exchanges, and annotations."""
    since = '0.4.0'
    STREAM = {'x-queue-type': 'stream', 'x-max-age': '100D', 'x-max-length-bytes': 10 ** 9}
    NOTE = proton.symbol('x-opt-note')

    def store(self):
        self.run("""
            vhost create bank --max-queues 2 --max-bytes 1GiB --max-connections 50 --default-queue-type quorum
            vhost update bank --description money --tags a,b --max-bindings 9 --max-messages 1000
            vhost create passing
            mailbox create vh.passing.q
            user update tenant --max-connections 7 --max-channels 8
            mailbox create events --stream --retain 200d
            subscription create events billing
            policy set shorter ^events --apply-to streams --retain 100d --yes
            policy set unrouted ^lonely --alternate others
            policy set patient ^patient --dead-letter-exchange nowhere --dead-letter-strategy at-least-once
            exchange create lonely --type direct --transient
            exchange create nowhere --type direct
            exchange bind lonely large --key known --arguments '{"note":1}'
            publish events a b c
            consume events --subscription billing --count 1 --credit 1
            mailbox create placed --stream
            publish placed a b
            backup with-stream
            mailbox delete placed
            restore with-stream --mailbox placed
            mailbox create chronicle --stream
            mailbox create annotated
            publish annotated job
            mailbox create poisoned
            publish poisoned poison
            mailbox set-aside poisoned --offset 0
        """)
        self.fill_and_merge('chronicle')
        with self.channel(virtual_host='bank') as channel:
            channel.queue_declare('ledger', durable=True, arguments=self.STREAM)
            channel.queue_declare('transfers', durable=True)
            channel.basic_publish('', 'transfers', 'due')
            for region in 'eu', 'us', 'eu':
                headers = {'x-stream-filter-value': region}
                channel.basic_publish('', 'ledger', region, pika.BasicProperties(headers=headers))
        with self.channel() as channel:
            channel.queue_declare('patient', durable=True, arguments={'x-queue-type': 'quorum'})
        with self.amqp10() as connection:
            receiver = connection.create_receiver('annotated', credit=0)
            receiver.receive()
            receiver.fetcher.unsettled[0].local.annotations = {self.NOTE: 'seen'}
            receiver.release(delivered=True)
            receiver.close()

    def go_on(self):
        self.run("""
            vhost delete passing --yes
            vhost update bank --max-connections 51
            publish events d
        """)

    def check(self):
        self.cli('publish events new')
        self.equal([m['offset'] for m in self.expect('events', [*'abcd', 'new'], '--from', 'first')], [0, 1, 2, 3, 4])
        self.expect('events', [*'bcd', 'new'], '--subscription', 'billing')
        self.expect('chronicle', singles('chronicle')[100:], '--from', '100')
        self.expect('placed', ['b'], '--from', '1')
        self.cli('publish unknown astray --exchange lonely')
        self.expect('rest', ['astray'])
        self.equal(self.get('/api/queues/bank/transfers')['type'], 'quorum')
        with self.channel(virtual_host='bank') as channel:
            channel.queue_declare('ledger', durable=True, arguments=self.STREAM)
            channel.basic_qos(prefetch_count=10)
            read = take(channel, 'ledger', 2, arguments={'x-stream-offset': 'first', 'x-stream-filter': 'eu'})
            self.equal([properties.headers['x-stream-offset'] for _, properties, _ in read], [0, 2])
            with self.case.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, 'limit'):
                channel.queue_declare('third', durable=True)

    def check_folder(self):
        with self.amqp10() as connection:
            self.equal(connection.create_receiver('annotated').receive().annotations[self.NOTE], 'seen')


class Sharing(Features):
    """Shared bodies of a fan-out, switched dispatch, and policies that lengthen or cap a stream."""
    since = '0.5.0'
    COPIES = [f'copy{number}' for number in range(4)]
    BODIES = [f'{name} '.encode() * 8000 for name in ('first', 'second')]  # so large and so many copies are shared

    def store(self):
        self.run("""
            mailbox create switched
            mailbox update switched --dispatch least-loaded
            mailbox create by-policy
            policy set loaded ^by-policy --dispatch least-loaded
            mailbox create lengthened --stream --retain 1d
            policy set bounded ^lengthened --apply-to streams --operator --retain 1GiB --yes
        """)
        self.put('/api/policies/%2F/longer', pattern='^lengthened', definition={'max-age': '30D'},
                 **{'apply-to': 'streams'})
        with self.channel() as channel:
            channel.exchange_declare('copies', 'fanout', durable=True)
            for queue in self.COPIES:
                channel.queue_declare(queue, durable=True, arguments={'x-dispatch': 'least-loaded'})
                channel.queue_bind(queue, 'copies')
            channel.basic_publish('copies', '', self.BODIES[0], pika.BasicProperties(delivery_mode=2))

    def go_on(self):
        with self.channel() as channel:
            channel.basic_publish('copies', '', self.BODIES[1], pika.BasicProperties(delivery_mode=2))
        self.node.consume(self.COPIES[0], 1, '--credit', '1')
        self.equal(sum(segment.count(self.BODIES[1]) for segment in self.segments()), 1)

    def check(self):
        for queue, expected in zip(self.COPIES, (self.BODIES[1:], *[self.BODIES] * 3)):
            self.expect(queue, [body.decode() for body in expected])


class Restraint(Features):
    """Isolated retries, and dead letters of refused messages."""
    since = '0.6.0'
    FORWARDING = {'x-max-length': 1, 'x-overflow': 'reject-publish-dlx', 'x-dead-letter-exchange': '',
                  'x-dead-letter-routing-key': 'refused'}

    def overflow(self, body):
        with self.channel() as channel, self.case.assertRaises(pika.exceptions.NackError):
            channel.basic_publish('', 'forwarding', body)

    def store(self):
        self.run("""
            mailbox create isolating --isolate-retries 7s --max-deliveries 3
            mailbox create guarded
            policy set isolate ^guarded --isolate-retries 9s
            mailbox create refused
            publish isolating a b
        """)
        with self.channel() as channel:
            channel.queue_declare('forwarding', durable=True, arguments=self.FORWARDING)
            channel.basic_publish('', 'forwarding', 'fits')
        self.overflow('first')
        self.await_messages('refused', 1)
        worker = self.node.background('consume isolating --no-ack --count 3')
        self.equal([worker.stdout.readline() for _ in 'ab'], ['a\n', 'b\n'])
        harness.end(worker)
        until(lambda: not self.partition('isolating')['subscriptions'][0]['leased'], 'the return of the messages')

    def go_on(self):
        self.overflow('second')
        self.await_messages('refused', 2)

    def check(self):
        self.overflow('new')
        self.expect('refused', ['first', 'second', 'new'])
        self.expect('forwarding', ['fits'])

    def check_folder(self):
        self.equal([message['attempt'] for message in self.expect('isolating', ['a', 'b'])], [2, 2])


class Order(Features):
    """Ordered keys, and merged backlogs."""
    since = '0.7.0'

    def store(self):
        self.run("""
            mailbox create ordered --ordered-keys --retry-backoff 30d..60d
            publish ordered a1 a2 --key a
            consume ordered --count 1 --exec "exit 1"
            publish ordered b1 b2 --key b
            mailbox create backlog
        """)
        with self.channel() as channel:
            channel.queue_declare('ordered-queue', durable=True, arguments={'x-ordered-keys': True})
        self.fill_and_merge('backlog')

    def go_on(self):
        self.run("""
            consume backlog --count 10 --credit 1
            publish ordered a3 --key a
            consume ordered --count 1
        """)

    def check(self):
        self.expect('backlog', singles('backlog')[10:])

    def check_folder(self):
        self.cli('publish ordered b3 --key b')
        self.expect('ordered', ['b2', 'b3'])  # a1 waits for its retry, and holds up its key

    def check_later(self):
        self.expect('ordered', ['a1', 'a2', 'a3'])


class Support(Features):
    """Asides, named defaults, key limits, redrives to one subscription, removals, rewinds and replays."""
    since = '0.8.0'
    IDS = 3000  # a shortage of memory makes the default window forget some of so many

    def store(self):
        self.run("""
            mailbox create giving-up
            publish giving-up hopeless --id h
            consume giving-up --count 1 --exec "exit 65"
            mailbox create squatted
            mailbox create squatted.aside --max-messages 9
            mailbox create prompt --retry-backoff 0 --isolate-retries 0 --dedup-window 0s --overflow reject
            policy set ring ^prompt --max-messages 9 --overflow drop-oldest
            policy set rejecting ^rejecting --max-messages 1
            mailbox create limited --key-limit 1
            publish limited a1 a2 --key a
            publish limited b1 --key b
            policy set turns ^by-turns --key-limit 3
            mailbox create by-turns
            mailbox create directed
            subscription create directed shipping
            publish directed order
            consume directed --count 1
            consume directed --subscription shipping --count 1 --exec "exit 65"
            mailbox create erased --dedup-window 100d --retain 100d
            publish erased kept1 --id kept
            publish erased gone1 gone2 --key gone
            publish erased freed --id freed
            publish erased cancelled --id cancelled --delay 30d
            publish erased scheduled --delay 30d
            mailbox purge erased --key gone
            mailbox create rewound --retain 100d
            subscription create rewound ended
            publish rewound r0 r1 r2
            consume rewound --count 3
            consume rewound --subscription ended --count 3
            subscription rewind rewound ended --from first
            subscription rewind rewound ended --from new
            mailbox create replayed --retain 100d
            publish replayed p0 p1
            consume replayed --count 2
            subscription rewind replayed default --from 1
            backup with-replay
            mailbox delete replayed
            restore with-replay --mailbox replayed
        """)
        with self.channel() as channel:
            channel.exchange_declare('strict', 'topic', durable=True)
            channel.queue_declare('rejecting', durable=True)
            channel.queue_declare('limited-queue', durable=True, arguments={'x-key-limit': 2})
            channel.basic_publish('', 'rejecting', 'fits')
        self.await_messages('giving-up.aside', 1)
        until(lambda: self.json('mailbox redrive directed.aside')['moved'], 'the redrive')
        self.forget_ids()

    def forget_ids(self):
        self.cli('mailbox create forgetful')
        lines = ''.join(json.dumps({'body': '', 'id': str(number)}) + '\n' for number in range(self.IDS))
        self.cli('mailbox import forgetful', input=lines)
        self.cli(f'consume forgetful --count {self.IDS}')
        with self.short_memory(1):
            until(lambda: self.partition('forgetful')['ids'] < self.IDS, 'fewer ids')

    def go_on(self):
        self.run("""
            mailbox purge erased --id cancelled --scheduled
            mailbox purge erased --id freed
            publish erased running --key running
            subscription rewind rewound default --from first
            consume rewound --count 1 --credit 1
            mailbox update limited --key-limit 2
        """)
        with self.channel() as channel:
            take(channel, 'erased', 2)
            self.equal(self.json('mailbox purge erased --key running')['running'], 1)
        self.await_messages('erased', 1)

    def check(self):
        self.equal(self.json('mailbox redrive giving-up.aside --unverified')['moved'], 1)
        self.equal(self.expect('giving-up', ['hopeless'])[0]['id'], 'h')
        self.cli('publish directed next')
        self.expect('directed', ['next'])
        self.expect('directed', ['order', 'next'], '--subscription', 'shipping')
        self.equal([self.json('publish erased again --id', name)['duplicates'] for name in ('kept', 'freed')], [1, 0])
        self.expect('erased', ['kept1', 'again'])
        self.cli('subscription create erased late --from first')
        self.expect('erased', ['kept1', 'again'], '--subscription', 'late')
        self.expect('rewound', ['r1', 'r2'])
        self.expect('replayed', ['p1'])
        self.cli('publish rewound r3')
        self.expect('rewound', ['r3'], '--subscription', 'ended')
        self.case.assertCountEqual(bodies(self.node.consume('limited', 3)), ['a1', 'a2', 'b1'])
        for name, repeats in ('forgetful', 1), ('prompt', 0):
            self.cli('publish', name, 'twice', '--id=t')
            self.equal(self.json('publish', name, 'twice', '--id=t')['duplicates'], repeats)
        self.equal(self.json('mailbox show prompt')['overflow'], 'reject')
        with self.channel() as channel:
            with self.case.assertRaises(pika.exceptions.NackError):
                channel.basic_publish('', 'rejecting', 'too many')
            with self.case.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, '406'):
                channel.exchange_declare('strict', 'topic', durable=False)

    def check_later(self):
        self.cli('publish erased last')
        self.expect('erased', ['scheduled', 'last'])


ALL = Mailboxes, Jobs, Policies, Tenants, Sharing, Restraint, Order, Support


def up_to(version):
    """The features that the data of this release have."""
    def parts(text):
        return [int(part) for part in text.split('.')]
    return [features for features in ALL if parts(features.since) <= parts(version)]
