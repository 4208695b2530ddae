// SPDX-License-Identifier: Apache-2.0
/*
 * Keys whose places are all taken by jobs that fail.
 *
 * A key is stalled from when all its places wait for retries, or have failed several times, while more of its
 * messages wait. That lasts until one of its jobs is acked, or none waits. A dead letter does not end it.
 *
 * Poison jobs look like an outage until another job of their key succeeds. So a key whose jobs only fail gets
 * a spare place now and then, ever more rarely. A needless spare place costs less than a false alarm, so one
 * failure for each place is enough for it.
 *
 * After a success, the failing jobs of such a key take no places. While a key has a free place, its other
 * jobs pass the retries that have backed off; with spare places, they pass all retries, as do the messages
 * without a key. A limit of 1 promises order, and has no spare places.
 */
#include <utlist.h>

#include "base/minmax.h"
#include "mailbox/queue/keys.h"

enum {
    STALL_FAILURES = 4, /* for each place; jobs that fail slowly seldom wait all at once */
    SPARE_PAUSE_MIN_US = 10000000,
    SPARE_PAUSE_PART = 8, /* of the time that the key has been stalled */
    FIRSTS_PER_RETRY = 16,
    REVIEW_US = 1000000
};

static bool has_spares(const struct queue *q) {
    return q->keys.limit > 1;
}

static void review_soon(struct queue *q) {
    struct dispatcher *d = q->dispatcher;
    if (has_spares(q) && q->keys.stalled && !q->keys.stalls_timer.place)
        heap_put(&d->timers, &q->keys.stalls_timer, d->now + REVIEW_US);
}

static void set_stalled(struct queue *q, struct key *k, bool stalled) {
    bool was_stalled = k->extra && k->extra->stalled_since;
    if (stalled == was_stalled)
        return;
    key_extra(k)->stalled_since = stalled ? MAX(log_time(q->dispatcher), 1) : 0;
    if (stalled && !k->extra->failures)
        k->extra->pause_began = k->extra->stalled_since;
    if (stalled) {
        DL_APPEND2(q->keys.stalled, k, extra->prev, extra->next);
        q->keys.stalled_count++;
    } else {
        DL_DELETE2(q->keys.stalled, k, extra->prev, extra->next);
        q->keys.stalled_count--;
    }
}

static uint64_t places_of(const struct queue *q, const struct key *k) {
    return (uint64_t)q->keys.limit + (k->extra ? k->extra->spare : 0);
}

static bool are_all_places_failing(const struct queue *q, const struct key *k) {
    uint64_t places = places_of(q, k);
    return k->delayed >= places || (k->extra && k->extra->failures >= STALL_FAILURES * places);
}

static uint64_t begun_jobs(const struct key *k) {
    return (uint64_t)k->delivered + k->returning + k->extra->returned.total;
}

static bool may_pass_retries(const struct queue *q, const struct key *k) {
    const struct key_extra *x = k->extra;
    if (!x->returned.total || key_queue_first(&k->queue) == UINT64_MAX)
        return false;
    struct range retry = *ranges_from(&x->returned, 0);
    enum lane lane = retries_lane(q, &retry);
    if (!k->hash)
        return lane != LANE_FIRST;
    bool has_free_place = has_spares(q) && begun_jobs(k) < places_of(q, k);
    return has_free_place && (x->spare || lane == LANE_BACKED_OFF);
}

bool key_holds_up_firsts(const struct queue *q, const struct key *k) {
    return k->hash && k->extra && may_pass_retries(q, k);
}

void key_review_retries(const struct queue *q, struct key *k) {
    struct key_extra *x = k->extra;
    if (!x)
        return;
    if (!has_spares(q))
        x->spare = x->failures = 0;
    x->passes_retries = x->retry_after && may_pass_retries(q, k);
}

void key_review_stall(struct queue *q, struct key *k) {
    if (!k->waiting)
        set_stalled(q, k, false);
    else if (q->keys.limit && are_all_places_failing(q, k))
        set_stalled(q, k, true);
    review_soon(q);
}

void key_delivered(struct key *k, uint32_t messages) {
    struct key_extra *x = k->extra;
    if (x)
        x->retry_after =
            x->passes_retries ? (uint32_t)saturating_sub(x->retry_after, messages) : FIRSTS_PER_RETRY;
}

static void add_failures(struct key_extra *x, uint32_t failures) {
    x->failures = (uint32_t)MIN((uint64_t)x->failures + failures, UINT32_MAX);
}

static bool is_spare_due(const struct queue *q, const struct key *k) {
    const struct key_extra *x = k->extra;
    int64_t now = log_time(q->dispatcher);
    usec_t stalled_for = x->stalled_since ? now - x->stalled_since : 0;
    if (!has_spares(q) || MUTATED(poison_blocks_key))
        return false;
    return now - x->pause_began >= MAX(SPARE_PAUSE_MIN_US, stalled_for / SPARE_PAUSE_PART);
}

static void add_spare(const struct queue *q, struct key_extra *x) {
    x->pause_began = log_time(q->dispatcher);
    x->spare += MUTATED(outage_tries_all) ? UINT16_MAX : 1;
    if (x->failures) /* the new place must not put off the stall, and with it the alarm */
        add_failures(x, STALL_FAILURES);
}

void key_failed(const struct queue *q, struct key *k, uint32_t messages) {
    if (!has_spares(q) || !k->hash)
        return;
    struct key_extra *x = key_extra(k);
    if (!x->failures && !x->stalled_since)
        x->pause_began = log_time(q->dispatcher);
    add_failures(x, messages);
    bool has_untried_jobs = k->waiting > x->returned.total;
    if (has_untried_jobs && x->failures >= places_of(q, k) && is_spare_due(q, k))
        add_spare(q, x);
}

void key_ended(struct queue *q, struct key *k, uint32_t messages, bool is_success) {
    struct key_extra *x = k->extra;
    if (!x)
        return;
    if (!is_success) {
        x->spare -= MIN(x->spare, messages);
        return;
    }
    x->failures = 0;
    bool has_retries = k->returning || x->returned.total;
    if (x->spare) /* the key works, so its retries are no sign of an outage */
        x->spare = has_retries ? (uint32_t)MIN(begun_jobs(k), UINT32_MAX) : 0;
    set_stalled(q, k, false);
}

/* For the keys that have no failures now, because all their places wait. */
void on_stalls_timer(struct queue *q) {
    struct key *k, *next;
    DL_FOREACH_SAFE2(q->keys.stalled, k, next, extra->next) {
        if (k->delayed < places_of(q, k) || !is_spare_due(q, k))
            continue;
        add_spare(q, k->extra);
        key_update(q, k);
        q->dirty = true;
    }
    review_soon(q);
}
