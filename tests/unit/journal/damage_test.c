// SPDX-License-Identifier: Apache-2.0
/*
 * Damages each byte of a small journal, truncates each file to each length, and removes each file. Data must
 * be unchanged or reported as damaged, and no other data may appear.
 */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "journal/format.h"
#include "journal/store.h"
#include "rig.h"
#include "tests/world/story.h"

#define STORY(suite, name, open) STORY_IN(struct rig, r, rig_end, suite, name, open)

enum { A = 1, B = 2, C = 3 };

struct known {
    uint64_t partition, epoch, index;
    size_t size;
};

/* The journal has several segments, with a checkpoint, a truncate, promises and a live batch. */
static const struct known entries[] = {
    {A, 1, 2, 300}, {A, 2, 4, 900}, {A, 2, 5, 20}, {A, 2, 6, 0},   {A, 3, 7, 600},
    {B, 1, 1, 500}, {B, 4, 2, 800}, {B, 4, 3, 64}, {B, 5, 4, 700},
};
static const size_t entries_count = sizeof entries / sizeof *entries;

static void checkpoint_a(struct rig *r) {
    struct journal_live live = {.index = 2, .epoch = 1};
    struct body *body = body_copy("summed up", 9);
    struct journal_checkpoint c = {
        .base_index = 3, .base_epoch = 2, .live = &live, .live_count = 1, .body = body};
    cr_assert_eq(journal_write_checkpoint(r->journal, A, &c), ERR_OK);
    body_drop(body);
}

static void write_journal(struct rig *r) {
    rig_entry(r, A, 1, 1, 100);
    rig_entry(r, A, 1, 2, 300);
    rig_entry(r, B, 1, 1, 500);
    rig_sync(r);
    rig_entry(r, A, 1, 3, 700);
    rig_sync(r);
    journal_write_truncate(r->journal, A, 2);
    rig_entry(r, A, 2, 3, 30);
    rig_entry(r, A, 2, 4, 900);
    rig_entry(r, B, 4, 2, 800);
    rig_sync(r);
    checkpoint_a(r);
    rig_entry(r, A, 2, 5, 20);
    rig_sync(r);
    rig_entry(r, A, 2, 6, 0);
    journal_write_promise(r->journal, C, 9, 0);
    rig_sync(r);
    rig_entry(r, B, 4, 3, 64);
    rig_entry(r, A, 3, 7, 600);
    rig_sync(r);
    rig_entry(r, B, 5, 4, 700);
    rig_sync(r);
    journal_prove(r->journal);
    rig_sync(r);
}

static struct mem_disk *make(bool reopened) {
    struct rig r;
    rig_new(&r);
    cr_assert_eq(rig_open(&r), ERR_OK);
    write_journal(&r);
    if (reopened)
        rig_reopen(&r);
    rig_close(&r);
    mem_disk_settle(r.disk);
    return r.disk;
}

struct verdict {
    bool intact; /* all data is correct, and no damage is reported */
};

static bool trusted(const struct rig *r, uint64_t partition, uint64_t index) {
    struct journal_partition p;
    if (r->recovered.lost || journal_suspect(r->journal, partition))
        return false; /* the damage is reported */
    cr_assert(journal_get(r->journal, partition, &p), "partition %d is missing without a report",
              (int)partition);
    return !p.damaged || p.damaged_from > index;
}

static bool promise_trusted(const struct rig *r, uint64_t partition) {
    struct journal_partition p;
    return trusted(r, partition, 0) && (!journal_get(r->journal, partition, &p) || !p.promise_lost);
}

static void check_entry(struct rig *r, const struct known *e, bool *intact) {
    struct journal_location at;
    struct body *body;
    enum err found = journal_locate(r->journal, e->partition, e->index, &at);
    bool trust = trusted(r, e->partition, e->index);
    enum err read = found == ERR_OK ? journal_read(r->journal, &at, &body) : found;
    *intact &= trust && read == ERR_OK;
    if (read != ERR_OK) {
        /* in a sealed segment, a damaged body is found when it is read */
        bool reported = !trust || (read == ERR_DAMAGED && at.epoch == e->epoch);
        cr_assert(reported, "entry %d/%d is missing without a report", (int)e->partition, (int)e->index);
        return;
    }
    body_drop(body);
    if (at.epoch == e->epoch)
        cr_assert(rig_has(r, e->partition, e->epoch, e->index, e->size));
    else
        cr_assert(!trust, "the entry has another epoch");
}

static void check_promises(struct rig *r, bool *intact) {
    static const uint64_t promises[][2] = {{A, 3}, {B, 5}, {C, 9}};
    for (size_t i = 0; i < 3; i++) {
        struct journal_partition p = {0};
        journal_get(r->journal, promises[i][0], &p);
        bool trust = promise_trusted(r, promises[i][0]);
        *intact &= trust;
        cr_assert(!trust || p.promise == promises[i][1], "the promise of partition %d is wrong",
                  (int)promises[i][0]);
    }
}

/* Opens the damaged disk twice. The damage must still be reported at the second time. */
static bool check(struct mem_disk *disk, const char *what, size_t at) {
    struct rig r;
    bool intact = true;
    rig_on(&r, disk);
    for (int round = 0; round < 2; round++) {
        bool before = intact;
        intact = true;
        cr_assert_eq(rig_open(&r), ERR_OK, "%s at %zu", what, at);
        for (size_t i = 0; i < entries_count; i++)
            check_entry(&r, &entries[i], &intact);
        check_promises(&r, &intact);
        if (round == 1 && !r.recovered.created)
            cr_assert(before == intact, "%s at %zu: the second open reports another result", what, at);
        rig_close(&r);
    }
    rig_free(&r);
    return intact;
}

static bool is_segment(const char *name) {
    return strstr(name, ".seg") != NULL;
}

static void corrupt_each_byte(bool reopened, uint8_t mask, size_t stride) {
    struct mem_disk *good = make(reopened);
    size_t reported = 0, harmless = 0;
    for (size_t f = 0; f < mem_disk_count(good); f++) {
        const char *name = mem_disk_name(good, f);
        size_t size;
        const uint8_t *was = mem_disk_bytes(good, name, &size);
        for (size_t at = 0; at < size; at += stride) {
            if (is_segment(name) && was[at] == 0 && at > 128 && at % 16)
                continue; /* most zeros are unused space */
            struct mem_disk *bad = mem_disk_copy(good);
            mem_disk_bytes(bad, name, &size)[at] ^= mask;
            if (check(bad, name, at))
                harmless++;
            else
                reported++;
        }
    }
    /* bodies and headers have about 5000 bytes */
    cr_assert(reported > 3000 / stride, "%zu reported, %zu harmless", reported, harmless);
    mem_disk_free(good);
}

Test(damage, each_changed_byte_is_harmless_or_reported) {
    corrupt_each_byte(false, 0xff, 1);
}

Test(damage, each_changed_byte_is_harmless_or_reported_after_a_restart) {
    corrupt_each_byte(true, 0x01, 3);
}

static void cut_each_file(bool reopened) {
    struct mem_disk *good = make(reopened);
    for (size_t f = 0; f < mem_disk_count(good); f++) {
        const char *name = mem_disk_name(good, f);
        size_t size;
        mem_disk_bytes(good, name, &size);
        for (size_t at = 0; at < size; at++) {
            if (at > 128 && at % 8 > 1 && at % 8 < 7)
                continue; /* only at the start of a record (a multiple of 8) and next to it */
            struct mem_disk *bad = mem_disk_copy(good);
            mem_disk_truncate(bad, name, at);
            check(bad, name, at);
        }
    }
    mem_disk_free(good);
}

Test(damage, each_truncated_file_is_harmless_or_reported) {
    cut_each_file(false);
}

Test(damage, each_truncated_file_is_harmless_or_reported_after_a_restart) {
    cut_each_file(true);
}

Test(damage, each_removed_file_is_harmless_or_reported) {
    for (int reopened = 0; reopened < 2; reopened++) {
        struct mem_disk *good = make(reopened);
        for (size_t f = 0; f < mem_disk_count(good); f++) {
            const char *name = mem_disk_name(good, f);
            struct mem_disk *bad = mem_disk_copy(good);
            mem_disk_delete(bad, name);
            bool intact = check(bad, name, 0);
            cr_assert(is_segment(name) ? !intact : intact, "%s", name);
        }
        mem_disk_free(good);
    }
}

/* The last flush is not proven, so damaged bytes in it count as a torn tail. */
STORY(damage, a_torn_tail_is_removed, rig_start()) {
    rig_entry(r, A, 1, 1, 50);
    rig_sync(r);
    rig_entry(r, A, 1, 2, 100);
    rig_entry(r, A, 1, 3, 100);
    rig_sync(r);
    struct journal_location at;
    cr_assert_eq(journal_locate(r->journal, A, 3, &at), ERR_OK);
    rig_close(r);
    char name[32];
    size_t size;
    snprintf(name, sizeof name, "%08x.seg", at.segment);
    mem_disk_bytes(r->disk, name, &size)[at.offset + 60] ^= 1;
    cr_assert_eq(rig_open(r), ERR_OK);
    struct journal_partition p;
    cr_assert(journal_get(r->journal, A, &p));
    cr_assert_eq(p.last_index, 2);
    cr_assert(!p.damaged && !r->recovered.damaged);
    cr_assert_eq(r->recovered.torn_bytes, RECORD_HEADER_BYTES + 104);
    cr_assert(rig_has(r, A, 1, 1, 50) && rig_has(r, A, 1, 2, 100));
}

/* A damaged header does not show its partition, but the flush lists all its partitions. */
STORY(damage, a_damaged_header_affects_only_the_partitions_of_its_flush, rig_start()) {
    rig_entry(r, A, 1, 1, 50);
    rig_sync(r);
    rig_entry(r, B, 1, 1, 50);
    rig_sync(r);
    rig_entry(r, A, 1, 2, 50);
    rig_sync(r);
    journal_prove(r->journal);
    rig_sync(r);
    struct journal_location at;
    cr_assert_eq(journal_locate(r->journal, B, 1, &at), ERR_OK);
    rig_close(r);
    char name[32];
    size_t size;
    snprintf(name, sizeof name, "%08x.seg", at.segment);
    mem_disk_bytes(r->disk, name, &size)[at.offset + 10] ^= 1;
    cr_assert_eq(rig_open(r), ERR_OK);
    struct journal_partition p;
    cr_assert(journal_get(r->journal, A, &p) && !p.damaged);
    cr_assert(!journal_get(r->journal, B, &p));
    cr_assert(journal_suspect(r->journal, B));
    cr_assert(r->recovered.damaged);
    cr_assert(journal_suspects(r->journal));
    journal_trust(r->journal, B + 1);
    cr_assert(!journal_suspects(r->journal));
    cr_assert(journal_suspect(r->journal, B), "partitions created before the damage remain suspect");
    journal_write_lost(r->journal, B);
    cr_assert(!journal_suspect(r->journal, B));
    rig_reopen(r);
    cr_assert(journal_get(r->journal, B, &p) && p.damaged && p.promise_lost && p.damaged_from == 0);
}

STORY(damage, a_segment_with_the_highest_number_is_refused, rig_start()) {
    rig_entry(r, A, 1, 1, 50);
    rig_close(r);
    mem_disk_put(r->disk, "ffffffff.seg", "x", 1);
    cr_assert_eq(rig_open(r), ERR_IO);
    mem_disk_delete(r->disk, "ffffffff.seg");
    cr_assert_eq(rig_open(r), ERR_OK);
}

STORY(damage, damage_is_reported_until_it_is_repaired, rig_start()) {
    rig_entry(r, A, 1, 1, 50);
    rig_entry(r, A, 1, 2, 50);
    journal_write_damage(r->journal, A, 2);
    rig_reopen(r);
    struct journal_partition p;
    cr_assert(journal_get(r->journal, A, &p) && p.damaged && p.damaged_from == 2 && !p.promise_lost);
    journal_write_truncate(r->journal, A, 1);
    rig_reopen(r);
    cr_assert(journal_get(r->journal, A, &p) && p.damaged && p.last_index == 1);
    rig_entry(r, A, 1, 2, 60);
    journal_write_mended(r->journal, A);
    rig_reopen(r);
    cr_assert(journal_get(r->journal, A, &p) && !p.damaged && p.last_index == 2);
    cr_assert(rig_has(r, A, 1, 2, 60));
}

/* The boot id in which a log was last complete survives restarts, checkpoints and reclaim. It is never
 * newer than the log. */
STORY(boot, the_boot_id_of_a_log_lasts_until_the_partition_is_dropped, rig_start()) {
    struct journal_partition p;
    rig_entry(r, A, 1, 1, 50);
    rig_sync(r);
    cr_assert(journal_get(r->journal, A, &p) && p.boot == 0, "no boot id was written");
    journal_write_boot(r->journal, A, 77);
    rig_abandon(r);
    cr_assert_eq(rig_open(r), ERR_OK);
    cr_assert(journal_get(r->journal, A, &p) && p.boot == 0, "the boot id was not synced");
    journal_write_boot(r->journal, A, UINT64_MAX);
    rig_reopen(r);
    cr_assert(journal_get(r->journal, A, &p) && p.boot == UINT64_MAX && p.promise == 1);
    journal_write_checkpoint(r->journal, A, &(struct journal_checkpoint){.base_index = 1, .base_epoch = 1});
    for (uint64_t i = 2; i < 40; i++)
        rig_entry(r, A, 1, i, 900);
    rig_sync(r);
    journal_write_checkpoint(r->journal, A, &(struct journal_checkpoint){.base_index = 39, .base_epoch = 1});
    rig_reclaim(r, NULL, NULL);
    rig_reopen(r);
    cr_assert(journal_get(r->journal, A, &p) && p.boot == UINT64_MAX && p.last_index == 39);
    journal_write_drop(r->journal, A, 2);
    rig_reopen(r);
    cr_assert(journal_get(r->journal, A, &p) && p.boot == 0 && p.promise == 2);
}

/* The number of starts distinguishes damages and reveals a disk that was rolled back, so it must always
 * increase. */
static void start_grows(size_t damaged_headers) {
    struct rig r;
    rig_new(&r);
    cr_assert_eq(rig_open(&r), ERR_OK);
    for (uint64_t i = 1; i <= 3; i++) {
        rig_entry(&r, A, 1, i, 50);
        rig_sync(&r);
        journal_prove(r.journal);
        rig_reopen(&r);
    }
    for (int round = 0; round < 4; round++) {
        uint64_t was = r.recovered.start;
        size_t damaged = 0, size;
        rig_close(&r);
        for (size_t f = mem_disk_count(r.disk); f-- > 0 && damaged < damaged_headers;)
            if (is_segment(mem_disk_name(r.disk, f))) {
                mem_disk_bytes(r.disk, mem_disk_name(r.disk, f), &size)[33] ^= 1;
                damaged++;
            }
        cr_assert_eq(rig_open(&r), ERR_OK);
        cr_assert(damaged && !r.recovered.lost);
        cr_assert(r.recovered.start > was, "%d behind %d", (int)r.recovered.start, (int)was);
    }
    rig_free(&r);
}

Test(damage, the_number_of_starts_increases_if_the_newest_header_is_damaged) {
    start_grows(1);
}

Test(damage, the_number_of_starts_increases_if_all_headers_are_damaged) {
    start_grows(100);
}

/* The first start scans the sealed file, because the files after it are gone. */
STORY(damage, a_partition_that_bad_bytes_hide_does_not_return_as_whole_through_a_seal, rig_start()) {
    struct journal_location first;
    struct journal_partition p;
    char name[32];
    rig_entry(r, A, 1, 1, 100);
    rig_sync(r);
    cr_assert(journal_describe(r->journal, A, 1, &first));
    for (uint64_t i = 1; i <= 8; i++) {
        rig_entry(r, B, 1, i, 900);
        rig_sync(r);
    }
    rig_entry(r, A, 1, 2, 100);
    rig_sync(r);
    rig_close(r);
    for (uint32_t number = first.segment + 1; number < first.segment + 8; number++) {
        store_name(number, name);
        mem_disk_delete(r->disk, name);
    }
    store_name(first.segment, name);
    mem_disk_flip_at(r->disk, &(struct rng){1}, name, first.offset + 8);
    for (int start = 1; start <= 2; start++) {
        cr_assert_eq(rig_open(r), ERR_OK);
        bool is_known = journal_get(r->journal, A, &p);
        cr_expect(is_known ? p.damaged : journal_suspect(r->journal, A), "start %d", start);
        rig_close(r);
    }
}

/* The first start scans the sealed file, because no flush of the next file proves a position there. */
STORY(damage, a_bad_body_does_not_cost_the_last_segment_its_seal, rig_start()) {
    struct journal_location first, last;
    struct journal_partition p;
    char name[32];
    uint64_t count = 0;
    do {
        rig_entry(r, A, 1, ++count, 900);
        rig_sync(r);
        cr_assert(journal_describe(r->journal, A, 1, &first));
        cr_assert(journal_describe(r->journal, A, count, &last));
    } while (last.segment == first.segment);
    rig_abandon(r);
    store_name(first.segment, name);
    mem_disk_flip_at(r->disk, &(struct rng){1}, name, first.offset + RECORD_HEADER_BYTES + 8);
    cr_assert_eq(rig_open(r), ERR_OK);
    cr_assert(r->recovered.damaged, "the start has not read the bad body");
    rig_close(r);

    mem_disk_flip_at(r->disk, &(struct rng){1}, name, first.offset + 8);
    cr_assert_eq(rig_open(r), ERR_OK);
    cr_assert(journal_get(r->journal, A, &p));
    cr_expect(!p.damaged && !p.promise_lost, "no seal has replaced the bad header");
    cr_expect_eq(p.last_index, count);
}
