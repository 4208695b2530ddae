// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "world.h"

STORY(mailbox, publish_deliver_ack, WORLD()) {
    world_publish(w, 'p', 1, 0, 10);
    EXPECT(w, "receipt p/1 at 0\n");
    world_attach(w, 'A', 0);
    EXPECT(w, "ready 1: 10\n");
    world_credit(w, 'A', 4);
    EXPECT(w, "A gets 0-3\n");
    world_credit(w, 'A', 100);
    EXPECT(w, "A gets 4-9\n");
    world_ack(w, 'A', 0, 10);
    EXPECT(w, "dead batch 1\nsettled done\n");
    world_ack(w, 'A', 3, 1);
    EXPECT(w, "settled already\n");
    struct subscription_stats s = world_stats(w);
    cr_expect(eq(u64, s.acked, 10));
    cr_expect(eq(u64, s.leased, 0));
}

STORY(mailbox, statistics_count_deliveries_and_show_the_oldest_message, WORLD()) {
    cr_expect(eq(i64, world_stats(w).oldest, 0));
    world_publish_next(w, 2);
    int64_t first = WORLD_STAMP + w->now;
    world_wait(w, USEC_S);
    world_publish_next(w, 2);
    world_attach(w, 'A', 10);
    world_settle(w, 'A', SETTLE_RELEASE, 0, 1, 0); /* does not count as an attempt */
    world_settle(w, 'A', SETTLE_NACK, 1, 1, 0);
    struct subscription_stats s = world_stats(w);
    cr_expect(eq(u64, s.delivered, 6));
    cr_expect(eq(u64, s.redelivered, 1));
    cr_expect(eq(i64, s.oldest, first));
    world_settle(w, 'A', SETTLE_ACK, 0, 2, 1);
    cr_expect(eq(i64, world_stats(w).oldest, first + USEC_S));
    world_ack(w, 'A', 2, 2);
    cr_expect(eq(i64, world_stats(w).oldest, 0));
    world_clear_trace(w);
}

STORY(mailbox, a_back_off_adds_nothing_to_the_longest_wait, WORLD()) {
    world_publish_next(w, 1);
    world_attach(w, 'A', 10);
    int64_t due = WORLD_STAMP + w->now + 10 * USEC_S;
    world_settle_with(
        w, 'A', (struct mailbox_settlement){.kind = SETTLE_NACK, .count = 1, .epoch = 1, .delay = 10 * USEC_S});
    cr_expect(eq(i64, world_stats(w).oldest, 0));
    world_wait(w, 9800 * USEC_MS);
    world_publish_next(w, 1);
    int64_t second = WORLD_STAMP + w->now;
    cr_expect(eq(i64, world_stats(w).oldest, second));
    world_wait(w, 400 * USEC_MS);
    cr_expect(eq(u64, world_stats(w).delayed, 0));
    cr_expect(eq(i64, world_stats(w).oldest, second));
    world_credit(w, 'A', 10);
    cr_expect(eq(u64, world_stats(w).leased, 2));
    world_ack(w, 'A', 1, 1);
    cr_expect(eq(i64, world_stats(w).oldest, due));
    world_clear_trace(w);
}

static void expect_peek(struct world *w, uint64_t from, uint64_t first, uint32_t count, const char *state) {
    struct mailbox_peeked run;
    cr_assert(eq(int, mailbox_peek(w->leader, "default", from, &run), ERR_OK));
    cr_expect(eq(u64, run.first, first));
    cr_expect(eq(u32, run.count, count));
    cr_expect(eq(str, (char *)run.state, (char *)state));
}

STORY(mailbox, peek_finds_ranges_of_one_state_and_changes_nothing, WORLD()) {
    struct mailbox_peeked run;
    world_publish_next(w, 6);
    world_attach(w, 'A', 4);
    world_ack(w, 'A', 0, 1);
    world_settle_with(w, 'A',
                      (struct mailbox_settlement){
                          .kind = SETTLE_NACK, .first_offset = 1, .count = 1, .epoch = 1, .delay = USEC_S});
    world_clear_trace(w);
    expect_peek(w, 0, 1, 1, "delayed");
    expect_peek(w, 2, 2, 2, "leased");
    expect_peek(w, 4, 4, 2, "ready");
    cr_expect(eq(int, mailbox_peek(w->leader, "default", 6, &run), ERR_OK));
    cr_expect(eq(u32, run.count, 0));
    cr_expect(eq(int, mailbox_peek(w->leader, "nobody", 0, &run), ERR_NOT_FOUND));
    EXPECT(w, "");
}

struct observed {
    struct mailbox *mailbox;
    uint64_t indexes[8], next_offset[8];
    size_t count;
};

static void observe(void *ctx, const struct entry *entry) {
    struct observed *o = ctx;
    o->indexes[o->count] = entry->index;
    o->next_offset[o->count++] = mailbox_next_offset(o->mailbox);
}

Test(mailbox, an_observer_is_called_before_an_entry_is_applied) {
    for (int none = 0; none < 2; none++) {
        struct observed seen = {0};
        struct mailbox_options options = {
            .settings = world_settings(), .applies = observe, .applies_ctx = &seen};
        options.settings.durability = none ? DURABILITY_NONE : DURABILITY_SYNCED;
        struct world *w = WORLD(.settings = options.settings);
        mailbox_free(w->leader);
        w->leader = seen.mailbox = mailbox_new(&options);
        mailbox_lead(w->leader, 1, NULL, 0, 0, w->now, w->now, &w->fx);
        world_publish(w, 'p', 1, 0, 3);
        world_publish(w, 'p', 2, 1, 3);
        cr_assert(eq(sz, seen.count, 3), "the level, and two batches");
        cr_expect(eq(u64, seen.indexes[2], none ? 0 : 3));
        cr_expect(eq(u64, seen.next_offset[2], 3));
        world_close(w);
    }
}
