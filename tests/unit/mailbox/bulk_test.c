// SPDX-License-Identifier: Apache-2.0
/* Entries and checkpoints show progress in proportion to their work (base/bulk.h). Other work shows none. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "base/bulk.h"
#include "mailbox/dispatcher.h"
#include "mailbox/requests/rewind.h"
#include "world.h"

enum { BACKLOG = 8 * BULK_MARKS_PER_REPORT, REPORTS_MIN = BACKLOG / 2 / BULK_MARKS_PER_REPORT };

static unsigned reports;

static void count_report(void *ctx) {
    reports++;
}

static void watch(void) {
    reports = 0;
    bulk_watch(count_report, NULL);
}

static struct world *backlog(struct mailbox_settings settings) {
    struct world *w = JOBS(.settings = settings);
    for (unsigned i = 0; i < BACKLOG; i++)
        PUBLISH(w, {0});
    return w;
}

static struct world *half_acked(void) {
    struct world *w = backlog((struct mailbox_settings){.retain_time = 3600 * USEC_S});
    world_attach(w, 'A', BACKLOG);
    for (uint64_t i = 0; i < BACKLOG; i += 2)
        world_ack(w, 'A', i, 1);
    world_turn(w);
    return w;
}

/* Returns the reports of a replica that applies the log from this position on. */
static unsigned reports_of_replay(struct world *w, size_t first) {
    struct mailbox *m = mailbox_new(&w->follower->options);
    struct mailbox_effects fx = {0};
    for (size_t i = 0; i < w->log_count; i++) {
        if (i == first)
            watch();
        mailbox_apply(m, &w->log[i], w->now, &fx);
    }
    unsigned seen = reports;
    cr_assert(lt(sz, first, w->log_count));
    mailbox_effects_free(&fx);
    mailbox_free(m);
    return seen;
}

static unsigned reports_of_restore(struct world *w) {
    struct encoder e = world_checkpoint(w->follower);
    struct decoder d = decoder_of(e.data, e.size);
    struct mailbox *m = mailbox_new(&w->follower->options);
    watch();
    cr_assert(mailbox_restore(m, &d));
    mailbox_free(m);
    encoder_free(&e);
    return reports;
}

STORY(bulk, a_new_subscription, half_acked()) {
    size_t first = w->log_count;
    mailbox_subscribe(w->leader, "late", FROM_FIRST, 0, 1, &w->fx);
    world_turn(w);
    cr_expect(ge(uint, reports_of_replay(w, first), REPORTS_MIN));
}

STORY(bulk, the_end_of_a_subscription, backlog((struct mailbox_settings){0})) {
    size_t first = w->log_count;
    mailbox_unsubscribe(w->leader, "default", &w->fx);
    world_turn(w);
    cr_expect(ge(uint, reports_of_replay(w, first), REPORTS_MIN));
    mailbox_subscribe(w->leader, "default", FROM_FIRST, 0, 1, &w->fx);
    world_turn(w);
}

STORY(bulk, a_rewind, half_acked()) {
    size_t first = w->log_count;
    struct rewind in = {.subscription = "default", .from = FROM_FIRST};
    cr_assert(eq(int, mailbox_rewind(w->leader, &in, &(struct rewound){0}, w->now, &w->fx), ERR_OK));
    world_turn(w);
    cr_expect(ge(uint, reports_of_replay(w, first), REPORTS_MIN));
}

/* The marks also count an entry's work. Counting a batch again for each of its holes would take their square.
 */
Test(bulk, the_holes_of_one_batch_cost_linear_work) {
    enum { MARKS_PER_MESSAGE = 8 };
    struct world *w = JOBS(.settings = {.retain_time = 3600 * USEC_S});
    world_publish_next(w, BACKLOG);
    world_attach(w, 'A', BACKLOG);
    for (uint64_t i = 0; i < BACKLOG; i += 2)
        world_ack(w, 'A', i, 1);
    world_turn(w);
    size_t first = w->log_count;
    mailbox_subscribe(w->leader, "late", FROM_FIRST, 0, 1, &w->fx);
    world_turn(w);
    mailbox_unsubscribe(w->leader, "late", &w->fx);
    world_turn(w);
    struct rewind in = {.subscription = "default", .from = FROM_FIRST};
    cr_assert(eq(int, mailbox_rewind(w->leader, &in, &(struct rewound){0}, w->now, &w->fx), ERR_OK));
    world_turn(w);
    cr_expect(le(uint, reports_of_replay(w, first), MARKS_PER_MESSAGE * BACKLOG / BULK_MARKS_PER_REPORT));
    world_close(w);
}

STORY(bulk, a_checkpoint, half_acked()) {
    cr_expect(ge(uint, reports_of_restore(w), REPORTS_MIN));
}

STORY(bulk, a_promotion, half_acked()) {
    struct encoder e = world_checkpoint(w->follower);
    struct decoder d = decoder_of(e.data, e.size);
    struct mailbox *m = mailbox_new(&w->follower->options);
    cr_assert(mailbox_restore(m, &d));
    watch();
    mailbox_promote(m, 2, 1);
    cr_expect(ge(uint, reports, REPORTS_MIN));
    mailbox_free(m);
    encoder_free(&e);
}

/* An endless loop in other work must be found after the watchdog's time, although it uses the same maps. */
STORY(bulk, other_work_shows_no_progress, half_acked()) {
    reports_of_restore(w);
    watch();
    cr_expect(eq(u64, ledger_unsettled(&w->leader->ledger, 0, BACKLOG), BACKLOG / 2));
    world_publish_next(w, 1);
    cr_expect(eq(u64, ledger_unsettled(&w->leader->ledger, 0, BACKLOG), BACKLOG / 2));
    cr_expect(eq(uint, reports, 0));
}
