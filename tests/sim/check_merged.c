// SPDX-License-Identifier: Apache-2.0
/* The invariant `fresh` in a merged backlog: the mailbox's ttl goes by the time at which each message was
 * stored. */
#include "mailbox/dispatcher.h"
#include "sim.h"

void merged_check_delivery(struct process *leader, uint64_t partition, uint64_t offset, int64_t stamp) {
    const struct dispatcher *d = shard_partition(leader, partition)->mailbox->dispatcher;
    const struct stored_batch *b = d ? batches_at(&d->ledger->batches, offset) : NULL;
    if (!b || !batch_sources(&d->ledger->batches, b).waited)
        return;
    usec_t ttl = d->ledger->settings.ttl;
    sim_count(leader->sim, RARE_merged_waiting);
    if (b == merged_ttl_batch(d, ttl))
        sim_count(leader->sim, RARE_merged_expiring);
    if (ttl && stamp + ttl <= log_time(d))
        sim_violation(leader->sim, "fresh",
                      "p%d: %s delivers offset %llu, which is older than the mailbox's ttl", (int)partition,
                      leader->name, (unsigned long long)offset);
}
