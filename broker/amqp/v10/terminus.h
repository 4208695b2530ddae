// SPDX-License-Identifier: Apache-2.0
/*
 * Addresses of AMQP 1.0. Each part may have %XX.
 *
 *   MAILBOX[/SUBSCRIPTION]
 *   /queues/NAME                the queue that clients of AMQP 0-9-1 know by this name
 *   /exchanges/NAME[/KEY]
 *   /management
 *
 * Those of RabbitMQ 3, in which only %2F is special:
 *
 *   /amq/queue/NAME
 *   /queue/NAME                 the link declares the queue
 *   /exchange/NAME[/KEY]        without KEY, a message's subject is the key
 *   /topic/KEY                  the exchange amq.topic
 *   /queue                      a message's subject names its queue
 *
 * Pure.
 */
#ifndef MAILROOM_AMQP_TERMINUS_H
#define MAILROOM_AMQP_TERMINUS_H

#include "model/queue_names.h"

enum terminus_kind { TERMINUS_NONE, TERMINUS_MAILBOX, TERMINUS_EXCHANGE, TERMINUS_MANAGEMENT };

struct terminus {
    enum terminus_kind kind;
    char name[ROUTE_ADDRESS_BYTES];  /* as the client library takes it */
    char part[ROUTE_NAME_BYTES];     /* subscription or routing key; "": none */
    char exchange[ROUTE_NAME_BYTES]; /* as the client has named it */
    bool names_queue;                /* a mailbox by the name of its queue */
    bool is_older;                   /* it has a form of RabbitMQ 3 */
    bool declares;                   /* a link to it creates a missing queue */
};

/* prefix: of the virtual host. False: not an address. */
bool terminus_parse(const char *prefix, const char *text, size_t size, struct terminus *out);
/* The same for the plain name of a queue. */
bool terminus_of_queue(const char *prefix, const char *name, struct terminus *out);
/* Returns the name of the queue or mailbox, without its virtual host. */
const char *terminus_queue(const struct terminus *t);
/* Copies the text of an error, with the names that the client knows in place of stored ones. address: the
 * name of the terminus that the error is about, or "". */
void terminus_show_names(const char *prefix, const char *address, const char *text, char *out,
                         size_t capacity);
/* Replace each %XX. False: the result is too long or has a NUL. */
bool terminus_decode(const char *text, size_t size, char out[ROUTE_NAME_BYTES]);

#endif
