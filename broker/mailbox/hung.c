// SPDX-License-Identifier: Apache-2.0
#include "mailbox/hung.h"

#include <utlist.h>

static const struct mailbox_settings *settings_of(const struct queue *q) {
    return &q->dispatcher->ledger->settings;
}

static usec_t after_ack_timeout(const struct queue *q) {
    return time_after(q->dispatcher->now, settings_of(q)->ack_timeout);
}

static void review_soon(struct queue *q) {
    q->dirty = true;
    q->dispatcher->work = true;
}

/* ---- the gateway ---- */

static void report(const struct consumer *c, enum health_news news) {
    if (!c->role.relays_health)
        return;
    struct mailbox_effect *e = effect_add(c->queue->dispatcher->fx, MAILBOX_HEALTH);
    e->health.consumer = c->id;
    e->health.gateway = c->place.gateway;
    e->health.subscription = c->queue->name;
    e->health.news = news;
}

static void permit_ask(struct consumer *c) {
    if (c->health.permit != PERMIT_NONE || !c->askable)
        return;
    if (c->role.shares_permit) {
        c->health.permit = PERMIT_ASKED;
        report(c, HEALTH_PERMIT_WANTED);
    } else {
        c->health.permit = PERMIT_GRANTED;
        c->health.permit_until = USEC_NEVER;
        c->announced = false;
    }
}

static void permit_return(struct consumer *c) {
    if (c->health.permit != PERMIT_NONE && c->role.shares_permit)
        report(c, HEALTH_PERMIT_RETURNED);
    c->health.permit = PERMIT_NONE;
}

static void on_permit_granted(struct consumer *c) {
    if (c->health.permit == PERMIT_NONE)
        report(c, HEALTH_PERMIT_RETURNED);
    if (c->health.permit != PERMIT_ASKED)
        return;
    c->health.permit = PERMIT_GRANTED;
    c->health.permit_until = after_ack_timeout(c->queue);
    c->announced = false;
    review_soon(c->queue);
}

/* ---- hung and healthy ---- */

static void count_healthy(struct consumer *c) {
    struct queue *q = c->queue;
    bool healthy = c->health.offered_credit && !c->health.hung && !c->role.passive;
    if (healthy == c->health.healthy)
        return;
    c->health.healthy = healthy;
    q->health.healthy_count += healthy ? 1 : -1;
    if (q->health.hung)
        review_soon(q);
}

static void set_resting(struct consumer *c, bool rests) {
    if (c->health.rests == rests)
        return;
    c->health.rests = rests;
    c->queue->reason = WAIT_NOTHING; /* so that the gateways get READY */
    asking_reset(c);
    consumer_reorder(c);
    if (consumer_served(c))
        asking_invite(c);
}

static void set_hung(struct consumer *c, bool hung) {
    struct queue *q = c->queue;
    if (hung)
        c->health.probe_at = after_ack_timeout(q);
    if (c->health.hung == hung || c->role.passive)
        return;
    c->health.hung = hung;
    if (hung) {
        DL_APPEND2(q->health.hung, c, health.prev, health.next);
    } else {
        DL_DELETE2(q->health.hung, c, health.prev, health.next);
        permit_return(c);
        set_resting(c, false);
    }
    if (has_many_consumers(q)) /* the gateway may have passed this consumer over */
        q->reason = WAIT_NOTHING;
    count_healthy(c);
    review_soon(q);
}

void hung_attached(struct consumer *c, bool known) {
    c->health.permit = PERMIT_NONE;
    if (c->role.passive)
        hung_forget(c);
    else if (c->role.hung || (known && c->role.relays_health))
        set_hung(c, c->role.hung);
    else if (c->health.hung)
        report(c, HEALTH_HUNG);
}

void hung_credit_offered(struct consumer *c) {
    c->health.offered_credit = true;
    count_healthy(c);
}

void hung_forget(struct consumer *c) {
    if (c->health.hung)
        DL_DELETE2(c->queue->health.hung, c, health.prev, health.next);
    c->health.hung = c->health.rests = c->health.offered_credit = false;
    count_healthy(c);
}

void hung_lease_ran_out(struct consumer *c) {
    if (!c->askable) /* a lost consumer could not settle */
        return;
    if (!c->health.hung)
        report(c, HEALTH_HUNG);
    set_hung(c, true);
}

/* A library extends leases and releases waiting messages even while its program hangs. */
void hung_settled(struct consumer *c, const struct mailbox_settlement *item) {
    if (!c->health.hung || item->kind == SETTLE_EXTEND)
        return;
    if (item->kind == SETTLE_RELEASE && (item->unseen || item->stalled))
        return;
    report(c, HEALTH_SETTLED);
    set_hung(c, false);
}

void mailbox_health(struct mailbox *m, const struct consumer_id *consumer, const char *subscription,
                    enum health_news news, usec_t now, struct mailbox_effects *fx) {
    struct dispatcher *d = dispatcher_at(m, now, fx);
    const struct queue *q = d ? queue_find(d, subscription) : NULL;
    struct consumer *c = q ? consumer_find(q, consumer) : NULL;
    if (!c)
        return;
    if (news == HEALTH_PERMIT_GRANTED)
        on_permit_granted(c);
    else if (news == HEALTH_HUNG || news == HEALTH_SETTLED)
        set_hung(c, news == HEALTH_HUNG);
    dispatch_all(d);
}

/* ---- rests ---- */

static bool should_rest(const struct consumer *c) {
    const struct queue *q = c->queue;
    if (!q->health.healthy_count)
        return false;
    /* Beside earlier releases, partition 0 may not know that its active consumer is hung. */
    if (settings_of(q)->dispatch == DISPATCH_EXCLUSIVE && q->dispatcher->mailbox->options.partition != 0)
        return c->role.relays_health && has_level(q->dispatcher, LEVEL_RESILIENCE);
    return true;
}

static bool probe_is_due(const struct consumer *c) {
    const struct mailbox_settings *s = settings_of(c->queue);
    if (s->dispatch == DISPATCH_EXCLUSIVE || s->max_deliveries == 1)
        return false;
    return c->health.rests && !c->unsettled && c->health.probe_at <= c->queue->dispatcher->now;
}

bool hung_awaits_probe(const struct consumer *c) {
    return c->health.rests && c->health.permit == PERMIT_GRANTED;
}

static bool may_keep_unused_permit(const struct consumer *c) {
    const struct queue *q = c->queue;
    if (c->health.permit_until <= q->dispatcher->now)
        return false;
    if (c->health.rests)
        return probe_is_due(c);
    return q->counts[MESSAGE_READY] || q->counts[MESSAGE_BLOCKED];
}

static void review_permit(struct consumer *c) {
    uint64_t at_risk = c->health.rests ? c->unsettled : c->health.last_attempts;
    if (c->health.permit == PERMIT_USED && !at_risk) {
        c->health.probe_at = after_ack_timeout(c->queue);
        report(c, HEALTH_PERMIT_SPENT);
        c->health.permit = PERMIT_NONE;
    }
    if (c->health.permit == PERMIT_GRANTED && !may_keep_unused_permit(c))
        permit_return(c);
    /* An idle partition leaves the permit to the others. */
    if (probe_is_due(c) && (c->queue->counts[MESSAGE_READY] || !c->role.shares_permit))
        permit_ask(c);
}

void hung_review(struct queue *q) {
    struct dispatcher *d = q->dispatcher;
    usec_t next = USEC_NEVER;
    for (struct consumer *c = q->health.hung; c; c = c->health.next) {
        set_resting(c, should_rest(c));
        review_permit(c);
        if (hung_awaits_probe(c))
            asking_invite(c);
        else if (c->health.rests && c->credit)
            credit_back(c);
        usec_t at = c->health.permit == PERMIT_GRANTED ? c->health.permit_until : c->health.probe_at;
        if (at > d->now && at < next)
            next = at;
    }
    if (next == USEC_NEVER)
        heap_remove(&d->timers, &q->health.timer);
    else
        heap_put(&d->timers, &q->health.timer, next);
}

/* A gateway skips the consumers that it knows to be hung. One of an earlier release might ask only those. */
bool hung_must_ask_all(const struct queue *q) {
    for (const struct consumer *c = q->health.hung; c; c = c->health.next)
        if (!c->health.rests || !c->role.relays_health)
            return true;
    return false;
}

/* ---- messages that have an attempt to spare ---- */

bool is_last_attempt(const struct queue *q, const struct returned *history) {
    uint32_t most = settings_of(q)->max_deliveries;
    return most && history->attempts + 1 >= most;
}

static bool find_spare_of(struct queue *q, uint32_t priority, bool for_probe, struct range *r,
                          struct returned *history) {
    struct ready_level *level = &q->levels[priority];
    uint64_t *from = for_probe ? &level->probe_from : &level->spare_from;
    const struct range *found;
    if (level->spare_limit != settings_of(q)->max_deliveries)
        level->spare_from = 0;
    level->spare_limit = settings_of(q)->max_deliveries;
    while (level->count && (found = ranges_find(&q->messages, *from, ready_kind(priority)))) {
        *r = *found;
        if (r->first < *from)
            r->first = *from;
        r->end = returned_run(q->subscription, r->first, r->end, history);
        if (!is_last_attempt(q, history))
            return true;
        *from = r->end;
    }
    return false;
}

/* Like next_ready, but passes messages on their last attempt, and drops expired ones. */
static bool next_spare(struct queue *q, bool for_probe, struct range *r, const struct stored_batch **b,
                       struct returned *history) {
    struct dispatcher *d = q->dispatcher;
    int priority = (int)settings_of(q)->priorities;
    while (priority >= 0 && !turn_is_full(d)) {
        if (!find_spare_of(q, (uint32_t)priority, for_probe, r, history)) {
            priority--;
            continue;
        }
        *b = batches_at(&d->ledger->batches, r->first);
        if (r->end > batch_end(*b))
            r->end = batch_end(*b);
        dispatch_batch(q, *b, r->first);
        if (!expiry_reached(q, *b, r))
            return !retries_full(q, history);
        messages_drop(q, r, DEAD_LETTER_EXPIRED);
        d->steps++;
    }
    return false;
}

/* ---- probes ---- */

static bool next_probe(struct queue *q, struct range *r, const struct stored_batch **b,
                       struct returned *history) {
    if (!ledger_by_key(q->dispatcher->ledger))
        return next_spare(q, true, r, b, history);
    if (!keys_next_free(q, r, b, history) || r->first < level_of(q, r)->probe_from)
        return false;
    return !is_last_attempt(q, history) && !expiry_reached(q, *b, r) && !retries_full(q, history);
}

/* Whether a consumer of a higher priority has room for the next message. */
static bool is_outranked(const struct consumer *c) {
    if (!c->queue->ranked)
        return false;
    const struct consumer *next = next_consumer(c->queue);
    if (next && next->role.priority > c->role.priority)
        return true;
    return credit_expected(c->queue, c->role.priority);
}

void hung_send_probes(struct queue *q) {
    const struct stored_batch *b;
    struct returned history;
    struct range r;
    for (struct consumer *c = q->health.hung; c; c = c->health.next) {
        if (!hung_awaits_probe(c) || !c->credit || c->eligible_after > q->dispatcher->proposals.committed)
            continue;
        if (!next_probe(q, &r, &b, &history))
            return;
        if (is_outranked(c))
            continue;
        if (!credit_allows(c, 1)) {
            asking_invite(c);
            continue;
        }
        r.end = r.first + 1;
        level_of(q, &r)->probe_from = r.end;
        c->health.permit = PERMIT_USED;
        deliver(c, b, &r, &history);
        if (c->credit)
            credit_back(c);
    }
}

/* ---- last attempts ---- */

/* Uses the consumer's permit for a last attempt. If the permit or credit is missing, asks for that. */
static bool take_last_attempt(struct consumer *c) {
    if (c->health.last_attempts || !consumer_served(c))
        return false;
    permit_ask(c);
    if (c->health.permit != PERMIT_GRANTED)
        return false;
    if (!consumer_eligible(c) || !credit_allows(c, 1)) {
        asking_invite(c);
        return false;
    }
    c->health.permit = PERMIT_USED;
    return true;
}

struct consumer *hung_assign_last_attempt(struct consumer *c, bool or_other) {
    const struct queue *q = c->queue;
    if (take_last_attempt(c))
        return c;
    if (!or_other)
        return NULL;
    for (c = q->draining; c; c = c->drain_next)
        if (c->role.passive && consumer_eligible(c) && credit_allows(c, 1))
            return c;
    for (c = q->health.hung; c; c = c->health.next)
        if (take_last_attempt(c))
            return c;
    return NULL;
}

enum wait_reason hung_correct_delivery(struct consumer **c, struct range *r, const struct stored_batch **b,
                                       struct returned *history) {
    struct queue *q = (*c)->queue;
    if (!(*c)->health.hung || !is_last_attempt(q, history))
        return WAIT_NOTHING;
    *c = hung_assign_last_attempt(*c, true);
    if (*c) {
        r->end = r->first + 1;
        return WAIT_NOTHING;
    }
    if (settings_of(q)->dispatch == DISPATCH_EXCLUSIVE || !next_spare(q, false, r, b, history))
        return WAIT_HUNG;
    *c = next_consumer(q);
    return *c ? WAIT_NOTHING : WAIT_CREDIT;
}
