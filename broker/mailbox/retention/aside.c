// SPDX-License-Identifier: Apache-2.0
#include "mailbox/retention/aside.h"

#include "base/level.h"
#include "base/minmax.h"
#include "base/search.h"
#include "mailbox/retention/layer.h"
#include "testing/mutation.h"

enum { SHED_RUNS_MAX = 8192 };

/* The limits of a queue leave dying messages out, and twice its max-bytes of them would stop its publishers.
 * So a queue that drops at its limits applies the same limits to the dying messages. */
bool aside_may_be_awaited(const struct queue *q) {
    const struct mailbox_settings *s = &q->dispatcher->latest_settings;
    if (!s->limit_ready || !settings_drop_oldest(s))
        return true;
    uint32_t partition = q->dispatcher->mailbox->options.partition;
    uint64_t messages = limit_share(s, partition, s->max_messages);
    uint64_t bytes = limit_share(s, partition, s->max_bytes);
    bool are_many = messages && q->counts[MESSAGE_DYING] > messages;
    bool are_large = bytes && q->dying_bytes > bytes;
    return !are_many && !are_large;
}

bool aside_holds_letters(const struct dispatcher *d) {
    bool has_letters = d->ledger->messages || d->proposed_messages || d->ledger->schedule.messages;
    return d->latest_settings.aside && has_letters && !MUTATED(aside_ends_with_letters);
}

/* Bytes are freed only by a whole batch, unless that was merged while waiting. */
static uint64_t letters_within(const struct batches *all, const struct stored_batch *b, uint64_t bytes) {
    if (batch_sources(all, b).waited)
        return (MIN(bytes, (uint64_t)b->bytes) + 1) * b->count / (b->bytes + 1);
    return bytes >= b->bytes ? b->count : 0;
}

size_t mailbox_letter_memory(const struct mailbox *m) {
    const struct batches *all = &m->ledger.batches;
    size_t each = sizeof *all->items + (all->extras ? sizeof *all->extras : 0) +
                  (all->sizes.items ? sizeof *all->sizes.items : 0);
    return (all->count - all->dead) * each + all->traits_bytes;
}

int64_t mailbox_letter_weight(const struct mailbox *m) {
    const struct dispatcher *d = m->dispatcher;
    uint64_t most = 0;
    if (!ledger_weighs(&m->ledger.settings))
        return mailbox_stored(m).bytes;
    if (byte_count_is_due(d))
        return -1;
    for (size_t i = 0; i < d->queues_count; i++)
        most = MAX(most, limits_queue_amount(d->queues[i]).bytes);
    return (int64_t)(most + d->proposed_bytes);
}

static int64_t weight_of_oldest(const struct dispatcher *d) {
    const struct batches *all = &d->ledger->batches;
    const struct range *r =
        d->queues_count ? ranges_find_any(&d->queues[0]->messages, 0, limits_counted_kinds(d)) : NULL;
    return r ? (int64_t)batch_weight(all, batches_at(all, r->first), r->first, r->first + 1) : 0;
}

int64_t mailbox_shed_step(const struct mailbox *m, enum letter_measure measure) {
    const struct batches *all = &m->ledger.batches;
    const struct stored_batch *oldest = batches_from(all, 0);
    if (measure == BY_NUMBER)
        return 1;
    if (measure == BY_WEIGHT && ledger_weighs(&m->ledger.settings))
        return weight_of_oldest(m->dispatcher);
    if (!oldest)
        return 0;
    bool frees_singly = batch_sources(all, oldest).waited;
    return (int64_t)batch_counted_bytes(all, oldest, 1) + frees_singly; /* a part is rounded down */
}

/* Returns the offset below which the oldest letters make up the excess. */
static uint64_t end_of_excess(const struct ledger *l, struct amount excess) {
    const struct batches *all = &l->batches;
    const struct stored_batch *b = batches_from(all, 0);
    uint64_t end = 0;
    for (size_t i = 0; b && i < SHED_RUNS_MAX; i++, b = batches_next(all, b)) {
        uint64_t here = ledger_unsettled(l, b->base, batch_end(b));
        uint64_t dropped = MAX(excess.messages, letters_within(all, b, excess.bytes));
        if (dropped < here)
            return LOWER_BOUND(at, b->base, batch_end(b), ledger_unsettled(l, b->base, at) < dropped);
        excess.messages = saturating_sub(excess.messages, here);
        excess.bytes = saturating_sub(excess.bytes, batch_counted_bytes(all, b, here));
        end = batch_end(b);
    }
    return end;
}

/* The same BY_WEIGHT, for one subscription. */
static uint64_t end_of_overweight(const struct queue *q, uint64_t keep) {
    const struct dispatcher *d = q->dispatcher;
    const struct batches *all = &d->ledger->batches;
    uint64_t excess = saturating_sub(limits_queue_amount(q).bytes + d->proposed_bytes, keep), end = 0;
    for (size_t i = 0; excess && i < SHED_RUNS_MAX; i++) {
        const struct range *r = ranges_find_any(&q->messages, end, limits_counted_kinds(d));
        if (!r)
            break;
        uint64_t first = MAX(r->first, end);
        const struct stored_batch *b = batches_at(all, first);
        end = MIN(r->end, batch_end(b));
        uint64_t weight = batch_weight(all, b, first, end);
        if (weight > excess)
            return LOWER_BOUND(at, first, end, batch_weight(all, b, first, at + 1) <= excess);
        excess -= weight;
    }
    return end;
}

static uint64_t shed_queue(struct queue *q, uint64_t end) {
    const uint64_t ready = UINT64_MAX << MESSAGE_STATES | 1 << MESSAGE_READY;
    uint64_t at = 0, dropped = 0;
    for (size_t runs = 0; runs < SHED_RUNS_MAX; runs++) {
        const struct range *found = ranges_find_any(&q->messages, at, ready);
        if (!found || found->first >= end)
            break;
        struct range r = *found;
        r.end = MIN(r.end, end);
        at = r.end;
        dropped += r.end - r.first;
        messages_drop(q, &r, DEAD_LETTER_OVERFLOW);
        q->dispatcher->work = true;
    }
    return dropped;
}

static bool has_drop_in_flight(const struct dispatcher *d) {
    for (size_t i = 0; i < d->queues_count; i++)
        if (d->queues[i]->counts[MESSAGE_DROPPING])
            return true;
    return d->overflow_messages > 0;
}

uint64_t mailbox_shed(struct mailbox *m, enum letter_measure measure, int64_t keep, usec_t now,
                      struct mailbox_effects *fx) {
    struct dispatcher *d = dispatcher_at(m, now, fx);
    bool weighs = measure == BY_WEIGHT && ledger_weighs(&m->ledger.settings);
    if (!d || has_drop_in_flight(d) || (weighs && byte_count_is_due(d)))
        return 0;
    struct amount excess = {0};
    if (measure == BY_NUMBER)
        excess.messages = saturating_sub((uint64_t)mailbox_stored(m).messages, (uint64_t)keep);
    else if (!weighs)
        excess.bytes = saturating_sub((uint64_t)mailbox_stored(m).bytes, (uint64_t)keep);
    uint64_t end = end_of_excess(d->ledger, excess), dropped = 0;
    for (size_t i = 0; i < d->queues_count; i++)
        dropped += shed_queue(d->queues[i], weighs ? end_of_overweight(d->queues[i], (uint64_t)keep) : end);
    return dropped;
}
