// SPDX-License-Identifier: Apache-2.0
/*
 * Whether a segment is worth copying forward. One threshold decides: the part of the segment that may still
 * be needed. The threshold rises as the free space shrinks.
 */
#ifndef MAILROOM_JOURNAL_WORTH_H
#define MAILROOM_JOURNAL_WORTH_H

#include "journal/internal.h"

enum {
    WORTH_ROOMY_PERCENT = 25,
    WORTH_COMPACTING_PERCENT = 75, /* see journal_set_compacting */
    WORTH_FULL_PERCENT = 95,
    WORTH_CHECKPOINTS = 16 /* a checkpoint is worth writing for so many times its size */
};

/* Visits every segment. */
unsigned worth_threshold(const struct journal *j);

/* The space that the segment's needed records take: once all partitions have new checkpoints, and now. */
uint64_t worth_live_space(const struct segment *g);
uint64_t worth_held_space(const struct segment *g);

/* Whether to begin with a segment whose needed records take this space. */
bool worth_copying(const struct journal *j, const struct segment *g, uint64_t needed, unsigned threshold);
/* Whether such copies leave space for the records that remove a segment. */
bool worth_copies_fit(const struct journal *j, uint64_t bytes);

/* Whether the disk has so much room that these bytes need not be freed yet. */
bool worth_can_wait(const struct journal *j, uint64_t bytes);
/* Whether too little was written since the segment got its copies. Each new segment would otherwise take over
 * the same old batches, and pass them on when the rest of it has died. */
bool worth_copies_rest(const struct journal *j, const struct segment *g, uint64_t needed);
/* The size of checkpoints that freeing these bytes pays for. */
uint64_t worth_checkpoint_bytes(const struct journal *j, uint64_t freed);

#endif
