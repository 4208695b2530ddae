# SPDX-License-Identifier: Apache-2.0
"""After the last fault: compares the history with what the cluster holds and has counted."""

import collections

import harness
from accounting import Account
from flows import FLOWING, STORES
from history import EARLY, clock
from workers import messages_of

UNSETTLED = ('ready', 'leased', 'delayed', 'dying')
LIFETIMES_S = 180  # a new leader starts the time after which a queue expires again


class Checks:
    def __init__(self, cluster, history):
        self.cluster, self.history, self.violate = cluster, history, history.violate
        self.sent, self.seen, self.counters = history.sent, history.seen, {}

    def count(self, mailbox):
        """{subscription: counters}, summed over the partitions"""
        sums = collections.defaultdict(collections.Counter)
        for p in self.cluster.json('mailbox show', mailbox)['partitions']:
            sums['default']['unsettled'] += p['scheduled'] + (p['state'] != 'ok' or p['no_reply'])
            for s in p['subscriptions']:
                sums[s['name']].update({key: value for key, value in s.items() if type(value) is int})
                sums[s['name']]['unsettled'] += sum(s[state] for state in UNSETTLED)
        return sums

    def busy(self):
        return [name for name, sums in self.counters.items() if any(s['unsettled'] for s in sums.values())]

    def wait_until_settled(self):
        """Two equal readings, because a message may pass from a later mailbox to an earlier one during the first."""
        def settled():
            before, self.counters = self.counters, {name: self.count(name) for name in FLOWING}
            return not self.busy() and before == self.counters
        try:
            harness.until(settled, 'all messages to be settled', 2 * harness.PATIENCE)
        except harness.Failed as error:
            explained = [self.cluster.cli('explain', name, check=False).stdout for name in self.busy()]
            self.violate('stuck', f'{error}\n{"".join(explained)}')

    def expect(self, flow, where, ids, wanted=lambda message: True):
        meant = {id: message for id, message in self.sent[flow].items() if wanted(message)}
        account = Account(meant, [id for id, message in meant.items() if message.confirmed])
        for id in ids:
            account.arrived(id)
        for id in account.lost():
            self.violate('lost', f'{id}, confirmed at {clock(meant[id].confirmed)}, never reached {where}')
        for id in account.invented():
            self.violate('misrouted', f'{id} reached {where}')

    def deliveries(self, queue):
        account = Account()
        for id, deliveries in self.seen[queue].items():
            for delivery in deliveries:
                account.arrived(id, as_new=delivery.redelivered is False)
                account.stored(id, (delivery.copy, delivery.place))
        return account

    def equal(self, what, one, other):
        if one != other:
            self.violate('count', f'{what}: {one} and {other}')

    def counter(self, queue, name):
        mailbox, _, subscription = queue.partition('/')
        return self.counters[mailbox][subscription or 'default'][name]

    def check_arrivals(self):
        for queue in 'red', 'odd', 'rest':
            self.expect('routed', queue, self.seen[queue], lambda message: queue in message.queues)
        for queue in 'once', 'late', 'single', 'txin', 'native/default', 'native/second':
            self.expect(queue.split('/')[0], queue, self.seen[queue])
        self.expect('txin', 'txout', self.seen['txout'])
        for queue in ('red', 'odd', 'rest', 'once', 'late', 'single', 'txin', 'fallen', 'native/default',
                      'native/second'):
            self.equal(f'{queue}: stored and distinct messages', self.counter(queue, 'published'),
                       len(self.seen[queue]))
            for id, _ in self.deliveries(queue).unmarked_repeats():
                times = ', '.join(clock(delivery.time) for delivery in self.seen[queue][id])
                self.violate('redelivered flag', f'{id} came from {queue} at {times}, more than once as new')

    def check_ids_and_delays(self):
        for queue in 'once', 'late', 'native/default', 'native/second':
            for id in self.deliveries(queue).stored_twice():
                self.violate('stored twice', f'{id} in {queue}: {self.seen[queue][id]}')
            for id, deliveries in self.seen[queue].items():
                message = self.sent[id.split('-')[0]][id]
                if (early := message.began + message.delay - deliveries[0].time) > EARLY:
                    self.violate('early', f'{id} came at {clock(deliveries[0].time)}, {early:.3f} s early')

    def check_order(self):
        last = {}
        for message in self.history.confirmed('native'):
            deliveries = self.seen['native/default'].get(message.id)
            if deliveries and not message.delay:
                place, before = deliveries[0].place, last.get(message.key)
                if before and (place[0] != before[0] or place < before):
                    self.violate('order', f'{message.id} is at {place}, after {before}')
                last[message.key] = place
        first = [(self.seen['single'][message.id][0].time, message.id) for message in self.history.confirmed('single')
                 if message.id in self.seen['single']]
        for (at, id), (next_at, next_id) in zip(first, first[1:]):
            if next_at < at:
                self.violate('order', f'the single active consumer got {next_id} at {clock(next_at)}, before {id}')

    def check_dead_letters(self, stored):
        self.expect('job', 'its last round', {id for id, message in self.sent['job'].items() if message.done})
        self.equal('job: stored, and distinct messages plus returns', self.counter('job', 'published'),
                   len(self.seen['job']) + self.counter('wait', 'dead'))
        self.equal('rejected in job and stored in wait', self.counter('job', 'dead'), self.counter('wait', 'published'))
        self.expect('poison', 'dead1', stored['dead1'])
        self.expect('poison', 'dead2 or redriven', stored['dead2'] + stored['redriven'])
        for name in 'dead1', 'dead2':
            self.equal(f'dead in poison and stored in {name}', self.counter('poison', 'dead'),
                       self.count(name)['default']['published'])
        self.expect('short', 'short or fallen', {*self.seen['short'], *self.seen['fallen']})
        self.equal('dead in short and stored in fallen', self.counter('short', 'dead'), len(self.seen['fallen']))

    def check_all(self):
        stored = {name: self.history.ids(messages_of(self.cluster.cli('mailbox export', name))) for name in STORES}
        for mailbox, subscriptions in self.counters.items():
            for name, s in subscriptions.items():
                self.equal(f'{mailbox}/{name}: published and the sum of the states', s['published'],
                           sum(s[state] for state in (*UNSETTLED, 'acked', 'dead')))
        self.expect('keep', 'keep', stored['keep'])
        self.expect('vault', 'vault', stored['vault'])
        self.expect('relay', 'its end', {id for id, job in self.sent['relay'].items() if job.finished < float('inf')})
        for name in 'keep', 'dead1', 'vault':
            for id, times in stored[name].items():
                if times > 1:
                    self.violate('stored twice', f'{id} is {times} times in {name}')
        self.check_arrivals()
        self.check_ids_and_delays()
        self.check_order()
        self.check_dead_letters(stored)

    def check_lifetimes(self):
        def left():
            lasting = {*STORES, *FLOWING, 'emptied', 'mistake'}
            return {m['name'] for m in self.cluster.json('mailbox list')['mailboxes']} - lasting
        try:
            harness.until(lambda: not left(), 'temporary queues to end', LIFETIMES_S)
        except harness.Failed:
            self.violate('lifetime', f'these mailboxes have not ended: {left()}')
