// SPDX-License-Identifier: Apache-2.0
#include "cluster/liveness/memory_bounds.h"

#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "base/xalloc.h"

bool bound_is_same(const struct memory_bound *a, const struct memory_bound *b) {
    return a->kind == b->kind && a->partition == b->partition && strcmp(a->prefix, b->prefix) == 0;
}

static const struct memory_bound *earlier_of(const struct memory_bounds *known,
                                             const struct memory_bound *bound) {
    static const struct memory_bound none = {.warns_at = USEC_NEVER};
    for (size_t i = 0; i < known->count; i++)
        if (bound_is_same(&known->items[i], bound))
            return &known->items[i];
    return &none;
}

void bounds_replace(struct memory_bounds *known, const struct memory_bound *report, size_t count,
                    usec_t now) {
    struct memory_bound *items = count ? xmalloc(count * sizeof *items) : NULL;
    for (size_t i = 0; i < count; i++) {
        const struct memory_bound *earlier = earlier_of(known, &report[i]);
        bool is_high = report[i].percent >= BOUND_HIGH_PERCENT;
        items[i] = report[i];
        items[i].warns_at = is_high ? MIN(earlier->warns_at, now + BOUND_PATIENCE_US) : USEC_NEVER;
        items[i].warns = earlier->warns || report[i].stops || now >= items[i].warns_at;
    }
    free(known->items);
    *known = (struct memory_bounds){items, count};
}
