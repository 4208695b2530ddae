// SPDX-License-Identifier: Apache-2.0
/* The store when the disk refuses space or descriptors. */
#include <criterion/criterion.h>
#include <errno.h>

#include "journal/store.h"
#include "mem_disk.h"

enum { SEGMENT_BYTES = 4096, SEGMENTS = 100 };

static struct mem_disk *memory;
static struct disk real;
static struct store store;
static int write_error, create_error, open_files, open_max, waits;

static int limited_write(struct disk *d, struct disk_file *f, uint64_t at, const struct iovec *pieces,
                         size_t count) {
    return write_error ? write_error : real.write(d, f, at, pieces, count);
}

static int opened(int error) {
    open_files += !error;
    return error;
}

static int limited_create(struct disk *d, const char *path, uint64_t bytes, struct disk_file **out) {
    if (create_error)
        return create_error;
    return open_files >= open_max ? EMFILE : opened(real.create(d, path, bytes, out));
}

static int limited_open(struct disk *d, const char *path, struct disk_file **out, uint64_t *bytes) {
    return open_files >= open_max ? EMFILE : opened(real.open(d, path, out, bytes));
}

static void counted_close(struct disk *d, struct disk_file *f) {
    open_files--;
    real.close(d, f);
}

static bool make_space(void *waiter) {
    store_measure(&store);
    cr_assert(store.full, "publishes must be refused meanwhile");
    write_error = create_error = 0;
    waits++;
    return true;
}

static void set_up(void) {
    memory = mem_disk_new();
    struct disk *d = mem_disk_disk(memory);
    real = *d;
    d->write = limited_write;
    d->create = limited_create;
    d->open = limited_open;
    d->close = counted_close;
    open_max = SEGMENTS;
    store.segment_bytes = SEGMENT_BYTES;
    store.wait_for_space = make_space;
    cr_assert_eq(store_open(&store, d, "j", NULL), ERR_OK);
}

static void tear_down(void) {
    store_close(&store);
    mem_disk_free(memory);
}

TestSuite(limits, .init = set_up, .fini = tear_down);

static void write_segment(uint32_t number) {
    cr_assert_eq(store_begin(&store, number, SEGMENT_BYTES), 0);
    cr_assert_eq(store_write(&store, number, 0, &(struct iovec){&number, sizeof number}, 1), 0);
    cr_assert_eq(store_sync(&store, number), 0);
}

static void read_segments(uint32_t last) {
    for (uint32_t number = 1; number <= last; number++) {
        uint32_t found = 0;
        size_t got;
        cr_assert_eq(store_read(&store, number, 0, &found, sizeof found, &got), ERR_OK);
        cr_assert_eq(found, number);
        cr_assert_leq(open_files, STORE_OPEN_FILES_MAX);
    }
}

Test(limits, writes_and_new_files_wait_for_space_and_for_quota) {
    for (uint32_t number = 1; number <= 4; number++) {
        *(number <= 2 ? &write_error : &create_error) = number % 2 ? ENOSPC : EDQUOT;
        write_segment(number);
        cr_assert_eq(waits, (int)number);
    }
    read_segments(4);
    store_measure(&store);
    cr_assert_not(store.full);
}

Test(limits, a_quota_without_room_for_the_spare_is_a_full_disk) {
    create_error = EDQUOT;
    store_reserve(&store);
    store_measure(&store);
    cr_assert(store.full);
    create_error = 0;
    store_measure(&store); /* creates the spare */
    store_measure(&store);
    cr_assert_not(store.full);
}

Test(limits, few_segments_stay_open) {
    for (uint32_t number = 1; number <= SEGMENTS; number++)
        write_segment(number);
    read_segments(SEGMENTS);
}

Test(limits, three_descriptors_are_enough) {
    open_max = 3;
    for (uint32_t number = 1; number <= SEGMENTS; number++)
        write_segment(number);
    read_segments(SEGMENTS);
    cr_assert_eq(waits, 0);
}
