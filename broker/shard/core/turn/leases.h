// SPDX-License-Identifier: Apache-2.0
/*
 * The leader leases of the partitions that are led here. A peer confirms all of them with one reply, except
 * those that it has fenced (from_peers.c). The reply stays with the peer, and a partition reads it at its
 * next event. So a partition at rest has a lease without being visited.
 *
 * A reply wakes only the partitions that had an event while they had no lease. When a peer's confirmation
 * runs out, progress.c watches the partitions that have no majority without that peer.
 */
#ifndef MAILROOM_SHARD_LEASES_H
#define MAILROOM_SHARD_LEASES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/units.h"

struct hosted_partition;
struct peer;
struct shard;

struct peer_lease {
    bool asked;                /* a partition needs this peer's confirmations */
    bool needed;               /* the same, as far as the review under way has found */
    bool quick;                /* the last reply came soon enough to ask half as often */
    bool valid;                /* leases_tick has not seen the confirmation run out */
    usec_t sent_at, extension; /* of the latest confirmation on the current link; sent_at 0: none */
    usec_t resumed_at;         /* the end of the last long gap between confirmations */
    usec_t slow_since;         /* 0: confirmations are quick */
    usec_t extension_wanted;   /* to make up for slow confirmations */
};

struct partition_lease {
    uint64_t replies; /* shard_leases.replies when the partition last read the confirmations */
    uint64_t version; /* of the record whose members are asked */
    struct hosted_partition *prev, *next;
    struct hosted_partition *prev_blocked, *next_blocked;
};

struct shard_leases {
    struct hosted_partition *wanting; /* led here, with consumers or waiting peeks */
    struct hosted_partition *blocked; /* those of them that had no lease at their last event */
    uint64_t replies;
    struct hosted_partition *reviewing,
        *waking;   /* the next ones in the passes over these lists; NULL: no pass */
    bool replied;  /* since the last pass over `blocked` began */
    bool ran_out;  /* a confirmation did, since the last review began */
    bool ask_now;  /* at the end of this turn */
    bool outdated; /* some peers may be asked needlessly */
    usec_t review_at;
};

/* Before an event: passes the peers' latest confirmations to the replica. This causes no effects. */
void leases_read(struct hosted_partition *h);
void leases_update(struct hosted_partition *h); /* after each pump */
/* Whether the partition wants a lease that its peers' confirmations do not provide. */
bool lease_in_doubt(const struct hosted_partition *h);
/* Asks the partition's other replicas at the end of this turn. */
void leases_ask(const struct hosted_partition *h);
void leases_peer_up(struct shard *s, struct peer *p);
void leases_confirmed(struct shard *s, struct peer *p, usec_t sent_at, usec_t extension);
bool leases_wake(struct shard *s); /* in each turn, before the pumps. True: it needs another turn */
void leases_send(struct shard *s); /* in each turn, after the pumps */
void leases_tick(struct shard *s); /* every SHARD_CONFIRM_US, or after leases_pause */
/* The longest time between two ticks of an idle shard; USEC_NEVER: it needs no confirmations. */
usec_t leases_pause(const struct shard *s);

#endif
