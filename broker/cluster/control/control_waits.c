// SPDX-License-Identifier: Apache-2.0
/*
 * Changes of replicas whose learner waits for room. Such a change has no deadline, and does not count toward
 * the limit of concurrent changes. It is cancelled when it is no longer wanted, or another node has room.
 */
#include "cluster/control/control_private.h"
#include "cluster/placement/claims.h"

enum { UNCOUNTED_MAX = CONTROL_SEALS_MAX / 2 }; /* failovers need operations too */

/* Returns 0 if no learner waits. */
static member_t waiting_learner(const struct control *c, const struct op *op) {
    const struct metadata_partition *p = control_partition(c, op->watch);
    const struct replica_set *learners = &p->record.learners;
    for (uint32_t i = 0; op->stage == STAGE_LEARN && i < learners->count; i++)
        if (usage_waits(&c->usage, learners->members[i], p->id))
            return learners->members[i];
    return 0;
}

/* A node may have come back meanwhile, or fewer replicas may be configured. */
static bool has_all_replicas(const struct control *c, const struct op *op) {
    const struct metadata_partition *p = control_partition(c, op->watch);
    const struct replica_set *set = &p->record.current;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct metadata_node *n = metadata_node_of(c->m, set->members[i], NULL);
        if (!n || !control_may_receive(c, n))
            return false;
    }
    return set->count >= metadata_replicas(c->m, &metadata_mailbox(c->m, p->mailbox)->settings);
}

static bool is_on_node(const struct control *c, const struct replica_set *set,
                       const struct metadata_node *n) {
    for (uint32_t i = 0; i < set->count; i++)
        if (metadata_node_of(c->m, set->members[i], NULL) == n)
            return true;
    return false;
}

static bool holds(const struct control *c, const struct op *op, const struct node_info *n) {
    const struct metadata_partition *p = control_partition(c, op->watch);
    struct disk_usage disk = usage_node_disk(&c->usage, n);
    struct memory_usage memory = usage_node_memory(&c->usage, n);
    return usage_holds(&disk, &memory, usage_of(&c->usage, p->id), claim_of(&c->usage, c->m, p, n));
}

static bool fits_elsewhere(const struct control *c, const struct op *op) {
    for (size_t i = 0; i < metadata_nodes_count(c->m); i++) {
        const struct metadata_node *n = metadata_node_at(c->m, i);
        if (metadata_is_away(c->m, n) || !control_may_receive(c, n))
            continue;
        bool is_measured = usage_node_disk(&c->usage, &n->info).reserve;
        if (!is_on_node(c, &op->set, n) && is_measured && holds(c, op, &n->info))
            return true;
    }
    return false;
}

static bool is_wanted(const struct control *c, const struct op *op, member_t learner) {
    enum placement_reason reason = op->step.reason;
    const struct metadata_node *n = metadata_node_of(c->m, learner, NULL);
    if (!n || n->state != NODE_ALIVE)
        return false;
    if (reason == PLACEMENT_SITE)
        return true;
    bool repairs = (reason == PLACEMENT_REPAIR || reason == PLACEMENT_RESUME) && !has_all_replicas(c, op);
    if (reason == PLACEMENT_REPAIR && !repairs)
        return false;
    if (holds(c, op, &n->info))
        return true; /* the next plan could choose the same node again */
    return repairs && !fits_elsewhere(c, op);
}

void control_review_waits(struct control *c, usec_t now, struct control_effects *fx) {
    struct op *op, *next;
    DL_FOREACH_SAFE(c->ops, op, next) {
        member_t learner = waiting_learner(c, op);
        c->waiting_changes -= op->waits;
        op->waits = learner && c->waiting_changes < UNCOUNTED_MAX;
        c->waiting_changes += op->waits;
        if (!learner)
            continue;
        op->deadline = now + CONTROL_LEARN_US;
        if (!is_wanted(c, op, learner))
            change_cancel(c, op, "a new replica has no room", now, fx);
    }
}
