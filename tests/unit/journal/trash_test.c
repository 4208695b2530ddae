// SPDX-License-Identifier: Apache-2.0
/* Freeing removed segments in steps, on real files. */
#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "journal/store.h"

enum { SEGMENT_BYTES = 4 * TRASH_STEP_BYTES, SEGMENTS = 5, ALL_BYTES = SEGMENTS * SEGMENT_BYTES };

static char folder[] = "/tmp/mailroom-trash-XXXXXX";
static struct disk disk;
static struct store store = {.segment_bytes = SEGMENT_BYTES, .frees_in_steps = true};
static uint64_t space = 1ULL << 40, quota = UINT64_MAX;

static void add_size(void *sum, const char *name, uint64_t bytes) {
    uint32_t number = store_name_parse(name);
    cr_assert(!number || number > SEGMENTS || bytes == SEGMENT_BYTES, "%s is not complete", name);
    *(uint64_t *)sum += bytes;
}

static uint64_t used(void) {
    uint64_t sum = 0;
    cr_assert_eq(disk.list(&disk, folder, add_size, &sum), 0);
    return sum;
}

static int given_space(struct disk *d, const char *path, uint64_t *free_bytes, uint64_t *total) {
    *free_bytes = space;
    *total = 1ULL << 40;
    return 0;
}

static int write_within_quota(struct disk *d, struct disk_file *f, uint64_t offset,
                              const struct iovec *pieces, size_t count) {
    return used() > quota ? EDQUOT : disk_posix()->write(d, f, offset, pieces, count);
}

/* The first segment becomes the spare, and the others wait. */
static void retire_segments(void) {
    disk = *disk_posix();
    disk.space = given_space;
    disk.write = write_within_quota;
    cr_assert(mkdtemp(folder) && chdir(folder) == 0);
    cr_assert_eq(store_open(&store, &disk, folder, NULL), ERR_OK);
    for (uint32_t number = 1; number <= SEGMENTS; number++)
        cr_assert_eq(store_begin(&store, number, SEGMENT_BYTES), 0);
    for (uint32_t number = 1; number <= SEGMENTS; number++)
        store_retire(&store, number);
}

static void remove_file(void *ctx, const char *name, uint64_t bytes) {
    unlink(name);
}

static void clean_up(void) {
    store_close(&store);
    disk.list(&disk, folder, remove_file, NULL);
    rmdir(folder);
}

TestSuite(trash, .init = retire_segments, .fini = clean_up);

Test(trash, files_shrink_in_steps_and_count_until_they_are_gone) {
    for (uint64_t left = ALL_BYTES - SEGMENT_BYTES; left; left -= TRASH_STEP_BYTES) {
        cr_assert_eq(store.trash.bytes, left);
        cr_assert_eq(used(), left + SEGMENT_BYTES);
        cr_assert_not(store_free_step(&store));
    }
    cr_assert(trash_empty(&store.trash) && store.trash.bytes == 0);
    cr_assert_eq(used(), SEGMENT_BYTES);
}

Test(trash, new_segments_of_any_size_take_no_more_space_while_files_wait) {
    store_free_step(&store);
    for (uint32_t number = SEGMENTS + 1; store.trash.waiting; number++) {
        store_reserve(&store);
        cr_assert_eq(store_begin(&store, number, number % 2 ? 3 * SEGMENT_BYTES : SEGMENT_BYTES), 0);
        cr_assert_leq(used(), ALL_BYTES);
    }
}

Test(trash, whole_files_go_without_pauses_before_the_disk_is_full) {
    space = 2 * STORE_RESERVE_BYTES_MAX;
    store_measure(&store);
    cr_assert(store_free_step(&store));
    cr_assert_eq(used(), ALL_BYTES - SEGMENT_BYTES);
}

Test(trash, a_write_over_the_quota_does_not_wait) {
    cr_assert_eq(store_begin(&store, SEGMENTS + 1, SEGMENT_BYTES), 0);
    store_free_step(&store);
    quota = SEGMENT_BYTES;
    cr_assert_eq(store_write(&store, SEGMENTS + 1, 0, &(struct iovec){folder, 1}, 1), 0);
    cr_assert_not(store.full);
}

Test(trash, a_file_with_a_second_name_is_not_cut) {
    struct stat copy;
    cr_assert_eq(link("00000002.seg", "copy"), 0);
    store_free_step(&store);
    cr_assert(stat("copy", &copy) == 0 && copy.st_size == SEGMENT_BYTES && copy.st_nlink == 1);
}
