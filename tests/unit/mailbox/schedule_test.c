// SPDX-License-Identifier: Apache-2.0
/* Delayed messages: promotion and merging. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>

#include "base/rng.h"
#include "world.h"

/* Checks that the log promotes nothing early, twice or out of order. Returns how many messages it promotes.
 */
static uint64_t promoted(const struct world *w, uint64_t *accepted) {
    struct due last = {0};
    uint64_t count = 0;
    *accepted = 0;
    for (size_t i = 0; i < w->committed; i++) {
        const struct body *body = w->log[i].body;
        struct batch_header h;
        if (w->log[i].type != ENTRY_BATCH)
            continue;
        batch_read_header(body->data, &h);
        *accepted += h.flags == BATCH_FLAG_SCHEDULED ? h.count : 0;
        struct batch_cursor cursor = batch_messages(body->data, body->size);
        for (struct batch_message m; h.flags == BATCH_FLAG_MOVED && batch_next(&cursor, &m); count++) {
            struct due due = message_due(&h, 0, &m);
            if (due.time > h.stamp || !due_before(last, due) || m.payload.size != w->payload)
                cr_fatal("message %llu is promoted wrongly", (unsigned long long)due.number);
            last = due;
        }
    }
    return count;
}

STORY(schedule, a_message_gets_its_offset_when_it_is_due, JOBS()) {
    PUBLISH(w, {.delay = 2 * USEC_S}, {.due = w->now + WORLD_STAMP + USEC_S});
    PUBLISH(w, {0});
    EXPECT(w, "receipt j/1\nreceipt j/2 at 0\n");
    cr_expect(eq(i64, world_totals(w).next_due, w->now + WORLD_STAMP + USEC_S));
    world_wait(w, USEC_S - 1);
    cr_expect(eq(u64, world_totals(w).scheduled, 2));
    cr_expect(eq(u64, world_stats(w).published, 1));
    world_wait(w, 1);
    cr_expect(eq(u64, world_stats(w).ready, 2));
    world_restart(w);
    world_wait(w, USEC_S);
    cr_expect(eq(u64, world_stats(w).ready, 3));
    cr_expect(eq(u64, world_totals(w).scheduled, 0));
}

STORY(schedule, a_past_time_is_now_and_a_far_one_is_refused, JOBS()) {
    PUBLISH(w, {.due = 1});
    PUBLISH(w, {.due = INT64_MAX});
    EXPECT(w, "receipt j/1\nrefused j/2 INVALID\n");
    cr_expect(eq(u64, world_stats(w).ready, 1));
}

STORY(schedule, it_works_without_a_log, JOBS(.settings = {.durability = DURABILITY_NONE})) {
    for (int i = 200; i > 0; i--)
        PUBLISH(w, {.delay = i * USEC_S});
    world_wait(w, 150 * USEC_S);
    cr_expect(eq(u64, world_stats(w).ready, 150));
    cr_expect(eq(sz, w->reads, 0));
}

STORY(schedule, scheduled_messages_take_room_until_a_purge, JOBS(.settings = {.max_messages = 2})) {
    PUBLISH(w, {.delay = USEC_S}, {.delay = USEC_S});
    PUBLISH(w, {0});
    mailbox_purge(w->leader, &w->fx);
    world_wait(w, 2 * USEC_S);
    PUBLISH(w, {0}, {0});
    PUBLISH(w, {.delay = USEC_S});
    EXPECT(w, "receipt j/1\nrefused j/2 FULL\nreceipt j/3 at 0\nrefused j/4 FULL\n");
}

STORY(schedule, with_drop_oldest_they_take_room_once_they_are_due,
      JOBS(.settings = {.max_messages = 2, .overflow = OVERFLOW_DROP_OLDEST})) {
    PUBLISH(w, {.delay = USEC_S}, {.delay = USEC_S});
    PUBLISH(w, {0}, {0});
    PUBLISH(w, {.delay = USEC_S});
    EXPECT(w, "receipt j/1\nreceipt j/2 at 0\nreceipt j/3\n");
    cr_expect(eq(u64, world_stats(w).dropped, 0));
    world_wait(w, 2 * USEC_S);
    cr_expect(eq(u64, world_stats(w).dropped, 3));
    cr_expect(eq(u64, world_stats(w).ready, 2));
}

STORY(schedule, a_purge_includes_batches_in_flight_but_not_later_ones, JOBS(.manual_commit = true)) {
    PUBLISH(w, {.delay = 1}, {.delay = 1});
    mailbox_purge(w->leader, &w->fx);
    PUBLISH(w, {.delay = 1});
    w->manual_commit = false;
    world_wait(w, USEC_S);
    cr_expect(eq(u64, world_stats(w).published, 1));
}

STORY(schedule, a_time_follows_corrections_of_the_clock, WORLD(.level = RELEASE_LEVEL)) {
    PUBLISH(w, {.due = w->now + WORLD_STAMP + 600 * USEC_S});
    w->clock_step = 590 * USEC_S;
    world_wait(w, 10 * USEC_S);
    cr_expect(eq(u64, world_stats(w).ready, 1));
    w->clock_step = 0;
    world_turn(w);
    PUBLISH(w, {.due = w->now + WORLD_STAMP + USEC_S});
    world_wait(w, USEC_S - 1);
    cr_expect(eq(u64, world_stats(w).ready, 1));
    world_wait(w, 1);
    cr_expect(eq(u64, world_stats(w).ready, 2));
}

STORY(schedule, without_memory_promotion_only_keeps_consumers_busy, JOBS(.payload = 100000)) {
    for (int i = 0; i < 30; i++)
        PUBLISH(w, {.delay = USEC_S});
    w->pressure.memory_full = true;
    world_wait(w, 2 * USEC_S);
    cr_expect(eq(u64, world_stats(w).ready, 11));
    world_attach(w, 'A', 5);
    world_ack(w, 'A', 0, 5);
    cr_expect(eq(u64, world_stats(w).published, 16));
}

STORY(schedule, an_unreadable_batch_holds_later_ones_back_until_it_is_given_up, JOBS(.unreadable = true)) {
    PUBLISH(w, {.delay = USEC_S});
    uint64_t index = w->log_count;
    world_restart(w);
    PUBLISH(w, {.delay = USEC_S});
    world_wait(w, 2 * USEC_S);
    cr_expect(eq(u64, world_stats(w).ready, 0));
    cr_expect(lt(sz, w->reads, 30));
    mailbox_lose(w->leader, index, &w->fx);
    world_turn(w);
    EXPECT(w, "receipt j/1\nreceipt j/2\nscheduled lost\n");
    cr_expect(eq(u64, world_stats(w).ready, 1));
}

STORY(schedule, single_messages_are_merged_into_few_batches, JOBS(.payload = 100)) {
    struct rng rng = {1};
    uint64_t accepted;
    size_t live;
    for (int i = 0; i < 10000; i++)
        PUBLISH(w, {.delay = 10 * USEC_S + (usec_t)rng_below(&rng, USEC_S)});
    free(mailbox_live(w->follower, &live));
    cr_expect(lt(sz, live, 150));
    world_restart(w);
    w->reads = 0;
    world_wait(w, 12 * USEC_S);
    cr_expect(eq(u64, promoted(w, &accepted), 10000));
    cr_expect(eq(sz, w->reads, live));
}

Test(schedule, random_delays_survive_changes_of_the_leader) {
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct world *w = JOBS(.payload = 200, .manual_commit = true);
        struct rng rng = {seed};
        struct batch_attributes messages[4];
        uint64_t accepted;
        for (int step = 0; step < 6000; step++) {
            for (size_t i = 0; i < 4; i++)
                messages[i] =
                    (struct batch_attributes){.delay = 1 + (usec_t)rng_below(&rng, 100000 << 2 * seed)};
            world_publish_with(w, messages, 1 + rng_below(&rng, 4));
            world_commit(w, rng_below(&rng, 4));
            w->unreadable = rng_below(&rng, 10) == 0;
            world_wait(w, (usec_t)rng_below(&rng, 1000));
            if (rng_below(&rng, 300) == 0)
                world_restart(w);
        }
        w->manual_commit = w->unreadable = false;
        world_wait(w, 30 * USEC_S);
        uint64_t count = promoted(w, &accepted);
        cr_expect(eq(u64, count, accepted), "seed %d", (int)seed);
        cr_expect(gt(u64, count, 10000));
        world_close(w);
    }
}
