// SPDX-License-Identifier: Apache-2.0
/*
 * Members that may have lost a promise, because their journal was damaged. The controller may have
 * counted that promise in a seal. If an older leader could now replicate to this member and count it
 * too, its commits would be lost with the seal's new record. So:
 *
 *   1. Discard what the member has granted to the current operation.
 *   2. Commit a new version of the partition's record. It makes all pending proposals stale.
 *   3. Send the member the current epoch. No decision relies on its earlier promises any more.
 *
 * A model with lost promises shows that steps 1 and 2 are both needed to keep committed entries.
 */
#include <stdlib.h>

#include "base/xalloc.h"
#include "cluster/control/control_private.h"

void restore_lost_promise(struct control *c, struct watch *w, const struct control_report *r, usec_t now,
                          struct control_effects *fx) {
    const struct metadata_partition *p = control_partition(c, w);
    if (!metadata_holds(&p->record, r->from))
        return; /* it has to delete its data anyway */
    struct lost_promise *f = w->lost_promises;
    while (f && f->member != r->from)
        f = f->next;
    if (!f) {
        f = xcalloc(1, sizeof *f);
        f->next = w->lost_promises;
        w->lost_promises = f;
    }
    *f = (struct lost_promise){r->from, r->epoch, p->record.version, f->next};
    for (uint32_t i = 0; w->op && i < w->op->votes_count; i++)
        if (w->op->votes[i].member == r->from)
            w->op->votes[i].granted = false;
    /* propose the same learners, which gives the record a new version */
    if (!w->proposed_at || now >= w->proposed_at + CONTROL_PROPOSE_US)
        change_propose_learners(c, w, &p->record.learners, now, fx);
}

void restore_promise_all(struct watch *w, const struct metadata_partition *p, struct control_effects *fx) {
    for (struct lost_promise **at = &w->lost_promises, *f; (f = *at);) {
        if (f->version >= p->record.version) {
            at = &f->next;
            continue;
        }
        struct control_effect *e = control_effect_add(fx, CONTROL_SEND_RESTORE_PROMISE, f->member, p->id);
        e->restore_promise.epoch = p->record.epoch;
        e->restore_promise.damage = f->damage;
        *at = f->next;
        free(f);
    }
}

void restore_promise_free(struct watch *w) {
    while (w->lost_promises) {
        struct lost_promise *f = w->lost_promises;
        w->lost_promises = f->next;
        free(f);
    }
}
