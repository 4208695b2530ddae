// SPDX-License-Identifier: Apache-2.0
/*
 * Changes of the metadata that no majority could commit: some nodes continue without the others. They are
 * made outside the log, by a promotion (controller/core/sites/promotion.h) or on a stopped node
 * (controller/rescue.h).
 */
#ifndef MAILROOM_CLUSTER_RESCUE_H
#define MAILROOM_CLUSTER_RESCUE_H

#include "cluster/metadata/sites.h"

/* Skipped in epochs, versions, indexes and ids, to be beyond all that lost disks may have had. */
#define METADATA_RESCUE_GAP ((uint64_t)1 << 24)

enum { RESCUE_GENERATION_MAX = 1 << 22 }; /* offsets contain the generation */

/* Nodes, by the identities of their controllers. */
struct node_set {
    size_t count;
    member_t controllers[CLUSTER_NODES_MAX];
};

struct rescue_log {
    uint64_t partition, last_epoch, last_index;
    bool damaged;
    bool safe; /* a standby copy for which the safe point holds */
};

struct rescue_shard {
    member_t member;
    bool answered;           /* otherwise only the records say what the shard has */
    struct rescue_log *logs; /* by partition */
    size_t logs_count;
};

struct rescue {
    const struct node_set *kept;
    struct rescue_shard *shards; /* of these nodes, without replaced disks; at least one */
    size_t shards_count;
    uint32_t generation; /* that begins; 0: none */
    uint64_t cluster_id; /* 0: the id stays */
};

/* The shard on which a partition continues. */
struct rescue_heir {
    const struct rescue_shard *shard;
    const struct rescue_log *log; /* NULL: the shard has none, or has not answered */
    bool holds;                   /* the record names the shard */
};

bool node_set_has(const struct node_set *set, member_t controller);

/* The generation that these nodes would begin. The other site never gets the same number. */
uint32_t rescue_generation(const struct metadata *m, const struct node_set *kept);
struct rescue_heir rescue_heir_of(const struct rescue *r, const struct metadata_partition *p);
/* Removes all other nodes, and makes each partition's heir its only replica. */
void metadata_keep_only(struct metadata *m, const struct rescue *r);
/* The node's controller continues with a new journal. */
void metadata_adopt(struct metadata *m, uint32_t node, member_t controller);

/* A promotion has removed this node, which may still run. */
bool rescue_left_behind(const struct metadata_node *n);
/* The partition has had no leader since a promotion. */
bool rescue_awaits_heir(const struct metadata_partition *p);

#endif
