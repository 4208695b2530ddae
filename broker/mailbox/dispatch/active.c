// SPDX-License-Identifier: Apache-2.0
/* Exclusive dispatch: chooses the active consumer, and replaces it. Also answers drains. */
#include <utlist.h>

#include "mailbox/dispatch/layer.h"

enum {
    CHOICE_BITS = 32 /* counter of a leader's choices; the bits above are its epoch */
};

void active_choose(struct consumer *c) {
    struct queue *q = c->queue;
    struct consumer *first = q->attached;
    if (first == c || c->role.passive)
        return;
    DL_DELETE(q->attached, c);
    DL_PREPEND(q->attached, c);
    first->choice = 0;
    first->holder_roles &= (uint8_t)~HOLDER_ACTIVE; /* the next entry with this role takes it away */
    if (first->credit && !first->role.passive)
        credit_back(first);
    consumer_reorder(first);
    consumer_reorder(c);
}

void active_report(const struct consumer *c, enum mailbox_effect_type type) {
    struct mailbox_effect *e = effect_add(c->queue->dispatcher->fx, type);
    e->active.consumer = c->id;
    e->active.gateway = c->place.gateway;
    e->active.subscription = c->queue->name;
    e->active.choice = c->choice;
}

static bool is_better_standby(const struct consumer *c, const struct consumer *than) {
    if (health_rule(c)->rank != health_rule(than)->rank)
        return health_rule(c)->rank < health_rule(than)->rank;
    return c->role.priority > than->role.priority;
}

/* The connected consumer of the highest priority that has waited longest, other than the first; or NULL.
 * Unwell consumers come last. */
static struct consumer *standby(const struct queue *q) {
    struct consumer *best = NULL;
    for (struct consumer *c = q->attached->next; c; c = c->next)
        if (!c->role.passive && !consumer_is_lost(c) && (!best || is_better_standby(c, best)))
            best = c;
    return best;
}

bool active_pass_on(struct queue *q) {
    struct consumer *first = q->attached, *next = standby(q);
    if (!next)
        return false;
    active_choose(next);
    DL_DELETE(q->attached, first);
    DL_APPEND(q->attached, first);
    q->handover = q->dirty = true;
    q->ready_sent = false;
    return true;
}

static void skip_resting(struct queue *q) {
    const struct consumer *next = q->attached->health.rests ? standby(q) : NULL;
    if (!next || health_rule(next)->rank >= health_rule(q->attached)->rank)
        return;
    if (q->attached->choice)
        effect_notice(q->dispatcher, NOTICE_REPLACED, 0);
    active_pass_on(q);
}

/* "An exclusive mailbox has one active consumer": partition 0 chooses it for all partitions. Its HOLDER entry
 * is committed first, so that the next leader of partition 0 does not choose another one. */
void choose_active(struct queue *q) {
    struct dispatcher *d = q->dispatcher;
    if (!queue_is_exclusive(q) || !queue_is_in_partition_0(q) || !q->attached || recovering(d))
        return;
    skip_resting(q);
    struct consumer *c = q->attached;
    if (consumer_is_lost(c) || c->role.passive || c->health.rests)
        return;
    holder_record(c);
    if (c->choice || c->eligible_after > d->proposals.committed)
        return;
    q->choice = q->choice ? q->choice + 1 : d->epoch << CHOICE_BITS;
    c->choice = q->choice;
    active_report(c, MAILBOX_ACTIVE);
}

/* A drain waits while messages are about to become deliverable, so that it finds a queue empty only if it is.
 */
void drains_answer(struct queue *q) {
    const struct dispatcher *d = q->dispatcher;
    const uint64_t *n = q->counts;
    struct consumer *c, *next;
    DL_FOREACH_SAFE2(q->draining, c, next, drain_next) {
        bool inherited = d->filling || n[MESSAGE_MAYBE_DELIVERED] || n[MESSAGE_UNCLAIMED];
        bool early =
            c->eligible_after > d->proposals.committed && (n[MESSAGE_READY] || n[MESSAGE_REQUEUEING]);
        bool behind = n[MESSAGE_READY] && wait_reason(q->wait) == STATE_NONE &&
                      (recovering(d) || n[MESSAGE_DROPPING] || n[MESSAGE_ACKING] ||
                       (d->ttl_timer.place && d->ttl_timer.key <= d->now));
        if (c->credit && !q->paused && (inherited || early || behind || q->wait == WAIT_TURN))
            continue;
        for (; c->drains; c->drains--) {
            struct mailbox_effect *e = credit_return(c);
            e->credit_back.drained = true;
            e->credit_back.ready = n[MESSAGE_READY];
        }
        DL_DELETE2(q->draining, c, drain_prev, drain_next);
        asking_after_drain(c);
    }
}
