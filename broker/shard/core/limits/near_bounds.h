// SPDX-License-Identifier: Apache-2.0
/* Finds the limits of memory that this shard is near, for its reports (cluster/liveness/memory_bounds.h). */
#ifndef MAILROOM_SHARD_NEAR_BOUNDS_H
#define MAILROOM_SHARD_NEAR_BOUNDS_H

#include "cluster/liveness/memory_bounds.h"
#include "wire/frames.h"

struct shard;

struct near_bounds {
    struct memory_bound items[BOUNDS_MAX];
    size_t count;
    /* The same as messages. */
    Mr__MemoryBound messages[BOUNDS_MAX], *list[BOUNDS_MAX];
    Mr__Backlog backlogs[BOUNDS_MAX][BOUND_BACKLOGS_MAX], *backlog_lists[BOUNDS_MAX][BOUND_BACKLOGS_MAX];
};

/* Visits all partitions, but only near a limit. */
void near_bounds_find(struct shard *s, struct near_bounds *out);

#endif
