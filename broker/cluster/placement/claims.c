// SPDX-License-Identifier: Apache-2.0
#include "cluster/placement/claims.h"

#include "cluster/metadata/sites.h"

bool claims_are_optional(const struct metadata *m, const struct metadata_partition *p) {
    const struct replica_set *set = &p->record.current;
    if (!metadata_set_at_home(m, set))
        return false;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct metadata_node *n = metadata_node_of(m, set->members[i], NULL);
        if (n && n->state != NODE_ALIVE)
            return false;
    }
    return set->count >= metadata_replicas(m, &metadata_mailbox(m, p->mailbox)->settings);
}

/* Whether the node takes the place of one of the partition's replicas: see shard/core/limits/intake.h. */
static bool claims_is_successor(const struct usage *u, const struct metadata_partition *p,
                                const struct node_info *n) {
    for (uint32_t i = 0; i < n->shards_count; i++) {
        const struct predecessors *all = &usage_of_shard(u, n->shards[i])->predecessors;
        for (size_t k = 0; k < all->count; k++)
            if (replica_set_has(&p->record.current, all->members[k]))
                return true;
    }
    return false;
}

enum room_claim claim_of(const struct usage *u, const struct metadata *m, const struct metadata_partition *p,
                         const struct node_info *n) {
    return claims_are_optional(m, p) && !claims_is_successor(u, p, n) ? ROOM_OPTIONAL : ROOM_OWED;
}
