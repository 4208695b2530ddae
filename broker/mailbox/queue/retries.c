// SPDX-License-Identifier: Apache-2.0
#include "mailbox/queue/retries.h"

#include "base/minmax.h"
#include "mailbox/queue/backoff.h"

enum { SAVED_US_MAX = 1000000 /* of the time that retries have not used */ };

/* ---- lanes ---- */

enum lane retries_lane(const struct queue *q, struct range *r) {
    const struct range *note = note_at(&q->retries.lanes, r);
    return note ? (enum lane)note->value.a : LANE_FIRST;
}

void retries_note(struct queue *q, const struct range *r, enum lane lane) {
    const struct dispatcher *d = q->dispatcher;
    bool keeps_place = lane == LANE_PROMPT && (!backoff_is_on(d) || d->latest_settings.quorum);
    if (keeps_place || queue_is_exclusive(q) || MUTATED(retries_go_first))
        return;
    for (struct range part = *r; part.first < r->end; part.first = part.end) {
        part.end = r->end;
        if (retries_lane(q, &part) < lane)
            ranges_set(&q->retries.lanes, part.first, part.end, (struct range_value){lane, 0, 0});
    }
}

void retries_forget(struct queue *q, const struct range *r) {
    ranges_clear(&q->retries.lanes, r->first, r->end);
}

uint64_t retries_ready(struct queue *q, struct range r, uint32_t priority) {
    uint64_t count = 0;
    for (uint64_t end = r.end; r.first < end; r.first = r.end) {
        r.end = end;
        enum lane lane = retries_lane(q, &r);
        if (lane == LANE_FIRST)
            continue;
        ranges_set(&q->retries.ready[lane], r.first, r.end, (struct range_value){priority, 0, 0});
        count += r.end - r.first;
    }
    return count;
}

uint64_t retries_taken(struct queue *q, const struct range *r) {
    uint64_t count = 0;
    for (enum lane lane = LANE_PROMPT; lane < LANES; lane++) {
        struct ranges *ready = &q->retries.ready[lane];
        count += ready->total;
        ranges_clear(ready, r->first, r->end);
        count -= ready->total;
    }
    return count;
}

const struct range *retries_next(const struct queue *q, enum lane lane, uint32_t priority) {
    const struct ranges *ready = &q->retries.ready[lane];
    const struct range *next = ranges_find(ready, q->retries.from[lane], priority);
    return next ? next : ranges_find(ready, 0, priority);
}

/* ---- shares ---- */

void retries_charge(const struct lease *l) {
    struct queue_retries *retries = &l->queue->retries;
    struct consumer *c = l->consumer;
    usec_t now = l->queue->dispatcher->now;
    usec_t took = MAX(now - MAX(c->settled_at, l->since), 0);
    c->settled_at = now;
    if (l->marks.is_probe)
        return;
    retries->charged_at = now;
    retries->debt_us += l->marks.is_retry ? took : -took;
    retries->debt_us = MAX(retries->debt_us, -SAVED_US_MAX);
}

/* A long first delivery is charged only at its end, but its time pays the debt already. */
static bool is_in_debt(struct queue *q) {
    usec_t paid_at = q->retries.charged_at + q->retries.debt_us;
    if (q->retries.debt_us <= 0)
        return false;
    if (q->counts[MESSAGE_DELIVERED] == q->retries.held)
        return true;
    if (paid_at > q->dispatcher->now)
        health_wake_at(q, paid_at);
    return paid_at > q->dispatcher->now;
}

/* So many retries may go, if first deliveries get the rest of the next consumer's credit. */
static uint64_t room_for_retries(struct queue *q) {
    struct heap_node *next = heap_first(&q->eligible);
    const struct consumer *c = next ? OWNER_OF(next, struct consumer, turn) : NULL;
    if (!c || health_rule(c)->in_turn != GETS_ALL)
        return 0;
    if (is_in_debt(q) || MUTATED(retries_go_last))
        return 0;
    uint64_t places = q->counts[MESSAGE_DELIVERED] + c->credit;
    return saturating_sub((places + 1) / 2, q->retries.held);
}

enum lane retries_choose(struct queue *q, const bool waits[LANES], uint64_t *most) {
    bool retries_wait = waits[LANE_PROMPT] || waits[LANE_BACKED_OFF];
    *most = UINT32_MAX;
    if (!waits[LANE_FIRST]) /* time that nobody else wants is free */
        q->retries.debt_us = MIN(q->retries.debt_us, 0);
    if (!retries_wait)
        return LANE_FIRST;
    uint64_t room = waits[LANE_FIRST] ? room_for_retries(q) : UINT32_MAX;
    if (!room)
        return LANE_FIRST;
    *most = room;
    if (!waits[LANE_PROMPT] || !waits[LANE_BACKED_OFF])
        return waits[LANE_PROMPT] ? LANE_PROMPT : LANE_BACKED_OFF;
    return q->retries.last == LANE_PROMPT ? LANE_BACKED_OFF : LANE_PROMPT;
}

void retries_delivered(struct queue *q, enum lane lane, const struct range *r) {
    if (lane == LANE_FIRST)
        return;
    q->retries.last = lane;
    q->retries.from[lane] = r->end;
}
