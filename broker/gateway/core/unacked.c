// SPDX-License-Identifier: Apache-2.0
#include "gateway/core/unacked.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/search.h"
#include "base/xalloc.h"

static uint64_t range_end(const struct unacked_range *r) {
    return r->first + r->count;
}

static bool same_token(const struct unacked_range *a, const struct unacked_range *b) {
    return a->epoch == b->epoch && a->number == b->number;
}

/* The sort order of items. */
static bool range_before(const struct unacked_range *a, const struct unacked_range *b) {
    if (a->epoch != b->epoch)
        return a->epoch < b->epoch;
    if (a->number != b->number)
        return a->number < b->number;
    return a->first < b->first;
}

/* The index of the first range that is not before key. */
static size_t range_find(const struct unacked *h, const struct unacked_range *key) {
    return LOWER_BOUND(i, 0, h->count, range_before(unacked_at(h, i), key));
}

static void range_insert(struct unacked *h, size_t at, const struct unacked_range *range) {
    if (h->start > 0 && h->start + h->count == h->capacity) {
        memmove(h->items, h->items + h->start, h->count * sizeof *h->items);
        h->start = 0;
    }
    xgrow(&h->items, &h->capacity, h->start + h->count + 1, sizeof *h->items);
    struct unacked_range *slot = h->items + h->start + at;
    memmove(slot + 1, slot, (h->count - at) * sizeof *slot);
    *slot = *range;
    h->count++;
}

static void range_remove(struct unacked *h, size_t at, size_t n) {
    struct unacked_range *slot = h->items + h->start + at;
    if (at == 0)
        h->start += n;
    else
        memmove(slot, slot + n, (h->count - at - n) * sizeof *slot);
    h->count -= n;
    if (h->count == 0)
        h->start = 0;
}

/* Removes [first, end) from the range at `at`. True: nothing of the range is left; the caller removes it. */
static bool range_cut(struct unacked *h, size_t at, uint64_t first, uint64_t end) {
    struct unacked_range *r = &h->items[h->start + at];
    uint64_t r_end = range_end(r);
    if (first <= r->first && end >= r_end)
        return true;
    if (first > r->first && end < r_end) {
        struct unacked_range right = *r;
        right.first = end;
        right.count = (uint32_t)(r_end - end);
        r->count = (uint32_t)(first - r->first);
        range_insert(h, at + 1, &right);
    } else if (first <= r->first) {
        r->first = end;
        r->count = (uint32_t)(r_end - end);
    } else {
        r->count = (uint32_t)(first - r->first);
    }
    return false;
}

uint64_t unacked_remove(struct unacked *h, const struct unacked_range *range) {
    uint64_t end = range_end(range), removed = 0;
    CHECK(range->count > 0 && end > range->first);
    size_t at = range_find(h, range);
    if (at > 0 && same_token(unacked_at(h, at - 1), range) && range_end(unacked_at(h, at - 1)) > range->first)
        at--;
    size_t gone_at = at, gone = 0;
    while (at < h->count && same_token(unacked_at(h, at), range) && unacked_at(h, at)->first < end) {
        const struct unacked_range *r = unacked_at(h, at);
        uint64_t from = r->first > range->first ? r->first : range->first;
        uint64_t to = range_end(r) < end ? range_end(r) : end;
        removed += to - from;
        if (!range_cut(h, at, range->first, end)) {
            if (gone == 0)
                gone_at = at + 1;
        } else {
            gone++;
        }
        at++;
    }
    if (gone > 0)
        range_remove(h, gone_at, gone);
    return removed;
}

/* Joins the range at `at` with the next one if they are adjacent. */
static void range_join(struct unacked *h, size_t at) {
    if (at + 1 >= h->count)
        return;
    struct unacked_range *left = &h->items[h->start + at];
    const struct unacked_range *right = left + 1;
    if (!same_token(left, right) || range_end(left) != right->first ||
        (uint64_t)left->count + right->count > UINT32_MAX)
        return;
    left->count += right->count;
    range_remove(h, at + 1, 1);
}

uint64_t unacked_add(struct unacked *h, const struct unacked_range *range) {
    uint64_t known = unacked_remove(h, range);
    size_t at = range_find(h, range);
    range_insert(h, at, range);
    range_join(h, at);
    if (at > 0)
        range_join(h, at - 1);
    return range->count - known;
}

uint64_t unacked_total(const struct unacked *h) {
    uint64_t total = 0;
    for (size_t i = 0; i < h->count; i++)
        total += unacked_at(h, i)->count;
    return total;
}

void unacked_free(struct unacked *h) {
    free(h->items);
    memset(h, 0, sizeof *h);
}
