// SPDX-License-Identifier: Apache-2.0
/*
 * The statistics of ordered keys. The BLOCKED messages of a key are its line. Dispatch looks past
 * MAILBOX_BLOCKED_MAX such messages in all: that is its look-ahead. No function here takes longer for more
 * keys or messages.
 */
#include "mailbox/dispatcher.h"

enum {
    HOT_LINE_MIN = MAILBOX_BLOCKED_MAX / 64, /* shorter lines mean many keys, none of which stands out */
    SAMPLES = 1024                           /* of the messages behind the look-ahead */
};

static const struct key *key_with_longest_line(const struct queue *q) {
    struct heap_node *first = heap_first(&q->key_lines);
    return first ? OWNER_OF(first, struct key, line) : NULL;
}

static enum message_state state_at(const struct queue *q, uint64_t offset) {
    const struct range *r = ranges_from(&q->messages, offset);
    return r && r->first <= offset ? state_of(r) : MESSAGE_SETTLED;
}

static bool holds_its_key(enum message_state state) {
    return state != MESSAGE_SETTLED && state < MESSAGE_DYING;
}

void key_stats(const struct queue *q, struct subscription_stats *out) {
    const struct key *k = key_with_longest_line(q);
    struct returned history;
    if (!k)
        return;
    uint64_t first_in_line = k->blocked.items[k->blocked.head];
    uint64_t holder = holds_its_key(state_at(q, k->latest)) ? k->latest : first_in_line;
    uint64_t waiting = k->blocked.count - (holder == first_in_line);
    if (!waiting)
        return;
    returned_run(q->subscription, holder, holder + 1, &history);
    out->key_waiting = waiting;
    out->key_offset = holder;
    out->key_returns = history.number;
}

/* Whether a sample of the READY messages has one that waits for no key. The sample begins with the newest
 * message. Steps of the golden ratio spread it evenly, and fall in with no period of the publishers' keys. */
static bool has_free_ready_message(const struct queue *q) {
    const struct ledger *l = q->dispatcher->ledger;
    const uint32_t golden_step = 2654435769; /* 0.618 of 2^32 */
    uint64_t span = l->next_offset - ranges_find(&q->messages, q->levels[0].from, MESSAGE_READY)->first;
    uint32_t fraction = 0;
    for (int i = 0; i < SAMPLES; i++, fraction += golden_step) {
        uint64_t offset = l->next_offset - 1 - (span * fraction >> 32);
        if (state_at(q, offset) != MESSAGE_READY)
            continue;
        uint32_t hash = batches_key(&l->batches, offset);
        if (!hash || !key_find(q, hash))
            return true;
    }
    return false;
}

bool key_is_hot(const struct queue *q) {
    const struct key *k = key_with_longest_line(q);
    if (!k || k->blocked.count < HOT_LINE_MIN)
        return false;
    if (q->counts[MESSAGE_BLOCKED] < MAILBOX_BLOCKED_MAX || !q->counts[MESSAGE_READY])
        return false;
    return has_free_ready_message(q);
}
