// SPDX-License-Identifier: Apache-2.0
/* The order that the library keeps with dispatch by key and exclusive dispatch, with a simulated gateway. */
#include <criterion/criterion.h>
#include <string.h>

#include "fake.h"

enum { PATIENCE_MS = 30000, JOBS_MAX = 16 };

#define OPEN(...) open_with(client, (mr_consumer_options){sizeof(mr_consumer_options), __VA_ARGS__})
#define BY_KEY    f->by_key = true

static mr_consumer *open_with(mr_client *client, mr_consumer_options o) {
    mr_consumer *k;
    cr_assert_eq(mr_consumer_open(client, "orders", &o, PATIENCE_MS, &k, NULL), MR_OK);
    return k;
}

static void deliver(struct fake *f, uint64_t first, const char *keys, uint32_t number) {
    uint32_t count = (uint32_t)strlen(keys);
    fake_deliver(
        f, &(struct fake_delivery){.first_offset = first, .count = count, .keys = keys, .number = number});
}

static mr_message *take(mr_consumer *k, uint64_t offset) {
    mr_message *m;
    cr_assert_eq(mr_consumer_next(k, PATIENCE_MS, &m, NULL), MR_OK);
    cr_assert_eq(mr_message_offset(m), offset, "got %d, not %d", (int)mr_message_offset(m), (int)offset);
    return m;
}

static void finish(mr_message *m) {
    mr_ack(m);
    mr_message_free(m);
}

/* The offsets that the gateway has seen settled in this way, as bits. */
static unsigned seen(const struct fake *f, int kind) {
    unsigned offsets = 0;
    for (const struct fake_settle *s = f->settles; s < f->settles + f->settles_count; s++)
        for (uint32_t i = 0; i < s->count && s->kind == kind; i++)
            offsets |= 1u << (s->first_offset + i);
    return offsets;
}

static void release(mr_message *m) {
    mr_release(m);
    mr_message_free(m);
}

/* ---- after a nack or release ---- */

STORY(keys, a_nack_returns_only_the_successors_of_its_key, BY_KEY) {
    mr_consumer *k = OPEN(.credit = 10);
    deliver(f, 0, "aab-ab", 0);
    mr_message_free(take(k, 0));
    finish(take(k, 2));
    finish(take(k, 3));
    finish(take(k, 5));
    FAKE_WAIT(f, seen(f, MR_NACK) == 0x01 && seen(f, MR_RELEASE) == 0x12 && seen(f, MR_ACK) == 0x2c);
    FAKE_WAIT(f, f->fetches == 1 && f->credit == 10);
    deliver(f, 0, "aa", 1);
    finish(take(k, 0));
    finish(take(k, 1));
}

STORY(keys, a_nack_returns_the_partition_of_an_exclusive_consumer, f->partitions = 2) {
    mr_consumer *k = OPEN(.credit = 10);
    deliver(f, 0, "ab-", 0);
    mr_message *m = take(k, 0);
    fake_deliver(f, &(struct fake_delivery){.partition = 1, .first_offset = 8, .count = 1});
    cr_assert_eq(mr_settle(m, MR_EXTEND, 0, PATIENCE_MS, NULL), MR_OK); /* the reply follows the delivery */
    mr_message_free(m);
    finish(take(k, 8));
    FAKE_WAIT(f, seen(f, MR_RELEASE) == 0x06);
}

/* A leader confirms a nack while an earlier delivery still waits for the disk. */
STORY(keys, a_successor_that_was_on_its_way_is_returned, BY_KEY, f->ignore_fetches = true) {
    mr_consumer *k = OPEN(.credit = 10);
    deliver(f, 0, "a", 0);
    mr_message *m = take(k, 0);
    cr_assert_eq(mr_settle(m, MR_NACK, 0, PATIENCE_MS, NULL), MR_OK);
    mr_message_free(m);
    deliver(f, 1, "a", 0);
    FAKE_WAIT(f, seen(f, MR_RELEASE) == 0x02);
    FAKE_WAIT(f, f->credit == 10); /* a partition without a leader does not stop the consumer */
}

STORY(keys, a_nack_without_a_key_returns_nothing, BY_KEY) {
    mr_consumer *k = OPEN(.credit = 10);
    deliver(f, 0, "--a", 0);
    mr_message_free(take(k, 0));
    finish(take(k, 1));
    finish(take(k, 2));
    cr_assert_eq(mr_consumer_flush(k, PATIENCE_MS, NULL), MR_OK);
    SCRIPT(f, cr_expect(!seen(f, MR_RELEASE) && !f->fetches));
}

STORY(keys, a_release_returns_the_successors_of_its_key, BY_KEY) {
    mr_consumer *k = OPEN(.credit = 10);
    deliver(f, 0, "aaba", 0);
    release(take(k, 0));
    finish(take(k, 2));
    FAKE_WAIT(f, seen(f, MR_RELEASE) == 0x0b && f->fetches == 1 && f->credit == 10);
    deliver(f, 0, "a", 1);
    finish(take(k, 0));
}

STORY(keys, a_release_returns_the_partition_of_an_exclusive_consumer) {
    mr_consumer *k = OPEN(.credit = 10);
    deliver(f, 0, "ab-", 0);
    release(take(k, 0));
    FAKE_WAIT(f, seen(f, MR_RELEASE) == 0x07);
}

STORY(keys, a_program_can_browse_other_mailboxes_by_releasing, f->any_order = true) {
    mr_consumer *k = OPEN(.credit = 10);
    deliver(f, 0, "aaa", 0);
    for (uint64_t i = 0; i < 3; i++)
        release(take(k, i));
}

STORY(keys, a_trimmed_message_returns_its_successors, BY_KEY) {
    mr_consumer *k = OPEN(.credit = 10);
    deliver(f, 0, "a", 0);
    deliver(f, 1, "a", 0);
    mr_message *m = take(k, 0);
    mr_message_trim(m);
    mr_message_free(m);
    FAKE_WAIT(f, seen(f, MR_RELEASE) == 0x02);
}

STORY(keys, successors_in_doubt_are_returned, BY_KEY) {
    mr_consumer *k = OPEN(.credit = 10);
    deliver(f, 0, "abab", 0);
    mr_message *m = take(k, 0);
    SCRIPT(f, f->ignore_settles = 1);
    fake_disconnect(f);
    FAKE_WAIT(f, seen(f, MR_EXTEND) == 0x0e);
    mr_message_free(m);
    fake_disconnect(f);
    finish(take(k, 1));
    finish(take(k, 3));
    FAKE_WAIT(f, seen(f, MR_RELEASE) == 0x04);
}

/* ---- threads; the fields are bits of offsets, under the gateway's lock ---- */

static struct {
    unsigned began, may_end, fails;
    mr_message *kept[JOBS_MAX];
} jobs;

static void job(void *ctx, mr_consumer *k, mr_message *m) {
    struct fake *f = ctx;
    unsigned bit = 1u << mr_message_offset(m);
    SCRIPT(f, jobs.began |= bit);
    FAKE_WAIT(f, jobs.may_end & bit);
    if (!(jobs.fails & bit))
        mr_ack(m);
    mr_message_free(m);
}

STORY(keys, threads_run_one_job_of_a_key_and_pass_it_for_others, BY_KEY) {
    OPEN(.consume = job, .ctx = f, .threads = 8);
    deliver(f, 0, "aaab--b", 0);
    FAKE_WAIT(f, jobs.began == 0x39);
    SCRIPT(f, jobs.may_end = 0x01);
    FAKE_WAIT(f, jobs.began == 0x3b);
    SCRIPT(f, jobs.may_end = 0x09);
    FAKE_WAIT(f, jobs.began == 0x7b);
    SCRIPT(f, jobs.may_end = ~0u);
    FAKE_WAIT(f, seen(f, MR_ACK) == 0x7f);
    FAKE_WAIT(f, f->threads == 8);
}

STORY(keys, a_failed_callback_is_followed_by_no_successor, BY_KEY, jobs.fails = 0x01) {
    OPEN(.consume = job, .ctx = f, .threads = 4);
    deliver(f, 0, "abab", 0);
    FAKE_WAIT(f, jobs.began == 0x03);
    SCRIPT(f, jobs.may_end = ~0u);
    FAKE_WAIT(f, seen(f, MR_ACK) == 0x0a && seen(f, MR_RELEASE) == 0x04 && jobs.began == 0x0b);
}

STORY(keys, lines_outlast_a_lost_connection, BY_KEY) {
    OPEN(.consume = job, .ctx = f, .threads = 4);
    deliver(f, 0, "aaa", 0);
    FAKE_WAIT(f, jobs.began == 0x01);
    fake_disconnect(f);
    FAKE_WAIT(f, f->subscribes == 2);
    deliver(f, 3, "b", 0);
    FAKE_WAIT(f, jobs.began == 0x09);
    SCRIPT(f, jobs.may_end = ~0u);
    FAKE_WAIT(f, seen(f, MR_ACK) == 0x0f);
}

STORY(keys, threads_of_an_exclusive_consumer_run_at_once) {
    OPEN(.consume = job, .ctx = f, .threads = 3);
    deliver(f, 0, "aaa", 0);
    FAKE_WAIT(f, jobs.began == 0x07);
    SCRIPT(f, jobs.may_end = ~0u);
}

static void collect(void *ctx, mr_consumer *k, mr_message *m) {
    SCRIPT((struct fake *)ctx, jobs.kept[jobs.began++] = m);
}

STORY(keys, a_worker_can_collect_a_batch_of_one_key, BY_KEY) {
    OPEN(.consume = collect, .ctx = f, .threads = 4, .credit = 10);
    deliver(f, 0, "aaaaaaaaaa", 0);
    FAKE_WAIT(f, jobs.began == 10);
    FAKE_WAIT(f, f->threads == 0); /* or the cluster would keep a part of the credit for other keys */
    for (unsigned i = 0; i < 10; i++) {
        cr_expect_eq(mr_message_offset(jobs.kept[i]), i);
        finish(jobs.kept[i]);
    }
}

static void collect_with_next(void *ctx, mr_consumer *k, mr_message *m) {
    struct fake *f = ctx;
    mr_message *batch[10] = {m};
    for (unsigned i = 1; i < 10; i++) {
        SCRIPT(f, jobs.began = i);
        batch[i] = take(k, i);
    }
    for (unsigned i = 0; i < 10; i++)
        finish(batch[i]);
}

/* The idle threads can take none of these messages, so each arrival must wake the callback. */
STORY(keys, a_callback_can_collect_a_batch_of_its_key, BY_KEY) {
    OPEN(.consume = collect_with_next, .ctx = f, .threads = 4, .credit = 10);
    for (unsigned i = 0; i < 10; i++) {
        FAKE_WAIT(f, jobs.began == i);
        deliver(f, i, "a", 0);
    }
    FAKE_WAIT(f, seen(f, MR_ACK) == 0x3ff);
}

/* ---- a job that hangs ---- */

#define LONG_LEASE f->ack_timeout_us = 3600 * USEC_S

/* The program shortens the lease, so that only this job's lease ends. */
static void hang_once(void *ctx, mr_consumer *k, mr_message *m) {
    struct fake *f = ctx;
    unsigned bit = 1u << mr_message_offset(m);
    if (bit == 0x01 && !mr_message_redelivered(m)) {
        mr_settle(m, MR_EXTEND, 1, PATIENCE_MS, NULL);
        SCRIPT(f, jobs.fails = bit);
        FAKE_WAIT(f, jobs.may_end);
        mr_message_free(m);
        return;
    }
    SCRIPT(f, jobs.began |= bit);
    finish(m);
}

static size_t last_extensions(const struct fake *f) {
    size_t count = 0;
    for (const struct fake_settle *s = f->settles; s < f->settles + f->settles_count; s++)
        count += s->kind == MR_EXTEND && s->delay_us == 1;
    return count;
}

STORY(keys, a_hung_job_loses_its_key_when_the_cluster_has_ended_its_lease, BY_KEY, LONG_LEASE) {
    OPEN(.consume = hang_once, .ctx = f, .threads = 4, .credit = 10, .renew_ms = MR_RENEW_NEVER);
    deliver(f, 0, "aa", 0);
    FAKE_WAIT(f, last_extensions(f) >= 2);
    SCRIPT(f, cr_expect(!jobs.began && !seen(f, MR_RELEASE)); f->settle_result = MR_SETTLE_TOO_LATE);
    FAKE_WAIT(f, seen(f, MR_RELEASE) == 0x02 && f->fetches == 1 && f->credit == 10);
    SCRIPT(f, cr_expect(!jobs.began); f->settle_result = MR_SETTLE_DONE);
    deliver(f, 0, "aa", 1);
    FAKE_WAIT(f, seen(f, MR_ACK) == 0x03);
    SCRIPT(f, jobs.may_end = ~0u);
}

STORY(keys, a_job_that_may_still_be_renewed_keeps_its_key_without_a_lease, BY_KEY, LONG_LEASE,
      f->settle_result = MR_SETTLE_TOO_LATE) {
    OPEN(.consume = hang_once, .ctx = f, .threads = 4, .credit = 10);
    deliver(f, 0, "a", 0);
    FAKE_WAIT(f, jobs.fails);
    deliver(f, 0, "a", 1);
    usec_t several_ticks = clock_now() + 1200 * USEC_MS;
    FAKE_WAIT(f, clock_now() > several_ticks);
    SCRIPT(f, cr_expect(!jobs.began && !seen(f, MR_RELEASE)); jobs.may_end = ~0u);
}
