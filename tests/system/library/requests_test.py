#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The reply to a request for a mailbox with durability none stays in memory. Only its loss repeats the request."""

import signal
import subprocess
import typing

import pika

import harness
import earlier
from harness import until


class Request(typing.NamedTuple):
    text: str
    reply_to: str
    correlation_id: str


class Case(harness.Case):
    """A C program asks through one node. The test answers over AMQP, through the node that leads the requests."""

    def begin(self, count, rights=None, **options):
        self.cluster = self.start(count, **options)
        self.do('mailbox create @ --durability none')
        self.serving = self.cluster.leader(self.name)
        self.asking = next((node for node in self.cluster.nodes if node is not self.serving), self.serving)
        self.connect()
        program, library = self.cluster.folder / 'caller', earlier.with_new_library()
        harness.run(['cc', '-I', harness.ROOT / 'client/include', '-o', program, *library['LD_PRELOAD'].split(),
                     harness.ROOT / 'tests/system/library/abi/caller.c', '-L', earlier.NEW_LIBRARY, '-lmailroom'])
        user = rights and self.cluster.user('caller', rights)
        self.caller = self.asking.spawn([program], user=user, env=library, stdin=subprocess.PIPE)

    def connect(self):
        self.channel = self.enterContext(self.serving.pika()).channel()
        self.channel.confirm_delivery()

    def send(self, text, kind='plain', mailbox=None):
        print(kind, mailbox or self.name, text, file=self.caller.stdin, flush=True)

    def take(self, mailbox=None):
        def arrived():
            method, properties, body = self.channel.basic_get(mailbox or self.name, auto_ack=True)
            return method and Request(body.split(b'\0')[0].decode(), properties.reply_to, properties.correlation_id)
        return until(arrived, 'a request')

    def ask(self, text, kind='plain', mailbox=None):
        self.send(text, kind, mailbox)
        request = self.take(mailbox)
        self.assertEqual(request.text, text)
        return request

    def reply(self, request, body=b'answer'):
        self.channel.basic_publish('', request.reply_to, body,
                                   pika.BasicProperties(correlation_id=request.correlation_id))

    def outcome(self):
        return next(self.caller.stdout).strip()

    def answer(self, request):
        self.reply(request)
        self.assertEqual(self.outcome(), f'{request.text}: answer')

    def durability(self, request):
        return self.serving.json('mailbox show', request.reply_to)['durability']

    def check_nothing_was_repeated(self):
        """The reply shows that the caller has subscribed again, and the next request follows any repetition."""
        self.answer(self.ask('after'))
        self.answer(self.ask('last'))

    def end(self):
        self.caller.stdin.close()
        self.assertEqual((self.caller.stdout.read(), self.caller.wait()), ('', 0))


class Choice(Case):
    def await_reply_in_memory(self):
        def is_in_memory():
            request = self.ask('next')
            self.answer(request)
            return self.durability(request) == 'none'
        until(is_in_memory, 'a reply in memory')

    def test_only_requests_that_can_be_repeated_get_their_replies_in_memory(self):
        self.begin(1)
        self.do('mailbox create stored')
        first = self.ask('first')
        self.assertEqual(self.durability(first), 'none')
        self.assertEqual(len(self.cluster.json('mailbox list')['mailboxes']), 3)
        others = [self.ask(kind, kind) for kind in ('id', 'ttl', 'delay', 'exchange')]
        others.append(self.ask('stored', mailbox='stored'))
        self.assertEqual({self.durability(request) for request in others}, {'written'})
        last = self.ask('last')
        self.assertEqual(last.reply_to, first.reply_to)
        for request in first, *others, last:
            self.answer(request)
        self.end()
        until(lambda: len(self.cluster.json('mailbox list')['mailboxes']) == 2, 'the end of both reply mailboxes')

    def test_a_request_beyond_the_room_for_copies_gets_a_stored_reply(self):
        self.begin(1)
        requests = [self.ask(text, 'large') for text in ('first', 'second')]
        self.assertEqual([self.durability(request) for request in requests], ['none', 'written'])
        for request in requests:
            self.answer(request)
        self.assertEqual(self.durability(self.ask('third', 'large')), 'none')

    def test_only_few_large_replies_may_wait_in_memory_but_many_small_ones(self):
        def count_in_memory(reply):
            requests = [self.ask(f'r{n}') for n in range(40)]
            durabilities = {name: self.durability(request) for name, request in
                            {request.reply_to: request for request in requests}.items()}
            for request in requests:
                self.reply(request, reply)
                self.outcome()
            return sum(durabilities[request.reply_to] == 'none' for request in requests)
        self.begin(1)
        large = b'x' * (2 << 20)
        self.assertEqual([count_in_memory(reply) for reply in (b'small', large, b'small')], [16, 40, 8])

    def test_a_client_with_a_stored_mailbox_changes_to_memory(self):
        self.begin(1)
        self.answer(self.ask('first', 'id'))
        self.await_reply_in_memory()

    def check_one_stored_mailbox(self):
        requests = [self.ask('first'), self.ask('second', 'id'), self.ask('third')]
        self.assertEqual(len({request.reply_to for request in requests}), 1)
        self.assertEqual(self.durability(requests[0]), 'written')
        self.do('mailbox create amq.gen.neighbour')
        for request in requests:
            self.answer(request)

    def test_a_client_takes_one_place_of_max_queues(self):
        self.begin(1)
        self.do('vhost update / --max-queues 3')
        self.check_one_stored_mailbox()
        self.do('vhost update / --max-queues none')
        self.await_reply_in_memory()

    def test_a_client_takes_one_place_of_max_mailboxes(self):
        self.begin(1, tls=True)
        self.cluster.user('tenant', '--manage amq.gen.* --max-mailboxes 2')
        self.check_one_stored_mailbox()

    def test_quotas_of_others_leave_replies_in_memory(self):
        self.begin(1, tls=True)
        self.cluster.user('tenant', '--manage tenant.* --max-mailboxes 1')
        self.do('vhost create shop --max-queues 1')
        self.assertEqual(self.durability(self.ask('first')), 'none')

    def reply_mailboxes(self):
        names = [mailbox['name'] for mailbox in self.cluster.json('mailbox list')['mailboxes']]
        return {name for name in names if name.startswith('amq.gen.')}

    def check_stored_mailbox_replaces_spare(self, set_quota):
        self.do('mailbox create stored')
        first = self.ask('first')
        set_quota()
        second = self.ask('second', mailbox='stored')
        self.assertEqual(self.durability(second), 'written')
        self.assertEqual(self.reply_mailboxes(), {second.reply_to})
        repeated = self.take()
        self.assertEqual(repeated, first._replace(reply_to=second.reply_to))
        self.answer(repeated)
        self.answer(second)
        self.check_nothing_was_repeated()

    def test_a_client_keeps_its_place_of_a_later_max_queues(self):
        self.begin(1)
        self.check_stored_mailbox_replaces_spare(lambda: self.do('vhost update / --max-queues 3'))

    def test_a_client_keeps_its_place_of_a_later_quota_that_is_exceeded(self):
        self.begin(1)
        self.check_stored_mailbox_replaces_spare(lambda: self.do('vhost update / --max-queues 1'))

    def test_a_client_keeps_its_place_of_a_later_rule(self):
        self.begin(1, '--publish * --consume amq.gen.* --manage amq.gen.*', tls=True)
        self.check_stored_mailbox_replaces_spare(
            lambda: self.cluster.user('tenant', '--manage amq.gen.* --max-mailboxes 1 --max-bytes 1MiB'))

    def test_a_later_quota_with_room_repeats_nothing(self):
        self.begin(1)
        first = self.ask('first')
        self.do('vhost update / --max-queues 3')
        second = self.ask('second', 'id')
        self.assertEqual(self.reply_mailboxes(), {first.reply_to, second.reply_to})
        self.answer(first)
        self.answer(second)
        self.check_nothing_was_repeated()

    def test_a_missing_mailbox_fails_only_its_request(self):
        self.begin(1)
        self.send('lost', mailbox='missing')
        self.assertEqual(self.outcome(), 'lost: NOT_FOUND not')
        self.answer(self.ask('next'))


class Failures(Case):
    def open_requests(self):
        """Returns one with its reply in memory, and one with a stored reply."""
        self.begin(3)
        in_memory, stored = self.ask('open'), self.ask('kept', 'id')
        self.assertIs(self.cluster.leader(in_memory.reply_to), self.asking)
        return in_memory, stored

    def check_repeated_once(self, first, stored):
        second = self.take()
        self.assertEqual((second.text, second.correlation_id), (first.text, first.correlation_id))
        self.answer(second)
        self.answer(stored)
        self.check_nothing_was_repeated()
        return second

    def test_a_reply_that_dies_with_its_node_is_made_again(self):
        first, stored = self.open_requests()
        self.asking.signal(signal.SIGSTOP, 'gateway')
        self.reply(first)
        self.asking.kill()
        self.check_repeated_once(first, stored)

    def test_only_the_mailbox_of_the_requests_counts_as_emptied(self):
        self.begin(1)
        first = self.ask('open')
        harness.allow('n1 shard.* SIGKILL')
        self.asking.kill('shard')
        self.answer(self.take())
        explained = [self.cluster.cli('explain', name, check=False).stdout for name in (self.name, first.reply_to)]
        self.assertEqual(['emptied the mailbox' in text for text in explained], [True, False], explained)

    def test_a_crashed_shard_repeats_requests_within_the_same_session(self):
        first, stored = self.open_requests()
        harness.allow(f'{self.asking.name} shard.* SIGKILL')
        self.asking.kill('shard')
        self.check_repeated_once(first, stored)

    def test_a_request_that_still_waits_is_not_repeated(self):
        first, stored = self.open_requests()
        self.send('waiting')

        def ready():
            return self.channel.queue_declare(self.name, passive=True).method.message_count
        until(ready, 'the waiting request')
        harness.allow(f'{self.asking.name} shard.* SIGKILL')
        self.asking.kill('shard')
        until(lambda: ready() > 1, 'the repetition')
        waiting = self.take()
        self.assertEqual(waiting.text, 'waiting')
        self.answer(waiting)
        self.check_repeated_once(first, stored)

    def test_the_late_ack_of_a_reply_is_no_notice(self):
        first, stored = self.open_requests()
        answered = self.ask('answered')
        harness.freeze(self.caller)
        self.reply(answered)
        until(lambda: self.cluster.json('mailbox show', first.reply_to)['partitions'][0]['subscriptions'][0]['leased'],
              'the delivery of the reply')
        harness.allow(f'{self.asking.name} shard.* SIGKILL')
        self.asking.kill('shard')
        self.caller.send_signal(signal.SIGCONT)
        self.assertEqual(self.outcome(), 'answered: answer')
        self.check_repeated_once(first, stored)

    def test_a_deleted_mailbox_is_replaced(self):
        first, stored = self.open_requests()
        self.cluster.cli('mailbox delete', first.reply_to)
        self.assertNotEqual(self.check_repeated_once(first, stored).reply_to, first.reply_to)

    def test_a_deleted_stored_mailbox_fails_only_its_own_requests(self):
        first, stored = self.open_requests()
        self.cluster.cli('mailbox delete', stored.reply_to)
        self.assertEqual(self.outcome(), 'kept: UNKNOWN maybe')
        self.answer(first)

    def test_a_repetition_that_is_refused_leaves_the_first_attempt_its_reply(self):
        first, _ = self.open_requests()
        self.do('mailbox delete @')
        harness.allow(f'{self.asking.name} shard.* SIGKILL')
        self.asking.kill('shard')
        self.do('mailbox create later --durability none')
        self.answer(self.ask('later', mailbox='later'))
        self.answer(first)

    def test_a_new_session_and_planned_changes_repeat_nothing(self):
        first, _ = self.open_requests()
        harness.allow(f'{self.asking.name} gateway.* SIGKILL')
        self.asking.kill('gateway')
        self.check_nothing_was_repeated()
        self.cluster.cli('node upgrade', self.asking.name)
        self.check_nothing_was_repeated()
        self.cluster.leader(first.reply_to).restart()
        self.connect()
        self.check_nothing_was_repeated()
        self.answer(first)

    def test_a_planned_change_after_a_failure_repeats_nothing_more(self):
        first, stored = self.open_requests()
        harness.allow(f'{self.asking.name} shard.* SIGKILL')
        self.asking.kill('shard')
        self.check_repeated_once(first, stored)
        waiting = self.ask('waiting')
        self.cluster.cli('node upgrade', self.cluster.leader(first.reply_to).name)
        self.check_nothing_was_repeated()
        self.answer(waiting)

    def test_a_repeated_request_ends_at_its_first_deadline(self):
        self.open_requests()
        request = self.ask('brief', 'brief')
        self.cluster.cli('mailbox delete', request.reply_to)
        self.assertEqual(self.outcome(), 'brief: TIMEOUT maybe')


if __name__ == '__main__':
    harness.main()
