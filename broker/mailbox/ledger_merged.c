// SPDX-License-Identifier: Apache-2.0
/*
 * Merged batches (merging.c). The record of the first source becomes that of the merged batch. The others
 * stay behind it, dead and without messages, until a sweep. A merged batch has a higher log index than the
 * batches that follow it, so a second table finds it by that index.
 */
#include "base/body.h"
#include "base/search.h"
#include "mailbox/ledger.h"

/* ---- by log index ---- */

uint64_t batch_place(const struct batches *all, const struct stored_batch *b) {
    return b->merged ? ranges_at(&all->merged, b->index)->value.b : b->index;
}

/* Of the first record, dead or not, with this place or a later one. */
static size_t position_from(const struct batches *all, uint64_t place) {
    return LOWER_BOUND(i, 0, all->count, batch_place(all, batches_item(all, i)) < place);
}

const struct stored_batch *batches_from_index(const struct batches *all, uint64_t index) {
    const struct range *merged = ranges_from(&all->merged, index);
    for (size_t at = position_from(all, index); at < all->count; at++) {
        const struct stored_batch *b = batches_item(all, at);
        if (merged && batch_place(all, b) > merged->first)
            break;
        if (!b->dead && !b->merged)
            return b;
    }
    return merged ? batches_at(all, merged->value.a) : NULL;
}

const struct stored_batch *batches_by_index(const struct batches *all, uint64_t index) {
    const struct range *merged = ranges_at(&all->merged, index);
    if (merged)
        return batches_at(all, merged->value.a);
    size_t at = position_from(all, index);
    const struct stored_batch *b = at < all->count ? batches_item(all, at) : NULL;
    return b && b->index == index && !b->dead ? b : NULL;
}

static void note_merged(struct batches *all, struct stored_batch *b, uint64_t index) {
    ranges_set(&all->merged, index, index + 1, (struct range_value){.a = b->base, .b = b->index});
    b->index = index;
    b->merged = true;
}

bool merged_read(struct ledger *l, struct decoder *d) {
    uint64_t end = 0;
    for (uint64_t n = decode_varint(d); n > 0; n--) {
        uint64_t index = end + decode_varint(d), length = decode_varint(d);
        uint64_t base = decode_varint(d), place = decode_varint(d), unused = decode_varint(d);
        struct stored_batch *b = batches_at(&l->batches, base);
        if (d->failed || length != 1 || unused || index < end || index > l->applied || index <= place || !b ||
            b->merged || b->base != base || b->index != place || batches_by_index(&l->batches, index))
            return false;
        note_merged(&l->batches, b, index);
        end = index + 1;
    }
    return !d->failed;
}

/* ---- the entry ---- */

/* Times to live, limits and dead letters go by the batches of unsettled messages. A stream has none of these,
 * but a message that has returned may be on its way to be set aside. */
bool batch_may_merge(const struct ledger *l, const struct stored_batch *b) {
    for (size_t i = 0; b->unsettled && i < l->subscriptions_count; i++)
        if (!l->settings.stream || ranges_covered(&l->subscriptions[i]->returned, b->base, batch_end(b)))
            return false;
    return b->base >= l->release_below;
}

/* Other entries can come between the leader's choice and the merged batch. */
static bool has_sources(const struct ledger *l, uint64_t at, uint64_t end) {
    const struct stored_batch *b = batches_at(&l->batches, at);
    for (; at < end && b && b->base == at && batch_may_merge(l, b); b = batches_next(&l->batches, b))
        at = batch_end(b);
    return at == end;
}

void batches_merge(struct ledger *l, const struct entry *entry, struct ledger_changes *changes) {
    struct batches *all = &l->batches;
    struct batch_header h;
    batch_read_header(entry->body->data, &h);
    uint64_t end = h.base_offset + h.count;
    if (!h.count || !has_sources(l, h.base_offset, end)) {
        ledger_batch_dead(changes, entry->index);
        return;
    }
    size_t first = batches_position(all, h.base_offset), last = batches_position(all, end - 1);
    int64_t stamp = batches_item(all, last)->stamp;
    uint32_t unsettled = 0;
    for (size_t at = first; at <= last; at++) {
        struct stored_batch *source = batches_item(all, at);
        unsettled += source->unsettled;
        if (!source->dead) {
            checkpoint_keep(l, source);
            batch_set_unsettled(l, source, 0);
            batch_remove(l, source, changes);
            batch_extra_free(all, source);
        }
        *source = (struct stored_batch){.index = source->index, .base = end, .stamp = stamp, .dead = true};
    }
    struct stored_batch *b = batches_item(all, first);
    *b = (struct stored_batch){
        .index = b->index, .base = h.base_offset, .stamp = stamp, .count = h.count, .bytes = h.size};
    all->dead--;
    note_merged(all, b, entry->index);
    traits_store(l, b, &h, entry->body);
    if (l->settings.limit_ready)
        sizes_note(all, b, entry->body, true);
    l->stored_messages += h.count;
    l->stored_bytes += h.size;
    batch_set_unsettled(l, b, unsettled);
}
