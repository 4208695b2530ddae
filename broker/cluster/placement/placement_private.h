// SPDX-License-Identifier: Apache-2.0
/* Internals of the placement, for placement*.c. */
#ifndef MAILROOM_CLUSTER_PLACEMENT_PRIVATE_H
#define MAILROOM_CLUSTER_PLACEMENT_PRIVATE_H

#include "cluster/placement/placement.h"

struct spread {
    uint32_t least, most, slack;
    bool even;
};

struct plan {
    struct placement_view *v;
    const struct metadata *m;
    placement_may *may;
    void *ctx; /* for may */
    struct placement_step *out;
    size_t count, max;
    uint32_t replicas_most; /* possible number of replicas */
    uint32_t volatile_most; /* the same with durability none */
    bool all_tight;         /* no disk has room, so none is preferred */
    bool *awaited;          /* by position in the view: a rebuild is about to need that node's room */
    /* Cached until the next step. */
    struct spread spread;
    size_t spread_at;
    bool spread_known, spread_leaders;
};

/* The member's node in this view; NULL: none. */
struct placement_node *plan_host(const struct plan *plan, member_t member, int *shard);
bool plan_node_up(const struct placement_node *n);
/* Whether the partition may be moved now, for another reason than a repair. */
bool plan_may_balance(const struct plan *plan, const struct metadata_partition *p);
struct spread plan_spread(struct plan *p, bool leaders);
void plan_chain(struct plan *plan);
/* True: the leader is busy or pinned, and does not move to even the numbers. */
bool plan_ignores_numbers(const struct plan *plan, const struct metadata_partition *p);
/* True: the locator client-local decides where the leader is. */
bool plan_leader_is_pinned(const struct plan *plan, const struct metadata_partition *p);
/* The replicas of the set, except the one at position `except`, that are in the zone of n. */
uint32_t plan_zone_mates(const struct plan *plan, const struct replica_set *set, uint32_t except,
                         const struct placement_node *n);
bool plan_fits(const struct plan *plan, const struct metadata_partition *p, const struct placement_node *n);
/* The best other node for the replica at position `at`, which is on `from`; NULL: none has room. */
const struct placement_node *plan_replacement(const struct plan *plan, const struct metadata_partition *p,
                                              uint32_t at, const struct placement_node *from);
/* The shard that gets the next replica of a node that is up. */
member_t plan_shard_of(const struct placement_node *n);
/* Adds the step that replaces the replica at position `at`. */
struct placement_step *plan_replace(struct plan *plan, const struct metadata_partition *p, uint32_t at,
                                    member_t to);
/* Adds the step that moves the leader to another replica. */
struct placement_step *plan_leader(struct plan *plan, const struct metadata_partition *p, member_t to);

/* placement_disks.c */
void plan_disks(struct plan *plan);

/* placement_load.c */
void plan_load(struct plan *plan);

/* placement_room.c */
enum room_rank {
    RANK_WAITS, /* a further replica would wait for room */
    RANK_FITS,  /* the replica leaves no working room, and need not */
    RANK_ROOMY  /* the replica leaves working room */
};
/* p: the partition that the replica has to copy; NULL: a new one. */
enum room_rank placement_room_rank(const struct placement_view *v, const struct metadata *m,
                                   const struct metadata_partition *p, const struct placement_node *n);
/* Whether balancing may move a replica of the partition to the node. */
bool plan_has_room_to_spare(const struct plan *plan, const struct metadata_partition *p,
                            const struct placement_node *n);
void plan_find_awaited(struct plan *plan); /* allocates plan->awaited */

/* placement_resume.c */
void plan_resume(struct plan *plan);

#endif
