// SPDX-License-Identifier: Apache-2.0
#include "mailbox/publish/key_reserve.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/minmax.h"
#include "mailbox/ledger/key_hash.h"
#include "mailbox/queue/keys.h"

#define FIRST_SCAN_US (5 * USEC_S) /* the longest wait for a new leader's scan */

enum {
    RESERVE_PARTS = 10,
    /* Notes begin a tenth earlier, so that even a flood in flight is too long when it meets the reserve. */
    NOTED_PARTS = RESERVE_PARTS / 2
};

struct noted_key {
    uint32_t hash;
    struct amount sum; /* of its notes */
    UT_hash_handle hh;
};

struct note { /* consecutive messages of one key, in one batch */
    struct noted_key *key;
    uint64_t end; /* an offset */
    struct amount amount;
    struct note *prev, *next;
};

struct candidate { /* a message that asks for room */
    uint32_t hash;
    uint64_t bytes;
    bool is_scheduled;
};

struct key_reserve {
    struct noted_key *keys;
    struct note *notes; /* by offset */
    size_t notes_count;
    struct candidate refused; /* the last one */
    bool has_refused;
};

static struct amount plus(struct amount a, struct amount b) {
    return (struct amount){a.messages + b.messages, a.bytes + b.bytes};
}

/* ---- notes ---- */

static struct noted_key *noted_key(const struct key_reserve *r, uint32_t hash) {
    struct noted_key *k;
    HASH_FIND(hh, r->keys, &hash, sizeof hash, k);
    return k;
}

static void note_add(struct key_reserve *r, struct candidate c, uint64_t offset, bool starts_batch) {
    const struct amount one = {1, c.bytes};
    struct note *n = r->notes && !starts_batch ? r->notes->prev : NULL;
    if (!n || n->key->hash != c.hash) {
        n = xcalloc(1, sizeof *n);
        n->key = noted_key(r, c.hash);
        DL_APPEND(r->notes, n);
        r->notes_count++;
    }
    if (!n->key) {
        n->key = xcalloc(1, sizeof *n->key);
        n->key->hash = c.hash;
        HASH_ADD(hh, r->keys, hash, sizeof c.hash, n->key);
    }
    n->end = offset + 1;
    n->amount = plus(n->amount, one);
    n->key->sum = plus(n->key->sum, one);
}

static void note_free(struct key_reserve *r, struct note *n) {
    struct noted_key *k = n->key;
    k->sum.messages -= n->amount.messages;
    k->sum.bytes -= n->amount.bytes;
    if (!k->sum.messages) {
        HASH_DEL(r->keys, k);
        free(k);
    }
    DL_DELETE(r->notes, n);
    r->notes_count--;
    free(n);
}

/* Below this offset, the keys of all subscriptions count their messages themselves. */
static uint64_t scanned_below(const struct dispatcher *d) {
    uint64_t end = d->ledger->next_offset;
    for (size_t i = 0; i < d->queues_count; i++) {
        const struct queue *q = d->queues[i];
        if (q->counts[MESSAGE_READY] != q->keys.waiting)
            end = MIN(end, q->keys.scanned);
    }
    return end;
}

void key_reserve_review(struct dispatcher *d) {
    struct key_reserve *r = d->key_reserve;
    if (!r || !r->notes)
        return;
    while (r->notes && r->notes->prev->end > d->proposed_offset)
        note_free(r, r->notes->prev);
    for (uint64_t end = scanned_below(d); r->notes && r->notes->end <= end;)
        note_free(r, r->notes);
}

size_t key_reserve_memory(const struct dispatcher *d) {
    const struct key_reserve *r = d->key_reserve;
    if (!r)
        return 0;
    return r->notes_count * (sizeof *r->notes + ALLOCATION_BYTES) +
           HASH_COUNT(r->keys) * (sizeof *r->keys + ALLOCATION_BYTES);
}

void key_reserve_free(struct dispatcher *d) {
    while (d->key_reserve && d->key_reserve->notes)
        note_free(d->key_reserve, d->key_reserve->notes);
    free(d->key_reserve);
}

/* ---- the length of a key's queue ---- */

/* A key does not count its bytes. So the largest of three of its messages stands for each of them. */
static uint64_t sampled_bytes(const struct queue *q, const struct key *k) {
    const struct batches *all = &q->dispatcher->ledger->batches;
    bool has_list = key_queue_first(&k->queue) != UINT64_MAX;
    const uint64_t samples[] = {key_first(k), has_list ? k->queue.last - 1 : UINT64_MAX, k->latest};
    uint64_t most = 0;
    for (size_t i = 0; i < sizeof samples / sizeof *samples; i++) {
        const struct stored_batch *b = samples[i] != UINT64_MAX ? batches_at(all, samples[i]) : NULL;
        if (b)
            most = MAX(most, batch_weight(all, b, samples[i], samples[i] + 1));
    }
    return most;
}

static struct amount stored_length(const struct dispatcher *d, uint32_t hash) {
    struct amount most = {0};
    for (size_t i = 0; i < d->queues_count; i++) {
        const struct key *k = key_find(&d->queues[i]->keys.table, hash);
        if (!k)
            continue;
        uint64_t messages = k->waiting + (d->latest_settings.limit_ready ? 0 : k->delivered + k->returning);
        uint64_t each = d->latest_settings.max_bytes ? sampled_bytes(d->queues[i], k) : 0;
        most = (struct amount){MAX(most.messages, messages), MAX(most.bytes, messages * each)};
    }
    return most;
}

static struct amount length_of(const struct dispatcher *d, struct candidate c) {
    const struct noted_key *noted = noted_key(d->key_reserve, c.hash);
    struct amount sum = stored_length(d, c.hash);
    if (noted)
        sum = plus(sum, noted->sum);
    return c.is_scheduled ? plus(sum, limits_scheduled(d)) : sum;
}

static bool awaits_first_scan(const struct dispatcher *d) {
    for (size_t i = 0; d->now < d->led_at + FIRST_SCAN_US && i < d->queues_count; i++) {
        const struct queue *q = d->queues[i];
        bool inherits = d->filling || q->counts[MESSAGE_MAYBE_DELIVERED] || q->counts[MESSAGE_UNCLAIMED];
        if (inherits || keys_have_work(q))
            return true;
    }
    return false;
}

/* ---- the rule ---- */

static bool reaches_last(uint64_t sum, uint64_t limit, unsigned parts) {
    return limit >= RESERVE_PARTS && sum > limit - limit / parts;
}

static bool reaches_last_of_any(const struct dispatcher *d, struct amount sum, unsigned parts) {
    const struct amount limit = limits_of_partition(d);
    return reaches_last(sum.messages, limit.messages, parts) || reaches_last(sum.bytes, limit.bytes, parts);
}

static bool is_too_long(uint64_t length, uint64_t added, uint64_t used, uint64_t limit) {
    return reaches_last(used + added, limit, RESERVE_PARTS) && length + added > saturating_sub(limit, used);
}

static enum err judge(const struct dispatcher *d, struct candidate c, struct amount used) {
    if (!reaches_last_of_any(d, plus(used, (struct amount){1, c.bytes}), RESERVE_PARTS))
        return ERR_OK;
    const struct amount length = length_of(d, c), limit = limits_of_partition(d);
    bool is_long = is_too_long(length.messages, 1, used.messages, limit.messages) ||
                   is_too_long(length.bytes, c.bytes, used.bytes, limit.bytes);
    if (length.messages && is_long)
        return ERR_FULL;
    return awaits_first_scan(d) ? ERR_BUSY : ERR_OK;
}

static bool has_reserve(const struct dispatcher *d) {
    return d->ledger->settings.key_limit && settings_refuse_when_full(&d->latest_settings);
}

bool key_reserve_concerns(const struct dispatcher *d, const struct batch_header *h) {
    if (!has_reserve(d) || h->flags & (BATCH_FLAG_DEAD_LETTER | BATCH_FLAG_RESTORED) ||
        MUTATED(flood_takes_all))
        return false;
    if (h->flags & BATCH_FLAG_SCHEDULED && d->latest_settings.limit_ready) /* no limit counts it yet */
        return false;
    if (!reaches_last_of_any(d, plus(limits_used(d), (struct amount){h->count, h->size}), NOTED_PARTS))
        return false;
    /* A refusal that holds for every key goes first. */
    enum err fit = limits_fit(d, h->count, h->size, h->flags);
    return fit == ERR_OK || (fit == ERR_FULL && !limits_full(d));
}

enum err key_reserve_admit(struct dispatcher *d, const struct batch_message *m, bool is_scheduled,
                           struct amount used, uint32_t earlier, uint64_t bytes) {
    const struct candidate c = {message_key_hash(m), bytes, is_scheduled};
    if (!d->key_reserve)
        d->key_reserve = xcalloc(1, sizeof *d->key_reserve);
    enum err err = judge(d, c, used);
    if (err == ERR_OK)
        note_add(d->key_reserve, c, d->proposed_offset + earlier, earlier == 0);
    if (err == ERR_FULL) {
        d->key_reserve->refused = c;
        d->key_reserve->has_refused = true;
    }
    return err;
}

bool key_reserve_refuses(const struct dispatcher *d) {
    const struct key_reserve *r = d->key_reserve;
    return r && r->has_refused && has_reserve(d) && judge(d, r->refused, limits_used(d)) == ERR_FULL;
}
