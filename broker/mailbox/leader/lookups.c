// SPDX-License-Identifier: Apache-2.0
/* Questions about a partition's queues, batches and state. None of these functions changes anything. */
#include <string.h>

#include "mailbox/leader/layer.h"
#include "mailbox/mailbox.h"

bool recovering(const struct dispatcher *d) {
    return d->filling || ((d->gateways_count || (d->awaited && !MUTATED(holders_not_awaited))) &&
                          !MUTATED(inherited_at_once));
}

bool dispatcher_knows_holders(const struct dispatcher *d) {
    for (size_t i = 0; i < d->queues_count; i++)
        if (d->queues[i]->counts[MESSAGE_MAYBE_DELIVERED])
            return false;
    return !recovering(d);
}

struct queue *queue_find(const struct dispatcher *d, const char *subscription) {
    for (size_t i = 0; i < d->queues_count; i++)
        if (strcmp(d->queues[i]->name, subscription) == 0)
            return d->queues[i];
    return NULL;
}

bool mailbox_has_subscription(const struct mailbox *m, const char *subscription, uint64_t made) {
    const struct subscription *s = ledger_subscription(&m->ledger, subscription);
    return s && (s->made >= made || !s->made);
}

bool mailbox_batch_live(const struct mailbox *m, uint64_t index) {
    return batches_by_index(&m->ledger.batches, index) || schedule_find(&m->ledger.schedule, index);
}

uint64_t mailbox_live_from(const struct mailbox *m, uint64_t index) {
    const struct stored_batch *found = batches_from_index(&m->ledger.batches, index);
    const struct scheduled_batch *s = schedule_from(&m->ledger.schedule, index);
    return found && (!s || found->index < s->index) ? found->index : s ? s->index : 0;
}

struct mailbox_seek mailbox_seek(const struct mailbox *m, int64_t stamp) {
    const struct stored_batch *b = batch_since(&m->ledger.batches, stamp);
    /* The ledger does not say which batches of a stream a restore has placed. */
    bool has_parts = b && (b->merged || (m->ledger.settings.stream && b->count > 1));
    return (struct mailbox_seek){.offset = b ? b->base : m->ledger.next_offset,
                                 .index = has_parts ? b->index : 0};
}

size_t mailbox_consumers(const struct mailbox *m) {
    size_t count = 0;
    for (size_t i = 0; m->dispatcher && i < m->dispatcher->queues_count; i++)
        count += HASH_COUNT(m->dispatcher->queues[i]->consumers);
    return count;
}

bool purge_holds_back(const struct dispatcher *d, uint64_t subscription) {
    const struct purging *p = &d->purge;
    bool under_way = p->in_pieces && (p->next < p->end || d->proposals.committed < p->after);
    return under_way && (!p->subscription || p->subscription == subscription);
}
