// SPDX-License-Identifier: Apache-2.0
/* Tells a mailbox what the shard knows about its room, its pauses and its use. */
#include "mailbox/consumers/lifetime.h"
#include "shard/core/reads/layer.h"

void gateways_prepare(struct hosted_partition *h) {
    struct partition *p = h->partition;
    const char *paused[MAILBOX_SUBSCRIPTIONS_MAX];
    size_t count = 0;
    p->pressure.cache_bytes_max = leader_caches_claim(h);
    if (!mailbox_leading(p->mailbox))
        return;
    deliver_waiting(h);
    p->pressure.disk_full = peers_disk_full(h);
    enum share_state share = shares_state(h);
    p->pressure.memory_full = peers_memory_full(h) || share >= SHARE_FULL;
    p->pressure.history_full = budget_history_full(h) || share == SHARE_HISTORIES_FULL;
    struct resources followers = budget_of_followers(h); /* merging also helps one that is passed */
    p->pressure.history_full |= full_nodes_lacks_memory(h, &followers);
    p->pressure.memory_ample = budget_is_ample(&h->shard->budget);
    p->pressure.memory_half_full = budget_is_half_full(&h->shard->budget);
    p->pressure.memory_nearly_full = budget_is_nearly_full(&h->shard->budget);
    p->pressure.vhost_limits_bytes = stored_limits_bytes(h);
    bool leased = shard_now(h->shard) < h->shard->contact.until;
    p->exchanges = h->shard->exchanges_known && leased ? &h->shard->exchanges : NULL;
    if (!h->desired_due)
        return;
    for (size_t i = 0; i < h->desired_count && count < MAILBOX_SUBSCRIPTIONS_MAX; i++)
        if (h->desired[i].paused)
            paused[count++] = h->desired[i].name;
    mailbox_pause(p->mailbox, paused, count, shard_now(h->shard), &p->mailbox_effects);
    mailbox_lingering(p->mailbox, h->lingering, shard_now(h->shard), &p->mailbox_effects);
    if (h->used)
        mailbox_used(p->mailbox, shard_now(h->shard), &p->mailbox_effects);
}
