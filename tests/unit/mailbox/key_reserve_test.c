// SPDX-License-Identifier: Apache-2.0
/* Under a key limit, the last tenth of a mailbox's limits is for keys with short queues. */
#include <string.h>

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "world.h"

#define LIMITED(...)          JOBS(.may_become_letter = true, .settings = {.key_limit = 4, __VA_ARGS__})
#define TAKES(key, count)     cr_assert(eq(uint, flood(w, key), count))
#define ANSWERS(keys, answer) cr_assert(strstr(publish(w, keys), answer) != NULL, "%s", w->trace)

static struct batch_attributes attributes; /* of the next messages */
static uint8_t flags;                      /* of the next batches */

/* One batch with a message for each letter, which is its key; '-': no key. Returns the trace. */
static const char *publish(struct world *w, const char *keys) {
    static const char payload[4096];
    struct batch_builder b = {0};
    for (; *keys; keys++)
        batch_add_with(&b, &attributes, keys, *keys != '-', NULL, 0, payload, w->payload);
    batch_finish(&b, &(struct producer_id){{'j'}}, ++w->sequence, 0, 0, flags);
    world_clear_trace(w);
    world_publish_bytes(w, b.data, b.size);
    batch_builder_free(&b);
    world_turn(w);
    return w->trace_size ? w->trace : "";
}

/* Publishes single messages until one is refused, or 1,000 are stored. Returns how many were stored. */
static unsigned flood(struct world *w, const char *key) {
    unsigned count = 0;
    while (count < 1000 && !strstr(publish(w, key), "refused"))
        count++;
    return count;
}

STORY(key_reserve, a_flood_gets_nine_tenths_and_each_further_one_half_of_the_rest,
      LIMITED(.max_messages = 100)) {
    TAKES("a", 90);
    cr_assert(world_totals(w).full);
    TAKES("b", 5);
    TAKES("-", 3);
    ANSWERS("cd", "receipt");
    TAKES("e", 0);
    cr_assert(eq(u64, world_totals(w).messages, 100));
}

STORY(key_reserve, the_refusal_ends_when_jobs_are_done, LIMITED(.max_messages = 100)) {
    TAKES("a", 90);
    world_attach(w, 'A', 4);
    TAKES("a", 0); /* jobs that run count too */
    world_ack(w, 'A', 0, 4);
    cr_assert(not(world_totals(w).full));
    TAKES("a", 4);
}

STORY(key_reserve, a_refusal_names_the_first_message_of_a_long_key, LIMITED(.max_messages = 20)) {
    ANSWERS("aaaaaaaaaaaaaaaaabaca", "FULL last 18");
    ANSWERS("aaaaaaaaaaaaaaaaab", "receipt"); /* the refused batch has left no trace */
    ANSWERS("ca", "FULL last 1");
    ANSWERS("cd", "receipt");
}

STORY(key_reserve, batches_in_flight_count_for_their_own_keys, LIMITED(.max_messages = 100)) {
    w->manual_commit = true;
    TAKES("a", 90);
    TAKES("b", 5);
    world_commit(w, SIZE_MAX);
    TAKES("c", 3);
}

STORY(key_reserve, a_tenant_that_is_served_goes_on_for_ever, LIMITED(.max_messages = 100)) {
    TAKES("a", 90);
    world_attach(w, 'A', 1000);
    for (uint64_t offset = 90; offset < 150; offset++) {
        ANSWERS("b", "receipt");
        world_ack(w, 'A', offset, 1);
    }
    TAKES("a", 0);
}

STORY(key_reserve, large_messages_leave_a_tenth_of_the_bytes, LIMITED(.max_bytes = 100000)) {
    w->payload = 10;
    for (int i = 0; i < 100; i++) /* more messages than the flood will have */
        ANSWERS("b", "receipt");
    w->payload = 4000;
    cr_assert(flood(w, "a") > 0);
    w->payload = 10;
    flood(w, "a");
    uint64_t bytes = world_totals(w).bytes;
    cr_assert(bytes > 89000 && bytes <= 90000, "%llu", (unsigned long long)bytes);
    cr_assert(flood(w, "c") > 20);
    w->payload = 2000;
    ANSWERS("d", "receipt");
}

STORY(key_reserve, a_first_message_may_take_the_whole_limit, LIMITED(.max_bytes = 4200)) {
    w->payload = 4000;
    TAKES("a", 1);
}

STORY(key_reserve, a_limit_below_ten_has_no_reserve, LIMITED(.max_messages = 9)) {
    TAKES("a", 9);
}

STORY(key_reserve, each_partition_has_its_own, LIMITED(.max_messages = 40, .partitions = 4)) {
    TAKES("a", 9);
    TAKES("b", 1);
}

STORY(key_reserve, only_a_key_limit_has_one, JOBS(.settings = {.ordered_keys = true, .max_messages = 100})) {
    TAKES("a", 100);
}

STORY(key_reserve, drop_oldest_refuses_nothing,
      LIMITED(.max_messages = 100, .overflow = OVERFLOW_DROP_OLDEST)) {
    TAKES("a", 1000);
}

STORY(key_reserve, a_flood_of_scheduled_messages_stops_too, LIMITED(.max_messages = 100)) {
    attributes.delay = 3600 * USEC_S;
    TAKES("a", 90);
    attributes.delay = 0;
    TAKES("b", 5);
}

STORY(key_reserve, a_short_key_can_schedule_beside_a_flood, LIMITED(.max_messages = 100)) {
    TAKES("a", 90);
    attributes.delay = 3600 * USEC_S;
    TAKES("a", 0);
    TAKES("b", 5);
}

STORY(key_reserve, the_slowest_subscription_decides, LIMITED(.max_messages = 100)) {
    mailbox_subscribe(w->leader, "audit", FROM_NEW, 0, 1, &w->fx);
    world_turn(w);
    TAKES("a", 90);
    world_attach(w, 'A', 1000);
    for (uint64_t offset = 0; offset < 90; offset++)
        world_ack(w, 'A', offset, 1);
    cr_assert(eq(u64, world_stats(w).acked, 90));
    TAKES("a", 0);
    TAKES("b", 5);
}

STORY(key_reserve, a_new_leader_first_counts_the_keys, LIMITED(.max_messages = 100)) {
    TAKES("a", 90);
    world_attach(w, 'A', 1);
    world_fail_over(w, (uint64_t[]){1}, 1);
    ANSWERS("a", "BUSY");
    world_wait(w, 2 * USEC_S);
    ANSWERS("a", "FULL");
    TAKES("b", 5);
}

STORY(key_reserve, dead_letters_may_use_it, LIMITED(.max_messages = 10)) {
    TAKES("a", 9);
    flags = BATCH_FLAG_DEAD_LETTER;
    TAKES("a", 1);
}

STORY(key_reserve, only_the_long_keys_messages_become_dead_letters,
      LIMITED(.max_messages = 20, .limit_ready = true, .forwards_refused = true, .dead_letter = "dlq",
              .dead_letter_on = DEAD_LETTER_ON_OVERFLOW)) {
    ANSWERS("aaaaaaaaaaaaaaaaa", "receipt");
    ANSWERS("aaba", "at 17 !1 !3");
    cr_assert(eq(u64, world_stats(w).ready, 19));
}
