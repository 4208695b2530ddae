// SPDX-License-Identifier: Apache-2.0
/*
 * The segment files of a journal: names, handles, the spare file.
 *
 * Threads: while the journal is open, any thread may call store_read and read free_bytes, and the owner
 * store_prefetch; only the journal's thread may call the rest (while opening and closing, the owner's). While
 * that thread neither writes turns nor begins a segment, another may call store_try_write for the newest one.
 * If a file is removed during a read, it stays open until the read is done, and is not recycled.
 *
 * After the first failure, store_failed is true and writes do nothing.
 */
#ifndef MAILROOM_JOURNAL_STORE_H
#define MAILROOM_JOURNAL_STORE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "journal/disk.h"
#include "journal/trash.h"

#define STORE_SCRATCH_NAME      "begin" /* a file that is being created or freed */
#define STORE_RESERVE_BYTES_MAX ((uint64_t)256 << 20)

enum {
    STORE_PATH_BYTES_MAX = 4096,
    STORE_OPEN_FILES_MAX = 32,
    STORE_BLOCK_BYTES = 4096,
    STORE_BALLAST_BYTES = 32 << 10,
    STORE_SEGMENT_BYTES_LEAST = 8 << 10, /* on a completely full disk */
    STORE_TIGHT_RESERVES = 4,          /* with less free space, the trash is freed without pauses */
    STORE_SEGMENT_BYTES_MIN = 1 << 20, /* unless segment_bytes is smaller */
    STORE_SEGMENT_PART = 64,           /* a new segment takes at most this part of the free space */
    STORE_RESERVE_PART = 16            /* of the disk */
};

static inline uint64_t store_reserve_of(uint64_t disk_bytes) {
    uint64_t part = disk_bytes / STORE_RESERVE_PART;
    return part < STORE_RESERVE_BYTES_MAX ? part : STORE_RESERVE_BYTES_MAX;
}

enum store_seal { STORE_SEAL_UNKNOWN, STORE_UNSEALED, STORE_SEALED };

struct store_file {
    uint32_t number;
    uint64_t bytes; /* position of its seal; the file has at least this size */
    uint64_t size;  /* with its seal */
    struct disk_file *file; /* NULL: closed until it is needed */
    uint64_t used;          /* under the mutex: store.uses at its last use */
    _Atomic bool unsynced;  /* it stays open, so that the sync reports errors of the writes */
    int users; /* under the mutex */
    bool gone; /* under the mutex */
    bool distrusted; /* under the mutex; see store_distrust */
    bool misplaced;  /* under the mutex; its name may lead elsewhere, so it stays open and is not recycled */
    uint64_t id, changed; /* under the mutex; see struct disk_stat */
    _Atomic enum store_seal seal;
};

struct store_view { /* a copy for another thread */
    uint32_t number;
    enum store_seal seal;
    uint64_t bytes, changed;
    uint64_t id; /* 0: the file is closed */
};

struct store_range {
    uint32_t number;
    uint64_t offset;
    size_t size;
};

struct store {
    struct disk *disk;
    char *folder;
    struct disk_lock *lock;
    uint32_t segment_bytes; /* size of a segment if there is enough space */
    uint64_t reserve_bytes; /* with less free space, the disk is full; 0: 1/STORE_RESERVE_PART of the disk, at
                               most STORE_RESERVE_BYTES_MAX */
    void (*fatal)(void *ctx, const char *text);
    void *ctx;
    pthread_mutex_t mutex;
    struct store_file **files; /* under the mutex; ascending by number */
    size_t count, capacity;
    _Atomic uint64_t files_bytes; /* the sum of their sizes */
    size_t open_count;
    uint64_t uses;
    struct disk_file *spare; /* the file for the next segment, with reserved space */
    uint32_t spare_bytes;
    _Atomic bool has_spare; /* for other threads */
    bool spare_reused; /* it was a segment: syncs over written blocks are faster than over reserved ones */
    struct trash trash;
    bool running;          /* the journal has been opened */
    bool frees_in_steps;   /* somebody calls store_free_step */
    bool refused;          /* a write is waiting for space */
    bool over_quota;       /* there is no spare because of a quota, which the free space does not show */
    _Atomic uint64_t written_ticket;  /* of the last turn that is written */
    _Atomic uint64_t measured_ticket; /* free_bytes was measured after this turn was written */
    _Atomic uint64_t free_bytes, disk_bytes;
    _Atomic uint64_t reserve; /* the actual one for this disk */
    _Atomic bool full; /* free space fell below the reserve and has not exceeded it by a quarter since */
    _Atomic uint32_t next_bytes; /* size of the next segment, which is that of the spare */
    /* Called if there is no space or descriptor for a write. It waits and returns true to try again. NULL:
     * fail. */
    bool (*wait_for_space)(void *waiter);
    void *waiter;
    struct bad_blocks *bad_blocks; /* only while the journal opens */
    _Atomic bool measuring; /* a job that measures is queued */
    _Atomic bool fetching;  /* a job for store_fetch is queued, and `missed` belongs to that job */
    struct store_range missed; /* by store_prefetch */
    _Atomic bool read_refused; /* since the scrub began its last probe */
    bool has_lost_writes;      /* under the mutex; the cache mark must stay removed */
    _Atomic bool failed;
};

/* Create and lock the folder; touches no file. ERR_BUSY, ERR_IO. */
enum err store_open(struct store *s, struct disk *disk, const char *folder, struct err_detail *detail);
void store_close(struct store *s);
/* Report the first error to the hook; returns error. 0: no error. */
int store_fail(struct store *s, int error, const char *what, const char *name);
bool store_failed(const struct store *s);

void store_name(uint32_t number, char out[32]);
/* The number of a segment's file; 0: it is not one. */
uint32_t store_name_parse(const char *name);
void store_path(const struct store *s, const char *name, char out[STORE_PATH_BYTES_MAX]);

/* Add an open file; `bytes` as in struct store_file. */
struct store_file *store_add(struct store *s, uint32_t number, struct disk_file *file, uint64_t bytes);
/* Use the spare of the last run if it has the right size. Takes ownership of the file. */
void store_add_spare(struct store *s, struct disk_file *file, uint64_t size);

/* Create the segment's file durably, from the spare if it fits. */
int store_begin(struct store *s, uint32_t number, uint32_t bytes);
int store_write(struct store *s, uint32_t number, uint64_t offset, const struct iovec *pieces, size_t count);
/* Like store_write, but an error that loses nothing, such as a lack of space, is only returned. */
int store_try_write(struct store *s, uint32_t number, uint64_t offset, const struct iovec *pieces, size_t count);
void store_write_ahead(struct store *s, uint32_t number); /* see struct disk */
int store_sync(struct store *s, uint32_t number);
/* Write and sync a segment's seal after its data. Without space, this does nothing. */
int store_seal(struct store *s, uint32_t number, const struct iovec *pieces, size_t count);
/* Remove the name. The file becomes the spare if it fits and there is no better one. */
int store_remove(struct store *s, uint32_t number);
/* The same, but through the trash if possible. */
void store_retire(struct store *s, uint32_t number);
/* Free a part of the trash. True: space is short, so the next step should follow at once. */
bool store_free_step(struct store *s);
/* Close the file; its name stays. */
void store_forget(struct store *s, uint32_t number);
/* Create a spare, so that the next segment can start at once. On a full disk there is none. */
void store_reserve(struct store *s);
/* False: there was no spare. */
bool store_remove_spare(struct store *s);
/* Create a spare of `most` bytes, or a smaller one if that does not fit; wait if `least` bytes do not fit.
 * Returns its size. There must be no spare. */
uint32_t store_claim(struct store *s, uint32_t least, uint32_t most);
/* XFS needs a few free blocks to punch a hole. This creates a small file, unless it exists, which
 * store_release_unused can give up for that. */
void store_keep_ballast(struct store *s);
/* Free the space between the end of a segment's records and its seal, if the disk can do that. */
void store_release_unused(struct store *s, uint32_t number, uint64_t end);
/* Such a file must not become the spare. */
bool store_writes_need_space(const struct store *s, struct disk_file *file);
/* The size of all segments with their seals, the spare and the trash. Any thread. */
uint64_t store_occupied(const struct store *s);
/* Measure the free space. If the spare is too large for it, replace it by a smaller one. */
void store_measure(struct store *s);

/* ERR_STALE: the segment does not exist (any more). ERR_IO. *got is smaller only at the end. */
enum err store_read(struct store *s, uint32_t number, uint64_t offset, void *data, size_t size, size_t *got);
/* For the scrub's thread. The caller frees the views. False: there is no such file. */
struct store_view *store_views(struct store *s, size_t *count);
bool store_view(struct store *s, uint32_t number, struct store_view *out);
void store_looked(struct store *s, const struct store_view *view, bool misplaced);
bool store_lacks_name(int error);
/* A read has failed, so the file never becomes the spare. Any thread. */
void store_distrust(struct store *s, uint32_t number);
/* False: store_read would wait for the disk. See disk.prefetch. */
bool store_prefetch(struct store *s, uint32_t number, uint64_t offset, size_t size);
/* Reads the range that store_prefetch has missed last, and then clears `fetching`, also after an error. */
void store_fetch(struct store *s);

#endif
