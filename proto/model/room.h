// SPDX-License-Identifier: Apache-2.0
/*
 * How much of a node's disk or backlog memory a copy must leave free. Shards admit copies by this rule, and
 * controllers place them by it.
 *
 * Publishers get *working room*: a fifth of what the node stores. Other programs' files do not count, so a
 * small broker on a large shared disk needs little of it.
 */
#ifndef MAILROOM_MODEL_ROOM_H
#define MAILROOM_MODEL_ROOM_H

#include <stdint.h>

enum room_claim {
    /* A rebuild or a balancing move. The partition works without the copy, so publishers come first. */
    ROOM_OPTIONAL,
    /* A replica catches up, a node takes the place of another, or an operator has ordered the move. The copy
     * only must not make the disk full. */
    ROOM_OWED,
    /* The majority needs the replica. Without the copy, no ack could commit and free space. */
    ROOM_NEEDED
};

enum { ROOM_WORKING_PART = 5 };

/* The free bytes that a copy of `bytes` needs on a node that stores `used`, and refuses publishes when only
 * `reserve` is free. */
static inline uint64_t room_wanted(enum room_claim claim, uint64_t bytes, uint64_t used, uint64_t reserve) {
    if (claim == ROOM_NEEDED)
        return bytes + reserve / 2;
    uint64_t working = claim == ROOM_OPTIONAL ? (used + bytes) / ROOM_WORKING_PART : 0;
    return bytes + reserve + reserve / 4 + working;
}

#endif
