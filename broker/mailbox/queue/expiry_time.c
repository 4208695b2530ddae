// SPDX-License-Identifier: Apache-2.0
/* Tells when a message expires. retention/expiry.c drops the message. */
#include "base/minmax.h"
#include "base/search.h"
#include "mailbox/queue/layer.h"
#include "proto/batch_parts.h"

int64_t merged_ttl_stamp(const struct dispatcher *d, const struct stored_batch *b, uint64_t offset,
                         uint64_t *end) {
    const struct merged_ttl *e = &d->merged_ttl;
    usec_t ttl = d->ledger->settings.ttl;
    if (!ttl || !b->merged)
        return b->stamp;
    int64_t newest_expired = time_before(log_time(d), ttl);
    int64_t first = batch_stamp_near(&d->ledger->batches, b, b->base);
    if (first > newest_expired)
        return first;
    if (e->index != b->index || !e->parts)
        return b->stamp; /* either all have expired, or merged_ttl_read will have them looked at again */
    size_t own = LOWER_BOUND(i, 0, e->count, b->base + e->parts[i].first + e->parts[i].count <= offset);
    size_t living = LOWER_BOUND(i, 0, e->count, e->parts[i].stamp <= newest_expired);
    if (own < living && living < e->count)
        *end = MIN(*end, b->base + e->parts[living].first);
    return e->parts[own].stamp;
}

bool expiry_is_in_order(const struct dispatcher *d) {
    return !d->ledger->batches.with_ttl && !d->ledger->settings.ttl_zero;
}

bool expiry_is_off(const struct dispatcher *d) {
    return expiry_is_in_order(d) && !d->ledger->settings.ttl;
}

int64_t expiry_of_stamp(const struct ledger *l, const struct stored_batch *b, int64_t stamp, uint64_t offset,
                        uint64_t *end, bool *zero) {
    int64_t ttl = batch_ttl(&l->batches, b, offset, end);
    *zero = ttl == ATTRIBUTE_TTL_ZERO || l->settings.ttl_zero;
    if (ttl == ATTRIBUTE_TTL_OVER)
        return b->stamp;
    int64_t own = ttl > 0 ? time_after(b->stamp, ttl) : INT64_MAX;
    int64_t by_mailbox = l->settings.ttl ? time_after(stamp, l->settings.ttl) : INT64_MAX;
    return MIN(own, by_mailbox);
}

int64_t expiry_time(const struct ledger *l, const struct stored_batch *b, uint64_t offset) {
    uint64_t end = offset + 1;
    bool zero;
    int64_t at = expiry_of_stamp(l, b, batch_stamp_near(&l->batches, b, offset), offset, &end, &zero);
    return at == INT64_MAX ? 0 : at;
}

int64_t expiry_in(const struct queue *q, const struct stored_batch *b, uint64_t offset, uint64_t *end) {
    bool zero;
    int64_t stamp = merged_ttl_stamp(q->dispatcher, b, offset, end);
    int64_t at = expiry_of_stamp(q->dispatcher->ledger, b, stamp, offset, end, &zero);
    return zero && offset < q->offered ? INT64_MIN : at;
}

int64_t expiry_of_run(const struct queue *q, struct range *r) {
    if (expiry_is_off(q->dispatcher) || replay_mark(r))
        return INT64_MAX;
    const struct stored_batch *b = batches_of(&q->dispatcher->ledger->batches, r->first);
    r->end = MIN(r->end, batch_end(b));
    return expiry_in(q, b, r->first, &r->end);
}

bool expiry_reached(const struct queue *q, const struct stored_batch *b, struct range *r) {
    if (expiry_is_off(q->dispatcher) || (replay_mark(r) && !MUTATED(replay_expires)) ||
        MUTATED(expired_delivered))
        return false;
    int64_t now = log_time(q->dispatcher);
    if (r->end - r->first > MAILBOX_RUN_MESSAGES_MAX)
        r->end = r->first + MAILBOX_RUN_MESSAGES_MAX;
    uint64_t at = r->end;
    bool expired = expiry_in(q, b, r->first, &at) <= now;
    for (uint64_t end = r->end; at < r->end && (expiry_in(q, b, at, &end) <= now) == expired; end = r->end)
        at = end;
    r->end = at;
    return expired;
}
