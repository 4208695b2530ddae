// SPDX-License-Identifier: Apache-2.0
/*
 * The work on keys that grows with the backlog, a part in each turn.
 *
 * The scan adds READY messages to their keys' queues. The sweep visits every key after a change that concerns
 * them all: a new limit, a new order, or the end of their queues. Such a change only raises keys.version, and
 * whoever meets an outdated key before the sweep does brings it up to date.
 */
#include "base/minmax.h"
#include "mailbox/queue/keys.h"

enum {
    RUNNABLE_KEYS_MAX = 131072, /* then the scan pauses, because another key could not run soon */
    SCANS_MAX = 8192,           /* runs of one key, in a turn and for all queues, beside the new messages */
    REMOVALS_MAX = 16384,       /* messages, the same; more than expiry removes in a turn */
    REMOVALS_MIN = 1024,        /* for each queue */
    SWEEP_COST = 4,             /* scan steps for each key */
    NEW_KEY_COST = 4,           /* scan steps for a key that the scan of a backlog adds */
    HOLES_MIN = 16384,          /* fewer are never worth the turns */
    HOLES_PART = 8              /* nor are those that take less of the partition's memory */
};

static void begin_turn(struct queue *q) {
    const struct dispatcher *d = q->dispatcher;
    if (q->keys.turn_at == d->now)
        return;
    q->keys.turn_at = d->now;
    q->keys.scans_left = 1 + SCANS_MAX / d->queues_count;
    q->keys.removals_left = MAX(REMOVALS_MAX / d->queues_count, REMOVALS_MIN);
}

/* ---- changes for all keys ---- */

static void outdate_all(struct queue *q) {
    q->keys.version++;
    q->keys.outdated = q->keys.table.count;
    q->dispatcher->work |= q->keys.outdated > 0;
    q->dirty = true;
}

/* Turns settle messages out of order, and each hole between them takes memory and room in a checkpoint. Once
 * the oldest go first, they do until half the holes have closed, so that the order seldom changes. */
static bool holes_must_close(const struct queue *q) {
    const struct mailbox_pressure *p = &q->dispatcher->pressure;
    bool are_closing = !q->keys.takes_turns;
    bool is_tight = p->memory_full || p->memory_nearly_full || (are_closing && p->memory_half_full);
    size_t weight = are_closing ? 2 : 1;
    if (!is_tight || ranges_count(&q->subscription->settled) * weight < HOLES_MIN)
        return false;
    size_t bytes = ranges_memory(&q->subscription->settled) + ranges_memory(&q->messages);
    size_t share = q->dispatcher->memory_when_tight / q->dispatcher->queues_count;
    return bytes * weight >= share / HOLES_PART;
}

void keys_review(struct queue *q) {
    const struct mailbox_settings *s = &q->dispatcher->ledger->settings;
    bool is_ignored = s->key_limit && !s->ordered_keys && MUTATED(key_limit_ignored);
    uint32_t limit = is_ignored ? UINT32_MAX : settings_key_places(s);
    bool takes_turns = s->key_limit && !holes_must_close(q) && !MUTATED(keys_take_no_turns);
    if (limit == q->keys.limit && takes_turns == q->keys.takes_turns)
        return;
    q->keys.limit = limit;
    q->keys.takes_turns = takes_turns;
    outdate_all(q);
}

void keys_void_queues(struct queue *q) {
    outdate_all(q);
    q->keys.queues_from = q->keys.version;
    q->keys.scanned = 0;
}

void keys_expect(struct queue *q, uint64_t stored) {
    begin_turn(q);
    q->keys.scans_left += stored;
    q->keys.removals_left += stored;
}

/* Messages that make room for a publish cost no more than that publish, so they never void the keys' queues.
 */
void keys_prepare_removal(struct queue *q, uint64_t count) {
    struct keys *keys = &q->keys;
    begin_turn(q);
    if (count <= keys->removals_left + q->dispatcher->proposed_messages) {
        keys->removals_left -= MIN(count, keys->removals_left);
        return;
    }
    keys_void_queues(q);
    keys->scans_left = 0; /* the removal has also visited each of its retries */
}

/* ---- the work of a turn ---- */

/* Keys move between slots, so the sweep goes round until it has met them all. */
static void sweep_slot(struct queue *q) {
    struct keys *keys = &q->keys;
    struct key *k = keys->table.slots[keys->sweep_at % keys->table.capacity].key;
    if (k && key_is_outdated(q, k)) {
        key_update(q, k);
        keys->scans_left -= MIN(keys->scans_left, SWEEP_COST);
    } else {
        keys->sweep_at++;
        keys->scans_left--;
    }
}

static void scan_batch(struct queue *q) {
    struct keys *keys = &q->keys;
    const struct range *r = ranges_find(&q->messages, keys->scanned, MESSAGE_READY);
    keys->scanned = MAX(r->first, keys->scanned);
    const struct stored_batch *b = batches_of(&q->dispatcher->ledger->batches, keys->scanned);
    for (uint64_t end = MIN(r->end, batch_end(b)); keys->scanned < end && keys->scans_left;) {
        size_t known = keys->table.count;
        keys_enqueue(q, b, end);
        bool is_costly = keys->table.count > known && !q->dispatcher->new_batch;
        keys->scans_left -= MIN(keys->scans_left, is_costly ? NEW_KEY_COST : 1u);
    }
}

/* A new leader first has to know which messages are held. */
bool keys_have_work(const struct queue *q) {
    const struct dispatcher *d = q->dispatcher;
    const uint64_t *n = q->counts;
    if (q->keys.outdated)
        return true;
    if (n[MESSAGE_READY] == q->keys.waiting || q->keys.runnable.count >= RUNNABLE_KEYS_MAX)
        return false;
    bool inherits = recovering(d) || n[MESSAGE_UNCLAIMED] || n[MESSAGE_MAYBE_DELIVERED];
    return !inherits && !purge_holds_back(d, q->id);
}

void keys_work(struct queue *q) {
    keys_review(q);
    begin_turn(q);
    while (q->keys.scans_left && keys_have_work(q)) {
        if (q->keys.outdated)
            sweep_slot(q);
        else
            scan_batch(q);
        q->dirty = true;
    }
}
