// SPDX-License-Identifier: Apache-2.0
/*
 * Bounds the consumers of a virtual host at this gateway. A consumer takes memory for each partition of its
 * mailbox, mostly in the leaders, where no account of a connection sees it.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/log.h"
#include "gateway/consume/private.h"
#include "model/queue_names.h"
#include "model/vhost_share.h"
#include "model/vhosts.h"

enum { PART_BYTES = 1024 }; /* measured: in the leader and in the gateway together */

static uint64_t parts_of_host(const struct gateway *g, const char *stored_name) {
    char prefix[ROUTE_PREFIX_BYTES] = "";
    uint64_t parts = 0;
    memcpy(prefix, stored_name, route_prefix_size(stored_name));
    for (const struct group_list *l = g->consume->consumers.mailboxes; l; l = l->hh.next) {
        const struct map_mailbox *box = map_find_id(&g->map, l->mailbox);
        if (!box || !vhost_contains(prefix, box->name))
            continue;
        for (const struct group *group = l->first; group; group = group->next_of_mailbox)
            parts += group->count * group->partitions;
    }
    return parts;
}

bool consumer_share_has_room(const struct gateway *g, const struct map_mailbox *box,
                             char text[ERR_DETAIL_BYTES]) {
    char vhost[ROUTE_NAME_BYTES];
    uint64_t capacity = g->config->memory_bytes_max / PART_BYTES;
    uint64_t total = g->consume->consumers.parts + box->partition_count;
    if (total <= vhost_share(capacity, 0))
        return true;
    uint64_t own = parts_of_host(g, box->name) + box->partition_count;
    if (own <= vhost_share(capacity, total - own))
        return true;
    route_vhost(box->name, vhost);
    snprintf(
        text, ERR_DETAIL_BYTES,
        "vhost '%.64s' has no room in limits.memory for another consumer: its consumers on this node would "
        "take %" PRIu64 " MiB, at 1 KiB for each partition",
        vhost, (uint64_t)(own * PART_BYTES / MIB));
    log_event(LOG_WARN, EVENT_MEMORY_SHORT, vhost, "%s", text);
    return false;
}
