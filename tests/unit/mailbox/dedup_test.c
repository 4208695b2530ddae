// SPDX-License-Identifier: Apache-2.0
/* The default dedup window leaves out retries, and nothing else. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "mailbox/dispatcher.h"
#include "world.h"

#define DEFAULT(...) WORLD(.level = RELEASE_LEVEL, .settings = {.drops_repeats = true}, __VA_ARGS__)
#define NAMED        WORLD(.level = RELEASE_LEVEL, .settings = {.dedup_window = 60 * USEC_S})
#define JOB(...)     (&(struct batch_attributes){.id = {"a", 1}, __VA_ARGS__})
#define NOW          JOB(.delay = 0)
#define LATER        JOB(.delay = USEC_S)

static uint64_t copies(const struct world *w) {
    return w->leader->dispatcher->proposed_offset + w->leader->dispatcher->proposed_number;
}

/* taken: NULL, or as in struct mailbox_origin. */
static bool stores(struct world *w, const struct batch_attributes *job, const uint64_t *taken) {
    struct batch_builder b = {0};
    uint64_t before = copies(w);
    cr_assert(eq(int, batch_add_with(&b, job, NULL, 0, NULL, 0, "x", 1), ERR_OK));
    batch_finish(&b, &(struct producer_id){{'j'}}, ++w->sequence, 0, 0, 0);
    struct body *body = batch_builder_body(&b);
    mailbox_publish(w->leader, (struct mailbox_origin){1, 1, .taken = taken}, body, w->now, NULL, &w->fx);
    body_drop(body);
    bool is_stored = copies(w) > before;
    world_run(w);
    world_wait(w, 1);
    return is_stored;
}

static uint64_t stamp_of(const struct world *w, uint64_t offset) {
    return (uint64_t)batches_at(&w->leader->ledger.batches, offset)->stamp;
}

static void purge_ready_ones(struct world *w) {
    uint64_t purged;
    cr_assert(eq(int, mailbox_purge_ready(w->leader, "default", &purged, w->now, &w->fx), ERR_OK));
    world_run(w);
}

static void purge(struct world *w) {
    mailbox_purge(w->leader, &w->fx);
    world_run(w);
}

STORY(dedup, a_delayed_job_is_known_until_it_is_due, DEFAULT()) {
    cr_expect(stores(w, LATER, NULL));
    world_wait(w, USEC_S - 10);
    cr_expect(not(stores(w, LATER, NULL)));
    world_wait(w, 10);
    world_restart(w);
    cr_expect(stores(w, LATER, NULL));
    cr_expect(not(stores(w, LATER, NULL)));
}

STORY(dedup, a_time_of_delivery_is_known_until_it_has_come, DEFAULT()) {
    const struct batch_attributes *job = JOB(.due = w->now + WORLD_STAMP + USEC_S);
    cr_expect(stores(w, job, NULL));
    cr_expect(not(stores(w, job, NULL)));
    world_wait(w, USEC_S);
    cr_expect(stores(w, job, NULL));
}

STORY(dedup, a_promotion_does_not_make_its_worker_miss_a_waiting_copy, DEFAULT()) {
    cr_expect(stores(w, LATER, NULL));
    w->now += USEC_S;
    cr_expect(stores(w, LATER, NULL), "the first copy is due, and not promoted yet");
    world_wait(w, 100 * USEC_MS);
    cr_expect(not(stores(w, LATER, (uint64_t[]){stamp_of(w, 0), 0})));
}

STORY(dedup, a_second_run_finds_a_successor_that_is_due_and_still_waits, DEFAULT()) {
    cr_expect(stores(w, NOW, NULL));
    const uint64_t first[] = {stamp_of(w, 0), 0};
    world_attach(w, 'A', 1);
    cr_expect(stores(w, LATER, first));
    world_wait(w, 2 * USEC_S);
    cr_expect(not(stores(w, LATER, first)));
    world_attach(w, 'B', 1);
    world_ack(w, 'B', 1, 1);
    world_turn(w);
    cr_expect(stores(w, LATER, first), "the successor has run");
}

STORY(dedup, a_job_that_runs_twice_has_one_successor, DEFAULT()) {
    cr_expect(stores(w, NOW, NULL));
    const uint64_t first[] = {stamp_of(w, 0), 0};
    world_attach(w, 'A', 1);
    cr_expect(not(stores(w, NOW, NULL)));
    cr_expect(stores(w, NOW, first));
    world_fail_over(w, NULL, 0);
    cr_expect(not(stores(w, NOW, first)));
}

STORY(dedup, a_worker_publishes_the_next_run_after_its_ack_and_a_restart, DEFAULT()) {
    cr_expect(stores(w, NOW, NULL));
    const uint64_t first[] = {stamp_of(w, 0), 0};
    world_attach(w, 'A', 1);
    world_ack(w, 'A', 0, 1);
    world_turn(w);
    world_restart(w);
    cr_expect(not(stores(w, NOW, NULL)));
    cr_expect(stores(w, NOW, first));
}

STORY(dedup, a_copy_that_its_worker_has_returned_waits_again, DEFAULT()) {
    cr_expect(stores(w, NOW, NULL));
    const uint64_t first[] = {stamp_of(w, 0), 0};
    world_attach(w, 'A', 1);
    world_settle(w, 'A', SETTLE_NACK, 0, 1, 0);
    world_turn(w);
    cr_expect(not(stores(w, NOW, first)));
    world_fail_over(w, (uint64_t[]){1}, 1);
    cr_expect(stores(w, NOW, first), "the old leader may have delivered the copy again");
}

STORY(dedup, a_purge_ends_the_window_from_its_proposal_on, DEFAULT()) {
    cr_expect(stores(w, LATER, NULL));
    w->manual_commit = true;
    cr_expect(stores(w, NOW, NULL));
    purge(w);
    cr_expect(stores(w, NOW, NULL));
    cr_expect(not(stores(w, NOW, NULL)));
    cr_expect(stores(w, LATER, NULL));
    w->manual_commit = false;
    world_run(w);
    cr_expect(not(stores(w, LATER, NULL)));
    purge(w);
    world_restart(w);
    cr_expect(stores(w, NOW, NULL));
    cr_expect(stores(w, LATER, NULL));
}

STORY(dedup, a_purge_of_ready_messages_leaves_scheduled_ones_known, DEFAULT()) {
    cr_expect(stores(w, NOW, NULL));
    cr_expect(stores(w, LATER, NULL));
    purge_ready_ones(w);
    cr_expect(stores(w, NOW, NULL));
    cr_expect(not(stores(w, LATER, NULL)));
}

STORY(dedup, a_named_window_has_no_exception, NAMED) {
    cr_expect(stores(w, LATER, NULL));
    world_wait(w, 2 * USEC_S);
    world_attach(w, 'A', 1);
    cr_expect(not(stores(w, NOW, (uint64_t[]){stamp_of(w, 0), 0})));
    purge(w);
    cr_expect(not(stores(w, LATER, NULL)));
}
