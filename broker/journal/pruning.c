// SPDX-License-Identifier: Apache-2.0
/*
 * A slot that is released late only keeps its segment a little longer. So a checkpoint or a drop takes effect
 * at once, and the slots follow in steps: first the old live list, then the covered entries. The new live
 * list is written over the old one, because that can be the largest thing in memory.
 */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/large.h"
#include "base/xalloc.h"
#include "journal/state.h"

struct pruning {
    struct partition *partition; /* NULL: no slot stays, and the pruning owns old.items */
    struct live_list old;
    struct live_cursor cursor; /* in `old` */
    size_t written;            /* without a partition: items at the start of `old` that were meant to stay */
    struct entry_slot *entries;
    uint64_t first; /* the index of entries[0] */
    size_t entries_done, entries_count;
    struct body *runs;
    struct runs_reader run;
    struct pruning *prev, *next;
};

static void keep_if_listed(struct state *s, struct pruning *g, uint64_t index, uint64_t epoch,
                           struct slot slot) {
    bool listed = g->partition;
    while (listed && g->run.last < index)
        listed = runs_next(&g->run);
    if (listed && g->run.first <= index)
        live_append(&g->partition->live, index, epoch, slot);
    else
        slot_release(s, &slot);
}

static void advance(struct state *s, struct pruning *g) {
    struct partition *p = g->partition;
    size_t left = s->step;
    for (; left && g->written; left--)
        slot_release(s, &g->old.items[--g->written]);
    for (; left && g->cursor.slot; left--, live_next(&g->old, &g->cursor))
        keep_if_listed(s, g, g->cursor.index, g->cursor.epoch, *g->cursor.slot);
    if (g->cursor.slot) /* a search must not look at the overwritten items */
        g->old.spans[g->cursor.span].first = g->cursor.item;
    for (; left && g->entries_done < g->entries_count; left--, g->entries_done++) {
        const struct entry_slot *e = &g->entries[g->entries_done];
        keep_if_listed(s, g, g->first + g->entries_done, e->epoch, e->slot);
    }
    bool is_shorter = p && p->live.count < g->old.count;
    if (!left || (is_shorter && !live_shrink(&p->live)))
        return;
    if (p) {
        p->pruning = NULL;
        g->old.items = NULL;
    }
    DL_DELETE(s->prunings, g);
    live_free(&g->old);
    large_free(g->entries);
    body_drop(g->runs);
    free(g);
}

static struct pruning *take_list(struct state *s, struct live_list *l) {
    struct pruning *g = xmalloc(sizeof *g);
    *g = (struct pruning){.old = *l, .cursor = live_from(l, 0)};
    *l = (struct live_list){0};
    DL_APPEND(s->prunings, g);
    return g;
}

static void take_entries(struct pruning *g, struct partition *p, size_t count) {
    g->entries = p->entries;
    g->entries_count = count;
    g->first = p->base_index + 1;
    p->capacity = p->count -= count;
    size_t bytes = p->count * sizeof *p->entries;
    p->entries = bytes ? memcpy(large_resize(NULL, bytes), g->entries + count, bytes) : NULL;
}

void prune_to(struct state *s, struct partition *p, uint64_t base, struct body *runs) {
    struct pruning *g = p->pruning = take_list(s, &p->live);
    g->partition = p;
    g->runs = body_keep(runs);
    g->run.bytes = decoder_of(runs->data, runs->size);
    p->live = (struct live_list){.items = g->old.items, .capacity = g->old.capacity};
    take_entries(g, p, (size_t)(base - p->base_index));
    advance(s, g);
}

void prune_all(struct state *s, struct partition *p, uint64_t to) {
    struct pruning *g = p->pruning;
    if (g) {
        g->partition = NULL;
        g->old.items = p->live.items;
        g->written = p->live.count;
        p->pruning = NULL;
        p->live.items = NULL;
        live_free(&p->live);
    }
    g = take_list(s, &p->live);
    take_entries(g, p, (size_t)(to - p->base_index));
    advance(s, g);
}

void prune_list(struct state *s, struct live_list *l) {
    advance(s, take_list(s, l));
}

void prune_step(struct state *s) {
    if (s->prunings)
        advance(s, s->prunings);
}

void prune_finish(struct state *s, struct partition *p) {
    while (p->pruning)
        advance(s, p->pruning);
}

struct slot *pruning_slot(const struct pruning *g, uint64_t index, uint64_t *epoch) {
    if (index < g->first)
        return g->cursor.slot && index >= g->cursor.index ? live_find(&g->old, index, epoch) : NULL;
    if (index - g->first < g->entries_done)
        return NULL;
    if (epoch)
        *epoch = g->entries[index - g->first].epoch;
    return &g->entries[index - g->first].slot;
}

size_t pruning_memory(const struct pruning *g) {
    return g ? (g->old.count - g->cursor.item + g->entries_count - g->entries_done) * sizeof(struct slot) : 0;
}
