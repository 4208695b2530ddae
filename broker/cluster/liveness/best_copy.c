// SPDX-License-Identifier: Apache-2.0
#include "cluster/liveness/best_copy.h"

#include "base/minmax.h"
#include "base/search.h"

const struct copy_facts *copies_find(const struct copies *all, member_t member) {
    for (size_t i = 0; i < all->count; i++)
        if (all->items[i].member == member)
            return &all->items[i];
    return NULL;
}

static bool has_entries(const struct copy_facts *copy) {
    return copy->answer == COPY_KNOWN && copy->last_index > 0;
}

static bool is_newer(const struct copy_facts *a, const struct copy_facts *b) {
    return a->last_epoch != b->last_epoch ? a->last_epoch > b->last_epoch : a->last_index > b->last_index;
}

uint64_t copies_lacks(const struct copies *all, const struct copy_facts *copy) {
    const struct copy_facts *newest = copy;
    for (size_t i = 0; i < all->replicas; i++)
        if (has_entries(&all->items[i]) && is_newer(&all->items[i], newest))
            newest = &all->items[i];
    uint64_t shared = copy->last_index;
    if (copy->last_epoch < newest->last_epoch) { /* a later leader may have replaced its end */
        shared = MIN(shared, newest->last_index - 1);
        if (newest->last_epoch == all->record.epoch)
            shared = MIN(shared, all->record.last_index);
    }
    return newest->last_index - shared + MIN(shared, copy->lost_to + copy->holes);
}

static bool is_preferred(const struct copies *all, const struct copy_facts *a, const struct copy_facts *b) {
    uint64_t a_lacks = copies_lacks(all, a), b_lacks = copies_lacks(all, b);
    if (a_lacks != b_lacks)
        return a_lacks < b_lacks;
    return a->damaged + a->stands < b->damaged + b->stands;
}

const struct copy_facts *copies_best(const struct copies *all) {
    const struct copy_facts *best = NULL;
    for (size_t i = 0; i < all->replicas; i++)
        if (has_entries(&all->items[i]) && (!best || is_preferred(all, &all->items[i], best)))
            best = &all->items[i];
    return best;
}

const struct copy_facts *copies_better(const struct copies *all, const struct copy_facts *copy) {
    const struct copy_facts *best = copies_best(all);
    bool is_empty = copy->answer == COPY_KNOWN && !copy->last_index;
    if (best && (is_empty || copy->answer == COPY_SILENT))
        return best;
    if (best && has_entries(copy) && copies_lacks(all, best) < copies_lacks(all, copy))
        return best;
    for (const struct copy_facts *other = all->items; other < all->items + all->replicas; other++)
        if (other != copy && other->answer == COPY_SILENT)
            return other;
    return NULL;
}

static bool may_read(const struct copy_facts *copy, uint64_t index, uint64_t epoch) {
    if (copy->answer != COPY_KNOWN)
        return copy->answer != COPY_DOWN;
    if (index > copy->last_index || index <= copy->lost_to)
        return false;
    if (copy->last_epoch && copy->last_epoch < epoch) /* its entry at that index is of a replaced leader */
        return false;
    size_t at = LOWER_BOUND(i, 0, copy->first_holes_count, copy->first_holes[i] < index);
    return at == copy->first_holes_count || copy->first_holes[at] != index;
}

const struct copy_facts *copies_supplier(const struct copies *all, uint64_t index, uint64_t epoch) {
    for (size_t i = 0; i < all->count; i++)
        if (may_read(&all->items[i], index, epoch))
            return &all->items[i];
    return NULL;
}
