// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps the messages of a small window in one batch.
 *
 * Many programs publish a message for each receipt. If the first of these left at once, the others would wait
 * for its receipt, and the window would stay in two halves that each take a round trip and a sync. So after a
 * receipt, a small batch waits until as many new messages have come as the receipt has completed. The wait
 * ends after half of the round trip, or when the program flushes.
 *
 * Patient messages do not wait: they come from many programs, which should work while a sync runs.
 */
#include "base/minmax.h"
#include "client/lib/publish/publish_private.h"

enum { REGROUP_USEC_MAX = 450 };

static bool is_small(const struct batch *b) {
    return b->built.size < SENDER_STEP_BYTES;
}

void regroup_end(struct mailbox *m) {
    if (m->regroup.is_holding)
        DL_DELETE2(m->client->publishing->regrouping, m, regroup.prev, regroup.next);
    m->regroup.is_holding = false;
    m->regroup.expected = 0;
}

static void let_go(struct mailbox *m) {
    if (m->regroup.is_holding) {
        mailbox_mark_dirty(m);
        client_kick(m->client);
    }
    regroup_end(m);
}

void regroup_note_time(struct mailbox *m, usec_t now) {
    struct regroup *r = &m->regroup;
    if (!r->expected || now < r->until)
        return;
    if (r->is_holding)
        gamble_lost(&r->gamble);
    let_go(m);
}

void regroup_note_receipt(const struct batch *b, usec_t now) {
    struct mailbox *m = b->mailbox;
    struct regroup *r = &m->regroup;
    regroup_note_time(m, now);
    if (!is_small(b) || m->in_memory || batch_is_patient(b) || m->client->publishing->backlog.flushes)
        return;
    if (!gamble_try(&r->gamble))
        return;
    if (!r->expected)
        r->until = now + MIN((now - b->sent_at) / 2, REGROUP_USEC_MAX);
    r->expected += b->built.count;
    if (r->expected > 1) /* here, or the next message would wake this thread to set the timer */
        mailbox_wake(m, r->until);
    regroup_watch(m);
}

void regroup_note_message(struct mailbox *m) {
    struct regroup *r = &m->regroup;
    if (!r->expected || --r->expected)
        return;
    if (r->is_holding)
        gamble_won(&r->gamble);
    let_go(m);
}

void regroup_note_flush(mr_client *c) {
    while (c->publishing->regrouping)
        let_go(c->publishing->regrouping);
}

bool regroup_holds(const struct mailbox *m, const struct batch *b) {
    return m->regroup.expected && !b->next && is_small(b);
}

void regroup_watch(struct mailbox *m) {
    struct regroup *r = &m->regroup;
    if (!r->expected || !m->queues)
        return;
    if (!r->is_holding)
        DL_APPEND2(m->client->publishing->regrouping, m, regroup.prev, regroup.next);
    r->is_holding = true;
    mailbox_wake(m, r->until);
}
