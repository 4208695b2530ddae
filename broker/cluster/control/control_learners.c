// SPDX-License-Identifier: Apache-2.0
/*
 * Learners outlast the operation that chose them, because a learner that leaves the record deletes what it
 * has copied. They stay through a change of the leader or of the controller, and through a restart of their
 * own. The next plan finds them in the record, and resumes the change (placement.c).
 */
#include "cluster/control/control_private.h"

enum {
    WORTH_WAITING_US =
        2000000, /* a copy that has run for less starts again elsewhere if its learner is down */
    ABSENCE_US_MAX = 120000000
};

static bool all_usable(const struct control *c, const struct replica_set *set) {
    for (uint32_t i = 0; i < set->count; i++)
        if (!control_usable(c, set->members[i]))
            return false;
    return true;
}

bool learners_stay(const struct control *c, struct watch *w, usec_t now) {
    const struct metadata_partition *p = control_partition(c, w);
    const struct replica_set *learners = &p->record.learners;
    if (w->learners_dismissed || control_volatile(c, p) || !metadata_set_at_home(c->m, learners))
        return false;
    for (uint32_t i = 0; i < learners->count; i++) {
        const struct metadata_node *n = metadata_node_of(c->m, learners->members[i], NULL);
        if (!n || n->state != NODE_ALIVE)
            return false;
    }
    if (!w->learners_up_at || all_usable(c, learners))
        w->learners_up_at = now;
    usec_t absence = now - w->learners_up_at;
    return absence <= c->options.rebuild_grace && absence <= ABSENCE_US_MAX;
}

bool learners_may_resume(const struct control *c, struct watch *w, usec_t now) {
    return learners_stay(c, w, now) && all_usable(c, &control_partition(c, w)->record.learners);
}

bool learners_worth_keeping(const struct control *c, const struct op *op, usec_t now) {
    if (op->resumed || now - op->started_at >= WORTH_WAITING_US)
        return true;
    return all_usable(c, &control_partition(c, op->watch)->record.learners);
}
