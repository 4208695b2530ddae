// SPDX-License-Identifier: Apache-2.0
/* Messages that have lost consumers are delivered one at a time, for a limited time. */
#include <string.h>

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "mailbox/dispatcher.h"
#include "world.h"

#define TIMEOUT (30 * USEC_S)
#define WINDOW  (10 * USEC_S)
#define WITH(limit, window, ...)                                                                             \
    WORLD(.level = RELEASE_LEVEL, .keys = true,                                                              \
          .settings = {.max_deliveries = limit, .isolate_retries = window, .no_backoff = true, __VA_ARGS__})
#define HOLDS(name, n)  cr_assert(eq(u64, held_by(w, name), n), "%s", w->trace)
#define COUNTS(what, n) cr_assert(eq(u64, world_stats(w).what, n), "%s", w->trace)

enum { JOBS_HELD = 6, CREDIT = 50, LAST = 2 /* the delivery number of the third attempt */ };

static uint64_t held_by(struct world *w, char name) {
    struct consumer_id id = world_consumer(name);
    return consumer_find(queue_find(w->leader->dispatcher, "default"), &id)->unsettled;
}

static void lend(struct world *w, char name, uint32_t more, unsigned terms) {
    struct consumer_id id = world_consumer(name);
    mailbox_lend_terms(w->leader, &id, "default", terms, w->now, &w->fx);
    mailbox_lend(w->leader, &id, "default", more, MAILBOX_MESSAGE_BYTES_ANY, w->now, &w->fx);
    world_turn(w);
}

static void start(struct world *w, char name) {
    world_attach_as(w, name, (struct consumer_role){0});
    lend(w, name, CREDIT, LEND_KEEP);
}

static void crash(struct world *w, char name) {
    world_detach(w, name, 0);
    world_wait(w, MAILBOX_LOST_GRACE_US);
}

/* So many consumers in turn take all jobs, and are lost. */
static void lose(struct world *w, int consumers) {
    for (int i = 0; i < consumers; i++) {
        start(w, 'Z');
        crash(w, 'Z');
    }
}

static void endanger(struct world *w) {
    world_publish_next(w, JOBS_HELD);
    lose(w, 2);
}

static void ack(struct world *w, char name, uint64_t offset) {
    world_settle(w, name, SETTLE_ACK, offset, 1, LAST);
}

static void set_window(struct world *w, usec_t window) {
    w->settings.isolate_retries = window;
    w->settings.no_isolation = !window;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_turn(w);
    world_wait(w, 0);
}

Test(isolation, begins_by_default_at_the_second_loss) {
    const struct {
        struct mailbox_settings settings;
        bool isolates;
    } cases[] = {{{0}, true},
                 {{.max_deliveries = 3}, true},
                 {{.max_deliveries = 100}, true},
                 {{.no_isolation = true}, false},
                 {{.limit_ready = true}, false},
                 {{.limit_ready = true, .max_deliveries = 5}, true},
                 {{.limit_ready = true, .isolate_retries = WINDOW}, true},
                 {{.limit_ready = true, .quorum = true}, true}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct world *w = WORLD(.level = RELEASE_LEVEL, .settings = cases[i].settings);
        world_publish_next(w, JOBS_HELD);
        lose(w, 1);
        start(w, 'A');
        HOLDS('A', JOBS_HELD);
        crash(w, 'A');
        world_wait(w, USEC_S); /* the back-off */
        start(w, 'B');
        world_wait(w, WINDOW - 1);
        HOLDS('B', cases[i].isolates ? 1 : JOBS_HELD);
        world_wait(w, 1);
        HOLDS('B', JOBS_HELD);
        world_close(w);
    }
}

STORY(isolation, a_last_attempt_is_spared_unless_the_job_ran_alone, WITH(2, 0, .aside = true)) {
    world_publish_next(w, JOBS_HELD);
    lose(w, 2);
    COUNTS(dropped, 0);
    lose(w, 1);
    COUNTS(dropped, 1);
}

STORY(isolation, a_single_attempt_is_never_spared, WITH(1, 0, .aside = true)) {
    world_publish_next(w, JOBS_HELD);
    lose(w, 1);
    COUNTS(dropped, JOBS_HELD);
}

Test(isolation, an_orderly_close_counts_only_for_the_named_setting) {
    for (usec_t window = 0; window <= WINDOW; window += WINDOW) {
        struct world *w = WITH(3, window);
        world_publish_next(w, JOBS_HELD);
        start(w, 'A');
        struct mailbox_settlement close = {
            .kind = SETTLE_NACK, .count = JOBS_HELD, .epoch = 1, .lost = true, .orderly = true};
        for (; close.delivery_number < LAST; close.delivery_number++)
            world_settle_with(w, 'A', close);
        HOLDS('A', window ? 1 : JOBS_HELD);
        world_close(w);
    }
}

STORY(isolation, a_long_ack_timeout_excuses_no_consumer_for_long, WITH(0, 0, .ack_timeout = 60 * TIMEOUT)) {
    world_publish_next(w, 1);
    lose(w, 2);
    world_attach(w, 'A', 1);
    world_wait(w, WINDOW);
    world_wait(w, 3 * WINDOW);
    endanger(w);
    lend(w, 'A', CREDIT, LEND_KEEP);
    HOLDS('A', 2);
}

Test(isolation, a_nack_counts_only_if_it_stands_for_a_loss) {
    for (int lost = 0; lost < 2; lost++) {
        struct world *w = WITH(3, WINDOW);
        world_publish_next(w, JOBS_HELD);
        lose(w, 1);
        start(w, 'A');
        world_settle_with(
            w, 'A',
            (struct mailbox_settlement){
                .kind = SETTLE_NACK, .count = JOBS_HELD, .epoch = 1, .delivery_number = 1, .lost = lost});
        HOLDS('A', lost ? 1 : JOBS_HELD);
        world_close(w);
    }
}

STORY(isolation, a_timeout_or_a_planned_stop_is_no_loss, WITH(3, WINDOW)) {
    world_publish_next(w, JOBS_HELD);
    lose(w, 1);
    start(w, 'A');
    world_detach(w, 'A', DETACH_PLANNED);
    world_wait(w, MAILBOX_LOST_GRACE_US);
    world_attach(w, 'B', JOBS_HELD);
    world_wait(w, TIMEOUT);
    COUNTS(timed_out, JOBS_HELD);
    start(w, 'C');
    HOLDS('C', JOBS_HELD);
}

STORY(isolation, consumers_work_side_by_side, WITH(3, WINDOW)) {
    endanger(w);
    world_publish_next(w, 4);
    for (int i = 0; i < JOBS_HELD; i++) {
        char name = (char)('A' + i);
        start(w, name);
        HOLDS(name, 1);
    }
    start(w, 'N');
    HOLDS('N', 4);
}

STORY(isolation, a_batch_fills_after_the_window_and_has_a_whole_lease, WITH(3, WINDOW)) {
    endanger(w);
    start(w, 'A');
    world_wait(w, WINDOW - 1);
    HOLDS('A', 1);
    cr_assert_eq(world_stats(w).wait, STATE_ISOLATING);
    cr_assert_str_eq(world_stats(w).reason, "no-credit");
    world_wait(w, 1);
    HOLDS('A', JOBS_HELD);
    world_wait(w, TIMEOUT - 1);
    COUNTS(timed_out, 0);
    world_wait(w, 1);
    COUNTS(timed_out, JOBS_HELD);
}

STORY(isolation, a_full_consumer_is_not_called_paused, WITH(3, WINDOW)) {
    endanger(w);
    world_attach(w, 'A', 1);
    cr_assert_eq(world_stats(w).wait, STATE_NO_CREDIT);
}

STORY(isolation, a_new_consumer_gets_no_window_of_its_own, WITH(3, WINDOW)) {
    endanger(w);
    start(w, 'A');
    world_detach(w, 'A', DETACH_CLEAN);
    world_wait(w, WINDOW);
    start(w, 'B');
    HOLDS('B', JOBS_HELD);
}

STORY(isolation, further_losses_do_not_starve_a_batch, WITH(3, WINDOW)) {
    endanger(w);
    start(w, 'A');
    world_wait(w, WINDOW - 2 * MAILBOX_LOST_GRACE_US);
    lose(w, 1);
    HOLDS('A', 1);
    world_wait(w, MAILBOX_LOST_GRACE_US);
    HOLDS('A', JOBS_HELD - 1);
}

Test(isolation, only_a_consumer_that_still_holds_messages_skips_the_next_window) {
    for (int skips = 0; skips < 2; skips++) {
        struct world *w = WITH(3, WINDOW);
        world_publish_next(w, 1);
        lose(w, 2);
        world_attach(w, 'A', 1);
        if (!skips)
            ack(w, 'A', 0);
        world_wait(w, WINDOW);
        endanger(w);
        lend(w, 'A', CREDIT, LEND_KEEP);
        HOLDS('A', skips ? 1 + JOBS_HELD : 1);
        world_close(w);
    }
}

STORY(isolation, a_long_window_holds_a_batch_for_half_a_lease, WITH(3, 100 * TIMEOUT)) {
    endanger(w);
    start(w, 'A');
    world_wait(w, TIMEOUT / 2 - 1);
    HOLDS('A', 1);
    world_wait(w, 1);
    HOLDS('A', JOBS_HELD);
}

STORY(isolation, a_renewed_job_stays_alone_for_the_whole_window, WITH(3, 2 * TIMEOUT)) {
    endanger(w);
    start(w, 'A');
    for (int i = 0; i < 6; i++) {
        HOLDS('A', 1);
        world_settle(w, 'A', SETTLE_EXTEND, 0, 1, LAST);
        world_wait(w, TIMEOUT / 3);
    }
    HOLDS('A', JOBS_HELD);
}

STORY(isolation, the_window_stands_while_nothing_commits, WITH(3, WINDOW)) {
    endanger(w);
    start(w, 'A');
    w->manual_commit = true;
    world_settle(w, 'A', SETTLE_REJECT, 0, 1, LAST);
    world_wait(w, 2 * WINDOW);
    w->manual_commit = false;
    world_turn(w);
    HOLDS('A', 1);
    world_wait(w, WINDOW);
    HOLDS('A', JOBS_HELD - 1);
}

STORY(isolation, an_operator_can_end_the_pause, WITH(3, WINDOW)) {
    endanger(w);
    start(w, 'A');
    set_window(w, 2 * WINDOW);
    HOLDS('A', 1);
    set_window(w, 0);
    HOLDS('A', JOBS_HELD);
}

STORY(isolation, a_fetch_gets_what_it_asks_for, WITH(3, WINDOW)) {
    endanger(w);
    world_attach_as(w, 'A', (struct consumer_role){.passive = true});
    lend(w, 'A', 4, LEND_DRAIN);
    HOLDS('A', 4);
}

STORY(isolation, lowering_the_credit_ends_no_pause, WITH(3, WINDOW)) {
    endanger(w);
    start(w, 'A');
    lend(w, 'A', 0, LEND_DRAIN);
    lend(w, 'A', CREDIT, LEND_KEEP);
    HOLDS('A', 1);
    ack(w, 'A', 0);
    HOLDS('A', JOBS_HELD - 1);
}

STORY(isolation, a_paused_consumer_returns_credit_that_other_partitions_need, WITH(3, WINDOW)) {
    world_publish_next(w, 1);
    lose(w, 2);
    world_attach(w, 'A', CREDIT);
    world_wait(w, MAILBOX_READY_AGAIN_US);
    struct consumer_id id = world_consumer('A');
    cr_assert(eq(u32, consumer_at(w->leader->dispatcher, &id, "default")->credit, 0));
}

STORY(isolation, a_new_leader_stalls_nothing, WITH(3, WINDOW)) {
    endanger(w);
    world_fail_over(w, NULL, 0);
    start(w, 'A');
    HOLDS('A', JOBS_HELD);
}
