// SPDX-License-Identifier: Apache-2.0
#include "wire/vhost_memory.h"

#include <stdio.h>

#include "base/units.h"
#include "model/queue_names.h"

static uint64_t message_bytes(const Mr__VhostMemory *m) {
    return m->stored_bytes - m->id_bytes;
}

const char *vhost_memory_text(const Mr__VhostMemory *m, const char *node, char out[VHOST_MEMORY_TEXT_BYTES]) {
    char vhost[ROUTE_NAME_BYTES], all[32], messages[32], ids[32], exchanges[32], share[32], others[32];
    char bound[128] = "";
    route_vhost(m->prefix, vhost);
    if (m->share_bytes)
        snprintf(bound, sizeof bound, "; its share is %s while other hosts hold %s",
                 size_about(m->share_bytes, share), size_about(m->others_bytes, others));
    snprintf(out, VHOST_MEMORY_TEXT_BYTES,
             "virtual host '%.64s' holds %s on node %.64s (messages %s, dedup ids %s, exchanges %s)%s", vhost,
             size_about(message_bytes(m) + m->id_bytes + m->exchange_bytes, all), node,
             size_about(message_bytes(m), messages), size_about(m->id_bytes, ids),
             size_about(m->exchange_bytes, exchanges), bound);
    return out;
}

const char *vhost_memory_advice(const Mr__VhostMemory *m) {
    if (m->exchange_bytes > message_bytes(m) && m->exchange_bytes > m->id_bytes)
        return "Delete its unused exchanges and bindings, or raise limits.memory";
    if (m->id_bytes > message_bytes(m))
        return "Shorten --dedup-window, delete mailboxes, or raise limits.memory; a purge removes no ids";
    if (m->history_bytes > m->stored_bytes / 2)
        return "Lower --retain of its mailboxes, or raise limits.memory";
    return "Let its consumers catch up, purge its mailboxes, or raise limits.memory";
}
