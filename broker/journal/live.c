// SPDX-License-Identifier: Apache-2.0
#include "journal/live.h"

#include <stdlib.h>

#include "base/large.h"
#include "base/search.h"
#include "base/xalloc.h"

static void settle(const struct live_list *l, struct live_cursor *c) {
    c->slot = c->item < l->count ? &l->items[c->item] : NULL;
    if (!c->slot)
        return;
    if (c->span + 1 < l->spans_count && l->spans[c->span + 1].first == c->item)
        c->span++;
    c->index = l->spans[c->span].index + c->slot->above;
    c->epoch = l->spans[c->span].epoch;
}

struct live_cursor live_from(const struct live_list *l, uint64_t index) {
    struct live_cursor c = {0};
    if (!l->count)
        return c;
    size_t next_span = LOWER_BOUND(i, 1, l->spans_count, l->spans[i].index <= index);
    size_t end = next_span < l->spans_count ? l->spans[next_span].first : l->count;
    c.span = next_span - 1;
    c.item = LOWER_BOUND(i, l->spans[c.span].first, end, l->spans[c.span].index + l->items[i].above < index);
    settle(l, &c);
    return c;
}

void live_next(const struct live_list *l, struct live_cursor *c) {
    c->item++;
    settle(l, c);
}

struct slot *live_find(const struct live_list *l, uint64_t index, uint64_t *epoch) {
    struct live_cursor c = live_from(l, index);
    if (epoch)
        *epoch = c.epoch;
    return c.index == index ? c.slot : NULL;
}

void live_append(struct live_list *l, uint64_t index, uint64_t epoch, struct slot slot) {
    struct live_span *span = l->spans_count ? &l->spans[l->spans_count - 1] : NULL;
    if (!span || span->epoch != epoch || index - span->index > UINT16_MAX) {
        xgrow(&l->spans, &l->spans_capacity, l->spans_count + 1, sizeof *l->spans);
        span = &l->spans[l->spans_count++];
        *span = (struct live_span){index, epoch, l->count};
    }
    slot.above = (uint16_t)(index - span->index);
    if (l->count == l->capacity)
        large_grow(&l->items, &l->capacity, l->count + 1, sizeof *l->items);
    l->items[l->count++] = slot;
}

struct slot live_put(struct live_list *l, uint64_t index, uint64_t epoch, struct slot slot) {
    struct live_list copy = {0};
    struct slot old = {0};
    struct live_cursor place = live_from(l, index);
    if (!place.slot) {
        live_append(l, index, epoch, slot);
        return old;
    }
    for (struct live_cursor c = live_from(l, 0); c.slot; live_next(l, &c)) {
        if (c.item == place.item)
            live_append(&copy, index, epoch, slot);
        if (c.index == index)
            old = *c.slot;
        else
            live_append(&copy, c.index, c.epoch, *c.slot);
    }
    live_free(l);
    *l = copy;
    return old;
}

struct slot live_pop(struct live_list *l) {
    struct slot last = l->items[--l->count];
    if (l->spans[l->spans_count - 1].first == l->count)
        l->spans_count--;
    if (!l->count)
        live_free(l);
    return last;
}

bool live_shrink(struct live_list *l) {
    if (!l->count)
        live_free(l);
    return large_shrink(&l->items, &l->capacity, l->count, sizeof *l->items);
}

size_t live_memory(const struct live_list *l) {
    return l->count * sizeof *l->items + l->spans_count * sizeof *l->spans;
}

void live_free(struct live_list *l) {
    large_free(l->items);
    free(l->spans);
    *l = (struct live_list){0};
}
