// SPDX-License-Identifier: Apache-2.0
#include "shard/core/unbound.h"

#include <string.h>

#include "model/route.h"
#include "proto/batch_body.h"
#include "testing/mutation.h"

static bool came_through_exchange(const struct body *body) {
    struct batch_cursor cursor = batch_body_messages(body);
    struct batch_field headers[BATCH_HEADERS_MAX];
    for (struct batch_message m; batch_next(&cursor, &m);)
        for (size_t i = 0, count = batch_fields(&m, headers); i < count; i++)
            if (headers[i].name_size == strlen(ROUTE_EXCHANGE_HEADER) &&
                memcmp(headers[i].name, ROUTE_EXCHANGE_HEADER, headers[i].name_size) == 0)
                return true;
    return false;
}

struct mailbox_refusal unbound_refusal(const struct hosted_partition *h, const Mr__ShardPublish *m,
                                       const struct body *body, uint8_t flags) {
    bool stores = h->desired_count || settings_retain(&h->settings) || MUTATED(unbound_mailbox_confirms);
    bool is_exempt = flags & (BATCH_FLAG_SCHEDULED | BATCH_FLAG_RESTORED);
    if (stores || is_exempt || h->shard->cluster_level < GATE_UNBOUND_MAILBOXES)
        return (struct mailbox_refusal){0};
    if (m->old_router && came_through_exchange(body))
        return (struct mailbox_refusal){0};
    if (shard_now(h->shard) >= h->shard->contact.until)
        return (struct mailbox_refusal){ERR_UNAVAILABLE,
                                        "the node cannot tell whether the mailbox has a subscription by now"};
    return (struct mailbox_refusal){ERR_NO_ROUTE, "no route: the mailbox " TEXT_UNBOUND};
}
