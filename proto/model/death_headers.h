// SPDX-License-Identifier: Apache-2.0
/* Reads where a dead letter of RabbitMQ died, from the headers that it has brought along. Pure. */
#ifndef MAILROOM_MODEL_DEATH_HEADERS_H
#define MAILROOM_MODEL_DEATH_HEADERS_H

#include "model/queue_names.h"

#define LAST_DEATH_HEADER "x-last-death-queue"

/* The queue of the first entry of x-death, which is the most recent one. head: exchange, routing key and
 * properties, as amqp/v091/content.h stores them. False: there is none, or the bytes are malformed. */
bool death_queue_of_head(const void *head, size_t size, char out[ROUTE_NAME_BYTES]);
/* A header's value as a string. False, and empty: no queue can have this name. */
bool death_queue_of_text(const void *value, size_t size, char out[ROUTE_NAME_BYTES]);

#endif
