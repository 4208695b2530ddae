// SPDX-License-Identifier: Apache-2.0
/* Delivers the first messages of the runnable keys, in the order of their heap. */
#include "base/minmax.h"
#include "mailbox/dispatch/probes.h"
#include "mailbox/queue/keys.h"

enum {
    PASSED_MAX = 1024,      /* runnable keys that one dispatch passes over */
    OUTDATED_KEY_STEPS = 7, /* more than for another key, because its queue may have to be freed */
    SHARED_RUN_MAX = 256,   /* messages in one delivery while other consumers have credit .. */
    SHARED_RUN_PART = 32    /* .. and at most this part of a consumer's share */
};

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
    if (health_rule(c)->in_turn != GETS_ALL)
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
    if (q->keys.takes_turns && key_lane(k) != LANE_FIRST) /* its turn is no round */
        return keys_runnable(&q->keys) == 1;
    if (q->keys.takes_turns)
        return keys_runnable(&q->keys) == 1 || (!k->in_run && k->turn.key <= q->keys.round);
    return c == (key_owner(k) ? key_owner(k) : next_consumer(q));
}

static void extend_run(struct consumer *c, struct job *job) {
    struct queue *q = c->queue;
    struct key *k = job->key;
    const struct stored_batch *b = job->batch;
    struct range *r = &job->messages;
    struct range most = *r;
    struct returned history;
    most.end = MIN(MIN(r->first + MIN(run_length_max(c), job->most), batch_end(b)), q->keys.scanned);
    if (most.end == r->end)
        return;
    most.end = MIN(most.end, ranges_at(&q->messages, r->first)->end);
    most.end = returned_run(q->subscription, most.first, most.end, &history);
    retries_lane(q, &most);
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

/* Why the consumer's health keeps this message from it, if it does. */
static enum wait_cause wait_for_health(const struct consumer *c, const struct job *job) {
    bool is_owner = key_owner(job->key);
    enum ration ration = health_rule(c)->in_turn;
    if (ration == GETS_ALL)
        return WAIT_NOTHING;
    if (is_owner && health_rule(c)->is_excused)
        return c->health.probes_held && probes_due(c) ? WAIT_NOTHING : WAIT_KEY;
    if (ration == GETS_NONE || !probes_is_new(c->queue, job))
        return WAIT_HUNG;
    return !is_owner && probes_await_better(c, job->messages.first) ? WAIT_PREFERRED : WAIT_NOTHING;
}

/* Delivers the first messages of a runnable key, or returns why not. */
static enum wait_cause dispatch_key(struct queue *q, struct job *job) {
    struct key *k = job->key;
    job_of_key(q, k, job);
    if (expiry_reached(q, job->batch, &job->messages)) {
        expiry_hurry(q);
        return WAIT_REMOVAL;
    }
    if (retries_full(q, &job->history))
        return WAIT_RETRIES;
    if (!key_owner(k) && probes_take_retry(q, *job))
        return WAIT_NOTHING;
    struct consumer *owner = key_owner(k), *c = owner ? owner : next_consumer(q);
    if (!c)
        return q->attached ? WAIT_CREDIT : WAIT_CONSUMER;
    if (owner && !(consumer_eligible(c) && credit_allows(c, 1)))
        return WAIT_KEY;
    if (owner && k->delivered && !has_spare_credit(c, c->unsettled, c->busy_keys))
        return WAIT_KEY;
    enum wait_cause wait = wait_for_health(c, job);
    if (wait != WAIT_NOTHING)
        return wait;
    if (key_lane(k) == LANE_FIRST)
        q->keys.round = MAX(q->keys.round, k->turn.key);
    extend_run(c, job);
    deliver(c, job);
    return WAIT_NOTHING;
}

/* What the first consumer with credit may get. */
static enum ration best_ration(const struct queue *q) {
    struct heap_node *first = heap_first(&q->eligible);
    return first ? health_rule(OWNER_OF(first, struct consumer, turn))->in_turn : GETS_NONE;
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
    return best_ration(q) == GETS_ALL ? WAIT_KEY : WAIT_HUNG;
}

enum wait_cause keys_dispatch(struct queue *q) {
    struct dispatcher *d = q->dispatcher;
    struct key *passed[PASSED_MAX];
    size_t passed_count = 0;
    enum wait_cause reason = WAIT_NOTHING;
    for (struct job job; passed_count < PASSED_MAX && !turn_is_full(d) && next_job(q, &job); d->steps++) {
        struct key *k = job.key;
        if (key_is_outdated(q, k)) {
            key_update(q, k);
            d->steps += OUTDATED_KEY_STEPS;
            continue;
        }
        enum wait_cause wait = dispatch_key(q, &job);
        if (wait == WAIT_NOTHING)
            continue;
        if (wait != WAIT_KEY && reason != WAIT_HUNG)
            reason = wait;
        bool stops_all = wait == WAIT_CREDIT || wait == WAIT_CONSUMER || wait == WAIT_PREFERRED;
        stops_all |= wait == WAIT_HUNG && best_ration(q) == GETS_NONE;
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
