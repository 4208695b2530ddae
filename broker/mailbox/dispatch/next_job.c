// SPDX-License-Identifier: Apache-2.0
/* Chooses the messages that go next. */
#include "base/minmax.h"
#include "mailbox/dispatch/layer.h"
#include "mailbox/queue/keys.h"

enum { LIVE_PER_REPLAYED = 8 };

void job_at(struct queue *q, struct range r, struct job *job) {
    job->batch = batches_at(&q->dispatcher->ledger->batches, r.first);
    CHECK(job->batch);
    dispatch_batch(q, job->batch, r.first);
    r.end = returned_run(q->subscription, r.first, MIN(r.end, batch_end(job->batch)), &job->history);
    retries_lane(q, &r);
    job->messages = r;
}

void job_of_key(struct queue *q, struct key *k, struct job *job) {
    struct range r = {key_first(k), key_first(k) + 1, {.a = MESSAGE_READY}};
    replay_run(q->subscription, r.first, r.end, &r.value.c);
    job_at(q, r, job);
}

/* ---- the messages of a rewind ---- */

/* So many messages of a rewind may go next. */
static uint64_t replay_share(const struct queue *q) {
    uint64_t waiting = q->levels[replay_level(q)].count;
    if (waiting == q->counts[MESSAGE_READY] || (queue_is_exclusive(q) && !MUTATED(replay_behind_live)))
        return waiting;
    return MUTATED(replay_starves) ? 0 : MIN(waiting, q->replay.passed_by / LIVE_PER_REPLAYED);
}

void job_delivered(struct queue *q, const struct range *r, enum lane lane) {
    uint64_t count = r->end - r->first;
    retries_delivered(q, lane, r);
    if (replay_mark(r) >= REPLAY_REWOUND)
        q->replay.passed_by -= MIN(q->replay.passed_by, count * LIVE_PER_REPLAYED);
    else if (q->levels[replay_level(q)].count)
        q->replay.passed_by += count;
}

/* ---- the first messages of a lane ---- */

static struct range oldest_first_delivery(struct queue *q, uint32_t priority) {
    struct ready_level *level = &q->levels[priority];
    for (;;) {
        struct range r = *ranges_find(&q->messages, level->from, ready_kind(priority));
        r.first = level->from = MAX(r.first, level->from);
        if (retries_lane(q, &r) == LANE_FIRST)
            return r;
        level->from = r.end;
    }
}

static struct range next_retry(const struct queue *q, enum lane lane, uint32_t priority) {
    const struct range *retries = retries_next(q, lane, priority);
    uint64_t from = q->retries.from[lane];
    uint64_t first = retries->first < from && from < retries->end ? from : retries->first;
    struct range r;
    CHECK(messages_next(q, &first, retries->end, &r));
    return r;
}

static struct key *first_key(const struct queue *q, enum lane lane) {
    struct heap_node *n = heap_first(&q->keys.runnable[lane]);
    if (n->kind == TURN_OF_OWNER)
        n = heap_first(&OWNER_OF(n, struct consumer, key_turn)->runnable);
    return OWNER_OF(n, struct key, turn);
}

static bool lane_waits(const struct queue *q, enum lane lane, uint32_t priority) {
    const struct ready_level *level = &q->levels[priority];
    if (ledger_by_key(q->dispatcher->ledger))
        return q->keys.runnable[lane].count;
    if (lane == LANE_FIRST)
        return level->count > level->retries;
    return level->retries && retries_next(q, lane, priority);
}

/* Under a key limit, first deliveries may wait only for the jobs of their keys that are under way. Retries
 * would otherwise take all credit meanwhile, and each of those jobs would queue behind them. */
static bool firsts_await_their_keys(const struct queue *q) {
    const struct ready_level *level = &q->levels[0];
    bool firsts_run = q->counts[MESSAGE_ACKING] || q->counts[MESSAGE_DELIVERED] > q->retries.held;
    return q->keys.limit && firsts_run && level->count > level->retries && !q->draining;
}

/*
 * The order of the sources:
 *
 * 1. The messages of a rewind, once for every eight live ones, so that the replay ends. With keys, they wait
 *    in their keys' queues instead.
 * 2. Otherwise the highest priority that has READY messages.
 * 3. Within that: retries, as far as their share allows (queue/retries.h), and otherwise first deliveries.
 * 4. Within that lane: retries in turn, and first deliveries by offset, so a returned message keeps its
 * place. With keys, the lane has keys instead of messages, in the order that queue/keys.h gives.
 *
 * Only consumers that are unwell get other messages than these (probes.h).
 */
bool next_job(struct queue *q, struct job *job) {
    bool by_key = ledger_by_key(q->dispatcher->ledger);
    uint64_t replays = by_key ? 0 : replay_share(q);
    uint32_t priority = replays ? replay_level(q) : q->dispatcher->ledger->settings.priorities;
    while (priority && !q->levels[priority].count)
        priority--;
    bool waits[LANES];
    for (enum lane lane = LANE_FIRST; lane < LANES; lane++)
        waits[lane] = lane_waits(q, lane, priority);
    bool retries_wait = waits[LANE_PROMPT] || waits[LANE_BACKED_OFF];
    bool first_may_go = waits[LANE_FIRST];
    waits[LANE_FIRST] |= firsts_await_their_keys(q);
    if (retries_wait && retries_full(q, &(struct returned){0}))
        waits[LANE_FIRST] = false;
    enum lane lane = retries_choose(q, waits, &job->most);
    if (lane == LANE_FIRST && !first_may_go)
        return false;
    if (replays)
        job->most = MIN(job->most, replays);
    job->key = by_key ? first_key(q, lane) : NULL;
    if (job->key)
        return true;
    struct range r = lane == LANE_FIRST ? oldest_first_delivery(q, priority) : next_retry(q, lane, priority);
    r.end = MIN(r.end, r.first + job->most);
    job_at(q, r, job);
    return true;
}
