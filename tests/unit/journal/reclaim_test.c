// SPDX-License-Identifier: Apache-2.0
/* Reclaiming space: which data is deleted, which is copied, and a restart after each step. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "journal/runs.h"
#include "journal/scan.h"
#include "rig.h"
#include "tests/world/story.h"

#define STORY(suite, name, open) STORY_IN(struct rig, r, rig_end, suite, name, open)

static void fill(struct rig *r, uint64_t partition, uint64_t from, uint64_t to) {
    for (uint64_t i = from; i <= to; i++)
        rig_entry(r, partition, 1, i, 900);
    rig_sync(r);
}

static void checkpoint(struct rig *r, uint64_t partition, uint64_t base, const uint64_t *live, size_t count) {
    struct journal_live items[64];
    for (size_t i = 0; i < count; i++)
        items[i] = (struct journal_live){live[i], 0};
    struct body *body = body_copy("state", 5);
    struct journal_checkpoint c = {
        .base_index = base, .base_epoch = 1, .live = items, .live_count = count, .body = body};
    cr_assert_eq(journal_write_checkpoint(r->journal, partition, &c), ERR_OK);
    body_drop(body);
}

static uint64_t segments(struct rig *r) {
    struct journal_statistics s;
    journal_statistics(r->journal, &s);
    return s.segments;
}

STORY(reclaim, dead_segments_are_deleted, rig_start()) {
    fill(r, 1, 1, 40);
    uint64_t before = segments(r);
    cr_assert_eq(journal_reclaim(r->journal), JOURNAL_IDLE, "all batches are live");
    checkpoint(r, 1, 40, NULL, 0);
    rig_sync(r);
    rig_reclaim(r, NULL, NULL);
    cr_assert(before >= 10 && segments(r) <= 2, "%d -> %d", (int)before, (int)segments(r));
    struct journal_statistics s;
    journal_statistics(r->journal, &s);
    cr_assert_eq(s.moved_bytes, 0);
    cr_assert_eq(s.live_bytes, 0);
    rig_reopen(r);
    struct journal_partition p;
    cr_assert(journal_get(r->journal, 1, &p) && p.base_index == 40 && p.last_index == 40 && !p.damaged);
}

/* A clean stop, a trial and the scrub's stamp count only for the start with the next number. */
STORY(reclaim, deleted_segments_do_not_make_the_number_of_starts_jump, rig_start()) {
    for (uint64_t start = 1; start <= 3; start++) {
        fill(r, 1, 40 * start - 39, 40 * start);
        checkpoint(r, 1, 40 * start, NULL, 0);
        rig_sync(r);
        rig_reclaim(r, NULL, NULL);
        rig_reopen(r);
        cr_assert_eq(r->recovered.start, start + 1);
    }
}

STORY(reclaim, nothing_is_deleted_before_the_checkpoint_is_synced, rig_start()) {
    fill(r, 1, 1, 12);
    checkpoint(r, 1, 12, NULL, 0);
    for (int i = 0; i < 5; i++)
        cr_assert_neq(journal_reclaim(r->journal), JOURNAL_WORKED);
    journal_flush(r->journal);
    cr_assert_neq(journal_reclaim(r->journal), JOURNAL_WORKED, "the checkpoint is flushed, but not synced");
    rig_run(r);
    cr_assert_eq(journal_reclaim(r->journal), JOURNAL_WORKED);
}

/* A single unsettled message must not keep a large segment. */
STORY(reclaim, live_records_of_a_mostly_dead_segment_are_copied, rig_start()) {
    fill(r, 1, 1, 40);
    for (uint64_t i = 1; i <= 40; i++)
        if (i != 7 && i != 23)
            journal_mark_dead(r->journal, 1, i);
    checkpoint(r, 1, 40, (uint64_t[]){7, 23}, 2);
    rig_sync(r);
    cr_assert_gt(rig_reclaim(r, NULL, NULL), 0);
    cr_assert_leq(segments(r), 3);
    cr_assert(rig_has(r, 1, 1, 7, 900) && rig_has(r, 1, 1, 23, 900));
    rig_reopen(r);
    cr_assert(rig_has(r, 1, 1, 7, 900) && rig_has(r, 1, 1, 23, 900));
    struct journal_partition p;
    cr_assert(journal_get(r->journal, 1, &p) && p.last_index == 40 && p.live == 2,
              "copying a record must not change the end of the log");
}

/* Flips a bit of this byte of the newest checkpoint. */
static void damage_checkpoint(struct rig *r, size_t byte) {
    struct rng rng = {1};
    char name[32] = "";
    size_t place = 0, size;
    for (size_t i = 0; i < mem_disk_count(r->disk); i++) {
        const char *file = mem_disk_name(r->disk, i);
        const uint8_t *bytes = mem_disk_bytes(r->disk, file, &size);
        struct segment_header header;
        struct scan scan;
        if (!store_name_parse(file) || segment_header_decode(bytes, &header) != HEADER_OK)
            continue;
        scan_bytes(bytes, header.data_bytes, segment_seed(header.identity, header.number),
                   SEGMENT_HEADER_BYTES, &scan);
        for (size_t n = 0; n < scan.count; n++)
            if (scan.items[n].record.kind == RECORD_CHECKPOINT) {
                place = scan.items[n].offset + byte;
                snprintf(name, sizeof name, "%s", file);
            }
        scan_free(&scan);
    }
    cr_assert(place);
    mem_disk_flip_at(r->disk, &rng, name, place);
}

/* Of the first 40 entries, only copies of two are left. The only checkpoint lists them. */
static void copy_two(struct rig *r) {
    fill(r, 1, 1, 40);
    for (uint64_t i = 1; i <= 40; i++)
        if (i != 7 && i != 23)
            journal_mark_dead(r->journal, 1, i);
    checkpoint(r, 1, 40, (uint64_t[]){7, 23}, 2);
    rig_sync(r);
    rig_reclaim(r, NULL, NULL);
}

static void reopen_without_checkpoint(struct rig *r, size_t byte) {
    struct journal_partition p;
    fill(r, 2, 1, 1);
    journal_prove(r->journal);
    rig_sync(r);
    rig_close(r);
    damage_checkpoint(r, byte);
    cr_assert_eq(rig_open(r), ERR_OK);
    cr_assert(journal_get(r->journal, 1, &p) && p.damaged);
    cr_assert(rig_has(r, 1, 1, 7, 900) && rig_has(r, 1, 1, 23, 900));
}

STORY(reclaim, copied_entries_are_found_without_their_checkpoint, rig_start()) {
    copy_two(r);
    fill(r, 1, 41, 44);
    reopen_without_checkpoint(r, RECORD_HEADER_BYTES + 8);
    for (uint64_t i = 41; i <= 44; i++)
        cr_assert(rig_has(r, 1, 1, i, 900), "%d", (int)i);
}

STORY(reclaim, copied_entries_are_found_if_nothing_else_names_their_partition, rig_start()) {
    copy_two(r);
    reopen_without_checkpoint(r, 8);
}

STORY(reclaim, a_partition_with_only_bad_copies_and_no_checkpoint_is_damaged, rig_start()) {
    struct journal_location copies[2];
    struct journal_partition p;
    copy_two(r);
    cr_assert(journal_describe(r->journal, 1, 7, &copies[0]) && journal_describe(r->journal, 1, 23, &copies[1]));
    fill(r, 2, 1, 1);
    journal_prove(r->journal);
    rig_sync(r);
    rig_close(r);
    damage_checkpoint(r, 8);
    for (size_t i = 0; i < 2; i++) {
        char name[32];
        store_name(copies[i].segment, name);
        mem_disk_flip_at(r->disk, &(struct rng){1}, name, copies[i].offset + RECORD_HEADER_BYTES + 8);
    }
    cr_assert_eq(rig_open(r), ERR_OK);
    cr_assert(journal_get(r->journal, 1, &p) && p.damaged && p.promise_lost);
}

static void checkpoint_consumed(void *ctx, uint64_t partition) {
    struct journal_partition p;
    struct rig *r = ctx;
    cr_assert(journal_get(r->journal, partition, &p));
    checkpoint(r, partition, p.last_index, NULL, 0);
}

/* The last checkpoint was written before the messages were consumed, so it still lists all batches. */
STORY(reclaim, batches_consumed_since_the_last_checkpoint_are_deleted, rig_start()) {
    uint64_t all[40];
    fill(r, 1, 1, 40);
    for (uint64_t i = 0; i < 40; i++)
        all[i] = i + 1;
    checkpoint(r, 1, 40, all, 40);
    rig_sync(r);
    rig_reclaim(r, NULL, NULL);
    cr_assert_geq(segments(r), 10, "all batches are live");
    for (uint64_t i = 1; i <= 40; i++)
        journal_mark_dead(r->journal, 1, i);
    rig_reclaim(r, checkpoint_consumed, r);
    cr_assert_leq(segments(r), 2);
}

struct owner {
    struct rig *rig;
    uint64_t requested[8];
    size_t count;
};

static void on_requested(void *ctx, uint64_t partition) {
    struct owner *o = ctx;
    o->requested[o->count++] = partition;
}

STORY(reclaim, checkpoints_are_requested_if_they_free_a_segment, rig_start()) {
    struct owner o = {.rig = r};
    journal_write_promise(r->journal, 3, 5, 0); /* this partition is idle afterwards */
    fill(r, 2, 1, 2);
    fill(r, 1, 1, 20);
    checkpoint(r, 1, 20, NULL, 0);
    journal_mark_dead(r->journal, 2, 1);
    journal_mark_dead(r->journal, 2, 2);
    rig_sync(r);
    while (journal_reclaim(r->journal) == JOURNAL_WORKED)
        rig_sync(r);
    cr_assert_eq(journal_needs_checkpoint(r->journal, on_requested, &o), 2);
    cr_assert(o.requested[0] + o.requested[1] == 5, "2 and 3");
    journal_carry(r->journal, 3);
    checkpoint(r, 2, 2, NULL, 0);
    cr_assert_eq(journal_reclaim(r->journal), JOURNAL_WAITS);
    rig_reclaim(r, NULL, NULL);
    cr_assert_leq(segments(r), 2);
    rig_reopen(r);
    struct journal_partition p;
    cr_assert(journal_get(r->journal, 3, &p) && p.promise == 5,
              "a promise must survive the deletion of its segment");
}

static void write_large(void *ctx, uint64_t partition) {
    struct owner *o = ctx;
    struct rig *r = o->rig;
    struct journal_partition p;
    struct body *body = rig_body(partition, 1, 0, 3 * (size_t)r->options.segment_bytes);
    cr_assert(journal_get(r->journal, partition, &p));
    struct journal_checkpoint c = {.base_index = p.last_index, .base_epoch = 1, .body = body};
    cr_assert_eq(journal_write_checkpoint(r->journal, partition, &c), ERR_OK);
    body_drop(body);
    o->count++;
}

/* Otherwise, each entry after it would need a new one. */
STORY(reclaim, a_checkpoint_that_fills_its_segment_is_not_requested_again, rig_start()) {
    struct owner o = {.rig = r};
    fill(r, 1, 1, 1);
    write_large(&o, 1);
    for (uint64_t i = 2; i <= 20; i++) {
        fill(r, 1, i, i);
        rig_reclaim(r, write_large, &o);
        if (i == 10)
            rig_reopen(r);
    }
    cr_expect_leq(o.count, 2, "%zu checkpoints", o.count);
    write_large(&o, 1);
    rig_sync(r);
    rig_reclaim(r, NULL, NULL);
    cr_expect_leq(segments(r), 2, "the next checkpoint replaces it");
}

Test(reclaim, a_restart_after_any_step_loses_no_data) {
    for (int power = 0; power < 2; power++) {
        struct rig r;
        struct rng rng = {.state = 7};
        uint64_t live[] = {3, 11, 19, 27};
        rig_begin(&r);
        fill(&r, 1, 1, 30);
        fill(&r, 2, 1, 3);
        checkpoint(&r, 1, 30, live, 4);
        rig_sync(&r);
        for (int i = 1; i <= 30; i++)
            if (i % 8 != 3)
                journal_mark_dead(r.journal, 1, (uint64_t)i);
        for (int step = 0; step < 60; step++) {
            if (journal_reclaim(r.journal) == JOURNAL_WAITS)
                journal_carry(r.journal, 1), journal_carry(r.journal, 2);
            journal_flush(r.journal);
            if (step % 3)
                rig_run(&r);
            rig_abandon(&r);
            if (power)
                mem_disk_crash(r.disk, &rng);
            cr_assert_eq(rig_open(&r), ERR_OK);
            cr_assert_not(r.recovered.damaged, "step %d", step);
            for (int i = 0; i < 4; i++)
                cr_assert(rig_has(&r, 1, 1, live[i], 900), "step %d: live %d", step, i);
            for (uint64_t i = 1; i <= 3; i++)
                cr_assert(rig_has(&r, 2, 1, i, 900), "step %d", step);
        }
        rig_free(&r);
    }
}

STORY(reclaim, the_record_of_a_dropped_partition_is_copied_until_it_is_forgotten, rig_start()) {
    struct journal_partition p;
    fill(r, 5, 1, 2);
    journal_write_drop(r->journal, 5, 6);
    for (int round = 0; round < 3; round++) {
        fill(r, 1, (uint64_t)round * 20 + 1, (uint64_t)round * 20 + 20);
        checkpoint(r, 1, (uint64_t)round * 20 + 20, NULL, 0);
        rig_reclaim(r, NULL, NULL);
        rig_reopen(r);
        cr_assert(journal_get(r->journal, 5, &p) && p.dropped && p.promise == 6);
    }
    journal_forget(r->journal, 5);
    fill(r, 1, 61, 80);
    checkpoint(r, 1, 80, NULL, 0);
    rig_reclaim(r, NULL, NULL);
    rig_reopen(r);
    cr_assert_not(journal_get(r->journal, 5, &p));
}

static void on_requested_of_owner(void *ctx, uint64_t partition) {
    cr_assert_eq(partition, 1, "partition %d has no owner", (int)partition);
    journal_carry(((struct rig *)ctx)->journal, partition);
}

STORY(reclaim, data_without_an_owner_is_copied_without_a_request, rig_start()) {
    struct journal_partition p;
    fill(r, 9, 1, 1);
    journal_set_aside(r->journal, 9, true);
    for (int round = 0; round < 3; round++) {
        fill(r, 1, (uint64_t)round * 20 + 1, (uint64_t)round * 20 + 20);
        checkpoint(r, 1, (uint64_t)round * 20 + 20, NULL, 0);
        rig_reclaim(r, on_requested_of_owner, r);
    }
    cr_assert_leq(segments(r), 3);
    rig_reopen(r);
    cr_assert(journal_get(r->journal, 9, &p) && p.last_index == 1 && rig_has(r, 9, 1, 1, 900));
}

/* The damage is found when the record is copied. */
/* No checkpoint can replace these entries, because they have no owner. They fill whole segments, so
 * copying them would free no space. */
STORY(reclaim, a_fully_needed_segment_is_not_copied, rig_start()) {
    struct journal_statistics s;
    for (uint64_t i = 1; i <= 40; i++) {
        struct body *b = rig_body(9, 1, i, 900);
        journal_write_entry(r->journal, 9, 1, i, TYPE_SETTLEMENT, b);
        body_drop(b);
        rig_sync(r);
    }
    journal_set_aside(r->journal, 9, true);
    rig_reclaim(r, NULL, NULL);
    journal_statistics(r->journal, &s);
    cr_assert(s.moved_bytes < 4096, "%d bytes moved", (int)s.moved_bytes);
    rig_reopen(r);
    for (uint64_t i = 1; i <= 40; i++)
        cr_assert(rig_has(r, 9, 1, i, 900));
}

STORY(reclaim, a_damaged_record_of_a_dropped_partition_stays_damaged, rig_start()) {
    struct journal_partition p;
    journal_write_drop(r->journal, 5, 6);
    journal_write_damage(r->journal, 5, 1);
    fill(r, 1, 1, 20);
    checkpoint(r, 1, 20, NULL, 0);
    rig_reclaim(r, NULL, NULL);
    rig_reopen(r);
    cr_assert(journal_get(r->journal, 5, &p) && p.dropped && p.damaged && p.promise == 6);
}

/* A replica installs a leader's checkpoint. Until all parts are synced, it keeps the old state. */
Test(checkpoint, a_checkpoint_is_installed_completely_or_not_at_all) {
    for (int synced = 0; synced < 2; synced++) {
        struct rig r;
        struct journal_partition p;
        rig_begin(&r);
        fill(&r, 1, 1, 5);
        journal_stage_begin(r.journal, 1);
        rig_stage(&r, 1, 3, 10, 400);
        rig_stage(&r, 1, 3, 12, 400);
        rig_sync(&r);
        cr_assert(journal_get(r.journal, 1, &p) && p.last_index == 5,
                  "staged batches are not part of the log");
        struct journal_live live[] = {{10, 3}, {12, 3}};
        struct journal_checkpoint c = {
            .base_index = 20, .base_epoch = 3, .live = live, .live_count = 2, .install = true};
        cr_assert_eq(rig_install(&r, 1, c), ERR_OK);
        if (synced)
            rig_sync(&r);
        rig_abandon(&r);
        cr_assert_eq(rig_open(&r), ERR_OK);
        cr_assert(journal_get(r.journal, 1, &p) && !p.damaged);
        cr_assert_eq(p.last_index, synced ? 20 : 5);
        cr_assert_eq(rig_has(&r, 1, 3, 12, 400), synced);
        cr_assert_eq(rig_has(&r, 1, 1, 5, 900), !synced);
        rig_free(&r);
    }
}

/* While a replica installs a checkpoint, it still writes checkpoints of its old log. Then a record has two
 * slots, which are moved together. */
STORY(checkpoint, checkpoints_of_the_old_log_do_not_include_staged_batches, rig_start()) {
    struct journal_partition p;
    static const uint64_t live[] = {2};
    fill(r, 1, 1, 1);
    rig_entry(r, 1, 1, 2, 100);
    fill(r, 1, 3, 6);
    journal_stage_begin(r->journal, 1);
    rig_stage(r, 1, 1, 2, 100);
    fill(r, 1, 7, 20);
    checkpoint(r, 1, 20, live, 1);
    fill(r, 1, 21, 40);
    checkpoint(r, 1, 40, live, 1);
    rig_sync(r);
    journal_prove(r->journal);
    rig_sync(r);
    rig_reclaim(r, NULL, NULL);
    cr_assert(journal_get(r->journal, 1, &p) && !p.damaged, "a batch that existed twice was lost");
    journal_forget_staged(r->journal, 1);
    rig_reclaim(r, NULL, NULL);
    cr_assert(rig_has(r, 1, 1, 2, 100));
    rig_reopen(r);
    cr_assert(journal_get(r->journal, 1, &p) && !p.damaged);
    cr_assert(rig_has(r, 1, 1, 2, 100));
}

STORY(checkpoint, staged_batches_can_be_discarded, rig_start()) {
    journal_stage_begin(r->journal, 1);
    for (uint64_t i = 1; i <= 20; i++)
        rig_stage(r, 1, 3, i, 900);
    fill(r, 2, 1, 2);
    rig_reclaim(r, NULL, NULL);
    cr_assert_geq(segments(r), 5, "staged batches must not be deleted");
    journal_forget_staged(r->journal, 1);
    rig_sync(r);
    rig_reclaim(r, NULL, NULL);
    cr_assert_leq(segments(r), 2);
    struct journal_live live = {20, 3};
    struct journal_checkpoint c = {
        .base_index = 20, .base_epoch = 3, .live = &live, .live_count = 1, .install = true};
    cr_assert_eq(rig_install(r, 1, c), ERR_NOT_FOUND);
}

Test(reclaim, a_checkpoint_is_requested_when_the_batches_of_a_snapshot_die) {
    for (int restarts = 0; restarts < 2; restarts++) {
        struct rig *r = rig_start();
        struct journal_live live[40];
        journal_stage_begin(r->journal, 1);
        for (uint64_t i = 1; i <= 40; i++) {
            rig_stage(r, 1, 1, i, 900);
            live[i - 1] = (struct journal_live){i, 1};
        }
        struct journal_checkpoint c = {
            .base_index = 40, .base_epoch = 1, .live = live, .live_count = 40, .install = true};
        cr_assert_eq(rig_install(r, 1, c), ERR_OK);
        fill(r, 1, 41, 41);
        if (restarts)
            rig_reopen(r);
        for (uint64_t i = 10; i <= 30; i++)
            journal_mark_dead(r->journal, 1, i);
        uint64_t before = segments(r);
        rig_reclaim(r, checkpoint_consumed, r);
        cr_assert_lt(segments(r), before - 3);
        rig_end(r);
    }
}

static void check_body(struct rig *r, const char *want) {
    struct body *body;
    cr_assert_eq(journal_read_checkpoint(r->journal, 1, &body), ERR_OK);
    cr_assert(body->size == strlen(want) && memcmp(body->data, want, body->size) == 0);
    body_drop(body);
}

STORY(checkpoint, the_body_of_a_checkpoint_can_be_read_at_any_time, rig_start()) {
    struct body *body;
    fill(r, 1, 1, 2);
    cr_assert_eq(journal_read_checkpoint(r->journal, 1, &body), ERR_NOT_FOUND);
    checkpoint(r, 1, 2, NULL, 0);
    check_body(r, "state");
    journal_flush(r->journal);
    check_body(r, "state");
    rig_run(r);
    check_body(r, "state");
    journal_carry(r->journal, 1);
    check_body(r, "state");
    rig_reopen(r);
    check_body(r, "state");
}

STORY(checkpoint, a_list_with_unknown_entries_changes_nothing, rig_start()) {
    struct journal_partition p;
    fill(r, 1, 1, 5);
    struct journal_live live[] = {{2, 1}, {3, 9}};
    struct journal_checkpoint c = {.base_index = 4, .base_epoch = 1, .live = live, .live_count = 2};
    cr_assert_eq(journal_write_checkpoint(r->journal, 1, &c), ERR_NOT_FOUND, "3 is of epoch 1");
    cr_assert(journal_get(r->journal, 1, &p) && p.base_index == 0 && p.last_index == 5);
}

STORY(log, a_truncated_log_can_be_continued, rig_start()) {
    fill(r, 1, 1, 6);
    journal_write_truncate(r->journal, 1, 3);
    rig_reopen(r);
    struct journal_partition p;
    cr_assert(journal_get(r->journal, 1, &p) && p.last_index == 3 && p.promise == 1);
    rig_entry(r, 1, 4, 4, 40);
    rig_entry(r, 1, 4, 5, 50);
    journal_write_truncate(r->journal, 1, 4);
    rig_entry(r, 1, 7, 5, 55);
    rig_reopen(r);
    cr_assert(journal_get(r->journal, 1, &p) && p.last_index == 5 && p.last_epoch == 7 && p.promise == 7);
    cr_assert(rig_has(r, 1, 1, 3, 900) && rig_has(r, 1, 4, 4, 40) && rig_has(r, 1, 7, 5, 55));
}

static void collect(void *ctx, const struct journal_partition *p) {
    struct owner *o = ctx;
    o->requested[o->count++] = p->id;
}

Test(log, partitions_are_reported_in_order) {
    struct rig r;
    static const uint64_t ids[] = {7, 1, UINT64_MAX, 3};
    struct owner o = {.rig = &r};
    rig_begin(&r);
    for (int i = 0; i < 4; i++)
        rig_entry(&r, ids[i], 1, 1, 10);
    rig_reopen(&r);
    journal_each(r.journal, collect, &o);
    cr_assert(o.count == 4 && o.requested[0] == 1 && o.requested[1] == 3 && o.requested[2] == 7 &&
              o.requested[3] == UINT64_MAX);
    rig_free(&r);
}

/* A record that is larger than a segment gets a segment of its own size. */
STORY(log, records_can_be_larger_than_a_segment, rig_start()) {
    static const size_t sizes[] = {0, 1, 7, 8, 9, 511, 512, 513, 4000, 4096, 20000, 100000, 3};
    for (uint64_t i = 1; i <= 13; i++)
        rig_entry(r, 1, 1, i, sizes[i - 1]);
    for (int round = 0; round < 2; round++) {
        for (uint64_t i = 1; i <= 13; i++)
            cr_assert(rig_has(r, 1, 1, i, sizes[i - 1]), "%d", (int)sizes[i - 1]);
        rig_reopen(r);
    }
}

STORY(log, entries_in_flight_can_be_read, rig_start()) {
    rig_entry(r, 1, 1, 1, 900);
    rig_entry(r, 1, 1, 2, 0);
    cr_assert(rig_has(r, 1, 1, 1, 900) && rig_has(r, 1, 1, 2, 0), "before the flush");
    journal_flush(r->journal);
    cr_assert(rig_has(r, 1, 1, 1, 900) && rig_has(r, 1, 1, 2, 0), "flushed");
    rig_run(r);
    cr_assert(rig_has(r, 1, 1, 1, 900) && rig_has(r, 1, 1, 2, 0), "synced");
    cr_assert_eq(journal_in_flight(r->journal), 0);
}

STORY(log, flushes_beyond_the_limit_are_combined, rig_start()) {
    uint64_t last = 0;
    for (uint64_t i = 1; i <= JOURNAL_TURNS_IN_FLIGHT_MAX + 20; i++) {
        rig_entry(r, 1, 1, i, 20);
        last = journal_flush(r->journal);
    }
    cr_assert_eq(last, JOURNAL_TURNS_IN_FLIGHT_MAX + 1, "flushes beyond the limit must be combined");
    rig_run(r);
    cr_assert_eq(journal_synced(r->journal), last);
    cr_assert_eq(journal_flush(r->journal), last, "nothing to flush");
}

/* ---- the disk ---- */

STORY(disk, a_nearly_full_disk_is_reported_before_it_is_full, rig_start()) {
    cr_assert_not(journal_full(r->journal));
    mem_disk_limit(r->disk, 200 * 1024);
    uint64_t i = 0;
    while (!journal_full(r->journal)) {
        rig_entry(r, 1, 1, ++i, 900);
        rig_sync(r);
        cr_assert_lt(i, 400);
    }
    cr_assert(journal_space(r->journal) < 65536 && journal_space(r->journal) > 40 * 1024);
    /* The reserved space must be enough to write checkpoints and reclaim. */
    checkpoint(r, 1, i, NULL, 0);
    rig_sync(r);
    rig_reclaim(r, NULL, NULL);
    rig_sync(r);
    cr_assert_not(journal_full(r->journal));
    cr_assert_eq(r->failures, 0);
}

/* While publishes are refused, nothing is written, so no flush would notice the free space. */
STORY(disk, space_freed_by_other_programs_is_noticed_without_a_flush, rig_start()) {
    mem_disk_limit(r->disk, 200 * 1024);
    for (uint64_t i = 1; !journal_full(r->journal); i++) {
        cr_assert_lt(i, 400);
        rig_entry(r, 1, 1, i, 900);
        rig_sync(r);
    }
    cr_assert_eq(journal_reclaim(r->journal), JOURNAL_IDLE, "all batches are live");
    rig_run(r);
    cr_assert(journal_full(r->journal), "the disk is still full");
    mem_disk_limit(r->disk, 2000 * 1024);
    cr_assert_eq(journal_reclaim(r->journal), JOURNAL_IDLE);
    rig_run(r);
    cr_assert_not(journal_full(r->journal));
}

Test(disk, after_a_failed_write_or_sync_no_flush_is_completed) {
    for (int after = 1; after <= 3; after++) {
        struct rig r;
        rig_begin(&r);
        rig_entry(&r, 1, 1, 1, 900);
        mem_disk_fail_after(r.disk, after);
        for (uint64_t i = 2; i < 6; i++) {
            rig_entry(&r, 1, 1, i, 900);
            rig_sync(&r);
        }
        cr_assert_eq(r.failures, 1, "the failure must be reported once");
        cr_assert_leq(journal_synced(r.journal), (uint64_t)after / 2);
        rig_free(&r);
    }
}

STORY(steps, live_batches_stay_readable_between_the_steps, rig_start()) {
    journal_set_step(r->journal, 1);
    fill(r, 1, 1, 40);
    checkpoint(r, 1, 20, (uint64_t[]){2, 3, 7, 9, 11}, 5);
    checkpoint(r, 1, 39, (uint64_t[]){7, 11, 23}, 3);
    cr_assert(journal_unfinished(r->journal));
    for (; journal_unfinished(r->journal); journal_continue(r->journal))
        cr_assert(rig_has(r, 1, 1, 7, 900) && rig_has(r, 1, 1, 11, 900) && rig_has(r, 1, 1, 23, 900));
    cr_assert_not(rig_has(r, 1, 1, 9, 900));
}

STORY(steps, a_drop_between_the_steps_frees_all, rig_start()) {
    journal_set_step(r->journal, 3);
    fill(r, 1, 1, 40);
    checkpoint(r, 1, 20, (uint64_t[]){2, 3, 7, 9, 11}, 5);
    checkpoint(r, 1, 39, (uint64_t[]){3, 11, 23}, 3);
    journal_write_drop(r->journal, 1, 1);
    while (journal_unfinished(r->journal))
        journal_continue(r->journal);
    rig_sync(r);
    rig_reclaim(r, NULL, NULL);
    cr_assert_leq(segments(r), 2);
}

static void checkpoint_without_batches(void *rig, uint64_t partition) {
    checkpoint(rig, partition, 40, NULL, 0);
}

STORY(steps, a_checkpoint_that_began_before_the_settlements_is_not_the_last, rig_start()) {
    struct journal_live live[40];
    uint64_t indexes[40];
    struct live_runs runs = {0};
    struct journal_checkpoint c = {
        .base_index = 40, .base_epoch = 1, .live = live, .live_count = 40, .runs = &runs};
    fill(r, 1, 1, 40);
    for (uint64_t i = 0; i < 40; i++)
        live[i] = (struct journal_live){indexes[i] = i + 1, 0};
    checkpoint(r, 1, 40, indexes, 40);
    cr_assert(journal_list_live(r->journal, 1, &c));
    fill(r, 1, 41, 41);
    for (uint64_t i = 1; i <= 4; i++)
        journal_mark_dead(r->journal, 1, i);
    cr_assert_eq(journal_reclaim(r->journal), JOURNAL_WORKED, "it asks for a newer checkpoint");
    c.live_count = 0;
    cr_assert_eq(journal_write_checkpoint(r->journal, 1, &c), ERR_OK);
    rig_sync(r);
    cr_assert_eq(journal_needs_checkpoint(r->journal, checkpoint_without_batches, r), 1);
}
