// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

#include "world.h"

/* In partition 5, messages 0 .. count-1 are delivered to consumer A. */
static struct world *dying(uint32_t max_deliveries, const char *target, unsigned count) {
    struct world initial = {.partition = 5, .settings = {.max_deliveries = max_deliveries}};
    strcpy(initial.settings.dead_letter, target);
    initial.level = RELEASE_LEVEL;
    return world_leased(&initial, count);
}

/* A new leader finds messages 0 .. count-1 in a log of release 0.1, rejected. Their intents begin at 4. */
static struct world *inherited(uint8_t count, uint8_t target_partition) {
    struct world *w = world_leased(&(struct world){.settings = {.dead_letter = "dlq"}}, count);
    for (uint8_t offset = 0; offset < count; offset++)
        world_old_reject(w, offset, target_partition);
    world_fail_over(w, NULL, 0);
    return w;
}

static void dead_lettered(struct world *w, uint64_t intent, enum err code) {
    mailbox_dead_lettered(w->leader, intent, 0, code, w->now, &w->fx);
    world_turn(w);
}

STORY(deadletter, a_rejected_message_is_sent_to_the_target_and_is_then_dead, dying(0, "dlq", 2)) {
    world_settle(w, 'A', SETTLE_REJECT, 0, 1, 0);
    EXPECT(w, "settled done\ndead letter 0 to dlq/5, attempts 1, rejected\n");
    cr_expect(eq(u64, world_stats(w).dying, 1));
    dead_lettered(w, w->intent, ERR_OK);
    cr_expect(eq(u64, world_stats(w).dead, 1));
    cr_expect(eq(u64, world_stats(w).dying, 0));
    world_ack(w, 'A', 0, 2);
    EXPECT(w, "settled done\n");
}

STORY(deadletter, an_inherited_dead_letter_keeps_its_target_partition, inherited(1, 2)) {
    EXPECT(w, "dead letter 0 to dlq/2, intent 4 after 0, attempts 1, rejected\n");
    dead_lettered(w, 4, ERR_UNAVAILABLE);
    world_clear_trace(w);
    world_wait(w, 200000);
    EXPECT(w, "dead letter 0 to dlq/2, intent 4 after 0, attempts 1, rejected\n");
}

STORY(deadletter, a_message_dies_when_its_last_attempt_is_returned, dying(2, "dlq", 1)) {
    world_settle(w, 'A', SETTLE_NACK, 0, 1, 0);
    world_credit(w, 'A', 1);
    world_clear_trace(w);
    world_wait(w, 30 * USEC_S);
    EXPECT(w, "A: hung\ndead letter 0 to dlq/5, attempts 2, max-deliveries\n");
}

STORY(deadletter, releases_do_not_count_as_attempts, dying(1, "dlq", 1)) {
    for (uint32_t i = 0; i < 5; i++) {
        world_settle(w, 'A', SETTLE_RELEASE, 0, 1, i);
        world_credit(w, 'A', 1);
    }
    cr_expect(eq(u64, world_stats(w).leased, 1));
    cr_expect(eq(u64, world_stats(w).dying, 0));
}

STORY(deadletter, without_a_target_or_an_aside_the_message_is_counted_as_dropped,
      world_leased(&(struct world){.settings = {.max_deliveries = 1, .auto_delete = true}}, 2)) {
    world_settle(w, 'A', SETTLE_REJECT, 0, 1, 0);
    world_settle(w, 'A', SETTLE_NACK, 1, 1, 0);
    EXPECT(w, "settled done\ndead batch 1\nsettled done\n");
    cr_expect(eq(u64, world_stats(w).dropped, 2));
}

STORY(deadletter, a_refused_dead_letter_is_retried_in_order, inherited(2, 0)) {
    EXPECT(w, "dead letter 0 to dlq, intent 4 after 0, attempts 1, rejected\n"
              "dead letter 1 to dlq, intent 5 after 4, attempts 1, rejected\n");
    dead_lettered(w, 4, ERR_NOT_FOUND);
    dead_lettered(w, 5, ERR_OUT_OF_ORDER);
    cr_expect(eq(str, (char *)world_stats(w).dying_reason, "NOT_FOUND"));
    world_wait(w, 99999);
    EXPECT(w, "");
    world_wait(w, 1);
    EXPECT(w, "dead letter 0 to dlq, intent 4 after 0, attempts 1, rejected\n"
              "dead letter 1 to dlq, intent 5 after 4, attempts 1, rejected\n");
    dead_lettered(w, 4, ERR_OK);
    dead_lettered(w, 5, ERR_OK);
    EXPECT(w, "dead batch 1\n");
    cr_expect(eq(str, (char *)world_stats(w).dying_reason, ""));
}

STORY(deadletter, a_new_leader_resends_a_dead_letter_with_the_same_sequence, inherited(1, 0)) {
    world_clear_trace(w);
    world_fail_over(w, NULL, 0);
    EXPECT(w, "dead letter 0 to dlq, intent 4 after 0, attempts 1, rejected\n");
    world_settle_with(w, 'A', (struct mailbox_settlement){.kind = SETTLE_REJECT, .count = 1, .epoch = 1});
    EXPECT(w, "settled already\n");
    dead_lettered(w, 4, ERR_OK);
    EXPECT(w, "dead batch 1\n");
}

STORY(deadletter, more_dead_letters_than_may_be_in_flight_are_sent_later, inherited(100, 0)) {
    world_clear_trace(w);
    for (uint64_t i = 4; i < 4 + MAILBOX_DEAD_LETTERS_MAX; i++)
        dead_lettered(w, i, ERR_OK);
    for (uint64_t i = 4 + MAILBOX_DEAD_LETTERS_MAX; i < 104; i++)
        dead_lettered(w, i, ERR_OK);
    cr_expect(eq(u64, world_stats(w).dead, 100));
}

STORY(deadletter, a_purge_includes_dying_messages, dying(0, "dlq", 1)) {
    world_settle(w, 'A', SETTLE_REJECT, 0, 1, 0);
    mailbox_purge(w->leader, &w->fx);
    world_run(w);
    dead_lettered(w, w->intent, ERR_OK);
    cr_expect(eq(u64, world_stats(w).purged, 1));
    cr_expect(eq(u64, world_stats(w).dead, 0));
}
