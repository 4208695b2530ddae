// SPDX-License-Identifier: Apache-2.0
/*
 * The limits of memory at which publishers stop, and when one deserves a warning. A shard reports those that
 * it is near. The warning begins when the use has stayed high for some seconds, or at the stop. It ends when
 * the limit is no longer reported.
 *
 * Pure; one thread.
 */
#ifndef MAILROOM_CLUSTER_MEMORY_BOUNDS_H
#define MAILROOM_CLUSTER_MEMORY_BOUNDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/units.h"
#include "model/queue_names.h"

enum {
    BOUND_NEAR_PERCENT = 75,
    BOUND_HIGH_PERCENT = 80,
    BOUND_PATIENCE_US = 3000000, /* in which merging or consumers may remove a burst */
    BOUND_BACKLOGS_MAX = 8,
    BOUNDS_OF_KIND_MAX = 3, /* in a report */
    BOUNDS_MAX = 2 + 2 * BOUNDS_OF_KIND_MAX
};

/* Frames contain these numbers. */
enum bound_kind {
    BOUND_BACKLOG,   /* of the node: shard/core/limits/budget.h */
    BOUND_HISTORIES, /* the part of the backlog that histories may take */
    BOUND_SHARE,     /* of a virtual host: shard/core/limits/shares.h */
    BOUND_PARTITION, /* shard/core/partition/state_limit.h */
    BOUND_KINDS
};

/* The memory of a mailbox's replicas in one shard. */
struct backlog {
    uint64_t partition; /* any of them */
    uint64_t bytes;
    uint64_t id_bytes; /* part of `bytes` */
};

struct memory_bound {
    enum bound_kind kind;
    char prefix[ROUTE_PREFIX_BYTES]; /* of a share's host */
    uint64_t partition;              /* of BOUND_PARTITION */
    uint32_t percent;
    bool stops;
    struct backlog largest[BOUND_BACKLOGS_MAX]; /* descending; unused ones are zero */

    /* set by bounds_replace */
    usec_t warns_at; /* USEC_NEVER: the use is not high */
    bool warns;
};

struct memory_bounds { /* all zero: none */
    struct memory_bound *items;
    size_t count;
};

bool bound_is_same(const struct memory_bound *a, const struct memory_bound *b);
/* Copies a shard's new report. */
void bounds_replace(struct memory_bounds *known, const struct memory_bound *report, size_t count, usec_t now);
/* Keeps the backlog if it is among the largest. */
static inline void bound_add_backlog(struct memory_bound *bound, struct backlog backlog) {
    for (struct backlog *at = bound->largest; at < bound->largest + BOUND_BACKLOGS_MAX; at++) {
        if (backlog.bytes <= at->bytes)
            continue;
        struct backlog smaller = *at;
        *at = backlog;
        backlog = smaller;
    }
}

#endif
