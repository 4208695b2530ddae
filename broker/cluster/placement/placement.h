// SPDX-License-Identifier: Apache-2.0
/*
 * Decides where replicas and leaders are placed. Goal: the numbers of leaders and replicas per node
 * differ by at most 1 or 10 %, whichever is more. If zones are named, the replicas of a partition are
 * in different zones as far as possible. Replicas leave a filling disk. The leaders of busy partitions
 * follow their load instead of the numbers (placement_load.c).
 *
 * A plan is a short list of steps. Each makes the distribution more even (the sum of squares falls),
 * so planning ends and never oscillates. Differences within the goal are ignored. Operations in
 * progress count as done. The caller limits the number of steps.
 *
 * Pure: a view in, steps out. One thread.
 */
#ifndef MAILROOM_CLUSTER_PLACEMENT_H
#define MAILROOM_CLUSTER_PLACEMENT_H

#include "base/units.h"
#include "cluster/metadata/metadata.h"
#include "cluster/liveness/usage.h"

enum {
    PLACEMENT_SPREAD_MIN = 1,      /* a difference that is accepted */
    PLACEMENT_SPREAD_PERCENT = 10, /* the same, in percent of the mean */
    PLACEMENT_STEPS_MAX = 256
};

/* A node as placement sees it. A view is of one site: the nodes of the other are lost, and do not stay. */
struct placement_node {
    uint32_t id;
    bool usable; /* can get new replicas and leaders: alive, not draining or left */
    bool lost; /* its replicas have to be rebuilt elsewhere: left, draining, or dead for longer than the grace
                  period */
    bool stays;    /* neither left nor draining: new partitions use it even while it is down */
    bool dead;     /* for however short a time */
    bool shunned;  /* it has failed as a leader recently, or lacks room */
    bool full;     /* its disk takes no new messages */
    uint64_t load; /* measured; decides between equal counts */
    struct disk_usage disk;
    struct memory_usage memory;
    uint64_t leaving_bytes; /* of replicas that are being moved away */
    uint32_t shards_count;
    member_t shards[NODE_SHARDS_MAX];
    bool shard_up[NODE_SHARDS_MAX];
    char zone[NODE_NAME_BYTES_MAX + 1];
    /* filled by placement_view_fill */
    uint32_t leaders, replicas;
    uint32_t shard_replicas[NODE_SHARDS_MAX];
};

struct placement_view {
    struct placement_node *nodes;
    size_t count;
    size_t elsewhere; /* how many of them are at the other site */
    uint64_t seed; /* decides the remaining ties; the same seed gives the same result */
    const struct usage *usage; /* may be NULL */
    uint32_t near;             /* id of the node that should lead new partitions; 0: any */
    bool near_if_even;         /* but only if the numbers of leaders and replicas stay within the goal */
    bool paused;               /* plan only repairs */
    /* The partition's leader after the operations in progress, with the context of `may`. Set with `usage`.
     */
    member_t (*heading)(void *ctx, const struct metadata_partition *p);
};

/* Count leaders and replicas from the metadata. Unknown members are ignored. A set that is being
 * changed counts as its new state. */
void placement_view_fill(struct placement_view *v, const struct metadata *m);
/* Count an operation in progress: one more (by = 1) or fewer (-1) on the member's node. */
void placement_count_replica(struct placement_view *v, const struct metadata *m, member_t member, int by);
void placement_count_leader(struct placement_view *v, const struct metadata *m, member_t member, int by);

/* Place `count` new partitions and count them in the view. Nodes that are up are preferred, then those
 * that are down but stay, because a receipt must always mean a majority of the wanted number. The
 * leader is up. ERR_UNAVAILABLE: no shard is up. With fewer nodes than replicas, the sets are smaller. */
enum err placement_new(struct placement_view *v, uint32_t count, uint32_t replicas, struct placing *out);

/* Such a mailbox is led on the node of the client that creates it, and is not balanced. */
bool placement_stays_near(const struct mailbox_settings *s);

enum placement_step_type {
    PLACEMENT_LEAD, /* move the leadership to `to`, a member of the set */
    PLACEMENT_SET   /* change the replicas to `set`; for the load or a site, `to` then leads */
};
enum placement_reason {
    PLACEMENT_COUNT,
    PLACEMENT_REPAIR,
    PLACEMENT_DISK,
    PLACEMENT_ZONES,
    PLACEMENT_LOAD,
    PLACEMENT_HOME,
    PLACEMENT_SITE,
    PLACEMENT_RESUME /* the record has learners, whose first reason is not known */
};
struct placement_step {
    enum placement_step_type type;
    uint64_t partition;
    member_t to;
    struct replica_set set;
    enum placement_reason reason;
    /* For events, except repairs: what moves from `from` to `to`, and their count, free bytes or load. */
    member_t from;
    uint64_t from_has, to_has;
};

/* Whether this partition can be changed now: it has a leader and no operation in progress, and is not
 * quarantined. */
typedef bool placement_may(void *ctx, const struct metadata_partition *p);

/* The next steps, most urgent first; at most max (<= PLACEMENT_STEPS_MAX), one per partition. The view
 * is updated as if they were done. A partition's only replica is moved away from a lost node, but
 * never to balance. */
size_t placement_plan(struct placement_view *v, const struct metadata *m, placement_may *may, void *ctx,
                      struct placement_step *out, size_t max);

/* These two take a view of the away site (sites.h), and count their results in it. */
member_t placement_new_copy(struct placement_view *v, const struct metadata *m); /* 0: no node stays */
/* Returns the number of changes. *even: new nodes have got their share. */
uint32_t placement_plan_copies(struct placement_view *v, const struct metadata *m,
                               struct copy_change out[COMMAND_RECORDS_MAX], bool *even);

/* The zone whose loss would leave the set without a majority; NULL: there is none. */
const char *placement_vital_zone(const struct metadata *m, const struct replica_set *set);

/* The largest difference that counts as even. */
uint32_t placement_slack(uint64_t total, size_t nodes);

#endif
