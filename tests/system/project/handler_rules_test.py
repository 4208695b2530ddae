# SPDX-License-Identifier: Apache-2.0
"""Each rule of support/handlers/judging.py finds a planted fault, and each excuse covers only its own case."""

import harness
from handlers import drawing, history, judging, troubles
from handlers.drawing import Job, Plan

JOBS = 3


def run(job, begin, action='ack', result='done', seconds=0.01, attempt=1, redelivered=None, lease_ms=0, asked=None):
    """The lines of one run of a handler. Without a result, it is that of an AMQP worker."""
    name, end = f'{job}@{begin}', begin + seconds
    redelivered = attempt > 1 if redelivered is None else redelivered
    details = f'{attempt} {lease_ms} 0/{job}' if result else ''
    answer = f'{end + 0.01} settled {name} {result}\n' if result else ''
    return (f'{begin} begin {name} {job} {asked or begin} {redelivered:d} {details}\n'
            f'{end} end {name} {action}\n{answer}')


def stored(offsets=range(JOBS)):
    return ''.join(f'1 sent {job}\n1.1 stored {job} 0 {offset}\n' for job, offset in enumerate(offsets))


def pulses(first, last, words=''):
    return ''.join(f'{tenth / 10} pulse {words}\n' for tenth in range(round(first * 10), round(last * 10) + 1))


FIRST, REST = run(0, 2), run(1, 8) + run(2, 9)
LOSS = '2.002 cut\n2.005 disconnected\n'  # during a run that begins at 2
OPEN = '0.5 open\n'


class Rules(harness.Case):
    def expect(self, rules, *workers, publisher=stored(), watcher='', jobs=(Job('k'),) * JOBS, **settings):
        planted = history.read(Plan(jobs=list(jobs), **settings), publisher, watcher, workers)
        self.assertEqual(set(judging.judge(planted)), set(rules.split()), judging.describe(planted))

    def test_good_logs_pass(self):
        self.expect('', FIRST + REST, ordered_keys=True)
        self.expect('', FIRST + REST, style='reader')

    def test_error(self):
        self.expect('no_errors', FIRST + REST + '10 error the close has timed out\n')

    def test_lost_message(self):
        self.expect('at_least_once', REST)
        self.expect('at_least_once', REST, watcher='3 dead 0 expired\n')
        self.expect('', REST, watcher='3 dead 0 expired\n', ttl_ms=500, credit=50)

    def test_dead_letter_needs_failures(self):
        dead = dict(watcher='3 dead 0 max-deliveries\n', max_deliveries=1)
        self.expect('at_least_once', REST, **dead)
        self.expect('', run(0, 2, 'nack') + REST, **dead)
        self.expect('', LOSS + REST, **dead)

    def test_storing(self):
        self.expect('stored_once', FIRST + REST, publisher=stored() + '1.2 stored 2 0 3\n')
        self.expect('stored_in_order stored_once', FIRST + REST, publisher=stored([1, 0, 2]))

    def test_key_limit(self):
        together = run(0, 2, seconds=1) + run(1, 2.1, seconds=1)
        self.expect('', together + run(2, 4), key_limit=2, threads=4)
        self.expect('key_limit_holds', together + run(2, 2.2), key_limit=2, threads=4)

    def test_turns(self):
        flood = [Job('flood')] * 6
        plan = dict(jobs=[Job('quiet')] * 2 + flood, publisher=stored(range(8)), key_limit=1)
        floods = ''.join(run(job, job + 1) for job in range(2, 8))
        self.expect('', run(0, 2) + run(1, 3.5) + floods, **plan)
        self.expect('keys_take_turns', run(0, 2) + floods + run(1, 9), **plan)

    def test_order(self):
        swapped = run(1, 2) + run(0, 3) + run(2, 4)
        self.expect('lone_consumer_in_order', swapped)
        self.expect('dispatched_in_order', swapped, dispatch='key')
        self.expect('dispatched_in_order', swapped, dispatch='exclusive')
        self.expect('keys_in_order', swapped, ordered_keys=True, threads=4)
        self.expect('reader_in_order', swapped, style='reader')
        self.expect('', swapped, dispatch='key', threads=4)
        self.expect('', swapped, ordered_keys=True, jobs=map(Job, 'abc'))

    def test_key_runs_one_at_a_time(self):
        self.expect('keys_in_order', run(0, 2, seconds=1) + run(2, 4), run(1, 2.5), ordered_keys=True)

    def test_only_ordered_keys_wait_for_a_retry(self):
        overtaken = run(0, 2, 'nack') + run(1, 3) + run(0, 4, attempt=2) + run(2, 5)
        self.expect('keys_in_order', overtaken, ordered_keys=True)
        self.expect('', overtaken, dispatch='key')

    def test_loss_excuses_running_job_but_no_waiting_one(self):
        other = run(0, 3, attempt=2) + run(1, 4, attempt=2) + run(2, 5)
        running, waiting = run(0, 2, result='already', seconds=3), run(1, 6, result='already')
        self.expect('', LOSS + running, other, ordered_keys=True, threads=1)
        self.expect('keys_in_order one_worker_at_a_time repetition_is_flagged',
                    LOSS + running + waiting, other, ordered_keys=True, threads=1)

    def test_loss_excuses_only_what_amqp_had_prefetched(self):
        other = run(0, 3, result='') + run(1, 4, result='') + run(2, 5, result='')
        amqp = dict(ordered_keys=True, style='pika', credit=20)
        self.expect('', LOSS + run(1, 6, result='', asked=1.5), other, **amqp)
        self.expect('keys_in_order one_worker_at_a_time repetition_is_flagged',
                    LOSS + run(1, 6, result='', asked=5.5), other, **amqp)

    def test_kill_excuses_no_earlier_repetition(self):
        twice = run(0, 2, result='') + run(0, 3, result='', redelivered=True)
        self.expect('one_worker_at_a_time', twice + '4 doomed\n4.1 gone\n', REST, style='pika', credit=1)

    def test_confirmed_ack_is_final_through_a_loss(self):
        self.expect('confirmed_ack_is_final', LOSS + FIRST + run(0, 3, attempt=2) + REST)

    def test_job_keeps_its_lease(self):
        short, overlong = (run(0, 2, result='late', seconds=seconds) + REST for seconds in (1.5, 2.5))
        self.expect('job_keeps_its_lease', short)
        self.expect('', overlong)
        self.expect('job_keeps_its_lease', overlong, threads=1)

    def test_standstill_must_be_seen(self):
        late = run(0, 2, result='late', seconds=1.5) + REST
        self.expect('job_keeps_its_lease', late + pulses(1, 10), watcher=pulses(1, 10, '1'))
        self.expect('', late + pulses(1, 2) + pulses(3, 10))
        self.expect('', late, watcher=pulses(1, 2, '1') + pulses(3, 10, '1'))

    def test_last_attempt_runs_after_a_loss(self):
        last = LOSS + run(0, 3, result='late') + REST
        self.expect('', last, max_deliveries=1)
        self.expect('job_keeps_its_lease', last, max_deliveries=1, ordered_keys=True)

    def test_lease_is_lower_bound_after_a_standstill(self):
        frozen = pulses(1, 2) + pulses(5, 10)
        self.expect('lease_is_lower_bound', frozen + run(0, 5, result='late', lease_ms=2000, asked=2) + REST)
        self.expect('', frozen + run(0, 5, result='late', asked=2) + REST)

    def test_close_confirms(self):
        self.expect('close_confirms', run(0, 2, result='unknown') + REST + '10 closed\n')

    def test_attempts(self):
        self.expect('attempts_count_failures', run(0, 3, attempt=2) + REST)
        self.expect('attempts_count_failures', '2 deploy\n2.1 closed\n', run(0, 3, attempt=2) + REST)
        self.expect('', LOSS + run(0, 3, attempt=2) + REST)
        self.expect('attempts_count_failures', run(0, 2, 'nack') + run(0, 3, redelivered=True) + REST)
        self.expect('attempts_count_failures', run(0, 2, 'nack') + run(0, 3, attempt=2) + REST, max_deliveries=1)

    def test_flag(self):
        self.expect('repetition_is_flagged', run(0, 2, 'release') + run(0, 3) + REST)

    def test_retry_waits(self):
        retry = run(0, 2.1, attempt=2) + REST
        self.expect('retry_waits', run(0, 2, 'nack') + retry, backoff_ms=200)
        self.expect('retry_waits', run(0, 2, 'postpone') + retry)
        self.expect('', run(0, 2, 'postpone') + retry, watcher=pulses(1, 2, '1') + pulses(2.1, 10, '2'))

    def test_delay(self):
        self.expect('not_before_its_time', FIRST + REST, jobs=[Job('k', delay_ms=1500)] * JOBS)

    def test_expiry(self):
        self.expect('expiry_reaches_worker', FIRST + REST, ttl_ms=1500)
        self.expect('', FIRST + REST, ttl_ms=1500, credit=50)

    def test_pause(self):
        self.expect('pause_stops_jobs', FIRST + REST, watcher='1.5 paused\n8.5 resuming\n')
        self.expect('', FIRST + REST, watcher='1.5 paused\n7 resuming\n')
        self.expect('pause_stops_jobs', FIRST + REST, watcher='0.5 paused\n2.5 resuming\n', credit=50)

    def test_only_an_outlier_fails_at_no_cost(self):
        def expect(rules, before, action='nack', partition=0):
            """The last failure of the first worker is not counted, and its job comes again at once."""
            failing = ''.join(run(job, 2 + job, kind) for job, kind in enumerate(before)) + run(2, 4, action)
            retries = ''.join(run(job, 8 + job, attempt=2) for job, kind in enumerate(before) if kind == 'nack')
            logs = failing, run(2, 4.1, redelivered=True) + retries
            self.expect(rules, *(log.replace(' 0/2', f' {partition}/2') for log in logs), backoff_ms=200,
                        publisher=stored().replace('stored 2 0', f'stored 2 {partition}'))
        expect('', ['nack', 'nack'])
        expect('', ['nack', 'nack'], 'reject')
        expect('retry_waits', ['nack', 'nack'], 'postpone')
        expect('attempts_count_failures retry_waits', ['nack', 'ack'])
        expect('attempts_count_failures retry_waits', ['ack', 'nack'])
        expect('one_worker_at_a_time', ['nack', 'ack'], 'reject')
        expect('attempts_count_failures retry_waits', ['nack', 'nack'], partition=1)

    def test_lone_worker_is_no_outlier(self):
        nacks = ''.join(run(0, 2 + i, 'nack', attempt=1 + i) for i in range(3))
        self.expect('attempts_count_failures', nacks + run(0, 6, attempt=3) + REST)
        self.expect('', nacks + run(0, 6, attempt=3), REST)

    def test_newcomer_is_an_outlier_after_two_crashes(self):
        uncounted, crashed = run(0, 2, 'nack') + run(0, 3, redelivered=True), '1.5 doomed\n1.5 gone\n'
        self.expect('attempts_count_failures', uncounted, REST, crashed)
        self.expect('', uncounted, REST, crashed, crashed)

    def test_only_an_endless_job_may_stay(self):
        failing = dict(jobs=[Job('bad', action='nack'), Job('k'), Job('k')])
        self.expect('', run(0, 2, 'nack') + REST, **failing)
        self.expect('at_least_once', run(0, 2, 'nack') + REST, max_deliveries=3, **failing)

    def test_good_job_is_late(self):
        def worker(last_begin):
            return run(0, 2) + run(1, 3) + run(2, last_begin)
        self.expect('', worker(6), is_troubled=True)
        self.expect('good_jobs_finish_in_time', worker(7), is_troubled=True)
        self.expect('', worker(7), is_troubled=True, broken_workers=['hang'])
        self.expect('good_jobs_finish_in_time', worker(9), is_troubled=True, broken_workers=['hang'])
        self.expect('', worker(7), is_troubled=True, watcher=pulses(1, 2, '1') + pulses(3, 10, '1'))

    def test_good_jobs_are_rejected(self):
        def expect(rules, count, healthy=OPEN):
            rejects = '0.4 broken reject\n' + OPEN + ''.join(run(job, 2 + job, 'reject') for job in range(count))
            self.expect(rules, rejects, healthy, jobs=[Job('k')] * count, publisher=stored(range(count)),
                        watcher=''.join(f'{2.1 + job} dead {job} rejected\n' for job in range(count)),
                        is_troubled=True, broken_workers=['reject'])
        expect('', 3)
        expect('good_jobs_are_not_given_up', 4)
        expect('', 4, OPEN + '4.5 doomed\n')

    def test_good_job_uses_up_its_attempts(self):
        nacks = '0.4 broken nack\n' + run(0, 2, 'nack') + run(0, 3, 'nack', attempt=2)
        self.expect('good_jobs_are_not_given_up', nacks, OPEN + run(1, 4) + run(2, 4.1), max_deliveries=2,
                    watcher='3.1 dead 0 max-deliveries\n', is_troubled=True, broken_workers=['nack'])

    def test_seed_draws_the_same_again(self):
        self.assertEqual(drawing.draw(1), drawing.draw(1))
        self.assertEqual(troubles.draw(1), troubles.draw(1))


if __name__ == '__main__':
    harness.main()
