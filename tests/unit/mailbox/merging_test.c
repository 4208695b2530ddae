// SPDX-License-Identifier: Apache-2.0
/* Retained batches are merged, and their messages stay as they were. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>
#include <string.h>

#include "mailbox/dispatcher.h"
#include "proto/batch_parts.h"
#include "world.h"

enum { HISTORY = 3000, STEP = 4 };

#define DAY         (86400 * USEC_S)
#define LATEST(...) WORLD(.level = RELEASE_LEVEL, .payload = 10, .settings = {__VA_ARGS__})
#define STREAM      LATEST(.stream = true, .no_default = true)

static size_t batches(const struct world *w) {
    return w->follower->ledger.batches.count - w->follower->ledger.batches.dead;
}

/* One each millisecond. Returns the log time of the first. */
static int64_t publish_singly(struct world *w, unsigned count, int64_t ttl) {
    int64_t first = w->now + WORLD_STAMP;
    for (unsigned i = 0; i < count; i++) {
        PUBLISH(w, {.priority = i % 2, .ttl = ttl});
        world_wait(w, USEC_MS);
    }
    return first;
}

static void finish(struct world *w) {
    for (unsigned i = 0; i < 100; i++) {
        world_wait(w, 1);
        world_turn(w);
    }
}

static void subscribe(struct world *w, enum subscription_from from, uint64_t value) {
    for (int tries = 0; !mailbox_subscribe(w->leader, "default", from, value, 0, &w->fx); tries++) {
        cr_assert(zero(int, tries));
        world_run(w);
    }
    world_run(w);
}

STORY(merging, writes_nothing_twice_while_memory_is_ample, STREAM) {
    w->pressure.memory_ample = true;
    publish_singly(w, HISTORY, 0);
    world_restart(w);
    finish(w);
    cr_expect(eq(sz, batches(w), HISTORY));
    w->pressure.memory_ample = false;
    publish_singly(w, HISTORY, 0);
    finish(w);
    cr_expect(batches(w) > HISTORY && batches(w) < HISTORY + HISTORY / 5, "only the new ones are merged");
}

STORY(merging, catches_up_when_a_follower_lacks_memory, STREAM) {
    w->pressure.memory_ample = true;
    publish_singly(w, HISTORY, 0);
    w->pressure.history_full = true;
    for (int i = 0; i < 10; i++)
        finish(w);
    cr_expect(lt(sz, batches(w), HISTORY / 5));
}

STORY(merging, messages_keep_offsets_times_and_bytes, STREAM) {
    int64_t first = publish_singly(w, HISTORY, 0);
    uint64_t offset = 0;
    world_restart(w);
    finish(w);
    cr_expect(lt(sz, batches(w), HISTORY / 5));
    for (struct mailbox_peeked run; mailbox_peek(w->leader, NULL, offset, &run) == ERR_OK && run.count;) {
        const struct body *body = w->log[run.index - 1].body;
        struct batch_cursor cursor = batch_messages(body->data, body->size);
        struct batch_attributes attributes;
        struct batch_message m;
        cr_assert(run.first == offset && mailbox_batch_live(w->leader, run.index));
        for (struct batch_parts p = batch_parts(body->data, body->size); batch_parts_next(&p); offset++) {
            cr_assert(batch_next(&cursor, &m) && attributes_read(m.attributes, &attributes));
            cr_assert(p.part.count == 1 && attributes.priority == offset % 2);
            cr_assert(eq(i64, p.part.stamp, first + (int64_t)offset * USEC_MS));
        }
        cr_assert(cursor.at == cursor.end);
    }
    cr_expect(eq(u64, offset, HISTORY));
}

STORY(merging, a_history_of_an_old_level_is_merged, LATEST(.no_default = true, .retain_time = DAY)) {
    w->stored_level = STORED_CLOCKS;
    w->pressure.held = true;
    publish_singly(w, HISTORY, 0);
    cr_assert(eq(sz, batches(w), HISTORY));
    w->pressure.held = false;
    world_upgrade(w);
    finish(w);
    cr_expect(lt(sz, batches(w), 5));
}

STORY(merging, unsettled_messages_join_their_neighbours_later, LATEST(.retain_time = DAY)) {
    publish_singly(w, HISTORY, 0);
    cr_expect(eq(sz, batches(w), HISTORY));
    world_attach(w, 'A', HISTORY);
    for (uint64_t i = 0; i < HISTORY; i += 4)
        world_ack(w, 'A', i + 1, 3);
    cr_expect(lt(sz, batches(w), HISTORY * 3 / 4));
    world_ack(w, 'A', 0, HISTORY);
    finish(w);
    cr_expect(lt(sz, batches(w), 5));
}

STORY(merging, an_idle_subscription_of_a_stream_costs_no_memory, STREAM) {
    subscribe(w, FROM_NEW, 0);
    world_attach(w, 'A', 10);
    publish_singly(w, HISTORY, 0);
    cr_expect(lt(sz, batches(w), HISTORY / 5));
    world_ack(w, 'A', 0, 10);
    cr_expect(eq(u64, world_stats(w).ready, HISTORY - 10));
    cr_expect(eq(u64, world_totals(w).messages, HISTORY - 10));
}

STORY(merging, a_subscription_begins_at_its_time, STREAM) {
    int64_t first = publish_singly(w, HISTORY, 0);
    subscribe(w, FROM_TIME, (uint64_t)(first + 700 * USEC_MS));
    cr_expect(eq(u64, world_stats(w).ready, HISTORY - 700));
}

/* From STORED_REPLAYS on, the history of a new subscription does not expire. */
STORY(merging, each_message_expires_at_its_own_time,
      JOBS(.stored_level = 9, .settings = {.no_default = true, .retain_time = DAY})) {
    publish_singly(w, HISTORY, 2 * USEC_S);
    subscribe(w, FROM_FIRST, 0);
    world_attach(w, 'A', HISTORY);
    finish(w);
    cr_expect(lt(sz, batches(w), HISTORY / 5));
    cr_expect(eq(u64, world_stats(w).expired, 1001));
}

STORY(merging, a_short_ttl_only_delays_a_merge,
      LATEST(.no_default = true, .retain_time = DAY, .ttl = 100 * USEC_MS)) {
    publish_singly(w, HISTORY, 0);
    cr_expect(lt(sz, batches(w), HISTORY / 4));
}

STORY(merging, a_stream_keeps_its_newest_batch,
      LATEST(.stream = true, .no_default = true, .retain_bytes = 100)) {
    struct mailbox_stats stats;
    for (uint64_t i = 1; i <= 3; i++) {
        world_publish(w, 'p', i, i - 1, 20);
        world_wait(w, 0);
        mailbox_stats(w->leader, &stats);
        cr_expect_eq(stats.retained, 20);
    }
}

STORY(merging, retention_stays_close_to_its_limit, LATEST(.no_default = true, .retain_bytes = 100000)) {
    publish_singly(w, 2 * HISTORY, 0);
    cr_expect(gt(u64, w->leader->ledger.stored_messages, 2000));
    cr_expect(lt(u64, w->leader->ledger.stored_messages, 2 * HISTORY));
    cr_expect(le(u64, world_totals(w).stored_bytes, 100000));
}

STORY(merging, a_merge_is_void_after_a_purge, STREAM) {
    w->pressure.disk_full = true;
    publish_singly(w, HISTORY, 0);
    cr_expect(eq(sz, batches(w), HISTORY));
    w->pressure.disk_full = false;
    w->manual_commit = true;
    mailbox_purge(w->leader, &w->fx);
    finish(w);
    cr_expect(eq(u8, w->log[w->log_count - 1].type, ENTRY_BATCH));
    world_commit(w, HISTORY);
    cr_expect(zero(sz, batches(w)));
}

STORY(merging, a_lost_batch_is_not_retained, STREAM) {
    struct mailbox_peeked run;
    publish_singly(w, HISTORY, 0);
    mailbox_peek(w->leader, NULL, 0, &run);
    mailbox_lose(w->leader, run.index, &w->fx);
    world_run(w);
    cr_expect(eq(u64, world_totals(w).first_offset, run.count));
}

static void expect_live(const struct mailbox *m, const uint64_t *live, size_t count) {
    for (size_t i = 0; i <= count; i++)
        cr_assert(eq(u64, mailbox_live_from(m, i ? live[i - 1] + 1 : 0), i < count ? live[i] : 0));
}

STORY(merging, a_checkpoint_in_steps_has_the_batches_of_its_beginning,
      LATEST(.no_default = true, .priorities = 2, .limit_ready = true, .retain_time = USEC_S)) {
    w->leader->options.step = 1000;
    for (unsigned round = 0; round < 30; round++) {
        uint64_t live[HISTORY];
        size_t count = 0, wanted_count, more;
        w->pressure.disk_full = round % 2;
        publish_singly(w, 50 + round, 0);
        PUBLISH(w, {.delay = USEC_S});
        w->pressure.disk_full = false;
        struct encoder wanted = world_checkpoint(w->leader), e = {0};
        uint64_t *wanted_live = mailbox_live(w->leader, &wanted_count);
        expect_live(w->leader, wanted_live, wanted_count);
        cr_assert(mailbox_checkpoint_begin(w->leader, &e, STEP));
        for (bool done = false; !done; count += more) {
            publish_singly(w, round % 5 * 4, 0);
            mailbox_tidy(w->leader);
            done = mailbox_checkpoint_step(w->leader, &e, 1 + round % STEP, live + count, &more);
        }
        mailbox_checkpoint_end(w->leader);
        cr_assert(e.size == wanted.size && memcmp(e.data, wanted.data, e.size) == 0, "round %u", round);
        cr_assert(count == wanted_count && memcmp(live, wanted_live, count * sizeof *live) == 0);
        free(wanted_live);
        encoder_free(&wanted);
        encoder_free(&e);
    }
    cr_expect(gt(u64, w->leader->ledger.batches.merged.total, 10));
}

STORY(merging, a_read_for_a_byte_cap_may_end_after_the_merge,
      JOBS(.payload = 10, .settings = {.limit_ready = true, .no_default = true, .retain_time = DAY})) {
    w->stored_level = STORED_JOBS;
    w->pressure.held = true;
    publish_singly(w, HISTORY, 0);
    world_upgrade(w); /* The checkpoint has no sizes. */
    w->settings.max_bytes = 1 << 30;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_run(w);
    w->manual_commit = true;
    w->pressure.held = false;
    world_turn(w); /* proposes the merges */

    struct mailbox_effects reads = {0};
    mailbox_tick(w->leader, ++w->now, &reads);
    w->manual_commit = false;
    world_run(w);
    cr_assert(reads.count && reads.items[0].type == MAILBOX_READ);
    cr_assert(not(mailbox_batch_live(w->leader, reads.items[0].index)));
    w->fx = reads;
    finish(w);
    cr_expect(not(byte_count_is_due(w->leader->dispatcher)));
}
