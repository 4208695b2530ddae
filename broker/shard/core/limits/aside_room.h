// SPDX-License-Identifier: Apache-2.0
/*
 * Whether asides have filled this node's disk, or their virtual host's part of its memory. If so, the shard
 * orders its largest asides to make room (shedding.h), a little before publishers would be refused.
 *
 * Asides have caused a shortage only if they hold three quarters of the room. Room that goes to somebody
 * else, such as another program, is like a lowered limit (cluster/placement/allowance.h): it takes no letter.
 * Space that the journal is going to free counts as free.
 *
 * The shards of a node tell each other their sums, and all peers their orders (DISK_STATE).
 */
#ifndef MAILROOM_SHARD_ASIDE_ROOM_H
#define MAILROOM_SHARD_ASIDE_ROOM_H

#include "shard/core/limits/shedding.h"

struct peer;

struct disk_use {
    int64_t aside_bytes;
    int64_t needed_bytes, occupied_bytes; /* see journal_statistics; 0: the shard does not measure them */
};

struct aside_report { /* of a peer */
    struct disk_use disk;
    struct aside_orders orders;
};

struct aside_room {
    bool has_started; /* the replicas have caught up once, so a larger aside has new letters */
    struct room_ceilings disk;
    struct disk_use reported;
    struct aside_orders orders;
    usec_t memory_at, disk_at;    /* of their next reviews */
    bool tell_siblings, tell_all; /* budget.c sends the report */
};

void aside_room_review(struct shard *s);
void aside_room_fill(const struct shard *s, const struct peer *to, Mr__DiskState *m);
void aside_room_received(struct peer *p, const Mr__DiskState *m); /* NULL: its link has ended */

#endif
