// SPDX-License-Identifier: Apache-2.0
/* Recovery: each case matches exactly one row of the decision tables, and the cases are tested on a disk. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/crc.h"
#include "journal/format.h"
#include "journal/recover_table.h"
#include "rig.h"
#include "tests/world/story.h"

#define STORY(suite, name, open) STORY_IN(struct rig, r, rig_end, suite, name, open)

static bool is(int row, int given) {
    return row == ANY || row == given;
}

Test(recover_table, each_folder_matches_one_row) {
    for (int a = 0; a < FOLDER_IDENTITIES; a++) {
        for (int b = 0; b < FOLDER_SEGMENTS; b++) {
            int rows = 0;
            for (size_t i = 0; i < folder_rows_count; i++)
                rows += is(folder_rows[i].identity, a) && is(folder_rows[i].segments, b);
            cr_assert_eq(rows, 1, "identity %d, segments %d: %d rows", a, b, rows);
        }
    }
}

Test(recover_table, each_file_matches_one_row) {
    for (int a = 0; a < FILE_PLACES; a++) {
        for (int b = 0; b < FILE_STATES; b++) {
            int rows = 0;
            for (size_t i = 0; i < file_rows_count; i++)
                rows += is(file_rows[i].place, a) && is(file_rows[i].state, b);
            cr_assert_eq(rows, 1, "place %d, state %d: %d rows", a, b, rows);
        }
    }
}

Test(recover_table, all_bytes_match_one_row) {
    for (int a = 0; a < BYTES_PLACES; a++) {
        for (int b = 0; b < BYTES_FOUND; b++) {
            int rows = 0;
            for (size_t i = 0; i < bytes_rows_count; i++)
                rows += is(bytes_rows[i].place, a) && is(bytes_rows[i].found, b);
            cr_assert_eq(rows, 1, "place %d, found %d: %d rows", a, b, rows);
        }
    }
}

/* Proven data is never removed, and unproven data never counts as damaged. */
Test(recover_table, only_unproven_data_is_removed) {
    for (int found = 0; found < BYTES_FOUND; found++) {
        cr_assert_neq(bytes_decide(BYTES_PROVEN, found), BYTES_CUT);
        enum bytes_action torn = bytes_decide(BYTES_UNPROVEN, found);
        cr_assert(torn == BYTES_CUT || torn == BYTES_KEEP);
    }
}

/* ---- the cases on a disk ---- */

static void fill(struct rig *r, uint64_t partition, uint64_t from, uint64_t to) {
    for (uint64_t i = from; i <= to; i++) {
        rig_entry(r, partition, 1, i, 900);
        rig_sync(r);
    }
}

static void prove(struct rig *r) {
    journal_prove(r->journal);
    rig_sync(r);
}

static bool damaged(struct rig *r, uint64_t partition, uint64_t *from) {
    struct journal_partition p = {0};
    cr_assert(journal_get(r->journal, partition, &p));
    *from = p.damaged_from;
    return p.damaged;
}

static void corrupt(struct rig *r, uint32_t segment, size_t from, size_t to) {
    char name[32];
    size_t size;
    snprintf(name, sizeof name, "%08x.seg", segment);
    uint8_t *bytes = mem_disk_bytes(r->disk, name, &size);
    cr_assert(bytes && to <= size);
    memset(bytes + from, 0xee, to - from);
}

STORY(recovery, an_empty_folder_is_a_new_journal, rig_start()) {
    cr_assert(r->recovered.created && !r->recovered.lost && r->recovered.start == 1);
    cr_assert_eq(r->recovered.identity, 0x0123456789abcdef);
    r->options.random = 99;
    for (uint64_t n = 2; n < 6; n++) {
        rig_reopen(r);
        cr_assert(!r->recovered.created && r->recovered.start == n);
        cr_assert_eq(r->recovered.identity, 0x0123456789abcdef);
    }
}

Test(recovery, a_second_process_is_refused) {
    struct rig r, other;
    rig_begin(&r);
    rig_on(&other, r.disk);
    cr_assert_eq(rig_open(&other), ERR_BUSY);
    rig_free(&r);
}

STORY(recovery, if_all_segments_are_missing_the_journal_is_lost_and_gets_a_new_identity, rig_start()) {
    fill(r, 1, 1, 2);
    rig_close(r);
    mem_disk_delete(r->disk, "00000001.seg");
    r->options.random = 4711;
    cr_assert_eq(rig_open(r), ERR_OK);
    cr_assert(r->recovered.lost && !r->recovered.created && r->recovered.identity == 4711);
    rig_reopen(r);
    cr_assert(!r->recovered.lost && r->recovered.identity == 4711);
}

STORY(recovery, a_missing_identity_file_is_written_again, rig_start()) {
    fill(r, 1, 1, 3);
    rig_close(r);
    mem_disk_delete(r->disk, "identity");
    r->options.random = 4711;
    cr_assert_eq(rig_open(r), ERR_OK);
    cr_assert(r->recovered.identity == 0x0123456789abcdef && !r->recovered.damaged);
    size_t size;
    cr_assert(mem_disk_bytes(r->disk, "identity", &size));
}

STORY(recovery, a_missing_segment_in_the_middle_is_damage, rig_start()) {
    uint64_t from;
    fill(r, 1, 1, 12);
    prove(r);
    struct journal_location at;
    cr_assert_eq(journal_locate(r->journal, 1, 6, &at), ERR_OK);
    rig_close(r);
    char name[32];
    snprintf(name, sizeof name, "%08x.seg", at.segment);
    mem_disk_delete(r->disk, name);
    for (int round = 0; round < 3; round++) { /* every restart reports it */
        cr_assert_eq(rig_open(r), ERR_OK);
        cr_assert(damaged(r, 1, &from) && from <= 6);
        cr_assert(rig_has(r, 1, 1, 1, 900) && rig_has(r, 1, 1, 12, 900));
        cr_assert_eq(journal_locate(r->journal, 1, 6, &at), ERR_DAMAGED);
        rig_close(r);
    }
}

/* The segment with the last proven position is missing, but the next one exists. */
STORY(recovery, a_missing_segment_before_the_last_one_is_damage, rig_start()) {
    struct journal_location at = {0}, last = {0};
    uint64_t from, i = 0;
    do { /* the first flush in a new segment proves a position in the previous one */
        last = at;
        rig_entry(r, 1, 1, ++i, 900);
        rig_sync(r);
        cr_assert_eq(journal_locate(r->journal, 1, i, &at), ERR_OK);
    } while (i < 6 || at.segment == last.segment);
    rig_close(r);
    char name[32];
    snprintf(name, sizeof name, "%08x.seg", last.segment);
    mem_disk_delete(r->disk, name);
    for (int round = 0; round < 2; round++) {
        cr_assert_eq(rig_open(r), ERR_OK);
        cr_assert(damaged(r, 1, &from) && from < i);
        cr_assert(rig_has(r, 1, 1, 1, 900) && rig_has(r, 1, 1, i, 900));
        rig_close(r);
    }
}

Test(recovery, a_segment_of_another_journal_is_set_aside) {
    struct rig r, other;
    size_t size;
    rig_begin(&other);
    fill(&other, 9, 1, 2);
    rig_close(&other);
    rig_begin(&r);
    r.options.random = 4711;
    rig_close(&r);
    mem_disk_free(r.disk);
    r.disk = mem_disk_new();
    r.options.disk = mem_disk_disk(r.disk);
    cr_assert_eq(rig_open(&r), ERR_OK);
    fill(&r, 1, 1, 3);
    rig_close(&r);
    const uint8_t *bytes = mem_disk_bytes(other.disk, "00000001.seg", &size);
    mem_disk_put(r.disk, "00000777.seg", bytes, size);
    cr_assert_eq(rig_open(&r), ERR_OK);
    cr_assert_eq(r.recovered.files_aside, 1);
    cr_assert(!r.recovered.damaged && rig_has(&r, 1, 1, 3, 900));
    struct journal_partition p;
    cr_assert_not(journal_get(r.journal, 9, &p));
    rig_free(&r);
    rig_free(&other);
}

/* A copy of an old segment with a new number contains no valid record. */
STORY(recovery, a_copy_of_a_segment_is_ignored, rig_start()) {
    size_t size;
    fill(r, 1, 1, 8);
    prove(r);
    rig_close(r);
    const uint8_t *bytes = mem_disk_bytes(r->disk, "00000001.seg", &size);
    struct body *copy = body_copy(bytes, size);
    memset(copy->data, 0, SEGMENT_HEADER_BYTES); /* otherwise, its header would reveal it */
    mem_disk_put(r->disk, "00000099.seg", copy->data, size);
    body_drop(copy);
    cr_assert_eq(rig_open(r), ERR_OK);
    struct journal_partition p;
    cr_assert(journal_get(r->journal, 1, &p) && p.last_index == 8 && !p.damaged);
}

STORY(recovery, a_damaged_segment_header_loses_no_records, rig_start()) {
    fill(r, 1, 1, 9);
    prove(r);
    rig_close(r);
    corrupt(r, 1, 0, SEGMENT_HEADER_BYTES);
    cr_assert_eq(rig_open(r), ERR_OK);
    struct journal_partition p;
    cr_assert(journal_get(r->journal, 1, &p) && !p.damaged && p.last_index == 9);
    for (uint64_t i = 1; i <= 9; i++)
        cr_assert(rig_has(r, 1, 1, i, 900));
}

STORY(recovery, a_segment_with_a_damaged_seal_is_scanned, rig_start()) {
    size_t size;
    fill(r, 1, 1, 9);
    prove(r);
    rig_close(r);
    mem_disk_bytes(r->disk, "00000001.seg", &size);
    cr_assert_gt(size, 4096, "the first segment must be sealed");
    corrupt(r, 1, 4096, size);
    cr_assert_eq(rig_open(r), ERR_OK);
    cr_assert_not(r->recovered.damaged);
    for (uint64_t i = 1; i <= 9; i++)
        cr_assert(rig_has(r, 1, 1, i, 900));
}

/* Recovery does not read the records of a segment with a valid seal. The first read finds the damaged
 * header, and no other partition is affected. */
STORY(recovery, a_seal_identifies_the_partition_of_a_damaged_header, rig_start()) {
    uint64_t from;
    struct journal_location at;
    struct body *body;
    fill(r, 1, 1, 2);
    fill(r, 2, 1, 9);
    prove(r);
    cr_assert_eq(journal_locate(r->journal, 1, 2, &at), ERR_OK);
    rig_close(r);
    corrupt(r, at.segment, at.offset, at.offset + RECORD_HEADER_BYTES);
    cr_assert_eq(rig_open(r), ERR_OK);
    cr_assert(!damaged(r, 1, &from) && !damaged(r, 2, &from));
    cr_assert_eq(journal_locate(r->journal, 1, 2, &at), ERR_OK);
    cr_assert_eq(journal_read(r->journal, &at, &body), ERR_DAMAGED);
    journal_write_damage(r->journal, 1, 2);
    rig_reopen(r);
    cr_assert(damaged(r, 1, &from) && from == 2);
    cr_assert(!damaged(r, 2, &from));
}

STORY(recovery, a_damaged_checkpoint_is_replaced_by_the_previous_one, rig_start()) {
    uint64_t from;
    fill(r, 1, 1, 2);
    for (int i = 0; i < 2; i++) {
        struct body *body = body_copy(i ? "second" : "first ", 6);
        struct journal_checkpoint c = {.base_index = (uint64_t)i + 1, .base_epoch = 1, .body = body};
        cr_assert_eq(journal_write_checkpoint(r->journal, 1, &c), ERR_OK);
        body_drop(body);
        rig_sync(r);
    }
    prove(r);
    rig_close(r);
    size_t size;
    uint8_t *bytes = mem_disk_bytes(r->disk, "00000001.seg", &size);
    uint8_t *second = memmem(bytes, size, "second", 6);
    cr_assert_not_null(second);
    *second ^= 1;
    cr_assert_eq(rig_open(r), ERR_OK);
    struct journal_partition p;
    struct body *body;
    cr_assert(damaged(r, 1, &from) && journal_get(r->journal, 1, &p) && p.promise_lost && p.base_index == 1);
    cr_assert_eq(journal_read_checkpoint(r->journal, 1, &body), ERR_OK);
    cr_assert_arr_eq(body->data, "first ", 6);
    body_drop(body);
}

/* The journal must recover the same data after each interrupted recovery. */
Test(recovery, recovery_can_be_interrupted_at_each_write) {
    for (int after = 1; after < 40; after++) {
        struct rig r;
        struct rng rng = {.state = (uint64_t)after};
        rig_begin(&r);
        fill(&r, 1, 1, 7);
        rig_entry(&r, 1, 1, 8, 300);
        rig_sync(&r); /* synced, but not proven */
        rig_close(&r);
        mem_disk_settle(r.disk);
        mem_disk_fail_after(r.disk, after);
        enum err e = rig_open(&r);
        if (e == ERR_OK)
            rig_close(&r);
        else
            cr_assert_eq(e, ERR_IO);
        mem_disk_crash(r.disk, &rng);
        cr_assert_eq(rig_open(&r), ERR_OK);
        cr_assert_not(r.recovered.damaged, "after %d", after);
        for (uint64_t i = 1; i <= 8; i++)
            cr_assert(rig_has(&r, 1, 1, i, i == 8 ? 300 : 900), "after %d: entry %d", after, (int)i);
        rig_free(&r);
    }
}

Test(recovery, creation_can_be_interrupted_at_each_write) {
    for (int after = 1; after < 12; after++) {
        struct rig r;
        struct rng rng = {.state = (uint64_t)after};
        rig_new(&r);
        mem_disk_fail_after(r.disk, after);
        enum err e = rig_open(&r);
        if (e == ERR_OK)
            rig_close(&r);
        mem_disk_crash(r.disk, &rng);
        cr_assert_eq(rig_open(&r), ERR_OK);
        cr_assert(!r.recovered.lost && !r.recovered.damaged && r.recovered.files_aside == 0, "after %d",
                  after);
        rig_free(&r);
    }
}

STORY(recovery, a_journal_of_a_newer_release_is_refused_and_not_changed, rig_start()) {
    size_t size;
    fill(r, 1, 1, 1);
    rig_close(r);
    uint8_t *bytes = mem_disk_bytes(r->disk, "00000001.seg", &size);
    bytes[8] = FORMAT_VERSION + 1;

    put_u32(bytes + 60, crc32c(0, bytes, 60));
    cr_assert_eq(rig_open(r), ERR_VERSION);
    bytes[8] = FORMAT_VERSION_PLAIN;
    put_u32(bytes + 60, crc32c(0, bytes, 60));
    cr_assert_eq(rig_open(r), ERR_OK);
    cr_assert(rig_has(r, 1, 1, 1, 900), "the refused journal must not change");
}
