// SPDX-License-Identifier: Apache-2.0
/*
 * A disk in memory that can lose power, fail and fill up, for the simulator and the journal's tests. After a
 * power failure, each unsynced sector is either written or not. Of the unsynced changes of file names, only
 * the first ones, up to a random one, remain. There is one folder. Only mem_disk_fail_after may be called
 * from another thread.
 */
#ifndef MAILROOM_TEST_MEM_DISK_H
#define MAILROOM_TEST_MEM_DISK_H

#include <stdbool.h>

#include "base/rng.h"
#include "journal/disk.h"

struct mem_disk;

struct mem_disk *mem_disk_new(void);
void mem_disk_free(struct mem_disk *m);
struct disk *mem_disk_disk(struct mem_disk *m);
/* Lose power. Open handles refer to the remaining data. */
void mem_disk_crash(struct mem_disk *m, struct rng *rng);
/* The same for the data, but the cache mark stays, as it does when a write fails on a mounted volume. */
void mem_disk_lose_writes(struct mem_disk *m, struct rng *rng);
bool *mem_disk_cache_mark(struct mem_disk *m);
/* on: from now on, a sync of a file succeeds, but its data reaches the disk only with mem_disk_sync_deferred.
 * A power failure before that loses the data. */
void mem_disk_defer(struct mem_disk *m, bool on);
void mem_disk_sync_deferred(struct mem_disk *m);
/* All written data counts as synced. */
void mem_disk_settle(struct mem_disk *m);
/* Limit for the total size of all files; beyond it, writes fail with ENOSPC. */
void mem_disk_limit(struct mem_disk *m, uint64_t bytes);
struct mem_space {
    uint64_t free_bytes, total_bytes;
};
/* Puts the files on a file system that others use too. `measure` returns its space, which is a second limit. */
void mem_disk_share(struct mem_disk *m, struct mem_space (*measure)(void *ctx), void *ctx);
uint64_t mem_disk_used(const struct mem_disk *m);
/* The n-th write or sync from now on fails with EIO, and so do all later ones. 0: no more errors. */
void mem_disk_fail_after(struct mem_disk *m, int n);
bool mem_disk_has_failed(const struct mem_disk *m); /* in that way */
/* Deletes all files, synced or not. */
void mem_disk_wipe(struct mem_disk *m);
/* Flips one bit of this byte, in the written and the synced data. */
void mem_disk_flip_at(struct mem_disk *m, struct rng *rng, const char *name, size_t at);
/* While on, each read fails with EIO. */
void mem_disk_fail_reads(struct mem_disk *m, bool on);
/* Reads that touch these bytes fail with EIO, until a write touches them, or until mem_disk_mend_sectors. */
void mem_disk_spoil_sector(struct mem_disk *m, const char *name, size_t from, size_t to);
void mem_disk_mend_sectors(struct mem_disk *m);
/* Whether a file with such a sector was ever renamed, as a segment is before it is used again. */
bool mem_disk_has_reused_bad_sector(const struct mem_disk *m);
/* True if the file exists, and these bytes have no flipped bit and no bad sector. */
bool mem_disk_is_sound(const struct mem_disk *m, const char *name, size_t from, size_t to);

/* A deep copy of all files, as they are now. */
struct mem_disk *mem_disk_copy(const struct mem_disk *m);
size_t mem_disk_count(const struct mem_disk *m);
const char *mem_disk_name(const struct mem_disk *m, size_t i);
/* The contents of a file, to read or to damage; NULL: no such file. */
uint8_t *mem_disk_bytes(struct mem_disk *m, const char *name, size_t *size);
/* The synced contents: the minimum after a power failure. NULL: no such file. */
const uint8_t *mem_disk_synced(const struct mem_disk *m, const char *name, size_t *size);
void mem_disk_truncate(struct mem_disk *m, const char *name, size_t size);
void mem_disk_delete(struct mem_disk *m, const char *name);
void mem_disk_put(struct mem_disk *m, const char *name, const void *data, size_t size);

#endif
