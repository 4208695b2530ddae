// SPDX-License-Identifier: Apache-2.0
/*
 * Ties a consumer of the library to its connection. The bell tells the loop when the consumer gets messages
 * or ends, without a descriptor, and charges the library's memory for these messages.
 */
#ifndef MAILROOM_AMQP_BELL_H
#define MAILROOM_AMQP_BELL_H

#include "amqp/server.h"

struct bell;

/* Calls `ring` on the loop. The consumer may have no message then. */
struct bell *bell_new(struct connection *c, mr_consumer *consumer, void (*ring)(void *owner), void *owner);
/* Call it before the consumer is closed. *bell may be NULL, and is NULL afterwards. */
void bell_stop(struct bell **bell);
/* Call it after taking or settling messages. */
void bell_recount(struct bell *b);

/* For all consumers of a connection: */
void bells_recount(const struct connection *c);
void bells_limit(const struct connection *c); /* to supply_limits */
void bells_ring(const struct connection *c);

#endif
