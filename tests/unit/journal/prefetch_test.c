// SPDX-License-Identifier: Apache-2.0
/* Reclaiming runs on the owner's thread, so it must not wait for the disk. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "rig.h"

enum { BATCHES = 400, BODY_BYTES = 900, LIVE_EVERY = 8, IDLE_PARTITION = 2, RANGES_MAX = 100000 };

/* A page cache that has only what was requested, after a delay. */
static struct {
    struct disk plain;
    struct {
        struct disk_file *file;
        uint64_t from, to;
    } requested[RANGES_MAX];
    size_t count, arrived;
    int warm_reads, cold_reads;
} cache;

static bool is_cached(const struct disk_file *f, uint64_t offset, size_t size) {
    for (size_t i = 0; i < cache.arrived; i++)
        if (cache.requested[i].file == f && cache.requested[i].from <= offset &&
            offset + size <= cache.requested[i].to)
            return true;
    return false;
}

static bool prefetch(struct disk *d, struct disk_file *f, uint64_t offset, size_t size) {
    cr_assert_lt(cache.count, RANGES_MAX);
    cache.requested[cache.count].file = f;
    cache.requested[cache.count].from = offset;
    cache.requested[cache.count++].to = offset + size;
    return is_cached(f, offset, size);
}

static int counting_read(struct disk *d, struct disk_file *f, uint64_t offset, void *data, size_t size,
                         size_t *got) {
    ++*(is_cached(f, offset, size) ? &cache.warm_reads : &cache.cold_reads);
    return cache.plain.read(d, f, offset, data, size, got);
}

static void carry(void *journal, uint64_t partition) {
    journal_carry(journal, partition);
}

static void fill_sparsely(struct rig *r) {
    struct journal_live live[BATCHES];
    struct journal_checkpoint c = {.base_index = BATCHES, .base_epoch = 1, .live = live};
    cr_assert_eq(journal_write_checkpoint(r->journal, IDLE_PARTITION, &(struct journal_checkpoint){0}),
                 ERR_OK);
    for (uint64_t i = 1; i <= BATCHES; i++) {
        rig_entry(r, 1, 1, i, BODY_BYTES);
        if (i % LIVE_EVERY == 0)
            live[c.live_count++] = (struct journal_live){i, 1};
    }
    rig_sync(r);
    cr_assert_eq(journal_write_checkpoint(r->journal, 1, &c), ERR_OK);
    rig_sync(r);
}

/* Returns the number of reads that had to wait for the disk. */
static int reclaim_cold_journal(bool requests_arrive) {
    struct rig r;
    struct journal_statistics s;
    rig_new(&r);
    r.options.segment_bytes = 64 << 10;
    cr_assert_eq(rig_open(&r), ERR_OK);
    fill_sparsely(&r);
    cache.plain = *r.options.disk;
    r.options.disk->prefetch = prefetch;
    r.options.disk->read = counting_read;
    for (int calls = 0; journal_reclaim(r.journal) != JOURNAL_IDLE; calls++) {
        cr_assert_lt(calls, 5000);
        journal_needs_checkpoint(r.journal, carry, r.journal);
        rig_sync(&r);
        if (requests_arrive && calls % 5 == 4)
            cache.arrived = cache.count;
    }
    *r.options.disk = cache.plain;
    journal_statistics(r.journal, &s);
    cr_assert(s.reclaimed >= 5 && s.moved_bytes > 0);
    rig_reopen(&r);
    for (uint64_t i = LIVE_EVERY; i <= BATCHES; i += LIVE_EVERY)
        cr_assert(rig_has(&r, 1, 1, i, BODY_BYTES));
    rig_free(&r);
    return cache.cold_reads;
}

Test(prefetch, seals_batches_and_checkpoints_are_read_from_memory) {
    cr_assert_eq(reclaim_cold_journal(true), 0);
    cr_assert_gt(cache.warm_reads, 0);
}

Test(prefetch, space_is_freed_even_if_nothing_stays_in_memory) {
    cr_assert_gt(reclaim_cold_journal(false), 0);
}

Test(prefetch, the_owner_does_not_read_from_a_stalled_disk) {
    struct rig r;
    rig_new(&r);
    r.options.segment_bytes = 64 << 10;
    cr_assert_eq(rig_open(&r), ERR_OK);
    fill_sparsely(&r);
    cache.plain = *r.options.disk;
    r.options.disk->prefetch = prefetch;
    r.options.disk->read = counting_read;
    for (int calls = 0; calls < 1000; calls++) {
        if (!cache.count) /* from the first request on, no job runs */
            rig_sync(&r);
        journal_reclaim(r.journal);
        journal_needs_checkpoint(r.journal, carry, r.journal);
    }
    cr_assert_gt(cache.count, 0);
    cr_assert_eq(cache.cold_reads, 0);
    rig_free(&r);
}

Test(prefetch, the_real_disk_brings_a_file_into_memory, .timeout = 50) {
    enum { BYTES = 8 << 20 };
    static unsigned char data[BYTES];
    char path[] = "/var/tmp/mailroom-prefetch-XXXXXX";
    struct disk *d = disk_posix();
    struct disk_file *f;
    uint64_t size;
    int fd = mkstemp(path);
    cr_assert(write(fd, data, BYTES) == BYTES && fsync(fd) == 0 && d->open(d, path, &f, &size) == 0);
    unlink(path);
    if (preadv2(fd, &(struct iovec){data, 1}, 1, 0, RWF_NOWAIT) < 0)
        cr_skip_test("this file system cannot read without waiting");
    cr_assert_eq(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    while (!d->prefetch(d, f, 1, 2 * BYTES))
        sched_yield();
    size_t pages = BYTES / (size_t)getpagesize(), resident = 0;
    void *mapped = mmap(NULL, BYTES, PROT_READ, MAP_SHARED, fd, 0);
    cr_assert_eq(mincore(mapped, BYTES, data), 0);
    for (size_t i = 0; i < pages; i++)
        resident += data[i] & 1;
    cr_assert_gt(resident, pages / 2, "the kernel may evict some pages again, but not most");
    munmap(mapped, BYTES);
    d->close(d, f);
    close(fd);
}
