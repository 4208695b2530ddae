// SPDX-License-Identifier: Apache-2.0
/* The spare segment: reserved early, and reused. */
#include <criterion/criterion.h>
#include <string.h>

#include "journal/store.h"
#include "mem_disk.h"

enum { SEGMENT_BYTES = 1 << 20 };

/* A store on a disk in memory that counts the bytes written to it. */
struct shelf {
    struct store store;
    struct mem_disk *disk;
};

static uint64_t written;
static int (*real_write)(struct disk *d, struct disk_file *f, uint64_t offset, const struct iovec *pieces,
                         size_t count);

static int counting_write(struct disk *d, struct disk_file *f, uint64_t offset, const struct iovec *pieces,
                          size_t count) {
    for (size_t i = 0; i < count; i++)
        written += pieces[i].iov_len;
    return real_write(d, f, offset, pieces, count);
}

static void open_shelf(struct shelf *s) {
    *s = (struct shelf){.disk = mem_disk_new()};
    struct disk *disk = mem_disk_disk(s->disk);
    written = 0;
    real_write = disk->write;
    disk->write = counting_write;
    s->store.segment_bytes = SEGMENT_BYTES;
    cr_assert_eq(store_open(&s->store, disk, "j", NULL), ERR_OK);
}

static void close_shelf(struct shelf *s) {
    store_close(&s->store);
    mem_disk_free(s->disk);
}

static void write_bytes(struct shelf *s, uint32_t number, char what, size_t size) {
    static char bytes[SEGMENT_BYTES];
    struct iovec piece = {bytes, size};
    memset(bytes, what, size);
    cr_assert_eq(store_write(&s->store, number, 0, &piece, 1), 0);
}

static char first_byte(struct shelf *s, uint32_t number) {
    char byte = 0;
    size_t got;
    cr_assert_eq(store_read(&s->store, number, 0, &byte, 1, &got), ERR_OK);
    return byte;
}

/* All commits would wait for this write. */
Test(spare, a_new_segment_needs_no_write) {
    struct shelf s;
    open_shelf(&s);
    store_reserve(&s.store);
    cr_assert_eq(store_begin(&s.store, 1, SEGMENT_BYTES), 0, "from the spare segment");
    cr_assert_eq(store_begin(&s.store, 2, SEGMENT_BYTES), 0, "there is no spare segment");
    cr_assert_eq(written, 0);
    cr_assert_eq(mem_disk_used(s.disk), 2 * SEGMENT_BYTES, "space must be reserved for both segments");
    close_shelf(&s);
}

enum { MIB = 1 << 20 };

static void open_small(struct shelf *s, uint64_t disk_bytes) {
    open_shelf(s);
    s->store.segment_bytes = 64 * MIB;
    mem_disk_limit(s->disk, disk_bytes);
    store_measure(&s->store);
}

static void fill_disk(struct shelf *s, uint64_t bytes) {
    struct disk *disk = mem_disk_disk(s->disk);
    struct disk_file *f;
    cr_assert_eq(disk->create(disk, "others", bytes, &f), 0);
    disk->close(disk, f);
}

/* Earlier, an empty disk of 300 MB accepted no message: half of it was reserved, and the rest was less
 * than the minimum. */
Test(small_disk, a_small_disk_reserves_little_space_for_the_next_segment) {
    struct shelf s;
    open_small(&s, 300 * MIB);
    cr_assert_not(s.store.full);
    store_reserve(&s.store);
    cr_assert_eq(s.store.next_bytes, 4 * MIB);
    cr_assert_eq(mem_disk_used(s.disk), 4 * MIB);
    close_shelf(&s);
}

Test(small_disk, a_disk_is_full_below_a_sixteenth_until_a_quarter_more_is_free) {
    struct shelf s;
    open_small(&s, 320 * MIB);
    fill_disk(&s, 301 * MIB);
    store_measure(&s.store);
    cr_assert(s.store.full);
    mem_disk_truncate(s.disk, "others", 299 * MIB);
    store_measure(&s.store);
    cr_assert(s.store.full, "21 of 320 MiB are free");
    mem_disk_truncate(s.disk, "others", 294 * MIB);
    store_measure(&s.store);
    cr_assert_not(s.store.full);
    close_shelf(&s);
}

Test(small_disk, a_large_spare_segment_shrinks_when_the_disk_becomes_small) {
    struct shelf s;
    open_small(&s, 8192ull * MIB);
    store_reserve(&s.store);
    cr_assert_eq(s.store.next_bytes, 64 * MIB);
    mem_disk_limit(s.disk, 100 * MIB);
    store_measure(&s.store);
    cr_assert_eq(s.store.next_bytes, 1 * MIB);
    cr_assert_eq(mem_disk_used(s.disk), 1 * MIB);
    close_shelf(&s);
}

Test(small_disk, the_spare_is_not_given_to_a_program_that_has_filled_the_disk) {
    struct shelf s;
    open_small(&s, 300 * MIB);
    store_reserve(&s.store);
    fill_disk(&s, 296 * MIB);
    store_measure(&s.store);
    cr_assert_eq(s.store.next_bytes, 4 * MIB);
    cr_assert_eq(mem_disk_used(s.disk), 300 * MIB);
    close_shelf(&s);
}

static bool free_space(void *waiter) {
    struct shelf *s = waiter;
    mem_disk_delete(s->disk, "others");
    return true;
}

static bool give_up(void *waiter) {
    return false;
}

Test(small_disk, a_segment_waits_for_space) {
    struct shelf s;
    open_small(&s, 100 * MIB);
    fill_disk(&s, 100 * MIB);
    s.store.wait_for_space = free_space;
    s.store.waiter = &s;
    cr_assert_eq(store_begin(&s.store, 1, MIB), 0);
    fill_disk(&s, 99 * MIB);
    s.store.wait_for_space = give_up;
    cr_assert_neq(store_begin(&s.store, 2, MIB), 0);
    cr_assert(store_failed(&s.store));
    close_shelf(&s);
}

/* The blocks of an old segment are already written, which makes syncs cheaper. */
Test(spare, an_old_segment_replaces_a_spare_that_is_only_reserved) {
    struct shelf s;
    open_shelf(&s);
    for (uint32_t i = 1; i <= 2; i++) {
        store_begin(&s.store, i, SEGMENT_BYTES);
        write_bytes(&s, i, (char)('a' + i), 100);
    }
    store_reserve(&s.store);
    store_remove(&s.store, 1);
    store_remove(&s.store, 2);
    cr_assert_eq(mem_disk_used(s.disk), SEGMENT_BYTES, "only one old segment is reused");
    store_begin(&s.store, 3, SEGMENT_BYTES);
    cr_assert_eq(first_byte(&s, 3), 'b', "the first removed segment is reused");
    close_shelf(&s);
}
