// SPDX-License-Identifier: Apache-2.0
/*
 * The journal's interface to a disk. disk_posix.c implements it for real disks, the simulator and the tests
 * for disks that can tear or lose unsynced writes.
 *
 * A result of type int is 0 or an errno value. Paths are as given in the journal's options. Several
 * threads can use one file: read() can run at the same time as write() and sync(), which are called by
 * one thread at a time.
 *
 * Durability: written bytes are durable after sync() of their file. Created, renamed and removed names
 * are durable after sync_folder().
 */
#ifndef MAILROOM_JOURNAL_DISK_H
#define MAILROOM_JOURNAL_DISK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

struct disk;
struct disk_file; /* defined by the disk */
struct disk_lock; /* defined by the disk */

typedef void (*disk_each)(void *ctx, const char *name, uint64_t bytes);

struct disk_stat {
    uint64_t bytes;
    uint64_t id;      /* see file_id */
    uint64_t changed; /* differs after the file was written or replaced */
};

struct disk {
    /* Create the folder durably unless it exists. Its parent exists. */
    int (*make_folder)(struct disk *d, const char *folder);
    /* Lock the folder against other processes. EWOULDBLOCK: it is locked. */
    int (*lock)(struct disk *d, const char *folder, struct disk_lock **out);
    void (*unlock)(struct disk *d, struct disk_lock *lock);
    /* A bit of the locked folder that exists only in the kernel's cache: see journal.h. */
    int (*get_cache_mark)(struct disk *d, struct disk_lock *lock, bool *is_set);
    int (*set_cache_mark)(struct disk *d, struct disk_lock *lock, bool is_set);
    /* Call `each` for each regular file in the folder, in any order. */
    int (*list)(struct disk *d, const char *folder, disk_each each, void *ctx);
    /* Create a file of `bytes` (not 0) zeros. Its size and space are synced, so later writes within it
     * do not need that. Its blocks are reserved but not written; the first sync after writing to one
     * is slower. EEXIST; ENOSPC. */
    int (*create)(struct disk *d, const char *path, uint64_t bytes, struct disk_file **out);
    int (*open)(struct disk *d, const char *path, struct disk_file **out, uint64_t *bytes);
    void (*close)(struct disk *d, struct disk_file *f);
    /* Read up to `size` bytes; *got is smaller only at the end of the file. */
    int (*read)(struct disk *d, struct disk_file *f, uint64_t offset, void *data, size_t size, size_t *got);
    /* Write all pieces one after the other; the file grows if necessary. */
    int (*write)(struct disk *d, struct disk_file *f, uint64_t offset, const struct iovec *pieces,
                 size_t count);
    int (*sync)(struct disk *d, struct disk_file *f);
    /* Speed up the syncs of the next small appends to a created file. No byte of the file changes. It must not
     * run during a write to that file. May be NULL. */
    void (*write_ahead)(struct disk *d, struct disk_file *f);
    int (*sync_folder)(struct disk *d, const char *folder);
    int (*rename)(struct disk *d, const char *from, const char *to); /* replaces `to` */
    int (*remove)(struct disk *d, const char *path);
    /* Free bytes for this process on the folder's file system, and its size. */
    int (*space)(struct disk *d, const char *folder, uint64_t *free_bytes, uint64_t *total);
    /* Whether `space` answers from memory, even while the device hangs. May be NULL: no. */
    bool (*space_is_prompt)(struct disk *d, const char *folder);
    /* Cut the file to `bytes`. EMLINK: it has a second name. May be NULL: files are only removed whole. */
    int (*shrink)(struct disk *d, struct disk_file *f, uint64_t bytes);
    /* Set the size of a file that is being written. Do this before a write past the end: otherwise XFS reserves
     * twice the file's size for further growth, and keeps that. May be NULL. */
    int (*resize)(struct disk *d, struct disk_file *f, uint64_t bytes);
    /* Free what is reserved past the end of a file that nobody writes. Its size and bytes stay. False: nothing
     * was freed. May be NULL. */
    bool (*trim)(struct disk *d, const char *path);
    /* Free the space of a range, which then reads as zeros. The file keeps its size. May be NULL. */
    int (*punch_hole)(struct disk *d, struct disk_file *f, uint64_t offset, uint64_t bytes);
    /* Whether writes within the file need space: it has holes, or is copied on write. May be NULL: never. */
    bool (*writes_need_space)(struct disk *d, struct disk_file *f);
    /* False: a read of this range would wait for the device, which now fetches the range in the background.
     * May be NULL: reads never wait. */
    bool (*prefetch)(struct disk *d, struct disk_file *f, uint64_t offset, size_t size);
    /* Like `read`, but past the page cache. EINVAL: the file system cannot do that. May be NULL. */
    int (*read_device)(struct disk *d, const char *path, uint64_t offset, void *data, size_t size, size_t *got);
    /* A number that no other file has while this one is open; 0: unknown. Both may be NULL: then a file that
     * is replaced by one of its size is only found by reading. */
    uint64_t (*file_id)(struct disk *d, struct disk_file *f);
    int (*stat)(struct disk *d, const char *path, struct disk_stat *out);
};

/* The real disk; static, do not free it. */
struct disk *disk_posix(void);

#endif
