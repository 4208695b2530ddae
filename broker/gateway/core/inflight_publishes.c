// SPDX-License-Identifier: Apache-2.0
#include "gateway/core/inflight_publishes.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/check.h"
#include "proto/batch_body.h"
#include "testing/mutation.h"
#include "base/xalloc.h"
#include "proto/batch.h"

static struct publish_queue *queue_find(const struct inflight_publishes *t, uint64_t partition) {
    struct publish_queue *q;
    HASH_FIND(hh, t->queues, &partition, sizeof partition, q);
    return q;
}

static struct publish_owner *owner_find(const struct inflight_publishes *t, uint64_t number) {
    struct publish_owner *o;
    HASH_FIND(hh, t->owners, &number, sizeof number, o);
    return o;
}

static void queue_set_pending(struct inflight_publishes *t, struct publish_queue *q) {
    if (q->pending)
        return;
    q->pending = true;
    q->next_pending = t->pending;
    t->pending = q;
}

static void queue_hold(struct publish_queue *q, struct publish *p) {
    p->held = true;
    if (!q->first_held || p->rank < q->first_held->rank)
        q->first_held = p;
}

/* A queue in the list of pending ones is freed later, by inflight_next_pending. */
static void queue_free_if_empty(struct inflight_publishes *t, struct publish_queue *q) {
    if (q->count > 0 || q->pending)
        return;
    HASH_DEL(t->queues, q);
    free(q);
}

struct publish *inflight_add(struct inflight_publishes *t, uint64_t owner, uint64_t request,
                             uint64_t partition, struct body *body, usec_t now) {
    struct publish_owner *o = owner_find(t, owner);
    if (!o) {
        o = xcalloc(1, sizeof *o);
        o->number = owner;
        HASH_ADD(hh, t->owners, number, sizeof o->number, o);
    }
    struct publish_queue *q = queue_find(t, partition);
    if (!q) {
        q = xcalloc(1, sizeof *q);
        q->partition = partition;
        HASH_ADD(hh, t->queues, partition, sizeof q->partition, q);
    }
    struct publish *p = xcalloc(1, sizeof *p);
    p->number = p->rank = ++t->last_number;
    p->began_at = now;
    p->owner = owner;
    p->request = request;
    p->queue = q;
    p->body = body_keep(body);
    p->deadline = now + INFLIGHT_DEADLINE_US;
    HASH_ADD(hh, t->by_number, number, sizeof p->number, p);
    DL_APPEND2(q->first, p, prev, next);
    q->count++;
    DL_APPEND2(o->first, p, prev_owned, next_owned);
    DL_APPEND2(t->oldest, p, prev_aged, next_aged);
    t->count++;
    t->bytes += tally_add(&o->bodies, body->size, body_tail(body));
    queue_hold(q, p);
    /* otherwise, the next retry sends it too */
    if (q->retry_at == 0)
        queue_set_pending(t, q);
    return p;
}

void inflight_keep_taken(struct inflight_publishes *t, struct publish *p, const uint64_t *taken,
                         size_t count) {
    size_t bytes = count * sizeof *taken;
    p->taken = count ? memcpy(xmalloc(bytes), taken, bytes) : NULL;
    p->taken_count = count;
    t->bytes += bytes;
}

struct publish *inflight_first(const struct inflight_publishes *t, uint64_t partition) {
    const struct publish_queue *q = queue_find(t, partition);
    return q ? q->first : NULL;
}

enum { NUMBER_BITS = 56 };

uint64_t inflight_request(const struct publish *p) {
    return p->number | (uint64_t)p->losses << NUMBER_BITS;
}

bool inflight_outdated(const struct publish *p, uint64_t request) {
    return request != inflight_request(p);
}

static uint64_t number_in(uint64_t request) {
    return request & ((UINT64_C(1) << NUMBER_BITS) - 1);
}

struct publish *inflight_find(struct inflight_publishes *t, uint64_t request) {
    uint64_t number = number_in(request);
    struct publish *p;
    HASH_FIND(hh, t->by_number, &number, sizeof number, p);
    return p;
}

static struct publish *next_held(struct publish *p) {
    while (p && !p->held)
        p = p->next;
    return p;
}

void inflight_remove(struct inflight_publishes *t, struct publish *p) {
    struct publish_queue *q = p->queue;
    struct publish_owner *o = owner_find(t, p->owner);
    CHECK(o && t->count > 0);
    if (q->first_held == p)
        q->first_held = next_held(p->next);
    HASH_DEL(t->by_number, p);
    DL_DELETE2(q->first, p, prev, next);
    q->count--;
    DL_DELETE2(o->first, p, prev_owned, next_owned);
    DL_DELETE2(t->oldest, p, prev_aged, next_aged);
    t->count--;
    t->bytes -= tally_remove(&o->bodies, p->body->size, body_tail(p->body));
    if (!o->first) {
        HASH_DEL(t->owners, o);
        free(o);
    }
    queue_free_if_empty(t, q);
    t->bytes -= p->taken_count * sizeof *p->taken;
    free(p->taken);
    body_drop(p->body);
    free(p);
}

void inflight_receipted(struct inflight_publishes *t, struct publish *p) {
    p->queue->retry_next = 0;
    inflight_remove(t, p);
}

void inflight_forget(struct inflight_publishes *t, uint64_t owner) {
    struct publish_owner *o;
    while ((o = owner_find(t, owner)))
        inflight_remove(t, o->first);
}

const struct publish *inflight_of_owner(const struct inflight_publishes *t, uint64_t owner) {
    const struct publish_owner *o = owner_find(t, owner);
    return o ? o->first : NULL;
}

size_t inflight_owner_bytes(const struct inflight_publishes *t, uint64_t owner) {
    const struct publish_owner *o = owner_find(t, owner);
    return o ? o->bodies.bytes : 0;
}

size_t inflight_price(const struct inflight_publishes *t, uint64_t owner, const struct body *body) {
    const struct publish_owner *o = body_tail(body) ? owner_find(t, owner) : NULL;
    return o ? tally_price(&o->bodies, body->size, body_tail(body)) : body->size;
}

struct publish_queue *inflight_next_pending(struct inflight_publishes *t) {
    while (t->pending) {
        struct publish_queue *q = t->pending;
        t->pending = q->next_pending;
        q->pending = false;
        if (q->count > 0)
            return q;
        queue_free_if_empty(t, q);
    }
    return NULL;
}

void inflight_send(struct inflight_publishes *t, struct publish_queue *q,
                   bool (*send)(void *ctx, const struct publish *p), void *ctx) {
    struct publish *p = q->first_held;
    while (p && send(ctx, p)) {
        p->held = false;
        p->was_sent = true;
        p = next_held(p->next);
    }
    q->first_held = p;
    q->retry_at = 0;
}

/* Whether an earlier batch of the same producer is still queued, to be sent again. Then this gateway has
 * caused the gap in the sequences, not the client. */
static bool has_earlier_batch(const struct publish *p) {
    struct batch_header batch, earlier;
    batch_read_header(body_head(p->body), &batch);
    for (const struct publish *at = p->queue->first; at != p && !MUTATED(gap_reported); at = at->next) {
        batch_read_header(body_head(at->body), &earlier);
        if (memcmp(&earlier.producer, &batch.producer, sizeof batch.producer) == 0)
            return true;
    }
    return false;
}

bool inflight_refused(struct inflight_publishes *t, struct publish *p, enum err code, usec_t now) {
    struct publish_queue *q = p->queue;
    bool temporary = code == ERR_NOT_LEADER || code == ERR_UNAVAILABLE || code == ERR_BUSY ||
                     (code == ERR_OUT_OF_ORDER && has_earlier_batch(p));
    if (!temporary)
        return false;
    queue_hold(q, p);
    if (q->retry_at == 0) {
        usec_t wait = q->retry_next ? q->retry_next : INFLIGHT_RETRY_MIN_US;
        q->retry_at = now + wait;
        q->retry_next = 2 * wait < INFLIGHT_RETRY_MAX_US ? 2 * wait : INFLIGHT_RETRY_MAX_US;
    }
    return true;
}

static void identify(const struct publish *p, struct publish_identity *identity) {
    memset(identity, 0, sizeof *identity);
    identity->owner = p->owner;
    identity->request = p->request;
    identity->partition = p->queue->partition;
    memcpy(identity->header, body_head(p->body), sizeof identity->header);
}

static void attempt_forget(struct inflight_publishes *t, struct returned_attempt *a) {
    HASH_DELETE(hh, t->returned, a);
    HASH_DELETE(hh_identity, t->returned_by_identity, a);
    free(a->receipt.known);
    free(a);
}

void inflight_remember(struct inflight_publishes *t, const struct publish *p) {
    if (p->held)
        return;
    if (HASH_COUNT(t->returned) == INFLIGHT_RETURNED_MAX)
        attempt_forget(t, t->returned);
    struct returned_attempt *a = xcalloc(1, sizeof *a);
    identify(p, &a->identity);
    a->request = inflight_request(p);
    a->began_at = p->began_at;
    HASH_ADD(hh, t->returned, request, sizeof a->request, a);
    HASH_ADD(hh_identity, t->returned_by_identity, identity, sizeof a->identity, a);
}

void inflight_late_reply(struct inflight_publishes *t, uint64_t request, const struct publish_receipt *receipt) {
    struct returned_attempt *a;
    HASH_FIND(hh, t->returned, &request, sizeof request, a);
    if (!a || a->has_receipt)
        return;
    if (!receipt) {
        attempt_forget(t, a);
        return;
    }
    size_t bytes = receipt->known_count * sizeof *receipt->known;
    a->has_receipt = true;
    a->receipt = *receipt;
    a->receipt.known = bytes ? memcpy(xmalloc(bytes), receipt->known, bytes) : NULL;
}

bool inflight_resume(struct inflight_publishes *t, struct publish *p, struct publish_receipt *receipt) {
    struct publish_identity identity;
    struct returned_attempt *a;
    identify(p, &identity);
    HASH_FIND(hh_identity, t->returned_by_identity, &identity, sizeof identity, a);
    if (!a)
        return false;
    if (p->began_at - a->began_at >= INFLIGHT_DEADLINE_US) {
        attempt_forget(t, a);
        return false;
    }
    HASH_DEL(t->by_number, p);
    p->number = number_in(a->request);
    HASH_ADD(hh, t->by_number, number, sizeof p->number, p);
    p->losses = (uint8_t)(a->request >> NUMBER_BITS);
    p->began_at = a->began_at;
    p->held = false;
    p->was_sent = true;
    p->queue->first_held = next_held(p->queue->first_held);

    bool has_receipt = a->has_receipt;
    *receipt = a->receipt;
    a->receipt.known = NULL;
    attempt_forget(t, a);
    return has_receipt;
}

void inflight_lost(struct inflight_publishes *t, uint64_t partition) {
    struct returned_attempt *a, *next;
    HASH_ITER(hh, t->returned, a, next) {
        if (a->identity.partition == partition)
            attempt_forget(t, a);
    }
    struct publish_queue *q = queue_find(t, partition);
    if (!q || MUTATED(sent_once))
        return;
    for (struct publish *p = q->first; p; p = p->next) {
        p->losses += !p->held;
        queue_hold(q, p);
    }
    q->retry_at = 0;
}

void inflight_leader(struct inflight_publishes *t, uint64_t partition) {
    struct publish_queue *q = queue_find(t, partition);
    if (!q)
        return;
    q->retry_at = 0;
    q->retry_next = 0;
    if (q->first_held)
        queue_set_pending(t, q);
}

usec_t inflight_tick(struct inflight_publishes *t, usec_t now) {
    struct publish_queue *q, *tmp;
    usec_t next = USEC_NEVER;
    HASH_ITER(hh, t->queues, q, tmp) {
        if (q->retry_at == 0)
            continue;
        if (q->retry_at <= now) {
            q->retry_at = 0;
            queue_set_pending(t, q);
        } else if (q->retry_at < next) {
            next = q->retry_at;
        }
    }
    return next;
}

usec_t inflight_age(const struct publish *p, usec_t now) {
    return now - (p->deadline - INFLIGHT_DEADLINE_US);
}

struct publish *inflight_stalled(struct publish *p, usec_t now) {
    for (; p; p = p->next)
        if (p->return_after && inflight_age(p, now) >= p->return_after &&
            now - p->queue->receipt_at >= p->return_after)
            return p;
    return NULL;
}

struct publish *inflight_expired(const struct inflight_publishes *t, usec_t now) {
    return t->oldest && t->oldest->deadline <= now ? t->oldest : NULL;
}

void inflight_free(struct inflight_publishes *t) {
    while (t->returned)
        attempt_forget(t, t->returned);
    while (t->oldest)
        inflight_remove(t, t->oldest);
    while (inflight_next_pending(t)) {
    }
    memset(t, 0, sizeof *t);
}
