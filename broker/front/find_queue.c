// SPDX-License-Identifier: Apache-2.0
/* Finds the mailbox of a queue, and counts its messages and consumers. */
#include <poll.h>
#include <stdatomic.h>

#include "base/log.h"
#include "base/now.h"
#include "front/declare_private.h"
#include "model/status/states.h"

enum {
    COUNT_PAUSE_MS = 20,
    SECOND_LOOK_MS = 250, /* a leader notices a broken link within this time */
    SECOND_LOOKS_MAX = 32 /* at once, so that programs which compete for a queue leave threads to others */
};

const mr_resolved *queue_lookup(struct declarer *d, struct queue_mailbox *q) {
    char address[ROUTE_ADDRESS_BYTES];
    const mr_resolved *found;
    route_address(d->prefix, q->name, address);
    if (mr_mailbox_resolve(d->client, address, RESOLVE_MS, &found, &d->error) != MR_OK)
        return NULL;
    name_copy(q->mailbox, found->mailbox);
    name_copy(q->subscription, found->subscription);
    q->exists = found->settings;
    q->default_quorum = found->default_quorum;
    if (q->exists)
        q->settings = internal_declaration(found->declared).own;
    q->owned = d->owns && d->owns(d, q) && q->exists;
    return found;
}

bool queue_resolve(struct declarer *d, struct queue_mailbox *q) {
    const mr_resolved *found = queue_lookup(d, q);
    if (!found)
        return false;
    mr_info_free(found);
    return true;
}

static bool is_locked(const struct queue_mailbox *q) {
    return q->exists && q->settings.owner[0] && !q->owned;
}

/* After a crash, a program can be back before the queue's leader has noticed that the old owner is lost. */
const mr_resolved *queue_lookup_to_own(struct declarer *d, struct queue_mailbox *q) {
    static atomic_int pausing;
    const mr_resolved *found = queue_lookup(d, q);
    if (!found || !is_locked(q))
        return found;
    mr_info_free(found);
    if (atomic_fetch_add(&pausing, 1) < SECOND_LOOKS_MAX)
        poll(NULL, 0, SECOND_LOOK_MS);
    atomic_fetch_sub(&pausing, 1);
    return queue_lookup(d, q);
}

bool queue_unlocked(struct declarer *d, const struct queue_mailbox *q) {
    if (!is_locked(q))
        return true;
    log_event(LOG_WARN, EVENT_DENIED, d->user,
              "user '%s' may not %s '%s', which is another connection's, from %s", d->user,
              d->action ? d->action : "use", q->mailbox, d->peer);
    return declare_fail(
        d, AMQP_RESOURCE_LOCKED,
        "cannot obtain exclusive access to locked queue '%s' in vhost '%s'. Another connection owns it",
        q->name, d->vhost);
}

bool queue_open(struct declarer *d, struct queue_mailbox *q) {
    return queue_resolve(d, q) && queue_unlocked(d, q) &&
           (q->exists || declare_not_found(d, "queue", q->name));
}

static void note_others(struct queue_counts *n, const mr_partition_info *p) {
    for (size_t i = 0; i < p->subscriptions_count; i++) {
        const mr_subscription_state *s = p->subscriptions[i];
        bool is_default = strcmp(s->name, "default") == 0;
        n->other_messages |= !is_default && (s->ready || s->leased || s->delayed);
        n->other_messages |= s->dying && s->dying_reason[0];
        n->other_consumers |= !is_default && s->consumers_count;
    }
    n->other_messages |= p->retained > 0;
    n->other_consumers |= p->readers_count > 0;
}

struct queue_counts queue_counts_of(const mr_mailbox_info *info, const struct queue_mailbox *q) {
    struct queue_counts n = {0};
    for (size_t i = 0; i < info->partitions_count; i++) {
        const mr_partition_info *p = info->partitions[i];
        n.incomplete |= p->no_reply || !(state_is(p->state, STATE_OK) || state_is(p->state, STATE_DAMAGED));
        n.scheduled += p->scheduled;
        if (!q->subscription[0])
            note_others(&n, p);
        if (internal_is_stream(info->declared) && !q->subscription[0]) {
            n.messages += p->messages + p->retained;
            n.consumers = (uint32_t)p->readers_count;
            continue;
        }
        for (size_t j = 0; j < p->subscriptions_count; j++) {
            const mr_subscription_state *s = p->subscriptions[j];
            if (strcmp(s->name, q->subscription[0] ? q->subscription : "default") != 0)
                continue;
            n.subscribed = true;
            n.messages += s->ready + s->delayed;
            n.unacked += s->leased;
            n.dying += s->dying;
            n.published += s->published;
            n.delivered += s->delivered;
            n.acked += s->acked;
            if (n.consumers < s->consumers_count) /* each joins all partitions */
                n.consumers = (uint32_t)s->consumers_count;
        }
    }
    return n;
}

/* A leader is slow, or is just changing. */
static bool may_count_soon(const mr_mailbox_info *info) {
    for (size_t i = 0; i < info->partitions_count; i++) {
        const mr_partition_info *p = info->partitions[i];
        if (state_is(p->state, STATE_ELECTING) || state_is(p->state, STATE_ACTIVATING) ||
            (p->no_reply && state_is(p->state, STATE_OK)))
            return true;
    }
    return false;
}

const mr_mailbox_info *queue_show(struct declarer *d, const struct queue_mailbox *q, int64_t timeout_ms) {
    for (int64_t until = now_ms() + COUNT_MS;; poll(NULL, 0, COUNT_PAUSE_MS)) {
        const mr_mailbox_info *info;
        if (mr_mailbox_show(d->client, q->mailbox, timeout_ms, &info, &d->error) != MR_OK)
            return NULL;
        if (now_ms() >= until || !may_count_soon(info))
            return info;
        mr_info_free(info);
    }
}

bool queue_count(struct declarer *d, struct queue_request *r) {
    const mr_mailbox_info *info = queue_show(d, &r->queue, MR_TIMEOUT_DEFAULT);
    if (!info)
        return false;
    r->counts = queue_counts_of(info, &r->queue);
    mr_info_free(info);
    return true;
}
