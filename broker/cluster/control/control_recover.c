// SPDX-License-Identifier: Apache-2.0
/* `mailbox recover`: a partition continues with one replica. controller/core/requests/recovery.c chooses it.
 */
#include "cluster/control/control_private.h"
#include "cluster/liveness/faults.h"

bool control_cannot_elect(struct control *c, const struct metadata_partition *p, usec_t now) {
    const struct watch *w = watch_of(c, p->id);
    const struct op *op = w ? w->op : NULL;
    if (!seal_possible(c, &p->record))
        return true;
    bool is_led = w && control_led(w, p) && control_usable(c, p->record.leader);
    if (!is_led && faults_halt(&c->usage, c->d, p))
        return true;
    if (!op || op->stage != STAGE_SEAL)
        return false;
    uint32_t damaged = 0;
    for (uint32_t i = 0; i < op->votes_count; i++)
        damaged += op->votes[i].damaged;
    return damaged == op->votes_count || now - op->started_at >= CONTROL_RECOVER_US;
}

void control_recover(struct control *c, const struct metadata_partition *p, member_t copy, usec_t now,
                     struct control_effects *fx) {
    struct watch *w = watch_of(c, p->id);
    if (!w)
        return;
    if (w->op)
        op_end(c, w->op);
    struct op *op = op_begin(c, w, OP_RECOVER, "recovered by an operator who accepted data loss", now);
    op->target = copy;
    seal_start(c, op, now, fx);
}
