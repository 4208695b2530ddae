// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps a partition's state small enough for a snapshot and for a checkpoint. The leader refuses all batches
 * from fourteen fifteenths of that size on. The rest is for what cannot be refused, such as scattered acks.
 *
 * A state may be too large all the same, above all one stored by an old release. The estimate is only an
 * upper bound, so the first snapshot is encoded. If that does not fit, the next one waits until the state has
 * shrunk.
 */
#ifndef MAILROOM_SHARD_STATE_LIMIT_H
#define MAILROOM_SHARD_STATE_LIMIT_H

#include "mailbox/mailbox.h"

struct partition;

struct state_limit {
    uint64_t copy_bytes;  /* the largest state that can be copied */
    unsigned percent;     /* of the size at which batches are refused, at the last pump; 0 on a follower */
    uint64_t retry_bytes; /* snapshots wait until the estimate is at most this; 0: the last one did fit */
};

/* Call before each pump. */
void state_limit_pump(struct partition *p);
/* NO_MEMORY, BUSY, or ERR_OK if the state has room for a batch. */
struct mailbox_refusal state_limit_refusal(const struct partition *p);
/* The host's pressure, with that of a large state. */
struct mailbox_pressure state_limit_pressure(const struct partition *p);
/* See machine.snapshot_fits. */
bool state_limit_fits(struct partition *p, uint64_t state_bytes, uint64_t runs_bytes);
/* Whether a peer waits for a snapshot that would be too large. */
bool state_limit_stops_copy(const struct partition *p);

#endif
