// SPDX-License-Identifier: Apache-2.0
/* Finds a consumer, and keeps its place among those that can get messages. */
#include "mailbox/queue/keys.h"
#include "mailbox/queue/layer.h"

struct consumer *consumer_find(const struct queue *q, const struct consumer_id *id) {
    struct consumer *c;
    HASH_FIND(hh, q->consumers, id->bytes, sizeof id->bytes, c);
    return c;
}

struct consumer *consumer_at(struct dispatcher *d, const struct consumer_id *id, const char *subscription) {
    const struct queue *q = d ? queue_find(d, subscription) : NULL;
    return q ? consumer_find(q, id) : NULL;
}

bool queue_is_exclusive(const struct queue *q) {
    return q->dispatcher->ledger->settings.dispatch == DISPATCH_EXCLUSIVE;
}

bool queue_is_in_partition_0(const struct queue *q) {
    return q->dispatcher->mailbox->options.partition == 0;
}

/* Exclusive: only the first consumer gets messages. Other partitions wait until partition 0 has chosen it. */
bool consumer_served(const struct consumer *c) {
    const struct queue *q = c->queue;
    if (c->role.passive)
        return c->drains > 0;
    if (c->health.rests)
        return false;
    if (!queue_is_exclusive(q) || (MUTATED(exclusive_forgotten) && q->subscription->returned.total))
        return true;
    return q->attached == c && (queue_is_in_partition_0(q) || c->choice || MUTATED(choice_not_awaited));
}

bool consumer_is_lost(const struct consumer *c) {
    return c->timer.place != 0;
}

bool consumer_eligible(const struct consumer *c) {
    if (c->isolation.paused && !c->role.passive) /* also in a drain, by which a gateway takes credit back */
        return false;
    return c->credit && !consumer_is_lost(c) &&
           c->eligible_after <= c->queue->dispatcher->proposals.committed && consumer_served(c);
}

struct mailbox_effect *credit_return(struct consumer *c) {
    struct mailbox_effect *e = effect_add(c->queue->dispatcher->fx, MAILBOX_CREDIT_BACK);
    e->credit_back.consumer = c->id;
    e->credit_back.gateway = c->place.gateway;
    e->credit_back.subscription = c->queue->name;
    e->credit_back.credit = c->credit;
    e->credit_back.connection = c->place.connection;
    c->credit = 0;
    asking_reset(c);
    consumer_reorder(c);
    return e;
}

void credit_back(struct consumer *c) {
    credit_return(c);
}

void consumer_reorder(struct consumer *c) {
    asking_update(c);
    keys_watch(c);
    rotation_place(c, consumer_eligible(c));
}

void consumer_set_resting(struct consumer *c, bool rests) {
    if (c->health.rests == rests)
        return;
    c->health.rests = rests;
    c->queue->ready_sent = false;
    asking_reset(c);
    consumer_reorder(c);
    if (consumer_served(c))
        asking_invite(c);
}
