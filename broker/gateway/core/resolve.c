// SPDX-License-Identifier: Apache-2.0
/*
 * The mailbox of a queue address is the first of these:
 *
 *   1. the one that was declared under this name;
 *   2. the one that release 0.1 reached by this name, unless it was declared under another one. A
 * subscription that exists is always reached as MAILBOX/SUBSCRIPTION, and so is a new one of a stream;
 *   3. a new one: with the escaped name if that is free, otherwise with the hashed name.
 */
#include <string.h>

#include "gateway/core/map.h"
#include "model/queue_names.h"

static const char *choose(const struct map *m, const struct queue_names *names) {
    const struct map_mailbox *escaped = map_find(m, names->escaped), *older = map_find(m, names->older);
    if (escaped && strcmp(escaped->settings.declared_name, names->declared) == 0)
        return names->escaped; /* first, so that nobody can divert it by creating the hashed name */
    if (map_find(m, names->hashed))
        return names->hashed;
    bool same_host = route_prefix_size(names->older) == route_prefix_size(names->hashed);
    bool of_stream = older && older->settings.stream && names->subscription[0];
    if (older && (!older->settings.declared_name[0] ||
                  (same_host && (of_stream || map_has_subscription(older, names->subscription)))))
        return names->older;
    return escaped || !names->escaped[0] ? names->hashed : names->escaped;
}

struct map_mailbox *map_resolve(const struct map *m, const char *address, struct map_resolved *out) {
    struct queue_names names;
    const char *name = route_candidates(address, &names) ? choose(m, &names) : address;
    name_copy(out->mailbox, strlen(name) <= NAME_BYTES_MAX ? name : "");
    name_copy(out->subscription, name == names.older ? names.subscription : "");
    return map_find(m, out->mailbox);
}
