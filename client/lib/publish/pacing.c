// SPDX-License-Identifier: Apache-2.0
/*
 * Lets the batches of broadcasts leave a few at a time, so that the session's window and the queues of
 * gateway and shards stay short for other messages.
 *
 * Such a batch has its place in its batch queue, but waits in the line of its publisher. The lines take
 * turns. An admitted batch counts against the limits below until it ends, or its target seems stuck
 * (base/patience.h).
 */
#include "base/minmax.h"
#include "client/lib/publish/publish_private.h"

#define PACING_BYTES_MAX  (8 * MIB) /* the last batch may exceed it */
#define PACING_STUCK_USEC (500 * USEC_MS)

enum { PACING_BATCHES_MAX = 256 };

void pacing_join(struct pacing_line *line, struct batch *b) {
    if (!line->batches)
        DL_APPEND(b->mailbox->client->publishing->pacing.lines, line);
    DL_APPEND2(line->batches, b, paced_prev, paced_next);
    b->line = line;
}

void pacing_leave(struct batch *b) {
    struct pacing *all = &b->mailbox->client->publishing->pacing;
    if (b->line) {
        if (batch_pack(b) == b->line->pack)
            b->line->pack = 0;
        DL_DELETE2(b->line->batches, b, paced_prev, paced_next);
        if (!b->line->batches)
            DL_DELETE(all->lines, b->line);
        b->line = NULL;
    } else if (b->admitted_bytes) {
        DL_DELETE2(all->admitted, b, paced_prev, paced_next);
        all->count--;
        tally_remove(&all->bodies, b->admitted_bytes, b->admitted_tail);
        b->admitted_bytes = 0;
    }
}

void pacing_note_receipt(const struct batch *b) {
    if (b->admitted_at && b->sent_at == b->first_sent)
        patience_note_reply(&b->mailbox->client->publishing->pacing.patience, b->admitted_at, clock_now());
}

static usec_t oldest_stuck_at(const struct pacing *all) {
    return patience_end(&all->patience, all->admitted->admitted_at, PACING_STUCK_USEC);
}

static void admit_one(struct batch *b) {
    struct mailbox *m = b->mailbox;
    struct pacing *all = &m->client->publishing->pacing;
    pacing_leave(b);
    mailbox_mark_dirty(m);
    if (batch_queue_stalled(m, b->queue) || m->refusal.code)
        return;
    DL_APPEND2(all->admitted, b, paced_prev, paced_next);
    b->admitted_at = clock_now();
    b->admitted_bytes = b->built.size;
    all->count++;
    b->admitted_tail = batch_counted_tail(b);
    tally_add(&all->bodies, b->admitted_bytes, b->admitted_tail);
}

void pacing_admit(struct batch *b) {
    for (; b && b->line; b = b == b->queue->batches ? NULL : b->prev)
        admit_one(b);
}

/* Further copies of an admitted message belong to the same turn, while the links have its bytes. They may
 * fill the limit twice, because each round trip costs a sync. */
static bool may_follow(const struct pacing *all, const struct batch *b, size_t most) {
    if (!b || all->count >= PACING_BATCHES_MAX)
        return false;
    size_t size = b->built.size, price = tally_price(&all->bodies, size, batch_counted_tail(b));
    return price < size && all->bodies.bytes + price <= 2 * most;
}

void pacing_pump(mr_client *c, usec_t now) {
    struct pacing *all = &c->publishing->pacing;
    size_t most = MIN(session_limits(c)->window / 4, PACING_BYTES_MAX);
    while (all->admitted && oldest_stuck_at(all) <= now)
        pacing_leave(all->admitted);
    while (all->lines && all->count < PACING_BATCHES_MAX) {
        struct pacing_line *line = all->lines;
        if (all->bodies.bytes > most && !may_follow(all, line->batches, most))
            break;
        DL_DELETE(all->lines, line);
        DL_APPEND(all->lines, line);
        do
            pacing_admit(line->batches);
        while (may_follow(all, line->batches, most));
    }
    if (all->lines && all->admitted)
        client_wake(c, oldest_stuck_at(all));
}
