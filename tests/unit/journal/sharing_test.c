// SPDX-License-Identifier: Apache-2.0
/* Batches of many partitions that end with the same bytes. */
#include <criterion/criterion.h>

#include "base/shared.h"
#include "journal/format.h"
#include "journal/holes.h"
#include "journal/internal.h"
#include "journal/store.h"
#include "rig.h"
#include "tests/world/story.h"

enum {
    COPIES = 40,
    TAIL_BYTES = 50000,
    BYTES = BODY_HEAD_BYTES + TAIL_BYTES,
    SHARED_BYTES = (COPIES - 1) * TAIL_BYTES,
    SEGMENT_BYTES = 1 << 20,
    OTHER = 1000 /* a partition without a copy */
};

static struct rig *start(bool allowed) {
    struct rig *r = rig_start();
    r->options.segment_bytes = SEGMENT_BYTES;
    r->shares = allowed;
    rig_reopen(r);
    rig_join_bodies(true);
    return r;
}

#define STORY(name) STORY_IN(struct rig, r, rig_end, sharing, name, start(true))

static void fan_out(struct rig *r, uint64_t first, uint64_t last) {
    for (uint64_t p = first; p <= last; p++)
        rig_entry(r, p, 1, 1, BYTES);
}

static void expect_copies(struct rig *r) {
    cr_assert_not(r->recovered.damaged);
    for (uint64_t p = 1; p <= COPIES; p++)
        cr_assert(rig_has(r, p, 1, 1, BYTES), "partition %d", (int)p);
}

static void expect_damage(struct rig *r) {
    struct journal_partition state;
    for (uint64_t p = 1; p <= COPIES; p++) {
        cr_assert(journal_get(r->journal, p, &state));
        cr_assert(!state.damaged && journal_is_hole(r->journal, p, 1), "partition %d", (int)p);
        cr_assert_eq(state.last_index, 1);
        struct journal_location at;
        struct body *body = NULL;
        enum err e = journal_locate(r->journal, p, 1, &at);
        cr_assert_eq(e == ERR_OK ? journal_read(r->journal, &at, &body) : e, ERR_DAMAGED);
    }
    cr_assert(journal_get(r->journal, OTHER, &state) && !state.damaged);
}

static struct journal_statistics statistics(const struct rig *r) {
    struct journal_statistics s;
    journal_statistics(r->journal, &s);
    return s;
}

static struct journal_location location(const struct rig *r, uint64_t partition) {
    struct journal_location at;
    cr_assert(journal_describe(r->journal, partition, 1, &at));
    return at;
}

static void damage_tail(struct rig *r) {
    char name[32];
    struct journal_location at = location(r, 1);
    store_name(at.segment, name);
    mem_disk_flip_at(r->disk, &(struct rng){.state = 1}, name, at.tail_offset + TAIL_BYTES / 2);
}

/* Leaves the head segment behind. */
static void move_on(struct rig *r) {
    struct body *filler = body_new(SEGMENT_BYTES);
    memset(filler->data, 0, filler->size);
    journal_write_entry(r->journal, OTHER, 1, 1, TYPE_BATCH, filler);
    body_drop(filler);
    rig_sync(r);
}

/* The tail is proven, and half of the copies are not. */
static void write_in_two_turns(struct rig *r) {
    rig_entry(r, OTHER, 1, 1, 10);
    fan_out(r, 1, COPIES / 2);
    rig_sync(r);
    fan_out(r, COPIES / 2 + 1, COPIES);
    rig_sync(r);
}

STORY(a_tail_is_written_once_and_found_through_the_seal) {
    fan_out(r, 1, COPIES);
    expect_copies(r);
    rig_sync(r);
    cr_assert_lt(statistics(r).written_bytes, TAIL_BYTES + COPIES * 140);
    move_on(r);
    journal_prove(r->journal);
    rig_reopen(r);
    expect_copies(r);
    cr_assert_eq(location(r, COPIES).bytes, BYTES);
    cr_assert_eq(journal_shared(r->journal), SHARED_BYTES);
}

STORY_IN(struct rig, r, rig_end, sharing, a_journal_shares_only_once_it_is_allowed_to, start(false)) {
    fan_out(r, 1, COPIES);
    rig_reopen(r);
    expect_copies(r);
    cr_assert(!r->journal->writer.shares);
    cr_assert_eq(journal_shared(r->journal), 0);
    journal_allow_sharing(r->journal);
    fan_out(r, OTHER, OTHER);
    rig_sync(r);
    for (int start = 0; start < 2; start++) { /* the first copies the records, and removes their segment */
        rig_close(r);
        cr_assert_eq(rig_open(r), ERR_OK);
        cr_assert(r->journal->writer.shares);
    }
}

STORY(a_tail_that_is_larger_than_a_segment_is_shared_too) {
    r->options.segment_bytes = JOURNAL_SEGMENT_BYTES_MIN;
    r->options.reserve_bytes = SEGMENT_BYTES;
    rig_reopen(r);
    fan_out(r, 1, COPIES);
    cr_assert_eq(journal_shared(r->journal), SHARED_BYTES);
    fan_out(r, COPIES + 1, OTHER);
    rig_reopen(r);
    for (uint64_t p = 1; p <= OTHER; p++)
        cr_assert(rig_has(r, p, 1, 1, BYTES));
}

STORY(reads_share_their_memory_and_return_it) {
    struct body *bodies[2];
    fan_out(r, 1, 2);
    rig_reopen(r);
    for (size_t i = 0; i < 2; i++) {
        struct journal_location at = location(r, i + 1);
        cr_assert_eq(journal_read(r->journal, &at, &bodies[i]), ERR_OK);
    }
    cr_assert(body_tail(bodies[0]) && body_tail(bodies[0]) == body_tail(bodies[1]));
    body_drop(bodies[0]);
    body_drop(bodies[1]);
    cr_assert_eq(journal_cached(r->journal), TAIL_BYTES);
    journal_reclaim(r->journal);
    journal_reclaim(r->journal);
    cr_assert_eq(journal_cached(r->journal), 0);
}

STORY(recovery_copies_a_proven_tail_once_for_the_unproven_copies) {
    write_in_two_turns(r);
    rig_reopen(r);
    cr_assert_eq(r->recovered.rewritten_bytes,
                 record_space(TAIL_BYTES) + COPIES / 2 * record_space(JOINED_BYTES));
    expect_copies(r);
    rig_reopen(r);
    expect_copies(r);
}

STORY(recovery_needs_no_space_for_that_on_a_full_disk) {
    write_in_two_turns(r);
    rig_abandon(r);
    mem_disk_delete(r->disk, "spare");
    mem_disk_limit(r->disk, mem_disk_used(r->disk) + TAIL_BYTES / 2);
    r->options.reserve_bytes = 4096;
    cr_assert_eq(rig_open(r), ERR_OK);
    cr_assert_eq(r->recovered.rewritten_bytes, 0);
    expect_copies(r);
}

STORY(recovery_finds_a_damaged_tail_in_all_its_partitions) {
    write_in_two_turns(r);
    damage_tail(r);
    for (int i = 0; i < 3; i++) {
        rig_reopen(r);
        expect_damage(r);
    }
}

STORY(reclaiming_finds_it_too) {
    fan_out(r, 1, COPIES);
    move_on(r);
    damage_tail(r);
    rig_reclaim(r, NULL, NULL);
    for (uint64_t p = 1; p <= COPIES; p++)
        cr_assert_eq(journal_locate(r->journal, p, 1, &(struct journal_location){0}), ERR_DAMAGED);
}

STORY(a_repair_relies_neither_on_the_damaged_tail_nor_on_its_cache) {
    write_in_two_turns(r);
    expect_copies(r);
    damage_tail(r);
    journal_write_damage(r->journal, 1, 1);
    cr_assert_not(rig_has(r, 2, 1, 1, BYTES));
    journal_write_truncate(r->journal, 1, 0);
    fan_out(r, 1, 1);
    rig_sync(r);
    cr_assert(rig_has(r, 1, 1, 1, BYTES));
}

STORY(reclaiming_moves_each_tail_once_into_smaller_segments) {
    enum { TAILS = 4 };
    for (uint64_t p = 1; p <= COPIES; p++)
        for (uint64_t i = 0; i < TAILS; i++)
            rig_entry(r, p, 1, i + 1, BYTES + i);
    rig_sync(r);
    journal_prove(r->journal);
    r->options.segment_bytes = 65536;
    rig_reopen(r);
    uint32_t before = location(r, 1).segment;
    rig_reclaim(r, NULL, NULL);
    cr_assert_neq(location(r, 1).segment, before);
    cr_assert_lt(statistics(r).moved_bytes, (TAILS + 1) * TAIL_BYTES);
    cr_assert_eq(journal_cached(r->journal), 0);
    rig_reopen(r);
    expect_copies(r);
}

STORY(the_last_copy_keeps_the_tail) {
    fan_out(r, 1, COPIES);
    move_on(r);
    for (uint64_t p = 1; p < COPIES; p++)
        journal_write_drop(r->journal, p, 1);
    cr_assert_eq(statistics(r).live_bytes, SEGMENT_BYTES + TAIL_BYTES + JOINED_BYTES);
    rig_reclaim(r, NULL, NULL);
    rig_reopen(r);
    cr_assert(rig_has(r, COPIES, 1, 1, BYTES));
    journal_mark_dead(r->journal, COPIES, 1);
    cr_assert_eq(statistics(r).live_bytes, SEGMENT_BYTES);
}

STORY(every_live_copy_counts_as_used_space) {
    fan_out(r, 1, COPIES);
    rig_sync(r);
    mem_disk_limit(r->disk, mem_disk_used(r->disk) + SHARED_BYTES + 1000);
    journal_measure(r->journal);
    rig_sync(r);
    cr_assert_eq(journal_space(r->journal), 1000);
    cr_assert(journal_full(r->journal));
    cr_assert_geq(journal_log_space(r->journal, 1), BYTES);
    journal_mark_dead(r->journal, 1, 1);
    journal_mark_dead(r->journal, 2, 1);
    cr_assert_not(journal_full(r->journal));
    journal_set_shared_by_others(r->journal, TAIL_BYTES);
    cr_assert(journal_full(r->journal));
}

STORY(a_snapshot_reuses_a_copy_and_counts_it_once) {
    fan_out(r, 1, COPIES);
    move_on(r);
    for (int installs = 0; installs < 2; installs++) {
        journal_stage_begin(r->journal, 1);
        cr_assert_eq(rig_stage(r, 1, 1, 1, BYTES), STAGED_FROM_LOG);
        rig_reclaim(r, NULL, NULL);
        cr_assert_eq(journal_shared(r->journal), SHARED_BYTES);
        struct journal_live live = {1, 1};
        struct journal_checkpoint c = {.base_index = 5, .base_epoch = 1, .live = &live, .live_count = 1};
        if (installs)
            cr_assert_eq(rig_install(r, 1, c), ERR_OK);
        else
            journal_stage_pause(r->journal, 1);
        cr_assert_eq(journal_shared(r->journal), SHARED_BYTES);
    }
    rig_reopen(r);
    expect_copies(r);
}
