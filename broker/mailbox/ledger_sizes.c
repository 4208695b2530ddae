// SPDX-License-Identifier: Apache-2.0
/*
 * The size of each body, in a mailbox whose limits count only bodies. A byte cap may come at any time, so all
 * such mailboxes know the sizes. They are apart from the other traits, so that most batches need only 4
 * bytes.
 */
#include <stdlib.h>

#include "base/body.h"
#include "base/check.h"
#include "base/xalloc.h"
#include "mailbox/ledger.h"
#include "proto/batch_body.h"

union size_list {
    uint32_t *sizes;
    size_t next_free; /* as sizes.first_free */
};

static struct batch_sizes sizes_of(const struct batches *all, const struct stored_batch *b) {
    return all->sizes.items ? all->sizes.items[b - all->items] : (struct batch_sizes){0};
}

static size_t list_bytes(const struct stored_batch *b) {
    return b->count * sizeof(uint32_t) + sizeof(union size_list) + ALLOCATION_BYTES;
}

static size_t take_place(struct sizes *s) {
    if (!s->first_free) {
        xgrow(&s->lists, &s->lists_capacity, s->lists_count + 1, sizeof *s->lists);
        return s->lists_count++;
    }
    size_t place = s->first_free - 1;
    s->first_free = s->lists[place].next_free;
    return place;
}

static struct batch_sizes *sizes_make(struct batches *all, const struct stored_batch *b) {
    if (!all->sizes.items)
        all->sizes.items = xcalloc(all->capacity, sizeof *all->sizes.items);
    return &all->sizes.items[b - all->items];
}

/* Call it for the messages of a batch in their order. Those that are left out get the size of the first. */
static void note(struct batches *all, const struct stored_batch *b, uint32_t message, uint32_t size,
                 bool saved) {
    struct sizes *s = &all->sizes;
    struct batch_sizes *x = sizes_make(all, b);
    if (message == 0) {
        *x = (struct batch_sizes){.value = size, .known = true, .saved = saved};
        s->known++;
        all->saved_words += saved;
    }
    if (!x->each && size != x->value) {
        uint32_t *list = xmalloc(b->count * sizeof *list);
        for (uint32_t i = 0; i < b->count; i++)
            list[i] = x->value;
        x->value = (uint32_t)take_place(s);
        x->each = true;
        s->lists[x->value].sizes = list;
        all->traits_bytes += list_bytes(b);
        all->saved_words += saved ? b->count - 1u : 0;
    }
    if (x->each)
        s->lists[x->value].sizes[message] = size;
}

void sizes_note(struct batches *all, const struct stored_batch *b, const struct body *body, bool saved) {
    struct batch_cursor cursor = batch_body_messages(body);
    struct batch_message m;
    for (uint32_t i = 0; i < b->count; i++) {
        CHECK(batch_next(&cursor, &m));
        note(all, b, i, (uint32_t)m.payload.size, saved);
    }
}

void sizes_note_sum(struct batches *all, const struct stored_batch *b, uint32_t sum) {
    if (sum && !sizes_of(all, b).known)
        sizes_make(all, b)->value = sum;
}

void sizes_forget(struct batches *all, const struct stored_batch *b) {
    struct sizes *s = &all->sizes;
    struct batch_sizes x = sizes_of(all, b);
    s->known -= x.known;
    if (s->items)
        s->items[b - all->items] = (struct batch_sizes){0};
    if (!x.each)
        return;
    free(s->lists[x.value].sizes);
    s->lists[x.value].next_free = s->first_free;
    s->first_free = (size_t)x.value + 1;
    all->traits_bytes -= list_bytes(b);
}

bool ledger_counts_bodies(const struct mailbox_settings *s) {
    return s->limit_ready && s->max_bytes;
}

bool batch_lacks_sizes(const struct ledger *l, const struct stored_batch *b) {
    return l->settings.limit_ready && !sizes_of(&l->batches, b).known;
}

uint32_t batch_weight_steps(const struct batches *all, const struct stored_batch *b) {
    return sizes_of(all, b).each ? b->count : 1;
}

uint64_t batch_weight(const struct batches *all, const struct stored_batch *b, uint64_t first, uint64_t end) {
    struct batch_sizes x = sizes_of(all, b);
    uint64_t sum = 0;
    if (!x.known) {
        uint64_t whole = x.value ? x.value : b->bytes;
        return (end - b->base) * whole / b->count - (first - b->base) * whole / b->count;
    }
    if (!x.each)
        return (end - first) * x.value;
    for (; first < end; first++)
        sum += all->sizes.lists[x.value].sizes[first - b->base];
    return sum;
}

/* ---- in checkpoints ---- */

unsigned sizes_form(const struct batches *all, const struct stored_batch *b) {
    struct batch_sizes x = sizes_of(all, b);
    return x.saved ? (1u | (unsigned)x.each << TRAITS) << TRAIT_SIZE : 0;
}

void sizes_write(const struct batches *all, const struct stored_batch *b, struct encoder *e) {
    struct batch_sizes x = sizes_of(all, b);
    for (uint32_t i = 0; x.saved && i < (x.each ? b->count : 1u); i++)
        encode_u32(e, (x.each ? all->sizes.lists[x.value].sizes[i] : x.value) + 1u);
}

bool sizes_read(struct batches *all, const struct stored_batch *b, bool each, struct decoder *d) {
    for (uint32_t i = 0; i < (each ? b->count : 1u); i++) {
        uint32_t word = decode_u32(d);
        if (!word || word > b->bytes)
            return false;
        note(all, b, i, word - 1, true);
    }
    return true;
}
