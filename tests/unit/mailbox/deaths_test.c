// SPDX-License-Identifier: Apache-2.0
/* Dead letters with a history, through exchanges, and in cycles. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

#include "model/exchanges.h"
#include "world.h"

enum { ALL_REASONS = DEAD_LETTER_ON_EXPIRED | DEAD_LETTER_ON_OVERFLOW };

static void answer(struct world *w, uint32_t copy, enum err code) {
    mailbox_dead_lettered(w->leader, w->intent, copy, code, w->now, &w->fx);
    world_turn(w);
}

static void reject(struct world *w, uint64_t first, uint32_t count) {
    world_attach(w, 'A', count);
    world_clear_trace(w);
    world_settle(w, 'A', SETTLE_REJECT, first, count, 0);
}

static void bind(struct exchanges *x, const char *mailbox) {
    struct exchange_change c = {.action = EXCHANGE_BIND, .exchange = "amq.fanout"};
    name_copy(c.binding.mailbox, mailbox);
    cr_assert(eq(int, exchanges_change(x, &c, NULL), ERR_OK));
}

STORY(deaths, a_cycle_counts_in_the_history, JOBS(.settings = {.dead_letter = "jobs"})) {
    struct batch_message m;
    struct batch_attributes a;
    struct batch_death death;
    PUBLISH(w, {.priority = 3, .ttl = USEC_S, .id = {"a", 1}});
    for (uint64_t offset = 0; offset < 3; offset++) {
        reject(w, offset, 1);
        world_publish_bytes(w, w->letter->data, w->letter->size);
        answer(w, 0, ERR_OK);
    }
    struct batch_cursor cursor = batch_messages(w->letter->data, w->letter->size);
    cr_assert(batch_next(&cursor, &m) && attributes_read(m.attributes, &a) && deaths_next(&a.deaths, &death));
    cr_expect(a.priority == 3 && a.ttl == 0 && a.id.size == 0 && a.deaths.size == 0);
    cr_expect(death.count == 3 && death.reason == DEAD_LETTER_REJECTED && death.ttl == USEC_S);
    cr_expect(eq(int, m.headers, 7));
    cr_expect(eq(chr, world_header(&m, "mailroom-dead-id").data[0], 'a'));
    cr_expect(eq(chr, world_header(&m, "mailroom-dead-offset").data[0], '2'));
}

STORY(deaths, a_cycle_without_a_consumer_ends,
      JOBS(.settings = {.dead_letter = "wait", .dead_letter_on = ALL_REASONS, .ttl = USEC_S})) {
    struct encoder history = {0};
    deaths_append(&history, &(struct batch_death){.reason = DEAD_LETTER_REJECTED, .mailbox = {"work", 4}});
    size_t rejected = history.size;
    deaths_append(&history, &(struct batch_death){.reason = DEAD_LETTER_EXPIRED, .mailbox = {"wait", 4}});
    const char *list = (const char *)history.data;
    PUBLISH(w, {.deaths = {list + rejected, history.size - rejected}}, {.unattended = 64},
            {.deaths = {list, history.size}});
    world_wait(w, USEC_S);
    EXPECT(w, "receipt j/1 at 0\nunroutable\ndead letter 2 to wait, attempts 0, expired\n");
    cr_expect(eq(u64, world_stats(w).dropped, 2));
    encoder_free(&history);
}

STORY(deaths, overflowed_messages_take_no_room_while_they_die,
      JOBS(.settings = {.dead_letter = "dlq",
                        .dead_letter_on = ALL_REASONS,
                        .max_messages = 2,
                        .overflow = OVERFLOW_DROP_OLDEST})) {
    PUBLISH(w, {0}, {0});
    PUBLISH(w, {0}, {0});
    PUBLISH(w, {0});
    EXPECT(w, "receipt j/1 at 0\nreceipt j/2 at 2\ndead letter 0 1 to dlq, attempts 0, overflow\n"
              "receipt j/3 at 4\ndead letter 2 to dlq, attempts 0, overflow\n");
    cr_expect(eq(u64, world_stats(w).dying, 3));
    cr_expect(eq(u64, world_stats(w).ready, 2));
}

STORY(deaths, a_full_cycle_moves, JOBS(.settings = {.dead_letter = "jobs", .max_messages = 1})) {
    PUBLISH(w, {0});
    reject(w, 0, 1);
    PUBLISH(w, {0});
    cr_expect(eq(u64, world_stats(w).published, 1));
    w->pressure.memory_full = true;
    world_publish_bytes(w, w->letter->data, w->letter->size);
    cr_expect(eq(u64, world_stats(w).published, 2));
}

STORY(deaths, a_small_target_takes_a_batch_in_parts, JOBS(.settings = {.dead_letter = "dlq"})) {
    struct world *target = JOBS(.settings = {.max_messages = 2});
    const uint64_t stored[] = {2, 4, 5, 5};
    PUBLISH(w, {0}, {0}, {0}, {0}, {0});
    reject(w, 0, 5);
    for (size_t i = 0; i < 4; i++) {
        world_publish_bytes(target, w->letter->data, w->letter->size);
        world_publish_bytes(target, w->letter->data, w->letter->size);
        cr_expect(eq(u64, world_stats(target).published, stored[i]));
        cr_expect(eq(int, strstr(target->trace, "receipt") != NULL, stored[i] == 5));
        mailbox_purge(target->leader, &target->fx);
        world_run(target);
        world_restart(target);
    }
    world_close(target);
}

STORY(deaths, targets_stay_as_routed_unless_they_are_deleted,
      JOBS(.settings = {.dead_letter_exchange = "amq.fanout"})) {
    struct exchanges x = {0};
    bind(&x, "a");
    bind(&x, "b");
    PUBLISH(w, {0});
    reject(w, 0, 1);
    EXPECT(w, "settled done\n"); /* the table is not known yet */
    w->exchanges = &x;
    world_wait(w, USEC_S);
    world_clear_trace(w);
    bind(&x, "c");
    world_restart(w);
    EXPECT(w, "dead letter 0 to a, attempts 1, rejected\ndead letter 0 to b, attempts 1, rejected\n");
    answer(w, 0, ERR_OK);
    answer(w, 1, ERR_NOT_FOUND);
    world_wait(w, USEC_S);
    EXPECT(w, "dead letter 0 to b, attempts 1, rejected\n");
    exchanges_forget(&x, "b");
    answer(w, 1, ERR_NOT_FOUND);
    cr_expect(eq(u64, world_stats(w).dead, 1));
    exchanges_free(&x);
}

STORY(deaths, dying_messages_of_both_releases_follow_a_corrected_setting,
      WORLD(.level = RELEASE_LEVEL, .settings = {.dead_letter = "dlq"})) {
    PUBLISH(w, {0});
    world_old_reject(w, 0, 0);
    world_fail_over(w, NULL, 0);
    answer(w, 0, ERR_NOT_FOUND);
    PUBLISH(w, {0});
    reject(w, 1, 1);
    answer(w, 0, ERR_NOT_FOUND);
    world_clear_trace(w);
    name_copy(w->settings.dead_letter, "right");
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_turn(w);
    EXPECT(w, "dead letter 0 1 to right, attempts 1, rejected\n");
}

/* If the cancellation is lost, the first would be sent again and pass as a duplicate. */
STORY(deaths, no_intent_overtakes_one_whose_cancellation_is_in_flight,
      JOBS(.settings = {.dead_letter = "old"})) {
    PUBLISH(w, {0}, {0});
    reject(w, 0, 1);
    answer(w, 0, ERR_FULL);
    reject(w, 1, 1);
    w->manual_commit = true;
    name_copy(w->settings.dead_letter, "new");
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_turn(w);
    EXPECT(w, "settled done\n");
}
