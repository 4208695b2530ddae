// SPDX-License-Identifier: Apache-2.0
/* A dead letter's history as RabbitMQ's headers x-death, x-first-death-* and x-last-death-*. Pure. */
#ifndef MAILROOM_AMQP_X_DEATH_H
#define MAILROOM_AMQP_X_DEATH_H

#include "amqp/v091/framing.h"
#include "client/include/mailroom.h"

/* If the message has died, replace these headers and move `expiration` into them. key: the routing key
 * of its AMQP 0-9-1 publisher; NULL: it had another one. */
void x_death_add(const mr_message *m, const amqp_bytes_t *key, amqp_basic_properties_t *p, amqp_pool_t *pool);
/* Leave out the oldest entry of x-death. False: only the latest is left. */
bool x_death_shorten(amqp_table_t *headers);
/* The name by which AMQP clients know an exchange of the cluster. */
amqp_bytes_t x_death_exchange(amqp_pool_t *pool, const char *exchange);

#endif
