// SPDX-License-Identifier: Apache-2.0
/* Finishes the changes that were interrupted, with the learners that they have left in the records. */
#include "cluster/metadata/sites.h"
#include "cluster/placement/placement_private.h"

/* The replica with the highest value gives way to a learner. The order is that of the plan's reasons. */
static uint64_t urge_to_leave(const struct plan *plan, const struct replica_record *r,
                              const struct replica_set *set, uint32_t at) {
    const struct placement_node *n = plan_host(plan, set->members[at], NULL);
    if (!n || n->lost)
        return UINT64_MAX - (n && n->stays);
    uint64_t mates =
        plan_zone_mates(plan, set, at, n) + plan_zone_mates(plan, &r->learners, REPLICA_SET_MAX, n);
    return (uint64_t)disk_filling(&n->disk) << 40 | mates << 32 | (uint64_t)n->replicas << 1 |
           (set->members[at] != r->leader);
}

static bool node_has_one_of(const struct plan *plan, member_t member, const struct replica_set *set) {
    for (uint32_t i = 0; i < set->count; i++)
        if (plan_host(plan, set->members[i], NULL) == plan_host(plan, member, NULL))
            return true;
    return false;
}

/* Returns the replicas that stay beside the learners. */
static struct replica_set beside_learners(const struct plan *plan, const struct metadata_partition *p) {
    const struct replica_record *r = &p->record;
    uint32_t wanted = metadata_replicas(plan->m, &metadata_mailbox(plan->m, p->mailbox)->settings);
    if (wanted < r->current.count) /* a later plan shrinks the set */
        wanted = r->current.count;
    struct replica_set set = {0};
    for (uint32_t i = 0; i < r->current.count; i++)
        if (!node_has_one_of(plan, r->current.members[i], &r->learners))
            set.members[set.count++] = r->current.members[i];
    while (set.count && set.count + r->learners.count > wanted) {
        uint32_t worst = 0;
        for (uint32_t i = 1; i < set.count; i++)
            if (urge_to_leave(plan, r, &set, i) > urge_to_leave(plan, r, &set, worst))
                worst = i;
        set.members[worst] = set.members[--set.count];
        set.members[set.count] = 0;
    }
    return set;
}

void plan_resume(struct plan *plan) {
    const struct metadata_partition *p = NULL;
    while (plan->count < plan->max && (p = metadata_partition_next(plan->m, p ? p->id : 0))) {
        const struct replica_record *r = &p->record;
        if (!r->learners.count || r->activating || !plan->may(plan->ctx, p))
            continue;
        bool changes_site = !metadata_set_at_home(plan->m, &r->current);
        struct placement_step *s = &plan->out[plan->count++];
        *s = (struct placement_step){.type = PLACEMENT_SET, .partition = p->id};
        s->reason = changes_site ? PLACEMENT_SITE : PLACEMENT_RESUME;
        s->to = r->learners.members[0];
        if (!changes_site)
            s->set = beside_learners(plan, p);
        for (uint32_t i = 0; i < r->learners.count; i++)
            s->set.members[s->set.count++] = r->learners.members[i];
        for (uint32_t i = 0; i < r->current.count; i++)
            if (!replica_set_has(&s->set, r->current.members[i]))
                placement_count_replica(plan->v, plan->m, r->current.members[i], -1);
    }
}
