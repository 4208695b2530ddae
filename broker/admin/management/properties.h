// SPDX-License-Identifier: Apache-2.0
/* The properties and field tables of AMQP 0-9-1 as the JSON of RabbitMQ's management API, and back. Pure. */
#ifndef MAILROOM_ADMIN_PROPERTIES_H
#define MAILROOM_ADMIN_PROPERTIES_H

#include <jansson.h>

#include "front/table.h"

/* The result points into the JSON value. What is nested deeper than ARGUMENTS_DEPTH_MAX becomes void. */
amqp_field_value_t field_of_json(json_t *json, amqp_pool_t *pool, int depth);
/* Encodes them into `pool`, and ignores unknown ones. Returns NULL, or what is wrong. */
const char *properties_from_json(json_t *object, amqp_pool_t *pool, amqp_bytes_t *encoded);
json_t *properties_json(amqp_bytes_t encoded, amqp_pool_t *pool); /* NULL: malformed */
/* Returns the first name that is no property of AMQP 0-9-1, or NULL. */
const char *properties_unknown(json_t *object);

#endif
