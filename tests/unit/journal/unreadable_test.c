// SPDX-License-Identifier: Apache-2.0
/* Opening a journal whose reads fail: for a while, or on a bad sector. */
#include <criterion/criterion.h>
#include <errno.h>
#include <limits.h>
#include <string.h>

#include "journal/format.h"
#include "journal/holes.h"
#include "journal/patience.h"
#include "journal/store.h"
#include "rig.h"

enum { SEGMENT_BYTES = 128 << 10, BODY_BYTES = 10000, ENTRIES = 15, IN_HEAD = ENTRIES - 1 };
enum { BUSY = 1, QUIET = 2 }; /* partitions */

static struct rig r;
static struct disk plain;
static struct faults {
    int reads, pauses;
    int away_from_read, away_until_pause;
    bool flaps;        /* then every third read succeeds */
    uint8_t start[16]; /* of the file with the bad sector */
    uint64_t sector;
    int bad_until_pause;
} faults;

static bool is_away(void) {
    faults.reads++;
    if (faults.flaps && faults.reads % 3 == 0)
        return false;
    return faults.reads >= faults.away_from_read && faults.pauses < faults.away_until_pause;
}

static int faulty_read(struct disk *d, struct disk_file *f, uint64_t offset, void *data, size_t size,
                       size_t *got) {
    uint8_t start[sizeof faults.start] = {0};
    plain.read(d, f, 0, start, sizeof start, got);
    *got = 0;
    bool has_sector =
        faults.pauses < faults.bad_until_pause && memcmp(start, faults.start, sizeof start) == 0;
    bool touches = offset < faults.sector + STORE_BLOCK_BYTES && faults.sector < offset + size;
    return is_away() || (has_sector && touches) ? EIO : plain.read(d, f, offset, data, size, got);
}

static void count_pause(void *ctx) {
    faults.pauses++;
}

/* A sealed segment, and a head whose last entry follows the proven position. */
static void fill(void) {
    faults = (struct faults){0};
    rig_new(&r);
    r.options.segment_bytes = SEGMENT_BYTES;
    r.options.wait_for_reads = count_pause;
    cr_assert_eq(rig_open(&r), ERR_OK);
    cr_assert_eq(journal_write_checkpoint(r.journal, BUSY, &(struct journal_checkpoint){0}), ERR_OK);
    for (uint64_t i = 1; i <= ENTRIES; i++) {
        if (i == 2)
            rig_entry(&r, QUIET, 1, 1, 100);
        rig_entry(&r, BUSY, 1, i, BODY_BYTES);
        rig_sync(&r);
    }
    plain = *r.options.disk;
    r.options.disk->read = faulty_read;
    r.options.random++;
}

static void spoil(const char *name, uint64_t offset) {
    size_t size;
    memcpy(faults.start, mem_disk_bytes(r.disk, name, &size), sizeof faults.start);
    faults.sector = offset - offset % STORE_BLOCK_BYTES;
    faults.bad_until_pause = INT_MAX;
}

static void spoil_entry(uint64_t index, uint64_t offset) {
    struct journal_location at;
    char name[32];
    cr_assert_eq(journal_locate(r.journal, BUSY, index, &at), ERR_OK);
    store_name(at.segment, name);
    spoil(name, at.offset + offset);
}

static bool is_damaged(uint64_t partition) {
    struct journal_partition p;
    cr_assert(journal_get(r.journal, partition, &p));
    return p.damaged;
}

static void expect_no_trace(void) {
    faults = (struct faults){0};
    cr_assert(!r.recovered.damaged && !r.recovered.files_aside && !r.recovered.torn_bytes);
    cr_assert_neq(r.recovered.identity, r.options.random);
    cr_assert(!journal_suspects(r.journal));
    for (uint64_t i = 1; i <= ENTRIES; i++)
        cr_assert(rig_has(&r, BUSY, 1, i, BODY_BYTES));
    rig_free(&r);
}

static void lose_storage_at_each_read(int pauses, bool flaps) {
    for (int read = 1, reads = 1; read <= reads; read++) {
        fill();
        rig_close(&r);
        faults = (struct faults){.away_from_read = read, .away_until_pause = pauses, .flaps = flaps};
        if (rig_open(&r) != ERR_OK) {
            cr_assert_gt(pauses, PATIENCE_ROUNDS_MAX);
            faults.away_until_pause = 0;
            cr_assert_eq(rig_open(&r), ERR_OK);
        }
        reads = faults.reads;
        expect_no_trace();
    }
}

Test(unreadable, opening_waits_for_storage_that_is_away) {
    lose_storage_at_each_read(3 * PATIENCE_BAD_ROUNDS, false);
}

Test(unreadable, storage_that_flaps_leaves_no_trace) {
    lose_storage_at_each_read(INT_MAX, true);
}

Test(unreadable, an_opening_that_gives_up_leaves_no_trace) {
    lose_storage_at_each_read(INT_MAX, false);
}

Test(unreadable, a_block_that_recovers_is_not_bad) {
    fill();
    spoil_entry(ENTRIES, 0);
    faults.bad_until_pause = PATIENCE_BAD_ROUNDS;
    rig_reopen(&r);
    expect_no_trace();
}

static int absent_device(struct disk *d, const char *path, uint64_t offset, void *data, size_t size,
                         size_t *got) {
    return EIO;
}

Test(unreadable, cached_blocks_do_not_prove_that_the_device_answers) {
    fill();
    spoil_entry(ENTRIES, 0);
    faults.bad_until_pause = 3 * PATIENCE_BAD_ROUNDS;
    r.options.disk->read_device = absent_device;
    rig_reopen(&r);
    expect_no_trace();
}

Test(unreadable, a_bad_identity_file_seal_or_unused_block_costs_nothing) {
    static const struct {
        const char *name;
        uint64_t offset;
    } places[] = {{"identity", 0}, {"00000001.seg", SEGMENT_BYTES}, {"00000002.seg", SEGMENT_BYTES - 1}};
    for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
        fill();
        spoil(places[i].name, places[i].offset);
        rig_reopen(&r);
        cr_assert_eq(faults.pauses, PATIENCE_BAD_ROUNDS);
        expect_no_trace();
    }
}

Test(unreadable, the_seal_replaces_a_bad_first_block) {
    fill();
    spoil("00000001.seg", 0);
    rig_reopen(&r);
    cr_assert(is_damaged(BUSY), "the block had its checkpoint");
    cr_assert(!is_damaged(QUIET) && !journal_suspects(r.journal));
    rig_free(&r);
}

Test(unreadable, a_proven_body_becomes_a_hole) {
    fill();
    spoil_entry(IN_HEAD, BODY_BYTES / 2);
    rig_reopen(&r);
    cr_assert(!is_damaged(BUSY) && !is_damaged(QUIET));
    cr_assert_eq(journal_hole_from(r.journal, BUSY, 1), IN_HEAD);
    cr_assert(rig_has(&r, BUSY, 1, ENTRIES, BODY_BYTES));
    rig_free(&r);
}

Test(unreadable, a_bad_block_in_the_tail_is_no_torn_write) {
    for (int hides_header = 0; hides_header < 2; hides_header++) {
        fill();
        spoil_entry(ENTRIES, hides_header ? 0 : BODY_BYTES / 2);
        for (int start = 0; start < 2; start++) {
            rig_reopen(&r);
            cr_assert(is_damaged(BUSY));
            cr_assert_eq(is_damaged(QUIET), hides_header);
        }
        rig_free(&r);
    }
}

Test(unreadable, a_wrong_header_whose_proof_is_in_a_bad_block_is_no_torn_write) {
    for (size_t byte = 0; byte < RECORD_HEADER_BYTES; byte++) {
        struct journal_location at;
        fill();
        journal_prove(r.journal);
        rig_sync(&r);
        cr_assert(journal_describe(r.journal, BUSY, ENTRIES, &at));
        mem_disk_bytes(r.disk, "00000002.seg", &(size_t){0})[at.offset + byte] ^= 1;
        spoil_entry(ENTRIES, record_space(BODY_BYTES));
        rig_reopen(&r);
        cr_assert(is_damaged(BUSY), "byte %zu", byte);
        rig_free(&r);
    }
}

Test(unreadable, a_bad_block_among_the_old_bodies_of_a_reused_file_costs_nothing) {
    struct journal_location at;
    fill();
    cr_assert(journal_describe(r.journal, BUSY, ENTRIES, &at));
    rig_close(&r);
    size_t end = at.offset + record_space(BODY_BYTES);
    memset(mem_disk_bytes(r.disk, "00000002.seg", &(size_t){0}) + end, 'x', SEGMENT_BYTES - end);
    spoil("00000002.seg", SEGMENT_BYTES - 1);
    cr_assert_eq(rig_open(&r), ERR_OK);
    expect_no_trace();
}

Test(unreadable, a_newest_segment_without_a_readable_record_is_kept) {
    fill();
    rig_reopen(&r);
    rig_reopen(&r);
    rig_entry(&r, QUIET, 1, 2, 100);
    rig_sync(&r);
    spoil("00000004.seg", 0);
    rig_reopen(&r);
    cr_assert(is_damaged(QUIET));
    cr_assert_eq(r.recovered.files_aside, 1);
    rig_free(&r);
}

Test(unreadable, a_full_disk_gets_no_zeros_for_a_bad_block) {
    static uint8_t before[SEGMENT_BYTES];
    size_t size;
    fill();
    spoil_entry(ENTRIES, BODY_BYTES / 2);
    memcpy(before, mem_disk_bytes(r.disk, "00000002.seg", &size), sizeof before);
    mem_disk_limit(r.disk, mem_disk_used(r.disk) + r.options.reserve_bytes / 2);
    rig_reopen(&r);
    cr_assert(is_damaged(BUSY));
    cr_assert_arr_eq(mem_disk_bytes(r.disk, "00000002.seg", &size), before, sizeof before);
    rig_free(&r);
}
