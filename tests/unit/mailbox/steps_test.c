// SPDX-License-Identifier: Apache-2.0
/* Work on a long backlog goes in steps, with the same result as at once. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>
#include <string.h>

#include "mailbox/dispatcher.h"
#include "world.h"

enum { BACKLOG = 600, STEP = 4 };

static struct world *backlog(struct mailbox_settings settings) {
    struct world *w = JOBS(.payload = 10, .settings = settings);
    w->leader->options.step = STEP;
    for (unsigned i = 0; i < BACKLOG; i++)
        PUBLISH(w, {.priority = i % 2});
    return w;
}

/* Returns the number of messages that are left. */
static uint64_t drop_in_pieces(struct world *w) {
    w->manual_commit = true;
    for (unsigned i = 0; i < BACKLOG; i++) {
        uint64_t before = world_totals(w).messages;
        world_turn(w);
        world_commit(w, BACKLOG);
        cr_assert(le(u64, before, world_totals(w).messages + 2 * STEP));
    }
    w->manual_commit = false;
    return world_totals(w).messages;
}

STORY(steps, a_checkpoint_has_the_state_of_its_beginning,
      backlog((struct mailbox_settings){.priorities = 2})) {
    uint64_t live[BACKLOG + STEP];
    size_t count = 0, wanted_count, more;
    world_attach(w, 'A', BACKLOG);
    for (uint64_t i = 0; i < BACKLOG; i += 2)
        world_ack(w, 'A', i, 1);
    struct encoder wanted = world_checkpoint(w->leader), e = {0};
    uint64_t *wanted_live = mailbox_live(w->leader, &wanted_count);
    cr_assert(mailbox_checkpoint_begin(w->leader, &e, STEP));
    for (uint64_t i = 0, done = false; !done; i++, count += more) {
        world_ack(w, 'A', i * 77 % BACKLOG, 1);
        PUBLISH(w, {0});
        mailbox_tidy(w->leader);
        done = mailbox_checkpoint_step(w->leader, &e, STEP, live + count, &more);
    }
    mailbox_checkpoint_end(w->leader);
    cr_expect(e.size == wanted.size && memcmp(e.data, wanted.data, e.size) == 0);
    cr_expect(count == wanted_count && memcmp(live, wanted_live, count * sizeof *live) == 0);
    free(wanted_live);
    encoder_free(&wanted);
    encoder_free(&e);
}

STORY(steps, a_purge_spares_later_messages, backlog((struct mailbox_settings){0})) {
    w->manual_commit = true;
    mailbox_purge(w->leader, &w->fx);
    PUBLISH(w, {0});
    PUBLISH(w, {.delay = USEC_S});
    cr_expect(eq(u64, drop_in_pieces(w), 1));
    cr_expect(eq(u64, world_totals(w).scheduled, 1));
}

STORY(steps, a_purge_of_ready_messages_counts_all_pieces,
      backlog((struct mailbox_settings){.priorities = 2})) {
    uint64_t purged;
    world_attach(w, 'A', 10);
    mailbox_purge_ready(w->leader, "default", &purged, w->now, &w->fx);
    cr_expect(eq(u64, drop_in_pieces(w), 10));
    cr_expect(eq(u64, mailbox_purged(w->leader), BACKLOG - 10));
}

STORY(steps, a_subscription_ends_after_its_backlog, backlog((struct mailbox_settings){0})) {
    mailbox_unsubscribe(w->leader, "default", &w->fx);
    cr_expect(zero(u64, drop_in_pieces(w)));
    cr_expect(zero(sz, w->follower->ledger.subscriptions_count));
}

Test(steps, a_lower_limit_drops_in_pieces) {
    for (int ready = 0; ready < 2; ready++) {
        struct world *w =
            backlog((struct mailbox_settings){.overflow = OVERFLOW_DROP_OLDEST, .limit_ready = ready});
        w->manual_commit = true;
        w->settings.max_messages = 7;
        mailbox_settings(w->leader, &w->settings, &w->fx);
        PUBLISH(w, {0});
        cr_expect(eq(u64, drop_in_pieces(w), 7));
        world_close(w);
    }
}

STORY(steps, a_byte_cap_holds_while_the_backlog_is_summed,
      backlog((struct mailbox_settings){.limit_ready = true})) {
    w->settings.max_bytes = BACKLOG * w->payload;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_run(w);
    PUBLISH(w, {0});
    world_attach(w, 'A', 100);
    for (unsigned i = 0; i < BACKLOG; i++)
        world_wait(w, 1);
    cr_expect(eq(u64, w->leader->dispatcher->queues[0]->limited_bytes, (BACKLOG - 100) * w->payload));
}

STORY(steps, a_new_subscription_gets_the_backlog_by_priority,
      backlog((struct mailbox_settings){.priorities = 2})) {
    mailbox_use_level(w->leader, w->level = LEVEL_SAFETY);
    mailbox_subscribe(w->leader, "audit", FROM_OFFSET, 0, 0, &w->fx);
    world_run(w);
    const struct queue *q = queue_find(w->leader->dispatcher, "audit");
    cr_expect(le(u64, q->counts[MESSAGE_READY], STEP));
    for (unsigned i = 0; i < BACKLOG; i++) {
        world_wait(w, 1);
        world_turn(w);
    }
    cr_expect(q->levels[0].count == BACKLOG / 2 && q->levels[1].count == BACKLOG / 2);
}
