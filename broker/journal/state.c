// SPDX-License-Identifier: Apache-2.0
#include "journal/state.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/large.h"
#include "base/search.h"
#include "base/shared.h"
#include "base/xalloc.h"
#include "testing/mutation.h"

/* ---- segments ---- */

static size_t segment_place(const struct state *s, uint32_t number) {
    return LOWER_BOUND(i, 0, s->segments_count, s->segments[i]->number < number);
}

struct segment *segment_add(struct state *s, uint32_t number, uint32_t bytes, uint32_t end) {
    size_t at = segment_place(s, number);
    CHECK(at == s->segments_count || s->segments[at]->number != number);
    struct segment *g = xcalloc(1, sizeof *g);
    g->number = number;
    g->bytes = bytes;
    g->end = end;
    xgrow(&s->segments, &s->segments_capacity, s->segments_count + 1, sizeof *s->segments);
    memmove(s->segments + at + 1, s->segments + at, (s->segments_count - at) * sizeof *s->segments);
    s->segments[at] = g;
    s->segments_count++;
    return g;
}

struct segment *segment_find(struct state *s, uint32_t number) {
    if (s->recent && s->recent->number == number)
        return s->recent;
    size_t at = segment_place(s, number);
    if (at == s->segments_count || s->segments[at]->number != number)
        return NULL;
    return s->recent = s->segments[at];
}

struct segment *segment_head(const struct state *s) {
    CHECK(s->segments_count > 0);
    return s->segments[s->segments_count - 1];
}

struct segment *segment_take(struct state *s, uint32_t number) {
    size_t at = segment_place(s, number);
    CHECK(at < s->segments_count && s->segments[at]->number == number);
    struct segment *g = s->segments[at];
    for (size_t i = 0; i < g->partitions_count; i++) {
        struct partition *p = partition_find(s, g->partitions[i]);
        if (p)
            p->holders--;
    }
    s->recent = NULL;
    s->segments_count--;
    memmove(s->segments + at, s->segments + at + 1, (s->segments_count - at) * sizeof *s->segments);
    return g;
}

void segment_free(struct segment *g) {
    free(g->partitions);
    free(g->tails);
    free(g);
}

void segment_add_tail(struct segment *g, uint32_t offset, uint32_t bytes) {
    xgrow(&g->tails, &g->tails_capacity, g->tails_count + 1, sizeof *g->tails);
    g->tails[g->tails_count++] = (struct tail){.offset = offset, .bytes = bytes};
}

void segment_add_holder(struct segment *g, struct partition *p) {
    p->holders++;
    xgrow(&g->partitions, &g->partitions_capacity, g->partitions_count + 1, sizeof *g->partitions);
    g->partitions[g->partitions_count++] = p->id;
}

void segment_note(struct segment *g, struct partition *p) {
    if (p->noted != g->number)
        segment_add_holder(g, p);
    p->noted = g->number;
}

void segment_note_death(struct state *s, uint32_t number, struct partition *p) {
    struct segment *g = segment_find(s, number);
    if (!g->copies || p->noted_death == number)
        return;
    p->noted_death = number;
    for (size_t i = 0; i < g->partitions_count; i++)
        if (g->partitions[i] == p->id)
            return;
    segment_add_holder(g, p);
    if (g == segment_head(s))
        p->noted = number;
}

/* ---- slots ---- */

static bool counts_as_live(const struct state *s, const struct slot *slot) {
    return state_keeps(s, slot->type) && !(slot->flags & SLOT_DEAD);
}

static int by_offset(const void *key, const void *item) {
    uint32_t wanted = *(const uint32_t *)key, offset = ((const struct tail *)item)->offset;
    return (wanted > offset) - (wanted < offset);
}

struct slot slot_of(struct state *s, struct position at, const struct record *r) {
    struct slot slot = {.segment = at.segment, .offset = at.offset, .bytes = r->bytes, .type = r->type};
    const struct segment *g = r->tail_offset ? segment_find(s, at.segment) : NULL;
    if (!g || !g->tails_count)
        return slot;
    const struct tail *t = bsearch(&r->tail_offset, g->tails, g->tails_count, sizeof *g->tails, by_offset);
    if (t) {
        slot.flags = SLOT_JOINED;
        slot.tail = (uint32_t)(t - g->tails);
    }
    return slot;
}

const struct tail *slot_tail(const struct state *s, const struct slot *slot) {
    return slot->flags & SLOT_JOINED ? &s->segments[segment_place(s, slot->segment)]->tails[slot->tail] : NULL;
}

uint32_t slot_bytes(const struct state *s, const struct slot *slot) {
    const struct tail *t = slot_tail(s, slot);
    return t ? BODY_HEAD_BYTES + t->bytes : slot->bytes;
}

void slot_place(struct slot *slot, struct slot place) {
    slot->segment = place.segment;
    slot->offset = place.offset;
    slot->bytes = place.bytes;
    enum { OF_RECORD = SLOT_JOINED | SLOT_BAD };
    slot->flags = (uint8_t)((slot->flags & ~OF_RECORD) | (place.flags & OF_RECORD));
}

static uint32_t own_bytes(const struct slot *slot) {
    return slot->flags & SLOT_JOINED ? JOINED_BYTES : slot->bytes;
}

static bool uses_tail(const struct slot *slot) {
    return (slot->flags & (SLOT_JOINED | SLOT_LENT)) == SLOT_JOINED;
}

static void add_live(struct state *s, struct segment *g, const struct slot *slot) {
    if (!counts_as_live(s, slot))
        return;
    g->live += own_bytes(slot);
    g->live_refs++;
    if (!uses_tail(slot))
        return;
    struct tail *t = &g->tails[slot->tail];
    if (t->users++)
        s->shared_bytes += t->bytes;
    else
        g->live += t->bytes;
}

static void remove_live(struct state *s, struct segment *g, const struct slot *slot) {
    if (!counts_as_live(s, slot))
        return;
    g->live -= own_bytes(slot);
    g->live_refs--;
    if (!uses_tail(slot))
        return;
    struct tail *t = &g->tails[slot->tail];
    CHECK(t->users > 0);
    if (--t->users)
        s->shared_bytes -= t->bytes;
    else
        g->live -= t->bytes;
}

void slot_hold(struct state *s, const struct slot *slot) {
    if (!slot->segment)
        return;
    struct segment *g = segment_find(s, slot->segment);
    CHECK(g);
    g->refs++;
    g->holes += slot_is_hole(slot);
    g->held += own_bytes(slot);
    if (slot->flags & SLOT_JOINED && g->tails[slot->tail].refs++ == 0)
        g->held += g->tails[slot->tail].bytes;
    add_live(s, g, slot);
}

void slot_release(struct state *s, const struct slot *slot) {
    if (!slot->segment)
        return;
    struct segment *g = segment_find(s, slot->segment);
    CHECK(g && g->refs > 0 && g->held >= own_bytes(slot));
    g->refs--;
    g->holes -= slot_is_hole(slot);
    g->held -= own_bytes(slot);
    if (slot->flags & SLOT_JOINED && --g->tails[slot->tail].refs == 0)
        g->held -= g->tails[slot->tail].bytes;
    g->release = s->ticket;
    remove_live(s, g, slot);
}

void slot_move(struct state *s, struct slot *slot, struct slot place) {
    if (!place.segment)
        place.bytes = slot_bytes(s, slot);
    slot_release(s, slot);
    slot_place(slot, place);
    slot_hold(s, slot);
}

void slot_lend(struct state *s, struct slot *slot, bool lent) {
    if (!(slot->flags & SLOT_JOINED))
        return;
    struct segment *g = segment_find(s, slot->segment);
    remove_live(s, g, slot);
    slot->flags = (uint8_t)(lent ? slot->flags | SLOT_LENT : slot->flags & ~SLOT_LENT);
    add_live(s, g, slot);
}

void slot_kill(struct state *s, struct slot *slot) {
    if (slot->segment)
        remove_live(s, segment_find(s, slot->segment), slot);
    slot->flags |= SLOT_DEAD;
}

struct journal_location slot_location(const struct state *s, uint64_t partition, uint64_t index, uint64_t epoch,
                                      const struct slot *slot) {
    const struct tail *t = slot_tail(s, slot);
    return (struct journal_location){.partition = partition,
                                     .index = index,
                                     .epoch = epoch,
                                     .type = slot->type,
                                     .bytes = slot_bytes(s, slot),
                                     .segment = slot->segment,
                                     .offset = slot->offset,
                                     .tail_offset = t ? t->offset : 0};
}

void checkpoint_count(struct state *s, const struct partition *p, int by) {
    struct segment *g = p->checkpoint.segment ? segment_find(s, p->checkpoint.segment) : NULL;
    if (g)
        g->checkpoints += (uint64_t)((int64_t)record_space(p->checkpoint.bytes) * by);
}

/* ---- partitions ---- */

struct partition *partition_find(const struct state *s, uint64_t id) {
    struct partition *p;
    HASH_FIND(hh, s->partitions, &id, sizeof id, p);
    return p;
}

struct partition *partition_get(struct state *s, uint64_t id) {
    struct partition *p = partition_find(s, id);
    if (p)
        return p;
    p = xcalloc(1, sizeof *p);
    p->id = id;
    HASH_ADD(hh, s->partitions, id, sizeof p->id, p);
    return p;
}

void partition_clear(struct partition *p) {
    struct partition cleared = {.id = p->id, .reject = p->reject, .hh = p->hh};
    free(p->entries);
    live_free(&p->live);
    live_free(&p->staging.batches);
    live_free(&p->staging.earlier);
    free(p->strays);
    body_drop(p->kept);
    *p = cleared;
}

void partition_delete(struct state *s, struct partition *p) {
    HASH_DEL(s->partitions, p);
    partition_clear(p);
    free(p);
}

void state_free(struct state *s) {
    struct partition *p, *next;
    while (s->prunings)
        prune_step(s);
    HASH_ITER(hh, s->partitions, p, next)
    partition_delete(s, p);
    for (size_t i = 0; i < s->segments_count; i++)
        segment_free(s->segments[i]);
    free(s->segments);
    free(s->with_holes);
}

uint64_t partition_last(const struct partition *p) {
    return p->base_index + p->count;
}

uint64_t partition_last_epoch(const struct partition *p) {
    return p->count ? p->entries[p->count - 1].epoch : p->base_epoch;
}

struct slot *partition_slot(const struct partition *p, uint64_t index, uint64_t *epoch) {
    if (index <= p->base_index) {
        struct slot *waiting = p->pruning ? pruning_slot(p->pruning, index, epoch) : NULL;
        return waiting ? waiting : live_find(&p->live, index, epoch);
    }
    if (index > partition_last(p))
        return NULL;
    struct entry_slot *e = &p->entries[index - p->base_index - 1];
    if (epoch)
        *epoch = e->epoch;
    return &e->slot;
}

void partition_append(struct state *s, struct partition *p, uint64_t epoch, struct slot slot) {
    large_grow(&p->entries, &p->capacity, p->count + 1, sizeof *p->entries);
    p->entries[p->count++] = (struct entry_slot){slot, epoch};
    slot_hold(s, &slot);
    partition_promise(p, epoch, 0);
}

bool partition_promise(struct partition *p, uint64_t epoch, uint64_t candidate) {
    if (epoch < p->promise || (epoch == p->promise && (!candidate || candidate == p->candidate)))
        return false;
    p->promise = epoch;
    p->candidate = candidate;
    return true;
}

void partition_truncate(struct state *s, struct partition *p, uint64_t after_index) {
    while (partition_last(p) > after_index && p->count > 0)
        slot_release(s, &p->entries[--p->count].slot);
}

void partition_forget_staged(struct state *s, struct partition *p) {
    prune_list(s, &p->staging.batches);
    prune_list(s, &p->staging.earlier);
    p->staging = (struct staging){0};
}

void partition_drop(struct state *s, struct partition *p, uint64_t promise) {
    prune_all(s, p, partition_last(p));
    partition_forget_staged(s, p);
    p->base_index = p->base_epoch = 0;
    checkpoint_count(s, p, -1);
    p->checkpoint = (struct slot){0};
    p->dropped = true;
    p->boot = 0;
    partition_mend(p);
    partition_promise(p, promise, 0);
    if (MUTATED(promise_not_in_drop))
        p->promise = 0;
}

void partition_damage(struct partition *p, uint64_t from_index, bool promise_lost) {
    if (!p->damaged || from_index < p->damaged_from)
        p->damaged_from = from_index;
    p->damaged = true;
    p->promise_lost |= promise_lost;
}

void partition_mend(struct partition *p) {
    p->damaged = p->promise_lost = false;
    p->damaged_from = 0;
}

/* ---- checkpoints ---- */

static bool reaches(const struct live_list *l, struct live_cursor *c, struct journal_live *want) {
    while (c->slot && c->index < want->index)
        live_next(l, c);
    if (!c->slot || c->index != want->index || (want->epoch && want->epoch != c->epoch))
        return false;
    want->epoch = c->epoch;
    return true;
}

/* Finds the log's batches in ascending order. Sets want->epoch if it is 0. */
static bool find_next(const struct partition *p, struct live_cursor *live, struct journal_live *want) {
    uint64_t epoch = want->epoch;
    if (want->index <= p->base_index)
        return reaches(&p->live, live, want);
    return partition_slot(p, want->index, &want->epoch) && (!epoch || epoch == want->epoch);
}

bool partition_resolve(const struct partition *p, const struct journal_checkpoint *c, struct live_runs *out) {
    struct live_cursor live = {0};
    if (c->install)
        return !c->runs || (!p->staging.missing && c->runs->batches == p->staging.batches.count);
    for (size_t i = 0; i < c->live_count; i++) {
        struct journal_live want = c->live ? c->live[i] : c->live_at(c->live_list, i);
        CHECK(want.index <= c->base_index);
        if (i == 0)
            live = live_from(&p->live, want.index);
        if (!find_next(p, &live, &want))
            return false;
        runs_add(out, want.index, want.epoch);
    }
    return true;
}

void partition_lower_base(struct partition *p, uint64_t base) {
    size_t more = (size_t)(p->base_index - base), moved = 0;
    large_grow(&p->entries, &p->capacity, p->count + more, sizeof *p->entries);
    memmove(p->entries + more, p->entries, p->count * sizeof *p->entries);
    memset(p->entries, 0, more * sizeof *p->entries);
    p->entries[more - 1].epoch = p->base_epoch;
    for (struct live_cursor c = live_from(&p->live, base + 1); c.slot; live_next(&p->live, &c), moved++)
        p->entries[c.index - base - 1] = (struct entry_slot){*c.slot, c.epoch};
    while (moved--)
        live_pop(&p->live);
    p->count += more;
    p->base_index = base;
}

static void install(struct state *s, struct partition *p, const struct journal_checkpoint *c) {
    prune_all(s, p, c->keeps_log ? c->base_index : partition_last(p));
    if (!c->runs)
        return;
    p->live = p->staging.batches;
    p->staging.batches = (struct live_list){0};
    partition_forget_staged(s, p);
}

void partition_rebase(struct state *s, struct partition *p, const struct journal_checkpoint *c,
                      struct body *runs) {
    if (c->install)
        install(s, p, c);
    else
        prune_to(s, p, c->base_index, runs);
    p->base_index = c->base_index;
    p->base_epoch = c->base_epoch;
    p->dropped = false;
}
