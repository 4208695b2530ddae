// SPDX-License-Identifier: Apache-2.0
/*
 * The room that several asides share, in a virtual host or on a node, and which of them give way when they
 * outgrow that room. Pure.
 */
#ifndef MAILROOM_CLUSTER_ALLOWANCE_H
#define MAILROOM_CLUSTER_ALLOWANCE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/minmax.h"

/* What asides lack. Frames contain these numbers. */
enum aside_shortage {
    SHORT_OF_MESSAGES, /* these two: in the virtual host */
    SHORT_OF_BYTES,
    SHORT_OF_DISK, /* these two: on a node */
    SHORT_OF_MEMORY,
    SHORT_OF_STATE, /* of the aside's own partition: shard/core/state_limit.h */
    ASIDE_SHORTAGES
};

enum { ASIDE_ORDERS_MAX = 256 }; /* for one shortage. The other asides get their orders in later rounds */

/* Returns the next ceiling. A lower limit takes nothing away: the ceiling then follows `held` down to it. */
static inline int64_t allowance_ceiling(int64_t ceiling, int64_t limit, int64_t held) {
    return MAX(limit, MIN(ceiling, held));
}

struct aside_claim {
    uint64_t partition;
    int64_t size;
    int64_t step; /* the least that a drop frees */
    int64_t keep; /* the result */
};

/* Takes `missing` from the largest claims, step by step. A last step beyond `missing` is taken only with
 * `must_cover`. The results are sizes and not differences, so two callers together drop no more than one. */
void allowance_divide(struct aside_claim *claims, size_t count, int64_t missing, bool must_cover);

#endif
