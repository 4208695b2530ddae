// SPDX-License-Identifier: Apache-2.0
/* Staged batches: which records a snapshot reuses, and what survives an interruption. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "journal/format.h"
#include "rig.h"
#include "tests/world/story.h"

#define STORY(suite, name, open) STORY_IN(struct rig, r, rig_end, suite, name, open)

enum { COPIED = 1, NEIGHBOUR = 2, SMALL = 100, LARGE = 900, BATCHES_MAX = 40 };

static void stage(struct rig *r, uint64_t epoch, uint64_t from, uint64_t to, enum staged_source expected) {
    for (uint64_t i = from; i <= to; i++)
        cr_assert_eq(rig_stage(r, COPIED, epoch, i, SMALL), expected, "batch %lu", i);
}

/* Installs the batches of epoch 1, and reads them before and after a restart. */
static void install(struct rig *r, uint64_t from, uint64_t to) {
    struct journal_live live[BATCHES_MAX];
    struct journal_checkpoint c = {.base_index = to, .base_epoch = 1, .live = live};
    for (uint64_t i = from; i <= to; i++)
        live[c.live_count++] = (struct journal_live){i, 1};
    cr_assert_eq(rig_install(r, COPIED, c), ERR_OK);
    for (int start = 0; start < 2; start++) {
        rig_sync(r);
        rig_reclaim(r, NULL, NULL);
        for (uint64_t i = 1; i <= to; i++)
            cr_assert_eq(rig_has(r, COPIED, 1, i, SMALL), i >= from, "batch %lu", i);
        cr_assert_not(journal_has_staged(r->journal, COPIED));
        rig_reopen(r);
    }
}

/* A log of ten small batches, between the large ones of another partition. */
static struct rig *with_log(void) {
    struct rig *r = rig_start();
    for (uint64_t i = 1; i <= 10; i++) {
        rig_entry(r, COPIED, 1, i, SMALL);
        rig_entry(r, NEIGHBOUR, 1, i, LARGE);
    }
    rig_sync(r);
    journal_stage_begin(r->journal, COPIED);
    return r;
}

static struct journal_statistics reclaim(struct rig *r) {
    struct journal_statistics statistics;
    rig_sync(r);
    journal_prove(r->journal);
    rig_sync(r);
    rig_reclaim(r, NULL, NULL);
    journal_statistics(r->journal, &statistics);
    return statistics;
}

static void move_all_records(struct rig *r) {
    for (uint64_t i = 11; i <= 20; i++)
        rig_entry(r, NEIGHBOUR, 1, i, LARGE);
    journal_write_drop(r->journal, NEIGHBOUR, 1);
    cr_assert_gt(reclaim(r).moved_bytes, 0);
}

static void empty_log(struct rig *r) {
    cr_assert_eq(journal_write_checkpoint(r->journal, COPIED, &(struct journal_checkpoint){.install = true}),
                 ERR_OK);
}

static void spoil(struct rig *r, uint64_t index) {
    struct journal_location at;
    char name[32];
    size_t size;
    rig_sync(r);
    cr_assert_eq(journal_locate_staged(r->journal, COPIED, index, &at), ERR_OK);
    snprintf(name, sizeof name, "%08x.seg", at.segment);
    mem_disk_bytes(r->disk, name, &size)[at.offset + RECORD_HEADER_BYTES] ^= 1;
}

STORY(staging, a_snapshot_reuses_the_log_also_if_its_records_move, with_log()) {
    stage(r, 1, 4, 10, STAGED_FROM_LOG);
    stage(r, 1, 11, 12, STAGED_NOWHERE);
    move_all_records(r);
    install(r, 4, 12);
}

STORY(staging, a_batch_of_another_epoch_is_not_reused, with_log()) {
    stage(r, 2, 9, 11, STAGED_NOWHERE);
    journal_stage_begin(r->journal, COPIED);
    stage(r, 3, 9, 11, STAGED_NOWHERE);
}

STORY(staging, progress_survives_new_snapshots_reclaiming_and_restarts, with_log()) {
    stage(r, 1, 11, 14, STAGED_NOWHERE);
    journal_stage_begin(r->journal, COPIED);
    stage(r, 1, 12, 12, STAGED_EARLIER); /* this list is interrupted too */
    move_all_records(r);
    rig_reopen(r);
    journal_stage_begin(r->journal, COPIED);
    stage(r, 1, 12, 14, STAGED_EARLIER);
    stage(r, 1, 15, 16, STAGED_NOWHERE);
    install(r, 12, 16);
}

STORY(staging, an_emptied_log_keeps_its_listed_batches_and_its_promise, with_log()) {
    struct journal_partition p;
    stage(r, 1, 6, 10, STAGED_FROM_LOG);
    empty_log(r);
    journal_stage_pause(r->journal, COPIED);
    cr_assert_eq(reclaim(r).live_bytes, 5 * SMALL + 10 * LARGE);
    rig_reopen(r);
    cr_assert(journal_get(r->journal, COPIED, &p) && !p.damaged && p.last_index == 0 && p.promise == 1);
    journal_stage_begin(r->journal, COPIED);
    stage(r, 1, 6, 10, STAGED_EARLIER);
    install(r, 6, 10);
}

STORY(staging, a_pause_counts_no_record_twice, with_log()) {
    stage(r, 1, 1, 10, STAGED_FROM_LOG);
    journal_stage_pause(r->journal, COPIED);
    cr_assert_eq(reclaim(r).live_bytes, 10 * SMALL + 10 * LARGE);
}

STORY(staging, a_damaged_log_reuses_only_what_it_has_read, with_log()) {
    struct journal_location at;
    journal_write_damage(r->journal, COPIED, 1);
    journal_stage_log(r->journal, COPIED, 1);
    empty_log(r);
    journal_stage_begin(r->journal, COPIED);
    stage(r, 1, 1, 2, STAGED_EARLIER);
    for (uint64_t i = 1; i <= 2; i++) {
        cr_assert_eq(journal_staged_from(r->journal, COPIED, i, &at), STAGED_UNCHECKED);
        journal_staged_checked(r->journal, &at, i == 1);
        cr_assert_eq(journal_staged_from(r->journal, COPIED, i, &at), i == 1 ? STAGED_HELD : STAGED_MISSING);
    }
}

STORY(staging, the_batches_after_a_damage_outlast_its_cut, with_log()) {
    journal_write_damage(r->journal, COPIED, 6);
    journal_stage_log(r->journal, COPIED, 6);
    journal_write_truncate(r->journal, COPIED, 5);
    journal_stage_begin(r->journal, COPIED);
    stage(r, 1, 1, 5, STAGED_FROM_LOG);
    stage(r, 1, 6, 10, STAGED_EARLIER);
    install(r, 1, 10);
}

STORY(staging, a_lost_staged_batch_is_no_damage_and_is_not_installed, with_log()) {
    struct journal_partition p;
    stage(r, 1, 11, 11, STAGED_NOWHERE);
    spoil(r, 11);
    move_all_records(r);
    cr_assert(journal_get(r->journal, COPIED, &p) && !p.damaged);
    struct journal_checkpoint c = {
        .base_index = 11, .base_epoch = 1, .live = &(struct journal_live){11, 1}, .live_count = 1};
    cr_assert_eq(rig_install(r, COPIED, c), ERR_NOT_FOUND);
}

STORY(staging, a_drop_ends_staged_batches_for_good, with_log()) {
    stage(r, 1, 11, 12, STAGED_NOWHERE);
    journal_write_drop(r->journal, COPIED, 1);
    rig_sync(r);
    rig_reopen(r);
    cr_assert_not(journal_has_staged(r->journal, COPIED));
}

STORY(staging, an_interrupted_snapshot_gives_way_on_a_full_disk, with_log()) {
    stage(r, 1, 11, 12, STAGED_NOWHERE);
    journal_stage_pause(r->journal, COPIED);
    for (int full = 0; full < 2; full++) {
        for (int i = 0; i < 100; i++)
            reclaim(r);
        cr_assert_eq(journal_has_staged(r->journal, COPIED), !full);
        mem_disk_limit(r->disk, mem_disk_used(r->disk));
    }
}

STORY(staging, compacting_frees_segments_that_are_half_dead_and_ends, rig_start()) {
    for (uint64_t i = 1; i <= 40; i++) {
        rig_entry(r, COPIED, 1, i, LARGE / 2);
        rig_entry(r, NEIGHBOUR, 1, i, LARGE / 2);
    }
    journal_write_drop(r->journal, COPIED, 1);
    uint64_t before = reclaim(r).segments;
    journal_set_compacting(r->journal, true);
    cr_assert_lt(reclaim(r).segments, before * 3 / 4);
    cr_assert_lt(reclaim(r).moved_bytes, 40 * LARGE);
}
