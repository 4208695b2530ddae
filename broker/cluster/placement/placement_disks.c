// SPDX-License-Identifier: Apache-2.0
/* Moves replicas away from disks that are filling or full. */
#include "cluster/placement/placement_private.h"

/* Moves the largest replica of a filling disk that fits elsewhere. Returns its size; UINT64_MAX: none. */
static uint64_t plan_evict(struct plan *plan, const struct placement_node *from) {
    const struct metadata_partition *p = NULL, *best = NULL;
    const struct placement_node *to = NULL, *other;
    uint64_t most = 0;
    uint32_t at = 0;
    while ((p = metadata_partition_next(plan->m, p ? p->id : 0))) {
        uint64_t bytes = usage_of(plan->v->usage, p->id)->bytes;
        for (uint32_t i = 0; (!best || bytes > most) && i < p->record.current.count; i++) {
            if (plan_host(plan, p->record.current.members[i], NULL) != from || !plan_may_balance(plan, p) ||
                !(other = plan_replacement(plan, p, i, from)))
                continue;
            best = p;
            most = bytes;
            to = other;
            at = i;
        }
    }
    if (!best)
        return UINT64_MAX;
    uint64_t there = to->disk.free;
    struct placement_step *step = plan_replace(plan, best, at, plan_shard_of(to));
    step->reason = PLACEMENT_DISK;
    step->from_has = from->disk.free;
    step->to_has = there;
    return most;
}

void plan_disks(struct plan *plan) {
    enum { AT_ONCE = 4 };
    for (size_t i = 0; i < plan->v->count; i++) {
        const struct placement_node *n = &plan->v->nodes[i];
        if (plan->all_tight && !n->full)
            continue;
        struct disk_usage after = n->disk;
        after.free += n->leaving_bytes;
        for (int k = 0; k < AT_ONCE && n->usable && disk_filling(&after) && plan->count < plan->max; k++) {
            uint64_t bytes = plan_evict(plan, n);
            if (bytes == UINT64_MAX)
                break;
            after.free += bytes;
        }
    }
}
