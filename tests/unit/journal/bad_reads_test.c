// SPDX-License-Identifier: Apache-2.0
/* A running journal whose reads fail. */
#include <criterion/criterion.h>
#include <errno.h>
#include <string.h>

#include "journal/format.h"
#include "journal/holes.h"
#include "journal/store.h"
#include "rig.h"
#include "tests/world/story.h"

#define STORY(suite, name, open) STORY_IN(struct rig, r, rig_end, suite, name, open)

enum { BATCHES = 20, BYTES = 900, SEGMENT_BYTES = 4096, LONG_TICKS = 3000 };

static const char bad_sector[] = "BAD SECTOR"; /* a read that meets this text fails */
static struct disk healthy;
static bool outage;
static int reads, refusals;

static int faulty_read(struct disk *d, struct disk_file *f, uint64_t offset, void *data, size_t size,
                       size_t *got) {
    int error = healthy.read(d, f, offset, data, size, got);
    reads++;
    if (!outage && !memmem(data, *got, bad_sector, sizeof bad_sector))
        return error;
    refusals++;
    *got = 0;
    return EIO;
}

static void carry(void *journal, uint64_t partition) {
    journal_carry(journal, partition);
}

static void ticks(struct rig *r, int count) {
    while (count--) {
        if (journal_reclaim(r->journal) == JOURNAL_WAITS)
            journal_needs_checkpoint(r->journal, carry, r->journal);
        rig_sync(r);
    }
    cr_assert_eq(r->failures, 0);
}

static void checkpoint(struct rig *r, uint64_t partition, struct journal_checkpoint c) {
    c.body = body_copy("state", 5);
    cr_assert_eq(journal_write_checkpoint(r->journal, partition, &c), ERR_OK);
    body_drop(c.body);
    rig_sync(r);
}

static void fill(struct rig *r, uint64_t partition) {
    for (uint64_t i = 1; i <= BATCHES; i++)
        rig_entry(r, partition, 1, i, BYTES);
    rig_sync(r);
}

/* Adds segments that nobody needs. */
static void move_on(struct rig *r) {
    fill(r, 9);
    journal_write_drop(r->journal, 9, 1);
    rig_sync(r);
}

static struct rig *empty(void) {
    struct rig *r = rig_start();
    healthy = *mem_disk_disk(r->disk);
    mem_disk_disk(r->disk)->read = faulty_read;
    return r;
}

static struct rig *all_live(void) {
    struct rig *r = empty();
    fill(r, 1);
    return r;
}

static void keep_two(struct rig *r) {
    struct journal_live live[] = {{4, 1}, {12, 1}};
    checkpoint(
        r, 1,
        (struct journal_checkpoint){.base_index = BATCHES, .base_epoch = 1, .live = live, .live_count = 2});
}

static struct rig *two_live(void) {
    struct rig *r = all_live();
    keep_two(r);
    return r;
}

static struct journal_statistics statistics(struct rig *r) {
    struct journal_statistics s;
    journal_statistics(r->journal, &s);
    return s;
}

static struct journal_location place(struct rig *r, uint64_t index) {
    struct journal_location at;
    cr_assert(journal_describe(r->journal, 1, index, &at));
    return at;
}

static const char *name_of(uint32_t segment) {
    static char name[32];
    store_name(segment, name);
    return name;
}

/* NULL: it does not exist. */
static uint8_t *file_of(struct rig *r, uint32_t segment) {
    return mem_disk_bytes(r->disk, name_of(segment), &(size_t){0});
}

static uint8_t *find_text(struct rig *r, const char *text) {
    uint8_t *found = NULL;
    for (size_t i = 0, size = 0; i < mem_disk_count(r->disk) && !found; i++) {
        uint8_t *bytes = mem_disk_bytes(r->disk, mem_disk_name(r->disk, i), &size);
        found = memmem(bytes, size, text, strlen(text));
    }
    return found;
}

static void expect_whole_after_restart(struct rig *r, uint64_t partition) {
    struct journal_partition p;
    struct body *state;
    rig_reopen(r);
    cr_assert(journal_get(r->journal, partition, &p) && !p.damaged);
    cr_assert_eq(journal_read_checkpoint(r->journal, partition, &state), ERR_OK);
    cr_assert(state->size == 5 && memcmp(state->data, "state", 5) == 0);
    body_drop(state);
}

/* The entry is the only hole, and keeps its segment until another copy is written. */
static void expect_hole(struct rig *r, struct journal_location at) {
    struct journal_partition p;
    ticks(r, LONG_TICKS);
    cr_assert(journal_is_hole(r->journal, 1, at.index) && file_of(r, at.segment));
    cr_assert_eq(statistics(r).holes_found, 1);
    cr_assert(journal_get(r->journal, 1, &p) && !p.damaged);
    cr_assert_neq(place(r, at.index == 4 ? 12 : 4).segment, at.segment);

    struct body *copy = rig_body(1, 1, at.index, BYTES);
    cr_assert(journal_fill_hole(r->journal, &at, copy));
    body_drop(copy);
    ticks(r, 10);
    cr_assert_null(file_of(r, at.segment));
    rig_reopen(r);
    cr_assert(!r->recovered.damaged && rig_has(r, 1, 1, at.index, BYTES));
}

/* ---- reclaiming ---- */

STORY(reclaiming, wrong_bytes_are_a_hole_and_other_segments_go, two_live()) {
    struct journal_location at = place(r, 4), other = place(r, 12);
    file_of(r, at.segment)[at.offset + 100] ^= 1;
    ticks(r, 50);
    cr_assert_null(file_of(r, other.segment));
    expect_hole(r, at);
}

STORY(reclaiming, a_bad_sector_is_read_once, two_live()) {
    struct journal_location at = place(r, 4);
    memcpy(file_of(r, at.segment) + at.offset + 100, bad_sector, sizeof bad_sector);
    expect_hole(r, at);
    cr_assert_eq(refusals, 1);
}

STORY(reclaiming, needs_neither_header_nor_seal, two_live()) {
    struct journal_location at = place(r, 4);
    file_of(r, at.segment)[at.offset + 9] ^= 1;
    file_of(r, at.segment)[SEGMENT_BYTES + 30] ^= 1;
    expect_hole(r, at);
}

STORY(reclaiming, a_bad_file_does_not_become_the_spare, all_live()) {
    struct journal_location at = place(r, 4);
    memcpy(file_of(r, at.segment) + at.offset + 100, bad_sector, sizeof bad_sector);
    cr_assert_not(rig_has(r, 1, 1, 4, BYTES));
    journal_write_drop(r->journal, 1, 1);
    ticks(r, 50);
    cr_assert_null(find_text(r, bad_sector));
}

STORY(reclaiming, an_outage_costs_no_checkpoint, two_live()) {
    move_on(r);
    outage = true;
    ticks(r, LONG_TICKS);
    cr_assert(journal_checkpoint_unreadable(r->journal, 1));
    cr_assert_lt(refusals, 20);
    outage = false;
    for (uint64_t index; (index = journal_hole_from(r->journal, 1, 1));) {
        struct journal_location at = place(r, index);
        cr_assert(journal_hole_was_read(r->journal, &at));
    }
    ticks(r, LONG_TICKS);
    cr_assert_leq(statistics(r).segments, 2);
    expect_whole_after_restart(r, 1);
    cr_assert(rig_has(r, 1, 1, 4, BYTES) && rig_has(r, 1, 1, 12, BYTES));
}

STORY(reclaiming, an_outage_costs_no_staged_batch, empty()) {
    journal_stage_begin(r->journal, 1);
    rig_stage(r, 1, 1, 4, BYTES);
    move_on(r);
    outage = true;
    ticks(r, LONG_TICKS);
    cr_assert(refusals > 0 && refusals < 30);
    outage = false;
    ticks(r, LONG_TICKS);
    cr_assert_not(journal_misses_staged(r->journal, 1));
    cr_assert_gt(statistics(r).moved_bytes, BYTES);
}

STORY(reclaiming, a_wrong_checkpoint_waits_for_its_owner, two_live()) {
    move_on(r);
    *find_text(r, "state") = 'S';
    ticks(r, 100);
    cr_assert(journal_checkpoint_unreadable(r->journal, 1) && find_text(r, "State"));
    keep_two(r);
    ticks(r, LONG_TICKS);
    cr_assert_null(find_text(r, "State"));
    expect_whole_after_restart(r, 1);
}

STORY(reclaiming, a_record_without_a_log_is_repeated_from_memory, empty()) {
    checkpoint(r, 7, (struct journal_checkpoint){.install = true});
    expect_whole_after_restart(r, 7);
    move_on(r);
    *find_text(r, "state") = 'S';
    ticks(r, 100);
    expect_whole_after_restart(r, 7);
}

STORY(reclaiming, a_repair_that_ends_in_an_outage_is_recorded_later, two_live()) {
    journal_write_damage(r->journal, 1, BATCHES + 1);
    ticks(r, 100);
    outage = true;
    journal_write_mended(r->journal, 1);
    outage = false;
    ticks(r, 100);
    expect_whole_after_restart(r, 1);
}
