// SPDX-License-Identifier: Apache-2.0
/*
 * The work on keys that grows with the backlog, a part in each turn.
 *
 * The scan adds READY messages to their keys' queues. The sweep visits every key after a change that concerns
 * them all: a new limit, a new order, or the end of their queues. Such a change only raises keys.version, and
 * whoever meets an outdated key before the sweep does brings it up to date.
 *
 * All that the scan builds is a cache (leader/caches.h). If memory is short:
 *
 *   the cache is full              the scan pauses while consumers have keys to run
 *   a key's queue cannot grow      it is cut: the scan only counts the key's later messages
 *   a key runs out at its cut      the keys' queues become void, and the scan starts again
 *   the cache is beyond its limit  the same
 */
#include "base/large.h"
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

enum {
    FILL_PERCENT = 75,      /* of the cache's limit */
    RUNNABLE_KEYS_MIN = 32, /* the scan finds so many for idle consumers, whatever the limit */
    FIRST_SCANS_MAX = 256,
    STEP_PAUSE_US = 1,
    RESCAN_PAUSE_US_MAX = 1000000,
    HEAP_PLACES_KEPT = 1024,
    NEW_KEY_BYTES = sizeof(struct key) + ALLOCATION_BYTES + KEY_SLOTS_BYTES,
    SMALL_KEY_BYTES_MAX =
        NEW_KEY_BYTES + sizeof(struct key_extra) + KEY_QUEUE_SMALL_BYTES + 2 * (size_t)ALLOCATION_BYTES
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

/* Takes up a new limit or order. */
static void review_order(struct queue *q) {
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

/* The host has yet to learn what the cache wants now, so this turn scans little. */
void keys_void_queues(struct queue *q) {
    begin_turn(q);
    q->keys.claimed_bytes = keys_cache(q).wanted_bytes;
    q->keys.scans_left = MIN(q->keys.scans_left, FIRST_SCANS_MAX);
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

static size_t runnable_keys_min(const struct queue *q) {
    return q->eligible.count || q->draining ? RUNNABLE_KEYS_MIN + q->eligible.count : 1;
}

/* With a full cache, the scan goes on only to find work for the consumers. */
static bool has_room(const struct queue *q) {
    const struct keys *keys = &q->keys;
    if (keys_cached_bytes(keys) < keys->fill_bytes)
        return true;
    return keys_runnable(keys) + keys->starved_count < runnable_keys_min(q);
}

static void scan_batch(struct queue *q) {
    struct keys *keys = &q->keys;
    const struct range *r = ranges_find(&q->messages, keys->scanned, MESSAGE_READY);
    keys->scanned = MAX(r->first, keys->scanned);
    const struct stored_batch *b = batches_of(&q->dispatcher->ledger->batches, keys->scanned);
    for (uint64_t end = MIN(r->end, batch_end(b)); keys->scanned < end && keys->scans_left && has_room(q);) {
        size_t known = keys->table.count;
        keys_enqueue(q, b, end);
        bool is_costly = keys->table.count > known && !q->dispatcher->new_batch;
        keys->scans_left -= MIN(keys->scans_left, is_costly ? NEW_KEY_COST : 1u);
    }
}

/* A new leader first has to know which messages are held. */
static bool scan_waits(const struct queue *q) {
    const struct dispatcher *d = q->dispatcher;
    bool inherits = recovering(d) || q->counts[MESSAGE_UNCLAIMED] || q->counts[MESSAGE_MAYBE_DELIVERED];
    return inherits || purge_holds_back(d, q->id);
}

static bool can_scan(const struct queue *q) {
    if (q->counts[MESSAGE_READY] == q->keys.waiting || keys_runnable(&q->keys) >= RUNNABLE_KEYS_MAX)
        return false;
    return has_room(q) && !scan_waits(q);
}

/* The scan first goes as far as it can, so that it reaches the keys behind a flood. */
static bool must_rescan(const struct queue *q) {
    bool is_due = q->keys.starved_count && q->dispatcher->now >= q->keys.rescan_at;
    return is_due && !can_scan(q) && !scan_waits(q);
}

bool keys_have_work(const struct queue *q) {
    return q->keys.outdated || can_scan(q) || must_rescan(q);
}

/* ---- the cache ---- */

struct cache_use keys_cache(const struct queue *q) {
    const struct dispatcher *d = q->dispatcher;
    const struct keys *keys = &q->keys;
    const uint64_t *n = q->counts;
    size_t heap_places = keys->longest.capacity;
    for (enum lane lane = LANE_FIRST; lane < LANES; lane++)
        heap_places += keys->runnable[lane].capacity;
    size_t slots_bytes = (keys->table.capacity + keys->table.cleared) * sizeof(struct key_slot) +
                         heap_places * sizeof(struct heap_node *);
    size_t unpaid_bytes = saturating_sub(slots_bytes, keys->table.count * KEY_SLOTS_BYTES);
    uint64_t backlog =
        saturating_sub(n[MESSAGE_READY], keys->waiting) + n[MESSAGE_MAYBE_DELIVERED] + n[MESSAGE_UNCLAIMED];
    uint64_t new_keys = MIN(backlog, 1 + SCANS_MAX / NEW_KEY_COST / d->queues_count) + d->proposed_messages;
    size_t filled_bytes = keys_cached_bytes(keys) + new_keys * NEW_KEY_BYTES;
    size_t wanted_bytes = MAX(filled_bytes * 100 / FILL_PERCENT, keys->claimed_bytes);
    return (struct cache_use){keys_cached_bytes(keys) + unpaid_bytes, wanted_bytes};
}

/* More room would not make the cache grow. */
static bool is_complete(const struct queue *q) {
    const struct keys *keys = &q->keys;
    if (keys->outdated || keys->unlisted || scan_waits(q))
        return false;
    return q->counts[MESSAGE_READY] == keys->waiting || keys_runnable(keys) >= RUNNABLE_KEYS_MAX;
}

static void trim_heap(struct heap *h) {
    if (h->capacity > HEAP_PLACES_KEPT && h->count < h->capacity / 8)
        large_shrink(&h->items, &h->capacity, h->capacity / 4, sizeof(struct heap_node *));
}

/* The scan stops well below the limit, so only a lower limit or many returned messages make the cache too
 * large. */
static void review_cache(struct queue *q) {
    struct keys *keys = &q->keys;
    bool is_too_large = false;
    size_t most = q->dispatcher->cache_bytes_max;
    keys->fill_bytes = SIZE_MAX;
    if (most != SIZE_MAX) {
        size_t least = (RUNNABLE_KEYS_MIN + HASH_COUNT(q->consumers)) * (size_t)SMALL_KEY_BYTES_MAX;
        keys->fill_bytes = most * FILL_PERCENT / 100;
        is_too_large = keys_cached_bytes(keys) > most + least;
    }
    if (!keys->outdated && (is_too_large || must_rescan(q)))
        keys_void_queues(q);
    for (enum lane lane = LANE_FIRST; lane < LANES; lane++)
        trim_heap(&keys->runnable[lane]);
    trim_heap(&keys->longest);
}

/* Each step delays the next start of the scan, so that repeated scans leave most of the time to other work.
 */
static void pace_rescan(struct queue *q, uint64_t steps) {
    struct dispatcher *d = q->dispatcher;
    struct keys *keys = &q->keys;
    usec_t paid_at = MAX(keys->rescan_at, d->now) + (usec_t)steps * STEP_PAUSE_US;
    keys->rescan_at = MIN(paid_at, d->now + RESCAN_PAUSE_US_MAX);
    if (keys->unlisted && keys->rescan_at > d->now)
        heap_put(&d->timers, &keys->timer, keys->rescan_at);
}

/* ---- events ---- */

void keys_open(struct queue *q) {
    q->keys.turn_at = USEC_NEVER;
    q->keys.timer.kind = TIMER_KEYS;
    q->keys.stalls_timer.kind = TIMER_STALLS;
    review_order(q);
    keys_void_queues(q);
}

void keys_work(struct queue *q) {
    struct keys *keys = &q->keys;
    review_order(q);
    review_cache(q);
    begin_turn(q);
    uint64_t steps = keys->scans_left;
    while (keys->scans_left && (keys->outdated || can_scan(q))) {
        if (keys->outdated)
            sweep_slot(q);
        else
            scan_batch(q);
        q->dirty = true;
    }
    pace_rescan(q, steps - keys->scans_left);
    if (is_complete(q))
        keys->claimed_bytes = 0;
}
