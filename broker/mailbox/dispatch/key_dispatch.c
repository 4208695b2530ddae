// SPDX-License-Identifier: Apache-2.0
/* Delivers the first messages of the runnable keys, in the order of their heap. */
#include "base/minmax.h"
#include "mailbox/dispatch/hung.h"
#include "mailbox/queue/keys.h"

enum {
    FREE_KEY_SEARCH_MAX = 256, /* keys that keys_next_free looks at */
    PASSED_MAX = 1024,         /* runnable keys that one dispatch passes over */
    OUTDATED_KEY_STEPS = 7,    /* more than for another key, because its queue may have to be freed */
    SHARED_RUN_MAX = 256,      /* messages in one delivery while other consumers have credit .. */
    SHARED_RUN_PART = 32       /* .. and at most this part of a consumer's share */
};

static struct key *first_runnable(const struct queue *q) {
    struct heap_node *n = heap_first(&q->keys.runnable);
    if (n && n->kind == TURN_OF_OWNER)
        n = heap_first(&OWNER_OF(n, struct consumer, key_turn)->runnable);
    return n ? OWNER_OF(n, struct key, turn) : NULL;
}

static struct range first_message(struct queue *q, const struct key *k, const struct stored_batch **b,
                                  struct returned *history) {
    uint64_t first = key_first(k);
    *b = batches_at(&q->dispatcher->ledger->batches, first);
    CHECK(*b);
    dispatch_batch(q, *b, first);
    returned_run(q->subscription, first, first + 1, history);
    struct range r = {first, first + 1, {.a = MESSAGE_READY}};
    replay_run(q->subscription, r.first, r.end, &r.value.c);
    return r;
}

bool keys_next_free(struct queue *q, struct range *r, const struct stored_batch **b,
                    struct returned *history) {
    const struct heap *h = &q->keys.runnable;
    const struct key *best = NULL;
    for (size_t i = 0; i < h->count && i < FREE_KEY_SEARCH_MAX; i++) {
        if (h->items[i]->kind != TURN_OF_KEY)
            continue;
        const struct key *k = OWNER_OF(h->items[i], struct key, turn);
        bool is_free = !key_is_outdated(q, k) && (!k->hash || !k->delivered);
        if (is_free && (!best || key_first(k) < key_first(best)))
            best = k;
    }
    if (best)
        *r = first_message(q, best, b, history);
    return best;
}

/* Whether a consumer that holds so many messages of so many keys may get another one of these keys. A key
 * whose acks are not committed yet still counts as busy, so there can be more keys than messages. */
static bool has_spare_credit(const struct consumer *c, uint64_t held, uint64_t busy_keys) {
    uint64_t busy_threads = MIN(busy_keys, held);
    if (c->queue->keys.limit || busy_threads >= c->threads || !held)
        return true;
    return held + (c->threads - busy_threads) < c->total_credit;
}

/* ---- neighbours travel together ---- */

/* A long run saves frames and leases, but must leave work for the other consumers. */
static uint64_t run_length_max(const struct consumer *c) {
    const struct queue *q = c->queue;
    uint64_t most = MIN(MIN(run_messages_max(q), c->credit), c->credit_bytes / q->message_bytes);
    if (hung_is_demoted(c))
        return 1;
    if (q->eligible.count <= 1)
        return most;
    if (q->rotation.by_load)
        return 1;
    uint64_t share = MIN(q->keys.runnable_messages, q->rotation.served) / q->eligible.count / SHARED_RUN_PART;
    return MIN(most, MAX(MIN(share, SHARED_RUN_MAX), 1));
}

/* Whether the key may run this message now, and needs no turn of another key for that. */
static bool continues_run(const struct consumer *c, const struct key *k, uint64_t offset) {
    const struct queue *q = c->queue;
    if (key_is_outdated(q, k) || k->in_run >= k->runnable || !k->turn.place)
        return false;
    if (!k->in_run && key_first(k) != offset)
        return false;
    if (q->keys.takes_turns)
        return q->keys.runnable.count == 1 || (!k->in_run && k->turn.key <= q->keys.round);
    return c == (key_owner(k) ? key_owner(k) : next_consumer(q));
}

static void extend_run(struct consumer *c, struct key *k, const struct stored_batch *b, struct range *r) {
    struct queue *q = c->queue;
    struct range most = *r;
    struct returned history;
    most.end = MIN(MIN(r->first + run_length_max(c), batch_end(b)), q->keys.scanned);
    if (most.end == r->end)
        return;
    most.end = MIN(most.end, ranges_at(&q->messages, r->first)->end);
    most.end = returned_run(q->subscription, most.first, most.end, &history);
    isolation_shorten(c, &most);
    uint64_t busy_keys = c->busy_keys + (k->hash && !k->delivered);
    for (k->in_run = 1; r->end < most.end; r->end++, k->in_run++) {
        struct range next = {r->end, r->end + 1, r->value};
        k = key_find(&q->keys.table,
                     batch_trait(&q->dispatcher->ledger->batches, b, TRAIT_KEY, r->end, NULL));
        if (!continues_run(c, k, r->end) || expiry_reached(q, b, &next))
            break;
        bool is_busy = k->hash && (k->delivered || k->in_run);
        if (is_busy && !has_spare_credit(c, c->unsettled + r->end - r->first, busy_keys))
            break;
        busy_keys += k->hash && !is_busy;
    }
}

/* ---- dispatch ---- */

/* Delivers the first messages of a runnable key, or returns why not. */
static enum wait_cause dispatch_key(struct queue *q, struct key *k) {
    const struct stored_batch *b;
    struct returned history;
    struct range r = first_message(q, k, &b, &history);
    if (expiry_reached(q, b, &r)) {
        expiry_hurry(q);
        return WAIT_REMOVAL;
    }
    if (retries_full(q, &history))
        return WAIT_RETRIES;
    struct consumer *owner = key_owner(k), *c = owner ? owner : next_consumer(q);
    if (!c)
        return q->attached ? WAIT_CREDIT : WAIT_CONSUMER;
    if (owner && !(consumer_eligible(c) && credit_allows(c, 1)))
        return WAIT_KEY;
    if (owner && k->delivered && !has_spare_credit(c, c->unsettled, c->busy_keys))
        return WAIT_KEY;
    if (hung_is_demoted(c) && !hung_is_new(&q->levels[0], r.first, &history))
        return WAIT_HUNG;
    if (hung_is_demoted(c) && !owner && hung_awaits_healthy(c, r.first))
        return WAIT_PREFERRED;
    q->keys.round = MAX(q->keys.round, k->turn.key);
    extend_run(c, k, b, &r);
    deliver(c, b, &r, &history);
    return WAIT_NOTHING;
}

/* Why messages wait if no key in the heap has given a reason. */
static enum wait_cause wait_of_keys(const struct queue *q) {
    if (!q->counts[MESSAGE_READY])
        return WAIT_NOTHING;
    if (keys_have_work(q))
        return WAIT_TURN;
    if (!q->attached)
        return WAIT_CONSUMER;
    if (q->keys.limit)
        return WAIT_KEY;
    if (!q->eligible.count)
        return WAIT_CREDIT;
    return hung_only_demoted_have_credit(q) ? WAIT_HUNG : WAIT_KEY;
}

enum wait_cause keys_dispatch(struct queue *q) {
    struct dispatcher *d = q->dispatcher;
    struct key *passed[PASSED_MAX], *k;
    size_t passed_count = 0;
    enum wait_cause reason = WAIT_NOTHING;
    for (; passed_count < PASSED_MAX && !turn_is_full(d) && (k = first_runnable(q)); d->steps++) {
        if (key_is_outdated(q, k)) {
            key_update(q, k);
            d->steps += OUTDATED_KEY_STEPS;
            continue;
        }
        enum wait_cause wait = dispatch_key(q, k);
        if (wait == WAIT_NOTHING)
            continue;
        if (wait != WAIT_KEY && reason != WAIT_HUNG)
            reason = wait;
        bool stops_all = wait == WAIT_CREDIT || wait == WAIT_CONSUMER || wait == WAIT_PREFERRED;
        if (stops_all || !q->eligible.count)
            break;
        key_pass_over(q, k);
        passed[passed_count++] = k;
    }
    while (passed_count)
        key_update(q, passed[--passed_count]);
    keys_ask_owners(q);
    return reason == WAIT_NOTHING ? wait_of_keys(q) : reason;
}
