// SPDX-License-Identifier: Apache-2.0
#include "admin/collector/mailbox_history.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "base/xalloc.h"

static const char *const names[] = {"published_per_s", "delivered_per_s", "acked_per_s",
                                    "ready",           "unacked",         "reader_lag"};
enum { RATES = 3, SERIES = sizeof names / sizeof *names };

struct point {
    uint32_t step;        /* the values hold from here to the next point */
    float values[SERIES]; /* NAN: unknown */
};

struct track {
    struct heap_node due; /* first, so that the node's address is the track's */
    struct point *points; /* oldest first; at least one */
    size_t count;
    struct track *next; /* among those that have just got a point */
    UT_hash_handle hh;
    char name[];
};

static const struct point unknown = {0, {NAN, NAN, NAN, NAN, NAN, NAN}};

static bool same_values(const struct point *a, const struct point *b) {
    for (size_t i = 0; i < SERIES; i++)
        if (a->values[i] != b->values[i] && !(isnan(a->values[i]) && isnan(b->values[i])))
            return false;
    return true;
}

/* The track's next point if the mailbox does not change. */
static struct point at_rest(const struct track *k) {
    struct point p = k->points[k->count - 1];
    for (size_t i = 0; i < RATES; i++)
        p.values[i] = 0;
    return p;
}

/* A track needs a visit when its rates fall to zero, and when its oldest point is too old. */
static void plan_visit(struct mailbox_history *h, struct track *k) {
    struct point next = at_rest(k);
    if (!same_values(&next, &k->points[k->count - 1]))
        heap_put(&h->due, &k->due, 0);
    else if (k->count > 1)
        heap_put(&h->due, &k->due, (int64_t)k->points[1].step + HISTORY_STEPS - 1);
}

static void track_add(struct mailbox_history *h, struct track *k, struct point p, uint32_t step,
                      size_t most) {
    size_t old = 0;
    heap_remove(&h->due, &k->due);
    h->busy -= k->count > 1;
    p.step = k->count && h->step < step ? (uint32_t)h->step + 1 : step;
    while (k->count && k->points[k->count - 1].step >= p.step) /* the same step again, or the clock was set */
        k->count--;
    if (!k->count || !same_values(&k->points[k->count - 1], &p)) {
        k->points = xrealloc(k->points, (k->count + 1) * sizeof p);
        k->points[k->count++] = p;
    }
    while (old + 1 < k->count &&
           (k->count - old > most || k->points[old + 1].step + HISTORY_STEPS <= step + 1))
        old++;
    if (old)
        memmove(k->points, k->points + old, (k->count -= old) * sizeof p);
    h->busy += k->count > 1;
    if (k->count > h->most_points)
        h->most_points = k->count;
}

static struct point point_of(const struct tally_mailbox *m) {
    bool known = !m->stats->without_leader; /* only a leader knows */
    return (struct point){0,
                          {(float)m->published_per_s, (float)m->delivered_per_s, (float)m->acked_per_s,
                           known ? (float)m->ready : NAN, known ? (float)m->unacked : NAN,
                           known ? (float)m->reader_lag : NAN}};
}

static struct track *track_of(struct mailbox_history *h, const char *name) {
    struct track *k;
    HASH_FIND_STR(h->tracks, name, k);
    if (!k) {
        size_t size = strlen(name) + 1;
        k = xcalloc(1, sizeof *k + size);
        memcpy(k->name, name, size);
        HASH_ADD_KEYPTR(hh, h->tracks, k->name, size - 1, k);
    }
    return k;
}

void mailbox_history_add(struct mailbox_history *h, int64_t now_s, const struct tally *t) {
    uint32_t step = (uint32_t)(now_s / HISTORY_STEP_S);
    size_t most = MAILBOX_HISTORY_POINTS / (h->busy + 1) + 1;
    struct track *visited = NULL;
    if (!t || most < h->most_points || step < h->step) {
        for (struct track *k = h->tracks; k; k = k->hh.next)
            heap_put(&h->due, &k->due, 0);
        h->most_points = 0;
    }
    for (size_t i = 0; t && i < t->count; i++) {
        struct track *k = track_of(h, t->mailboxes[i].stats->name);
        track_add(h, k, point_of(&t->mailboxes[i]), step, most);
        if (k != visited) /* a deleted mailbox and its successor may both be listed */
            LL_PREPEND(visited, k);
    }
    for (struct track *k; (k = (struct track *)heap_first(&h->due)) && k->due.key <= step;) {
        track_add(h, k, t ? at_rest(k) : unknown, step, most);
        LL_PREPEND(visited, k);
    }
    for (; visited; visited = visited->next)
        plan_visit(h, visited);
    h->step = step;
}

void mailbox_history_forget(struct mailbox_history *h, const char *mailbox) {
    struct track *k;
    HASH_FIND_STR(h->tracks, mailbox, k);
    if (!k)
        return;
    h->busy -= k->count > 1;
    heap_remove(&h->due, &k->due);
    HASH_DEL(h->tracks, k);
    free(k->points);
    free(k);
}

json_t *mailbox_history_json(const struct mailbox_history *h, const char *mailbox) {
    const struct track *k;
    int64_t first = h->step - HISTORY_STEPS + 1;
    json_t *series = json_object();
    HASH_FIND_STR(h->tracks, mailbox, k);
    for (size_t i = 0; i < SERIES; i++) {
        json_t *values = json_array();
        size_t passed = 0;
        for (int64_t s = first; s <= h->step; s++) {
            while (k && passed < k->count && k->points[passed].step <= s)
                passed++;
            double v = passed ? k->points[passed - 1].values[i] : NAN;
            json_array_append_new(values, isnan(v) ? json_null() : json_real(v));
        }
        json_object_set_new(series, names[i], values);
    }
    return json_pack("{s:i, s:I, s:o}", "step_s", HISTORY_STEP_S, "from", (json_int_t)first * HISTORY_STEP_S,
                     "series", series);
}
