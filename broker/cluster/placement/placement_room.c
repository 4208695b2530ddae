// SPDX-License-Identifier: Apache-2.0
/* Which nodes have room for a further replica, by the rule of model/room.h. */
#include "base/xalloc.h"
#include "cluster/placement/claims.h"
#include "cluster/placement/placement_private.h"

enum room_rank placement_room_rank(const struct placement_view *v, const struct metadata *m,
                                   const struct metadata_partition *p, const struct placement_node *n) {
    const struct partition_usage *copy = usage_of(v->usage, p ? p->id : 0);
    if (usage_holds(&n->disk, &n->memory, copy, ROOM_OPTIONAL))
        return RANK_ROOMY;
    if (!usage_holds(&n->disk, &n->memory, copy, ROOM_OWED))
        return RANK_WAITS;
    bool is_owed = !p || claim_of(v->usage, m, p, &metadata_node(m, n->id)->info) == ROOM_OWED;
    return is_owed ? RANK_FITS : RANK_WAITS;
}

bool plan_has_room_to_spare(const struct plan *plan, const struct metadata_partition *p,
                            const struct placement_node *n) {
    return !plan->awaited[n - plan->v->nodes] &&
           usage_holds(&n->disk, &n->memory, usage_of(plan->v->usage, p->id), ROOM_OPTIONAL);
}

/* Whether the rebuild has learners, and they have room, so that it will need no other node. */
static bool has_found_room(const struct plan *plan, const struct metadata_partition *p) {
    const struct replica_set *learners = &p->record.learners;
    for (uint32_t i = 0; i < learners->count; i++) {
        const struct placement_node *n = plan_host(plan, learners->members[i], NULL);
        if (!n || usage_waits(plan->v->usage, learners->members[i], p->id))
            return false;
        if (placement_room_rank(plan->v, plan->m, p, n) == RANK_WAITS)
            return false;
    }
    return learners->count > 0;
}

/* Counts the replicas that are not lost: those on `node`, or all if `node` is NULL. */
static uint32_t count_kept(const struct plan *plan, const struct replica_set *set,
                           const struct placement_node *node) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct placement_node *n = plan_host(plan, set->members[i], NULL);
        kept += n && !n->lost && (!node || n == node);
    }
    return kept;
}

static void mark_awaited(struct plan *plan, const struct metadata_partition *p) {
    const struct replica_set *set = &p->record.current;
    uint32_t kept = count_kept(plan, set, NULL);
    if (kept == set->count || kept * 2 <= set->count || metadata_quarantined(p))
        return;
    if (!claims_are_optional(plan->m, p))
        return;
    bool is_placed = has_found_room(plan, p);
    for (size_t i = 0; i < plan->v->count; i++) {
        const struct placement_node *n = &plan->v->nodes[i];
        bool may_get_it = is_placed ? count_kept(plan, &p->record.learners, n) : !count_kept(plan, set, n);
        if (!plan->awaited[i] && plan_node_up(n) && may_get_it)
            plan->awaited[i] = placement_room_rank(plan->v, plan->m, p, n) != RANK_WAITS;
    }
}

/* Balancing must not take the room that a rebuild is about to need. The view does not show that room as used
 * until the copy has arrived, and a rebuild that waits turns to another node only after a pause. */
void plan_find_awaited(struct plan *plan) {
    const struct metadata_partition *p = NULL;
    plan->awaited = xcalloc(plan->v->count + 1, sizeof *plan->awaited);
    while (plan->count < plan->max && (p = metadata_partition_next(plan->m, p ? p->id : 0)))
        mark_awaited(plan, p);
}
