// SPDX-License-Identifier: Apache-2.0
#include "cluster/placement/allowance.h"

#include "base/search.h"
#include "testing/mutation.h"

enum { LASTING_US = 2000000 };

/* ---- the room of a node ---- */

/* The size moves only as far as all values of a period agree. */
static void follow_size(struct lasting_size *l, int64_t value, usec_t now) {
    l->lowest = MIN(l->lowest, value);
    l->highest = MAX(l->highest, value);
    if (now - l->since < LASTING_US)
        return;
    int64_t size = MIN(MAX(l->size, l->lowest), l->highest);
    *l = (struct lasting_size){size, value, value, now};
}

static int64_t limit_of_asides(int64_t usable, int64_t margin) {
    return MAX(usable / 4 * 3, margin / 2);
}

/* New room counts at once, but the ceilings remember only room that has lasted. A value that was too high
 * would otherwise pass for room that somebody has taken since, and the margin would shrink with each one. */
int64_t allowance_missing(const struct shared_room *r, struct room_ceilings *c, usec_t now) {
    if (!c->is_known)
        *c = (struct room_ceilings){true, r->used, r->asides, {r->usable, r->usable, r->usable, now}};
    follow_size(&c->usable, r->usable, now);
    int64_t halfway = r->used + MAX(r->usable - r->used, 0) / 2;
    int64_t certain = MIN(c->usable.size, r->usable);
    c->asides = allowance_ceiling(c->asides, limit_of_asides(certain, r->margin), r->asides);
    c->used = allowance_ceiling(c->used, certain - r->margin, halfway);
    if (MUTATED(others_files_empty_asides))
        return r->used - (r->usable - r->margin);
    int64_t most_used = MAX(c->used, r->usable - r->margin);
    int64_t most_asides = MAX(c->asides, limit_of_asides(r->usable, r->margin));
    bool drops_help = most_used < r->usable; /* otherwise publishers are refused for the lost room anyway */
    return drops_help ? MIN(r->used - most_used, r->asides - most_asides) : 0;
}

/* ---- who gives way ---- */

/* Returns what the claim gives up, in whole steps, to be no larger than `level`. */
static int64_t above(const struct aside_claim *c, int64_t level) {
    if (c->size <= level)
        return 0;
    int64_t step = MAX(c->step, 1);
    int64_t steps = (c->size - level + step - 1) / step;
    return MIN(steps * step, c->size);
}

static int64_t all_above(const struct aside_claim *claims, size_t count, int64_t level) {
    int64_t sum = 0;
    for (size_t i = 0; i < count; i++)
        sum += above(&claims[i], level);
    return sum;
}

void allowance_divide(struct aside_claim *claims, size_t count, int64_t missing, bool must_cover) {
    int64_t largest = 0;
    for (size_t i = 0; i < count; i++)
        largest = MAX(largest, claims[i].size);
    int64_t lowest = MAX(largest - missing, 0);
    int64_t level = (int64_t)LOWER_BOUND(at, (uint64_t)lowest, (uint64_t)largest,
                                         all_above(claims, count, (int64_t)at) > missing);
    missing -= all_above(claims, count, level);
    for (size_t i = 0; i < count; i++) {
        struct aside_claim *c = &claims[i];
        int64_t taken = above(c, level);
        int64_t next_step = above(c, level - 1) - taken;
        bool takes_step = next_step <= missing || (must_cover && missing > 0);
        if (takes_step) {
            taken += next_step;
            missing -= next_step;
        }
        c->keep = c->size - taken;
    }
}
