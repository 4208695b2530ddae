// SPDX-License-Identifier: Apache-2.0
/*
 * Ties a consumer of the library to its connection. The watch tells the loop when the consumer gets messages
 * or ends, without a descriptor, and charges the library's memory for these messages.
 */
#ifndef MAILROOM_AMQP_CONSUMER_WATCH_H
#define MAILROOM_AMQP_CONSUMER_WATCH_H

#include "amqp/server.h"

struct consumer_watch;

/* Calls `notify` on the loop. The consumer may have no message then. */
struct consumer_watch *consumer_watch_new(struct connection *c, mr_consumer *consumer,
                                          void (*notify)(void *owner), void *owner);
/* Call this before the consumer is closed. *watch may be NULL, and is NULL afterwards. */
void consumer_watch_stop(struct consumer_watch **watch);
/* Call this after taking or settling messages. */
void consumer_watch_recount(struct consumer_watch *w);

/* For all consumers of a connection: */
void consumer_watches_recount(const struct connection *c);
void consumer_watches_limit(const struct connection *c); /* to supply_limits */
void consumer_watches_notify(const struct connection *c);

#endif
