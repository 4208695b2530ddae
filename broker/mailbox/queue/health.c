// SPDX-License-Identifier: Apache-2.0
#include "mailbox/queue/health.h"

#include <utlist.h>

#include "base/minmax.h"
#include "mailbox/queue/layer.h"

enum {
    ROW_MIN = 3,
    USUAL_UNIT = 256,
    USUAL_FADING = 32, /* the weight of one row in the mean */
    USUAL_FACTOR = 6,  /* by chance, about one row in 500 is longer */
    STUCK_US = 5000000,
    TRUSTED_FAILURES_MAX = 16,
    FAULT_KEPT_US = 30000000, /* after the last ack, so that a healthy worker can restart */
    AHEAD_LEAD = 8,
    LEAD_MAX = 2 * AHEAD_LEAD,
    TOLERATED_PACE = 3, /* so many failures for each one of the slowest consumer build no lead */
    FALSE_STARTS_MIN = 2,
    FALSE_START_PAUSE_US = 4000000,
    FALSE_STARTS_US = 60000000
};

/* ---- the state ---- */

static enum health_state state_by_facts(const struct consumer *c) {
    const struct consumer_health *h = &c->health;
    bool beside_healthy = c->queue->health.healthy_count > (h->state == IS_HEALTHY);
    if (c->role.passive)
        return IS_UNTRIED;
    bool is_unproven = c->queue->health.healthy_are_stuck && !h->row.is_own_fault && h->row.length;
    if (h->row.is_unusual && beside_healthy && is_unproven)
        return h->row.trusted < TRUSTED_FAILURES_MAX ? IS_FAILING : IS_AHEAD;
    if (h->row.is_unusual && beside_healthy)
        return IS_OUTLIER;
    if (h->lease_ran_out)
        return beside_healthy || c->queue->health.failers_count ? IS_DEMOTED : IS_HUNG;
    if (h->row.is_unusual && h->row.lead >= AHEAD_LEAD && !MUTATED(fast_failer_unchecked))
        return h->row.is_own_fault ? IS_OUTLIER : IS_AHEAD;
    if (h->row.is_unusual)
        return IS_FAILING;
    return h->offered_credit ? IS_HEALTHY : IS_UNTRIED;
}

static bool is_unwell(enum health_state state) {
    return state != IS_HEALTHY && state != IS_UNTRIED;
}

static void set_state(struct consumer *c, enum health_state to) {
    struct queue *q = c->queue;
    enum health_state from = c->health.state;
    if (from == to)
        return;
    if (is_unwell(to) && !is_unwell(from))
        DL_APPEND2(q->health.unwell, c, health.prev, health.next);
    if (is_unwell(from) && !is_unwell(to))
        DL_DELETE2(q->health.unwell, c, health.prev, health.next);
    q->health.healthy_count += (to == IS_HEALTHY) - (from == IS_HEALTHY);
    q->health.excused_count += health_rules[to].is_excused - health_rules[from].is_excused;
    c->health.state = to;
    if (!is_unwell(from) && !is_unwell(to))
        return;
    if (has_many_consumers(q)) /* the gateway may have passed this consumer over */
        q->ready_sent = false;
    consumer_reorder(c);
    q->dirty = q->dispatcher->work = true;
}

static void update_unwell(struct queue *q) {
    for (struct consumer *c = q->health.unwell; c; c = c->health.next)
        set_state(c, state_by_facts(c));
}

/* A consumer that hangs or is lost fails nothing more, so all others would stay ahead of it. */
static bool sets_pace(const struct consumer *c) {
    return c->health.is_failer && !consumer_is_lost(c);
}

/* Without a healthy consumer, leads count from the consumer that fails most slowly. That one has none. */
static void level_leads(struct queue *q) {
    uint32_t least = LEAD_MAX;
    bool are_all_at_fault = true;
    if (q->health.healthy_count || !q->health.failers_count)
        return;
    for (const struct consumer *c = q->health.unwell; c && least; c = c->health.next) {
        if (!sets_pace(c))
            continue;
        least = MIN(least, c->health.row.lead);
        are_all_at_fault &= c->health.row.is_own_fault;
    }
    bool keeps_faults = are_all_at_fault && q->dispatcher->now - q->health.acked_at < FAULT_KEPT_US;
    if (!least || keeps_faults)
        return;
    for (struct consumer *c = q->health.unwell; c; c = c->health.next) {
        struct failure_row *row = &c->health.row;
        if (!sets_pace(c))
            continue;
        row->is_own_fault &= !are_all_at_fault;
        if (!row->is_own_fault)
            row->lead -= MIN(row->lead, MAX(least, TOLERATED_PACE));
    }
    update_unwell(q);
}

/* Follows each change of a consumer's facts. */
static void update(struct consumer *c) {
    struct queue *q = c->queue;
    bool had_healthy = q->health.healthy_count, had_failers = q->health.failers_count;
    bool is_failer = c->health.row.is_unusual && !health_is_hung(c);
    q->health.failers_count += is_failer - c->health.is_failer;
    c->health.is_failer = is_failer;
    set_state(c, state_by_facts(c));
    if (had_healthy != (q->health.healthy_count > 0)) {
        /* An outage has ended, or a mended consumer is needed now. */
        for (struct consumer *other = q->health.unwell; other; other = other->health.next)
            other->health.row.probe_due = 0;
        update_unwell(q);
    } else if (had_failers != (q->health.failers_count > 0)) {
        update_unwell(q);
    }
    level_leads(q);
}

static uint32_t recent_false_starts(const struct queue *q) {
    bool is_recent = q->dispatcher->now - q->health.false_start_at < FALSE_STARTS_US;
    return is_recent ? q->health.false_starts : 0;
}

/* A newcomer stands for its predecessors only while they keep failing. It may just have had no job yet. */
uint32_t health_failures_shown(const struct consumer *c) {
    bool is_out_of_turn = c->health.state == IS_AHEAD && c->queue->health.healthy_count;
    if (c->health.state != IS_OUTLIER && !is_out_of_turn)
        return 0;
    return c->health.row.length ? c->health.row.length : recent_false_starts(c->queue);
}

/* A gateway skips the consumers that it knows to be hung. */
bool health_must_ask_all(const struct queue *q) {
    for (const struct consumer *c = q->health.unwell; c && !q->health.healthy_count; c = c->health.next)
        if (health_is_hung(c))
            return true;
    return false;
}

/* ---- dispatch ---- */

void health_wake_at(struct queue *q, usec_t time) {
    if (!q->health.timer.place || q->health.timer.key > time)
        heap_put(&q->dispatcher->timers, &q->health.timer, time);
}

void health_end_wait(struct queue *q) {
    q->health.stuck_since = 0;
    if (!q->health.healthy_are_stuck)
        return;
    q->health.healthy_are_stuck = false;
    update_unwell(q);
}

void health_review_wait(struct queue *q, bool messages_wait) {
    struct queue_health *all = &q->health;
    usec_t now = q->dispatcher->now;
    bool is_concerned = messages_wait && all->excused_count && all->healthy_count && !queue_is_exclusive(q);
    if (!is_concerned || all->healthy_are_stuck)
        return;
    if (!all->stuck_since)
        all->stuck_since = now;
    if (now < all->stuck_since + STUCK_US) {
        health_wake_at(q, all->stuck_since + STUCK_US);
        return;
    }
    all->healthy_are_stuck = true;
    update_unwell(q);
    health_wake_at(q, now + 1);
}

/* ---- leases ---- */

static void report(const struct consumer *c, enum health_news news) {
    struct mailbox_effect *e = effect_add(c->queue->dispatcher->fx, MAILBOX_HEALTH);
    e->health.consumer = c->id;
    e->health.gateway = c->place.gateway;
    e->health.subscription = c->queue->name;
    e->health.news = news;
}

void health_set_hung(struct consumer *c, bool hung) {
    if (health_is_hung(c) == hung || c->role.passive)
        return;
    c->health.lease_ran_out = hung;
    update(c);
    if (!hung)
        consumer_set_resting(c, false);
}

void health_lease_ran_out(struct consumer *c) {
    if (!c->askable) /* a lost consumer could not settle */
        return;
    if (!health_is_hung(c))
        report(c, HEALTH_HUNG);
    health_set_hung(c, true);
}

/* A library extends leases and releases waiting messages even while its program hangs. */
void health_settled(struct consumer *c, const struct mailbox_settlement *item) {
    if (!health_is_hung(c) || item->kind == SETTLE_EXTEND)
        return;
    if (item->kind == SETTLE_RELEASE && (item->unseen || item->stalled))
        return;
    report(c, HEALTH_SETTLED);
    health_set_hung(c, false);
}

/* ---- successes and failures ---- */

/* Where many jobs fail anywhere, long rows are no sign of a broken consumer. */
static uint32_t row_limit(const struct queue *q) {
    return ROW_MIN + USUAL_FACTOR * q->health.usual_row / USUAL_UNIT;
}

static void begin_failing(struct consumer *c, uint32_t lead) {
    c->health.row.is_unusual = true;
    c->health.row.unusual_since = c->queue->dispatcher->now;
    c->health.row.lead = lead;
    update(c);
}

static void blame(struct queue *q, uint64_t seat) {
    for (struct consumer *c = q->health.unwell; c; c = c->health.next) {
        if (c->seat.number != seat || !c->health.row.is_unusual)
            continue;
        c->health.row.is_own_fault = true;
        c->health.row.lead = LEAD_MAX;
    }
}

static void end_row(struct consumer *c) {
    struct queue_health *all = &c->queue->health;
    const struct failure_row row = c->health.row;
    uint32_t length = MIN(MIN(row.length, row_limit(c->queue)), UINT16_MAX);
    if (!row.is_own_fault)
        all->usual_row += length * USUAL_UNIT / USUAL_FADING;
    c->health.row = (struct failure_row){0};
    c->health.offered_credit |= !c->role.passive;
    update(c);
}

void health_acked(struct consumer *c, const struct range *r) {
    struct queue *q = c->queue;
    q->health.usual_row -= q->health.usual_row / USUAL_FADING;
    q->health.acked_at = c->health.acked_at = q->dispatcher->now;
    c->health.has_acked = true;
    if (c->health.row.length || c->health.row.is_unusual)
        end_row(c);
    if (c->health.state != IS_HEALTHY)
        return;
    const struct range *excused = q->health.excused.total ? ranges_from(&q->health.excused, r->first) : NULL;
    if (excused && excused->first < r->end)
        blame(q, excused->value.a);
    health_end_wait(q);
}

/* A program also releases what it has prefetched: when it closes, or after it has done one job. But that
 * happens to one message only a few times. */
bool health_released(const struct lease *l, const struct range *r) {
    struct consumer_health *h = &l->consumer->health;
    if (l->fetched || l->consumer->role.only_moves)
        return false;
    bool is_again = l->number && r->first < h->released_end;
    bool has_acked_meanwhile = h->acked_at > l->since;
    h->released_end = MAX(h->released_end, r->end);
    bool may_be_prefetch = has_acked_meanwhile && l->number < ROW_MIN;
    return (is_again || l->marks.is_probe) && !may_be_prefetch;
}

/* A consumer that may have used all attempts of a message by itself needs only half a row. */
bool health_nacks_last_attempt(struct consumer *c, uint32_t earlier_attempts) {
    const struct queue *q = c->queue;
    uint64_t earlier_failures = c->health.row.length;
    bool has_healthy_colleague = c->health.state == IS_HEALTHY && q->health.healthy_count > 1;
    bool may_have_used_all = earlier_attempts && earlier_failures >= earlier_attempts;
    bool is_half_a_row = 2 * (earlier_failures + 1) >= row_limit(q);
    if (has_healthy_colleague && may_have_used_all && is_half_a_row && !MUTATED(outlier_served))
        begin_failing(c, 0);
    /* The message can wait for the stuck colleague, unless its key waits too. */
    bool is_trusted = c->health.state == IS_FAILING && q->health.healthy_count;
    return is_trusted && earlier_attempts && !ledger_by_key(q->dispatcher->ledger);
}

/* So many further failures can make the consumer excused. */
static uint64_t failures_until_excused(const struct consumer *c) {
    const struct failure_row *row = &c->health.row;
    if (HASH_COUNT(c->queue->consumers) == 1 || c->role.passive)
        return UINT32_MAX;
    if (!row->is_unusual)
        return MAX(saturating_sub(row_limit(c->queue), row->length), 1);
    if (c->queue->health.healthy_count)
        return MAX(saturating_sub(TRUSTED_FAILURES_MAX, row->trusted), 1);
    return row->lead < AHEAD_LEAD ? AHEAD_LEAD - row->lead : UINT32_MAX;
}

bool health_excuses(const struct lease *l, struct range *r) {
    const struct consumer *c = l->consumer;
    const struct queue *q = c->queue;
    bool runs_once = q->dispatcher->ledger->settings.max_deliveries == 1;
    if (runs_once || MUTATED(outlier_not_excused))
        return false;
    bool is_ahead_of_healthy = c->health.state == IS_AHEAD && q->health.healthy_count;
    if (l->marks.is_probe || c->health.state == IS_OUTLIER || is_ahead_of_healthy)
        return true;
    if (c->health.state == IS_AHEAD) /* only once, or a batch of bad messages would go back and forth */
        return !note_at(&q->health.excused, r);
    r->end = MIN(r->end, r->first + failures_until_excused(c));
    return false;
}

void health_note_excused(struct consumer *c, const struct range *r, bool holds_reject) {
    const struct range_value note = {c->seat.number, holds_reject, 0};
    ranges_set(&c->queue->health.excused, r->first, r->end, note);
    c->health.row.holds_rejects |= holds_reject;
}

static void gain_lead(struct consumer *c) {
    struct queue_health *all = &c->queue->health;
    c->health.row.lead = MIN(c->health.row.lead + 1, LEAD_MAX);
    DL_DELETE2(all->unwell, c, health.prev, health.next); /* so level_leads soon meets a slower one */
    DL_APPEND2(all->unwell, c, health.prev, health.next);
    level_leads(c->queue);
}

void health_failed(struct consumer *c, uint64_t messages) {
    struct failure_row *row = &c->health.row;
    if (c->role.passive || c->role.only_moves)
        return;
    row->length = (uint32_t)MIN(row->length + messages, UINT32_MAX);
    row->failed_at = c->queue->dispatcher->now;
    if (c->health.delivered_at)
        row->slowest_us = MAX(row->slowest_us, row->failed_at - c->health.delivered_at);
    if (c->health.state == IS_FAILING && c->queue->health.healthy_count)
        row->trusted += (uint32_t)MIN(messages, TRUSTED_FAILURES_MAX);
    if (row->is_unusual) {
        for (uint64_t i = 0; i < MIN(messages, LEAD_MAX); i++)
            gain_lead(c);
        update(c);
    } else if (row->length >= row_limit(c->queue) && !MUTATED(outlier_served)) {
        begin_failing(c, 0);
    }
}

/* ---- a consumer comes and goes ---- */

void health_attached(struct consumer *c, bool known) {
    if (c->role.passive)
        health_forget(c);
    else if (c->role.hung || known)
        health_set_hung(c, c->role.hung);
    else if (health_is_hung(c))
        report(c, HEALTH_HUNG);
    level_leads(c->queue);
}

static bool has_healthy_consumer_at_work(const struct queue *q) {
    for (const struct consumer *c = q->attached; c && q->health.healthy_count; c = c->next)
        if (c->health.state == IS_HEALTHY && !consumer_is_lost(c))
            return true;
    return false;
}

void health_joined(struct consumer *c) {
    bool can_fail = !c->role.passive && !c->role.automatic && !c->role.only_moves;
    if (!can_fail || recent_false_starts(c->queue) < FALSE_STARTS_MIN || MUTATED(crasher_trusted))
        return;
    begin_failing(c, LEAD_MAX);
    /* A crash holds its probe up for the grace of a lost consumer, so a restart must not end the pause. */
    if (has_healthy_consumer_at_work(c->queue))
        c->health.row.probe_due = c->queue->health.false_start_at + FALSE_START_PAUSE_US;
}

void health_gave_up(struct consumer *c) {
    struct queue *q = c->queue;
    if (c->health.has_acked || c->health.has_given_up || c->role.only_moves)
        return;
    c->health.has_given_up = true;
    q->health.false_starts = MIN(recent_false_starts(q) + 1, FALSE_STARTS_MIN);
    q->health.false_start_at = q->dispatcher->now;
}

void health_credit_offered(struct consumer *c) {
    if (c->health.offered_credit || c->role.passive)
        return;
    c->health.offered_credit = true;
    update(c);
}

void health_forget(struct consumer *c) {
    c->health.lease_ran_out = c->health.rests = c->health.offered_credit = false;
    c->health.row = (struct failure_row){0};
    update(c);
}
