# SPDX-License-Identifier: Apache-2.0
"""Limits on what a virtual host or a mailbox stores. tests/long/neighbours has a tenant that floods them."""

import harness
import lean
from pika import spec


class Limits(harness.Case):
    shared = {'count': 3}

    def connect(self, vhost, node=0):
        node = self.cluster.nodes[node]
        connection = lean.Connection((node.address, node.amqp_port), vhost=vhost,
                                     capabilities={'connection.blocked': True})
        self.addCleanup(connection.drop)
        connection.call(spec.Confirm.Select())
        return connection

    def publish_until_blocked(self, connection, exchange, key, most=100, **message):
        """Returns the number of confirms. One more message is left waiting."""
        for count in range(most):
            connection.publish(exchange, key, **message)
            while not isinstance(reply := connection.reply(), spec.Basic.Ack):
                if isinstance(reply, spec.Connection.Blocked) and reply.reason == 'at a storage limit':
                    return count
        self.fail(f'{most} messages were confirmed')

    def await_confirm(self, connection):
        while not isinstance(connection.reply(), spec.Basic.Ack):
            pass

    def await_stored(self, vhost, messages):
        harness.until(lambda: all(node.json('vhost show', vhost)['usage']['messages'] == messages
                                  for node in self.cluster.running()), f'{messages} stored messages')

    def test_messages_in_every_state_count(self):
        cli = self.cluster.cli
        cli('vhost create a --max-messages 25')
        cli('mailbox create vh.a.retained --retain 1h')
        cli('mailbox create vh.a.scheduled')
        cli('publish vh.a.retained x --count 5')
        self.cluster.consume('vh.a.retained', 5)
        cli('publish vh.a.scheduled x --count 5 --delay 1h')
        holder, publisher, other = self.connect('a', 1), self.connect('a'), self.connect('b')
        for queue, arguments in ('dying', {'x-message-ttl': 1, 'x-dead-letter-exchange': 'misspelt'}), ('unacked', {}):
            holder.call(spec.Queue.Declare(queue=queue, durable=True, arguments=arguments))
            holder.publish('', queue, 5)
            holder.await_confirms()
        holder.call(spec.Basic.Consume(queue='unacked'))
        tags = [holder.reply().delivery_tag for _ in range(5)]
        self.await_stored('a', 20)
        for connection in publisher, other:
            connection.call(spec.Queue.Declare(queue='ready', durable=True))
        self.assertEqual(self.publish_until_blocked(publisher, '', 'ready', body=bytes(5000)), 5)
        other.publish('', 'ready', 50)
        other.await_confirms()
        finding = self.cluster.json('explain vh.a.ready', check=False)['findings'][0]
        self.assertEqual(finding['code'], 'vhost-full')
        self.assertIn('the largest mailboxes are vh.a.ready', finding['text'])
        self.assertNotIn('vh.b.', finding['text'])
        harness.until(lambda: 'limit max-messages' in cli('--timeout 1s publish vh.a.ready x', check=False).stderr)
        holder.send(spec.Basic.Ack(tags[-1], multiple=True))
        self.await_confirm(publisher)
        cli('mailbox delete vh.a.ready')
        self.await_stored('a', 15)

    def test_the_limit_holds_through_failures_until_it_is_lifted(self):
        self.cluster.cli('mailbox create vh.c.q')
        self.cluster.cli('publish vh.c.q --count 3', 'x' * 10_000)
        self.cluster.cli('vhost update c --max-bytes 50000')
        self.await_stored('c', 3)
        leader = self.cluster.leader('vh.c.q')
        beside = (self.cluster.nodes.index(leader) + 1) % 3
        publishers = [self.connect('c', beside) for _ in range(2)]
        self.assertEqual(self.publish_until_blocked(publishers[0], '', 'q', body=bytes(10_000)), 2)
        self.await_stored('c', 5)
        leader.kill()
        self.cluster.leader('vh.c.q').kill('controller')
        self.cluster.start()
        self.assertEqual(self.publish_until_blocked(publishers[1], '', 'q'), 0)
        self.await_stored('c', 5)
        self.cluster.cli('vhost update c --max-bytes none')
        for publisher in publishers:
            self.await_confirm(publisher)
        self.await_stored('c', 7)

    def test_dead_letters_move_at_the_limit(self):
        self.cluster.cli('vhost create d --max-messages 10')
        publisher, worker = self.connect('d'), self.connect('d')
        worker.call(spec.Queue.Declare(queue='dead', durable=True))
        worker.call(spec.Queue.Declare(queue='q', durable=True,
                                       arguments={'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'dead'}))
        self.assertEqual(self.publish_until_blocked(publisher, '', 'q'), 10)
        worker.call(spec.Basic.Consume(queue='q'))
        for _ in range(10):
            worker.send(spec.Basic.Reject(worker.reply().delivery_tag, requeue=False))
        harness.until(lambda: self.cluster.json('mailbox show vh.d.dead')['partitions'][0]['messages'] == 10)

    def retry_far_above_the_limit(self, vhost, audited):
        worker = self.connect(vhost)
        worker.call(spec.Queue.Declare(queue='work', durable=True, arguments={'x-dead-letter-exchange': 'amq.fanout'}))
        worker.call(spec.Queue.Declare(queue='retry', durable=True, arguments={
            'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'work', 'x-message-ttl': 1}))
        worker.call(spec.Queue.Bind(queue='retry', exchange='amq.fanout'))
        if audited:
            auditor = self.connect(vhost)
            auditor.call(spec.Queue.Declare(queue='audit', durable=True))
            auditor.call(spec.Queue.Bind(queue='audit', exchange='amq.fanout'))
            auditor.call(spec.Basic.Consume(queue='audit', no_ack=True))
        worker.publish('', 'work', 30)
        worker.await_confirms()
        self.cluster.cli('vhost update --max-messages 5', vhost)
        self.await_stored(vhost, 30)
        worker.call(spec.Basic.Consume(queue='work'))
        for _ in range(30):
            worker.send(spec.Basic.Reject(worker.reply().delivery_tag, requeue=False))
        for _ in range(30):
            worker.send(spec.Basic.Ack(worker.reply().delivery_tag))
        self.await_stored(vhost, 0)

    def test_a_cycle_of_retries_turns_far_above_the_limit(self):
        self.retry_far_above_the_limit('i', audited=False)

    def test_an_audited_cycle_turns_too(self):
        self.retry_far_above_the_limit('k', audited=True)

    def test_held_messages_end_with_their_host(self):
        self.cluster.cli('vhost create j --max-messages 0')
        earlier = self.connect('j')
        earlier.call(spec.Queue.Declare(queue='q', durable=True))
        self.publish_until_blocked(earlier, '', 'q', body=b'earlier')
        self.cluster.cli('vhost delete j --yes')
        self.assertRaisesRegex(harness.Failed, '320', self.await_confirm, earlier)
        later = self.connect('j')
        later.call(spec.Queue.Declare(queue='q', durable=True))
        later.publish('', 'q', body=b'later')
        self.await_confirm(later)
        self.await_stored('j', 1)

    def test_multiplied_dead_letters_reach_only_consumers(self):
        publisher, worker = self.connect('g'), self.connect('g')
        for queue in 'idle', 'watched':
            worker.call(spec.Queue.Declare(queue=queue, durable=True))
            worker.call(spec.Queue.Bind(queue=queue, exchange='amq.fanout'))
        worker.call(spec.Queue.Declare(queue='q', durable=True, arguments={'x-dead-letter-exchange': 'amq.fanout'}))
        publisher.publish('', 'q')
        publisher.await_confirms()
        self.cluster.cli('vhost update g --max-messages 0')
        self.await_stored('g', 1)
        self.assertEqual(self.publish_until_blocked(publisher, '', 'idle'), 0)
        worker.call(spec.Basic.Consume(queue='watched'))
        worker.call(spec.Basic.Consume(queue='q'))
        worker.send(spec.Basic.Reject(worker.reply().delivery_tag, requeue=False))
        self.assertEqual(worker.reply().exchange, 'amq.fanout')
        self.await_stored('g', 2)
        self.assertEqual(self.cluster.json('mailbox show vh.g.idle')['partitions'][0]['messages'], 0)

    def test_direct_replies_pass_at_the_limit(self):
        caller, replier = self.connect('h'), self.connect('h')
        caller.call(spec.Queue.Declare(queue='q', durable=True))
        caller.call(spec.Basic.Consume(queue='amq.rabbitmq.reply-to', no_ack=True))
        caller.publish('', 'q', reply_to='amq.rabbitmq.reply-to')
        self.await_confirm(caller)
        self.cluster.cli('vhost update h --max-messages 0')
        self.await_stored('h', 1)
        with self.cluster.nodes[0].pika(virtual_host='h') as worker:
            _, properties, _ = next(worker.channel().consume('q'))
        for body in b'first', b'second':
            replier.publish('', properties.reply_to, body=body)
            self.assertEqual(caller.reply().body, body)

    def test_waiting_dead_letters_take_twice_the_cap(self):
        publisher, other = self.connect('e'), self.connect('e')
        other.call(spec.Queue.Declare(queue='q', durable=True,
                                      arguments={'x-max-length-bytes': 5000, 'x-dead-letter-exchange': 'late'}))
        self.assertEqual(self.publish_until_blocked(publisher, '', 'q', body=bytes(1000)), 5 + 10)
        self.assertIn('twice', self.cluster.cli('events').stdout)
        self.assertIn('waiting-full', self.cluster.cli('--json explain vh.e.q', check=False).stdout)
        other.call(spec.Exchange.Declare(exchange='late', type='fanout'))
        self.await_confirm(publisher)

    def test_a_chain_of_dead_letters_fills_from_its_end(self):
        publisher, other = self.connect('l'), self.connect('l')
        for queue, exchange, key in ('c', 'late', ''), ('b', '', 'c'), ('a', '', 'b'):
            other.call(spec.Queue.Declare(queue=queue, durable=True, arguments={
                'x-max-length-bytes': 5000, 'x-dead-letter-exchange': exchange, 'x-dead-letter-routing-key': key}))
        self.publish_until_blocked(publisher, '', 'a', most=3000, body=bytes(1000))
        other.call(spec.Exchange.Declare(exchange='late', type='fanout'))
        self.await_confirm(publisher)
        self.await_stored('l', 3 * 5)

    def test_only_the_host_bounds_the_scheduled_messages_of_a_queue(self):
        publisher = self.connect('f')
        publisher.call(spec.Exchange.Declare(exchange='later', type='x-delayed-message',
                                             arguments={'x-delayed-type': 'fanout'}))
        publisher.call(spec.Queue.Declare(queue='q', durable=True, arguments={'x-max-length-bytes': 55_000}))
        publisher.call(spec.Queue.Bind(queue='q', exchange='later'))
        self.cluster.cli('vhost update f --max-messages 30')
        count = self.publish_until_blocked(publisher, 'later', '', body=bytes(10_000), headers={'x-delay': 3_600_000})
        self.assertAlmostEqual(count, 30, delta=2)
        self.cluster.cli('mailbox purge vh.f.q')
        self.await_confirm(publisher)


class Restart(harness.Case):
    def test_a_full_host_takes_nothing_while_its_partitions_open(self):
        cluster = self.start(3)
        cluster.cli('mailbox create vh.a.full --partitions 32')
        cluster.cli('publish vh.a.full x --count 1000')
        cluster.cli('mailbox create vh.a.q')
        cluster.cli('vhost update a --max-messages 1000')
        harness.until(lambda: all(node.json('vhost show a')['usage']['messages'] == 1000 for node in cluster.nodes))
        cluster.kill()
        for node in cluster.nodes:
            node.background('--timeout 60s publish vh.a.q x')
        cluster.start()
        harness.until(lambda: "publishers in 'a' wait" in cluster.cli('events').stdout, 'the refusal')
        self.assertEqual(cluster.json('mailbox show vh.a.q')['partitions'][0]['messages'], 0)


class Shortage(harness.Case):
    def test_explain_names_who_holds_the_memory(self):
        cluster = self.start(1, config={'limits': {'memory': '128MiB'}})
        cluster.cli('mailbox create vh.big.hoard --durability none')
        cluster.cli('mailbox create vh.big.q')
        cluster.background('publish vh.big.hoard --count 1000', 'x' * 100_000)
        harness.until(lambda: cluster['n1'].metric('mailroom_memory_full'), 'the shortage')
        self.assertRegex(cluster.cli('explain vh.big.q', check=False).stdout,
                         r"host 'big' holds \d+MiB of memory; the largest mailboxes are vh.big.hoard")


if __name__ == '__main__':
    harness.main()
