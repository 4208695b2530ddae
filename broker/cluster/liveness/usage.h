// SPDX-License-Identifier: Apache-2.0
/*
 * The shards' measurements: the work and size of partitions, and the space on disks. Every controller
 * collects it, so that a new leader has it at once.
 *
 * A partition's load is its work per second: the median of the last USAGE_WINDOWS windows. Unlike an average,
 * the median ignores a short burst, however high it is.
 *
 * Pure; one thread.
 */
#ifndef MAILROOM_CLUSTER_USAGE_H
#define MAILROOM_CLUSTER_USAGE_H

#include <uthash.h>

#include "cluster/liveness/memory_bounds.h"
#include "cluster/metadata/metadata.h"
#include "model/room.h"

enum {
    USAGE_REPORT_US = 1000000, /* how often a busy shard reports */
    USAGE_WINDOWS = 7,
    USAGE_BUSY = 200, /* with less load, a partition counts as idle */
    /* A message that is published or delivered is one unit of work. In addition: */
    USAGE_WORK_PER_ENTRY = 8,
    USAGE_BYTES_PER_WORK = 1024
};

struct partition_usage {
    uint64_t partition;
    uint64_t load;
    uint64_t bytes;                /* stored */
    uint64_t memory_bytes;         /* that a copy takes of the backlog */
    uint64_t rates[USAGE_WINDOWS]; /* the latest first */
    uint64_t work;                 /* in the current window */
    usec_t period;                 /* that the reports of this window cover */
    UT_hash_handle hh;
};

struct disk_usage {
    uint64_t free, reserve, used; /* bytes; all 0: not known */
};

/* A node's backlog (shard/core/limits/budget.h). */
struct memory_usage {
    uint64_t used, limit; /* bytes; limit 0: not known */
};

enum { PREDECESSORS_MAX = 2 * NODE_SHARDS_MAX };

/* The absent members whose place a shard takes (shard/core/limits/intake.h). */
struct predecessors {
    member_t members[PREDECESSORS_MAX];
    size_t count;
};

struct copy_wait {
    uint64_t partition;
    uint64_t lacks_bytes; /* of disk space; 0: it lacks memory */
    bool is_optional;     /* it leaves working room */
};

struct shard_usage {
    member_t member;
    struct disk_usage disk;
    struct memory_usage memory;
    struct memory_bounds bounds;
    struct predecessors predecessors;
    uint64_t load; /* average of the last few reports, for display */
    bool busy;     /* in the last report */
    bool disk_full, folder_gone;
    usec_t slow_sync;        /* what a sync takes while its disk is slow; otherwise 0 */
    struct copy_wait *waits; /* its replicas that wait for room, ascending by partition */
    size_t waits_count, optional_waits;
    struct copy_fault *faults; /* faults.h; ascending by partition */
    size_t faults_count, stopped_count;
    /* control_stall.c */
    usec_t stalled_until; /* its disk completes nothing */
    usec_t shunned_until; /* it gets no leaders */
    uint32_t strikes;
    UT_hash_handle hh;
};

/* Zeroed: empty. */
struct usage {
    struct partition_usage *partitions; /* only those with recent work or many bytes */
    struct shard_usage *shards;
};
void usage_free(struct usage *u);

/* A shard has done `work` in `period`: for one partition, and in all. */
struct partition_usage *usage_add(struct usage *u, uint64_t partition, uint64_t work, usec_t period,
                                  uint64_t bytes);
void usage_add_shard(struct usage *u, member_t member, uint64_t work, usec_t period, struct disk_usage disk);
/* Takes ownership of `waits`, which is not NULL. */
void usage_set_waits(struct usage *u, member_t member, struct copy_wait *waits, size_t count);
/* NULL: that replica does not wait. */
const struct copy_wait *usage_waits(const struct usage *u, member_t member, uint64_t partition);
/* Ends a window of this length. Forgets partitions and shards that are not in the metadata. */
void usage_roll(struct usage *u, const struct metadata *m, usec_t window);

/* These return zeros for what is not known; `u` may be NULL. */
const struct partition_usage *usage_of(const struct usage *u, uint64_t partition);
const struct shard_usage *usage_of_shard(const struct usage *u, member_t member);
struct shard_usage *usage_shard(struct usage *u, member_t member); /* adds it if necessary */

uint64_t usage_node_load(const struct usage *u, const struct node_info *n);
struct disk_usage usage_node_disk(const struct usage *u, const struct node_info *n);
struct memory_usage usage_node_memory(const struct usage *u, const struct node_info *n);
/* Replicas should leave the disk. */
bool disk_filling(const struct disk_usage *d);
/* With so many more bytes, the disk is still clearly not filling. */
bool disk_fits(const struct disk_usage *d, uint64_t bytes);
/* A copy of so many bytes would not have to wait for room. */
bool disk_holds(const struct disk_usage *d, uint64_t bytes, enum room_claim claim);
uint64_t disk_needed(const struct disk_usage *d, uint64_t bytes, enum room_claim claim); /* free space */
bool memory_holds(const struct memory_usage *m, uint64_t bytes, enum room_claim claim);
/* Both of them, for a copy of this partition. */
bool usage_holds(const struct disk_usage *d, const struct memory_usage *m, const struct partition_usage *copy,
                 enum room_claim claim);

#endif
