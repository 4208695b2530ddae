// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/unbound.h"

#include "mailbox/consumers/lifetime.h"
#include "model/route.h"
#include "testing/mutation.h"

#define TEXT_LINGERS                                                                                         \
    "has reached the end of its lifetime, and stays only for its delayed messages; declare or consume it"

/* Returns NULL if the mailbox takes the batch. */
static const char *why_unbound(const struct hosted_partition *h, uint8_t flags, bool expendable) {
    bool is_scheduled = flags & BATCH_FLAG_SCHEDULED;
    if (flags & BATCH_FLAG_RESTORED)
        return NULL;
    if (mailbox_is_unbound(h->partition->mailbox) && !(is_scheduled && expendable))
        return "no route: the mailbox " TEXT_LINGERS;
    bool stores = h->desired_count || settings_retain(&h->settings) || MUTATED(unbound_mailbox_confirms);
    return stores || is_scheduled ? NULL : "no route: the mailbox " TEXT_UNBOUND;
}

struct mailbox_refusal unbound_refusal(const struct hosted_partition *h, uint8_t flags, bool expendable) {
    const char *why = why_unbound(h, flags, expendable);
    if (!why)
        return (struct mailbox_refusal){0};
    if (shard_now(h->shard) >= h->shard->contact.until)
        return (struct mailbox_refusal){ERR_UNAVAILABLE,
                                        "the node cannot tell whether the mailbox takes messages by now"};
    return (struct mailbox_refusal){ERR_NO_ROUTE, why};
}
