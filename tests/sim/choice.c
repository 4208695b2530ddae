// SPDX-License-Identifier: Apache-2.0
/* Looks into the leader of an exclusive mailbox's partition 0, for the check `order`. */
#include "mailbox/dispatcher.h"
#include "sim.h"

bool choice_must_be_awaited(struct process *leader, uint64_t partition, const char *subscription,
                            const struct consumer_id *id) {
    const struct partition *first = shard_partition(leader, partition);
    const struct dispatcher *d = first ? first->mailbox->dispatcher : NULL;
    const struct queue *q = d ? queue_find(d, subscription) : NULL;
    const struct consumer *c = q ? consumer_find(q, id) : NULL;
    if (!d) /* it has restarted, and no longer leads */
        return true;
    if (!c || c->choice)
        return false;
    return recovering(d) || c->eligible_after > d->proposals.committed ||
           process_now(leader) >= d->allowed_until;
}

const struct ledger *ledger_of(const struct partition *at) {
    return &at->mailbox->ledger;
}
