// SPDX-License-Identifier: Apache-2.0
/*
 * The shard's partitions in the order of their last change, so that statistics skip those at rest.
 *
 * Every partition that is pumped counts as changed. No event takes effect without a pump, so the code that
 * handles events need not know of statistics. Only the reason for refusing publishes also depends on the
 * shard and its peers: see `conditions` in show.c.
 */
#ifndef MAILROOM_SHARD_CHANGES_H
#define MAILROOM_SHARD_CHANGES_H

#include "base/heap.h"

struct hosted_partition;
struct shard;

struct partition_change {
    uint64_t number;                      /* 0: the partition is not in the list */
    struct hosted_partition *prev, *next; /* in shard_changes.newest */
    struct heap_node lag;
};

struct shard_changes {
    struct hosted_partition *newest;
    uint64_t count;       /* changes and marks so far */
    uint64_t all_changed; /* the number of the last change that may concern any partition */
    uint64_t conditions;
    struct heap lagging; /* the largest lag first, as it was at lag_mark */
    uint64_t lag_mark;
};

void changes_note(struct hosted_partition *h);
/* All partitions count as changed if the digest differs from the previous one. */
void changes_note_conditions(struct shard *s, uint64_t digest);
/* Call before the partition is freed. */
void changes_forget(struct hosted_partition *h);

/* Returns a number above 0 that separates earlier changes from later ones. */
uint64_t changes_mark(struct shard *s);
/* Writes the ids of the partitions that have changed since the mark. False: they may exceed the capacity. */
bool changes_since(const struct shard *s, uint64_t mark, uint64_t *ids, size_t capacity, size_t *count);

/* Log entries that the slowest follower of a partition led here has not stored. */
uint64_t changes_largest_lag(struct shard *s);

#endif
