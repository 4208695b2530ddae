// SPDX-License-Identifier: Apache-2.0
/* Priorities, a message's own time to live, ids, back-off, pause, and long backlogs. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>
#include <string.h>

#include "mailbox/dispatcher.h"
#include "world.h"

#define ID(text) .id = {text, sizeof(text) - 1}

STORY(priority, the_highest_comes_first_also_after_a_restart, JOBS(.settings = {.priorities = 3})) {
    PUBLISH(w, {0}, {.priority = 1}, {.priority = 2}, {0});
    PUBLISH(w, {.priority = 255});
    world_restart(w);
    world_clear_trace(w);
    world_attach(w, 'A', 5);
    EXPECT(w, "ready 1: 5\nA gets 2 #1 attempt 1\nA gets 4 #1 attempt 1\nA gets 1 #1 attempt 1\n"
              "A gets 0 #1 attempt 1\nA gets 3 #1 attempt 1\n");
}

STORY(priority, it_does_nothing_without_the_setting, JOBS()) {
    world_attach(w, 'A', 5);
    PUBLISH(w, {ID("a")}, {ID("a"), .priority = 9});
    EXPECT(w, "receipt j/1 at 0\nA gets 0-1\n");
}

STORY(ttl, a_message_expires_anywhere_in_the_queue, JOBS(.settings = {.ttl = 9 * USEC_S})) {
    PUBLISH(w, {0}, {.ttl = 2 * USEC_S}, {.ttl = ATTRIBUTE_US_MAX});
    PUBLISH(w, {.ttl = USEC_S});
    world_wait(w, USEC_S);
    cr_expect(eq(u64, world_stats(w).expired, 1));
    world_restart(w);
    world_wait(w, USEC_S);
    cr_expect(eq(u64, world_stats(w).expired, 2));
    world_wait(w, 7 * USEC_S);
    cr_expect(eq(u64, world_stats(w).expired, 4));
}

STORY(ttl, dispatch_skips_what_has_just_expired, JOBS()) {
    world_attach(w, 'A', 1);
    PUBLISH(w, {0}, {0}, {.ttl = 5000}, {.ttl = 5001}, {0});
    world_clear_trace(w);
    w->now += 5000;
    world_credit(w, 'A', 9);
    EXPECT(w, "A gets 1\nA gets 3-4\n");
}

Test(ttl, ordered_delivery_goes_on_while_messages_keep_expiring) {
    for (enum dispatch dispatch = DISPATCH_KEY; dispatch <= DISPATCH_EXCLUSIVE; dispatch++) {
        struct world *w = JOBS(.settings = {.dispatch = dispatch});
        world_attach(w, 'A', 1);
        PUBLISH(w, {0}, {.ttl = 1000}, {.ttl = 2000}, {.ttl = 3000});
        w->manual_commit = true;
        world_wait(w, 2000);
        world_clear_trace(w);
        world_credit(w, 'A', 1);
        world_wait(w, 0);
        EXPECT(w, "A gets 3 after a commit\n");
        world_close(w);
    }
}

STORY(ttl, it_starts_when_a_delayed_message_is_due, JOBS()) {
    PUBLISH(w, {.delay = 5 * USEC_S, .ttl = 100 * USEC_S});
    world_wait(w, 105 * USEC_S - 1);
    cr_expect(eq(u64, world_stats(w).ready, 1));
    world_wait(w, 1);
    cr_expect(eq(u64, world_stats(w).expired, 1));
}

STORY(ttl, it_ends_a_back_off, JOBS(.settings = {.retry_min = 60 * USEC_S, .retry_max = 60 * USEC_S})) {
    world_attach(w, 'A', 2);
    PUBLISH(w, {.ttl = USEC_S}, {.ttl = USEC_S});
    world_settle(w, 'A', SETTLE_NACK, 0, 1, 0);
    world_wait(w, 2 * USEC_S);
    cr_expect(eq(u64, world_stats(w).expired, 1));
    world_settle(w, 'A', SETTLE_NACK, 1, 1, 0);
    world_wait(w, 0);
    cr_expect(eq(u64, world_stats(w).expired, 2));
}

STORY(ttl, zero_reaches_only_a_waiting_consumer, JOBS(.settings = {.ttl_zero = true})) {
    struct consumer_id a = world_consumer('A');
    PUBLISH(w, {0});
    cr_expect(eq(u64, world_stats(w).expired, 1));
    world_attach(w, 'A', 0);
    mailbox_total_credit(w->leader, &a, "default", 1, 0);
    PUBLISH(w, {0}, {0});
    world_wait(w, 20000); /* its gateway lends the credit */
    world_credit(w, 'A', 1);
    world_turn(w);
    cr_expect(eq(u64, world_stats(w).leased, 1));
    cr_expect(eq(u64, world_stats(w).expired, 2));
}

STORY(ids, an_id_is_stored_once_in_its_window, JOBS(.settings = {.dedup_window = 10 * USEC_S})) {
    PUBLISH(w, {ID("a")}, {ID("a")}, {0}, {ID("b")});
    mailbox_purge(w->leader, &w->fx);
    world_wait(w, 9 * USEC_S);
    world_restart(w);
    PUBLISH(w, {ID("a"), .delay = 5});
    PUBLISH(w, {ID("b")}, {ID("c")});
    w->sequence--; /* a retry */
    PUBLISH(w, {ID("b")}, {ID("c")});
    world_wait(w, USEC_S);
    PUBLISH(w, {ID("a")}, {ID("c")});
    EXPECT(w, "receipt j/1 at 0 -1\nreceipt j/2 at 3 -0\nreceipt j/3 at 3 -0\nreceipt j/3 again\nreceipt j/4 "
              "at 4 -1\n");
}

STORY(ids, a_duplicate_waits_for_the_commit_of_the_original,
      JOBS(.manual_commit = true, .settings = {.dedup_window = USEC_S})) {
    PUBLISH(w, {ID("a")});
    PUBLISH(w, {ID("a")});
    EXPECT(w, "");
    world_commit(w, 9);
    EXPECT(w, "receipt j/1 at 0\nreceipt j/2 at 1 -0\n");
}

STORY(ids, a_refused_id_is_not_remembered, JOBS(.settings = {.dedup_window = USEC_S, .max_messages = 1})) {
    PUBLISH(w, {ID("a")}, {ID("b")});
    PUBLISH(w, {ID("a")});
    PUBLISH(w, {ID("a")});
    EXPECT(w, "refused j/1 FULL\nreceipt j/2 at 0\nreceipt j/3 at 1 -0\n");
}

static void publish_ids(struct world *w, uint32_t thousands) {
    enum { COUNT = 1000 };
    static struct batch_attributes messages[COUNT];
    static uint32_t ids[COUNT];
    for (uint32_t i = 0; i < thousands * COUNT; i++) {
        ids[i % COUNT] = i;
        messages[i % COUNT].id = (struct batch_string){(const char *)&ids[i % COUNT], sizeof *ids};
        if (i % COUNT == COUNT - 1)
            world_publish_with(w, messages, COUNT);
    }
    world_clear_trace(w);
}

STORY(ids, a_million_are_no_limit_and_are_freed, JOBS(.settings = {.dedup_window = USEC_S})) {
    publish_ids(w, 1000);
    PUBLISH(w, {ID("new")});
    PUBLISH(w, {ID("\0\0\0\0")});
    PUBLISH(w, {ID("new")});
    EXPECT(w, "receipt j/1001 at 1000000\nreceipt j/1002 at 1000001 -0\nreceipt j/1003 at 1000001 -0\n");
    cr_expect(gt(sz, mailbox_memory(w->follower), 40000000));
    world_wait(w, 12 * USEC_S);
    cr_expect(lt(sz, mailbox_memory(w->follower), MIB));
}

#define DEFAULT_WINDOW WORLD(.level = RELEASE_LEVEL, .settings = {.drops_repeats = true})

STORY(ids, the_default_window_knows_exact_repeats_for_two_minutes, DEFAULT_WINDOW) {
    PUBLISH(w, {ID("a")}, {ID("a")}, {ID("a"), .priority = 1});
    world_wait(w, 119 * USEC_S);
    world_restart(w);
    PUBLISH(w, {ID("a")});
    world_wait(w, USEC_S);
    PUBLISH(w, {ID("a")});
    EXPECT(w, "receipt j/1 at 0 -1\nreceipt j/2 at 2 -0\nreceipt j/3 at 2\n");
}

static struct id_hash numbered(uint64_t n) {
    return (struct id_hash){batch_key_hash(&n, sizeof n), n};
}

Test(ids, the_table_knows_exactly_its_ids_while_it_grows_and_shrinks) {
    struct ids ids = {0};
    uint64_t first = 0, end = 0;
    for (uint64_t step = 0; step < 400; step++) {
        uint64_t dice = numbered(step).low;
        for (uint64_t added = dice % 700; added--; end++) {
            size_t before = ids_memory(&ids);
            ids_add(&ids, numbered(end), (int64_t)end + 1);
            cr_assert(ids_memory(&ids) <= before + before / 50 + 2 * KIB, "the memory grows smoothly");
        }
        const uint64_t forgotten[] = {
            0, 0, 0, 1, ids.count / 9, ids.count / 2, ids.count - ids.count / 40, ids.count};
        uint64_t count = forgotten[dice / 700 % (step % 5 ? 5 : 8)];
        count = count < ids.count ? count : ids.count;
        ids_forget(&ids, count);
        first += count;
        uint64_t wrong = 0;
        for (uint64_t n = first > 50 ? first - 50 : 0; n < end + 50; n++)
            wrong += ids_has(&ids, numbered(n), 0) != (first <= n && n < end);
        cr_assert(eq(u64, wrong, 0), "step %d", (int)step);
        cr_assert(ids_memory(&ids) <= ids.count * 200 + 3 * KIB);
    }
    ids_free(&ids);
}

STORY(ids, an_unused_partition_writes_its_defaults_only_with_its_first_message,
      WORLD(.level = RELEASE_LEVEL)) {
    size_t entries = w->log_count;
    w->settings.drops_repeats = true;
    w->settings.ack_timeout = QUEUE_ACK_TIMEOUT_US;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_turn(w);
    cr_expect(eq(sz, w->log_count, entries));
    PUBLISH(w, {ID("a")});
    PUBLISH(w, {ID("a")});
    EXPECT(w, "receipt j/1 at 0\nreceipt j/2 at 1 -0\n");
    cr_expect(settings_equal(&w->follower->ledger.settings, &w->settings));
}

STORY(ids, a_checkpoint_is_read_in_steps, DEFAULT_WINDOW) {
    struct ledger_reader reader = {0};
    struct ledger read;
    publish_ids(w, 1);
    world_wait(w, USEC_S);
    PUBLISH(w, {ID("later")});
    struct encoder written = {0}, again = {0};
    ledger_write(&w->follower->ledger, &written);
    struct decoder d = decoder_of(written.data, written.size);
    for (size_t before = 0; reader.stage < READ_DONE; before = reader.ledger.ids.count) {
        ledger_read_step(&reader, d, 100);
        cr_assert(le(sz, reader.ledger.ids.count, before + 100));
    }
    cr_assert(ledger_read_finish(&reader, &read, &d));
    ledger_write(&read, &again);
    cr_assert(again.size == written.size && memcmp(again.data, written.data, again.size) == 0);
    ledger_free(&read);
    encoder_free(&written);
    encoder_free(&again);
}

STORY(ids, the_default_window_forgets_its_oldest_if_memory_is_short, DEFAULT_WINDOW) {
    publish_ids(w, 300);
    PUBLISH(w, {ID("newest")});
    size_t before = mailbox_id_memory(w->follower);
    w->pressure.memory_half_full = true;
    world_turn(w);
    cr_expect(lt(sz, mailbox_id_memory(w->follower), before));
    cr_expect(gt(sz, mailbox_id_memory(w->follower), 2 * MIB));
    w->pressure.memory_full = true;
    world_turn(w);
    cr_expect(lt(sz, mailbox_id_memory(w->follower), 4 * KIB));
    w->pressure = (struct mailbox_pressure){0};
    world_clear_trace(w);
    PUBLISH(w, {ID("newest")}, {ID("\0\0\0\0")});
    EXPECT(w, "receipt j/302 at 300001 -0\n");
}

STORY(retries, the_wait_doubles_up_to_its_maximum,
      JOBS(.settings = {.retry_min = USEC_S, .retry_max = 3 * USEC_S})) {
    const usec_t waits[] = {USEC_S, 2 * USEC_S, 3 * USEC_S, 3 * USEC_S};
    PUBLISH(w, {0});
    world_attach(w, 'A', 1);
    for (uint32_t i = 0; i < 4; i++) {
        world_settle(w, 'A', SETTLE_NACK, 0, 1, i);
        world_wait(w, waits[i] - 1);
        cr_expect(eq(u64, world_stats(w).delayed, 1));
        world_wait(w, waits[i] / 10 + 1);
        cr_expect(eq(u64, world_stats(w).ready, 1));
        world_credit(w, 'A', 1);
    }
    world_settle(w, 'A', SETTLE_RELEASE, 0, 1, 4);
    cr_expect(eq(u64, world_stats(w).ready, 1));
}

STORY(retries, many_delays_stop_first_deliveries_and_take_a_new_leader_several_turns,
      JOBS(.settings = {.retry_min = 60 * USEC_S, .retry_max = 60 * USEC_S})) {
    const uint32_t count = MAILBOX_RETRY_RUNS_MAX + 100;
    struct mailbox_settlement *nacks = calloc(count, sizeof *nacks);
    struct consumer_id a = world_consumer('A');
    world_publish_next(w, count / 2);
    world_publish_next(w, count / 2 + 2);
    world_attach(w, 'A', count + 1);
    for (uint32_t i = 0; i < count; i++)
        nacks[i] =
            (struct mailbox_settlement){.kind = SETTLE_NACK, .first_offset = i, .count = 1, .epoch = 1};
    mailbox_settle(w->leader, (struct mailbox_origin){0}, &a, "default", nacks, count, w->now, &w->fx);
    free(nacks);
    world_turn(w);
    world_credit(w, 'A', 1);
    cr_expect(eq(str, (char *)world_stats(w).reason, "retry-limit"));
    cr_expect(world_stats(w).wait == STATE_RETRY_LIMIT);
    size_t memory = mailbox_memory(w->leader);
    world_restart(w);
    cr_expect(lt(sz, mailbox_memory(w->leader), memory / 2));
    world_clear_trace(w);
    world_settle_with(w, 'A', (struct mailbox_settlement){.first_offset = count, .count = 1, .epoch = 1});
    EXPECT(w, "settled done\n");
    world_wait(w, 2 * USEC_S);
    cr_expect(eq(u64, world_stats(w).delayed, count));
    cr_expect(eq(u64, world_stats(w).ready, 1));
}

STORY(pause, only_deliveries_stop, JOBS()) {
    mailbox_pause(w->leader, (const char *[]){"default"}, 1, w->now, &w->fx);
    world_attach(w, 'A', 9);
    PUBLISH(w, {.ttl = 1000}, {0});
    world_wait(w, 1000);
    cr_expect(eq(str, (char *)world_stats(w).reason, "paused"));
    cr_expect(eq(u64, world_stats(w).expired, 1));
    EXPECT(w, "receipt j/1 at 0\n");
    mailbox_pause(w->leader, NULL, 0, w->now, &w->fx);
    world_run(w);
    EXPECT(w, "A gets 1\n");
}

STORY(ready, limits_count_only_waiting_bodies,
      JOBS(.payload = 100,
           .settings = {.limit_ready = true, .max_bytes = 200, .overflow = OVERFLOW_DROP_OLDEST})) {
    uint64_t purged;
    world_attach(w, 'A', 1);
    PUBLISH(w, {0}, {0}, {0}, {0}, {0});
    cr_expect(eq(u64, world_stats(w).dropped, 2));
    cr_expect(eq(int, mailbox_purge_ready(w->leader, "default", &purged, w->now, &w->fx), ERR_OK));
    cr_expect(eq(u64, purged, 2));
    world_settle(w, 'A', SETTLE_NACK, 0, 1, 0);
    cr_expect(eq(u64, world_stats(w).ready, 1));
}

/* Stores bodies of 0 to 9 bytes in one batch, and 300 single ones of 10 bytes. */
static void fill_and_restart(struct world *w) {
    struct batch_builder b = {0};
    for (size_t size = 0; size < 10; size++)
        batch_add(&b, NULL, 0, NULL, 0, "123456789", size);
    batch_finish(&b, &(struct producer_id){{'p'}}, 1, 0, 0, 0);
    world_publish_bytes(w, b.data, b.size);
    batch_builder_free(&b);
    w->payload = 10;
    for (int i = 0; i < 300; i++)
        PUBLISH(w, {0});
    world_upgrade(w);
    world_wait(w, 2000000);
}

static uint64_t dropped_under(struct world *w, uint64_t cap) {
    w->settings.max_bytes = cap;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_run(w);
    for (int i = 0; i < 5; i++) {
        world_wait(w, 1000000);
        world_turn(w);
    }
    return world_stats(w).dropped;
}

STORY(ready, a_late_cap_counts_only_bodies,
      WORLD(.level = RELEASE_LEVEL, .settings = {.limit_ready = true, .overflow = OVERFLOW_DROP_OLDEST})) {
    fill_and_restart(w);
    cr_expect(eq(u64, dropped_under(w, 3045), 0));
    cr_expect(eq(u64, dropped_under(w, 3017), 8));
    cr_expect(eq(sz, w->reads, 0));
}

STORY(ready, a_late_cap_waits_for_sizes_that_the_checkpoint_lacks,
      JOBS(.settings = {.limit_ready = true, .overflow = OVERFLOW_DROP_OLDEST})) {
    w->stored_level = STORED_JOBS;
    fill_and_restart(w);
    w->unreadable = true;
    cr_expect(eq(u64, dropped_under(w, 3017), 0));
    w->unreadable = false;
    cr_expect(eq(u64, dropped_under(w, 3017), 8));
    world_restart(w);
    cr_expect(eq(u64, dropped_under(w, 3009), 9));
}

/* After a reply, the consumer does not report the message to the next leader, which may not know the drop. */
STORY(ready, the_ack_of_a_dropped_message_waits_for_the_drop,
      JOBS(.settings = {.max_messages = 2,
                        .overflow = OVERFLOW_DROP_OLDEST,
                        .dead_letter = "dead",
                        .dead_letter_on = DEAD_LETTER_ON_OVERFLOW})) {
    world_attach(w, 'A', 2);
    PUBLISH(w, {0}, {0});
    w->manual_commit = true;
    PUBLISH(w, {0});
    world_commit(w, 1);
    world_clear_trace(w);
    world_ack(w, 'A', 0, 1);
    EXPECT(w, "");
    world_commit(w, 1);
    EXPECT(w, "settled already\n");
}

STORY(ready, a_held_message_leaves_room, JOBS(.settings = {.limit_ready = true, .max_messages = 1})) {
    world_attach(w, 'A', 1);
    for (int i = 0; i < 3; i++)
        PUBLISH(w, {0});
    EXPECT(w, "receipt j/1 at 0\nA gets 0\nreceipt j/2 at 1\nready 1: 1\nrefused j/3 FULL\n");
}

STORY(memory, it_falls_with_the_entry_that_settles_a_backlog, JOBS()) {
    for (int i = 0; i < 10000; i++)
        world_publish_next(w, 1);
    cr_expect(ge(sz, mailbox_memory(w->follower), 320000));
    cr_expect(lt(sz, mailbox_memory(w->follower), 330000));
    mailbox_purge(w->leader, &w->fx);
    world_run(w);
    cr_expect(lt(sz, mailbox_memory(w->follower), 10000));
}

STORY(memory, closed_producers_make_room_for_new_ones, JOBS()) {
    for (uint32_t i = 0; i < MAILBOX_PRODUCERS_MAX + 2000; i++) {
        struct producer_id id = {{'p'}};
        put_u32(id.bytes + 1, i);
        world_publish_as(w, id, 1, 0, 1, 0);
        mailbox_producer_ended(w->leader, &id, w->now, &w->fx);
        world_publish_as(w, id, 1, 0, 1, 0); /* a late copy */
    }
    cr_expect(eq(u64, world_stats(w).published, MAILBOX_PRODUCERS_MAX + 2000));
    world_wait(w, 62 * USEC_S);
    cr_expect(lt(sz, mailbox_memory(w->leader), 3 * MIB));
}

STORY(ready, an_ack_that_waits_for_a_drop_is_answered_when_the_lead_ends,
      JOBS(.settings = {.max_messages = 2,
                        .overflow = OVERFLOW_DROP_OLDEST,
                        .dead_letter = "dead",
                        .dead_letter_on = DEAD_LETTER_ON_EXPIRED})) {
    struct consumer_id id = world_consumer('A');
    struct mailbox_settlement ack = {.kind = SETTLE_ACK, .count = 1, .epoch = w->epoch};
    world_attach(w, 'A', 2);
    PUBLISH(w, {0}, {0});
    world_publish_next(w, 1); /* No turn follows, so the drop is not proposed. */
    world_clear_trace(w);
    mailbox_settle(w->leader, (struct mailbox_origin){2, 1}, &id, "default", &ack, 1, w->now, &w->fx);
    mailbox_unlead(w->leader, &w->fx);
    world_run(w);
    EXPECT(w, "settled unknown\n");
}
