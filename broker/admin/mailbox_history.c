// SPDX-License-Identifier: Apache-2.0
#include "admin/mailbox_history.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/xalloc.h"

static const char *const names[] = {"published_per_s", "delivered_per_s", "acked_per_s", "ready", "unacked"};
enum { SERIES = sizeof names / sizeof *names };

struct point {
    uint32_t step;        /* the values hold from here to the next point */
    float values[SERIES]; /* NAN: unknown */
};

struct track {
    struct point *points; /* oldest first; at least one */
    size_t count;
    bool listed; /* in the tally that is being added */
    UT_hash_handle hh;
    char name[];
};

static const struct point unknown = {0, {NAN, NAN, NAN, NAN, NAN}};

static bool same_values(const struct point *a, const struct point *b) {
    for (size_t i = 0; i < SERIES; i++)
        if (a->values[i] != b->values[i] && !(isnan(a->values[i]) && isnan(b->values[i])))
            return false;
    return true;
}

static void track_add(const struct mailbox_history *h, struct track *k, struct point p, uint32_t step) {
    size_t most = MAILBOX_HISTORY_POINTS / (h->busy + 1) + 1, old = 0;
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
}

static struct point point_of(const struct tally_mailbox *m) {
    bool known = !m->stats->without_leader; /* only a leader knows */
    return (struct point){0,
                          {(float)m->published_per_s, (float)m->delivered_per_s, (float)m->acked_per_s,
                           known ? (float)m->ready : NAN, known ? (float)m->unacked : NAN}};
}

void mailbox_history_add(struct mailbox_history *h, int64_t now_s, const struct tally *t) {
    uint32_t step = (uint32_t)(now_s / HISTORY_STEP_S);
    struct track *k, *next;
    size_t busy = 0;
    for (size_t i = 0; t && i < t->count; i++) {
        const char *name = t->mailboxes[i].stats->name;
        HASH_FIND_STR(h->tracks, name, k);
        if (!k) {
            size_t size = strlen(name) + 1;
            k = xcalloc(1, sizeof *k + size);
            memcpy(k->name, name, size);
            HASH_ADD_KEYPTR(hh, h->tracks, k->name, size - 1, k);
        }
        k->listed = true;
        track_add(h, k, point_of(&t->mailboxes[i]), step);
    }
    HASH_ITER(hh, h->tracks, k, next) {
        if (t && !k->listed) {
            HASH_DEL(h->tracks, k);
            free(k->points);
            free(k);
            continue;
        }
        if (!t)
            track_add(h, k, unknown, step);
        k->listed = false;
        busy += k->count > 1;
    }
    h->busy = busy;
    h->step = step;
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
