// SPDX-License-Identifier: Apache-2.0
/*
 * The batches of scheduled messages. The ledger knows only how many messages were taken from each, and which
 * one is next. The leader reads and moves them (schedule.c).
 */
#include <stdlib.h>

#include "base/body.h"
#include "base/bulk.h"
#include "base/check.h"
#include "base/minmax.h"
#include "base/search.h"
#include "base/xalloc.h"
#include "mailbox/ledger/ledger.h"
#include "model/status/states.h"

bool due_before(struct due a, struct due b) {
    return a.time != b.time ? a.time < b.time : a.number < b.number;
}

struct due message_due(const struct batch_header *h, uint32_t position, const struct batch_message *m) {
    struct batch_attributes a;
    attributes_read(m->attributes, &a);
    if (h->flags & BATCH_FLAG_MOVED)
        return (struct due){a.due, a.number};
    if (h->flags & BATCH_FLAG_WALL_TIME)
        return (struct due){MAX(a.due, h->published), h->base_offset + position};
    return (struct due){a.due > h->stamp ? a.due : h->stamp + a.delay, h->base_offset + position};
}

struct scheduled_batch schedule_describe(const struct body *body) {
    struct batch_header h;
    struct batch_message m;
    batch_read_header(body->data, &h);
    struct scheduled_batch b = {.count = h.count, .bytes = h.size, .chain = h.base_offset};
    b.wall_time = h.flags & BATCH_FLAG_WALL_TIME;
    struct batch_cursor cursor = batch_messages(body->data, body->size);
    for (uint32_t i = 0; batch_next(&cursor, &m); i++) {
        struct due due = message_due(&h, i, &m);
        if (i == 0 || due_before(due, b.next))
            b.next = due;
        if (i == 0 || due_before(b.last, due))
            b.last = due;
    }
    if (h.flags & BATCH_FLAG_MOVED) {
        struct entry_moves moves = entry_moves(body);
        b.chain = moves.chain;
        b.generation = moves.generation;
    }
    return b;
}

struct scheduled_batch *schedule_from(const struct schedule *s, uint64_t index) {
    size_t low = LOWER_BOUND(i, 0, s->count, s->items[i].index < index);
    while (low < s->count && s->items[low].taken == s->items[low].count)
        low++;
    return low < s->count ? &s->items[low] : NULL;
}

struct scheduled_batch *schedule_find(const struct schedule *s, uint64_t index) {
    struct scheduled_batch *b = schedule_from(s, index);
    return b && b->index == index ? b : NULL;
}

struct mailbox_peeked schedule_peek(const struct schedule *all, usec_t skew, uint64_t index, struct due *from,
                                    struct due until) {
    for (const struct scheduled_batch *b = schedule_from(all, index); b && b < all->items + all->count; b++) {
        usec_t to_wall = b->wall_time ? 0 : skew;
        struct due next = {b->next.time + to_wall, b->next.number},
                   last = {b->last.time + to_wall, b->last.number};
        if (b->taken == b->count || due_before(last, *from) || due_before(until, next))
            continue;
        if (due_before(*from, next))
            *from = next;
        return (struct mailbox_peeked){.index = b->index,
                                       .count = b->count,
                                       .bytes = b->bytes,
                                       .to_wall = to_wall,
                                       .state = state_word(STATE_SCHEDULED),
                                       .body = b->body};
    }
    return (struct mailbox_peeked){0};
}

static uint64_t bytes_left(const struct scheduled_batch *b) {
    return (uint64_t)b->bytes * (b->count - b->taken) / b->count;
}

struct amount schedule_waiting(const struct schedule *s) {
    uint64_t cancelled = MIN(s->cancelled.total, s->messages); /* a lost batch leaves its marks */
    if (cancelled == s->messages)
        return (struct amount){0};
    return (struct amount){s->messages - cancelled, s->bytes - s->bytes / s->messages * cancelled};
}

void schedule_add(struct schedule *s, const struct scheduled_batch *b) {
    bulk_mark();
    xgrow(&s->items, &s->capacity, s->count + 1, sizeof *s->items);
    s->items[s->count++] = *b;
    s->messages += b->count - b->taken;
    s->bytes += bytes_left(b);
    s->stored_bytes += b->bytes;
}

void schedule_store(struct ledger *l, const struct entry *entry, const struct batch_header *h) {
    struct scheduled_batch b = schedule_describe(entry->body);
    b.index = entry->index;
    b.body = l->settings.durability == DURABILITY_NONE ? body_keep(entry->body) : NULL;
    schedule_add(&l->schedule, &b);
    if (!(h->flags & BATCH_FLAG_MOVED))
        l->schedule.numbered = h->base_offset + h->count - 1;
}

static void take(struct schedule *s, struct scheduled_batch *b, uint32_t taken,
                 struct ledger_changes *changes) {
    CHECK(taken > b->taken && taken <= b->count);
    s->messages -= taken - b->taken;
    s->bytes -= bytes_left(b);
    b->taken = taken;
    s->bytes += bytes_left(b);
    if (taken < b->count)
        return;
    ledger_batch_dead(changes, b->index);
    body_drop(b->body);
    b->body = NULL;
    s->stored_bytes -= b->bytes;
    s->dead++;
}

static void sweep(struct schedule *s) {
    size_t kept = 0;
    if (s->dead * 4 <= s->count)
        return;
    for (size_t i = 0; i < s->count; i++)
        if (s->items[i].taken < s->items[i].count)
            s->items[kept++] = s->items[i];
    s->count = kept;
    s->dead = 0;
    if (s->capacity > 4 * (kept + 1)) {
        s->capacity = 2 * (kept + 1);
        s->items = xrealloc(s->items, s->capacity * sizeof *s->items);
    }
}

void schedule_advance(struct schedule *s, const struct body *moved, struct ledger_changes *changes) {
    for (struct entry_moves in = entry_moves(moved); entry_moves_next(&in);) {
        if (!in.move.index) {
            ranges_clear(&s->cancelled, in.move.next.number, in.move.next.number + 1);
            continue;
        }
        struct scheduled_batch *b = schedule_find(s, in.move.index);
        if (!b) /* its entry was lost */
            continue;
        b->next = in.move.next;
        take(s, b, in.move.taken, changes);
    }
    if (!s->messages && !entry_moves(moved).generation)
        ranges_free(&s->cancelled);
    sweep(s);
}

void schedule_purge(struct schedule *s, struct ledger_changes *changes) {
    for (size_t i = 0; i < s->count; i++)
        if (s->items[i].taken < s->items[i].count)
            take(s, &s->items[i], s->items[i].count, changes);
    ranges_free(&s->cancelled);
    sweep(s);
}

void schedule_free(struct schedule *s) {
    for (size_t i = 0; i < s->count; i++)
        body_drop(s->items[i].body);
    free(s->items);
    ranges_free(&s->cancelled);
    *s = (struct schedule){0};
}
