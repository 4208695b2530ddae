// SPDX-License-Identifier: Apache-2.0
#include "mailbox/retention/merged_ttl.h"

#include <stdlib.h>

#include "base/minmax.h"
#include "base/search.h"
#include "mailbox/retention/layer.h"
#include "proto/batch_body.h"

enum { RETRY_US = 1000000 };

const struct stored_batch *merged_ttl_batch(const struct dispatcher *d, usec_t ttl) {
    const struct batches *all = &d->ledger->batches;
    if (!ttl || !all->merged.total)
        return NULL;
    int64_t newest_expired = time_before(log_time(d), ttl);
    const struct stored_batch *b = batch_since(all, newest_expired + 1);
    return b && batch_stamp_near(all, b, b->base) <= newest_expired ? b : NULL;
}

const struct stored_batch *merged_ttl_follow(struct dispatcher *d) {
    struct merged_ttl *e = &d->merged_ttl;
    const struct stored_batch *b = merged_ttl_batch(d, d->ledger->settings.ttl);
    if (e->index && (!b || b->index != e->index))
        merged_ttl_free(d);
    if (!b || e->parts || e->reading_bytes || e->retry_at > d->now)
        return b;
    e->index = b->index;
    e->reading_bytes = b->bytes;
    effect_add(d->fx, MAILBOX_READ)->index = b->index;
    return b;
}

enum wait_cause merged_ttl_wait(struct queue *q) {
    const struct merged_ttl *e = &q->dispatcher->merged_ttl;
    const struct stored_batch *b = merged_ttl_follow(q->dispatcher);
    if (!b || e->parts || !ranges_covered(&q->messages, b->base, batch_end(b)))
        return WAIT_NOTHING;
    return e->retry_at ? WAIT_READ : WAIT_REMOVAL;
}

void merged_ttl_read(struct dispatcher *d, uint64_t index, const struct body *body) {
    struct merged_ttl *e = &d->merged_ttl;
    if (e->index != index || e->parts)
        return;
    const struct stored_batch *b = batches_by_index(&d->ledger->batches, index);
    e->reading_bytes = 0;
    d->work = true;
    for (size_t i = 0; i < d->queues_count; i++)
        d->queues[i]->dirty = true;
    if (!b)
        return;
    if (!body) {
        e->retry_at = d->now + RETRY_US;
        expiry_revisit(d, b, RETRY_US);
        return;
    }
    for (struct batch_parts p = batch_body_parts(body); batch_parts_next(&p);) {
        xgrow(&e->parts, &e->capacity, e->count + 1, sizeof *e->parts);
        e->parts[e->count++] = p.part;
    }
    expiry_revisit(d, b, 0);
}

size_t merged_ttl_memory(const struct dispatcher *d) {
    return d->merged_ttl.capacity * sizeof *d->merged_ttl.parts;
}

void merged_ttl_free(struct dispatcher *d) {
    free(d->merged_ttl.parts);
    d->merged_ttl = (struct merged_ttl){0};
}
