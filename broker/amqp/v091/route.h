// SPDX-License-Identifier: Apache-2.0
/* Routes messages to mailboxes by exchanges and their bindings (see mailroom.h). Pure. */
#ifndef MAILROOM_AMQP_ROUTE_H
#define MAILROOM_AMQP_ROUTE_H

#include <stdbool.h>
#include <stddef.h>

#include "client/include/mailroom.h"

/* Each mailbox once. Initially zeroed; use it again for the next message. */
struct routes {
    char (*mailboxes)[MR_NAME_BYTES_MAX + 1];
    size_t count, capacity;
};

void route_add(struct routes *r, const char *mailbox);
/* False: there is no such exchange. list NULL: only the predeclared exchanges exist. */
bool route_find(const mr_exchange_list *list, const char *exchange, const char *key, struct routes *out);
/* NULL: there is none in the list. */
const mr_exchange *route_exchange(const mr_exchange_list *list, const char *name);
bool route_topic_matches(const char *pattern, const char *key);

#endif
