// SPDX-License-Identifier: Apache-2.0
/*
 * Partitions whose patient messages have had no receipt for a second. Their batches wait here, not in the
 * gateway, so that the session's window stays free for the others. Only the first batch is sent now and then,
 * as a probe. Its receipt ends the stall.
 */
#include "base/minmax.h"
#include "client/lib/publish/publish_private.h"

#define STALLED_USEC (1 * USEC_S)
#define STALLED_PAUSE_USEC                                                                                   \
    (200 * USEC_MS) /* between two probes, at least; also a probe's time in the gateway */
#define STALLED_WINDOW_USEC (2 * USEC_S) /* all probes together use one window in this time */

/* A client has only patient messages, or none. */
bool batch_is_patient(const struct batch *b) {
    return b->entries[0].account;
}

uint32_t batch_return_after_ms(const struct batch *b) {
    if (!batch_is_patient(b))
        return 0;
    return (uint32_t)((b->partition->stalled ? STALLED_PAUSE_USEC : STALLED_USEC) / USEC_MS);
}

bool batch_queue_stalled(const struct mailbox *m, const struct batch_queue *queue) {
    if (queue->partition)
        return queue->partition->stalled;
    for (uint32_t i = 0; i < m->partitions_count && m->stalled; i++)
        if (!m->partitions[i].stalled && !m->partitions[i].down_since)
            return false;
    return m->stalled;
}

void partition_set_stalled(struct partition *p, bool stalled) {
    if (p->stalled == stalled)
        return;
    p->stalled = stalled;
    if (stalled) {
        p->mailbox->stalled++;
    } else {
        p->mailbox->stalled--;
        p->retry_at = 0;
    }
}

bool partition_stalls(struct batch *b) {
    struct partition *p = b->partition;
    mr_client *c = b->mailbox->client;
    usec_t now = loop_now(c->loop);
    if (!batch_is_patient(b) || now - p->sent->first_sent < STALLED_USEC ||
        now - p->receipted_at < STALLED_USEC)
        return false;
    if (p->stalled && (p->retry_at || b != p->sent))
        return true;
    partition_set_stalled(p, true);
    bool at_limit = p->at_limit && p->sent->refusal.code == ERR_BUSY;
    usec_t *probe_at = at_limit ? at_limit_probe_time(p->mailbox) : &c->publishing->probe_at;
    usec_t at = MAX(*probe_at, now);
    *probe_at = at + (usec_t)(p->sent->built.size * STALLED_WINDOW_USEC / session_limits(c)->window);
    /* rounded, so that many partitions share a tick */
    p->retry_at = (at / STALLED_PAUSE_USEC + 2) * STALLED_PAUSE_USEC;
    mailbox_wake(p->mailbox, p->retry_at);
    if (!at_limit)
        c->publishing->stalled_until = p->retry_at + STALLED_USEC;
    return true;
}
