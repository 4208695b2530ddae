// SPDX-License-Identifier: Apache-2.0
#include "mailbox/dispatch/probes.h"

#include "base/minmax.h"
#include "mailbox/queue/keys.h"

enum {
    BETTER_AWAITED_US = 200000,
    PAUSE_MIN_US = 10000,
    PAUSE_MAX_US = 5000000,
    PAUSE_DOUBLINGS_MAX = 10,
    BATCH_AWAITED_US = 1000000, /* at least */
    BATCH_GROWTH = 7,           /* further probes for each one that is held */
    RECENT_ACK_US = 1000000,
    KEY_SEARCH_MAX = 1024 /* keys of a lane among which a probe is chosen */
};

/* ---- rests and credit ---- */

void probes_review_rests(struct queue *q) {
    if (!queue_is_exclusive(q))
        return;
    for (struct consumer *c = q->health.unwell; c; c = c->health.next) {
        consumer_set_resting(c, c->health.state == IS_DEMOTED);
        if (c->health.rests && c->credit)
            credit_back(c);
    }
}

void probes_invite(struct queue *q) {
    if (queue_is_exclusive(q) || q->paused)
        return;
    bool messages_wait = q->counts[MESSAGE_READY];
    bool messages_flow = q->delivered_at == q->dispatcher->now;
    for (struct consumer *c = q->health.unwell; c; c = c->health.next) {
        bool is_skipped = health_is_hung(c) || health_rule(c)->gets_probes;
        bool wants_probe = !c->unsettled && c->health.row.probe_due <= q->dispatcher->now;
        if (is_skipped && (messages_wait || (messages_flow && wants_probe)))
            asking_invite(c);
    }
}

/* A consumer that other partitions have filled always seems to have room, so the wait needs a deadline. */
bool probes_await_better(const struct consumer *c, uint64_t offset) {
    struct queue_health *h = &c->queue->health;
    const struct dispatcher *d = c->queue->dispatcher;
    if (c->drains || !credit_expected(c->queue, health_rank_ceiling(c)))
        return false;
    if (offset >= h->waiting_below && h->waiting_until <= d->now) {
        h->waiting_below = d->ledger->next_offset;
        h->waiting_until = d->now + BETTER_AWAITED_US;
    }
    return d->now < h->waiting_until;
}

/* ---- the pace ---- */

static usec_t next_probe_at(const struct consumer *c) {
    const struct consumer_health *h = &c->health;
    if (!c->unsettled)
        return h->row.probe_due;
    usec_t patience = MAX(BATCH_AWAITED_US, 2 * h->row.slowest_us);
    usec_t quiet_at = MAX(h->row.failed_at, h->delivered_at) + patience;
    return h->probes_held ? quiet_at : MAX(quiet_at, h->row.probe_due);
}

uint64_t probes_due(const struct consumer *c) {
    usec_t due = next_probe_at(c);
    if (MUTATED(outlier_never_probed))
        return 0;
    if (due <= c->queue->dispatcher->now)
        return MAX(c->health.probes_held * BATCH_GROWTH, 1);
    health_wake_at(c->queue, due);
    return 0;
}

static bool may_blame_jobs(const struct consumer *c) {
    const struct failure_row *row = &c->health.row;
    usec_t acked_at = c->queue->health.acked_at;
    bool colleagues_ack =
        acked_at > row->unusual_since && c->queue->dispatcher->now - acked_at < RECENT_ACK_US;
    bool has_restarted = !row->length && row->probe_due > c->queue->dispatcher->now; /* see health_joined */
    return !has_restarted && !row->is_own_fault && !colleagues_ack && !MUTATED(outlier_never_probed);
}

void probes_delivered(struct consumer *c, const struct range *r) {
    struct failure_row *row = &c->health.row;
    usec_t now = c->queue->dispatcher->now;
    c->health.delivered_at = now;
    if (c->health.state == IS_HEALTHY)
        health_end_wait(c->queue);
    if (c->health.state == IS_DEMOTED) {
        struct ready_level *level = level_of(c->queue, r);
        level->tried_below = MAX(level->tried_below, r->end);
    }
    if (!health_rule(c)->is_excused || now < row->probe_due)
        return;
    row->probe_due = now + MIN((usec_t)PAUSE_MIN_US << row->pauses, PAUSE_MAX_US);
    row->pauses = MIN(row->pauses + 1, PAUSE_DOUBLINGS_MAX);
}

/* ---- finding messages ---- */

/* The library of a hung program releases messages, which uses up no attempt. Shortens the range to the
 * messages that have this result. */
static bool is_new(const struct queue *q, struct range *r) {
    const struct ready_level *level = level_of(q, r);
    struct returned history;
    if (r->first < level->tried_below)
        r->end = MIN(r->end, level->tried_below);
    r->end = returned_run(q->subscription, r->first, r->end, &history);
    if (!history.number)
        return true;
    if (history.attempts || r->first < level->tried_below)
        return false;
    return !note_at(&q->health.excused, r) && retries_lane(q, r) == LANE_FIRST;
}

bool probes_is_new(const struct queue *q, const struct job *job) {
    struct range first = job->messages;
    return is_new(q, &first);
}

static bool find_new_of(struct queue *q, uint32_t priority, struct range *r) {
    struct ready_level *level = &q->levels[priority];
    const struct range *found;
    while (level->count && (found = ranges_find(&q->messages, level->new_from, ready_kind(priority)))) {
        *r = *found;
        r->first = MAX(r->first, level->new_from);
        if (is_new(q, r))
            return true;
        level->new_from = r->end;
    }
    return false;
}

/* Without keys. Drops the expired messages that it meets. */
static bool next_new(struct queue *q, struct job *job) {
    struct dispatcher *d = q->dispatcher;
    int priority = (int)replay_level(q);
    for (struct range r; priority >= 0 && !turn_is_full(d);) {
        if (!find_new_of(q, (uint32_t)priority, &r)) {
            priority--;
            continue;
        }
        job_at(q, r, job);
        if (!expiry_reached(q, job->batch, &job->messages))
            return !retries_full(q, &job->history);
        messages_drop(q, &job->messages, DEAD_LETTER_EXPIRED);
        d->steps++;
    }
    return false;
}

static bool can_be_probed(const struct queue *q, const struct key *k, bool only_new) {
    bool is_held = k->hash && k->delivered && !q->keys.limit;
    if (key_is_outdated(q, k) || is_held)
        return false;
    return !only_new || is_new(q, &(struct range){key_first(k), key_first(k) + 1, {.a = MESSAGE_READY}});
}

/* Finds an early runnable message whose key has no owner, if possible from this offset on. */
static bool next_of_free_key(struct queue *q, bool only_new, uint64_t from, struct job *job) {
    struct key *best = NULL;
    for (enum lane lane = LANE_FIRST; lane < (only_new ? LANE_PROMPT : LANES); lane++) {
        const struct heap *h = &q->keys.runnable[lane];
        for (size_t i = 0; i < h->count && i < KEY_SEARCH_MAX; i++) {
            if (h->items[i]->kind != TURN_OF_KEY)
                continue;
            struct key *k = OWNER_OF(h->items[i], struct key, turn);
            bool is_nearer = !best || key_first(k) - from < key_first(best) - from;
            if (is_nearer && can_be_probed(q, k, only_new))
                best = k;
        }
    }
    if (best)
        job_of_key(q, best, job);
    return best;
}

/* The old messages take turns, because the first one may fail anywhere. */
static bool next_old(struct queue *q, struct job *job) {
    uint32_t priority = q->dispatcher->ledger->settings.priorities;
    if (!q->counts[MESSAGE_READY])
        return false;
    while (priority && !q->levels[priority].count)
        priority--;
    uint64_t kind = ready_kind(q->levels[priority].count ? priority : replay_level(q));
    const struct range *later = ranges_find(&q->messages, q->health.probe_from, kind);
    struct range r = later ? *later : *ranges_find(&q->messages, 0, kind);
    if (later)
        r.first = MAX(r.first, q->health.probe_from);
    job_at(q, r, job);
    return true;
}

static bool next_probe(struct queue *q, bool only_new, struct job *job) {
    bool is_found;
    if (ledger_by_key(q->dispatcher->ledger))
        is_found = next_of_free_key(q, only_new, only_new ? 0 : q->health.probe_from, job);
    else
        is_found = only_new ? next_new(q, job) : next_old(q, job);
    return is_found && !expiry_reached(q, job->batch, &job->messages) && !retries_full(q, &job->history);
}

/* ---- probes ---- */

/* Whether a healthy consumer of a higher priority has room for the next message. */
static bool is_outranked(const struct consumer *c) {
    if (!c->queue->ranked)
        return false;
    const struct consumer *next = next_consumer(c->queue);
    if (next && health_priority(next) > c->role.priority)
        return true;
    return credit_expected(c->queue, c->role.priority);
}

static uint64_t probes_allowed(const struct consumer *c, bool only_new) {
    if (!health_rule(c)->gets_probes || !consumer_eligible(c))
        return 0;
    bool needs_no_pause = c->health.state == IS_DEMOTED || may_blame_jobs(c);
    if (only_new && needs_no_pause && !c->unsettled)
        return 1;
    return health_rule(c)->is_excused ? probes_due(c) : 0;
}

static void send_probes(struct queue *q, bool only_new) {
    struct dispatcher *d = q->dispatcher;
    struct job job = {0};
    if (queue_is_exclusive(q) || !q->counts[MESSAGE_READY])
        return;
    for (struct consumer *c = q->health.unwell; c; c = c->health.next) {
        for (uint64_t left = probes_allowed(c, only_new); left && consumer_eligible(c); left--, d->steps++) {
            if (turn_is_full(d) || !next_probe(q, only_new, &job))
                return;
            if (is_outranked(c) || !credit_allows(c, 1))
                break;
            job.messages.end = job.messages.first + 1;
            if (!only_new)
                q->health.probe_from = job.messages.end;
            deliver(c, &job);
        }
    }
}

void probes_send_new(struct queue *q) {
    send_probes(q, true);
}

void probes_send_old(struct queue *q) {
    struct heap_node *first = heap_first(&q->eligible);
    if (!q->health.excused_count || !first)
        return;
    const struct consumer *best = OWNER_OF(first, struct consumer, turn);
    /* The call also names the better consumers to their gateways, which may have asked only excused ones. */
    if (health_rule(best)->is_excused && credit_expected(q, health_rank_ceiling(best)))
        return;
    send_probes(q, false);
}

bool probes_take_retry(struct queue *q, struct job job) {
    uint64_t offset = job.messages.first;
    if (!q->health.excused_count || !job.history.attempts || queue_is_exclusive(q))
        return false;
    if (ranges_has(&q->health.excused, offset) || ranges_has(&q->isolation.lost, offset))
        return false;
    for (struct consumer *c = q->health.unwell; c && !MUTATED(outlier_never_probed); c = c->health.next) {
        bool is_free = health_rule(c)->is_excused && !c->unsettled && consumer_eligible(c);
        if (!is_free || !credit_allows(c, 1))
            continue;
        job.messages.end = offset + 1;
        deliver(c, &job);
        return true;
    }
    return false;
}

/* ---- messages that no healthy consumer takes ---- */

static struct consumer *taker_of_last_retry(const struct queue *q) {
    for (struct consumer *c = q->health.unwell; c; c = c->health.next) {
        bool is_free = c->health.state == IS_HUNG && !c->unsettled;
        if (is_free && consumer_eligible(c) && credit_allows(c, 1))
            return c;
    }
    return NULL;
}

bool probes_correct_delivery(struct consumer **c, struct job *job) {
    struct queue *q = (*c)->queue;
    struct range *r = &job->messages;
    if (queue_is_exclusive(q)) {
        if (health_rule(*c)->is_excused)
            r->end = MIN(r->end, r->first + probes_due(*c));
        return r->first < r->end;
    }
    if (health_rule(*c)->in_turn == GETS_ALL) {
        bool is_last_retry = job->history.attempts && is_last_attempt(q, &job->history);
        if ((*c)->health.state != IS_HUNG || !is_last_retry)
            return true;
        r->end = r->first + 1;
        struct consumer *taker = (*c)->unsettled ? taker_of_last_retry(q) : *c;
        if (taker) {
            *c = taker;
            return true;
        }
    }
    if (health_rule(*c)->in_turn == GETS_NONE || !next_new(q, job))
        return false;
    *c = next_consumer(q); /* the new messages may be larger */
    if (!*c || health_rule(*c)->in_turn == GETS_NONE)
        return false;
    return health_rule(*c)->in_turn == GETS_ALL || !probes_await_better(*c, r->first);
}
