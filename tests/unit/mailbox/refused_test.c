// SPDX-License-Identifier: Apache-2.0
/* reject-publish-dlx, and length limits that count waiting dead letters. In a trace, !N is a refused message.
 */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "world.h"

#define QUEUE(...)                                                                                           \
    WORLD(.level = RELEASE_LEVEL, .may_become_letter = true, .payload = 10,                                  \
          .settings = {.limit_ready = true,                                                                  \
                       .dead_letter = "dlq",                                                                 \
                       .dead_letter_on = DEAD_LETTER_ON_EXPIRED | DEAD_LETTER_ON_OVERFLOW,                   \
                       __VA_ARGS__})
#define FORWARDING(...) QUEUE(.forwards_refused = true, __VA_ARGS__)
#define LETTER(offsets) "dead letter " offsets " to dlq, attempts 0, overflow\n"

static void answer(struct world *w, enum err code) {
    mailbox_dead_lettered(w->leader, w->intent, 0, code, w->now, &w->fx);
    world_turn(w);
}

/* One batch with messages of these sizes. */
static void publish_sizes(struct world *w, const size_t *sizes, size_t count) {
    struct batch_builder b = {0};
    for (size_t i = 0; i < count; i++) {
        char *payload = calloc(1, sizes[i] + 1);
        cr_assert_eq(batch_add(&b, NULL, 0, NULL, 0, payload, sizes[i]), ERR_OK);
        free(payload);
    }
    batch_finish(&b, &(struct producer_id){{'j'}}, ++w->sequence, 0, 0, 0);
    world_publish_bytes(w, b.data, b.size);
    world_turn(w);
    batch_builder_free(&b);
}
#define SIZES(w, ...)                                                                                        \
    publish_sizes(w, (size_t[]){__VA_ARGS__}, sizeof((size_t[]){__VA_ARGS__}) / sizeof(size_t))

static bool has(struct world *w, const char *text) {
    bool found = w->trace_size && strstr(w->trace, text);
    world_clear_trace(w);
    return found;
}

STORY(refused, what_does_not_fit_becomes_a_dead_letter, FORWARDING(.max_messages = 2)) {
    PUBLISH(w, {0}, {0}, {0});
    EXPECT(w, "receipt j/1 at 0 !2\n" LETTER("2"));
    answer(w, ERR_OK);
    PUBLISH(w, {0}, {0});
    EXPECT(w, "receipt j/2 at 3 !0 !1\n" LETTER("3 4"));
    cr_expect(world_stats(w).ready == 2 && world_stats(w).dying == 2 && world_stats(w).dead == 1);
}

STORY(refused, a_small_message_fits_after_a_large_one, FORWARDING(.max_bytes = 100)) {
    SIZES(w, 60, 500, 30, 20, 10);
    EXPECT(w, "receipt j/1 at 0 !1 !3\n" LETTER("3 4"));
    cr_expect_eq(world_stats(w).ready, 3);
}

STORY(refused, waiting_ones_take_no_room, FORWARDING(.max_messages = 1, .keeps_unrouted = true)) {
    PUBLISH(w, {0}, {0}, {0});
    world_attach(w, 'A', 5);
    cr_expect_eq(world_stats(w).leased, 1);
    world_clear_trace(w);
    PUBLISH(w, {0});
    cr_expect(has(w, "receipt j/2 at 3\n"));
}

STORY(refused, without_a_limit_on_ready_messages_too,
      WORLD(.level = RELEASE_LEVEL, .may_become_letter = true,
            .settings = {.forwards_refused = true,
                         .max_messages = 1,
                         .dead_letter = "dlq",
                         .dead_letter_on = DEAD_LETTER_ON_OVERFLOW})) {
    PUBLISH(w, {0}, {0});
    EXPECT(w, "receipt j/1 at 0 !1\n" LETTER("1"));
    world_attach(w, 'A', 1);
    world_ack(w, 'A', 0, 1);
    world_clear_trace(w);
    PUBLISH(w, {0});
    cr_expect(has(w, "receipt j/2 at 2\n"));
}

STORY(refused, a_publisher_that_keeps_its_message_makes_no_letter, FORWARDING(.max_messages = 1)) {
    w->may_become_letter = false;
    PUBLISH(w, {0});
    PUBLISH(w, {0});
    cr_expect(has(w, "refused j/2"));
    cr_expect_eq(world_stats(w).published, 1);
}

STORY(refused, plain_reject_makes_no_letter, QUEUE(.max_messages = 1)) {
    PUBLISH(w, {0}, {0});
    cr_expect(has(w, "refused j/1"));
    cr_expect_eq(world_stats(w).published, 0);
}

STORY(refused, a_retry_makes_no_second_letter_and_is_not_confirmed, FORWARDING(.max_messages = 1)) {
    world_publish(w, 'p', 1, 0, 2);
    world_publish(w, 'q', 1, 0, 1);
    mailbox_purge(w->leader, &w->fx);
    world_turn(w);
    world_publish(w, 'p', 2, 1, 1);
    world_restart(w);
    world_clear_trace(w);
    world_publish(w, 'p', 1, 0, 2);
    world_publish(w, 'p', 2, 1, 1);
    EXPECT(w, "receipt p/1 perhaps again\nreceipt p/2 at 3 again\n");
    cr_expect_eq(world_stats(w).published, 4);
}

STORY(refused, a_new_leader_delivers_no_refused_message, FORWARDING(.max_messages = 1)) {
    w->manual_commit = true;
    world_publish(w, 'p', 1, 0, 3);
    world_commit(w, w->log_count - w->committed);
    w->manual_commit = false;
    world_fail_over(w, NULL, 0);
    world_turn(w);
    cr_expect(world_stats(w).ready == 1 && world_stats(w).dying == 2);
}

STORY(refused, the_id_of_a_refused_message_stays_free,
      FORWARDING(.max_messages = 1, .dedup_window = 60 * USEC_S)) {
    PUBLISH(w, {.id = {"a", 1}}, {.id = {"b", 1}}, {.id = {"a", 1}}, {.id = {"b", 1}});
    cr_expect(has(w, "receipt j/1 at 0 -2 !1 !3\n"));
    world_restart(w);
    world_attach(w, 'A', 1);
    world_clear_trace(w);
    PUBLISH(w, {.id = {"a", 1}}, {.id = {"b", 1}});
    cr_expect(has(w, "receipt j/2 at 3 -0\n"));
}

STORY(refused, a_dead_letter_dies_again_once, QUEUE(.ttl = USEC_S)) {
    struct world *full = WORLD(.name = "dlq", .level = RELEASE_LEVEL,
                               .settings = {.limit_ready = true,
                                            .forwards_refused = true,
                                            .max_messages = 1,
                                            .dead_letter = "last",
                                            .dead_letter_on = DEAD_LETTER_ON_OVERFLOW});
    PUBLISH(w, {0}, {0}, {0});
    world_wait(w, USEC_S);
    for (int i = 0; i < 2; i++) {
        world_publish_bytes(full, w->letter->data, w->letter->size);
        world_turn(full);
        cr_expect(has(full, "receipt"));
        cr_expect(world_stats(full).ready == 1 && world_stats(full).dying == 2);
    }
    world_close(full);
}

STORY(refused, beyond_the_bound_publishers_wait_unless_the_way_is_blocked, FORWARDING(.max_bytes = 100)) {
    SIZES(w, 100, 1 << 20);
    SIZES(w, 100);
    cr_expect_eq(world_stats(w).dying, 2);
    world_clear_trace(w);
    SIZES(w, 1);
    cr_expect(has(w, "refused j/3 BUSY"));
    answer(w, ERR_NOT_LEADER);
    SIZES(w, 1);
    cr_expect(has(w, "refused j/4 BUSY"));
    world_wait(w, USEC_S);
    answer(w, ERR_NOT_FOUND);
    SIZES(w, 1);
    cr_expect(has(w, "refused j/5 FULL"));
    world_attach(w, 'A', 1);
    SIZES(w, 1);
    cr_expect(has(w, "receipt j/6 at 3\n"));
}

STORY(refused, the_bound_counts_messages_in_flight, FORWARDING(.max_messages = 1)) {
    w->manual_commit = true;
    world_publish(w, 'p', 1, 0, 1);
    world_publish(w, 'p', 2, 1, MAILBOX_DYING_MAX);
    world_publish(w, 'p', 3, 2, 1);
    cr_expect(has(w, "refused p/3 BUSY"));
    world_commit(w, w->log_count - w->committed);
}

/* ---- at-least-once with reject-publish ---- */

/* Returns how many of ten messages are accepted, if each expires before the next one comes. */
static uint64_t accepted(struct world *w) {
    for (int i = 0; i < 10; i++) {
        PUBLISH(w, {.ttl = USEC_MS});
        world_wait(w, USEC_S);
    }
    return world_stats(w).published;
}

STORY(refused, waiting_letters_count_as_messages, QUEUE(.keeps_unrouted = true, .max_messages = 3)) {
    cr_expect_eq(accepted(w), 3);
    cr_expect(world_totals(w).full);
    answer(w, ERR_OK);
    cr_expect_eq(accepted(w), 4);
}

STORY(refused, waiting_letters_count_as_bytes, QUEUE(.keeps_unrouted = true, .max_bytes = 35)) {
    cr_expect_eq(accepted(w), 3);
    world_restart(w);
    cr_expect_eq(accepted(w), 3);
}

STORY(refused, they_do_not_count_without_at_least_once, QUEUE(.max_messages = 3)) {
    cr_expect_eq(accepted(w), 10);
}

STORY(refused, they_do_not_count_with_drop_head,
      QUEUE(.keeps_unrouted = true, .max_messages = 3, .overflow = OVERFLOW_DROP_OLDEST)) {
    cr_expect_eq(accepted(w), 10);
}

STORY(refused, they_hold_back_other_letters_only_at_a_dead_end,
      QUEUE(.keeps_unrouted = true, .max_messages = 1)) {
    cr_expect_eq(accepted(w), 1);
    answer(w, ERR_FULL);
    world_clear_trace(w);
    world_publish_bytes(w, w->letter->data, w->letter->size);
    cr_expect(has(w, "BUSY"));
    world_wait(w, USEC_S);
    answer(w, ERR_BUSY); /* as from a mailbox that waits for this one */
    world_publish_bytes(w, w->letter->data, w->letter->size);
    cr_expect_eq(world_stats(w).published, 2);
}
