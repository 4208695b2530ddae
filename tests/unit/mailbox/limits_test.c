// SPDX-License-Identifier: Apache-2.0
/* Limits, time to live, retention, purge, subscriptions, durability none. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <string.h>

#include "world.h"

STORY(limits, a_batch_that_does_not_fit_is_refused_as_a_whole, WORLD(.settings = {.max_messages = 10})) {
    world_publish(w, 'p', 1, 0, 8);
    world_publish(w, 'p', 2, 1, 3);
    world_publish(w, 'p', 2, 1, 2);
    EXPECT(w, "receipt p/1 at 0\nrefused p/2 FULL\nreceipt p/2 at 8\n");
    world_attach(w, 'A', 3);
    world_ack(w, 'A', 0, 3);
    world_clear_trace(w);
    world_publish(w, 'p', 3, 2, 3);
    world_publish(w, 'p', 4, 3, 1);
    EXPECT(w, "receipt p/3 at 10\nrefused p/4 FULL\n");
}

STORY(limits, uncommitted_messages_count_toward_the_limit,
      WORLD(.manual_commit = true, .settings = {.max_messages = 10})) {
    world_publish(w, 'p', 1, 0, 10);
    world_publish(w, 'q', 1, 0, 1);
    EXPECT(w, "refused q/1 FULL\n");
    world_commit(w, 9);
}

STORY(limits, bytes_are_limited, WORLD(.payload = 1000, .settings = {.max_bytes = 2500})) {
    world_publish(w, 'p', 1, 0, 1);
    world_publish(w, 'p', 2, 1, 1);
    world_publish(w, 'p', 3, 2, 1);
    EXPECT(w, "receipt p/1 at 0\nreceipt p/2 at 1\nrefused p/3 FULL\n");
}

STORY(limits, a_message_that_can_never_fit_is_too_large,
      WORLD(.payload = 1000, .settings = {.max_bytes = 900})) {
    world_publish(w, 'p', 1, 0, 1);
    world_publish(w, 'p', 1, 0, 2); /* its publisher can send smaller batches */
    EXPECT(w, "refused p/1 TOO_LARGE\nrefused p/1 FULL\n");
}

STORY(limits, drop_oldest_makes_room,
      WORLD(.settings = {.max_messages = 10, .overflow = OVERFLOW_DROP_OLDEST})) {
    world_publish(w, 'p', 1, 0, 8);
    world_publish(w, 'p', 2, 1, 6);
    world_publish(w, 'p', 3, 2, 11);
    EXPECT(w, "receipt p/1 at 0\nreceipt p/2 at 8\nrefused p/3 FULL\n");
    cr_expect(eq(u64, world_stats(w).dropped, 4));
    world_attach(w, 'A', 99);
    EXPECT(w, "ready 1: 10\nA gets 4-7\nA gets 8-13\n");
    world_publish(w, 'p', 3, 2, 10);
    EXPECT(w, "dead batch 1\ndead batch 3\nreceipt p/3 at 14\nA gets 14-23\n");
    world_ack(w, 'A', 4, 4);
    EXPECT(w, "settled already\n");
}

STORY(limits, drop_oldest_works_with_uncommitted_batches,
      WORLD(.manual_commit = true, .settings = {.max_messages = 10, .overflow = OVERFLOW_DROP_OLDEST})) {
    for (uint64_t i = 1; i <= 9; i++)
        world_publish(w, 'p', i, i - 1, 4);
    w->manual_commit = false;
    world_run(w);
    cr_expect(eq(u64, world_stats(w).ready, 10));
}

STORY(limits, a_limit_is_split_over_partitions, WORLD(.settings = {.partitions = 4, .max_messages = 10})) {
    world_publish(w, 'p', 1, 0, 4);
    world_publish(w, 'p', 1, 0, 3);
    EXPECT(w, "refused p/1 FULL\nreceipt p/1 at 0\n");
}

STORY(limits, old_messages_expire_unless_a_consumer_has_them, WORLD(.settings = {.ttl = 5 * USEC_S})) {
    world_attach(w, 'A', 1);
    world_publish(w, 'p', 1, 0, 3);
    world_wait(w, 4 * USEC_S);
    world_publish(w, 'p', 2, 1, 1);
    world_clear_trace(w);
    world_wait(w, 2 * USEC_S);
    cr_expect(eq(u64, world_stats(w).expired, 2));
    cr_expect(eq(u64, world_stats(w).leased, 1));
    world_clear_trace(w);
    world_settle(w, 'A', SETTLE_NACK, 0, 1, 0);
    world_wait(w, 0);
    cr_expect(eq(u64, world_stats(w).expired, 3));
    world_credit(w, 'A', 9);
    EXPECT(w, "settled done\ndead batch 1\nA gets 3\n");
}

STORY(limits, a_message_released_during_another_expiry_expires_too, WORLD(.settings = {.ttl = 5 * USEC_S})) {
    mailbox_subscribe(w->leader, "audit", FROM_NEW, 0, 0, &w->fx);
    world_run(w);
    world_attach(w, 'A', 1);
    world_publish(w, 'p', 1, 0, 1);
    w->manual_commit = true;
    world_settle(w, 'A', SETTLE_RELEASE, 0, 1, 0);
    world_wait(w, 6 * USEC_S); /* the message expires for "audit"; this entry is not committed yet */
    world_credit(w, 'A', 1);
    world_commit(w, 1); /* commits the release */
    cr_expect(eq(u64, world_stats(w).expired, 0));
    w->manual_commit = false;
    world_run(w);
    world_wait(w, USEC_S);
    cr_expect(eq(u64, world_stats(w).expired, 1));
    EXPECT(w, "receipt p/1 at 0\nA gets 0\nsettled done\ndead batch 2\nA returns 1\n");
}

STORY(limits, a_recreated_subscription_starts_anew, WORLD()) {
    mailbox_subscribe(w->leader, "audit", FROM_NEW, 0, 5, &w->fx);
    world_run(w);
    world_publish(w, 'p', 1, 0, 3);
    struct consumer_id b = world_consumer('B');
    mailbox_attach(w->leader, &b, (struct mailbox_place){1}, "audit", "", 100, w->now, &w->fx);
    world_run(w);
    world_clear_trace(w);
    mailbox_subscribe(w->leader, "audit", FROM_NEW, 0, 5, &w->fx);
    mailbox_subscribe(w->leader, "audit", FROM_NEW, 0, 0,
                      &w->fx); /* from a controller that sends no id: changes nothing */
    world_run(w);
    EXPECT(w, "");
    mailbox_subscribe(w->leader, "audit", FROM_NEW, 0, 9, &w->fx); /* another id: deleted and recreated */
    world_run(w);
    EXPECT(w, "B detached from 1: NOT_FOUND\n");
    struct subscription_stats stats;
    cr_assert(mailbox_subscription_stats(w->leader, 1, &stats));
    cr_assert(eq(str, (char *)(uintptr_t)stats.name, "audit"));
    cr_expect(eq(u64, stats.published, 0));
    cr_assert(not(mailbox_subscription_stats(w->leader, 2, &stats)));
}

STORY(limits, a_subscription_waits_for_the_deletion_of_another_one, WORLD()) {
    char name[16];
    for (int i = 1; i < MAILBOX_SUBSCRIPTIONS_MAX; i++) {
        snprintf(name, sizeof name, "s%d", i);
        cr_assert(mailbox_subscribe(w->leader, name, FROM_NEW, 0, 0, &w->fx));
        world_run(w);
    }
    cr_expect_not(mailbox_subscribe(w->leader, "new", FROM_NEW, 0, 0, &w->fx));
    mailbox_unsubscribe(w->leader, "s1", &w->fx);
    cr_expect_not(mailbox_subscribe(w->leader, "new", FROM_NEW, 0, 0, &w->fx), "not committed yet");
    world_run(w);
    cr_expect(mailbox_subscribe(w->leader, "new", FROM_NEW, 0, 0, &w->fx));
}

STORY(limits, settled_batches_are_retained_for_a_time_and_can_be_replayed,
      WORLD(.settings = {.retain_time = 10 * USEC_S})) {
    world_attach(w, 'A', 100);
    world_publish(w, 'p', 1, 0, 3);
    world_ack(w, 'A', 0, 3);
    world_wait(w, 5 * USEC_S);
    world_publish(w, 'p', 2, 1, 3);
    world_clear_trace(w);
    mailbox_subscribe(w->leader, "audit", FROM_FIRST, 0, 0, &w->fx);
    mailbox_subscribe(w->leader, "late", FROM_OFFSET, 2, 0, &w->fx);
    mailbox_subscribe(w->leader, "time", FROM_TIME, (uint64_t)(w->now + WORLD_STAMP), 0, &w->fx);
    world_run(w);
    struct subscription_stats stats;
    cr_assert(mailbox_subscription_stats(w->leader, 1, &stats));
    cr_expect(eq(u64, stats.ready, 6));
    cr_assert(mailbox_subscription_stats(w->leader, 2, &stats));
    cr_expect(eq(u64, stats.ready, 4));
    cr_assert(mailbox_subscription_stats(w->leader, 3, &stats));
    cr_expect(eq(u64, stats.ready, 3));
    struct consumer_id b = world_consumer('B');
    mailbox_attach(w->leader, &b, (struct mailbox_place){1}, "audit", "", 100, w->now, &w->fx);
    world_run(w);
    EXPECT(w, "ready 1: 6\nB gets 0-2 of audit\nB gets 3-5 of audit\n");
    mailbox_unsubscribe(w->leader, "audit", &w->fx);
    mailbox_unsubscribe(w->leader, "late", &w->fx);
    world_run(w);
    EXPECT(w, "B detached from 1: NOT_FOUND\n");
    cr_expect(mailbox_batch_live(w->leader, 3)); /* after LEVEL and HOLDER */
    world_wait(w, 6 * USEC_S);
    cr_expect(not(mailbox_batch_live(w->leader, 3)));
    cr_expect(eq(u64, world_stats(w).ready, 3));
}

STORY(limits, settled_batches_are_retained_up_to_a_size,
      WORLD(.payload = 1000, .settings = {.retain_bytes = 2500})) {
    world_attach(w, 'A', 100);
    for (uint64_t i = 1; i <= 4; i++) {
        world_publish(w, 'p', i, i - 1, 1);
        world_ack(w, 'A', i - 1, 1);
        world_wait(w, 0);
    }
    size_t live;
    uint64_t *indexes = mailbox_live(w->leader, &live);
    cr_expect(eq(sz, live, 2));
    free(indexes);
}

STORY(limits, a_settled_batch_is_deleted_before_older_ones, WORLD()) {
    world_attach(w, 'A', 100);
    for (uint64_t i = 1; i <= 3; i++)
        world_publish(w, 'p', i, i - 1, 2);
    world_clear_trace(w);
    world_ack(w, 'A', 2, 2);
    EXPECT(w, "dead batch 2\nsettled done\n");
    cr_expect(not(mailbox_batch_live(w->leader, 4))); /* after LEVEL and HOLDER */
    cr_expect(mailbox_batch_live(w->leader, 3));
}

STORY(limits, a_batch_is_live_until_every_subscription_has_settled_it, WORLD()) {
    mailbox_subscribe(w->leader, "audit", FROM_NEW, 0, 0, &w->fx);
    world_run(w);
    world_attach(w, 'A', 100);
    struct consumer_id b = world_consumer('B');
    mailbox_attach(w->leader, &b, (struct mailbox_place){1}, "audit", "", 100, w->now, &w->fx);
    world_publish(w, 'p', 1, 0, 2);
    world_ack(w, 'A', 0, 2);
    EXPECT(w, "receipt p/1 at 0\nA gets 0-1\nB gets 0-1 of audit\nsettled done\n");
    mailbox_unsubscribe(w->leader, "audit", &w->fx);
    world_run(w);
    EXPECT(w, "dead batch 2\nB detached from 1: NOT_FOUND\n");
}

STORY(limits, without_a_subscription_no_message_is_stored, WORLD(.settings = {.no_default = true})) {
    world_publish(w, 'p', 1, 0, 2);
    EXPECT(w, "dead batch 1\nreceipt p/1 at 0\n");
}

STORY(limits, a_purge_includes_delivered_messages, WORLD()) {
    world_publish(w, 'p', 1, 0, 4);
    world_attach(w, 'A', 2);
    world_clear_trace(w);
    mailbox_purge(w->leader, &w->fx);
    world_run(w);
    world_ack(w, 'A', 0, 2);
    EXPECT(w, "dead batch 1\nsettled already\n");
    cr_expect(eq(u64, world_stats(w).purged, 4));
    cr_expect(eq(u64, world_stats(w).ready, 0));
}

STORY(limits, new_settings_apply_to_later_publishes_and_the_next_leader, WORLD()) {
    struct mailbox_settings s = world_settings();
    s.max_messages = 2;
    s.dispatch = DISPATCH_EXCLUSIVE; /* fixed at creation, so it is ignored */
    mailbox_settings(w->leader, &s, &w->fx);
    world_run(w);
    world_publish(w, 'p', 1, 0, 3);
    EXPECT(w, "refused p/1 FULL\n");
    world_fail_over(w, NULL, 0);
    world_publish(w, 'p', 1, 0, 3);
    EXPECT(w, "refused p/1 FULL\n");
}

/* Ordered dispatch stops at an expired message. */
STORY(limits, expired_messages_are_delivered_if_the_time_to_live_is_removed,
      WORLD(.settings = {.dispatch = DISPATCH_EXCLUSIVE, .ttl = 5 * USEC_S})) {
    world_attach(w, 'A', 0);
    world_publish(w, 'p', 1, 0, 3);
    world_clear_trace(w);
    w->now += 6 * USEC_S; /* credit arrives just before the timer that expires them */
    world_credit(w, 'A', 9);
    EXPECT(w, "");
    w->settings.ttl = 0;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_run(w);
    EXPECT(w, "A gets 0-2\n");
}

STORY(limits, a_full_disk_refuses_only_publishes, WORLD()) {
    world_publish(w, 'p', 1, 0, 1);
    world_attach(w, 'A', 1);
    w->disk_full = true;
    world_publish(w, 'q', 1, 0, 1);
    world_ack(w, 'A', 0, 1);
    EXPECT(w, "receipt p/1 at 0\nready 1: 1\nA gets 0\nrefused q/1 DISK_FULL\ndead batch 1\nsettled done\n");
}

STORY(limits, durability_none_logs_nothing,
      WORLD(.manual_commit = true, .settings = {.durability = DURABILITY_NONE})) {
    world_attach(w, 'A', 2);
    world_publish(w, 'p', 1, 0, 3);
    world_publish(w, 'p', 1, 0, 3);
    EXPECT(w, "receipt p/1 at 0\nA gets 0-1\nready 1: 1\nreceipt p/1 at 0 again\n");
    world_ack(w, 'A', 0, 1);
    world_settle(w, 'A', SETTLE_NACK, 1, 1, 0);
    world_credit(w, 'A', 2);
    EXPECT(w, "settled done\nsettled done\nA gets 1 #1 attempt 2\nA gets 2\n");
    cr_expect(eq(sz, w->log_count, 0));
    world_fail_over(w, NULL, 0);
    cr_expect(eq(u64, world_stats(w).published, 0));
}

STORY(limits, settings_can_be_reverted_before_they_are_committed, WORLD(.manual_commit = true)) {
    struct mailbox_settings few = world_settings(), many = world_settings();
    few.max_messages = 2;
    mailbox_settings(w->leader, &few, &w->fx);
    world_run(w);
    mailbox_settings(w->leader, &many, &w->fx);
    world_run(w);
    world_publish(w, 'p', 1, 0, 3);
    world_commit(w, 9);
    world_publish(w, 'p', 2, 1, 3);
    world_commit(w, 9);
    EXPECT(w, "receipt p/1 at 0\nreceipt p/2 at 3\n");
}

STORY(limits, new_limits_apply_before_they_are_committed, WORLD(.manual_commit = true)) {
    struct mailbox_settings s = world_settings();
    s.max_messages = 2;
    mailbox_settings(w->leader, &s, &w->fx);
    world_publish(w, 'p', 1, 0, 3);
    world_commit(w, 9);
    EXPECT(w, "refused p/1 FULL\n");
}

STORY(limits, a_batch_that_cannot_be_read_is_dropped, WORLD()) {
    world_publish(w, 'p', 1, 0, 3);
    world_publish(w, 'p', 2, 1, 4);
    world_attach(w, 'A', 5);
    world_clear_trace(w);
    mailbox_lose(w->leader, 2, &w->fx);
    world_run(w);
    EXPECT(w, "lost 0-2\ndead batch 1\n");
    cr_expect(eq(u64, world_stats(w).dropped, 3));
    cr_expect(eq(u64, world_stats(w).leased, 2));
    world_ack(w, 'A', 3, 2);
}

/* An operator has accepted that the second entry is lost. */
STORY(limits, a_lost_log_entry_costs_only_its_own_messages, WORLD()) {
    struct mailbox *m = mailbox_new(&(struct mailbox_options){.settings = w->settings});
    struct mailbox_effects fx = {0};
    struct subscription_stats stats;
    for (uint64_t i = 1; i <= 3; i++)
        world_publish(w, 'p', i, i - 1, 4);
    for (size_t i = 0; i < w->log_count; i++)
        mailbox_apply(m, i == 1 ? &(struct entry){.index = 2, .type = ENTRY_LOST} : &w->log[i], w->now, &fx);
    cr_expect(mailbox_subscription_stats(m, 0, &stats));
    cr_expect(eq(u64, stats.published, 12));
    cr_expect(eq(u64, stats.ready, 8));
    cr_expect(eq(u64, stats.dropped, 4));
    cr_expect(eq(int, (int)fx.items[0].type, MAILBOX_LOST));
    mailbox_effects_free(&fx);
    mailbox_free(m);
}
