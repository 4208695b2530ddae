// SPDX-License-Identifier: Apache-2.0
/* Which turns may wait for their sync, and the zeros that make small syncs faster. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "journal/job.h"
#include "rig.h"

/* ---- urgency ---- */

static void add(struct rig *r, uint64_t epoch, uint64_t index, uint8_t type) {
    struct body *body = rig_body(1, epoch, index, 20);
    journal_write_entry(r->journal, 1, epoch, index, type, body);
    body_drop(body);
}

static enum urgency flushed(struct rig *r) {
    journal_flush(r->journal);
    enum urgency urgency = r->jobs->urgency;
    rig_run(r);
    return urgency;
}

Test(urgency, only_a_turn_of_acks_may_wait_for_a_batch) {
    struct rig *r = rig_start();
    rig_run(r);
    add(r, 1, 1, TYPE_BATCH);
    cr_expect_eq(flushed(r), URGENCY_BATCH);
    add(r, 1, 2, TYPE_SETTLEMENT);
    cr_expect_eq(flushed(r), URGENCY_SHARED);
    add(r, 1, 3, TYPE_BATCH);
    add(r, 1, 4, TYPE_SETTLEMENT);
    cr_expect_eq(flushed(r), URGENCY_BATCH);
    add(r, 2, 5, TYPE_SETTLEMENT);
    cr_expect_eq(flushed(r), URGENCY_NOW, "the first entry of an epoch is a promise");
    journal_write_promise(r->journal, 2, 7, 0);
    add(r, 2, 6, TYPE_SETTLEMENT);
    cr_expect_eq(flushed(r), URGENCY_NOW);
    rig_end(r);
}

/* ---- zeros ---- */

enum { FILE_BYTES = 2 << 20, PAGE = 4096 };

static struct disk *disk;
static struct disk_file *file;
static int fd;
static unsigned char expected[FILE_BYTES], found[FILE_BYTES];
static size_t end;

static void create(void) {
    char folder[] = "/var/tmp/mailroom-zeros-XXXXXX", path[sizeof folder + 2];
    struct statfs s;
    disk = disk_posix();
    cr_assert(mkdtemp(folder));
    snprintf(path, sizeof path, "%s/f", folder);
    cr_assert_eq(disk->create(disk, path, FILE_BYTES, &file), 0);
    fd = open(path, O_RDONLY);
    cr_assert(unlink(path) == 0 && rmdir(folder) == 0 && fstatfs(fd, &s) == 0);
    if (s.f_type != EXT4_SUPER_MAGIC && s.f_type != XFS_SUPER_MAGIC)
        cr_skip_test("only ext4 and XFS get zeros");
}

static void destroy(void) {
    disk->close(disk, file);
    close(fd);
}

TestSuite(zeros, .init = create, .fini = destroy);

static void write_next(size_t bytes) {
    memset(expected + end, 1 + (int)(end % 250), bytes);
    cr_assert_eq(disk->write(disk, file, end, &(struct iovec){expected + end, bytes}, 1), 0);
    end += bytes;
}

static void append(size_t bytes) {
    write_next(bytes);
    disk->write_ahead(disk, file);
}

/* The file system reports a block that is only reserved as a hole. */
static bool has_zeros_ahead(void) {
    return (size_t)lseek(fd, 0, SEEK_HOLE) > end + PAGE;
}

Test(zeros, they_follow_a_small_append_and_not_a_large_one) {
    append(100 << 10);
    cr_expect_not(has_zeros_ahead());
    append(400);
    cr_expect(has_zeros_ahead());
}

Test(zeros, they_change_neither_a_byte_nor_the_size) {
    for (size_t i = 0; end < FILE_BYTES; i++) {
        size_t bytes = i % 41 ? 1 + i * 977 % 9000 : 270 << 10;
        (i % 5 ? append : write_next)(bytes < FILE_BYTES - end ? bytes : FILE_BYTES - end);
    }
    append(0);
    cr_assert_eq(pread(fd, found, FILE_BYTES, 0), FILE_BYTES);
    cr_expect_eq(memcmp(found, expected, FILE_BYTES), 0);
    cr_expect_eq(lseek(fd, 0, SEEK_END), FILE_BYTES);
}

Test(zeros, they_do_not_take_back_space_that_was_freed) {
    struct stat st;
    cr_assert_eq(disk->punch_hole(disk, file, PAGE, FILE_BYTES - PAGE), 0);
    append(400);
    cr_assert_eq(fstat(fd, &st), 0);
    cr_expect_leq(st.st_blocks * S_BLKSIZE, 2 * PAGE);
}
