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
#include "base/units.h"

/* The kinds of room that asides can lack. Frames contain these numbers. */
enum aside_shortage {
    SHORT_OF_MESSAGES, /* these two: in the virtual host */
    SHORT_OF_BYTES,
    SHORT_OF_DISK, /* these two: on a node */
    SHORT_OF_MEMORY,
    SHORT_OF_STATE, /* of the aside's own partition: shard/core/partition/state_limit.h */
    ASIDE_SHORTAGES
};

enum { ASIDE_ORDERS_MAX = 256 }; /* for one shortage. The other asides get their orders in later rounds */

/* Returns the next ceiling. A lower limit takes nothing away: the ceiling then follows `held` down to it. */
static inline int64_t allowance_ceiling(int64_t ceiling, int64_t limit, int64_t held) {
    return MAX(limit, MIN(ceiling, held));
}

struct shared_room { /* a node's disk, or a virtual host's part of its memory */
    int64_t usable;  /* publishers are refused from this use on */
    int64_t margin;  /* asides leave so much of that free */
    int64_t used, asides;
    int64_t own_asides; /* the part in the asking shard */
};

/* The parts of `usable` are measured at different times, so single values are too high or too low. */
struct lasting_size {
    int64_t size;
    int64_t lowest, highest; /* of the values since */
    usec_t since;
};

struct room_ceilings {
    bool is_known; /* false: the next review takes what it finds as given */
    int64_t used, asides;
    struct lasting_size usable;
};

/* Returns how much the asides of the node must give up; 0 or less: nothing. If somebody else has taken a part
 * of the margin, the node may still use half of the rest. */
int64_t allowance_missing(const struct shared_room *r, struct room_ceilings *c, usec_t now);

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
