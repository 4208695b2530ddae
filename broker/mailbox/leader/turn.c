// SPDX-License-Identifier: Apache-2.0
/* The budget of a turn, and the entries that collect its settlements, returns and drops. */
#include <stdlib.h>

#include "mailbox/leader/layer.h"

enum { TURN_RANGES_MAX = 16384, TURN_STEPS_MAX = 4096, MIXED_BATCH_COST = 4 };
enum { RANGE_COST = 4 }; /* in batches */

struct dispatcher *dispatcher_at(const struct mailbox *m, usec_t now, struct mailbox_effects *fx) {
    struct dispatcher *d = m->dispatcher;
    if (d) {
        d->steps = now == d->now ? d->steps : 0;
        d->now = now;
        d->fx = fx;
        service_advance(d, now);
    }
    return d;
}

bool turn_is_full(const struct dispatcher *d) {
    return d->steps >= TURN_STEPS_MAX;
}

uint64_t dispatcher_piece_end(const struct dispatcher *d, uint64_t first, uint64_t end) {
    size_t most = d->mailbox->options.step;
    for (size_t i = 0; i < d->queues_count; i++) { /* a few batches can have very many ranges */
        const struct queue *q = d->queues[i];
        size_t ranges = 1 + most / (RANGE_COST * d->queues_count);
        end = ranges_piece_end(&q->messages, first, end, ranges);
        end = ranges_piece_end(&q->subscription->settled, first, end, ranges);
        end = ranges_piece_end(&q->subscription->returned, first, end, ranges);
    }
    if (d->queues_count &&
        (d->ledger->settings.priorities || ledger_by_key(d->ledger))) /* a range for each batch */
        most = 1 + most / (MIXED_BATCH_COST * d->queues_count);
    return batches_piece_end(&d->ledger->batches, first, end, most);
}

/* Can `next` be merged into `last`? */
static bool continues(const struct entry_range *last, const struct entry_range *next) {
    return last->subscription == next->subscription && last->kind == next->kind && last->due == next->due &&
           last->end == next->first;
}

void turn_add(struct turn_list *t, const struct queue *q, const struct range *r, uint8_t kind, int64_t due) {
    struct entry_range next = {q->id, r->first, r->end, kind, due};
    if (t->count && continues(&t->items[t->count - 1], &next)) {
        t->items[t->count - 1].end = next.end;
        return;
    }
    xgrow(&t->items, &t->capacity, t->count + 1, sizeof *t->items);
    t->items[t->count++] = next;
}

static int order_of_ranges(const void *x, const void *y) {
    const struct entry_range *a = x, *b = y;
    if (a->subscription != b->subscription)
        return a->subscription < b->subscription ? -1 : 1;
    if (a->kind != b->kind)
        return a->kind < b->kind ? -1 : 1;
    if (a->due != b->due)
        return (uint64_t)a->due < (uint64_t)b->due ? -1 : 1;
    return a->first < b->first ? -1 : a->first > b->first;
}

/* Sorts the ranges, merges adjacent ones, and proposes one entry; several if there are very many ranges. */
void turn_propose(struct dispatcher *d, struct turn_list *t, uint8_t type) {
    size_t kept = 0;
    if (t->count == 0)
        return;
    if (t->count > 1)
        qsort(t->items, t->count, sizeof *t->items, order_of_ranges);
    for (size_t i = 1; i < t->count; i++) {
        struct entry_range *last = &t->items[kept], *next = &t->items[i];
        if (continues(last, next))
            last->end = next->end;
        else
            t->items[++kept] = *next;
    }
    t->count = kept + 1;
    for (size_t at = 0, count; at < t->count; at += count) {
        count = t->count - at < TURN_RANGES_MAX ? t->count - at : TURN_RANGES_MAX;
        struct proposal p = {.type = type, .waiters = at + count == t->count ? t->waiters : NULL};
        propose(d, p, entry_encode_ranges(type, &t->items[at], count, stamp_next(d)));
    }
    free(t->items);
    *t = (struct turn_list){0};
}

void turn_propose_drops(struct dispatcher *d) {
    turn_propose(d, &d->dying, ENTRY_DYING);
    turn_propose(d, &d->expired, ENTRY_DROP);
    turn_propose(d, &d->overflowed, ENTRY_DROP);
}

void turn_propose_all(struct dispatcher *d) {
    turn_propose_drops(d);
    turn_propose(d, &d->settles, ENTRY_SETTLE);
    turn_propose(d, &d->returns, ENTRY_RETURN);
}
