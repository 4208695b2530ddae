// SPDX-License-Identifier: Apache-2.0
/* The back-off of a mailbox that names none. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "mailbox/dispatcher.h"
#include "world.h"

#define WITH(...) with_a_job(WORLD(.level = RELEASE_LEVEL, .settings = {__VA_ARGS__}))

enum { CREDIT = 1000 };

static struct world *with_a_job(struct world *w) {
    struct consumer_id id = world_consumer('A');
    world_publish_next(w, 1);
    world_attach(w, 'A', CREDIT);
    mailbox_lend_terms(w->leader, &id, "default", LEND_KEEP, w->now, &w->fx);
    return w;
}

/* Returns the job, and expects it back after the wait and at most a tenth more. */
static void expect_wait_after(struct world *w, struct mailbox_settlement item, usec_t wait) {
    struct returned history;
    returned_run(queue_find(w->leader->dispatcher, "default")->subscription, 0, 1, &history);
    item.count = item.epoch = 1;
    item.delivery_number = history.number;
    world_settle_with(w, 'A', item);
    if (wait) {
        world_wait(w, wait - 1);
        cr_assert(eq(u64, world_stats(w).delayed, 1), "delivery %u is early", history.number + 1);
        world_wait(w, wait / 10 + 1);
    }
    cr_assert(eq(u64, world_stats(w).leased, 1), "delivery %u is late", history.number + 1);
}

static void fails(struct world *w, int times, usec_t wait_ms) {
    for (int i = 0; i < times; i++)
        expect_wait_after(w, (struct mailbox_settlement){.kind = SETTLE_NACK}, wait_ms * USEC_MS);
}

static void closes(struct world *w, int times, usec_t wait_ms) {
    const struct mailbox_settlement close = {.kind = SETTLE_NACK, .lost = true, .orderly = true};
    for (int i = 0; i < times; i++)
        expect_wait_after(w, close, wait_ms * USEC_MS);
}

STORY(backoff, the_first_retry_is_prompt_and_the_wait_doubles_up_to_30_s, WITH(0)) {
    fails(w, 1, 0);
    for (usec_t wait_ms = 100; wait_ms < 30000; wait_ms *= 2)
        fails(w, 1, wait_ms);
    fails(w, 70, 30000);
}

/* Fails the job whenever it arrives. Returns the time from the last attempt to the expiry. */
static usec_t unused_life(struct world *w, usec_t ttl, int attempts_max) {
    usec_t end = w->now + ttl, last = 0;
    for (uint32_t number = 0; w->now < end; world_wait(w, 5 * USEC_MS)) {
        if (!world_stats(w).leased)
            continue;
        last = w->now;
        world_settle(w, 'A', SETTLE_NACK, 0, 1, number++);
        cr_assert(le(int, (int)number, attempts_max));
    }
    return end - last;
}

STORY(backoff, it_ends_within_the_ttl_of_the_mailbox, WITH(.ttl = 25 * USEC_S)) {
    cr_expect(lt(i64, unused_life(w, 25 * USEC_S, 25), 50 * USEC_MS));
}

STORY(backoff, it_ends_within_the_ttl_of_the_message, JOBS()) {
    struct consumer_id id = world_consumer('A');
    PUBLISH(w, {.ttl = 5 * USEC_S});
    world_attach(w, 'A', CREDIT);
    mailbox_lend_terms(w->leader, &id, "default", LEND_KEEP, w->now, &w->fx);
    cr_expect(lt(i64, unused_life(w, 5 * USEC_S, 20), 50 * USEC_MS));
}

STORY(backoff, a_named_one_ignores_the_ttl,
      WITH(.ttl = 5 * USEC_S, .retry_min = 4 * USEC_S, .retry_max = 4 * USEC_S)) {
    fails(w, 1, 4000);
}

STORY(backoff, a_quorum_queue_begins_after_20_returns, WITH(.limit_ready = true, .quorum = true)) {
    fails(w, 20, 0);
    fails(w, 1, 100);
    fails(w, 1, 200);
}

STORY(backoff, a_delivery_limit_leaves_a_quorum_queue_none_but_for_releases,
      WITH(.limit_ready = true, .quorum = true, .max_deliveries = 100)) {
    fails(w, 20, 0);
    expect_wait_after(w, (struct mailbox_settlement){.kind = SETTLE_RELEASE}, 0);
    expect_wait_after(w, (struct mailbox_settlement){.kind = SETTLE_RELEASE}, 200 * USEC_MS);
    fails(w, 30, 0);
}

STORY(backoff, a_classic_queue_has_none, WITH(.limit_ready = true)) {
    fails(w, 50, 0);
}

STORY(backoff, a_named_zero_turns_it_off, WITH(.no_backoff = true)) {
    fails(w, 5, 0);
}

STORY(backoff, a_named_one_wins_and_counts_closes, WITH(.retry_min = USEC_S, .retry_max = 4 * USEC_S)) {
    fails(w, 1, 1000);
    closes(w, 1, 2000);
    fails(w, 2, 4000);
}

STORY(backoff, closes_and_releases_neither_start_nor_lengthen_it, WITH(0)) {
    closes(w, 30, 0);
    expect_wait_after(w, (struct mailbox_settlement){.kind = SETTLE_RELEASE}, 0);
    fails(w, 1, 0);
    fails(w, 1, 100);
    closes(w, 3, 0);
    fails(w, 1, 200);
}

STORY(backoff, a_nack_with_a_delay_wins, WITH(0)) {
    fails(w, 1, 0);
    expect_wait_after(w, (struct mailbox_settlement){.kind = SETTLE_NACK, .delay = USEC_MS}, USEC_MS);
}
