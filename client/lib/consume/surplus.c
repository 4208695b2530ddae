// SPDX-License-Identifier: Apache-2.0
/*
 * Returns waiting messages in order. The consumer is RESUMING until the returns are confirmed: it has no
 * credit at its gateway, and also returns the messages that were on their way.
 *
 * Messages above a lowered credit are returned, so that other consumers get them. Mailboxes that promise an
 * order keep theirs here. A message within the credit stays: back in its mailbox, it could expire or be
 * dropped.
 *
 * Messages that were on their way wait for a moment first: a return costs a log entry, and a fast program
 * soon has room again.
 *
 * A proxy's consumer returns messages only when those that the proxy has taken use up the whole credit. It is
 * then PAUSED, and has no credit at its gateway. When the proxy asks for a message, the consumer is RESUMING.
 */
#include "base/xalloc.h"
#include "client/lib/consume/consume_private.h"
#include "model/settings/settings.h"

#define ABOVE_CREDIT_USEC (100 * USEC_MS)
#define RESUMING_USEC     (1 * USEC_S) /* at most: a partition without a leader must not stop the others */

static bool is_proxy(const mr_consumer *k) {
    return k->readable != NULL;
}

static usec_t return_time(const mr_consumer *k) {
    bool above_credit = k->credit.lowered && k->held > k->credit.limit;
    if (!above_credit || !k->queue || !k->any_order || k->leaving)
        return USEC_NEVER;
    bool active_since = is_proxy(k) && k->leases.active_at > k->queue->received;
    return (active_since ? k->leases.active_at : k->queue->received) + ABOVE_CREDIT_USEC;
}

/* How many waiting messages are within the credit. */
static uint32_t room(const mr_consumer *k) {
    uint32_t working = k->held > k->queued ? k->held - k->queued : 0;
    return k->credit.limit > working ? k->credit.limit - working : 0;
}

bool surplus_is_returning(const struct run *r) {
    const uint32_t *counts = r->consumer->returns.of_partition;
    return counts && counts[r->partition % MAILBOX_PARTITIONS_MAX];
}

void surplus_note_return(struct settlement *item) {
    mr_consumer *k = item->run->consumer;
    item->keeps_order = k->credit.pause != PAUSE_NONE || surplus_is_returning(item->run);
    if (!item->keeps_order)
        return;
    if (!k->returns.of_partition)
        k->returns.of_partition = xcalloc(MAILBOX_PARTITIONS_MAX, sizeof *k->returns.of_partition);
    k->returns.of_partition[item->run->partition % MAILBOX_PARTITIONS_MAX]++;
    k->returns.awaited++;
    item->pause_number = k->returns.pause_number;
}

void surplus_note_confirmed(const struct settlement *item) {
    struct consumer_returns *returns = &item->run->consumer->returns;
    if (!item->keeps_order)
        return;
    returns->of_partition[item->run->partition % MAILBOX_PARTITIONS_MAX]--;
    returns->awaited -= item->pause_number == returns->pause_number;
}

void surplus_return(mr_consumer *k, uint32_t keep) {
    bool only_fetches = k->flags & MR_CONSUMER_PASSIVE;
    bool begins_pause = k->credit.pause == PAUSE_NONE && !(only_fetches && k->any_order);
    uint32_t queued = k->queued;
    if (begins_pause)
        k->credit.pause = PAUSE_RESUMING;
    runs_release(k, keep);
    if (k->queued == queued) {
        if (begins_pause)
            k->credit.pause = PAUSE_NONE;
        return;
    }
    k->credit.paused_at = clock_now();
    consumer_dirty(k);
    client_kick(k->client);
}

/* A consumer that only fetches has nothing on its way between two fetches. */
void surplus_stop_arrivals(mr_consumer *k) {
    if (k->flags & MR_CONSUMER_PASSIVE && !k->credit.limit && !k->fetch_sent)
        return;
    k->credit.pause = PAUSE_RESUMING;
    k->credit.paused_at = clock_now();
    k->returns.awaits_drain |= !k->returns.drain_sent; /* an overdue drain waits for a leader */
    consumer_dirty(k);
    client_kick(k->client);
}

static void resume_when_due(mr_consumer *k, usec_t now) {
    usec_t limit = k->credit.paused_at + RESUMING_USEC;
    if ((k->returns.awaited || k->returns.awaits_drain) && now < limit) {
        consumer_tick_by(k, limit);
        return;
    }
    k->credit.pause = PAUSE_NONE;
    k->returns.pause_number++;
    k->returns.awaited = 0;
    k->returns.awaits_drain = false;
}

void surplus_check(mr_consumer *k, usec_t now) {
    if (k->credit.pause == PAUSE_RESUMING)
        resume_when_due(k, now);
    usec_t at = return_time(k);
    if (at == USEC_NEVER)
        return;
    if (now < at) {
        consumer_tick_by(k, at);
    } else if (!is_proxy(k)) {
        surplus_return(k, room(k));
    } else if (room(k)) { /* the proxy may take more */
        consumer_tick_by(k, now + ABOVE_CREDIT_USEC);
    } else {
        k->credit.pause = PAUSE_PAUSED;
        k->credit.paused_at = now;
        runs_release(k, 0);
    }
}

void surplus_credit_changed(mr_consumer *k, uint32_t before) {
    k->credit.lowered = !k->credit.adapts && !k->fetch && (k->credit.lowered || k->credit.limit < before);
    if (!is_proxy(k) && k->any_order && k->held > k->credit.limit)
        surplus_return(k, room(k));
}

void surplus_resume(mr_consumer *k) {
    if (k->credit.pause != PAUSE_PAUSED)
        return;
    k->credit.pause = PAUSE_RESUMING;
    consumer_dirty(k);
    client_kick(k->client);
}

bool consumer_has_returned(const mr_consumer *k) {
    return k->credit.pause == PAUSE_PAUSED;
}
