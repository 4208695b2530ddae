// SPDX-License-Identifier: Apache-2.0
/*
 * Below STORED_BODY_SIZES, checkpoints have the sizes of bodies only for batches that were stored under a
 * byte cap. Below STORED_LETTER_SIZES, they have no sizes for an aside. A backlog that is merged without a
 * cap forgets differing sizes. A leader with a cap reads such batches. Until then their weight is an
 * estimate, so the cap removes nothing. The same holds while the queues of a long backlog sum up their bytes,
 * after a change of leader or settings.
 */
#include "base/minmax.h"
#include "mailbox/retention/layer.h"

enum { READS_MAX = 256, READ_BYTES_MAX = 1 << 20, BATCHES_PER_TURN = 4096, RETRY_US = 1000000 };

bool byte_count_is_due(const struct dispatcher *d) {
    const struct batches *all = &d->ledger->batches;
    if (d->byte_count.counted != UINT64_MAX)
        return true;
    return all->sizes.known < all->count && !d->byte_count.done && ledger_weighs(&d->ledger->settings);
}

static void count_in_queues(struct dispatcher *d, uint64_t first, uint64_t end, bool adds) {
    for (size_t i = 0; i < d->queues_count; i++) {
        uint64_t at = first;
        for (struct range r; messages_next(d->queues[i], &at, end, &r);)
            if (adds)
                limits_moved(d->queues[i], &(struct range){r.first, r.end, {.c = replay_mark(&r)}},
                             state_of(&r));
            else
                limits_moved(d->queues[i], &r, MESSAGE_SETTLED);
        d->queues[i]->dirty = true;
    }
}

static void weigh(struct dispatcher *d, const struct stored_batch *b, const struct body *body) {
    count_in_queues(d, b->base, batch_end(b), false);
    sizes_note(&d->mailbox->ledger, b, body, false);
    count_in_queues(d, b->base, batch_end(b), true);
}

static void count_piece(struct dispatcher *d) {
    uint64_t first = d->byte_count.counted;
    d->byte_count.counted = dispatcher_piece_end(d, first, UINT64_MAX);
    count_in_queues(d, first, d->byte_count.counted, true);
    byte_count_arm(d);
}

void byte_count_recount(struct dispatcher *d) {
    for (size_t i = 0; i < d->queues_count; i++)
        d->queues[i]->limited_bytes = d->queues[i]->dying_bytes = d->queues[i]->delayed_bytes = 0;
    d->byte_count.counted = d->ledger->settings.max_bytes ? 0 : UINT64_MAX;
    if (d->ledger->settings.max_bytes) {
        count_piece(d);
    } else { /* merges will forget sizes */
        d->byte_count.done = false;
        d->byte_count.next = 0;
    }
}

static void ask(struct dispatcher *d, const struct stored_batch *b) {
    ranges_set(&d->byte_count.reading, b->index, b->index + 1, (struct range_value){.b = b->bytes});
    d->byte_count.bytes += b->bytes;
    effect_add(d->fx, MAILBOX_READ)->index = b->index;
}

void byte_count_turn(struct dispatcher *d) {
    struct byte_count *w = &d->byte_count;
    const struct batches *all = &d->ledger->batches;
    if (!byte_count_is_due(d) || w->reading.total)
        return;
    if (w->counted != UINT64_MAX) {
        count_piece(d);
        return;
    }
    const struct stored_batch *b = batches_from(all, w->next);
    w->done = !b;
    for (size_t i = 0; w->done && i < d->queues_count; i++)
        d->queues[i]->dirty = true;
    for (size_t seen = 0, bytes = 0;
         b && seen < BATCHES_PER_TURN && bytes < READ_BYTES_MAX && w->reading.total < READS_MAX;
         b = batches_next(all, b), seen++) {
        w->next = batch_end(b);
        if (!batch_lacks_sizes(d->ledger, b))
            continue;
        bytes += b->bytes;
        if (batch_extra(all, b)->body)
            weigh(d, b, batch_extra(all, b)->body);
        else
            ask(d, b);
    }
    byte_count_arm(d);
}

void byte_count_arm(struct dispatcher *d) {
    if (byte_count_is_due(d) && !d->byte_count.reading.total && !d->byte_count.timer.place)
        heap_put(&d->timers, &d->byte_count.timer, d->now + 1);
}

void byte_count_read(struct dispatcher *d, uint64_t index, const struct body *body) {
    struct byte_count *w = &d->byte_count;
    if (!ranges_has(&w->reading, index))
        return;
    struct range_value asked = ranges_from(&w->reading, index)->value;
    const struct stored_batch *b = batches_by_index(&d->ledger->batches, index); /* NULL: dead or merged */
    ranges_clear(&w->reading, index, index + 1);
    w->bytes -= asked.b;
    if (b && body && ledger_weighs(&d->ledger->settings)) {
        weigh(d, b, body);
    } else if (b) {
        w->next = MIN(b->base, w->next);
        heap_put(&d->timers, &w->timer, d->now + RETRY_US);
    }
    d->work = true;
    byte_count_arm(d);
}
