// SPDX-License-Identifier: Apache-2.0
/* When the waiting batches of a queue are merged, and what the leader does about what a merge forgets. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "mailbox/dispatcher.h"
#include "world.h"

enum { BACKLOG = 3000, PIECE = 515, MERGED = 5 * PIECE };

#define QUEUE(...) WORLD(.level = RELEASE_LEVEL, .payload = 10, .settings = {__VA_ARGS__})

static uint64_t merged(const struct world *w) {
    return w->follower->ledger.batches.merged.total;
}

/* One each millisecond. Returns the log time of the first. */
static int64_t publish_singly(struct world *w, unsigned count) {
    int64_t first = w->now + WORLD_STAMP;
    for (unsigned i = 0; i < count; i++) {
        PUBLISH(w, {.priority = (uint8_t)(i % 2)});
        world_wait(w, USEC_MS);
    }
    return first;
}

static void let_age(struct world *w) {
    world_wait(w, 11 * USEC_S);
}

static void wait_until(struct world *w, int64_t log_time) {
    world_wait(w, log_time - WORLD_STAMP - w->now);
    world_clear_trace(w);
}

static void change_settings(struct world *w) {
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_wait(w, USEC_MS);
}

/* ---- when ---- */

STORY(backlog, merges_after_ten_seconds, QUEUE(0)) {
    publish_singly(w, BACKLOG);
    world_wait(w, 7 * USEC_S);
    cr_expect(zero(u64, merged(w)));
    let_age(w);
    cr_expect(eq(u64, merged(w), 5));
    mailbox_tidy(w->follower);
    cr_expect(lt(sz, mailbox_memory(w->follower), (BACKLOG - MERGED + PIECE) * sizeof(struct stored_batch)));
    cr_expect(eq(u64, world_stats(w).ready, BACKLOG));
}

STORY(backlog, merges_after_a_new_leader_has_returned_it, QUEUE(0)) {
    publish_singly(w, BACKLOG);
    world_restart(w);
    let_age(w);
    cr_expect(eq(u64, merged(w), 5));
}

STORY(backlog, stays_while_memory_is_ample, QUEUE(0)) {
    w->pressure.memory_ample = true;
    publish_singly(w, BACKLOG);
    let_age(w);
    cr_expect(zero(u64, merged(w)));
    w->pressure.memory_ample = false;
    mailbox_surroundings(w->leader, w->pressure, WORLD_STAMP, NULL);
    cr_expect(mailbox_dirty(w->leader));
    world_turn(w);
    cr_expect(eq(u64, merged(w), 5));
}

STORY(backlog, a_flood_is_merged_at_once_from_half_of_the_memory_on, QUEUE(0)) {
    w->pressure.memory_half_full = true;
    publish_singly(w, BACKLOG);
    cr_expect(eq(u64, merged(w), 5));
}

STORY(backlog, what_consumers_hold_is_not_merged_at_once, QUEUE(0)) {
    w->pressure.memory_half_full = true;
    world_attach(w, 'A', BACKLOG);
    publish_singly(w, BACKLOG);
    cr_expect(eq(u64, world_stats(w).leased, BACKLOG));
    cr_expect(zero(u64, merged(w)));
}

STORY(backlog, a_short_queue_is_merged_only_in_a_shortage, QUEUE(0)) {
    publish_singly(w, 200);
    let_age(w);
    cr_expect(zero(u64, merged(w)));
    w->pressure.memory_full = true;
    world_turn(w);
    cr_expect(eq(u64, merged(w), 1));
}

STORY(backlog, an_idle_queue_of_an_old_level_is_merged,
      WORLD(.level = RELEASE_LEVEL, .stored_level = STORED_REFUSALS, .pressure.memory_ample = true)) {
    publish_singly(w, BACKLOG);
    cr_assert(zero(u64, merged(w)));
    w->pressure.memory_ample = false;
    world_upgrade(w);
    let_age(w);
    cr_expect(eq(u64, merged(w), 5));
}

STORY(backlog, waits_for_the_end_of_a_native_byte_limit, QUEUE(.max_bytes = 1 << 30)) {
    publish_singly(w, BACKLOG);
    let_age(w);
    cr_expect(zero(u64, merged(w)));
    w->settings.max_bytes = 0;
    change_settings(w);
    cr_expect(eq(u64, merged(w), 5));
}

STORY(backlog, waits_for_the_end_of_a_virtual_hosts_byte_limit, QUEUE(0)) {
    w->pressure.vhost_limits_bytes = true;
    publish_singly(w, BACKLOG);
    let_age(w);
    cr_expect(zero(u64, merged(w)));
    w->pressure.vhost_limits_bytes = false;
    mailbox_surroundings(w->leader, w->pressure, WORLD_STAMP, NULL);
    cr_expect(mailbox_dirty(w->leader));
    world_turn(w);
    cr_expect(eq(u64, merged(w), 5));
}

STORY(backlog, large_bodies_stay_as_they_are, QUEUE(0)) {
    w->payload = 8 << 10;
    publish_singly(w, 2 * PIECE);
    let_age(w);
    cr_expect(zero(u64, merged(w)));
}

/* ---- entries between the leader's choice and the merged batch ---- */

static void propose_merges(struct world *w) {
    w->pressure.disk_full = false;
    world_turn(w);
    cr_assert(eq(u8, w->log[w->log_count - 1].type, ENTRY_BATCH));
    w->pressure.disk_full = true;
    world_commit(w, SIZE_MAX);
}

static void publish_and_age_without_merges(struct world *w) {
    w->pressure.disk_full = true;
    publish_singly(w, BACKLOG);
    let_age(w);
    w->manual_commit = true;
}

STORY(backlog, a_merge_is_void_after_a_native_byte_limit, QUEUE(0)) {
    publish_and_age_without_merges(w);
    w->settings.max_bytes = 1 << 30;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    propose_merges(w);
    cr_expect(zero(u64, merged(w)));
}

STORY(backlog, a_merge_is_void_if_a_message_is_dying, QUEUE(.dead_letter = "dlq")) {
    world_attach(w, 'A', 1);
    publish_and_age_without_merges(w);
    world_settle(w, 'A', SETTLE_REJECT, 0, 1, 0);
    propose_merges(w);
    cr_expect(eq(u64, merged(w), 4));
    cr_expect(not(batches_at(&w->leader->ledger.batches, 0)->merged));
}

/* ---- times ---- */

STORY(backlog, a_delivery_waits_for_the_times_of_the_edge, QUEUE(.ttl = 60 * USEC_S)) {
    int64_t first = publish_singly(w, BACKLOG);
    let_age(w);
    w->now = first + 60 * USEC_S + 700 * USEC_MS - WORLD_STAMP;
    world_attach(w, 'A', 1); /* before any timer */
    world_turn(w);
    cr_expect(eq(u64, world_stats(w).expired, 701));
    cr_expect(
        eq(u64, ranges_find(&w->leader->dispatcher->queues[0]->messages, 0, MESSAGE_DELIVERED)->first, 701));
}

STORY(backlog, only_the_edge_is_read_and_only_once, QUEUE(.ttl = 60 * USEC_S)) {
    int64_t first = publish_singly(w, BACKLOG);
    let_age(w);
    w->reads = 0;
    wait_until(w, first + 60 * USEC_S - 1);
    cr_expect(zero(sz, w->reads));
    wait_until(w, first + 70 * USEC_S);
    cr_expect(eq(sz, w->reads, 5));
    cr_expect(eq(u64, world_stats(w).expired, BACKLOG));
    cr_expect(zero(sz, expiry_memory(w->leader->dispatcher)));
}

STORY(backlog, an_unreadable_edge_holds_its_queue_up_until_a_read_succeeds, QUEUE(.ttl = 600 * USEC_S)) {
    int64_t first = w->now + WORLD_STAMP;
    for (int i = 0; i < 2 * PIECE; i++) {
        PUBLISH(w, {0});
        world_wait(w, 100 * USEC_MS);
    }
    w->unreadable = true;
    w->reads = 0;
    wait_until(w, first + 605 * USEC_S + 50 * USEC_MS);
    world_attach(w, 'A', 1);
    cr_expect(eq(int, world_stats(w).wait, STATE_UNREADABLE));
    cr_expect(zero(u64, world_stats(w).leased));
    cr_expect(le(sz, w->reads, 6));
    w->unreadable = false;
    wait_until(w, first + 606 * USEC_S + 50 * USEC_MS);
    world_attach(w, 'B', 1);
    cr_expect(eq(u64, world_stats(w).expired, 61));
    cr_expect(gt(u64, world_stats(w).leased, 0));
}

STORY(backlog, the_oldest_message_keeps_about_its_age, QUEUE(0)) {
    int64_t first = publish_singly(w, BACKLOG);
    let_age(w);
    cr_expect(eq(i64, world_stats(w).oldest, first));
    world_attach(w, 'A', 300);
    world_ack(w, 'A', 0, 300);
    cr_expect(eq(i64, world_stats(w).oldest, first + 300 * USEC_MS));
}

STORY(backlog, a_dry_run_of_a_ttl_counts_the_whole_edge, QUEUE(0)) {
    int64_t first = publish_singly(w, BACKLOG);
    wait_until(w, first + 60 * USEC_S + 100 * USEC_MS);
    struct mailbox_settings after = w->settings;
    after.ttl = 60 * USEC_S;
    struct mailbox_price price = mailbox_price(w->leader, &after, w->now);
    cr_expect(price.removed == PIECE && price.at_most);
    after.ttl = 61 * USEC_S;
    price = mailbox_price(w->leader, &after, w->now);
    cr_expect(price.removed == 0 && price.at_most == false);
}

/* ---- sizes ---- */

static void publish_differing(struct world *w, unsigned count) {
    for (unsigned i = 0; i < count; i++) {
        w->payload = 10 + i % 2 * 20;
        publish_singly(w, 1);
    }
}

STORY(backlog, sizes_take_memory_only_under_a_cap,
      QUEUE(.limit_ready = true, .overflow = OVERFLOW_DROP_OLDEST)) {
    for (int round = 0; round < 2; round++) {
        size_t before = w->leader->ledger.batches.traits_bytes;
        publish_differing(w, BACKLOG);
        let_age(w);
        cr_expect(eq(sz, w->leader->ledger.batches.traits_bytes, before));
        w->settings.max_bytes = 1000 * 20;
        change_settings(w);
        let_age(w);
        cr_expect(eq(u64, world_stats(w).ready, 1000));
        w->settings.max_bytes = 0;
        change_settings(w);
    }
}

STORY(backlog, a_merge_under_a_cap_keeps_each_size,
      QUEUE(.limit_ready = true, .overflow = OVERFLOW_DROP_OLDEST, .max_bytes = BACKLOG * 20)) {
    publish_differing(w, BACKLOG);
    let_age(w);
    cr_expect(eq(u64, merged(w), 5));
    w->payload = 11;
    publish_singly(w, 1);
    cr_expect(eq(u64, world_stats(w).dropped, 2));
}

STORY(backlog, a_later_native_limit_keeps_as_many_as_without_a_merge,
      QUEUE(.overflow = OVERFLOW_DROP_OLDEST)) {
    for (int i = 0; i < BACKLOG; i++)
        PUBLISH(w, {0});
    uint64_t bytes = world_totals(w).bytes;
    let_age(w);
    cr_expect(merged(w) == 5 && world_totals(w).bytes == bytes);
    w->settings.max_bytes = bytes / BACKLOG * 1000;
    change_settings(w);
    cr_expect(eq(u64, world_stats(w).ready, BACKLOG));
    PUBLISH(w, {0});
    cr_expect(eq(u64, world_stats(w).ready, 1000));
}

STORY(backlog, a_dry_run_of_a_cap_that_fits_removes_nothing, QUEUE(.limit_ready = true)) {
    publish_differing(w, BACKLOG);
    let_age(w);
    struct mailbox_settings after = w->settings;
    after.overflow = OVERFLOW_DROP_OLDEST;
    after.max_bytes = BACKLOG * 20;
    cr_expect(zero(u64, mailbox_price(w->leader, &after, w->now).removed));
}

/* ---- turns ---- */

STORY(backlog, consumers_take_turns_with_each_message, QUEUE(0)) {
    const char *paused = "default";
    publish_singly(w, BACKLOG);
    let_age(w);
    mailbox_pause(w->leader, &paused, 1, w->now, &w->fx);
    for (const char *name = "AB"; *name; name++) {
        struct consumer_id id = world_consumer(*name);
        world_attach(w, *name, 0);
        mailbox_lend_terms(w->leader, &id, "default", 0, w->now, &w->fx);
        world_credit(w, *name, BACKLOG / 2);
    }
    mailbox_pause(w->leader, NULL, 0, w->now, &w->fx);
    world_wait(w, USEC_MS);
    cr_assert(eq(u64, world_stats(w).leased, BACKLOG));
    const struct ranges *messages = &w->leader->dispatcher->queues[0]->messages;
    for (uint64_t at = 1; at < BACKLOG; at++)
        cr_assert(lease_of(ranges_at(messages, at))->consumer !=
                  lease_of(ranges_at(messages, at - 1))->consumer);
}

STORY(backlog, priorities_make_a_piece_count_messages, QUEUE(.priorities = 2)) {
    publish_singly(w, BACKLOG);
    let_age(w);
    cr_expect(eq(u64, batches_piece_end(&w->leader->ledger.batches, 0, BACKLOG, 600), 2 * PIECE));
}
