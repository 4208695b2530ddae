// SPDX-License-Identifier: Apache-2.0
/* The arguments of a queue, exchange or binding as an AMQP 1.0 map. Pure. */
#ifndef MAILROOM_AMQP_ARGUMENTS_H
#define MAILROOM_AMQP_ARGUMENTS_H

#include "amqp/value.h"
#include "front/table.h"

/* A list, map or array becomes an empty array. */
amqp_field_value_t amqp_scalar_field(const struct amqp_value *v, amqp_pool_t *pool);
/* *out points into the map and the pool. False: no map with names as keys. */
bool amqp_read_arguments(const struct amqp_value *map, amqp_pool_t *pool, amqp_table_t *out);
/* The table must be valid. */
void amqp_write_arguments(struct encoder *e, struct arguments table);

#endif
