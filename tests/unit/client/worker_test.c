// SPDX-License-Identifier: Apache-2.0
/* Worker threads and leases, with a simulated gateway. */
#include <criterion/criterion.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>

#include "fake.h"

enum { PATIENCE_MS = 30000, SHORT_MS = 300 };

#define OPEN(...)           open_with(client, (mr_consumer_options){sizeof(mr_consumer_options), __VA_ARGS__})
#define DELIVER(first, ...) fake_deliver(f, &(struct fake_delivery){.first_offset = first, __VA_ARGS__})
#define SHORT_LEASE         f->ack_timeout_us = SHORT_MS * USEC_MS
#define ANY_ORDER           f->any_order = true

static mr_consumer *open_with(mr_client *client, mr_consumer_options o) {
    mr_consumer *k;
    mr_error error;
    cr_assert(mr_consumer_open(client, "orders", &o, PATIENCE_MS, &k, &error) == MR_OK, "%s", error.text);
    return k;
}

static mr_message *next(mr_consumer *k) {
    mr_message *m;
    mr_error error;
    cr_assert(mr_consumer_next(k, PATIENCE_MS, &m, &error) == MR_OK, "%s", error.text);
    return m;
}

/* How often the gateway has received this settlement. */
static size_t seen(const struct fake *f, int kind, uint64_t offset) {
    size_t n = 0;
    for (const struct fake_settle *s = f->settles; s < f->settles + f->settles_count; s++)
        n += s->kind == kind && offset >= s->first_offset && offset < s->first_offset + s->count;
    return n;
}

/* ---- jobs that last until the test ends them; the fields are under the gateway's lock ---- */

static struct {
    mr_client *client;
    bool may_end;
    int began, acked, published, ended, ended_with, began_at_end;
    unsigned unsubscribes_at_ack;
} jobs;

static void job(void *ctx, mr_consumer *k, mr_message *m) {
    struct fake *f = ctx;
    SCRIPT(f, jobs.began++);
    FAKE_WAIT(f, jobs.may_end);
    mr_publication result = text("result");
    int published = jobs.client ? mr_publish(jobs.client, "orders", &result, PATIENCE_MS, NULL, NULL) : -1;
    int acked = mr_settle(m, MR_ACK, 0, PATIENCE_MS, NULL);
    mr_message_free(m);
    SCRIPT(f, jobs.acked += acked == MR_OK, jobs.published += published == MR_OK,
           jobs.unsubscribes_at_ack += f->unsubscribes);
}

static void on_ended(void *ctx, const mr_error *why) {
    struct fake *f = ctx;
    SCRIPT(f, jobs.ended++, jobs.ended_with = why->code, jobs.began_at_end = jobs.began);
}

/* Stopping sets the credit to 0. */
static void *end_jobs_when_stopped(void *arg) {
    struct fake *f = arg;
    FAKE_WAIT(f, f->credit == 0);
    SCRIPT(f, jobs.may_end = true);
    return NULL;
}

static mr_consumer *two_running_one_waiting(struct fake *f, mr_client *client) {
    mr_consumer *k = OPEN(.consume = job, .ended = on_ended, .ctx = f, .threads = 2);
    DELIVER(0, .count = 3);
    FAKE_WAIT(f, jobs.began == 2);
    return k;
}

static void expect_finished(struct fake *f) {
    FAKE_WAIT(f, f->unsubscribes == 1);
    cr_assert(jobs.began == 2 && jobs.acked == 2 && !jobs.unsubscribes_at_ack && seen(f, MR_RELEASE, 2));
    cr_assert(jobs.ended == 1 && jobs.ended_with == MR_ECANCELLED);
}

STORY(worker, closing_the_consumer_finishes_running_jobs) {
    pthread_t t;
    mr_consumer *k = two_running_one_waiting(f, client);
    pthread_create(&t, NULL, end_jobs_when_stopped, f);
    cr_assert(mr_consumer_close(k, PATIENCE_MS, NULL) == MR_OK && jobs.ended == 1);
    pthread_join(t, NULL);
    expect_finished(f);
}

STORY(worker, closing_without_waiting_finishes_running_jobs) {
    mr_consumer_close_async(two_running_one_waiting(f, client));
    end_jobs_when_stopped(f);
    expect_finished(f);
}

GATEWAY_STORY(worker, jobs_can_publish_while_their_client_closes) {
    pthread_t t;
    two_running_one_waiting(f, jobs.client = fake_client(f, PATIENCE_MS));
    pthread_create(&t, NULL, end_jobs_when_stopped, f);
    cr_assert(mr_client_close(jobs.client, PATIENCE_MS, NULL) == MR_OK && jobs.published == 2);
    pthread_join(t, NULL);
    expect_finished(f);
}

GATEWAY_STORY(worker, closing_reports_a_job_that_outlasts_its_timeout) {
    mr_error error;
    mr_client *client = fake_client(f, PATIENCE_MS);
    cr_assert(mr_consumer_close(two_running_one_waiting(f, client), 10, &error) == MR_EUNKNOWN);
    cr_assert(strstr(error.text, "callbacks"), "%s", error.text);
    FAKE_WAIT(f, f->unsubscribes == 1);
    cr_assert(mr_client_close(client, 10, NULL) == MR_EUNKNOWN);
    SCRIPT(f, jobs.may_end = true);
    FAKE_WAIT(f, jobs.ended == 1);
    cr_assert(jobs.acked == 0);
}

static void close_own_client(void *ctx, mr_consumer *k, mr_message *m) {
    struct fake *f = ctx;
    mr_ack(m);
    mr_message_free(m);
    int own = mr_consumer_close(k, 0, NULL), code = mr_client_close(jobs.client, PATIENCE_MS, NULL);
    SCRIPT(f, jobs.acked = own == MR_EUSAGE && code == MR_OK);
}

GATEWAY_STORY(worker, a_job_can_close_its_client) {
    mr_client *client = jobs.client = fake_client(f, PATIENCE_MS);
    OPEN(.consume = close_own_client, .ended = on_ended, .ctx = f, .threads = 3);
    DELIVER(0, .count = 1);
    FAKE_WAIT(f, jobs.ended == 1);
    cr_assert(jobs.acked && seen(f, MR_ACK, 0) && f->unsubscribes == 1);
}

STORY(worker, the_end_of_a_consumer_is_reported_after_its_jobs) {
    mr_consumer *k = two_running_one_waiting(f, client);
    fake_consumer_end(f, MR_ENOTFOUND, "the mailbox was deleted");
    FAKE_WAIT(f, mr_consumer_error(k, NULL) == MR_ENOTFOUND);
    SCRIPT(f, cr_assert(!jobs.ended); jobs.may_end = true);
    FAKE_WAIT(f, jobs.ended == 1);
    cr_assert(jobs.ended_with == MR_ENOTFOUND && jobs.began_at_end == 2);
}

/* ---- a worker that no callback would tell of its end ---- */

static void delete_mailbox(struct fake *f, mr_consumer *k) {
    SCRIPT(f, f->missing = true);
    fake_consumer_end(f, MR_ENOTFOUND, "the mailbox was deleted");
    FAKE_WAIT(f, mr_consumer_error(k, NULL) == MR_ENOTFOUND);
}

STORY(rejoin, the_new_mailbox_hears_of_no_old_delivery, ANY_ORDER) {
    mr_consumer *k = OPEN(.consume = job, .ctx = f, .threads = 2);
    DELIVER(0, .count = 3);
    FAKE_WAIT(f, jobs.began == 2);
    delete_mailbox(f, k);
    FAKE_WAIT(f, f->subscribes >= 3);
    SCRIPT(f, f->missing = false, f->mailbox_id++);
    FAKE_WAIT(f, mr_consumer_error(k, NULL) == MR_OK);
    SCRIPT(f, cr_expect(!f->subscribed_id && !f->held_count); jobs.may_end = true);
    DELIVER(7, .count = 1);
    FAKE_WAIT(f, jobs.acked == 1);
    cr_assert(mr_consumer_close(k, PATIENCE_MS, NULL) == MR_OK);
    cr_expect(jobs.began == 3 && f->settles_count == 1 && seen(f, MR_ACK, 7));
}

STORY(rejoin, a_waiting_worker_finishes_its_jobs_and_closes, ANY_ORDER) {
    mr_consumer *k = OPEN(.consume = job, .ctx = f, .threads = 1);
    DELIVER(0, .count = 2);
    FAKE_WAIT(f, jobs.began == 1);
    delete_mailbox(f, k);
    SCRIPT(f, jobs.may_end = true);
    cr_assert(mr_consumer_flush(k, PATIENCE_MS, NULL) == MR_OK);
    cr_assert(mr_consumer_close(k, PATIENCE_MS, NULL) == MR_OK);
    cr_expect(jobs.began == 1 && !jobs.acked && !f->settles_count);
}

STORY(rejoin, a_waiting_worker_outlasts_other_refusals) {
    mr_consumer *k = OPEN(.consume = job, .ctx = f);
    SCRIPT(f, f->ignore_subscribes = true);
    fake_consumer_end(f, MR_ENOTFOUND, "the mailbox was deleted");
    FAKE_WAIT(f, f->subscribes == 2);
    SCRIPT(f, f->ignore_subscribes = false);
    fake_consumer_end(f, MR_EDENIED, "no right");
    FAKE_WAIT(f, f->subscribes == 3 && mr_consumer_error(k, NULL) == MR_OK);
}

STORY(rejoin, a_revoked_right_still_ends_the_worker) {
    mr_consumer *k = OPEN(.consume = job, .ctx = f);
    mr_message *m;
    fake_consumer_end(f, MR_EDENIED, "no right");
    cr_expect(mr_consumer_next(k, PATIENCE_MS, &m, NULL) == MR_EDENIED);
}

STORY(rejoin, a_reader_ends) {
    mr_consumer *k = OPEN(.consume = job, .ctx = f, .flags = MR_CONSUMER_READER);
    mr_message *m;
    delete_mailbox(f, k);
    cr_expect(mr_consumer_next(k, 0, &m, NULL) == MR_ENOTFOUND);
}

STORY(worker, invalid_options_are_refused) {
    const mr_consumer_options wrong[] = {{sizeof *wrong, .threads = MR_THREADS_MAX + 1},
                                         {sizeof *wrong, .renew_ms = -2},
                                         {sizeof *wrong, .ended = on_ended}};
    mr_consumer *k;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        cr_assert(mr_consumer_open(client, "orders", &wrong[i], PATIENCE_MS, &k, NULL) == MR_EINVALID);
}

STORY(worker, freeing_is_a_nack_until_the_consumer_stops, ANY_ORDER) {
    mr_consumer *k = OPEN(.credit = 3);
    DELIVER(0, .count = 3);
    mr_message_free(next(k));
    mr_message *held = next(k);
    mr_consumer_stop(k);
    mr_message_free(held);
    FAKE_WAIT(f, seen(f, MR_NACK, 0) && seen(f, MR_RELEASE, 1) && seen(f, MR_RELEASE, 2));
}

STORY(worker, freeing_can_be_a_nack_after_a_stop_too) {
    mr_consumer *k = OPEN(.flags = MR_CONSUMER_FREE_NACKS);
    DELIVER(0, .count = 2);
    mr_message *held = next(k);
    mr_consumer_stop(k);
    mr_message_free(held);
    FAKE_WAIT(f, seen(f, MR_NACK, 0) && seen(f, MR_RELEASE, 1));
}

STORY(worker, a_release_with_a_delay_is_refused) {
    mr_consumer *k = OPEN(.credit = 1);
    DELIVER(0, .count = 1);
    mr_message *m = next(k);
    mr_error error;
    cr_assert(mr_settle(m, MR_RELEASE, 3000, PATIENCE_MS, &error) == MR_EINVALID);
    cr_assert(strstr(error.text, "MR_NACK"), "%s", error.text);
    cr_assert(mr_settle(m, MR_ACK, 3000, PATIENCE_MS, NULL) == MR_OK, "one call may serve acks and nacks");
    mr_message_free(m);
}

static sigset_t mask_of_job;

static void note_mask(void *ctx, mr_consumer *k, mr_message *m) {
    struct fake *f = ctx;
    SCRIPT(f, pthread_sigmask(SIG_BLOCK, NULL, &mask_of_job));
    mr_ack(m);
    mr_message_free(m);
}

STORY(worker, a_job_has_the_signal_mask_of_the_program) {
    sigset_t own;
    sigemptyset(&own);
    sigaddset(&own, SIGUSR1);
    pthread_sigmask(SIG_SETMASK, &own, NULL);
    OPEN(.consume = note_mask, .ctx = f, .threads = 2);
    DELIVER(0, .count = 1);
    FAKE_WAIT(f, seen(f, MR_ACK, 0));
    for (int number = 1; number <= SIGSYS; number++)
        cr_expect(sigismember(&mask_of_job, number) == (number == SIGUSR1), "signal %d", number);
}

/* ---- credit ---- */

STORY(credit, a_worker_gets_one_message_for_each_thread, ANY_ORDER) {
    mr_consumer *k = OPEN(.consume = job, .ctx = f, .threads = 8);
    cr_assert(f->credit == 8);
    DELIVER(0, .count = 8);
    FAKE_WAIT(f, jobs.began == 8);
    mr_publication barrier = text("after any change of the credit");
    cr_assert(mr_publish(client, "orders", &barrier, PATIENCE_MS, NULL, NULL) == MR_OK);
    SCRIPT(f, cr_assert(f->credit == 8, "%u", f->credit); jobs.may_end = true);
    cr_assert(mr_consumer_close(k, PATIENCE_MS, NULL) == MR_OK);
    OPEN(.credit = 3, .threads = 5);
    cr_assert(f->credit == 5);
}

static void *take_one(void *k) {
    mr_message *m;
    return mr_consumer_next(k, PATIENCE_MS, &m, NULL) == MR_ECANCELLED ? k : NULL;
}

STORY(credit, it_covers_the_threads_that_wait_until_they_are_stopped) {
    mr_consumer *k = OPEN(.credit = 0);
    pthread_t threads[150];
    DELIVER(0, .count = 1);
    mr_message *running = next(k);
    for (int i = 0; i < 150; i++)
        pthread_create(&threads[i], NULL, take_one, k);
    FAKE_WAIT(f, f->credit == 151);
    mr_consumer_stop(k);
    for (int i = 0; i < 150; i++) {
        void *cancelled;
        cr_assert(pthread_join(threads[i], &cancelled) == 0 && cancelled);
    }
    cr_assert(take_one(k), "the handle stays valid");
    DELIVER(1, .count = 1);
    FAKE_WAIT(f, f->credit == 0 && seen(f, MR_RELEASE, 1));
    cr_assert(mr_settle(running, MR_ACK, 0, PATIENCE_MS, NULL) == MR_OK);
    mr_message_free(running);
}

/* ---- leases ---- */

/* A message that waits for longer than its lease is released, so a stall of the test needs another one. */
static mr_message *deliver_and_take(struct fake *f, mr_consumer *k, uint32_t partition, uint32_t count) {
    mr_message *m;
    for (uint64_t first = 100 * (partition + 1);; first += count) {
        DELIVER(first, .count = count, .partition = partition);
        if (mr_consumer_next(k, SHORT_MS, &m, NULL) == MR_OK)
            return m;
    }
}

STORY(lease, it_is_renewed_until_it_is_lost, SHORT_LEASE, ANY_ORDER) {
    mr_message *m = deliver_and_take(f, OPEN(.threads = 1), 0, 1);
    bool renewed = false;
    FAKE_WAIT(f, renewed |= seen(f, MR_EXTEND, mr_message_offset(m)) >= 5 && mr_message_lease_ms(m) > 0);
    cr_assert(mr_message_lease_ms(m) <= SHORT_MS);
    SCRIPT(f, f->settle_result = MR_SETTLE_TOO_LATE);
    bool lost = false;
    FAKE_WAIT(f, lost |= mr_message_lease_ms(m) == 0);
    mr_message_free(m);
}

STORY(lease, its_loss_is_noticed_right_after_a_reconnection, f->ack_timeout_us = 3600 * USEC_S) {
    mr_message *m = deliver_and_take(f, OPEN(.threads = 1), 0, 1);
    cr_assert(mr_message_lease_ms(m) > 3000000);
    SCRIPT(f, f->settle_result = MR_SETTLE_TOO_LATE);
    fake_disconnect(f);
    FAKE_WAIT(f, mr_message_lease_ms(m) == 0);
    mr_message_free(m);
}

STORY(lease, it_ends_without_renewal_and_after_its_limit, SHORT_LEASE, ANY_ORDER) {
    const mr_consumer_options options[] = {{sizeof *options},
                                           {sizeof *options, .threads = 2, .renew_ms = MR_RENEW_NEVER},
                                           {sizeof *options, .renew_ms = 2 * SHORT_MS}};
    for (uint32_t i = 0; i < 3; i++) {
        mr_message *m = deliver_and_take(f, open_with(client, options[i]), i, 1);
        bool ended = false;
        FAKE_WAIT(f, ended |= mr_message_lease_ms(m) == 0);
        SCRIPT(f, cr_assert(i == 2 || !seen(f, MR_EXTEND, mr_message_offset(m))));
        mr_message_free(m);
    }
}

/* A new leader grants only one ack timeout. */
STORY(lease, a_long_extension_is_sent_again, SHORT_LEASE, ANY_ORDER) {
    mr_message *m = deliver_and_take(f, OPEN(.credit = 1), 0, 1);
    cr_assert(mr_settle(m, MR_EXTEND, 600000, PATIENCE_MS, NULL) == MR_OK);
    FAKE_WAIT(f, seen(f, MR_EXTEND, mr_message_offset(m)) >= 3);
    fake_lock(f);
    int64_t left = f->settles[f->settles_count - 1].delay_us;
    fake_unlock(f);
    cr_assert(left < 600 * USEC_S && left > 500 * USEC_S && mr_message_lease_ms(m) > 500000);
    mr_message_free(m);
}

STORY(lease, a_partition_without_a_reply_does_not_hold_up_the_others, f->ack_timeout_us = 3600 * USEC_S) {
    mr_consumer *k = OPEN(.threads = 2);
    mr_message *a = deliver_and_take(f, k, 0, 1), *b = deliver_and_take(f, k, 1, 1);
    SCRIPT(f, f->ignore_settles = 1, f->settle_result = MR_SETTLE_TOO_LATE);
    fake_disconnect(f);
    FAKE_WAIT(f, mr_message_lease_ms(b) == 0);
    cr_assert(mr_message_lease_ms(a) > 0);
    mr_message_free(a);
    mr_message_free(b);
    fake_disconnect(f);
}

STORY(lease, messages_that_wait_in_order_keep_it_while_the_program_works, f->ack_timeout_us = 2 * USEC_S) {
    mr_consumer *k = OPEN(.credit = 2);
    mr_message *m = deliver_and_take(f, k, 0, 2);
    uint64_t waiting = mr_message_offset(m) + 1;
    cr_assert(mr_extend(m, 600000) == MR_OK);
    FAKE_WAIT(f, seen(f, MR_EXTEND, waiting) >= 4);
    SCRIPT(f, cr_assert(!seen(f, MR_RELEASE, waiting)));
    cr_assert(mr_extend(m, 0) == MR_OK); /* and then the job hangs */
    FAKE_WAIT(f, seen(f, MR_RELEASE, waiting));
    mr_message_free(m);
}

STORY(worker, what_was_on_its_way_when_the_credit_was_lowered_is_returned, ANY_ORDER,
      f->ack_timeout_us = 3600 * USEC_S) {
    mr_consumer *k = OPEN(.credit = 3);
    cr_assert(mr_consumer_credit(k, 1, NULL) == MR_OK);
    DELIVER(0, .count = 3);
    FAKE_WAIT(f, seen(f, MR_RELEASE, 1) && seen(f, MR_RELEASE, 2));
    mr_message *m = next(k);
    cr_assert(mr_message_offset(m) == 0);
    mr_message_free(m);
}
