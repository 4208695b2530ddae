// SPDX-License-Identifier: Apache-2.0
/* A running journal whose reads fail. */
#include <criterion/criterion.h>
#include <errno.h>
#include <string.h>

#include "journal/format.h"
#include "journal/holes.h"
#include "journal/runs.h"
#include "journal/scrub.h"
#include "journal/staging.h"
#include "journal/store.h"
#include "rig.h"
#include "tests/world/story.h"

#define STORY(suite, name, open) STORY_IN(struct rig, r, rig_end, suite, name, open)

enum {
    BATCHES = 20,
    BYTES = 900,
    SEGMENT_BYTES = 4096,
    TICK_US = 100000,
    TEN_SECONDS = 100,
    LONG_TICKS = 3000
};

static const char bad_sector[] = "BAD SECTOR"; /* a read that meets this text fails */
static struct disk healthy;
static bool outage;
static int reads, refusals;
static int open_error;
static struct scrub_pace pace;
static usec_t now;

static int faulty_open(struct disk *d, const char *path, struct disk_file **out, uint64_t *bytes) {
    return open_error ? open_error : healthy.open(d, path, out, bytes);
}

static int faulty_read(struct disk *d, struct disk_file *f, uint64_t offset, void *data, size_t size,
                       size_t *got) {
    int error = healthy.read(d, f, offset, data, size, got);
    reads++;
    if (!outage && !memmem(data, *got, bad_sector, sizeof bad_sector))
        return error;
    refusals += size > 1; /* not those of probes */
    *got = 0;
    return EIO;
}

static void carry(void *journal, uint64_t partition) {
    journal_carry(journal, partition);
}

static void ticks(struct rig *r, int count) {
    while (count--) {
        now += TICK_US;
        journal_scrub(r->journal, pace, now, now);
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
    mem_disk_disk(r->disk)->open = faulty_open;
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
    cr_assert(journal_write_again(r->journal, &at, copy));
    body_drop(copy);
    ticks(r, 10);
    cr_assert_null(file_of(r, at.segment));
    rig_reopen(r);
    cr_assert(!r->recovered.damaged && rig_has(r, 1, 1, at.index, BYTES));
}

/* ---- two records of one entry ---- */

static struct journal_location older, newer;

/* Both records are in sealed segments, as after a crash in the middle of reclaiming. */
static struct rig *written_twice(size_t bytes) {
    struct rig *r = empty();
    r->shares = true;
    rig_join_bodies(true);
    rig_reopen(r);
    rig_entry(r, 1, 1, 1, bytes);
    move_on(r);
    older = place(r, 1);
    struct body *copy = rig_body(1, 1, 1, bytes);
    cr_assert(journal_write_again(r->journal, &older, copy));
    body_drop(copy);
    move_on(r);
    newer = place(r, 1);
    return r;
}

static void expect_after_start(struct rig *r, struct journal_location chosen) {
    rig_reopen(r);
    cr_assert_eq(place(r, 1).segment, chosen.segment);
    ticks(r, TEN_SECONDS);
    rig_reopen(r);
    cr_assert(rig_has(r, 1, 1, 1, chosen.bytes));
}

STORY(two_records, the_newer_counts, written_twice(BYTES)) {
    expect_after_start(r, newer);
}

STORY(two_records, the_older_counts_if_the_newer_is_wrong, written_twice(BYTES)) {
    file_of(r, newer.segment)[newer.offset + 100] ^= 1;
    expect_after_start(r, older);
}

STORY(two_records, the_older_counts_if_the_newer_is_unreadable, written_twice(BYTES)) {
    mem_disk_spoil_sector(r->disk, name_of(newer.segment), newer.offset + 100, newer.offset + 101);
    expect_after_start(r, older);
}

STORY(two_records, the_older_counts_if_the_newer_shared_body_is_wrong, written_twice(RIG_JOINED_BYTES)) {
    cr_assert_neq(newer.tail_offset, 0);
    file_of(r, newer.segment)[newer.tail_offset + 100] ^= 1;
    expect_after_start(r, older);
}

STORY(two_records, a_passing_read_error_does_not_undo_a_repair, written_twice(BYTES)) {
    file_of(r, older.segment)[older.offset + 100] ^= 1;
    mem_disk_spoil_sector(r->disk, name_of(newer.segment), newer.offset + 100, newer.offset + 101);
    rig_reopen(r);
    mem_disk_mend_sectors(r->disk);
    cr_assert(rig_has(r, 1, 1, 1, BYTES));
}

/* A snapshot reuses the log's record, which then turns out to be wrong and is repaired. */
static void expect_repair_to_reach_the_snapshot(struct rig *r, size_t bytes) {
    rig_entry(r, 1, 1, 1, bytes);
    move_on(r);
    struct journal_location at = place(r, 1);
    journal_stage_begin(r->journal, 1);
    cr_assert_eq(journal_stage(r->journal, &at), STAGED_FROM_LOG);
    file_of(r, at.segment)[(at.tail_offset ? at.tail_offset : at.offset) + 100] ^= 1;
    cr_assert(journal_note_hole(r->journal, &at));
    struct body *copy = rig_body(1, 1, 1, bytes);
    cr_assert(journal_write_again(r->journal, &at, copy));
    body_drop(copy);

    struct live_runs runs = {0};
    runs_add(&runs, 1, 1);
    checkpoint(r, 1,
               (struct journal_checkpoint){.base_index = 5, .base_epoch = 1, .install = true, .runs = &runs});
    runs_free(&runs);
    cr_assert(rig_has(r, 1, 1, 1, bytes));
    move_on(r);
    ticks(r, LONG_TICKS);
    cr_assert_null(file_of(r, at.segment));
    rig_reopen(r);
    cr_assert(!r->recovered.damaged && rig_has(r, 1, 1, 1, bytes));
}

STORY(repair, reaches_a_snapshot_that_reuses_the_record, empty()) {
    expect_repair_to_reach_the_snapshot(r, BYTES);
}

STORY(repair, reaches_a_snapshot_that_reuses_a_shared_body, empty()) {
    r->shares = true;
    rig_join_bodies(true);
    rig_reopen(r);
    expect_repair_to_reach_the_snapshot(r, RIG_JOINED_BYTES);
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
    outage = true;
    ticks(r, 100);
    outage = false;
    cr_assert_eq(statistics(r).segments, 1);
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

static bool never_cached(struct disk *d, struct disk_file *f, uint64_t offset, size_t size) {
    return false;
}

static void consume_or_carry(void *rig, uint64_t partition) {
    struct rig *r = rig;
    if (partition == 1)
        journal_carry(r->journal, partition);
    else
        checkpoint(r, partition, (struct journal_checkpoint){.base_index = BATCHES, .base_epoch = 1});
}

STORY(reclaiming, consumed_segments_overtake_a_victim_that_waits_for_reads, two_live()) {
    uint64_t before = statistics(r).segments;
    mem_disk_disk(r->disk)->prefetch = never_cached;
    outage = true;
    for (uint64_t partition = 2; partition < 30; partition++) {
        fill(r, partition);
        for (uint64_t i = 1; i <= BATCHES; i++)
            journal_mark_dead(r->journal, partition, i);
        for (int call = 0; call < 30; call++) {
            if (journal_reclaim(r->journal) == JOURNAL_WAITS)
                journal_needs_checkpoint(r->journal, consume_or_carry, r);
            rig_sync(r);
        }
        cr_assert_leq(statistics(r).segments, before + 4);
    }
    cr_assert_gt(refusals, 0);
    outage = false;
    expect_whole_after_restart(r, 1);
    cr_assert(rig_has(r, 1, 1, 4, BYTES) && rig_has(r, 1, 1, 12, BYTES));
}

/* ---- tours ---- */

static struct scrub_statistics scrubbed(struct rig *r) {
    return journal_scrub_statistics(r->journal);
}

static void begin_tours(void) {
    pace = (struct scrub_pace){.rate = MIB, .rest = USEC_S};
}

static void expect_all_batches(struct rig *r) {
    rig_reopen(r);
    cr_assert_not(r->recovered.damaged);
    for (uint64_t i = 1; i <= BATCHES; i++)
        cr_assert(rig_has(r, 1, 1, i, BYTES));
}

static void expect_no_trace(struct rig *r) {
    cr_assert_eq(scrubbed(r).files_found, 0);
    cr_assert_eq(statistics(r).holes_found + statistics(r).moved_bytes, 0);
    expect_all_batches(r);
}

STORY(tours, find_a_wrong_body_unless_they_are_off, all_live()) {
    struct journal_location at = place(r, 4);
    file_of(r, at.segment)[at.offset + 100] ^= 1;
    ticks(r, LONG_TICKS);
    cr_assert_eq(scrubbed(r).read_bytes + statistics(r).holes_found, 0);
    begin_tours();
    expect_hole(r, at);
    expect_all_batches(r);
}

STORY(tours, find_a_bad_sector_in_the_head_and_then_leave_it_alone, all_live()) {
    struct journal_location at = place(r, BATCHES);
    memcpy(file_of(r, at.segment) + at.offset + 100, bad_sector, sizeof bad_sector);
    begin_tours();
    expect_hole(r, at);
    cr_assert_leq(refusals, 4);
}

Test(tours, renew_a_file_with_damage_outside_its_entries) {
    const size_t places[] = {20, SEGMENT_HEADER_BYTES + 9, SEGMENT_BYTES, SEGMENT_BYTES + 30};
    begin_tours();
    for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
        struct rig *r = all_live();
        uint32_t segment = place(r, 12).segment;
        file_of(r, segment)[places[i]] ^= 1;
        ticks(r, TEN_SECONDS);
        cr_assert_null(file_of(r, segment), "byte %zu", places[i]);
        cr_assert(scrubbed(r).files_found == 1 && scrubbed(r).files_renewed == 1);
        expect_all_batches(r);
        rig_end(r);
    }
}

STORY(tours, find_damage_in_every_file_at_once, all_live()) {
    for (uint64_t i = 1; i <= BATCHES; i++)
        file_of(r, place(r, i).segment)[place(r, i).offset + 100] ^= 1;
    begin_tours();
    ticks(r, LONG_TICKS);
    cr_assert_eq(statistics(r).holes_found, BATCHES);
}

STORY(tours, keep_their_rate_within_large_entries_and_then_rest, empty()) {
    for (uint64_t i = 1; i <= 10; i++)
        rig_entry(r, 1, 1, i, MIB + i);
    pace = (struct scrub_pace){.rate = 512 * KIB, .rest = 3600 * USEC_S};
    ticks(r, SCRUB_FIRST_TOUR_US / TICK_US + TEN_SECONDS);
    cr_assert(scrubbed(r).read_bytes > 4 * MIB && scrubbed(r).read_bytes < 6 * MIB);
    ticks(r, 2 * TEN_SECONDS);
    cr_assert(scrubbed(r).tours == 1 && scrubbed(r).files_found == 0);
    reads = 0;
    ticks(r, LONG_TICKS);
    cr_assert_eq(reads, 0);
    now += pace.rest;
    ticks(r, 3 * TEN_SECONDS);
    cr_assert_eq(scrubbed(r).tours, 2);
}

STORY(tours, reach_every_file_although_restarts_cut_them_short, all_live()) {
    journal_prove(r->journal);
    rig_sync(r);
    struct journal_location at = place(r, 1);
    file_of(r, at.segment)[at.offset + 100] ^= 1;
    pace = (struct scrub_pace){.rate = 1}; /* each start has time for one or two files */
    for (int start = 0; start < 100 && !scrubbed(r).files_found; start++) {
        r->options.random = rng_next(&(struct rng){.state = (uint64_t)start});
        rig_reclaim(r, NULL, NULL);
        rig_reopen(r);
        for (int i = 0; i < 8; i++, now += SEGMENT_BYTES * USEC_S)
            ticks(r, 1);
    }
    cr_assert_eq(scrubbed(r).files_found, 1);
}

STORY(tours, wait_for_the_end_of_an_outage, all_live()) {
    begin_tours();
    outage = true;
    ticks(r, LONG_TICKS);
    cr_assert(refusals > 0 && scrubbed(r).tours == 0);
    outage = false;
    ticks(r, TEN_SECONDS);
    cr_assert_gt(scrubbed(r).tours, 0);
    expect_no_trace(r);
}

STORY(tours, find_nothing_beside_reclaiming_restarts_and_a_full_disk, all_live()) {
    begin_tours();
    for (int round = 1; round <= 60; round++) {
        move_on(r);
        ticks(r, round % 20);
        cr_assert_eq(scrubbed(r).files_found, 0);
        if (round % 20 == 0)
            rig_reopen(r);
    }
    ticks(r, TEN_SECONDS);
    mem_disk_limit(r->disk, mem_disk_used(r->disk));
    ticks(r, LONG_TICKS);
    cr_assert(journal_full(r->journal) && scrubbed(r).tours > 1 && scrubbed(r).files_found == 0);
}

/* ---- probes ---- */

static struct rig *many_blocks(void) {
    struct rig *r = empty();
    for (uint64_t i = 1; i <= BATCHES; i++)
        rig_entry(r, 1, 1, i, 10 * KIB);
    rig_sync(r);
    return r;
}

static void expect_probes_to_fail_until_the_outage_ends(struct rig *r) {
    ticks(r, TEN_SECONDS);
    cr_assert_geq(journal_failed_probes(r->journal), 5);
    outage = false;
    ticks(r, 15);
    cr_assert_eq(journal_failed_probes(r->journal), 0);
}

STORY(probes, follow_a_single_read, many_blocks()) {
    outage = true;
    cr_assert_not(rig_has(r, 1, 1, 4, 10 * KIB));
    expect_probes_to_fail_until_the_outage_ends(r);
}

STORY(probes, follow_reclaiming, two_live()) {
    outage = true;
    expect_probes_to_fail_until_the_outage_ends(r);
}

STORY(probes, follow_a_tour, many_blocks()) {
    begin_tours();
    outage = true;
    expect_probes_to_fail_until_the_outage_ends(r);
}

static int bad_places_left;

static int read_with_bad_places(struct disk *d, struct disk_file *f, uint64_t offset, void *data, size_t size,
                                size_t *got) {
    return bad_places_left-- > 0 ? EIO : healthy.read(d, f, offset, data, size, got);
}

STORY(probes, pass_a_few_bad_sectors_and_files_that_do_not_open, many_blocks()) {
    const int errors[] = {0, EMFILE, ENOENT};
    mem_disk_disk(r->disk)->read = read_with_bad_places;
    for (int i = 0; i < 3 * TEN_SECONDS; i++) {
        open_error = errors[i / TEN_SECONDS];
        bad_places_left = 6;
        cr_assert_not(rig_has(r, 1, 1, BATCHES, 10 * KIB));
        ticks(r, 1);
        cr_assert_eq(journal_failed_probes(r->journal), 0);
    }
}

/* ---- looks ---- */

STORY(looks, deleted_files_are_written_again_from_their_descriptors, all_live()) {
    for (uint32_t segment = 1; segment <= place(r, BATCHES).segment; segment++)
        mem_disk_delete(r->disk, name_of(segment));
    mem_disk_delete(r->disk, "spare");
    ticks(r, TEN_SECONDS);
    expect_all_batches(r);
}

STORY(looks, a_deleted_file_that_is_closed_leaves_holes, all_live()) {
    for (uint64_t partition = 2; statistics(r).segments < (uint64_t)2 * STORE_OPEN_FILES_MAX; partition++)
        fill(r, partition);
    mem_disk_delete(r->disk, name_of(place(r, 1).segment));
    ticks(r, TEN_SECONDS);
    cr_assert(journal_is_hole(r->journal, 1, 1) && journal_is_hole(r->journal, 1, 2));
    cr_assert_not(journal_is_hole(r->journal, 1, 12));
}

STORY(looks, a_cut_file_leaves_holes, all_live()) {
    mem_disk_truncate(r->disk, name_of(place(r, 2).segment), place(r, 2).offset);
    ticks(r, TEN_SECONDS);
    cr_assert(rig_has(r, 1, 1, 1, BYTES) && journal_is_hole(r->journal, 1, 2));
}

STORY(looks, a_cut_file_damages_no_other_partition_at_the_next_start, all_live()) {
    struct journal_partition p;
    fill(r, 2);
    mem_disk_truncate(r->disk, name_of(place(r, 2).segment), place(r, 2).offset);
    ticks(r, TEN_SECONDS);
    rig_reopen(r);
    cr_assert(journal_get(r->journal, 2, &p) && !p.damaged);
    for (uint64_t i = 1; i <= BATCHES; i++)
        cr_assert(rig_has(r, 2, 1, i, BYTES));
}

STORY(looks, that_fail_prove_nothing, all_live()) {
    const int errors[] = {EIO, EMFILE, EACCES};
    begin_tours();
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        open_error = errors[i];
        ticks(r, LONG_TICKS);
        cr_assert_not(journal_folder_gone(r->journal));
    }
    open_error = 0;
    expect_no_trace(r);
}

STORY(looks, nothing_is_synced_while_the_folder_is_gone, all_live()) {
    begin_tours();
    open_error = ENOENT;
    ticks(r, TEN_SECONDS);
    cr_assert(journal_folder_gone(r->journal));
    rig_entry(r, 2, 1, 1, BYTES);
    uint64_t ticket = journal_flush(r->journal);
    ticks(r, LONG_TICKS);
    cr_assert_lt(journal_synced(r->journal), ticket);
    cr_assert(rig_has(r, 1, 1, 1, BYTES));
    open_error = 0;
    ticks(r, TEN_SECONDS);
    cr_assert_geq(journal_synced(r->journal), ticket);
    expect_no_trace(r);
}
