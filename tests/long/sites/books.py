# SPDX-License-Identifier: Apache-2.0
"""Checks each job against the clients' records. A record is a line: time, event, mailbox, job, place, remark."""

import collections

from accounting import Account

NO_OFFSET = 2**64 - 1
LAST_ACK_S = 2  # AMQP confirms no ack, so the end of a connection may cost those that were sent so long before

Record = collections.namedtuple('Record', 'time event mailbox job place remark client')
# Times: the safe point that `promote` showed; the old site has stopped serving; the clients have moved.
Disaster = collections.namedtuple('Disaster', 'safe_point stopped over')


def read(paths):
    records = []
    for path in paths:
        for line in path.read_text().split('\n')[:-1]:
            time, event, mailbox, job, place, *remark = line.split()
            place = None if place.endswith(f'/{NO_OFFSET}') else (mailbox, place)
            records.append(Record(float(time), event, mailbox, int(job), place, ' '.join(remark), path.name))
    return sorted(records, key=lambda r: r.time)


class Books:
    """results: how often each job has arrived at the end of the chain."""

    def __init__(self, records, disasters, results):
        self.disasters, self.faults, self.counts = disasters, [], collections.Counter()
        self.closes = [r for r in records if r.event == 'closed']
        jobs, places = collections.defaultdict(list), collections.defaultdict(list)
        for r in records:
            if r.job:
                jobs[r.job].append(r)
            if r.place:
                places[r.place].append(r)
            if r.event == 'failed' and not any(d.safe_point <= r.time <= d.over for d in disasters):
                self.fault('a call of the library failed', [r])
        self.check_account(jobs, places, results)
        for job, story in jobs.items():
            self.check_job(story, results[job])
        for story in places.values():
            self.check_message(story)

    def fault(self, text, story):
        self.faults.append(text + ''.join(f'\n    {r}' for r in story))

    def may_be_undone(self, first, last):
        return any(last >= d.safe_point and first <= d.stopped for d in self.disasters)

    def check_account(self, jobs, places, results):
        account = Account(jobs)
        for job in results:
            account.arrived(job)
        for place, story in places.items():
            for r in story:
                account.arrived(r.job, place, as_new=r.event == 'got')
        for job in account.invented():
            self.fault(f'job {job} was never published', [])
        for place in account.shared_places():
            self.fault('an offset was used twice', places[place])
        for _, place in account.unmarked_repeats():
            self.fault('a second delivery was not marked as redelivered', places[place])

    def check_job(self, story, arrived):
        self.counts['jobs'] += 1
        sent, outcome = (r for r in story if r.client == story[0].client)
        if not arrived and outcome.event == 'stored' and not self.may_be_undone(sent.time, outcome.time):
            self.fault('a job has vanished', story)
        elif not arrived:
            self.counts['lost after a safe point'] += 1
        elif arrived > 1 and self.may_be_undone(story[0].time, story[-1].time):
            self.counts['repeated after a safe point'] += 1
        elif arrived > 1 + self.lost_acks(story):
            self.fault('a job was repeated', story)
        elif arrived > 1:
            self.counts['repeated with the end of an AMQP connection'] += 1

    def lost_acks(self, story):
        return sum(any(r.client == close.client and 0 <= close.time - r.time < LAST_ACK_S for r in story)
                   for close in self.closes)

    def check_message(self, story):
        deliveries = [r for r in story if r.event in ('got', 'again')]
        for settled in (r for r in story if r.event == 'settled' and r.time < deliveries[-1].time):
            self.counts['undone settlements'] += 1
            if not self.may_be_undone(deliveries[0].time, settled.time):
                self.fault('a settlement from before the safe point was undone', story)
