// SPDX-License-Identifier: Apache-2.0
/*
 * Addresses of AMQP 1.0. Each part may have %XX.
 *
 *   MAILBOX[/SUBSCRIPTION]
 *   /queues/NAME                the queue that clients of AMQP 0-9-1 know by this name
 *   /exchanges/NAME[/KEY]
 *   /management
 *
 * Pure.
 */
#ifndef MAILROOM_AMQP_TERMINUS_H
#define MAILROOM_AMQP_TERMINUS_H

#include "model/queue_names.h"

enum terminus_kind { TERMINUS_NONE, TERMINUS_MAILBOX, TERMINUS_EXCHANGE, TERMINUS_MANAGEMENT };

struct terminus {
    enum terminus_kind kind;
    char name[ROUTE_ADDRESS_BYTES]; /* as the client library takes it */
    char part[ROUTE_NAME_BYTES];    /* subscription or routing key; "": none */
};

/* prefix: of the virtual host. False: not an address. */
bool terminus_parse(const char *prefix, const char *text, size_t size, struct terminus *out);
/* The same for the plain name of a queue. */
bool terminus_of_queue(const char *prefix, const char *name, struct terminus *out);
/* Returns the name of the queue or mailbox, without its virtual host. */
const char *terminus_queue(const struct terminus *t);
/* Replace each %XX. False: the result is too long or has a NUL. */
bool terminus_decode(const char *text, size_t size, char out[ROUTE_NAME_BYTES]);

#endif
