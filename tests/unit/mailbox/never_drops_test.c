// SPDX-License-Identifier: Apache-2.0
/* A publisher can ask the leader to refuse a batch that would push out a message. */
#include <criterion/criterion.h>
#include <string.h>

#include "world.h"

#define DROPPING(...)                                                                                        \
    WORLD(.level = RELEASE_LEVEL, .never_drops = true, .payload = 1000,                                      \
          .settings = {.overflow = OVERFLOW_DROP_OLDEST, __VA_ARGS__})

static bool takes(struct world *w, unsigned count) {
    world_turn(w);
    world_clear_trace(w);
    world_publish_next(w, count);
    return !w->trace_size || !strstr(w->trace, "refused");
}

STORY(never_drops, batches_in_flight_count, DROPPING(.max_messages = 5)) {
    cr_expect(takes(w, 1));
    w->manual_commit = true;
    cr_expect(takes(w, 3));
    cr_expect(!takes(w, 2));
    cr_expect(takes(w, 1));
    w->manual_commit = false;
    world_turn(w);
    cr_expect_eq(world_stats(w).dropped, 0);
    w->never_drops = false;
    cr_expect(takes(w, 1));
    cr_expect_eq(world_stats(w).dropped, 1);
}

STORY(never_drops, held_messages_count_if_the_limit_counts_them, DROPPING(.max_messages = 5)) {
    cr_expect(takes(w, 5));
    world_attach(w, 'A', 5);
    cr_expect(!takes(w, 1));
}

STORY(never_drops, a_limit_on_ready_bytes_counts_those_that_will_be_ready,
      DROPPING(.max_bytes = 5500, .limit_ready = true)) {
    cr_expect(takes(w, 5));
    world_attach(w, 'A', 5);
    world_settle_with(
        w, 'A', (struct mailbox_settlement){.kind = SETTLE_NACK, .count = 1, .epoch = 1, .delay = USEC_S});
    PUBLISH(w, {.delay = USEC_S});
    cr_expect(takes(w, 3));
    cr_expect(!takes(w, 1));
    world_wait(w, 2 * USEC_S);
    cr_expect_eq(world_stats(w).ready, 5);
    cr_expect_eq(world_stats(w).dropped, 0);
}

STORY(never_drops, a_new_leader_refuses_too, DROPPING(.max_bytes = 5000, .limit_ready = true)) {
    cr_expect(takes(w, 4));
    world_restart(w);
    cr_expect(!takes(w, 2));
    world_wait(w, USEC_S);
    cr_expect(takes(w, 1));
}

STORY(never_drops, without_subscriptions_retention_is_the_limit,
      DROPPING(.no_default = true, .retain_bytes = 10000)) {
    cr_expect(takes(w, 5));
    cr_expect(!takes(w, 5));
    cr_expect(takes(w, 1));
}
