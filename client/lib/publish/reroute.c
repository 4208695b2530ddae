// SPDX-License-Identifier: Apache-2.0
/*
 * Moves messages without a key or id away from a partition that is full or down. No message is stored twice,
 * and each partition keeps the order of publishing.
 *
 * Leaders detect duplicates only within their partition. So a batch moves only if each of its attempts was
 * answered, and the answers prove that it is not stored. The batches behind it move too: a leader stores none
 * of them without the first. All return to mailbox.any. Each refusal as FULL halves the batch, so that a full
 * mailbox is found out with small ones. A batch fails when all partitions have refused a single message.
 *
 * A batch cannot move to a partition that has later messages. So while a batch in flight may be refused,
 * later ones go only to the same partition. Receipts tell when a partition has so much room that this is
 * needless.
 */
#include "client/lib/publish/publish_private.h"

#include "base/reason.h"

#define REROUTE_SPARE_USEC    (200 * USEC_MS) /* how long the room in a receipt is trusted */
#define REROUTE_AVOID_USEC    (100 * USEC_MS) /* after a refusal, other partitions are preferred */
#define REROUTE_SHARED_USEC   (20 * USEC_MS)  /* a refusal also counts for the next waiting batches */
#define REROUTE_HOLD_USEC     (1 * USEC_S)    /* how long a batch without an answer holds up later ones */
#define REROUTE_ELECTION_USEC (2 * USEC_S)    /* the wait for a leader, if the other partitions are full */

enum {
    REROUTE_SPARE_PARTS = 4, /* a client counts on one part of the room in a receipt */
    REROUTE_RUN_MAX = 16,  /* batches that follow each other to one partition, before the next has its turn */
    REROUTE_ASKED_MAX = 32 /* with more partitions, not every message asks them all */
};

static usec_t now_of(const struct mailbox *m) {
    return loop_now(m->client->loop);
}

/* ---- what the answers prove ---- */

bool reroute_is_allowed(const struct batch *b) {
    const struct mailbox *m = b->mailbox;
    bool has_choice = m->partitions_count > 1 && b->home == &m->any && !b->restored;
    return has_choice && !b->unanswered && !b->unclear;
}

void reroute_note_receipt(struct partition *p, const Mr__Receipt *r) {
    p->refused_single = false;
    p->spare_messages = r->spare_messages;
    p->spare_bytes = r->spare_bytes;
    if (p->spare_messages >= p->refused.messages && p->spare_bytes >= p->refused.bytes)
        p->refused = (struct full_mark){0};
}

/* A gateway repeats a batch after a failover. So a refusal such as BUSY may be for a batch that is stored.
 * FULL and OUT_OF_ORDER come only after the leader has looked for a duplicate. */
void reroute_note_refusal(struct batch *b, const Mr__Refused *r) {
    struct mailbox *m = b->mailbox;
    struct partition *p = b->partition;
    bool was_forwarded = r->code != ERR_TIMEOUT && r->reason != REASON_PARTITION_DOWN;
    if (was_forwarded)
        b->unclear = r->code != ERR_FULL && r->code != ERR_OUT_OF_ORDER;
    if (r->code != ERR_FULL || m->partitions_count == 1 || b->has_long_key)
        return;
    m->limited = true; /* the limit may be newer than the last Loads */
    p->spare_messages = p->spare_bytes = 0;
    p->refused_single |= b->built.count == 1;
    p->refused = (struct full_mark){++m->refusals, b->built.count, b->built.size, now_of(m)};
}

/* ---- where a batch can go ---- */

bool reroute_keeps_order(const struct partition *p, const struct batch *b) {
    return !b->rank || p->rank <= b->rank;
}

/* After a refusal of several messages, the next attempt has at most half as many. */
static bool has_refused_as_much(const struct partition *p, const struct batch *b) {
    if (p->refused.messages == 1)
        return b->built.size >= p->refused.bytes;
    return p->refused.number && b->built.count > p->refused.messages / 2;
}

bool reroute_seems_full(const struct partition *p, const struct batch *b) {
    return has_refused_as_much(p, b) && now_of(p->mailbox) - p->refused.at < REROUTE_AVOID_USEC;
}

/* A refusal from before the publish proves nothing, because consumers may have made room. But to ask very
 * many partitions takes long. There, one new refusal confirms the others, which last 1 ms for each partition.
 */
static bool lacks_room(const struct partition *p, const struct batch *b) {
    const struct mailbox *m = p->mailbox;
    if (!has_refused_as_much(p, b))
        return false;
    usec_t age = b->routed_at - p->refused.at;
    if (m->partitions_count > REROUTE_ASKED_MAX)
        return m->refusals > b->refusals_before && age < m->partitions_count * USEC_MS;
    return p->refused.number > b->refusals_before && age < REROUTE_SHARED_USEC;
}

bool reroute_may_take(const struct partition *p, const struct batch *b) {
    return !p->down_since && reroute_keeps_order(p, b) && !lacks_room(p, b);
}

bool reroute_leaves(const struct batch *b) {
    const struct mailbox *m = b->mailbox;
    if (b->refusal.code == ERR_OK || !reroute_is_allowed(b))
        return false;
    if (b->refusal.code == ERR_FULL)
        return true;
    for (uint32_t i = 0; i < m->partitions_count && b->partition->down_since; i++)
        if (!m->partitions[i].down_since && reroute_keeps_order(&m->partitions[i], b))
            return true;
    return false;
}

uint32_t reroute_first_part(const struct batch *b) {
    if (b->refusal.code != ERR_FULL)
        return UINT32_MAX;
    return b->partition->refused_single ? 1 : (b->open + 1) / 2;
}

/* The size of a batch with only the smallest message of this one. */
static size_t smallest_part(const struct batch *b) {
    struct batch_cursor cursor = batch_messages(b->built.data, b->built.size);
    size_t least = b->built.size;
    for (struct batch_message view; batch_next(&cursor, &view);)
        if (BATCH_HEADER_BYTES + view.bytes < least)
            least = BATCH_HEADER_BYTES + view.bytes;
    return least;
}

enum reroute_step reroute_last_resort(const struct batch *b) {
    struct mailbox *m = b->mailbox;
    size_t smallest = smallest_part(b);
    usec_t last_down = 0;
    bool some_are_full = false;
    for (uint32_t i = 0; i < m->partitions_count; i++) {
        const struct partition *p = &m->partitions[i];
        if (!reroute_keeps_order(p, b))
            continue;
        if (p->down_since > last_down)
            last_down = p->down_since;
        if (p->down_since)
            continue;
        if (p->refused.messages > 1 || smallest < p->refused.bytes)
            return REROUTE_SPLIT;
        some_are_full = true;
    }
    if (!some_are_full)
        return REROUTE_ALL_DOWN;
    if (!last_down || now_of(m) >= last_down + REROUTE_ELECTION_USEC)
        return REROUTE_REFUSE;
    mailbox_wake(m, last_down + REROUTE_ELECTION_USEC);
    return REROUTE_WAIT;
}

/* The refusals also count for the next batch, however long it has taken to collect them. */
void reroute_refuse(struct batch *b) {
    if (b->next)
        b->next->routed_at = b->routed_at;
    batch_complete(b, NULL, MR_EFULL, err_text(ERR_FULL));
}

/* ---- keeping the way free ---- */

static bool has_spare(const struct partition *p) {
    if (p->sent->prev->first_sent - p->receipted_at > REROUTE_SPARE_USEC)
        return false;
    return p->messages <= p->spare_messages / REROUTE_SPARE_PARTS &&
           p->bytes <= p->spare_bytes / REROUTE_SPARE_PARTS;
}

/* True: batches of this partition may soon return to mailbox.any. */
static bool may_return_batches(const struct partition *p) {
    const struct batch *last = p->sent ? p->sent->prev : NULL;
    if (!last || !last->rank || now_of(p->mailbox) - p->sent->first_sent >= REROUTE_HOLD_USEC)
        return false;
    if (p->down_since)
        return p->resend && reroute_leaves(p->sent);
    return p->mailbox->limited && !has_spare(p);
}

bool reroute_lets_send(struct mailbox *m, struct partition **only) {
    *only = NULL;
    if (m->partitions_count == 1 || (!m->limited && !m->resend))
        return true;
    for (uint32_t i = 0; i < m->partitions_count; i++) {
        struct partition *p = &m->partitions[i];
        if (!may_return_batches(p))
            continue;
        mailbox_wake(m, p->sent->first_sent + REROUTE_HOLD_USEC);
        if (*only || p->run >= REROUTE_RUN_MAX)
            return false;
        *only = p;
    }
    return true;
}

/* ---- messages in the partitions' batch queues ---- */

/* A partition that is up, and whose batch queue has had neither this message nor a later one. NULL: there is
 * none.
 */
static struct partition *early_target(struct mailbox *m, uint64_t rank) {
    struct partition *best = NULL;
    for (uint32_t i = 0; i < m->partitions_count; i++) {
        struct partition *p = &m->partitions[i];
        if (p->down_since || p->early_rank >= rank)
            continue;
        if (!best || p->refused.number < best->refused.number)
            best = p;
    }
    return best;
}

void reroute_early_messages(struct batch *b) {
    struct mailbox *m = b->mailbox;
    if (b->unanswered || b->restored)
        return;
    struct batch_cursor cursor = batch_messages(b->built.data, b->built.size);
    struct batch_message view;
    for (struct entry *e = b->entries; batch_next(&cursor, &view); e++) {
        struct partition *p = e->deadline && e->early_rank ? early_target(m, e->early_rank) : NULL;
        if (!p)
            continue;
        struct batch_attributes attributes;
        attributes_read(view.attributes, &attributes);
        struct batch *to = batch_queue_room(m, &p->unsent, view.bytes, &attributes, e);
        size_t before = to->buffered;
        batch_copy(to, &view, e);
        m->client->publishing->buffered += to->buffered - before;
        p->early_rank = e->early_rank;
        e->deadline = 0;
        b->open--;
    }
}
