// SPDX-License-Identifier: Apache-2.0
/* Where a dead letter says that it has died. */
#ifndef MAILROOM_CLIENT_ORIGINS_H
#define MAILROOM_CLIENT_ORIGINS_H

#include "client/lib/admin/admin.h"
#include "client/lib/session/session.h"
#include "model/queue_names.h"

#define ORIGIN_HEADER DEAD_PREFIX "mailbox"

struct origin {
    char mailbox[NAME_BYTES_MAX + 1];      /* "": none, or not resolved */
    char subscription[NAME_BYTES_MAX + 1]; /* "": none */
    char queue[ROUTE_NAME_BYTES];          /* by RabbitMQ's headers, which nobody vouches for; "": none */
};

/* False: the headers name neither a mailbox nor a queue. */
bool origin_read(const struct batch_field *headers, size_t count, struct origin *out);

/* Finds each queue once, in the virtual host of the mailbox that holds the dead letters. */
struct origin_finder {
    mr_client *client;
    const char *holder;
    int64_t timeout_ms;
    struct origin *known; /* at most MR_ORIGINS_MAX; free it */
    size_t count, capacity;
};

/* Sets o->mailbox. It stays empty if that virtual host has no such queue, if the user has no right on it, or
 * if too many queues were named. */
int origin_resolve(struct origin_finder *f, struct origin *o, mr_error *error);

#endif
