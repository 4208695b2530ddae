// SPDX-License-Identifier: Apache-2.0
/* Restored batches: stored once by their numbers, and settled as the backup says. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "proto/batch_parts.h"
#include "world.h"

#define SAFE(...) WORLD(.level = RELEASE_LEVEL, __VA_ARGS__)

/* Messages after + 1 .. last, of which "default" has settled `count` from number `first` on. */
static struct batch_builder restored(uint64_t after, uint64_t last, uint64_t first, uint64_t count,
                                     const struct batch_attributes *a) {
    struct batch_builder b = {0};
    struct encoder list = {0};
    for (uint64_t n = after; n < last; n++)
        batch_add_with(&b, a, "k", 1, NULL, 0, "body", 4);
    for (int i = 0; count && i < 2; i++) {
        encode_varint(&list, first);
        encode_varint(&list, count);
        encode_string(&list, i ? "default" : "deleted");
    }
    batch_append_settled(&b, list.data, list.size);
    batch_finish(&b, &(struct producer_id){{'b'}}, last, after, WORLD_STAMP,
                 BATCH_FLAG_RESTORED | BATCH_FLAG_ANY_ID);
    encoder_free(&list);
    return b;
}

static void restore(struct world *w, struct batch_builder b) {
    cr_assert(eq(int, batch_check(b.data, b.size, NULL), ERR_OK));
    world_publish_bytes(w, b.data, b.size);
    world_turn(w);
    batch_builder_free(&b);
}

static void expect_counts(struct world *w, uint64_t ready, uint64_t acked) {
    cr_expect(eq(u64, world_stats(w).ready, ready));
    cr_expect(eq(u64, world_stats(w).acked, acked));
    cr_expect(eq(u64, world_stats(w).published, ready + acked));
    world_clear_trace(w);
}

STORY(restore, a_waiting_consumer_gets_only_what_was_not_settled, SAFE()) {
    world_attach(w, 'A', 10);
    restore(w, restored(0, 5, 2, 3, NULL));
    cr_expect(eq(u64, world_stats(w).leased, 2));
    cr_expect(eq(u64, world_stats(w).delivered, 2));
    cr_expect(eq(u64, world_stats(w).acked, 3));
    world_clear_trace(w);
}

STORY(restore, another_attempt_with_other_batches_stores_only_the_rest, SAFE()) {
    restore(w, restored(0, 4, 3, 2, NULL));
    world_restart(w);
    world_wait(w, (usec_t)30 * 86400 * USEC_S);
    restore(w, restored(0, 2, 0, 0, NULL));
    restore(w, restored(2, 8, 3, 4, NULL));
    expect_counts(w, 4, 4);
    struct settler names[MAILBOX_SUBSCRIPTIONS_MAX];
    for (uint64_t offset = 0; offset < 8; offset++)
        cr_expect(eq(sz, mailbox_settled_by(w->leader, offset, names), offset >= 2 && offset < 6));
}

/* Of six messages, 2 to 4 are rewound, 3 is also settled, and 5 is history. */
static void restore_replays(struct world *w) {
    static const struct {
        uint64_t first, count;
        const char *name;
    } items[] = {
        {2, 3, "rewind:default"}, {3, 1, "default"}, {5, 1, "history:default"}, {1, 6, "rewind:deleted"}};
    struct batch_builder b = {0};
    struct encoder list = {0};
    for (int n = 0; n < 6; n++)
        batch_add_with(&b, NULL, "k", 1, NULL, 0, "body", 4);
    for (size_t i = 0; i < sizeof items / sizeof *items; i++) {
        encode_varint(&list, items[i].first);
        encode_varint(&list, items[i].count);
        encode_string(&list, items[i].name);
    }
    batch_append_settled(&b, list.data, list.size);
    batch_finish(&b, &(struct producer_id){{'b'}}, 6, 0, WORLD_STAMP,
                 BATCH_FLAG_RESTORED | BATCH_FLAG_ANY_ID);
    encoder_free(&list);
    restore(w, b);
    world_wait(w, 2 * USEC_S);
}

STORY(restore, replayed_messages_do_not_expire,
      SAFE(.settings = {.dispatch = DISPATCH_KEY, .max_bytes = 1000, .ttl = USEC_S})) {
    restore_replays(w);
    cr_expect(eq(u64, world_stats(w).expired, 2));
    cr_expect(eq(u64, world_stats(w).ready, 3));
    cr_expect(eq(u64, world_stats(w).replaying, 2));
    world_restart(w);
    world_wait(w, 60 * USEC_S);
    cr_expect(eq(u64, world_stats(w).ready, 3));
    world_clear_trace(w);
}

STORY(restore, a_log_of_level_9_ignores_replays, JOBS(.stored_level = 9, .settings = {.ttl = USEC_S})) {
    restore_replays(w);
    cr_expect(eq(u64, world_stats(w).expired, 5));
    world_clear_trace(w);
}

STORY(restore, a_gap_is_refused, SAFE()) {
    restore(w, restored(2, 4, 0, 0, NULL));
    restore(w, restored(0, 1, 0, 0, NULL));
    restore(w, restored(2, 4, 0, 0, NULL));
    expect_counts(w, 1, 0);
}

STORY(restore, limits_and_known_ids_leave_nothing_out,
      SAFE(.settings = {.max_messages = 2, .dedup_window = USEC_S})) {
    restore(w, restored(0, 5, 0, 0, &(struct batch_attributes){.id = {"same", 4}}));
    expect_counts(w, 5, 0);
}

STORY(restore, a_batch_that_is_settled_as_a_whole_ends_at_once,
      SAFE(.settings = {.dispatch = DISPATCH_KEY, .max_bytes = 1000, .ttl = USEC_S})) {
    restore(w, restored(0, 3, 1, 3, &(struct batch_attributes){.ttl = 5}));
    world_wait(w, 2 * USEC_S);
    expect_counts(w, 0, 3);
    cr_expect(eq(u64, world_totals(w).bytes, 0));
}

STORY(restore, scheduled_messages_are_stored_once, SAFE()) {
    const struct batch_attributes later = {.due = WORLD_STAMP + 100 * USEC_S};
    restore(w, restored(0, 2, 0, 0, &later));
    restore(w, restored(0, 3, 0, 0, &later));
    cr_expect(eq(u64, world_totals(w).scheduled, 3));
    world_wait(w, 101 * USEC_S);
    expect_counts(w, 3, 0);
}

Test(restore, a_list_must_name_messages_of_its_batch) {
    struct batch_builder wrong[] = {restored(2, 4, 2, 1, NULL), restored(2, 4, 4, 2, NULL),
                                    restored(2, 4, 3, UINT64_MAX, NULL),
                                    restored(2, 4, 3, 1, &(struct batch_attributes){.delay = 1})};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        cr_expect(eq(int, batch_check(wrong[i].data, wrong[i].size, NULL), ERR_INVALID), "batch %zu", i);
        batch_builder_free(&wrong[i]);
    }
}

/* ---- streams ---- */

#define STREAM WORLD(.level = RELEASE_LEVEL, .settings = {.stream = true, .no_default = true})

/* The offsets [first, end), each a microsecond after the previous one. */
static struct batch_builder placed(uint64_t after, uint64_t first, uint64_t end, int64_t time) {
    struct batch_builder b = {0};
    struct encoder parts = {0};
    for (uint64_t offset = first; offset < end; offset++) {
        batch_add(&b, "k", 1, NULL, 0, "body", 4);
        batch_part_encode(&parts, &(struct batch_part){0, 1, offset > first, true}, 0);
    }
    batch_append_settled(&b, parts.data, parts.size);
    batch_append_settled(&b, NULL, 0);
    batch_finish_placed(&b, &(struct producer_id){{'b'}}, end, after, time);
    encoder_free(&parts);
    return b;
}

static void expect_next(struct world *w, uint64_t offset) {
    cr_expect(eq(u64, world_totals(w).next_offset, offset));
    world_clear_trace(w);
}

STORY(restore, a_stream_gets_gaps_and_times_across_a_restart, STREAM) {
    restore(w, placed(0, 10, 13, 100));
    world_restart(w);
    restore(w, placed(0, 10, 13, 100));
    restore(w, placed(13, 50, 52, 200));
    restore(w, placed(52, 70, 70, 0));
    cr_expect(eq(u64, mailbox_seek(w->leader, 102).offset, 10));
    cr_expect(eq(u64, mailbox_seek(w->leader, 103).offset, 50));
    world_publish_next(w, 1);
    expect_next(w, 71);
}

STORY(restore, an_uncommitted_publish_ends_the_restore_of_a_stream, STREAM) {
    restore(w, placed(0, 0, 3, 100));
    w->manual_commit = true;
    world_publish_next(w, 1);
    restore(w, placed(3, 50, 52, 200));
    world_commit(w, 100);
    expect_next(w, 4);
}

STORY(restore, a_stream_refuses_overlaps_the_future_and_messages_without_a_place, STREAM) {
    restore(w, placed(0, 0, 3, 100));
    restore(w, placed(0, 2, 5, 200));
    restore(w, placed(3, 3, 5, 2 * WORLD_STAMP));
    restore(w, restored(3, 5, 0, 0, NULL));
    expect_next(w, 3);
}

STORY(restore, the_times_of_a_stream_never_fall, STREAM) {
    restore(w, placed(0, 0, 1, 100));
    restore(w, placed(1, 1, 3, 5));
    cr_expect(eq(u64, mailbox_seek(w->leader, 101).offset, 1));
    expect_next(w, 3);
}

STORY(restore, only_a_stream_takes_offsets, WORLD(.level = RELEASE_LEVEL)) {
    restore(w, placed(0, 5, 6, 100));
    expect_next(w, 0);
}

Test(restore, offsets_and_times_have_bounds) {
    const int64_t limit = (int64_t)1 << BATCH_PLACED_BITS;
    struct batch_builder wrong[] = {placed(0, limit - 1, limit, 1), placed(0, 0, 2, limit - 1),
                                    placed(0, 0, 1, -1), placed(3, 2, 5, 1), placed(3, 3, 3, 1)};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        cr_expect(eq(int, batch_check(wrong[i].data, wrong[i].size, NULL), ERR_INVALID), "%zu", i);
        batch_builder_free(&wrong[i]);
    }
}
