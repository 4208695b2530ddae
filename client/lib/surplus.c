// SPDX-License-Identifier: Apache-2.0
/*
 * Returns waiting messages that the program cannot take, so that other consumers get them. Mailboxes that
 * promise an order keep theirs here.
 *
 *   above the credit   they were on their way when the credit was lowered.
 *   not forwarded      a proxy takes each message as soon as it can send it. So one that waits means that the
 *                      proxy's client has no room, or does not read.
 *
 * Both wait for a moment first: a return costs a log entry, and a fast program soon has room again.
 *
 * A proxy's consumer is then PAUSED, and has no credit at its gateway. When the proxy asks for a message, it
 * is RESUMING until the returns are confirmed, so that later messages do not overtake the returned ones.
 */
#include "client/lib/client.h"

#define ABOVE_CREDIT_USEC  (100 * USEC_MS)
#define NOT_FORWARDED_USEC (1 * USEC_S)
#define RESUMING_USEC      (1 * USEC_S) /* at most: a partition without a leader must not stop the others */

static bool is_proxy(const mr_consumer *k) {
    return k->readable != NULL;
}

static usec_t return_time(const mr_consumer *k) {
    if (!k->queue || !k->any_order || k->leaving)
        return USEC_NEVER;
    bool above_credit = k->lowered && k->held > k->credit;
    if (!is_proxy(k))
        return above_credit ? k->queue->received + ABOVE_CREDIT_USEC : USEC_NEVER;
    usec_t since = k->active_at > k->queue->received ? k->active_at : k->queue->received;
    return since + (above_credit ? ABOVE_CREDIT_USEC : NOT_FORWARDED_USEC);
}

static void release_above_credit(mr_consumer *k) {
    uint32_t working = k->held > k->queued ? k->held - k->queued : 0;
    runs_release(k, k->credit > working ? k->credit - working : 0);
}

void surplus_check(mr_consumer *k, usec_t now) {
    if (k->pause == PAUSE_RESUMING && (settle_idle(k) || now >= k->paused_at + RESUMING_USEC))
        k->pause = PAUSE_NONE;
    else if (k->pause == PAUSE_RESUMING)
        consumer_wake(k, k->paused_at + RESUMING_USEC);
    usec_t at = return_time(k);
    if (at == USEC_NEVER)
        return;
    if (now < at) {
        consumer_wake(k, at);
    } else if (is_proxy(k)) {
        k->pause = PAUSE_PAUSED;
        k->paused_at = now;
        runs_release(k, 0);
    } else {
        release_above_credit(k);
    }
}

void surplus_credit_changed(mr_consumer *k, uint32_t before) {
    k->lowered = !k->adapts && !k->fetch && (k->lowered || k->credit < before);
    if (!is_proxy(k) && k->any_order && k->held > k->credit)
        release_above_credit(k);
}

void surplus_resume(mr_consumer *k) {
    if (k->pause != PAUSE_PAUSED)
        return;
    k->pause = PAUSE_RESUMING;
    consumer_dirty(k);
    client_kick(k->client);
}
