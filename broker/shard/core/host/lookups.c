// SPDX-License-Identifier: Apache-2.0
/* Finds partitions, peers and links, and tells what a partition waits for. */
#include "shard/core/host/layer.h"
#include "shard/core/queries/peek.h"

struct hosted_partition *shard_find(struct shard *s, uint64_t partition) {
    struct hosted_partition *h;
    HASH_FIND(hh, s->partitions, &partition, sizeof partition, h);
    return h;
}

struct hosted_partition *shard_leader(struct shard *s, uint64_t partition) {
    struct hosted_partition *h = shard_find(s, partition);
    return h && h->partition && mailbox_leading(h->partition->mailbox) ? h : NULL;
}

bool controllers_leader_known(struct shard *s) {
    LINKS_EACH(s, l)
    if (l->kind == LINK_CONTROLLER && l->leads)
        return true;
    return false;
}

struct shard_link *controllers_own(struct shard *s) {
    LINKS_EACH(s, l)
    if (l->kind == LINK_CONTROLLER && l->own_node)
        return l;
    return NULL;
}

bool subscriptions_lag(const struct hosted_partition *h) {
    const struct mailbox *m = h->partition->mailbox;
    if (!h->desired_due && h->partition->log->applied >= h->desired_proposed)
        return false;
    for (size_t i = 0; i < h->desired_count; i++)
        if (!mailbox_has_subscription(m, h->desired[i].name, h->desired[i].made))
            return true;
    struct mailbox_stats stats;
    mailbox_stats(m, &stats);
    return stats.subscriptions > h->desired_count;
}

struct shard_link *gateways_find(struct shard *s, uint64_t id) {
    LINKS_EACH(s, l)
    if (l->id == id && l->kind == LINK_GATEWAY)
        return l;
    return NULL;
}

struct peer *peers_find(struct shard *s, member_t member) {
    struct peer *p;
    HASH_FIND(hh, s->peers, &member, sizeof member, p);
    return p;
}

bool peeks_wait(const struct hosted_partition *h) {
    for (const struct peek *p = h->shard->peeks; p; p = p->next)
        if (p->partition == h->id)
            return true;
    return false;
}
