// SPDX-License-Identifier: Apache-2.0
/* Upper bounds for the size of a mailbox's checkpoint. They follow from sums, so no batch is visited. */
#ifndef MAILROOM_MAILBOX_STATE_SIZE_H
#define MAILROOM_MAILBOX_STATE_SIZE_H

#include <stdint.h>

struct mailbox;

struct state_size {
    uint64_t bytes;           /* of mailbox_checkpoint */
    uint64_t failover_bytes;  /* that a new leader adds when it returns the unsettled messages */
    uint64_t in_flight_bytes; /* that the leader's uncommitted publishes add */
    uint64_t live_batches;    /* see mailbox_live */
    uint64_t live_span;       /* log entries from the first live batch on */
};

/* All zero with durability none, whose checkpoints have no messages. */
struct state_size mailbox_state_size(const struct mailbox *m);

/* An upper bound for the bytes of `count` varints whose values add up to at most `sum`. */
uint64_t varints_bytes_max(uint64_t count, uint64_t sum);

#endif
