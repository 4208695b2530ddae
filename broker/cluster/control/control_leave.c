// SPDX-License-Identifier: Apache-2.0
/*
 * Shards that are about to stop (an upgrade, a restart). Their leaderships are moved to other replicas
 * first, so that no failover is needed.
 *
 * A shard repeats LEAVING until it leads no partition, or has to stop. Until then, it gets no new
 * leaderships.
 */
#include "cluster/control/control_private.h"

bool control_leaving(const struct control *c, member_t member) {
    for (size_t i = 0; i < c->leaving_count; i++)
        if (c->leaving[i].member == member)
            return true;
    return false;
}

size_t control_vacate(struct control *c, member_t member, usec_t now, struct control_effects *fx) {
    size_t leads = 0;
    struct watch *w, *next;
    HASH_ITER(hh, c->watches, w, next) {
        const struct metadata_partition *p = control_partition(c, w);
        if (!c->running || p->record.leader != member)
            continue;
        leads++;
        if (w->op && w->op->stage == STAGE_LEARN && change_best(c, p, member))
            change_suspend(c, w->op, "the leader is about to restart", now, fx);
        if (!w->op && control_led(w, p) && !p->record.activating)
            move_start(c, w, change_best(c, p, member), "the leader is about to restart", now, fx);
    }
    return leads;
}

void leave_requested(struct control *c, member_t member, usec_t now, struct control_effects *fx) {
    size_t i = 0;
    while (i < c->leaving_count && c->leaving[i].member != member)
        i++;
    if (i == CONTROL_LEAVING_MAX)
        return; /* it repeats LEAVING */
    if (i == c->leaving_count) {
        c->leaving[c->leaving_count++].member = member;
        control_log(c, fx, LOG_DEBUG, "node %s: a shard is about to stop, moving its leaders",
                    control_node(c, member));
    }
    c->leaving[i].until = now + CONTROL_LEAVING_US;
    c->vacate_wanted = true;
}

void leave_pump(struct control *c, usec_t now, struct control_effects *fx) {
    for (size_t i = 0; i < c->leaving_count;) {
        if (now >= c->leaving[i].until) {
            c->leaving[i] = c->leaving[--c->leaving_count];
            c->plan_wanted = true;
        } else if (c->vacate_wanted) {
            control_vacate(c, c->leaving[i++].member, now, fx);
        } else {
            i++;
        }
    }
    c->vacate_wanted = false;
}
