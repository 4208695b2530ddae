// SPDX-License-Identifier: Apache-2.0
/* The AMQP headers that matter for dead letters: RabbitMQ's history of deaths, and the keys in CC. Pure. */
#ifndef MAILROOM_MODEL_DEATH_HEADERS_H
#define MAILROOM_MODEL_DEATH_HEADERS_H

#include "model/route.h"

#define DEATHS_HEADER      "x-death"
#define FIRST_DEATH_PREFIX "x-first-death-" /* both: then queue, reason or exchange */
#define LAST_DEATH_PREFIX  "x-last-death-"
#define LAST_DEATH_HEADER  LAST_DEATH_PREFIX "queue"

enum { COPY_KEYS_MAX = 1 + 1024 }; /* the routing key, and as many more as a publish may have */

/* True: a death sets this header, or removes it. */
bool death_header_is_history(const char *name, size_t size);
/* RabbitMQ's word for a reason as death_reason_name gives it. */
const char *death_reason_in_amqp(const char *reason);

/* The keys with which an AMQP message was published, if it has any in CC or x-cc. BCC is not stored. */
struct copy_keys {
    const char **items;
    size_t count;
    char *text; /* of all items */
};

/* False: the message whose first header `amqp-0-9-1` has this value has no such keys. Faster than reading
 * them. */
bool copy_keys_possible(const void *head, size_t size);
void copy_keys_read(const struct route_header *headers, size_t count, struct copy_keys *out);
/* The keys in x-cc, from the header `amqp`. False: that annotation is no list of routing keys, so some or all
 * are missing. */
bool copy_keys_read_annotation(const void *head, size_t size, struct copy_keys *out);
void copy_keys_free(struct copy_keys *keys);

/* The queue of the first entry of x-death, which is the most recent one. head: exchange, routing key and
 * properties, as amqp/v091/content.h stores them. False: there is none, or the bytes are malformed. */
bool death_queue_of_head(const void *head, size_t size, char out[ROUTE_NAME_BYTES]);
/* A header's value as a string. False, and empty: no queue can have this name. */
bool death_queue_of_text(const void *value, size_t size, char out[ROUTE_NAME_BYTES]);

#endif
