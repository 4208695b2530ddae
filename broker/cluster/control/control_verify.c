// SPDX-License-Identifier: Apache-2.0
/* What holds in the control between two events. */
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "cluster/control/control_private.h"

/* ---- counters and lists ---- */

static void verify_op_counts(const struct control *c) {
    size_t ops = 0, moves = 0, changes = 0, waiting = 0, failovers = 0;
    for (const struct op *op = c->ops; op; op = op->next) {
        CHECK(op->watch->op == op);
        ops++;
        moves += op->kind == OP_MOVE;
        changes += op->kind == OP_CHANGE;
        waiting += op->waits;
        failovers += op->failover;
    }
    CHECK(c->ops_count == ops && c->failovers == failovers);
    CHECK(c->moves == moves && c->changes == changes && c->waiting_changes == waiting);
}

static void verify_watch_counts(const struct control *c) {
    size_t ops = 0, queued = 0, active = 0, blocked = 0;
    for (const struct watch *w = c->watches; w; w = w->hh.next) {
        ops += w->op != NULL;
        queued += w->queued;
        active += w->active;
        blocked += w->blocked;
    }
    CHECK(c->ops_count == ops && c->queue_count == queued && (size_t)c->blocked == blocked);
    for (const struct watch *w = c->queue; w; w = w->next, queued--)
        CHECK(w->queued);
    for (const struct watch *w = c->active; w; w = w->active_next, active--)
        CHECK(w->active);
    CHECK(queued == 0 && active == 0);
    CHECK(HASH_COUNT(c->watches) == (c->running ? metadata_partitions_count(c->m) : 0));
}

static void verify_leader_counts(const struct control *c) {
    size_t ids = metadata_nodes_count(c->m) + 1;
    struct {
        uint64_t leaders, load;
    } *sums = xcalloc(ids, sizeof *sums);
    for (const struct watch *w = c->watches; w; w = w->hh.next) {
        const struct metadata_node *node = metadata_node_of(c->m, w->leader, NULL);
        uint32_t id = node ? node->id : 0;
        sums[id].leaders++;
        sums[id].load += w->load;
    }
    for (size_t id = 1; id < ids; id++)
        CHECK(c->leaders[id] == sums[id].leaders && c->loads[id] == sums[id].load);
    free(sums);
}

/* ---- the phases of a partition ---- */

/* Nothing is known that ends this leader's epoch. */
static void verify_leader_stands(const struct control *c, const struct watch *w,
                                 const struct replica_record *r) {
    enum detector_health health = detector_member(c->d, r->leader);
    CHECK(metadata_node_of(c->m, r->leader, NULL));
    CHECK(health != DETECTOR_DEAD && health != DETECTOR_GONE);
    CHECK(w->cannot_epoch != r->epoch);
    CHECK(w->promise_seen <= r->epoch);
}

/* The deadline wakes an operation. */
static void verify_op(const struct control *c, const struct op *op, const struct replica_record *r) {
    CHECK(op->deadline >= op->started_at && op->deadline != USEC_NEVER);
    CHECK(op->base_version == r->version);
    switch (op->stage) {
    case STAGE_HOLD:
        CHECK(op->kind == OP_MOVE && !r->activating && replica_set_has(&r->current, op->target));
        break;
    case STAGE_LEARN: /* This deadline is minutes away, and no failover starts meanwhile. */
        CHECK(op->kind == OP_CHANGE && !r->activating);
        verify_leader_stands(c, op->watch, r);
        break;
    case STAGE_SEAL:
        CHECK(op->epoch > r->epoch && op->votes_count > 0);
        break;
    case STAGE_COMMIT: /* The record is proposed, or waits for the end of the turn. */
        CHECK(op->tag || c->ready_count);
        break;
    }
}

/* No timer looks at this partition. So it needs nothing, or the event that it waits for is still to come. */
static void verify_asleep(const struct control *c, const struct watch *w,
                          const struct metadata_partition *p) {
    const struct replica_record *r = &p->record;
    if (w->quarantined) /* A release changes the record. */
        return;
    if (w->blocked) { /* A member returns, or its disk is replaced. */
        CHECK(!seal_possible(c, r));
        return;
    }
    verify_leader_stands(c, w, r);
    CHECK(control_led(w, p) && replica_set_has(&r->current, r->leader));
    CHECK(!r->activating && !r->learners.count);
    CHECK(!w->mended && !w->heir && !p->crashes);
    CHECK(!seal_by_half(c, r));
}

static void verify_watch(const struct control *c, const struct watch *w) {
    const struct metadata_partition *p = control_partition(c, w);
    CHECK(p && w->version == p->record.version && w->epoch == p->record.epoch);
    CHECK(w->quarantined == metadata_quarantined(p));
    CHECK(w->led_epoch <= w->epoch && w->cannot_epoch <= w->epoch);
    CHECK(w->op || w->leader == p->record.leader);
    for (const struct lost_promise *lost = w->lost_promises; lost; lost = lost->next)
        CHECK(lost->version == w->version); /* The next version restores the promise. */
    if (w->op)
        verify_op(c, w->op, &p->record);
    else if (!w->active) /* The sweep wakes an active partition. */
        verify_asleep(c, w, p);
}

void control_verify(const struct control *c) {
    verify_op_counts(c);
    verify_watch_counts(c);
    verify_leader_counts(c);
    for (const struct watch *w = c->watches; w; w = w->hh.next)
        verify_watch(c, w);
}
