// SPDX-License-Identifier: Apache-2.0
/* RabbitMQ's flags and arguments of queues, exchanges and bindings. docs/amqp.md lists them. Pure. */
#ifndef MAILROOM_FRONT_ARGUMENTS_H
#define MAILROOM_FRONT_ARGUMENTS_H

#include "client/include/mailroom.h"
#include "front/table.h"
#include "model/queue_arguments.h"

/* prefix: of the virtual host. Unknown arguments are ignored, as in RabbitMQ. */
struct wrong_argument arguments_read(const amqp_queue_declare_t *m, const char *prefix, mr_settings *out);

/* The flag or argument in which a declaration differs from an existing mailbox; NULL: none. */
const char *arguments_mismatch(const mr_settings *declared, const mr_settings *existing);

/* As a JSON object; "" if that does not fit, or cannot hold them. */
void arguments_text(const amqp_table_t *arguments, char *out, size_t capacity);

/* Sets all but the name. *out points into `pool`. */
struct wrong_argument arguments_exchange(const amqp_exchange_declare_t *m, const char *prefix,
                                         amqp_pool_t *pool, mr_exchange_options *out);
/* Sets the headers and match_any, which only a headers exchange uses. *out points into `pool`. */
struct wrong_argument arguments_binding(const amqp_table_t *arguments, amqp_pool_t *pool,
                                        mr_binding_options *out);

#endif
