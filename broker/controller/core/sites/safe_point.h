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
 * (shard/core/replication/copies.h).
 *   3. Unless too many earlier marks still wait, each copy marks what it has. Heartbeats announce this.
 *
 * The marks are safe when every node with copies has finished a round that began after they were taken:
 * whatever preceded a marked ack has then arrived. The safe point is the start of the round that took them.
 */
#ifndef MAILROOM_CONTROLLER_SAFE_POINT_H
#define MAILROOM_CONTROLLER_SAFE_POINT_H

#include "cluster/metadata/sites.h"
#include "peering/replication.h"

struct controller;
struct controller_link;

enum standby_state { STANDBY_NONE, STANDBY_COPYING, STANDBY_FOLLOWING, STANDBY_BEHIND, STANDBY_INCOMPLETE };

struct standby_status {
    enum standby_state state; /* STANDBY_NONE: no node stands by, also during a switch */
    usec_t safe_point, age;   /* since 1970; 0: none is known */
    uint64_t behind_bytes;
    uint64_t incomplete; /* partitions */
};

/* From the latest heartbeats, at either site. */
struct standby_status safe_point_status(struct controller *c);

/* ---- for the files of this folder ---- */

enum safe_stage { SAFE_RESTS, SAFE_CATCHES_UP, SAFE_FLUSHES, SAFE_COPIES };

struct safe_point {
    enum safe_stage stage;
    uint64_t round; /* its number; those of two processes differ */
    usec_t began_at, began_wall;
    usec_t repeat_at;               /* for the request to catch up, or the message to the shards */
    uint64_t ticket;                /* the metadata of this round are stored with it */
    uint32_t place;                 /* see Round */
    uint64_t waiting[ROUND_PLACES]; /* rounds whose marks are not safe yet; 0: the place is free */
    uint64_t marked, finished;      /* the latest round that took marks; the latest finished one */
    struct {                        /* of the metadata at this index */
        uint64_t index, without_copy, since_sum;
    } survey;
};

/* The marks of another node that were known when a round began. */
struct marks_seen {
    uint64_t running, finished;
};

/* Returns the time within which this node has to catch up with the leader; 0: that is not due. */
usec_t safe_point_turn(struct controller *c); /* after the own shards have got their records */
void safe_point_caught_up(struct controller *c, usec_t asked_at);
Mr__StandbyProgress *
safe_point_progress(struct controller *c); /* as a message part; NULL: there are no sites */
void on_copies_state(struct controller_link *l, const void *message, struct body *body);

#endif
