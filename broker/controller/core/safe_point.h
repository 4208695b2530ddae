// SPDX-License-Identifier: Apache-2.0
/*
 * The safe point of a standby site: everything that was confirmed before this time survives a promotion.
 *
 * Partitions reach the standby independently, so an ack can arrive before the result that its worker had
 * published. A copy therefore stores entries at once, but applies them only up to a safe mark. Each standby
 * node runs rounds:
 *
 *   1. It catches up with the metadata, and so knows all leaders.
 *   2. Its shards ask the leaders what is committed, and wait until the copies have that
 * (shard/core/copies.h).
 *   3. Unless earlier marks still wait, each copy marks what it has. Heartbeats announce this.
 *
 * The marks are safe when every node with copies has finished a round that began after they were taken:
 * whatever preceded a marked ack has then arrived. The safe point is the start of the round that took them.
 */
#ifndef MAILROOM_CONTROLLER_SAFE_POINT_H
#define MAILROOM_CONTROLLER_SAFE_POINT_H

#include "cluster/sites.h"
#include "wire/frames.h"

struct controller;

enum standby_state { STANDBY_NONE, STANDBY_COPYING, STANDBY_FOLLOWING, STANDBY_BEHIND, STANDBY_INCOMPLETE };

struct standby_status {
    enum standby_state state; /* STANDBY_NONE: no node stands by, also during a switch */
    usec_t safe_point, age;   /* since 1970; 0: none is known */
    uint64_t behind_bytes;
    uint64_t incomplete; /* partitions */
};

/* From the latest heartbeats, at either site. */
struct standby_status safe_point_status(struct controller *c);

/* Whether the safe point holds for a partition whose standby shard has a safe point and this log (NULL:
 * none). */
static inline bool safe_point_holds(const struct replica_record *r, const Mr__InventoryLog *log) {
    return log ? !log->damaged && !log->beyond_mark && log->standby_since == r->standby_since
               : !r->standby_since;
}

#endif
