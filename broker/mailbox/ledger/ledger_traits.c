// SPDX-License-Identifier: Apache-2.0
/*
 * Traits: what dispatch must know about each stored message without reading it. A batch stores a trait not at
 * all if it is 0 for every message, once if it is the same, and else once for each message.
 */
#include <stdlib.h>

#include "base/body.h"
#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "mailbox/ledger/key_hash.h"
#include "mailbox/ledger/ledger.h"
#include "proto/batch_body.h"

/* The words of the traits below this one. */
static size_t words_before(const struct batch_extra *x, uint32_t count, unsigned trait) {
    size_t words = 0;
    for (unsigned t = 0; t < trait; t++)
        words += x->each >> t & 1 ? count : x->present >> t & 1u;
    return words;
}

const struct batch_extra *batch_extra(const struct batches *all, const struct stored_batch *b) {
    static const struct batch_extra none;
    return all->extras ? &all->extras[b - all->items] : &none;
}

struct batch_extra *batch_extra_make(struct batches *all, const struct stored_batch *b) {
    if (!all->extras)
        all->extras = xcalloc(all->capacity, sizeof *all->extras);
    return &all->extras[b - all->items];
}

const uint32_t *batch_extra_words(const struct batch_extra *x) {
    return x->words > BATCH_EXTRA_FEW ? x->many : x->few;
}

uint32_t *traits_make(struct batches *all, const struct stored_batch *b, uint8_t present, uint8_t each) {
    struct batch_extra *x = batch_extra_make(all, b);
    x->present = present;
    x->each = each;
    x->words = (uint32_t)words_before(x, b->count, TRAITS);
    all->saved_words += x->words;
    all->with_ttl += (present & TRAITS_TTL) != 0;
    if (x->words <= BATCH_EXTRA_FEW)
        return x->few;
    all->traits_bytes += x->words * sizeof *x->many + ALLOCATION_BYTES;
    x->many = xmalloc(x->words * sizeof *x->many);
    return x->many;
}

void batch_extra_free(struct batches *all, const struct stored_batch *b) {
    sizes_forget(all, b);
    if (!all->extras)
        return;
    struct batch_extra *x = batch_extra_make(all, b);
    all->with_ttl -= (x->present & TRAITS_TTL) != 0;
    if (x->words > BATCH_EXTRA_FEW) {
        all->traits_bytes -= x->words * sizeof *x->many + ALLOCATION_BYTES;
        free(x->many);
    }
    body_drop(x->body);
    *x = (struct batch_extra){0};
}

uint32_t batch_trait(const struct batches *all, const struct stored_batch *b, enum trait trait,
                     uint64_t offset, uint64_t *end) {
    const struct batch_extra *x = batch_extra(all, b);
    if (end && *end > batch_end(b))
        *end = batch_end(b);
    if (!(x->present >> trait & 1))
        return 0;
    const uint32_t *values = batch_extra_words(x) + words_before(x, b->count, trait);
    if (!(x->each >> trait & 1))
        return values[0];
    uint32_t value = values[offset - b->base];
    for (uint64_t at = offset + 1; end && at < *end; at++)
        if (values[at - b->base] != value)
            *end = at;
    return value;
}

int64_t batch_ttl(const struct batches *all, const struct stored_batch *b, uint64_t offset, uint64_t *end) {
    uint64_t low = batch_trait(all, b, TRAIT_TTL_LOW, offset, end);
    return (int64_t)((uint64_t)batch_trait(all, b, TRAIT_TTL_HIGH, offset, end) << 32 | low);
}

size_t batch_saved_words(const struct batches *all, const struct stored_batch *b) {
    unsigned sizes = sizes_form(all, b) >> TRAIT_SIZE;
    return batch_extra(all, b)->words + (sizes >> TRAITS ? b->count : sizes);
}

/* ---- a new batch ---- */

/* older: by so much than the stamp of its batch, if that is merged. */
static void traits_of(const struct ledger *l, const struct batch_header *h, const struct batch_message *m,
                      usec_t older, uint32_t out[TRAITS]) {
    struct batch_attributes a = {0};
    uint32_t highest = l->settings.priorities ? l->settings.priorities - 1 : 0;
    if (h->version != BATCH_VERSION)
        attributes_read(m->attributes, &a);
    if (a.ttl > 0)
        a.ttl = a.ttl > older ? a.ttl - older : ATTRIBUTE_TTL_OVER;
    out[TRAIT_KEY] = ledger_by_key(l) ? message_key_hash(m) : 0;
    out[TRAIT_PRIORITY] = MIN(a.priority, highest);
    out[TRAIT_TTL_LOW] = (uint32_t)a.ttl;
    out[TRAIT_TTL_HIGH] = (uint32_t)((uint64_t)a.ttl >> 32);
}

void traits_store(struct ledger *l, const struct stored_batch *b, const struct batch_header *h,
                  const struct body *body) {
    if (l->settings.stream || (h->version == BATCH_VERSION && !ledger_by_key(l)))
        return;
    struct batch_cursor cursor = batch_body_messages(body);
    struct batch_parts parts = batch_body_parts(body);
    struct batch_message message;
    uint32_t(*values)[TRAITS] = xcalloc(h->count, sizeof *values);
    unsigned present = 0, each = 0;
    for (uint32_t i = 0; i < h->count; i++) {
        CHECK(batch_next(&cursor, &message));
        if (i == parts.part.first + parts.part.count)
            CHECK(batch_parts_next(&parts));
        traits_of(l, h, &message, b->stamp - parts.part.stamp, values[i]);
        for (unsigned t = 0; t < TRAITS; t++) {
            present |= (unsigned)(values[i][t] != 0) << t;
            each |= (unsigned)(values[i][t] != values[0][t]) << t;
        }
    }
    uint32_t *words = present ? traits_make(&l->batches, b, (uint8_t)present, (uint8_t)each) : NULL;
    for (unsigned t = 0; words && t < TRAITS; t++)
        for (uint32_t i = 0; i < (each >> t & 1 ? h->count : present >> t & 1); i++)
            *words++ = values[i][t];
    free(values);
}
