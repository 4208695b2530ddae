// SPDX-License-Identifier: Apache-2.0
/* A start does not visit the dead records of segments that stay. */
#include <criterion/criterion.h>

#include "base/xalloc.h"
#include "journal/internal.h"
#include "rig.h"

/* Each large batch replaces the tiny ones before it, and keeps more than a quarter of its segment needed. */
enum { SEGMENT_BYTES = 256 << 10, GROUP = 500, GROUPS = 60, TINY_BYTES = 8, LARGE_BYTES = 12000 };
enum { QUEUE = 1, OTHER = 2, ENTRIES = GROUP * GROUPS };

static struct rig *rig;

static void begin(void) {
    rig = xmalloc(sizeof *rig);
    rig_new(rig);
    rig->options.segment_bytes = SEGMENT_BYTES;
    cr_assert_eq(rig_open(rig), ERR_OK);
}

static void end(void) {
    rig_end(rig);
}

TestSuite(short_seal, .init = begin, .fini = end);

static size_t size_of(uint64_t index) {
    return index % GROUP ? TINY_BYTES : LARGE_BYTES;
}

static void fill(uint64_t from, uint64_t to) {
    for (uint64_t index = from; index <= to; index++) {
        rig_entry(rig, QUEUE, 1, index, size_of(index));
        if (index % GROUP == 0)
            rig_sync(rig);
    }
}

static void write_checkpoint(void) {
    struct journal_live live[GROUPS] = {0};
    for (uint64_t i = 0; i < GROUPS; i++)
        live[i].index = (i + 1) * GROUP;
    struct journal_checkpoint c = {
        .base_index = ENTRIES, .base_epoch = 1, .live = live, .live_count = GROUPS};
    cr_assert_eq(journal_write_checkpoint(rig->journal, QUEUE, &c), ERR_OK);
}

static void fill_and_merge(void) {
    fill(1, ENTRIES);
    write_checkpoint();
    rig_sync(rig);
}

static void expect_large_batches(struct rig *r) {
    cr_assert_not(r->recovered.damaged);
    for (uint64_t index = GROUP; index <= ENTRIES; index += GROUP)
        cr_assert(rig_has(r, QUEUE, 1, index, LARGE_BYTES), "entry %lu", index);
}

/* Without the segment that was the newest, which a start always scans. */
static uint64_t records_of_a_start(void) {
    rig_reopen(rig);
    const struct state *s = &rig->journal->state;
    uint64_t records = 0;
    for (size_t i = 0; i + 2 < s->segments_count; i++)
        records += s->segments[i]->records;
    return records;
}

static uint64_t moved_bytes(void) {
    struct journal_statistics s;
    journal_statistics(rig->journal, &s);
    return s.moved_bytes;
}

Test(short_seal, a_start_visits_few_records_and_nothing_is_copied) {
    fill_and_merge();
    rig_reclaim(rig, NULL, NULL);
    cr_expect_eq(moved_bytes(), 0);
    cr_expect_lt(records_of_a_start(), 4 * GROUPS);
    expect_large_batches(rig);
}

Test(short_seal, is_made_for_the_segments_of_an_earlier_start) {
    fill_and_merge();
    cr_expect_gt(records_of_a_start(), ENTRIES * 3 / 4);
    rig_reclaim(rig, NULL, NULL);
    cr_expect_lt(records_of_a_start(), 6 * GROUPS);
    expect_large_batches(rig);
}

Test(short_seal, keeps_the_log_of_a_partition_without_a_newer_checkpoint) {
    rig_entry(rig, OTHER, 1, 1, 10);
    rig_entry(rig, OTHER, 1, 2, 10);
    rig_entry(rig, OTHER, 5, 3, 10); /* also a promise */
    journal_write_truncate(rig->journal, OTHER, 2);
    rig_entry(rig, OTHER, 2, 3, 20);
    fill_and_merge();
    rig_reclaim(rig, NULL, NULL);
    cr_expect_lt(records_of_a_start(), 4 * GROUPS);
    expect_large_batches(rig);
    cr_expect(rig_has(rig, OTHER, 1, 2, 10) && rig_has(rig, OTHER, 2, 3, 20));
    struct journal_partition other;
    cr_assert(journal_get(rig->journal, OTHER, &other));
    cr_expect_eq(other.promise, 5);
}

Test(short_seal, lets_the_segment_be_copied_later) {
    fill_and_merge();
    rig_reclaim(rig, NULL, NULL);
    struct journal_live live = {.index = GROUP};
    struct journal_checkpoint c = {.base_index = ENTRIES, .base_epoch = 1, .live = &live, .live_count = 1};
    cr_assert_eq(journal_write_checkpoint(rig->journal, QUEUE, &c), ERR_OK);
    rig_sync(rig);
    rig_reclaim(rig, NULL, NULL);
    cr_expect_eq(moved_bytes(), RECORD_HEADER_BYTES + LARGE_BYTES);
    rig_reopen(rig);
    cr_expect(rig_has(rig, QUEUE, 1, GROUP, LARGE_BYTES));
}

Test(short_seal, waits_for_the_checkpoint_that_has_ended_the_records) {
    fill(1, ENTRIES);
    write_checkpoint();
    for (int i = 0; i < 100; i++) {
        journal_reclaim(rig->journal);
        rig_run(rig);
    }
    cr_expect_null(rig->journal->writer.turn->chores);
    rig_abandon(rig);
    cr_assert_eq(rig_open(rig), ERR_OK);
    for (uint64_t index = 1; index <= ENTRIES; index++)
        cr_assert(rig_has(rig, QUEUE, 1, index, size_of(index)), "entry %lu", index);
}

Test(short_seal, a_power_failure_at_any_write_loses_nothing) {
    fill_and_merge();
    rig_close(rig);
    for (int writes = 1; writes <= 24; writes++) {
        struct rig copy;
        rig_on(&copy, mem_disk_copy(rig->disk));
        copy.options.segment_bytes = SEGMENT_BYTES;
        cr_assert_eq(rig_open(&copy), ERR_OK);
        mem_disk_fail_after(copy.disk, writes);
        for (int i = 0; i < 100 && !copy.failures; i++) {
            journal_reclaim(copy.journal);
            rig_sync(&copy);
        }
        cr_assert(copy.failures);
        rig_abandon(&copy);
        mem_disk_fail_after(copy.disk, 0);
        mem_disk_crash(copy.disk, &(struct rng){.state = (uint64_t)writes});
        cr_assert_eq(rig_open(&copy), ERR_OK);
        expect_large_batches(&copy);
        rig_free(&copy);
    }
}

Test(short_seal, a_segment_of_live_tiny_records_keeps_its_seal) {
    fill(1, ENTRIES);
    cr_expect_eq(rig_reclaim(rig, NULL, NULL), 0);
}
