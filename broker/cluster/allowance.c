// SPDX-License-Identifier: Apache-2.0
#include "cluster/allowance.h"

#include "base/search.h"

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
