// SPDX-License-Identifier: Apache-2.0
/* The beginning and the end of an operation on a partition, and the counts that limit operations. */
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "cluster/control/control_private.h"

struct op *op_begin(struct control *c, struct watch *w, enum op_kind kind, const char *why, usec_t now) {
    CHECK(!w->op);
    struct op *op = xcalloc(1, sizeof *op);
    op->watch = w;
    op->kind = kind;
    op->why = why;
    op->from = control_partition(c, w)->record.leader;
    op->failover = kind == OP_SEAL && !control_usable(c, op->from);
    op->save = (kind == OP_MOVE || kind == OP_CHANGE) && control_volatile(c, control_partition(c, w));
    op->started_at = now;
    op->cancel_at = kind == OP_SEAL ? USEC_NEVER : now + control_wait(c, CONTROL_PLANNED_US);
    w->op = op;
    DL_APPEND(c->ops, op);
    c->ops_count++;
    c->moves += kind == OP_MOVE;
    c->changes += kind == OP_CHANGE;
    c->failovers += op->failover;
    return op;
}

void op_end(struct control *c, struct op *op) {
    struct watch *w = op->watch;
    const struct metadata_partition *p = control_partition(c, w);
    w->op = NULL;
    pace_ended(c, op);
    watch_activate(c, w);
    DL_DELETE(c->ops, op);
    c->ops_count--;
    c->moves -= op->kind == OP_MOVE;
    c->changes -= op->kind == OP_CHANGE;
    c->waiting_changes -= op->waits;
    c->failovers -= op->failover;
    c->vacate_wanted = true;
    if (p)
        control_count_leader(c, w, p->record.leader);
    free(op);
}
