// SPDX-License-Identifier: Apache-2.0
/*
 * The memory of what leaders keep only for speed (mailbox/leader/caches.h). These caches borrow what the
 * backlog does not use, and give it back as the backlog grows. They count in no limit that refuses a publish,
 * so also in no virtual host's share.
 *
 * A shard has the room that the other shards leave, but at least an equal share.
 * Each leader claims what its caches want. If the claims do not fit, caches_level cuts the largest ones.
 */
#ifndef MAILROOM_SHARD_LEADER_CACHES_H
#define MAILROOM_SHARD_LEADER_CACHES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct hosted_partition;
struct shard;

struct cache_claim {
    uint64_t wanted_bytes, granted_bytes;
    struct hosted_partition *prev, *next; /* in leader_caches.claimants, while it wants any */
};

struct leader_caches {
    uint64_t fixed_room_bytes; /* set by the simulator; 0: the room follows the backlog */
    struct hosted_partition *claimants;
    uint64_t granted_bytes;
    uint64_t siblings_bytes; /* what the node's other shards have granted */
    uint64_t level_bytes;    /* no claim gets more; 0: all claims fit */
    bool has_news;           /* a leader may not know its grant */
};

/* Renews the partition's claim: before and after each pump, and when the partition is closed. Returns the
 * value for mailbox_pressure.cache_bytes_max. */
size_t leader_caches_claim(struct hosted_partition *h);
bool leader_caches_turn(struct shard *s); /* true: leaders have to take up a new grant in another turn */
uint64_t leader_caches_free_bytes(const struct shard *s);

#endif
